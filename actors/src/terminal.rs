//! The user at the terminal: Ctrl-Z, and the keys that show something or end the run.

use std::time::{Duration, Instant};

use actix::Addr;
use flotilla_messages::{Asked, EventKind};
use flotilla_os::interrupts::CtrlZ;
use flotilla_os::process::reaper::ReaperGuard;
use flotilla_scheduler::aggregator::{AggregatorMsg, Pause, ResultAggregator};
use tokio::sync::oneshot;

use crate::local::LocalExecutor;

/// The time between two looks at the terminal.
pub(super) const LOOK: Duration = Duration::from_millis(100);

/// What a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    Tests,
    Counts,
    Help,
    Quit,
}

/// Returns the keys among bytes that were read at once. If there is anything else, none counts: it is text that was
/// pasted, or the sequence of a special key, whose letters mean nothing.
fn keys(bytes: &[u8]) -> Vec<Key> {
    let key = |byte: &u8| match byte {
        b't' => Some(Key::Tests),
        b'\n' | b'\r' => Some(Key::Counts),
        b'?' | b'h' => Some(Key::Help),
        b'q' => Some(Key::Quit),
        _ => None,
    };
    bytes
        .iter()
        .map(key)
        .collect::<Option<_>>()
        .unwrap_or_default()
}

/// What a look at the terminal has brought.
#[derive(Debug, Default)]
pub(super) struct Looked {
    /// For how long the run was paused.
    pub(super) paused: Duration,
    /// Whether the user wants to end the run.
    pub(super) quit: bool,
}

/// The terminal of a run, and the parts of the run that it needs.
pub(super) struct RunTerminal<'a> {
    pub(super) ctrl_z: CtrlZ,
    pub(super) executor: &'a LocalExecutor,
    pub(super) reaper: Option<&'a mut ReaperGuard>,
    pub(super) aggregator: Addr<ResultAggregator>,
}

impl RunTerminal<'_> {
    /// Does what the user has asked for since the last look.
    pub(super) async fn look(&mut self) -> Looked {
        let mut looked = Looked::default();
        if self.ctrl_z.is_wanted() {
            looked.paused = self.pause().await;
        }
        let typed = self
            .reaper
            .as_mut()
            .map(|guard| guard.read_keys())
            .unwrap_or_default();
        for key in keys(&typed) {
            let asked = match key {
                Key::Tests => AggregatorMsg::ShowRunning(self.executor.outputs().await),
                Key::Counts => AggregatorMsg::Event(EventKind::Asked(Asked::Counts)),
                Key::Help => AggregatorMsg::Event(EventKind::Asked(Asked::Keys)),
                Key::Quit => {
                    looked.quit = true;
                    continue;
                }
            };
            self.aggregator.do_send(asked);
        }
        looked
    }

    /// Pauses the tests and stops this process, until a shell resumes it. Returns how long that was.
    async fn pause(&mut self) -> Duration {
        // The display must be gone before the shell prints its prompt.
        let (resume, resumed) = oneshot::channel();
        let _ = self.aggregator.send(Pause { resumed }).await;
        let begun = Instant::now();
        let suspend = || {
            if let Some(guard) = &mut self.reaper {
                guard.restore_terminal();
            }
            self.ctrl_z.suspend();
        };
        self.executor.while_paused(suspend).await;
        let paused = begun.elapsed();
        let _ = resume.send(paused);
        paused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_count_unless_they_are_part_of_other_text() {
        assert_eq!(keys(b"t"), [Key::Tests]);
        assert_eq!(
            keys(b"\r\nt?hq"),
            [
                Key::Counts,
                Key::Counts,
                Key::Tests,
                Key::Help,
                Key::Help,
                Key::Quit
            ]
        );
        for other in [
            &b""[..],
            b"x",
            b"git status -q\n",
            b"\x1b[A",
            b"\x1bq",
            b"\x1bOt",
            b"T",
            b"\xff",
        ] {
            assert_eq!(keys(other), [], "{other:?}");
        }
    }
}
