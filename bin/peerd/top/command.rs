//! The terminal, its keys, and the questions to the daemon.

use std::io::{self, IsTerminal, Stdout};
use std::mem::ManuallyDrop;
use std::pin::pin;
use std::time::Duration;

use actix_rt::signal::unix::{SignalKind, signal};
use flotilla_cluster::daemon_client::{AskError, Client};
use flotilla_net::trust::identity::Home;
use flotilla_os::unix_seconds;
use flotilla_report::terminal::is_capable;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::screen::{TopScreen, mark_stale};
use crate::peerd::cluster::Cluster;
use crate::peerd::error::{CommandError, ServeError};
use crate::peerd::online::{Online, OnlineError};
use crate::peerd::status::WATCH_INTERVAL;

/// How long the daemon may take to answer before the screen is marked as out of date.
const STALE_AFTER: Duration = Duration::from_secs(2);

/// A reason to draw again.
enum TopNews {
    Cluster(Box<Cluster>),
    Stale,
    Terminal(io::Result<Event>),
}

/// Shows the cluster until the user quits, or the daemon ends.
pub fn top(home: &Home) -> Result<(), CommandError> {
    let daemon = Online::of(home)?.ok_or(CommandError::NotRunning)?;
    if !is_capable() || !io::stdin().is_terminal() {
        return Err(CommandError::NoScreen);
    }
    daemon.ask(async |client| {
        // The first question makes the neighbours report, and fails if the daemon is too old.
        client.activities().await.map_err(OnlineError::from)?;
        let mut hangup = signal(SignalKind::hangup()).map_err(ServeError::Signals)?;
        let mut quit = signal(SignalKind::quit()).map_err(ServeError::Signals)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(ServeError::Signals)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(ServeError::Signals)?;
        // Its `drop` panics if the terminal has hung up.
        let mut terminal = ManuallyDrop::new(ratatui::try_init()?);
        let ended = tokio::select! {
            ended = show(client, &mut terminal) => ended,
            _ = hangup.recv() => Ok(()),
            _ = quit.recv() => Ok(()),
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
        };
        ratatui::try_restore()?;
        terminal.show_cursor()?;
        ended
    })
}

async fn show(
    client: &mut Client,
    terminal: &mut Terminal<CrosstermBackend<Stdout>>,
) -> Result<(), CommandError> {
    let (sender, mut news) = unbounded_channel();
    let keys = sender.clone();
    // It ends with the process.
    std::thread::Builder::new()
        .spawn(move || while keys.send(TopNews::Terminal(event::read())).is_ok() {})?;
    let drawing = async {
        let mut screen = TopScreen::default();
        let mut cluster = None;
        let mut is_stale = false;
        while let Some(news) = news.recv().await {
            match news {
                TopNews::Cluster(latest) => (cluster, is_stale) = (Some(latest), false),
                TopNews::Stale => is_stale = true,
                TopNews::Terminal(event) => {
                    match event?
                        .as_key_press_event()
                        .map(|key| (key.code, key.modifiers))
                    {
                        Some(
                            (KeyCode::Char('q') | KeyCode::Esc, _)
                            | (KeyCode::Char('c'), KeyModifiers::CONTROL),
                        ) => break,
                        Some((key, _)) => screen.press(key),
                        None => {}
                    }
                }
            }
            terminal.draw(|frame| {
                if let Some(cluster) = &cluster {
                    screen.draw(frame, cluster);
                }
                if is_stale {
                    mark_stale(frame);
                }
            })?;
        }
        Ok(())
    };
    // Side by side, so that keys work while the daemon is not responding.
    tokio::select! {
        ended = drawing => ended,
        ended = ask(client, sender) => Ok(ended.map_err(OnlineError::from)?),
    }
}

async fn ask(client: &mut Client, news: UnboundedSender<TopNews>) -> Result<(), AskError> {
    loop {
        let mut answer = pin!(cluster(client));
        let cluster = match actix_rt::time::timeout(STALE_AFTER, &mut answer).await {
            Ok(cluster) => cluster?,
            Err(_) => {
                let _ = news.send(TopNews::Stale);
                answer.await?
            }
        };
        if news.send(TopNews::Cluster(Box::new(cluster))).is_err() {
            return Ok(());
        }
        actix_rt::time::sleep(WATCH_INTERVAL).await;
    }
}

async fn cluster(client: &mut Client) -> Result<Cluster, AskError> {
    let own = client.overview().await?;
    let peers = client.peers().await?;
    Ok(Cluster::new(
        unix_seconds(),
        own,
        peers,
        client.activities().await?,
    ))
}
