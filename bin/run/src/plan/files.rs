//! The files on which a run depends.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_messages::Cases;
use flotilla_messages::case::{named_files, normalize};
use flotilla_os::ReadRoot;
use flotilla_store::engine::{survey, with_files_beside};
use flotilla_suites::{Products, SETTINGS_FILE};

use super::setup::TreeSetup;
use crate::request::Request;
use crate::tree::engines::fixed_engines;
use crate::tree::environment::library_path;
use crate::tree::left_out::test_root;
use crate::tree::mentions;

/// The files on which the selection and the results of a run depend. All paths are absolute. Some files do not exist, but
/// would count if they did.
#[derive(Clone, Debug, Default)]
pub struct RunFiles {
    /// The programs under test, apart from those that the run may build.
    pub engines: BTreeSet<PathBuf>,
    /// What people edit or build: the engines with their libraries and snapshots, the settings, the lists, and the source
    /// and the expected file of each test.
    pub inputs: BTreeSet<PathBuf>,
    /// The other files that tests name in their commands or their text, and the `inputs` of their suites, which may be
    /// directories. Most are harnesses, but a test may write to one.
    pub named: BTreeSet<PathBuf>,
    /// The directories in which tests are found, at any depth.
    pub searched: BTreeSet<PathBuf>,
    /// The directory in which suites are found.
    pub test_root: PathBuf,
    /// The history keys of the tests that these files are for.
    pub tests: BTreeSet<u64>,
}

impl RunFiles {
    /// Returns the files that are known without a plan: the settings, what these name, and the tree's own engine.
    pub fn from_request(request: &Request) -> Self {
        let mut files = Self::named_by(request);
        files.searched.insert(files.test_root.clone());
        // A build that cannot be read has no engine to wait for.
        let builds = TreeSetup::new(request).and_then(|setup| setup.describe());
        for build in builds.unwrap_or_default() {
            files
                .inputs
                .insert(request.subject.root.join(build.main_engine));
        }
        files
    }

    /// Returns the files of these tests of `products`.
    pub(super) fn from_tests(
        root: &ReadRoot,
        products: &Products,
        cases: &dyn Cases,
        request: &Request,
    ) -> Self {
        let mut files = Self::named_by(request);
        files.inputs.extend(products.describing_files());
        for engine in fixed_engines(products, request) {
            files.add_engine(engine, &library_path(request));
        }
        for suite in products.suite_names() {
            // test262 and Node's tests may lie in the test root itself.
            let own = files.test_root.join(suite);
            files.searched.insert(if own.is_dir() {
                own
            } else {
                files.test_root.clone()
            });
        }
        // Tests that run several times have the same files each time, and there may be no end of them.
        let cases = if products.repeats().is_several() {
            products
        } else {
            cases
        };
        let count = products.listing().count();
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
        // Most of these were only words. What lies outside the tree is the machine's, such as `/bin/sh`.
        files
            .named
            .retain(|path| path.starts_with(root) && path.is_file());
        files.named.append(&mut certain);
        let declared = products.test_sources().inputs.into_iter();
        files
            .named
            .extend(declared.filter(|input| !root.starts_with(normalize(input))));
        files.named = &files.named - &files.inputs;
        files
    }

    /// Returns the files of settings, and the files that the request names.
    fn named_by(request: &Request) -> Self {
        let Request {
            subject,
            environment,
            ..
        } = request;
        let root = &subject.root;
        let mut named = subject.settings_files();
        named.extend(subject.engine());
        named.extend_from_slice(&subject.suites.gtest);
        if subject.no_config {
            named.retain(|path| *path != root.join(SETTINGS_FILE));
        } else {
            named.extend(
                environment
                    .config_directory
                    .iter()
                    .map(|dir| dir.join(SETTINGS_FILE)),
            );
        }
        if let Some(list) = &request.selection.test_list {
            named.extend(std::path::absolute(list));
        }
        Self {
            inputs: named.iter().map(|path| root.join(path)).collect(),
            searched: subject
                .suites
                .test262
                .iter()
                .map(|checkout| checkout.join("test"))
                .chain(subject.suites.wpt.clone())
                .collect(),
            test_root: test_root(subject),
            ..Self::default()
        }
    }

    fn add_engine(&mut self, engine: PathBuf, library_path: &[PathBuf]) {
        self.inputs.extend(with_files_beside(&engine));
        match survey(std::slice::from_ref(&engine), library_path) {
            Ok(found) => self.inputs.extend(found.libraries.into_values()),
            Err(error) => log::debug!("the libraries of {} are unknown: {error}", engine.display()),
        }
        self.engines.insert(engine);
    }

    fn add_source(&mut self, source: PathBuf) {
        // A suite may take its tests from outside its directory.
        if !self.searched.iter().any(|dir| source.starts_with(dir)) {
            self.searched.extend(source.parent().map(PathBuf::from));
        }
        self.inputs.insert(source);
    }
}
