//! Waits for a run's files to change.
//!
//! The files are polled, like the engine during a run, because file notifications are limited in
//! number and miss writes from other machines. There are two kinds of files:
//!
//! - A change to a file that the last run used starts a round.
//! - A change to any other file in the suites may be a new test or just an editor's scratch file.
//!   The tests are selected again, and a round starts only if the selection has grown.
//!
//! The runner knows which files it writes, but not which files tests write. A change during a round
//! is therefore treated as an edit and starts the next round, unless the content is unchanged or
//! the round created the file. If that happens several rounds in a row, the tests are probably the
//! cause, so the user is warned and no further round starts.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_messages::StopReason;
use flotilla_os::PathExt;
use flotilla_os::files::FileStamp;
use flotilla_plan::plan::RunDependencies;
use flotilla_plan::{PlanIntent, RunRequest, TestPlan};
use flotilla_run::{EarlyStop, FinishedRun, RunContext, RunError};
use flotilla_suites::SETTINGS_FILE;
use walkdir::{DirEntry, WalkDir};

use super::keys::{KeyAction, Keyboard};

/// The minimum polling interval.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// Polling each kind of file uses at most `1 / IDLE_FACTOR` of a processor.
const IDLE_FACTOR: u32 = 10;
/// An engine or library that has not changed for this long is assumed to be completely linked.
/// Other files are written quickly, so they only have to be unchanged between two polls.
const QUIET_TIME: Duration = Duration::from_millis(500);
/// The depth below the test root at which a new suite has its `suite.toml`.
const SUITE_DEPTH: usize = 2;

/// The maximum number of consecutive rounds triggered by a change during the previous round.
const MAX_CHAINED_ROUNDS: u32 = 2;
/// The maximum size, in bytes, of a file whose content is compared.
const MAX_COMPARED_BYTES: u64 = 1 << 20;

/// The state of each file; `None` if it is missing or is a directory.
type Stamps = BTreeMap<PathBuf, Option<FileStamp>>;

/// What ends the wait for the next round.
pub enum Wakeup {
    /// Something changed; the string describes what.
    Change(String),
    /// The user pressed a key.
    Key(KeyAction),
}

/// The files of the last round.
#[derive(Default)]
pub struct WatchedFiles {
    request: RunRequest,
    files: RunDependencies,
    /// The state of the files that were used, from before the round read them.
    stamps: Stamps,
    /// Content digests of the small files.
    content_digests: BTreeMap<PathBuf, u64>,
    /// Files that test commands reference and that a round created.
    outputs: BTreeSet<PathBuf>,
    /// The number of consecutive rounds triggered by a change during the previous round.
    chained_rounds: u32,
    /// The error that ended the last round, if any.
    error: Option<String>,
}

impl WatchedFiles {
    /// Returns the last request that could be resolved.
    pub fn last_request(&self) -> &RunRequest {
        &self.request
    }

    /// Records the settings files before a round reads them. The previous round's files stay
    /// watched, in case planning fails.
    pub fn begin_round(&mut self, request: &RunRequest) {
        self.request = request.clone();
        self.files = RunDependencies {
            engines: std::mem::take(&mut self.files.engines),
            engine_files: std::mem::take(&mut self.files.engine_files),
            ..RunDependencies::from_request(request)
        };
        for path in &self.files.inputs {
            self.stamps
                .entry(path.clone())
                .or_insert_with(|| stamp(path));
        }
    }

    /// Records the state of the test files before the tests run.
    pub fn note_plan(&mut self, plan: &TestPlan) {
        self.files = plan.files(&self.request);
        for named in std::mem::take(&mut self.files.named) {
            if named.is_dir() {
                self.files.named.extend(files_below(&named, usize::MAX));
            } else {
                self.files.named.insert(named);
            }
        }
        let mut earlier = std::mem::take(&mut self.stamps);
        self.content_digests.clear();
        for path in self.files.inputs.iter().chain(&self.files.named) {
            let current = stamp(path);
            let state = earlier.remove(path).unwrap_or(current);
            self.stamps.insert(path.clone(), state);
            // A file that changed after the round started may have been read in its old state, so
            // don't record its current content.
            if state == current && !self.files.engines.contains(path) {
                self.content_digests
                    .extend(content_digest(path).map(|digest| (path.clone(), digest)));
            }
        }
    }

    /// Accepts the changes that the round itself made.
    pub fn end_round(&mut self, record: &FinishedRun) {
        self.error = record.error.as_ref().map(ToString::to_string);
        let mut edited = Stamps::new();
        for (path, state) in &mut self.stamps {
            let current = stamp(path);
            if current == *state || self.files.engines.contains(path) {
                continue;
            }
            if state.is_none() && self.files.named.contains(path) {
                self.outputs.insert(path.clone());
            }
            let is_written = path
                .real_path()
                .is_ok_and(|real| record.written.contains(&real));
            let is_same = self
                .content_digests
                .get(path)
                .is_some_and(|before| Some(*before) == content_digest(path));
            if is_written || is_same || self.outputs.contains(path) {
                *state = current;
            } else {
                edited.insert(path.clone(), current);
            }
        }
        let has_new_engine = record.end.summary.stopped == Some(StopReason::EngineChanged);
        if let Some(path) = edited.keys().next()
            && !has_new_engine
            && self.count_chained_round(&format!("{} has changed", self.shown(path)))
        {
            self.stamps.extend(edited);
        }
    }

    /// Counts a change during a round. Returns whether the limit on chained rounds is exceeded, in
    /// which case it prints a warning and no round must start.
    fn count_chained_round(&mut self, change: &str) -> bool {
        self.chained_rounds += 1;
        let is_looping = self.chained_rounds > MAX_CHAINED_ROUNDS;
        if is_looping {
            notice!(
                "runner: warning: {change} during this run too, so the tests may be the cause; not running again"
            );
        }
        is_looping
    }

    fn shown(&self, file: &Path) -> String {
        let relative = file.strip_prefix(&self.request.test_target.root);
        relative.unwrap_or(file).display().to_string()
    }

    /// Waits until a round is due and all files have settled, or until a key is pressed.
    ///
    /// # Errors
    /// Returns the stop reason if a signal arrives first.
    pub fn wait_for_change(
        &mut self,
        context: &RunContext,
        keyboard: &mut Keyboard,
    ) -> Result<Wakeup, StopReason> {
        let mut seen = self.stamps.clone();
        let mut linked_at = Instant::now();
        let mut suites = SuitePoll::new();
        let at_end: Stamps = self
            .stamps
            .keys()
            .map(|path| (path.clone(), stamp(path)))
            .collect();
        loop {
            if let Some(reason) = context.signal() {
                return Err(reason);
            }
            let polled_at = Instant::now();
            let mut is_quiet = polled_at >= linked_at;
            for (path, state) in &mut seen {
                let current = stamp(path);
                if std::mem::replace(state, current) != current {
                    is_quiet = false;
                    if self.files.engine_files.contains(path) {
                        linked_at = Instant::now() + QUIET_TIME;
                    }
                }
            }
            let pause = MIN_INTERVAL.max(polled_at.elapsed() * IDLE_FACTOR);

            if is_quiet && let Some(file) = self.first_change(&seen) {
                let change = format!("{} has changed.", self.shown(file));
                if seen != at_end {
                    self.chained_rounds = 0;
                }
                self.stamps = seen;
                return Ok(Wakeup::Change(change));
            }
            if seen == self.stamps && suites.take_settled_change(&self.files) {
                let changed_after_round = suites.changes > 1;
                if self.needs_new_round(context)?
                    && (changed_after_round
                        || !self.count_chained_round("the selection has changed"))
                {
                    if changed_after_round {
                        self.chained_rounds = 0;
                    }
                    return Ok(Wakeup::Change("The selected tests have changed.".into()));
                }
            }
            if let Some(key) = keyboard.wait(pause) {
                self.stamps = seen;
                self.chained_rounds = 0;
                return Ok(Wakeup::Key(key));
            }
        }
    }

    /// Returns the first changed file. While an engine is missing, only settings files are
    /// considered, because a build removes the engine long before it links the new one.
    fn first_change<'a>(&self, current: &'a Stamps) -> Option<&'a Path> {
        let has_engines = self.files.engines.iter().all(|engine| engine.exists());
        for (path, state) in current {
            if self.stamps.get(path) != Some(state)
                && (has_engines || path.ends_with(SETTINGS_FILE))
            {
                return Some(path);
            }
        }
        None
    }

    /// Whether a round would now run a test that the last one did not, or fail with a different
    /// error.
    fn needs_new_round(&self, context: &RunContext) -> Result<bool, StopReason> {
        let mut silent = self.request.clone();
        silent.outputs.console = None;
        match context.plan(&silent, PlanIntent::Check) {
            Ok(plan) => {
                let files = plan.files(&silent);
                Ok(!files.tests.is_subset(&self.files.tests)
                    || !files.inputs.is_subset(&self.files.inputs))
            }
            Err(EarlyStop::Error(RunError::Plan(error))) if error.is_empty_selection() => Ok(false),
            Err(EarlyStop::Error(error)) => Ok(self.error != Some(error.to_string())),
            Err(EarlyStop::Signal(reason)) => Err(reason),
        }
    }
}

/// Polls all files in the suite directories.
struct SuitePoll {
    /// The digest of the files' states at the last poll; `None` before the first.
    digest: Option<u64>,
    /// Whether the files may have changed since the tests were last selected.
    has_change: bool,
    /// The number of polls that found a change. The first one represents whatever happened during
    /// the round.
    changes: u32,
    next_poll: Instant,
}

impl SuitePoll {
    /// Starts polling. The first poll is treated as a change, since a test may have been added
    /// during the round.
    fn new() -> Self {
        Self {
            digest: None,
            has_change: true,
            changes: 0,
            next_poll: Instant::now(),
        }
    }

    /// Polls if a poll is due. Returns true once per change, after the files have settled.
    fn take_settled_change(&mut self, files: &RunDependencies) -> bool {
        let polled_at = Instant::now();
        if polled_at < self.next_poll {
            return false;
        }
        let mut digest = digest_of(&files.test_root, SUITE_DEPTH);
        for dir in &files.searched {
            digest = digest.wrapping_add(digest_of(dir, usize::MAX));
        }
        self.next_poll = Instant::now() + QUIET_TIME.max(polled_at.elapsed() * IDLE_FACTOR);
        if self.digest.replace(digest) != Some(digest) {
            self.has_change = true;
            self.changes += 1;
            return false;
        }
        std::mem::take(&mut self.has_change)
    }
}

/// Returns an order-independent digest of the names and states of the files below a directory.
fn digest_of(dir: &Path, depth: usize) -> u64 {
    let mut sum = 0_u64;
    for file in files_below(dir, depth) {
        sum = sum.wrapping_add(hash(&(stamp(&file), file)));
    }
    sum
}

fn files_below(dir: &Path, depth: usize) -> impl Iterator<Item = PathBuf> + use<> {
    let walk = WalkDir::new(dir)
        .min_depth(1)
        .max_depth(depth)
        .follow_links(true)
        .into_iter();
    // Hidden files belong to editors, git or the history, and Python rewrites its cache during a run.
    let entries = walk.filter_entry(|entry| {
        let name = entry.file_name();
        !name.as_encoded_bytes().starts_with(b".") && name != "__pycache__"
    });
    entries
        .flatten()
        .filter(|entry| !entry.file_type().is_dir())
        .map(DirEntry::into_path)
}

/// Returns a digest of the content of a small file.
fn content_digest(path: &Path) -> Option<u64> {
    stamp(path).filter(|state| state.size <= MAX_COMPARED_BYTES)?;
    Some(hash(&flotilla_os::read(path).ok()?))
}

fn hash(value: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

fn stamp(path: &Path) -> Option<FileStamp> {
    let found = path.metadata().ok()?;
    // Ignore directories, which change whenever a test creates a file in them.
    if found.is_dir() {
        return None;
    }
    Some(FileStamp::from(&found))
}
