//! Collects the inputs that another machine needs to run the tests of a tree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::{ExternalDir, RESERVED};
use flotilla_messages::{CommandArg, ListCommandRunner, ProbeCommand, SmokeTest, TestProgram};

use super::build_matrix::BuildMatrix;
use super::programs::{PeerProgram, companions_of, external_files, with_loaded_files};
use super::tree::{SelectedSuite, TestTree};
use crate::interface::{InputScope, LocalOnlyReason, SourceText};

/// The directory below [`RESERVED`] that holds engines from outside the tree.
const ENGINES: &str = "engine";

/// The inputs that another machine needs to run the selected tests. Paths are relative to the
/// root unless stated otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerInputs {
    /// The directories and files that the suites name.
    pub named: BTreeSet<PathBuf>,
    /// The subset of `named` that comes from the suites' `inputs` settings.
    pub declared: BTreeSet<PathBuf>,
    /// The subset of `named` that are the suites' own directories.
    pub suite_dirs: BTreeSet<PathBuf>,
    /// What tests may read besides those.
    pub scope: InputScope,
    /// The output directory, and the build directory if it is inside the root.
    pub outdirs: BTreeSet<PathBuf>,
    /// Command arguments and values of environment variables, which may contain paths of files that
    /// tests need.
    pub mentions: BTreeSet<String>,
    /// The arguments of the suites' commands that precede the test's file. They may include a
    /// wrapper script.
    pub leading_args: BTreeSet<String>,
    /// The programs that tests, setups and services run, by their absolute paths.
    pub programs: BTreeMap<PathBuf, PeerProgram>,
    /// The environment variables that the suites set.
    pub env: Vec<(String, String)>,
    /// Whether a setup or a service runs before the tests, and may create files for them.
    pub has_setup: bool,
    /// The locales that must be installed on a machine that runs the tests.
    pub locales: BTreeSet<String>,
    /// Whether the suite sets `distribute = true`.
    pub allows_distribution: bool,
    /// The smoke tests of the suites, which need their files.
    pub smoke_tests: Vec<SmokeTest>,
    /// Whether any test needs native code other than the built-in shell, such as an engine.
    pub native: bool,
    /// The absolute paths of the build directories.
    pub builds: BTreeSet<PathBuf>,
}

/// What another machine needs for one selected suite.
#[derive(Debug)]
pub struct SuiteInputs<'a> {
    /// The suite's name.
    pub name: &'a str,
    /// The suite's inputs, or why it only runs on this machine.
    pub inputs: Result<PeerInputs, LocalOnlyReason>,
}

impl TestTree {
    /// Returns the inputs of each selected suite, in the order of their
    /// [numbers](flotilla_messages::TestEntry::suite). Reads the engines' directories.
    ///
    /// These are the suite's files, and the engines with the files that they load. What else is sent
    /// follows from the [`InputScope`], and is up to the caller.
    ///
    /// # Errors
    /// [`LocalOnlyReason`] if an option ties all tests to this machine.
    pub fn inputs(&self) -> Result<Vec<SuiteInputs<'_>>, LocalOnlyReason> {
        if !self.run.prefix.is_empty() {
            return Err(LocalOnlyReason::Prefix);
        }
        if self.run.options.v8.sancov_dir.is_some() {
            return Err(LocalOnlyReason::Coverage);
        }
        let suites = self.suites.iter().map(|suite| SuiteInputs {
            name: &suite.name,
            inputs: self.inputs_of(suite),
        });
        Ok(suites.collect())
    }

    fn inputs_of(&self, suite: &SelectedSuite) -> Result<PeerInputs, LocalOnlyReason> {
        let run = &self.run;
        let root = run.root();
        let needs = suite.kind.needs(&suite.name, &suite.filter)?;
        let mut env = needs.env;
        if let Some(upstream) = &suite.upstream_suite {
            // A newer runner may set variables that we don't know. For the others, our values are
            // preferred, because they have no absolute paths.
            for (name, value) in upstream.shared_env() {
                env.set.entry(name).or_insert(value);
            }
        }
        let build = run.build.dir.as_ref();
        let build = build.and_then(|dir| Some(dir.strip_prefix(root).ok()?.to_owned()));
        let is_suite_dir =
            |path: &&PathBuf| !needs.declared.contains(path) && root.join(path).is_dir();
        let mut inputs = PeerInputs {
            suite_dirs: needs.paths.iter().filter(is_suite_dir).cloned().collect(),
            named: needs.paths.into_iter().chain(needs.referenced).collect(),
            declared: BTreeSet::from_iter(needs.declared),
            scope: needs.scope,
            outdirs: BTreeSet::from_iter(build.into_iter().chain([run.options.outdir().into()])),
            native: needs.native,
            env: Vec::from_iter(env.set.clone()),
            has_setup: needs.has_setup,
            locales: needs.locales,
            leading_args: needs.leading_args,
            allows_distribution: needs.allows_distribution,
            builds: BTreeSet::from_iter(run.build.dir.clone()),
            mentions: BTreeSet::from_iter(run.build.extra_flags.clone()),
            smoke_tests: suite.info.smoke_tests.clone(),
            ..PeerInputs::default()
        };
        inputs.mentions.extend(suite.kind.mentions());
        for engine in &needs.engines {
            // A program whose tests are all skipped may not even be built.
            let program = &engine.program;
            if suite.info.programs.contains(program) && !self.is_program_needed(suite, program) {
                continue;
            }
            let (path, files, is_external) = match program {
                TestProgram::Builtin => continue,
                TestProgram::Shell(CommandArg::Path(place)) => {
                    let files = with_loaded_files(root, place.as_ref());
                    (root.join(place), files, false)
                }
                TestProgram::Shell(CommandArg::Text(path)) if Path::new(path).is_absolute() => {
                    (path.into(), external_files(path.as_ref()), true)
                }
                TestProgram::Shell(name) => return Err(LocalOnlyReason::Engine(name.relative())),
            };
            let record = PeerProgram {
                role: engine.role,
                is_shell: *program == run.engine(),
                is_external,
                files,
                companions: companions_of(&path, needs.companions),
                env: env.clone(),
                probe: engine.probe,
            };
            inputs.add_program(path, record);
        }
        inputs.named.extend(run.build.symbolizer.map(PathBuf::from));
        inputs
            .named
            .retain(|path| root.join(path).symlink_metadata().is_ok());
        Ok(inputs)
    }

    /// Returns the files of the tests in `suite` that `is_wanted` accepts, apart from skipped
    /// tests. Paths are absolute.
    pub fn test_files(&self, suite: &str, is_wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for test in self.tests().filter(|test| test.suite.name == suite) {
            if let SourceText::File(path) = test.source()
                && is_wanted(&path)
                && test
                    .listed()
                    .iter()
                    .any(|instance| instance.skip().is_none())
            {
                files.push(path);
            }
        }
        files
    }
}

impl BuildMatrix {
    /// Returns the runner for commands that planning needs, such as listers.
    pub fn command_runner(&self) -> Option<&dyn ListCommandRunner> {
        self.first().run.options.listings.runner.as_deref()
    }
}

impl PeerInputs {
    /// Adds the inputs of another suite or build.
    pub fn merge(&mut self, other: Self) {
        let Self {
            named,
            declared,
            suite_dirs,
            scope,
            outdirs,
            mentions,
            leading_args,
            programs,
            env,
            has_setup,
            locales,
            allows_distribution,
            smoke_tests,
            native,
            builds,
        } = other;
        self.named.extend(named);
        self.declared.extend(declared);
        self.suite_dirs.extend(suite_dirs);
        self.scope = self.scope.max(scope);
        self.outdirs.extend(outdirs);
        self.mentions.extend(mentions);
        self.leading_args.extend(leading_args);
        for (path, program) in programs {
            self.add_program(path, program);
        }
        self.env.extend(env);
        self.has_setup |= has_setup;
        self.locales.extend(locales);
        self.allows_distribution &= allows_distribution;
        self.smoke_tests.extend(smoke_tests);
        self.native |= native;
        self.builds.extend(builds);
    }

    /// Adds the program at an absolute path, merging it with any existing entry for that path.
    pub fn add_program(&mut self, path: PathBuf, program: PeerProgram) {
        self.native = true;
        match self.programs.get_mut(&path) {
            Some(known) => known.merge(program),
            None => {
                self.programs.insert(path, program);
            }
        }
    }

    /// Returns the absolute paths of the programs.
    pub fn program_paths(&self) -> Vec<PathBuf> {
        self.programs.keys().cloned().collect()
    }

    /// Returns the directories of the programs outside the tree, each with its path on other
    /// machines. Files from one directory stay together, because an engine looks for its libraries
    /// and data next to itself.
    pub fn external_dirs(&self) -> Vec<ExternalDir> {
        let external = self
            .programs
            .iter()
            .filter(|(_, program)| program.is_external);
        let dirs = BTreeSet::from_iter(external.filter_map(|(path, _)| path.parent()));
        let with_place = |(number, dir): (usize, &Path)| ExternalDir {
            place: format!("{RESERVED}/{ENGINES}/{number}"),
            path: dir.to_string_lossy().into_owned(),
        };
        dirs.into_iter().enumerate().map(with_place).collect()
    }

    /// Returns the path that a program, or one of its files, has on other machines.
    pub fn place_of(&self, file: &Path, root: &Path) -> PathBuf {
        let mut dirs = self.external_dirs().into_iter();
        match dirs.find(|dir| file.parent() == Some(dir.path.as_ref())) {
            Some(dir) => Path::new(&dir.place).join(file.trim_prefix(dir.path)),
            None => file.trim_prefix(root).into(),
        }
    }

    /// Returns the commands that check whether the engines run.
    pub fn probes(&self, root: &Path) -> Vec<ProbeCommand> {
        let command = |(path, program): (&PathBuf, &PeerProgram)| {
            let argument = program.probe?.into();
            let place = self.place_of(path, root);
            Some(ProbeCommand {
                argv: vec![place.to_string_lossy().into_owned(), argument],
                env: program.env.clone(),
            })
        };
        self.programs.iter().filter_map(command).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Arc;

    use flotilla_messages::ListCommandRunner;
    use flotilla_messages::for_tests::PlainListRunner;

    use super::*;
    use crate::SuiteOptions;
    use crate::common::options::{ListingContext, ShellChoice, TreeOptions};

    fn tree() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("test/mjsunit/mjsunit.status", "[]"),
            ("test/mjsunit/mjsunit.js", ""),
            ("test/webkit/webkit.status", "[]"),
            ("test/webkit/a.js", ""),
            ("tools/a.js", ""),
            ("lib/a.js", ""),
            (".hidden/a.js", ""),
            ("out/a.js", ""),
            ("bin/qjs", ""),
            ("bin/icudtl.dat", ""),
            ("bin/libv8.so.1", ""),
            ("bin/notes.txt", ""),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    fn inputs(
        root: &Path,
        shell: ShellChoice,
        command_prefix: &str,
    ) -> Result<PeerInputs, LocalOnlyReason> {
        let options = TreeOptions {
            root: root.into(),
            tests: vec!["webkit".into()],
            shell,
            command_prefix: command_prefix.into(),
            ..TreeOptions::default()
        };
        TestTree::open(options).unwrap().inputs()?.remove(0).inputs
    }

    fn paths(of: &[&str]) -> BTreeSet<PathBuf> {
        of.iter().map(PathBuf::from).collect()
    }

    /// Returns the paths that the programs' files have on other machines.
    fn files(inputs: &PeerInputs, root: &Path) -> BTreeSet<PathBuf> {
        let files = inputs.programs.values().flat_map(|program| &program.files);
        files.map(|file| inputs.place_of(file, root)).collect()
    }

    #[test]
    fn what_tests_need_is_the_suite_its_helpers_and_the_engine_with_loaded_files() {
        let root = tree();
        let found = inputs(root.path(), ShellChoice::Path("bin/qjs".into()), "").unwrap();
        assert!(found.native);
        assert_eq!(
            files(&found, root.path()),
            paths(&["bin/icudtl.dat", "bin/libv8.so.1", "bin/qjs"])
        );
        assert_eq!(found.named, paths(&["test/mjsunit", "test/webkit"]));
        assert_eq!(found.scope, InputScope::Project);
        let builtin = inputs(root.path(), ShellChoice::Builtin, "").unwrap();
        assert!(!builtin.native && builtin.programs.is_empty());
    }

    #[test]
    fn engines_outside_of_the_tree_get_one_place_for_each_directory() {
        let root = tree();
        let root = root.path();
        let apart = tempfile::tempdir().unwrap();
        for file in [
            "a/qjs",
            "a/d8",
            "a/snapshot_blob.bin",
            "a/notes.txt",
            "b/qjs",
        ] {
            let path = apart.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let of = |shell| inputs(root, ShellChoice::Path(apart.path().join(shell)), "").unwrap();
        let mut all = of("a/qjs");
        all.merge(of("a/qjs"));
        assert!(all.native && all.programs == of("a/qjs").programs);

        all.merge(of("b/qjs"));
        all.merge(of("a/d8"));
        let engines = ["0/d8", "0/qjs", "1/qjs"].map(|name| format!(".flotilla/engine/{name}"));
        let mut places = BTreeSet::from(engines.clone().map(PathBuf::from));
        places.insert(".flotilla/engine/0/snapshot_blob.bin".into());
        assert_eq!(files(&all, root), places);
        assert_eq!(
            all.probes(root),
            engines.map(|place| ProbeCommand::new([&*place, "/dev/null"]))
        );
    }

    #[test]
    fn what_is_only_here_is_named() {
        let root = tree();
        let bound = |shell, prefix| inputs(root.path(), shell, prefix).unwrap_err();
        assert_eq!(
            bound(ShellChoice::Builtin, "rr record"),
            LocalOnlyReason::Prefix
        );
    }

    fn own(
        root: &Path,
        suite: &str,
        toml: &str,
        shell: ShellChoice,
    ) -> Result<PeerInputs, LocalOnlyReason> {
        fs::create_dir_all(root.join("test").join(suite)).unwrap();
        fs::create_dir_all(root.join("tools/testrunner")).unwrap();
        fs::write(root.join("test").join(suite).join("suite.toml"), toml).unwrap();
        fs::write(root.join("test").join(suite).join("a.js"), "").unwrap();
        let runner = Some(Arc::new(PlainListRunner(root.to_owned())) as Arc<dyn ListCommandRunner>);
        let options = TreeOptions {
            root: root.into(),
            tests: vec![suite.into()],
            shell,
            listings: ListingContext {
                runner,
                ..ListingContext::default()
            },
            ..TreeOptions::default()
        };
        TestTree::open(options).unwrap().inputs()?.remove(0).inputs
    }

    fn probe_words(inputs: &PeerInputs, root: &Path) -> Vec<Vec<String>> {
        Vec::from_iter(inputs.probes(root).into_iter().map(|probe| probe.argv))
    }

    #[test]
    fn own_suites_need_what_they_name() {
        let root = tree();
        let files = "kind = 'files'\nfiles = '*.js'\ndir = '../own'\ninputs = ['lib', 'none']\n";
        let found = own(root.path(), "own", files, ShellChoice::Builtin).unwrap();
        assert!(!found.native);
        assert_eq!(found.named, paths(&["lib", "test/mjsunit", "test/own"]));
        // Only the engine is probed; other programs are not.
        let found = own(
            root.path(),
            "own",
            files,
            ShellChoice::Path("bin/qjs".into()),
        )
        .unwrap();
        assert_eq!(probe_words(&found, root.path()), [["bin/qjs", "/dev/null"]]);
        let with = |command: &str| {
            format!("kind = 'files'\nfiles = '*.js'\ncommand = '{command} {{file}}'\n")
        };
        let found = own(root.path(), "own", &with("bin/qjs"), ShellChoice::Builtin).unwrap();
        assert!(found.native && found.probes(root.path()).is_empty());
        assert_eq!(
            self::files(&found, root.path()),
            paths(&["bin/icudtl.dat", "bin/libv8.so.1", "bin/qjs"])
        );
        let found = own(
            root.path(),
            "own",
            &with("lib/a.js {shell}"),
            ShellChoice::Path("bin/qjs".into()),
        )
        .unwrap();
        assert_eq!(
            found.program_paths(),
            [root.path().join("bin/qjs"), root.path().join("lib/a.js")]
        );
        assert_eq!(probe_words(&found, root.path()), [["bin/qjs", "/dev/null"]]);
        // Tests that are programs themselves.
        let itself = "kind = 'files'\nfiles = '*.js'\ncommand = '{file}'\n";
        let found = own(root.path(), "own", itself, ShellChoice::Builtin).unwrap();
        assert!(found.native && found.programs.is_empty());
        // The path of an engine outside the tree would be wrong on another machine.
        let bound = own(
            root.path(),
            "own",
            &with("lib/a.js {shell}"),
            ShellChoice::Path("/opt/js".into()),
        );
        assert_eq!(
            bound.unwrap_err(),
            LocalOnlyReason::Argument("/opt/js".into())
        );
    }

    #[test]
    fn a_suite_that_finds_its_tests_from_the_root_names_each() {
        let root = tree();
        let files = "files = 'lib/*.js'\ndir = '../..'\n";
        let found = own(root.path(), "own", files, ShellChoice::Builtin).unwrap();
        assert_eq!(
            found.named,
            paths(&["", "lib/a.js", "test/mjsunit", "test/own"])
        );
    }

    /// The build's directory was taken for the fuzzers' engine, and the fuzzers were not sent.
    #[test]
    fn fuzzers_are_sent_and_the_whole_build_is_not() {
        let root = tree();
        for file in [
            "test/fuzzer/fuzzer.status",
            "test/fuzzer/json/a",
            "test/debugging/debugging.status",
            "test/debugging/a.py",
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "[]").unwrap();
        }
        let inputs = |suite: &str| {
            let options = TreeOptions {
                root: root.path().into(),
                tests: vec![suite.into()],
                suites: SuiteOptions {
                    shell_dir: Some("bin".into()),
                    ..SuiteOptions::default()
                },
                ..TreeOptions::default()
            };
            TestTree::open(options)
                .unwrap()
                .inputs()
                .unwrap()
                .remove(0)
                .inputs
                .unwrap()
        };
        let beside = |engine: &str| paths(&["bin/icudtl.dat", "bin/libv8.so.1", engine]);
        assert_eq!(
            files(&inputs("fuzzer"), root.path()),
            beside("bin/v8_simple_json_fuzzer")
        );
        // The scripts run d8. Their interpreter is not sent.
        assert_eq!(files(&inputs("debugging"), root.path()), beside("bin/d8"));
    }

    #[test]
    fn a_binary_that_lists_its_tests_is_not_made_to_run_them() {
        use std::os::unix::fs::PermissionsExt;
        let root = tree();
        let units = root.path().join("bin/units");
        fs::write(&units, "#!/bin/sh\nprintf 'A.\\n  a\\n'\n").unwrap();
        fs::set_permissions(&units, fs::Permissions::from_mode(0o755)).unwrap();
        let toml = "kind = 'gtest'\nprogram = '{root}/bin/units'\n";
        let found = own(root.path(), "own", toml, ShellChoice::Builtin).unwrap();
        assert_eq!(
            probe_words(&found, root.path()),
            [["bin/units", "--gtest_list_tests"]]
        );
    }
}
