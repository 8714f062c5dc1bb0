//! Waits for a change in the files of a run.
//!
//! The files are polled, for the reason that the engine is during a run: notifications are limited in number, and miss what
//! other machines write. There are two kinds of files:
//!
//! - A change of one that the last run has used starts a round.
//! - A change of any other file in the suites may be a new test, or only the scratch file of an editor. So the tests are
//!   selected anew, and a round starts only if there are more of them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_messages::StopReason;
use flotilla_os::PathExt;
use flotilla_os::files::FileStamp;
use flotilla_run::plan::RunFiles;
use flotilla_run::{Intent, Plan, Request, RunContext, RunError, RunRecord, Stop};
use flotilla_suites::SETTINGS_FILE;
use walkdir::WalkDir;

/// The shortest time between two looks at the files.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Looking at the files of each kind takes at most one part in this many of a processor's time.
const IDLE_FACTOR: u32 = 10;
/// A file that has not changed for this long is taken to be complete.
const QUIET_TIME: Duration = Duration::from_millis(500);
/// The depth below the test root at which a new suite has its `suite.toml`.
const SUITE_DEPTH: usize = 2;

/// The state of files; `None` for one that does not exist.
type Stamps = BTreeMap<PathBuf, Option<FileStamp>>;

/// The files of the last round.
#[derive(Default)]
pub struct WatchedFiles {
    request: Request,
    files: RunFiles,
    /// The files that were used, as they were before the round read them.
    stamps: Stamps,
    /// The files named by commands that changed while the last round ran.
    changed_in_round: BTreeSet<PathBuf>,
    /// Why the last round selected nothing, if an error was the reason.
    error: Option<String>,
}

impl WatchedFiles {
    /// Returns the last request that could be resolved.
    pub fn last_request(&self) -> &Request {
        &self.request
    }

    /// Notes the settings before a round reads them. The files of the round before stay, in case this one has no plan.
    pub fn begin_round(&mut self, request: &Request) {
        self.request = request.clone();
        let engines = std::mem::take(&mut self.files.engines);
        self.files = RunFiles {
            engines,
            ..RunFiles::from_request(request)
        };
        for path in &self.files.inputs {
            self.stamps
                .entry(path.clone())
                .or_insert_with(|| stamp(path));
        }
    }

    /// Notes the files of the tests before these run.
    pub fn note_plan(&mut self, plan: &Plan) {
        self.files = plan.files(&self.request);
        let mut earlier = std::mem::take(&mut self.stamps);
        for path in self.files.inputs.iter().chain(&self.files.named) {
            let state = earlier.remove(path).unwrap_or_else(|| stamp(path));
            self.stamps.insert(path.clone(), state);
        }
    }

    /// Accepts the changes that the round has made itself.
    ///
    /// The runner knows what it has written, but not what tests have. A file that a command names counts as theirs if it
    /// appeared during the round, or changed during two rounds in a row. So an edit during a round is not lost, and a test
    /// that writes to its argument does not run for ever.
    pub fn end_round(&mut self, record: &RunRecord) {
        self.error = record.error.as_ref().map(ToString::to_string);
        let changed_before = std::mem::take(&mut self.changed_in_round);
        for (path, state) in &mut self.stamps {
            let now = stamp(path);
            if now == *state {
                continue;
            }
            let mut is_own = path
                .real_path()
                .is_ok_and(|real| record.written.contains(&real));
            if self.files.named.contains(path) {
                is_own |= state.is_none() || changed_before.contains(path);
                self.changed_in_round.insert(path.clone());
            }
            if is_own {
                *state = now;
            }
        }
    }

    /// Waits until a round is due and no file is being written any more. Returns a sentence that says what has changed.
    ///
    /// # Errors
    /// The meaning of a signal that came first.
    pub fn wait_for_change(&mut self, context: &RunContext) -> Result<String, StopReason> {
        let mut seen = self.stamps.clone();
        let mut last_change = Instant::now();
        let mut suites = SuitePoll::new();
        loop {
            if let Some(reason) = context.signal() {
                return Err(reason);
            }
            let looked = Instant::now();
            let mut is_quiet = looked.saturating_duration_since(last_change) >= QUIET_TIME;
            for (path, state) in &mut seen {
                let now = stamp(path);
                if std::mem::replace(state, now) != now {
                    last_change = Instant::now();
                    is_quiet = false;
                }
            }
            let pause = MIN_INTERVAL.max(looked.elapsed() * IDLE_FACTOR);

            if is_quiet && let Some(file) = self.first_change(&seen) {
                let shown = file
                    .strip_prefix(&self.request.subject.root)
                    .unwrap_or(file);
                let change = format!("{} has changed.", shown.display());
                self.stamps = seen;
                return Ok(change);
            }
            if seen == self.stamps
                && suites.has_settled_change(&self.files)
                && self.selects_more(context)?
            {
                return Ok("The selected tests have changed.".into());
            }
            std::thread::sleep(pause);
        }
    }

    /// Returns the first file that has changed. While an engine is missing, only the settings count: a build removes it
    /// long before the new one is linked.
    fn first_change<'a>(&self, now: &'a Stamps) -> Option<&'a Path> {
        let has_engines = self.files.engines.iter().all(|engine| engine.exists());
        for (path, state) in now {
            if self.stamps.get(path) != Some(state)
                && (has_engines || path.ends_with(SETTINGS_FILE))
            {
                return Some(path);
            }
        }
        None
    }

    /// Whether a round would now run a test that the last one did not, or end with another error.
    fn selects_more(&self, context: &RunContext) -> Result<bool, StopReason> {
        let mut silent = self.request.clone();
        silent.outputs.console = None;
        match context.plan(&silent, Intent::Check) {
            Ok(plan) => {
                let files = plan.files(&silent);
                Ok(!files.tests.is_subset(&self.files.tests)
                    || !files.inputs.is_subset(&self.files.inputs))
            }
            Err(Stop::Error(RunError::Plan(error))) if error.is_empty_selection() => Ok(false),
            Err(Stop::Error(error)) => Ok(self.error != Some(error.to_string())),
            Err(Stop::Signal(reason)) => Err(reason),
        }
    }
}

/// Looks at all files in the directories of the suites.
struct SuitePoll {
    /// The digest of their states at the last look; `None` before the first.
    digest: Option<u64>,
    /// Whether they may have changed since the tests were last selected.
    has_change: bool,
    next_look: Instant,
}

impl SuitePoll {
    /// Begins to look. The first look counts as a change, since a test may have been added while the round ran.
    fn new() -> Self {
        Self {
            digest: None,
            has_change: true,
            next_look: Instant::now(),
        }
    }

    /// Looks if it is time for that. Returns true once for each change, when the files have stopped changing.
    fn has_settled_change(&mut self, files: &RunFiles) -> bool {
        let looked = Instant::now();
        if looked < self.next_look {
            return false;
        }
        let mut digest = digest_of(&files.test_root, SUITE_DEPTH);
        for dir in &files.searched {
            digest = digest.wrapping_add(digest_of(dir, usize::MAX));
        }
        self.next_look = Instant::now() + QUIET_TIME.max(looked.elapsed() * IDLE_FACTOR);
        if self.digest.replace(digest) != Some(digest) {
            self.has_change = true;
            return false;
        }
        std::mem::take(&mut self.has_change)
    }
}

/// Returns a digest of the names and states of the files below a directory, whatever their order.
fn digest_of(dir: &Path, depth: usize) -> u64 {
    let walk = WalkDir::new(dir)
        .min_depth(1)
        .max_depth(depth)
        .follow_links(true)
        .into_iter();
    // Hidden directories, such as that of git or of the history, have no tests.
    let entries =
        walk.filter_entry(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut sum = 0_u64;
    for entry in entries
        .flatten()
        .filter(|entry| !entry.file_type().is_dir())
    {
        let mut hasher = DefaultHasher::new();
        (entry.path(), stamp(entry.path())).hash(&mut hasher);
        sum = sum.wrapping_add(hasher.finish());
    }
    sum
}

fn stamp(path: &Path) -> Option<FileStamp> {
    let found = path.metadata().ok()?;
    // A directory changes with every file that a test creates in it.
    Some(FileStamp::from(&found)).filter(|_| !found.is_dir())
}
