//! The terminal, its keys, and the questions to the daemon.

use std::io::{self, IsTerminal, Stdout};
use std::mem::ManuallyDrop;

use actix_rt::signal::unix::{SignalKind, signal};
use flotilla_actors::kit::unix_seconds;
use flotilla_actors::run::daemon_client::{AskError, Client};
use flotilla_actors::trust::identity::Home;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::screen::TopScreen;
use crate::peerd::cluster::Cluster;
use crate::peerd::error::{CommandError, ServeError};
use crate::peerd::online::{Online, OnlineError};
use crate::peerd::status::WATCH_INTERVAL;
use crate::terminal::is_capable;

/// A reason to draw again.
enum TopNews {
    Cluster(Box<Cluster>),
    Terminal(io::Result<Event>),
}

/// Shows the cluster until the user quits, or the daemon ends.
pub fn top(home: &Home) -> Result<(), CommandError> {
    let daemon = Online::of(home)?.ok_or(CommandError::NotRunning)?;
    if !is_capable() || !io::stdin().is_terminal() {
        return Err(CommandError::NoScreen);
    }
    daemon.ask(async |client| {
        let mut terminate = signal(SignalKind::terminate()).map_err(ServeError::Signals)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(ServeError::Signals)?;
        // Its `drop` panics if the terminal has hung up.
        let mut terminal = ManuallyDrop::new(ratatui::try_init()?);
        let ended = tokio::select! {
            ended = show(client, &mut terminal) => ended,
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
        let (mut screen, mut cluster) = (TopScreen::default(), None);
        while let Some(news) = news.recv().await {
            match news {
                TopNews::Cluster(latest) => cluster = Some(latest),
                TopNews::Terminal(event) => {
                    match event?.as_key_press_event().map(|key| (key.code, key.modifiers)) {
                        Some(
                            (KeyCode::Char('q') | KeyCode::Esc, _)
                            | (KeyCode::Char('c'), KeyModifiers::CONTROL),
                        ) => break,
                        Some((key, _)) => screen.press(key),
                        None => {}
                    }
                }
            }
            if let Some(cluster) = &cluster {
                terminal.draw(|frame| screen.draw(frame, cluster))?;
            }
        }
        Ok(())
    };
    // Side by side, so that keys work while the daemon does not answer.
    tokio::select! {
        ended = drawing => ended,
        ended = ask(client, sender) => Ok(ended.map_err(OnlineError::from)?),
    }
}

async fn ask(client: &mut Client, news: UnboundedSender<TopNews>) -> Result<(), AskError> {
    // The first question makes the neighbours report.
    client.activities().await?;
    loop {
        let (own, peers) = (client.overview().await?, client.peers().await?);
        let cluster = Cluster::new(unix_seconds(), own, peers, client.activities().await?);
        if news.send(TopNews::Cluster(Box::new(cluster))).is_err() {
            return Ok(());
        }
        actix_rt::time::sleep(WATCH_INTERVAL).await;
    }
}
