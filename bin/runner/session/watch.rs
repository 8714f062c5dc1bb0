//! `--watch`: runs the tests again whenever the engine or one of them has changed.
//!
//! The files are polled, for the reason that the watch during a run is: notifications are limited
//! in number, and miss what other machines write.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_messages::{Cases, StopReason};
use flotilla_os::files::FileStamp;
use flotilla_os::interrupts::InterruptWatch;
use flotilla_store::engine::{survey, with_files_beside};
use flotilla_suites::Products;

use crate::runner::session::run::fixed_engines;
use crate::runner::tree::environment::library_path;
use crate::runner::tree::root::TreeRoot;

/// The shortest time between two looks at the files.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Looking at the files takes at most one part in this many of a processor's time.
const IDLE_FACTOR: u32 = 10;
/// A file that has not changed for this long is taken to be complete.
const QUIET_TIME: Duration = Duration::from_millis(500);

/// The files of a run, as they were before it began.
#[derive(Debug, Default)]
pub struct WatchedFiles {
    engines: Vec<PathBuf>,
    paths: Vec<PathBuf>,
    /// `None` for a file that does not exist.
    stamps: Vec<Option<FileStamp>>,
}

impl WatchedFiles {
    /// Notes the present state of the engines of `tree` and of the sources of `cases`.
    pub fn from_run(tree: &Products, cases: &dyn Cases, root: &TreeRoot) -> Self {
        let engines = fixed_engines(tree, root);
        let library_path = library_path(root);
        let mut paths = Vec::new();
        for engine in &engines {
            paths.extend(with_files_beside(engine));
            match survey(std::slice::from_ref(engine), &library_path) {
                Ok(found) => paths.extend(found.libraries.into_values()),
                Err(error) => log::debug!(
                    "the libraries of {} are not watched: {error}",
                    engine.display()
                ),
            }
        }
        paths.extend(
            cases
                .entries()
                .filter_map(|entry| cases.source_file(entry.id)),
        );
        paths.sort();
        paths.dedup();
        Self {
            engines,
            stamps: stamps(&paths),
            paths,
        }
    }

    /// Whether there is nothing to watch.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Waits until a file has changed and none is being written any more, and returns that file.
    /// The files' new state is noted.
    ///
    /// # Errors
    /// The meaning of a signal that came first.
    pub fn wait_for_change(&mut self, signals: &InterruptWatch) -> Result<&Path, StopReason> {
        let mut seen = self.stamps.clone();
        let mut last_change = Instant::now();
        loop {
            if let Some(reason) = signals.reason() {
                return Err(reason);
            }
            let looked = Instant::now();
            let now = stamps(&self.paths);
            if now != seen {
                seen = now;
                last_change = Instant::now();
            } else if looked.saturating_duration_since(last_change) >= QUIET_TIME
                && self.has_all_engines()
                && let Some(changed) = self.first_change(&seen)
            {
                self.stamps = seen;
                return Ok(&self.paths[changed]);
            }
            std::thread::sleep(MIN_INTERVAL.max(looked.elapsed() * IDLE_FACTOR));
        }
    }

    /// Whether no engine is missing. A build removes one long before the new one is linked.
    fn has_all_engines(&self) -> bool {
        self.engines.iter().all(|engine| engine.exists())
    }

    /// Returns the index of the first file that has changed.
    fn first_change(&self, now: &[Option<FileStamp>]) -> Option<usize> {
        let mut pairs = self.stamps.iter().zip(now);
        pairs.position(|(before, now)| now != before)
    }
}

fn stamps(paths: &[PathBuf]) -> Vec<Option<FileStamp>> {
    let stamp = |path: &PathBuf| Some(FileStamp::from(&path.metadata().ok()?));
    paths.iter().map(stamp).collect()
}
