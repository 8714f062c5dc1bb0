//! The files on which a run depends.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_messages::TestCaseProvider;
use flotilla_messages::case::{named_files, normalize};
use flotilla_os::ReadRoot;
use flotilla_store::engine::{requirements, with_files_beside};
use flotilla_suites::{BuildMatrix, SETTINGS_FILE};

use super::setup::TreeSetup;
use crate::request::RunRequest;
use crate::tree::engines::fixed_engines;
use crate::tree::environment::library_path;
use crate::tree::mentions;
use crate::tree::omitted::test_root;

/// The files that a run's selection and results depend on. All paths are absolute. Some of the
/// files do not exist, but would affect the run if they were created.
#[derive(Clone, Debug, Default)]
pub struct RunDependencies {
    /// The programs under test, except those that the run may build.
    pub engines: BTreeSet<PathBuf>,
    /// The `inputs` that a build writes: the engines with their libraries and snapshots.
    pub engine_files: BTreeSet<PathBuf>,
    /// The files that people edit or build: the engines with their libraries and snapshots, the
    /// settings, the lists, and each test's source and expected file.
    pub inputs: BTreeSet<PathBuf>,
    /// Other files that tests mention in their commands or source, and the `inputs` of the run and
    /// its suites, which may be directories. Most are harnesses, but a test may also write to one.
    pub named: BTreeSet<PathBuf>,
    /// The directories that are searched recursively for tests.
    pub searched: BTreeSet<PathBuf>,
    /// The directory that contains the suites.
    pub test_root: PathBuf,
    /// The history keys of the tests that these files belong to.
    pub tests: BTreeSet<u64>,
}

impl RunDependencies {
    /// Returns the files that are known without a plan: the settings, the files they refer to, and
    /// the tree's default engine.
    pub fn from_request(request: &RunRequest) -> Self {
        let mut files = Self::from_settings(request);
        files.searched.insert(files.test_root.clone());
        files.inputs.extend(request.test_target.engine());
        files.inputs.extend(
            request
                .test_target
                .suites
                .gtest
                .iter()
                .map(|path| request.test_target.root.join(path)),
        );
        // Ignore errors: if a build cannot be read, its engine's path is unknown.
        let builds = TreeSetup::new(request).and_then(|setup| setup.describe());
        for build in builds.unwrap_or_default() {
            let engine = build
                .main_engine
                .map(|path| request.test_target.root.join(path));
            files.inputs.extend(engine.clone());
            files.engine_files.extend(engine);
        }
        files
    }

    /// Returns the files for these tests of `build_matrix`.
    pub(super) fn from_tests(
        root: &ReadRoot,
        build_matrix: &BuildMatrix,
        cases: &dyn TestCaseProvider,
        request: &RunRequest,
    ) -> Self {
        let mut files = Self::from_settings(request);
        files.inputs.extend(build_matrix.describing_files());
        for engine in fixed_engines(build_matrix, request) {
            files.add_engine(engine, &library_path(request));
        }
        for suite in build_matrix.suite_names() {
            // The tests of test262 and Node may be directly in the test root.
            let suite_dir = files.test_root.join(suite);
            files.searched.insert(if suite_dir.is_dir() {
                suite_dir
            } else {
                files.test_root.clone()
            });
        }
        // Repeated tests use the same files in every round, and the rounds may be endless, so
        // examine only the first round.
        let cases = if build_matrix.repeats().is_several() {
            build_matrix
        } else {
            cases
        };
        let count = build_matrix.listing().count();
        let mut sources = BTreeSet::new();
        let mut certain = BTreeSet::new();
        for entry in cases.entries().take(count) {
            files.tests.insert(entry.history_key);
            sources.extend(cases.source_file(entry.id));
            if let Ok(case) = cases.case(entry.id) {
                files.inputs.extend(
                    case.expected_file
                        .iter()
                        .map(|file| root.join(file.relative())),
                );
                certain.extend(named_files(&case).map(|file| root.join(file)));
                files.named.extend(mentions::in_command(&case, root));
            }
        }
        for source in sources {
            files.named.extend(mentions::in_script(&source, root));
            files.add_source(source);
        }
        // Most candidates are plain words rather than paths. Files outside the tree, such as
        // `/bin/sh`, belong to the machine.
        files
            .named
            .retain(|path| path.starts_with(root) && path.is_file());
        files.named.append(&mut certain);
        let requested = request.machines.included().map(|input| root.join(input));
        let declared = build_matrix
            .test_sources()
            .inputs
            .into_iter()
            .chain(requested);
        files
            .named
            .extend(declared.filter(|input| !root.starts_with(normalize(input))));
        files.named = &files.named - &files.inputs;
        files
    }

    /// Returns the settings files and the files that the request refers to.
    fn from_settings(request: &RunRequest) -> Self {
        let RunRequest {
            test_target,
            environment,
            ..
        } = request;
        let root = &test_target.root;
        let mut inputs = test_target.settings_files();
        if test_target.no_config {
            inputs.retain(|path| *path != root.join(SETTINGS_FILE));
        } else {
            inputs.extend(
                environment
                    .config_directory
                    .iter()
                    .map(|dir| dir.join(SETTINGS_FILE)),
            );
        }
        if let Some(list) = &request.selection.test_list {
            inputs.extend(std::path::absolute(list));
        }
        Self {
            inputs: inputs.iter().map(|path| root.join(path)).collect(),
            searched: test_target
                .suites
                .test262
                .iter()
                .map(|checkout| checkout.join("test"))
                .chain(test_target.suites.wpt.clone())
                .collect(),
            test_root: test_root(test_target),
            ..Self::default()
        }
    }

    fn add_engine(&mut self, engine: PathBuf, library_path: &[PathBuf]) {
        let mut files = Vec::from_iter(with_files_beside(&engine));
        match requirements(std::slice::from_ref(&engine), library_path) {
            Ok(found) => files.extend(found.libraries.into_values()),
            Err(error) => log::debug!("the libraries of {} are unknown: {error}", engine.display()),
        }
        self.inputs.extend(files.iter().cloned());
        self.engine_files.extend(files);
        self.engines.insert(engine);
    }

    fn add_source(&mut self, source: PathBuf) {
        // A suite's tests may be outside its directory, so search the test's directory too.
        if !self.searched.iter().any(|dir| source.starts_with(dir)) {
            self.searched.extend(source.parent().map(PathBuf::from));
        }
        self.inputs.insert(source);
    }
}
