//! Locates and opens a run's history file, and names the configurations under which results are
//! stored.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_history::{
    BuildHistory, ConfigurationNames, HistoryWriter, MAX_LOOKUPS, OrdinaryRun, PastResults,
    UnrunTest, VerdictRecorder,
};
use flotilla_messages::{RunEnd, TestCaseProvider};
use flotilla_options::NonDefaultOptions;
use flotilla_os::PathExt;
use flotilla_os::files::BUILD_HISTORY_DIR;
use flotilla_report::record::{RecordStore, RunInfo};
use flotilla_suites::{
    BuildMatrix, BuildOptions, RepeatSettings, ShellChoice, SuiteOptions, TreeDescription,
};

use crate::history_cache;
use crate::request::{BUILTIN, RerunSelection, RunRequest, SelectionSnapshot};

/// How long a finished run waits for its results to be written. Writing is nearly instant on an
/// idle machine and takes seconds during a build, so this timeout only guards against a hung file
/// system.
const CLOSE_TIMEOUT: Duration = Duration::from_mins(1);

/// The history of a run.
pub struct RunHistory {
    writer: HistoryWriter,
    repeats: RepeatSettings,
    /// The value of the caller's `TZ` environment variable.
    zone: Option<String>,
    store: RecordStore,
    /// The cache directory, if this run adds a history to it. Only such runs make it grow without
    /// limit, so only they clean it.
    cache_to_clean: Option<PathBuf>,
}

impl RunHistory {
    /// Starts loading the history in the background. Returns `None` if there is nowhere to store
    /// it, or if its thread cannot be spawned. `rerun` is what `--rerun-failed` has selected.
    ///
    /// For a small selection, only the results of the selected tests are loaded. The selection must
    /// therefore be final, unless it [includes a whole suite](BuildMatrix::has_whole_suite).
    pub fn open(
        build_matrix: &BuildMatrix,
        request: &RunRequest,
        rerun: Option<&RerunSelection>,
    ) -> Option<Self> {
        let descriptions = build_matrix.descriptions();
        let Some(path) = file_path(&descriptions, request) else {
            log::info!("no history is kept: found neither a build nor a cache directory");
            return None;
        };
        // The configurations are not logged, because their flags may contain secrets.
        log::info!("the history is {}", path.display());
        let store = RecordStore::beside(&path);
        let is_new_in_cache = file_path_in_cache(request).as_ref() == Some(&path) && !path.exists();
        let cache = &request.environment.cache_directory;
        let cache_to_clean = cache.clone().filter(|_| is_new_in_cache);
        let run = rerun
            .is_none_or(|rerun| rerun.last_run.is_taken_over)
            .then(|| ordinary_run(&descriptions, request));
        let mut builds = build_histories(&descriptions, request);
        if let Some(ids) = build_matrix.few_ids(MAX_LOOKUPS) {
            builds.iter_mut().for_each(|build| build.select(&ids));
        }
        match HistoryWriter::start(builds, run.as_ref()) {
            Ok(writer) => Some(Self {
                writer,
                repeats: build_matrix.repeats(),
                zone: request.environment.text("TZ").map(String::from),
                store,
                cache_to_clean,
            }),
            Err(error) => {
                notice!("runner: no history is kept: cannot start a thread: {error}");
                None
            }
        }
    }

    /// The store of run records, which is next to the history file.
    pub fn store(&self) -> RecordStore {
        self.store.clone()
    }

    /// The tests' durations and last results in earlier runs.
    pub fn known(&self) -> PastResults {
        self.writer.known()
    }

    /// Returns the reporter that records test results. With `keeps_unrun`, it also records the
    /// tests that did not run because the run stopped early.
    pub fn recorder(
        &self,
        build_matrix: &Arc<BuildMatrix>,
        cases: &Arc<dyn TestCaseProvider>,
        snapshot: &SelectionSnapshot,
        keeps_unrun: bool,
    ) -> VerdictRecorder {
        let repeats = self.repeats;
        let (zone, restored) = (self.zone.clone(), Arc::clone(&snapshot.restored));
        let recorder = self.writer.recorder(
            move |name| repeats.shared_name(name),
            move |id| zone.clone().or_else(|| restored.get(id)?.zone.clone()),
        );
        // When tests are repeated, each has probably run at least once, so none is recorded as
        // unrun.
        if !keeps_unrun || repeats.is_several() {
            return recorder;
        }
        let build_matrix = Arc::clone(build_matrix);
        let cases = Arc::clone(cases);
        recorder.with_unrun(move |end| {
            let build_matrix = Arc::clone(&build_matrix);
            let cases = Arc::clone(&cases);
            let end = end.clone();
            end.summary
                .is_partial()
                .then(|| Box::new(move || unrun(&build_matrix, &*cases, &end)) as _)
        })
    }

    /// Waits until the results are written, prints any problems that the writer reports, and
    /// returns whether there were none. With `are_expected_now`, the run's unexpected results are
    /// accepted, so they will not be rerun as failures.
    pub fn close(self, are_expected_now: bool) -> bool {
        if are_expected_now {
            self.writer.accept();
        }
        let notices = self.writer.flush_and_stop(CLOSE_TIMEOUT);
        for notice in &notices {
            notice!("runner: {notice}");
        }
        if let Some(cache) = &self.cache_to_clean {
            history_cache::clean(cache);
        }
        notices.is_empty()
    }
}

/// Returns the history's entry for a run of these builds that starts now.
pub(crate) fn ordinary_run(descriptions: &[TreeDescription], request: &RunRequest) -> OrdinaryRun {
    let dir = request.environment.here.clone().unwrap_or_default();
    let secrets = request.secrets();
    let options = engine_options(descriptions, request);
    let binaries = descriptions
        .iter()
        .flat_map(|tree| tree.build.binary_names.values().cloned());
    let engine = Vec::from_iter(options.labels().into_iter().chain(binaries));
    OrdinaryRun {
        id: flotilla_os::unix_nanos(),
        command: secrets.redact(&request.rerun_command().command),
        dir: dir.display().to_string(),
        request: secrets.redact(&request.rerun_identity()),
        engine: secrets.redact(&engine.join(" ")),
        engine_command: secrets.redact(&request.rerun_command_with(options)),
    }
}

/// Returns the options that select these builds and their engine.
fn engine_options(descriptions: &[TreeDescription], request: &RunRequest) -> NonDefaultOptions {
    let outdirs = descriptions
        .iter()
        .filter_map(|tree| tree.selection.outdir.as_deref())
        .map(|dir| dir.trim_prefix(&request.test_target.root).to_string_lossy());
    let mut outdirs = Vec::from_iter(outdirs);
    outdirs.dedup();
    // Several builds can't share one engine, so each uses the one in its directory.
    let only = match descriptions {
        [tree] => Some(&tree.selection),
        _ => None,
    };
    let builds = BuildOptions {
        shell: only.and_then(|only| match &only.shell {
            ShellChoice::FromTree => None,
            ShellChoice::Builtin => Some(BUILTIN.into()),
            ShellChoice::Path(path) => Some(path.to_string_lossy().into()),
        }),
        outdir: (!outdirs.is_empty()).then(|| outdirs.join(",").into()),
        ..BuildOptions::default()
    };
    let suites = SuiteOptions {
        shell_dir: only.and_then(|only| only.shell_dir.clone()),
        ..SuiteOptions::default()
    };
    NonDefaultOptions::of(&builds).and(NonDefaultOptions::of(&suites))
}

/// Lists the tests that did not run because the run stopped early, including those not yet
/// discovered.
fn unrun(build_matrix: &BuildMatrix, cases: &dyn TestCaseProvider, end: &RunEnd) -> Vec<UnrunTest> {
    let listed_count =
        end.not_run.len() + usize::try_from(end.summary.counts.finished()).unwrap_or(usize::MAX);
    let further = (!end.summary.listing_complete).then(|| cases.entries().skip(listed_count));
    let further = further.into_iter().flatten();
    let ids = end
        .not_run
        .iter()
        .copied()
        .chain(further.map(|entry| entry.id));
    ids.filter_map(|id| build_matrix.name_of(id))
        .map(|name| UnrunTest {
            id: name.id(),
            variation: name.variation(),
        })
        .collect()
}

/// Returns where the results of each build are stored.
pub fn build_histories(
    descriptions: &[TreeDescription],
    request: &RunRequest,
) -> Vec<BuildHistory> {
    let labels = TreeDescription::labels(descriptions);
    let of_build = |(build, label)| {
        Some(BuildHistory {
            label: (descriptions.len() > 1).then_some(label),
            ..joint_history(std::slice::from_ref(build), request)?
        })
    };
    descriptions
        .iter()
        .zip(labels)
        .filter_map(of_build)
        .collect()
}

/// Returns the location of the history at [`file_path`]. For several builds, that is a file in
/// their parent directory, which only contains results if it was written in history format 1 or 2.
pub fn joint_history(
    descriptions: &[TreeDescription],
    request: &RunRequest,
) -> Option<BuildHistory> {
    Some(BuildHistory {
        path: file_path(descriptions, request)?,
        configurations: configuration_names(descriptions, request),
        ..BuildHistory::default()
    })
}

/// Returns the path of the history file. It is in the build directory, because results from one
/// build do not apply to another. For a run of several builds, the path is in their parent
/// directory, and the run's record is stored beside it. A tree without a build is never written to,
/// so its history is in the user's cache directory.
pub fn file_path(descriptions: &[TreeDescription], request: &RunRequest) -> Option<PathBuf> {
    let build = match descriptions {
        [one] => one.build_dir.as_deref(),
        several => several
            .first()
            .and_then(|first| first.build_dir.as_deref())
            .and_then(Path::parent),
    };
    build
        .map(file_path_in_build)
        .or_else(|| file_path_in_cache(request))
}

/// Returns the path of the history file in a build directory.
pub fn file_path_in_build(build: &Path) -> PathBuf {
    let real = build.real_path().unwrap_or_else(|_| build.to_owned());
    real.join(BUILD_HISTORY_DIR).join("history.sqlite")
}

/// Returns the path in the cache directory for the tree's history, or `None` if there is no cache.
pub fn file_path_in_cache(request: &RunRequest) -> Option<PathBuf> {
    let cache = request.environment.cache_directory.as_ref()?;
    Some(history_cache::history_path(
        cache,
        &request.test_target.root,
    ))
}

/// Returns the names of a run's configurations. Each names what is tested, and then everything else
/// that affects how a test runs. Variants are part of a test's identity instead.
///
/// The shared one has the architecture and mode (where they apply), and the engine that runs
/// scripts, regardless of which suites are selected. A GoogleTest binary that the run has chosen has
/// its own, with its path.
pub fn configuration_names(
    descriptions: &[TreeDescription],
    request: &RunRequest,
) -> ConfigurationNames {
    let secrets = request.secrets();
    let words = request.invocation.configuration();
    let options = String::from_iter(
        words
            .iter()
            .map(|word| format!(" {}", secrets.redact(word))),
    );
    let builds = || descriptions.iter().map(|tree| &tree.build);
    let binaries = builds().flat_map(|build| build.binary_names.clone());
    ConfigurationNames {
        shared: Vec::from_iter(builds().map(|build| build.name.as_str())).join("; ") + &options,
        by_suite: binaries
            .map(|(suite, name)| (suite, name + &options))
            .collect(),
    }
}

/// Returns the names of a recorded run's configurations.
pub fn recorded_names(info: &RunInfo) -> ConfigurationNames {
    ConfigurationNames {
        shared: info.configuration.clone(),
        by_suite: info.suite_configurations.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_is_the_builds_or_one_of_the_users() {
        let file_path = |descriptions: &[TreeDescription], root: &str| {
            let mut request = RunRequest::default();
            request.environment.cache_directory = Some("/home/me/.cache/flotilla".into());
            request.test_target.root = root.into();
            file_path(descriptions, &request)
        };
        let root = "/home/me/test262";
        let built = |dir: &str| TreeDescription {
            build_dir: Some(dir.into()),
            ..TreeDescription::default()
        };
        let build = file_path(&[built("/v8/out/build")], root).unwrap();
        assert_eq!(build, Path::new("/v8/out/build/.flotilla/history.sqlite"));
        let both = file_path(
            &[built("/v8/out/x64.release"), built("/v8/out/x64.debug")],
            root,
        )
        .unwrap();
        assert_eq!(both, Path::new("/v8/out/.flotilla/history.sqlite"));
        let own = file_path(&[TreeDescription::default()], root).unwrap();
        assert!(
            own.file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .starts_with("test262-"),
            "{own:?}"
        );
        assert_ne!(
            own,
            file_path(&[TreeDescription::default()], "/home/you/test262").unwrap()
        );
    }
}
