//! `peerd top`: a terminal UI for the cluster, with charts above one of three scrollable views.

use std::io::{self, IsTerminal, Stdout};
use std::mem::ManuallyDrop;
use std::pin::pin;
use std::time::Duration;

use actix_rt::signal::unix::{SignalKind, signal};
use flotilla_cluster::daemon_client::{AskError, Client};
use flotilla_net::trust::identity::Home;
use flotilla_os::unix_seconds;
use flotilla_report::terminal::supports_escapes;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Sparkline, Tabs};
use ratatui::{Frame, Terminal};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use unicode_width::UnicodeWidthStr;

use crate::peerd::cluster::display::{self, Chart};
use crate::peerd::cluster::{Cluster, Member, MemberState, TrustNode};
use crate::peerd::error::{CommandError, ServeError};
use crate::peerd::online::RunningDaemon;
use crate::peerd::status::WATCH_INTERVAL;

/// How long the daemon may take to respond before the screen is marked as stale.
const STALE_AFTER: Duration = Duration::from_secs(2);

/// An event that triggers a redraw.
enum TopEvent {
    Cluster(Box<Cluster>),
    Stale,
    Terminal(io::Result<Event>),
}

/// Shows the cluster until the user quits or the daemon exits.
pub fn top(home: &Home) -> Result<(), CommandError> {
    let daemon = RunningDaemon::require(home)?;
    if !supports_escapes() || !io::stdin().is_terminal() {
        return Err(CommandError::TopNeedsTerminal);
    }
    daemon.ask(async |client| {
        // The first request prompts the neighbours to start reporting.
        client.activities().await?;
        let catch = |kind| signal(kind).map_err(ServeError::Signals);
        let mut hangup = catch(SignalKind::hangup())?;
        let mut quit = catch(SignalKind::quit())?;
        let mut terminate = catch(SignalKind::terminate())?;
        let mut interrupt = catch(SignalKind::interrupt())?;
        // Never drop the `Terminal`: that panics if the terminal has hung up.
        let mut terminal = ManuallyDrop::new(ratatui::try_init()?);
        let ended = tokio::select! {
            ended = draw_until_quit(client, &mut terminal) => ended,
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

async fn draw_until_quit(
    client: &mut Client,
    terminal: &mut Terminal<CrosstermBackend<Stdout>>,
) -> Result<(), CommandError> {
    let (sender, mut events) = unbounded_channel();
    let input_sender = sender.clone();
    // This thread lives until the process exits.
    std::thread::Builder::new()
        .spawn(move || while input_sender.send(TopEvent::Terminal(event::read())).is_ok() {})?;
    let drawing = async {
        let mut screen = TopScreen::default();
        let mut cluster = None;
        let mut is_stale = false;
        while let Some(update) = events.recv().await {
            match update {
                TopEvent::Cluster(latest) => {
                    cluster = Some(latest);
                    is_stale = false;
                }
                TopEvent::Stale => is_stale = true,
                TopEvent::Terminal(event) => {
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
    // Run both concurrently, so that keys work while the daemon is not responding.
    tokio::select! {
        ended = drawing => ended,
        ended = poll_daemon(client, sender) => Ok(ended?),
    }
}

async fn poll_daemon(
    client: &mut Client,
    events: UnboundedSender<TopEvent>,
) -> Result<(), AskError> {
    loop {
        let mut answer = pin!(ask_for_cluster(client));
        let cluster = match actix_rt::time::timeout(STALE_AFTER, &mut answer).await {
            Ok(cluster) => cluster?,
            Err(_) => {
                let _ = events.send(TopEvent::Stale);
                answer.await?
            }
        };
        if events.send(TopEvent::Cluster(Box::new(cluster))).is_err() {
            return Ok(());
        }
        actix_rt::time::sleep(WATCH_INTERVAL).await;
    }
}

async fn ask_for_cluster(client: &mut Client) -> Result<Cluster, AskError> {
    let overview = client.overview().await?;
    let peers = client.peers().await?;
    Ok(Cluster::new(
        unix_seconds(),
        overview,
        peers,
        client.activities().await?,
    ))
}

const VIEWS: [&str; 3] = ["Machines", "Trust", "Refused"];
/// The widths of [`display::COLUMNS`].
const WIDTHS: [usize; 5] = [9, 8, 7, 6, 10];
/// The width of a run's progress bar.
const BAR_WIDTH: usize = 20;

/// The selected view and scroll position.
#[derive(Default)]
struct TopScreen {
    /// An index into [`VIEWS`].
    view: usize,
    /// The number of lines scrolled off the top.
    scroll: usize,
    /// The number of visible lines.
    page_height: usize,
}

impl TopScreen {
    /// Handles a key.
    pub fn press(&mut self, key: KeyCode) {
        match key {
            KeyCode::Tab | KeyCode::Right => self.switch_to(self.view + 1),
            KeyCode::BackTab | KeyCode::Left => self.switch_to(self.view + VIEWS.len() - 1),
            KeyCode::Down | KeyCode::Char('j') => self.scroll = self.scroll.saturating_add(1),
            KeyCode::Up | KeyCode::Char('k') => self.scroll = self.scroll.saturating_sub(1),
            KeyCode::PageDown | KeyCode::Char(' ') => {
                self.scroll = self.scroll.saturating_add(self.page_height);
            }
            KeyCode::PageUp => self.scroll = self.scroll.saturating_sub(self.page_height),
            KeyCode::Home => self.scroll = 0,
            KeyCode::End => self.scroll = usize::MAX,
            _ => {}
        }
    }

    fn switch_to(&mut self, view: usize) {
        self.view = view % VIEWS.len();
        self.scroll = 0;
    }

    /// Draws the whole screen.
    pub fn draw(&mut self, frame: &mut Frame<'_>, cluster: &Cluster) {
        let [title, charts, body, foot] =
            Layout::vertical([Length(2), Length(5), Fill(1), Length(1)]).areas(frame.area());
        let name = format!(
            "Cluster seen from {}  ",
            cluster.name(cluster.overview.fingerprint)
        );
        frame.render_widget(
            name.bold()
                + format!(
                    "{}; charts: {}",
                    display::daemon(cluster),
                    display::period(cluster)
                )
                .dim(),
            title,
        );
        let members = cluster.members();
        let areas: [Rect; 4] = Layout::horizontal([Fill(1); 4]).spacing(2).areas(charts);
        for (one, area) in display::charts(cluster, &members).iter().zip(areas) {
            chart(frame, one, area);
        }
        let width = body.width.into();
        let mut lines = match self.view {
            0 => [
                warnings(cluster, width),
                runs(cluster, &members),
                machines(cluster, &members, width),
            ]
            .concat(),
            1 => trust_tree(cluster, &cluster.trust(), "", ""),
            _ => refused(cluster, width),
        };
        lines.extend(cluster.omitted_note().map(Line::from));
        self.page_height = body.height.into();
        let hidden = lines.len().saturating_sub(self.page_height);
        self.scroll = self.scroll.min(hidden);
        frame.render_widget(Paragraph::new(lines.split_off(self.scroll)), body);
        let more = if hidden > 0 {
            format!("↑ {} ↓ {}  ", self.scroll, hidden - self.scroll)
        } else {
            String::new()
        };
        let [tabs, keys] = Layout::horizontal([Length(28), Fill(1)]).areas(foot);
        frame.render_widget(Tabs::new(VIEWS).select(self.view), tabs);
        frame.render_widget(
            Line::from(format!("{more}Tab: view  q: quit"))
                .dim()
                .right_aligned(),
            keys,
        );
    }
}

/// Greys out the screen and shows the reason in the empty line below the title.
fn mark_stale(frame: &mut Frame<'_>) {
    let area = frame.area();
    frame.buffer_mut().set_style(area, Style::reset().dim());
    if let Some(line) = area.rows().nth(1) {
        frame.render_widget(
            "Out of date: peerd is not responding"
                .red()
                .bold()
                .not_dim(),
            line,
        );
    }
}

fn chart(frame: &mut Frame<'_>, chart: &Chart, area: Rect) {
    let [text, bars] = Layout::vertical([Length(2), Length(2)]).areas(area);
    let now = display::rounded(chart.now).bold() + format!(" {}", chart.of).dim();
    frame.render_widget(Paragraph::new(vec![chart.title.dim().into(), now]), text);
    let width = usize::from(bars.width);
    let samples = chart.history.len();
    let peak = chart.peak().max(1.0);
    // Two rows give 16 levels. Zero uses the first level, to distinguish it from missing data.
    let column = |at: usize| {
        let part = chart
            .history
            .get(at * samples / width..((at + 1) * samples).div_ceil(width))?;
        part.iter()
            .flatten()
            .map(|value| 1 + (15.0 * value / peak).round() as u64)
            .max()
    };
    frame.render_widget(
        Sparkline::default()
            .data((0..width).map(column))
            .max(16)
            .cyan(),
        bars,
    );
}

fn warnings(cluster: &Cluster, width: usize) -> Vec<Line<'static>> {
    let lines = cluster
        .overview
        .warnings
        .iter()
        .flat_map(|warning| wrapped("warning: ", warning, width));
    lines.map(Stylize::yellow).collect()
}

fn runs(cluster: &Cluster, members: &[Member<'_>]) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for member in members {
        for run in member.runs() {
            let done = run.total.map_or(0, |total| {
                (display::fraction(run.finished, total) * BAR_WIDTH as f32) as usize
            });
            let mut bar = "━".repeat(done).cyan()
                + "─".repeat(BAR_WIDTH - done).dim()
                + Span::from(format!(" {}", display::progress(run)));
            if run.unexpected > 0 {
                bar.push_span(format!(", {} unexpected", run.unexpected).red());
            }
            lines.extend([
                display::subject(&run.subject).bold()
                    + format!(" from {}", cluster.name(member.key)).dim(),
                bar,
            ]);
        }
    }
    if lines.is_empty() {
        lines.push(display::NO_RUNS.dim().into());
    }
    lines.push(Line::default());
    lines
}

fn machines(cluster: &Cluster, members: &[Member<'_>], width: usize) -> Vec<Line<'static>> {
    let name_width = members
        .iter()
        .map(|member| cluster.name(member.key).width())
        .fold(12, usize::max);
    let row = |name: &str, state: Span<'static>, numbers: [&str; 5], address: &str| {
        let gap = |used: usize, of: usize| Span::from(" ".repeat(of.saturating_sub(used)));
        let mut line = name.to_owned().bold()
            + gap(name.width(), name_width + 2)
            + state.clone()
            + gap(state.width(), 8);
        line.extend(
            numbers
                .iter()
                .zip(WIDTHS)
                .map(|(number, width)| Span::from(format!(" {number:>width$}"))),
        );
        // Omit an address that does not fit, since a truncated one would look like a different
        // address.
        if line.width() + 2 + address.width() <= width {
            line.push_span(format!("  {address}").dim());
        }
        line
    };
    let mut lines =
        vec![row("Machine", "State".into(), display::COLUMNS, "").style(Style::new().reversed())];
    for member in members {
        let color = match member.state {
            MemberState::Busy => Color::Cyan,
            MemberState::Ready => Color::Green,
            MemberState::Draining => Color::Yellow,
            MemberState::Unusable => Color::Red,
            MemberState::Away => Color::Reset,
        };
        let numbers = display::numbers(member);
        let numbers = numbers
            .each_ref()
            .map(|number| number.as_deref().unwrap_or(display::UNKNOWN));
        lines.push(row(
            &cluster.name(member.key),
            member.state.label().fg(color),
            numbers,
            &member.address,
        ));
        lines.extend(
            member
                .trouble
                .iter()
                .flat_map(|trouble| wrapped("  ", trouble, width)),
        );
        lines.extend(
            display::work(cluster, member)
                .into_iter()
                .map(|(what, stage)| Span::from(format!("  {what}  ")) + stage.dim()),
        );
    }
    lines
}

/// Renders a node prefixed with `edge`, and its descendants prefixed with `trunk`.
fn trust_tree(cluster: &Cluster, node: &TrustNode, edge: &str, trunk: &str) -> Vec<Line<'static>> {
    let mut lines = vec![
        edge.to_owned().dim()
            + cluster.name(node.key).bold()
            + format!("  {}", node.reverse_trust).dim(),
    ];
    for (at, next) in node.approves.iter().enumerate() {
        let (edge, below) = if at + 1 == node.approves.len() {
            ("└─ ", "   ")
        } else {
            ("├─ ", "│  ")
        };
        lines.extend(trust_tree(
            cluster,
            next,
            &format!("{trunk}{edge}"),
            &format!("{trunk}{below}"),
        ));
    }
    lines
}

fn refused(cluster: &Cluster, width: usize) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for rejection in cluster.rejections() {
        lines.push(rejection.who.bold() + format!("  {}", rejection.details).dim());
        lines.extend(wrapped("  ", &rejection.why, width));
    }
    if lines.is_empty() {
        lines.push(display::NO_REFUSALS.dim().into());
    }
    lines
}

/// Word-wraps `text`. A wrapping `Paragraph` would neither indent nor report how far it can scroll.
fn wrapped(start: &str, text: &str, width: usize) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    let mut line = start.to_owned();
    for word in text.split_inclusive(' ') {
        if line.width() + word.width() > width {
            lines.push(std::mem::replace(&mut line, " ".repeat(start.len())).into());
        }
        line += word;
    }
    lines.push(line.into());
    lines
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;
    use crate::peerd::snapshots::cluster;

    fn drawn(width: u16, height: u16, keys: &[KeyCode]) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let mut screen = TopScreen::default();
        keys.iter().for_each(|key| screen.press(*key));
        terminal
            .draw(|frame| screen.draw(frame, &cluster("v8")))
            .unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn all_views() {
        let views = [
            drawn(90, 21, &[]),
            drawn(80, 12, &[KeyCode::Tab]),
            drawn(60, 13, &[KeyCode::Left, KeyCode::End]),
        ];
        insta::assert_snapshot!(views.join("\n"));
    }

    #[test]
    fn no_terminal_is_too_small_or_too_wide() {
        for (width, height) in [(1, 0), (1, 1), (5, 40), (700, 9)] {
            drawn(width, height, &[KeyCode::End, KeyCode::Down]);
        }
    }
}
