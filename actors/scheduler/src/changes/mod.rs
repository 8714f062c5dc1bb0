//! Detects files that change during a run.
//!
//! The [`InputWatcher`] reports changed files in notices, marks the results that depend on them, and
//! stops the run if an engine changes. Engines are compared with their content at the start of the
//! run. Other inputs are compared with the input scan, which only happens in runs with peers.
//!
//! A test's files are checked by the thread that ran the test or built its case. A background
//! thread also polls all files.

mod engines;
mod scanned;

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use actix::Recipient;
use flotilla_messages::case::named_files;
use flotilla_messages::untrusted::LONG;
use flotilla_messages::{
    CaseId, ChangedInputs, StopReason, TestCase, TestCaseProvider, TestProgram, untrusted_text,
};
use flotilla_os::{PathExt, unix_nanos};
use flotilla_pool::executor::LeaseResult;
use flotilla_store::inputs::{FileStatus, ScannedFile, WatchedFile};

use self::engines::WatchedEngines;
use self::scanned::WatchedInputs;
use crate::StopRun;
use crate::aggregator::AggregatorMsg;

/// Maximum number of changed inputs that are reported individually. Switching branches can change
/// thousands.
const MAX_NAMED: usize = 20;
/// The polling interval for engines.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many inputs are checked per poll, round-robin. This takes a few milliseconds.
const INPUTS_PER_POLL: usize = 4096;
/// The time to pass to [`WatchedFile::poll`] when only the current content matters.
const END_OF_TIME: i64 = i64::MAX;
/// A test's start time is computed after it has been judged, so the real start may be up to this
/// many nanoseconds earlier.
const START_MARGIN: i64 = 1_000_000_000;

/// Which engines a run watches, and what it does if one changes.
#[derive(Clone, Debug, Default)]
pub struct EngineWatchOptions {
    /// The programs that run tests: absolute paths.
    pub engines: Vec<PathBuf>,
    /// The directories of LD_LIBRARY_PATH.
    pub library_path: Vec<PathBuf>,
    /// The file that caches engine digests between runs.
    pub cache: Option<PathBuf>,
    /// Whether the run continues if an engine changes.
    pub allow_engine_changes: bool,
}

/// The watched files that a scan found to be changed or deleted, so that a peer that is sent that
/// scan does not get the originals. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ChangedSentFiles(Arc<HashSet<PathBuf>>);

/// Watches the files of a run. All methods may block on disk I/O.
pub struct InputWatcher {
    root: PathBuf,
    builtin: PathBuf,
    allow_engine_changes: bool,
    cases: Arc<dyn TestCaseProvider>,
    engines: WatchedEngines,
    /// Held from polling an engine's file until a change is handled, so that no other thread acts on
    /// the change before the stop request is sent.
    engine_check: Mutex<()>,
    inputs: OnceLock<WatchedInputs>,
    /// The number of inputs that have changed.
    changed_input_count: AtomicUsize,
    aggregator: Recipient<AggregatorMsg>,
    scheduler: Recipient<StopRun>,
}

impl InputWatcher {
    /// Starts watching the engines. `builtin` is the program of the built-in shell. The polling
    /// thread is detached, and exits after the watch is dropped.
    pub fn start(
        EngineWatchOptions {
            engines,
            library_path,
            cache,
            allow_engine_changes,
        }: EngineWatchOptions,
        root: PathBuf,
        builtin: PathBuf,
        cases: Arc<dyn TestCaseProvider>,
        aggregator: Recipient<AggregatorMsg>,
        scheduler: Recipient<StopRun>,
    ) -> io::Result<Arc<Self>> {
        let engines = WatchedEngines::from_now(engines, &builtin);
        let watch = Arc::new(Self {
            root,
            builtin,
            allow_engine_changes,
            cases,
            engines,
            engine_check: Mutex::new(()),
            inputs: OnceLock::new(),
            changed_input_count: AtomicUsize::new(0),
            aggregator,
            scheduler,
        });
        let weak = Arc::downgrade(&watch);
        std::thread::Builder::new()
            .name("watch".into())
            .spawn(move || {
                if let Some(watch) = weak.upgrade() {
                    watch.engines.find_and_hash(&library_path, cache.as_deref());
                }
                for turn in 0.. {
                    std::thread::park_timeout(POLL_INTERVAL);
                    let Some(watch) = weak.upgrade() else { return };
                    watch.poll(turn);
                }
            })?;
        Ok(watch)
    }

    /// On the first scan, starts watching the scanned files. On later scans, returns the files that
    /// differ from the first.
    pub fn record_scan(&self, mut files: Vec<ScannedFile>) -> ChangedSentFiles {
        // The scan includes the engines' files, possibly under their real paths, but those are
        // already watched. Paths are compared as bytes, which is much faster than comparing
        // components.
        let mut engines = BTreeMap::new();
        for file in self.engines.files(None) {
            engines.insert(
                file.path()
                    .components()
                    .collect::<PathBuf>()
                    .into_os_string(),
                file,
            );
            if let Ok(real) = file.path().real_path() {
                engines.insert(real.into_os_string(), file);
            }
        }
        let mut changed = HashSet::new();
        files.retain(|scanned| {
            let Some(file) = engines.get(scanned.path.as_os_str()) else {
                return true;
            };
            if self.detect_and_handle_engine_change(file, END_OF_TIME)
                && file.original() != Some(scanned.digest)
            {
                changed.insert(file.path().to_owned());
            }
            false
        });
        if let Some(inputs) = self.inputs.get() {
            changed.extend(inputs.changed_in(&files));
        }
        self.inputs
            .get_or_init(|| WatchedInputs::new(&self.root, files));
        ChangedSentFiles(Arc::new(changed))
    }

    /// Builds the index of scanned files ahead of time, so that the first test on a peer does not
    /// have to wait for it.
    pub fn index_inputs(&self) {
        if let Some(inputs) = self.inputs.get() {
            inputs.indices();
        }
    }

    /// Annotates the result of a local test with the changed files that it used. If its engine
    /// changed and that stops the run, the result is discarded, because the test may have run a
    /// partially written binary.
    pub fn review(&self, test: CaseId, result: &mut LeaseResult) {
        let took = match result {
            LeaseResult::Judged(judged) => judged.run.output.duration,
            LeaseResult::Failed(_) => Duration::ZERO,
            LeaseResult::Withdrawn
            | LeaseResult::ExecutorError { .. }
            | LeaseResult::Unsent { .. }
            | LeaseResult::LocalOnly => {
                return;
            }
        };
        let since = unix_nanos().saturating_sub(took.as_nanos().try_into().unwrap_or(i64::MAX));
        let case = result.case();
        let mut changed: Vec<_> = self
            .engine_files(case)
            .filter(|file| self.detect_and_handle_engine_change(file, since))
            .collect();
        if !changed.is_empty() && !self.allow_engine_changes {
            *result = LeaseResult::Withdrawn;
            return;
        }
        if let Some(inputs) = self.inputs.get() {
            let source = self.cases.source_file(test);
            let named = || {
                case.into_iter()
                    .flat_map(named_files)
                    .map(Path::new)
                    .chain(source.as_deref())
            };
            // Ignore files that the test may have written itself. Otherwise a test that writes a
            // log could never overrule a peer's failure.
            let may_be_output = |file: &WatchedFile| {
                !is_script(file.path())
                    && named()
                        .filter_map(|path| inputs.get(path))
                        .all(|named| named.path() != file.path())
                    && file.was_written(since.saturating_sub(START_MARGIN))
            };
            let used = inputs.used(named()).into_iter();
            changed.extend(used.filter(|file| {
                self.detect_and_report_input_change(file, since) && !may_be_output(file)
            }));
        }
        let mut files: Vec<_> = changed.into_iter().map(|file| self.name(file)).collect();
        files.sort();
        result.set_changed(ChangedInputs {
            files,
            ..ChangedInputs::default()
        });
    }

    /// Returns the changed files that a peer's result will depend on. `case` is the newly built
    /// case, or `None` if building it failed.
    pub fn changes_affecting_peer(
        &self,
        test: CaseId,
        case: Option<&TestCase>,
        ChangedSentFiles(sent): &ChangedSentFiles,
    ) -> ChangedInputs {
        let source_path = self.cases.source_file(test);
        let source = source_path
            .as_ref()
            .and_then(|source_path| self.inputs.get()?.get(source_path));
        let source = source
            .filter(|file| self.detect_and_report_input_change(file, END_OF_TIME))
            .map(|file| self.name(file));
        let Some(case) = case else {
            return ChangedInputs {
                files: source.into_iter().collect(),
                ..ChangedInputs::default()
            };
        };
        let named = named_files(case)
            .map(Path::new)
            .chain(source_path.as_deref());
        let mut used = Vec::new();
        // Finding a test's inputs reads files, so skip it if the peer received no changed files.
        if !sent.is_empty()
            && let Some(inputs) = self.inputs.get()
        {
            used = inputs.used(named);
        }
        let used = self.engine_files(Some(case)).chain(used);
        let mut files: Vec<_> = used
            .filter(|file| sent.contains(file.path()))
            .map(|file| self.name(file))
            .collect();
        files.sort();
        ChangedInputs { files, source }
    }

    /// Polls for changes that no local test would notice.
    fn poll(&self, turn: usize) {
        for file in self.engines.files(None) {
            self.detect_and_handle_engine_change(file, END_OF_TIME);
        }
        for file in self
            .inputs
            .get()
            .into_iter()
            .flat_map(|inputs| inputs.part(turn, INPUTS_PER_POLL))
        {
            self.detect_and_report_input_change(file, END_OF_TIME);
        }
    }

    fn engine_files(
        &self,
        case: Option<&TestCase>,
    ) -> impl Iterator<Item = &WatchedFile> + use<'_> {
        // With a single engine, skip resolving which engine the test uses.
        let program = match case {
            Some(case) if self.engines.has_multiple() => Some(match &case.program {
                TestProgram::Shell(shell) => shell.resolve(&self.root).into(),
                TestProgram::Builtin => self.builtin.clone(),
            }),
            _ => None,
        };
        self.engines.files(program.as_deref())
    }

    fn detect_and_handle_engine_change(&self, file: &WatchedFile, since: i64) -> bool {
        let _turn = flotilla_os::lock(&self.engine_check);
        let status = file.poll(since);
        if let FileStatus::FirstChange(what) = status {
            self.notice(format!("{} {what} during the run", self.name(file)));
            if !self.allow_engine_changes {
                // Send the stop request now, so that it reaches the scheduler before any result
                // that `review` discards.
                self.scheduler.do_send(StopRun {
                    reason: StopReason::EngineChanged,
                    kill: false,
                });
            }
        }
        status.is_changed()
    }

    fn detect_and_report_input_change(&self, file: &WatchedFile, since: i64) -> bool {
        let status = file.poll(since);
        if let FileStatus::FirstChange(what) = status {
            match self.changed_input_count.fetch_add(1, Ordering::Relaxed) {
                ..MAX_NAMED => {
                    self.notice(format!(
                        "{} {what} during the run; peers that have the original keep using it",
                        self.name(file)
                    ));
                }
                MAX_NAMED => {
                    self.notice(
                        "more inputs have changed; they are only listed in test results\n\
                         help: if tests write these files, exclude them with --inputs '!PATH'"
                            .into(),
                    );
                }
                _ => {}
            }
        }
        status.is_changed()
    }

    fn notice(&self, text: String) {
        self.aggregator.do_send(AggregatorMsg::notice(text));
    }

    fn name(&self, file: &WatchedFile) -> String {
        let mut roots = [&*self.root]
            .into_iter()
            .chain(self.inputs.get().map(|inputs| &*inputs.root));
        let path = roots
            .find_map(|root| file.path().strip_prefix(root).ok())
            .unwrap_or(file.path());
        untrusted_text(path.as_os_str().as_encoded_bytes(), LONG)
    }
}

fn is_script(path: &Path) -> bool {
    path.extension().is_some_and(|extension| {
        ["js", "mjs", "cjs", "ts", "py", "sh"]
            .iter()
            .any(|known| extension == *known)
    })
}
