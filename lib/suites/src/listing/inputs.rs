//! Collects the inputs that another machine needs to run the tests of a tree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::RESERVED;
use flotilla_messages::{
    CommandArg, ListCommandRunner, ProbeCommand, SmokeTest, SuiteEnv, TestProgram,
};
use flotilla_os::PathExt;

use super::build_matrix::BuildMatrix;
use super::tree::{SelectedSuite, TestTree};
use crate::interface::{EngineProgram, InputScope, LocalOnlyReason, ProgramRole, SourceText};

/// The extensions of files that V8's engine loads from its directory: snapshots, ICU data, and the
/// shared libraries of component builds.
const LOADED: [&str; 3] = ["bin", "dat", "so"];

/// The directory below [`RESERVED`] that holds engines from outside the tree.
const ENGINES: &str = "engine";
/// The inputs that another machine needs to run the selected tests. Paths are relative to the
/// root unless stated otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerInputs {
    /// The directories and files that the suites name.
    pub named: Vec<PathBuf>,
    /// What tests may read besides those.
    pub scope: InputScope,
    /// The output directory, and the build directory if it is inside the root.
    pub outdirs: BTreeSet<PathBuf>,
    /// Arguments and values of variables, which may mention files in build trees.
    pub mentions: BTreeSet<String>,
    /// The absolute path of each build's JavaScript shell, such as that of `--shell`.
    pub shells: Vec<PathBuf>,
    /// The engines' files. For a symlink, the target is sent instead.
    pub engines: Vec<PathBuf>,
    /// The programs that tests look for beside one of `engines`.
    pub companions: BTreeSet<CompanionProgram>,
    /// Files of engines that are outside the tree.
    pub outside: Vec<ExternalFile>,
    /// The absolute paths of the engines' executables.
    pub programs: Vec<PathBuf>,
    /// The subset of `programs` that are main engines, and can therefore be queried for their
    /// version.
    pub main_programs: BTreeSet<PathBuf>,
    /// The subset of `programs` that run tests, as opposed to setups and services. Each has the
    /// environment of the first suite that uses it.
    pub test_programs: BTreeMap<PathBuf, SuiteEnv>,
    /// The environment variables that the suites set.
    pub env: Vec<(String, String)>,
    /// Whether a setup or a service runs before the tests, and may create files for them.
    pub has_setup: bool,
    /// Whether the project defines the suite, in a `suite.toml` or as a GoogleTest binary.
    pub is_custom: bool,
    /// Whether the suite sets `distribute = true`.
    pub allows_distribution: bool,
    /// The smoke tests of the suites, which need their files.
    pub smoke_tests: Vec<SmokeTest>,
    /// Commands that check whether the engines run.
    pub probes: Vec<ProbeCommand>,
    /// Whether any test needs native code other than the built-in shell, such as an engine.
    pub native: bool,
    /// The absolute paths of the build directories.
    pub builds: Vec<PathBuf>,
}

/// A program that tests look for beside an engine's real file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CompanionProgram {
    /// The program's absolute path on this machine.
    pub source: PathBuf,
    /// The engine, relative to the root. It may be a link, or below one.
    pub engine: PathBuf,
}

/// A file outside the tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExternalFile {
    /// Path of the file on this machine.
    pub source: PathBuf,
    /// Path of the file on another machine, relative to the root and below [`RESERVED`].
    pub place: PathBuf,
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
        let mut inputs = PeerInputs {
            named: needs.paths,
            scope: needs.scope,
            outdirs: BTreeSet::from_iter(build.into_iter().chain([run.options.outdir.clone()])),
            native: needs.native,
            env: Vec::from_iter(env.set.clone()),
            has_setup: needs.has_setup,
            is_custom: needs.is_custom,
            allows_distribution: needs.allows_distribution,
            builds: Vec::from_iter(run.build.dir.clone()),
            mentions: BTreeSet::from_iter(run.build.extra_flags.clone()),
            smoke_tests: suite.info.smoke_tests.clone(),
            ..PeerInputs::default()
        };
        inputs.mentions.extend(suite.kind.mentions());
        if let TestProgram::Shell(shell) = run.engine() {
            inputs.shells.push(shell.resolve(root).into());
        }
        let mut dirs = Vec::new();
        for engine in &needs.engines {
            // A program whose tests are all skipped may not even be built.
            let program = &engine.program;
            if !suite.info.programs.contains(program) || self.is_program_needed(suite, program) {
                inputs.add(engine, &env, needs.companions, root, &mut dirs)?;
            }
        }
        inputs.named.extend(run.build.symbolizer.map(PathBuf::from));
        inputs
            .named
            .retain(|path| root.join(path).symlink_metadata().is_ok());
        inputs.sort_and_dedup();
        Ok(inputs)
    }

    /// Returns the first file of a test in `suite` that `is_wanted` accepts, unless that test is
    /// skipped. Paths are absolute.
    pub fn find_test_file(
        &self,
        suite: &str,
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Option<PathBuf> {
        for test in self.tests().filter(|test| test.suite.name == suite) {
            if let SourceText::File(path) = test.source()
                && is_wanted(&path)
                && test
                    .listed()
                    .iter()
                    .any(|instance| instance.skip().is_none())
            {
                return Some(path);
            }
        }
        None
    }
}

impl BuildMatrix {
    /// Returns the runner for commands that planning needs, such as listers.
    pub fn command_runner(&self) -> Option<&dyn ListCommandRunner> {
        self.first().run.options.listings.runner.as_deref()
    }
}

impl PeerInputs {
    /// Merges the inputs of another suite or build. Its engines from outside the tree are moved to
    /// directories that these inputs do not use.
    pub fn merge(&mut self, other: Self) {
        let Self {
            named,
            scope,
            outdirs,
            mentions,
            shells,
            engines,
            companions,
            outside,
            programs,
            main_programs,
            test_programs,
            env,
            has_setup,
            is_custom,
            allows_distribution,
            smoke_tests,
            probes,
            native,
            builds,
        } = other;
        // Each side has numbered its outside directories from 0, so both may have an `engine/0`
        // with different contents. The numbers of `other` are therefore shifted past the highest
        // one here.
        let number = |place: &Path| -> Option<usize> {
            let below = place.strip_prefix(Path::new(RESERVED).join(ENGINES)).ok()?;
            below.iter().next()?.to_str()?.parse().ok()
        };
        let first = self
            .outside
            .iter()
            .filter_map(|known| number(&known.place))
            .max()
            .map_or(0, |last| last + 1);
        // If both sides use the same outside directory, reuse the location that it already has
        // here: an engine only finds its libraries and data next to itself.
        let moved = |place: &Path| -> PathBuf {
            let name = place.file_name().unwrap_or_default();
            let file = outside.iter().find(|outside| outside.place == place);
            let dir = file.and_then(|outside| outside.source.parent());
            let known = self
                .outside
                .iter()
                .find(|known| dir.is_some() && known.source.parent() == dir);
            match (known.and_then(|known| known.place.parent()), number(place)) {
                (Some(known), _) => known.join(name),
                (None, Some(index)) => Path::new(RESERVED)
                    .join(ENGINES)
                    .join((first + index).to_string())
                    .join(name),
                (None, None) => place.to_owned(),
            }
        };
        let more: Vec<ExternalFile> = outside
            .iter()
            .map(|outside| ExternalFile {
                place: moved(&outside.place),
                source: outside.source.clone(),
            })
            .collect();
        for mut probe in probes {
            if let Some(word) = probe.argv.first_mut() {
                *word = moved(Path::new(word)).to_string_lossy().into_owned();
            }
            if self
                .probes
                .iter()
                .all(|known| known.argv.first() != probe.argv.first())
            {
                self.probes.push(probe);
            }
        }
        self.outside.extend(more);
        self.named.extend(named);
        self.scope = self.scope.max(scope);
        self.outdirs.extend(outdirs);
        self.mentions.extend(mentions);
        self.shells.extend(shells);
        self.engines.extend(engines);
        self.companions.extend(companions);
        for program in programs {
            if !self.programs.contains(&program) {
                self.programs.push(program);
            }
        }
        self.main_programs.extend(main_programs);
        for (program, env) in test_programs {
            self.test_programs.entry(program).or_insert(env);
        }
        self.env.extend(env);
        self.has_setup |= has_setup;
        self.is_custom |= is_custom;
        self.allows_distribution &= allows_distribution;
        self.smoke_tests.extend(smoke_tests);
        self.native |= native;
        self.builds.extend(builds);
        self.sort_and_dedup();
    }

    /// Sorts the file lists and removes duplicates.
    fn sort_and_dedup(&mut self) {
        for paths in [&mut self.named, &mut self.engines] {
            paths.sort();
            paths.dedup();
        }
        self.outside.sort();
        self.outside.dedup();
    }

    /// Adds a program that a suite needs, and those of its `companions` that exist.
    fn add(
        &mut self,
        engine: &EngineProgram,
        env: &SuiteEnv,
        companions: &[&str],
        root: &Path,
        dirs: &mut Vec<PathBuf>,
    ) -> Result<(), LocalOnlyReason> {
        let (path, place) = match &engine.program {
            TestProgram::Builtin => return Ok(()),
            TestProgram::Shell(CommandArg::Path(engine)) => {
                let engine = Path::new(engine);
                self.engines.extend(with_loaded_files(root, engine));
                for source in companions_of(&root.join(engine), companions) {
                    let engine = engine.to_owned();
                    self.companions.insert(CompanionProgram { source, engine });
                }
                (root.join(engine), engine.to_owned())
            }
            TestProgram::Shell(CommandArg::Text(engine)) if Path::new(engine).is_absolute() => {
                let engine = Path::new(engine);
                (
                    engine.to_owned(),
                    self.add_outside(engine, companions, dirs),
                )
            }
            TestProgram::Shell(engine) => return Err(LocalOnlyReason::Engine(engine.relative())),
        };
        self.native = true;
        if engine.role != ProgramRole::Setup {
            self.test_programs.insert(path.clone(), env.clone());
        }
        if engine.role == ProgramRole::Main {
            self.main_programs.insert(path.clone());
        }
        let probe = engine.probe.map(|argument| ProbeCommand {
            argv: vec![place.to_string_lossy().into_owned(), argument.into()],
            env: env.clone(),
        });
        self.add_program(path, probe);
        Ok(())
    }

    /// Adds an engine and the command that checks whether it runs. Does nothing if it is known.
    fn add_program(&mut self, path: PathBuf, probe: Option<ProbeCommand>) {
        if !self.programs.contains(&path) {
            self.programs.push(path);
            self.probes.extend(probe);
        }
    }

    /// Adds an engine from outside the tree with the files that it loads, and returns its path
    /// within the tree. Files from the same directory stay together.
    fn add_outside(
        &mut self,
        engine: &Path,
        companions: &[&str],
        dirs: &mut Vec<PathBuf>,
    ) -> PathBuf {
        let dir = engine.parent().unwrap_or(Path::new("/"));
        let number = dirs
            .iter()
            .position(|known| known == dir)
            .unwrap_or_else(|| {
                dirs.push(dir.to_owned());
                dirs.len() - 1
            });
        let place = Path::new(RESERVED).join(ENGINES).join(number.to_string());
        let name = engine.file_name().unwrap_or_default();
        let mut files = with_loaded_files(dir, Path::new(name));
        // Keep only known files, because a directory outside the tree, such as `~/bin`, also
        // contains unrelated ones.
        files.retain(|file| file == name || is_library_or_v8_data(&file.to_string_lossy()));
        for file in files {
            self.outside.push(ExternalFile {
                source: dir.join(&file),
                place: place.join(&file),
            });
        }
        for source in companions_of(engine, companions) {
            let place = place.join(source.file_name().unwrap_or_default());
            self.outside.push(ExternalFile { source, place });
        }
        place.join(name)
    }
}

/// Whether a file has the name of a shared library, of one of V8's snapshots, or of ICU's data.
fn is_library_or_v8_data(name: &str) -> bool {
    let unversioned = name.trim_end_matches(|char: char| char.is_ascii_digit() || char == '.');
    let extension = Path::new(unversioned).extension().unwrap_or_default();
    extension == "so"
        || ["snapshot", "natives_blob", "icudt"]
            .iter()
            .any(|word| name.contains(word))
}

/// Returns the files with these names beside the real file of `engine`. Paths are absolute.
fn companions_of(engine: &Path, names: &[&str]) -> Vec<PathBuf> {
    let Ok(real) = engine.real_path() else {
        return Vec::new();
    };
    let files = names.iter().map(|name| real.with_file_name(name));
    files.filter(|file| file.is_file()).collect()
}

/// Returns the engine and the files next to it that it loads, relative to the root. A symlink is
/// included only if its target is inside the root, is next to the engine, or is a library.
/// Otherwise a tree could cause any of the user's files to be sent.
fn with_loaded_files(root: &Path, engine: &Path) -> Vec<PathBuf> {
    let dir = engine.parent().unwrap_or(Path::new(""));
    let loaded = |name: &Path| {
        let known = name
            .extension()
            .is_some_and(|kind| LOADED.iter().any(|loaded| kind == *loaded));
        let name = name.to_string_lossy();
        // In the root, a file such as `wallet.dat` may have nothing to do with the engine.
        let is_in_root = dir.is_empty();
        (known || name.contains(".so.")) && (!is_in_root || is_library_or_v8_data(&name))
    };
    let real = |path: &Path| root.join(path).real_path().ok();
    let real_root = real(Path::new(""));
    let real_engine = real(engine);
    let belongs = |file: PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_library = name.ends_with(".so") || name.contains(".so.");
        let is_beside = loaded(Path::new(&*name))
            && real_engine
                .as_ref()
                .is_some_and(|engine| engine.parent() == file.parent());
        file.is_file()
            && (is_library
                || is_beside
                || real_root
                    .as_ref()
                    .is_some_and(|root| file.starts_with(root)))
    };
    let beside = root.join(dir).read_dir().into_iter().flatten().flatten();
    let beside = beside
        .map(|entry| entry.file_name())
        .filter(|name| loaded(Path::new(name)) && real(&dir.join(name)).is_some_and(belongs))
        .map(|name| dir.join(name));
    std::iter::once(engine.to_owned()).chain(beside).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::sync::Arc;

    use flotilla_messages::ListCommandRunner;
    use flotilla_messages::for_tests::PlainListRunner;

    use super::*;
    use crate::SuiteOptions;
    use crate::common::options::{ListingContext, ShellChoice, TreeOptions};
    use crate::interface::EMPTY_SCRIPT;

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

    fn paths(of: &[&str]) -> Vec<PathBuf> {
        of.iter().map(PathBuf::from).collect()
    }

    #[test]
    fn an_engine_in_the_root_only_brings_the_data_files_of_v8() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["d8", "icudtl.dat", "wallet.dat"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let files = with_loaded_files(dir.path(), Path::new("d8"));
        assert_eq!(files, paths(&["d8", "icudtl.dat"]));
    }

    #[test]
    fn what_tests_need_is_the_suite_its_helpers_and_the_engine_with_loaded_files() {
        let root = tree();
        let found = inputs(root.path(), ShellChoice::Path("bin/qjs".into()), "").unwrap();
        assert!(found.native);
        assert_eq!(
            found.engines,
            paths(&["bin/icudtl.dat", "bin/libv8.so.1", "bin/qjs"])
        );
        assert_eq!(found.named, paths(&["test/mjsunit", "test/webkit"]));
        assert_eq!(found.scope, InputScope::Project);
        let builtin = inputs(root.path(), ShellChoice::Builtin, "").unwrap();
        assert!(!builtin.native && builtin.engines.is_empty() && builtin.probes.is_empty());
    }

    #[test]
    fn engines_outside_of_the_tree_get_a_place_in_it() {
        let root = tree();
        let apart = tempfile::tempdir().unwrap();
        for file in ["qjs", "snapshot_blob.bin", "notes.txt"] {
            fs::write(apart.path().join(file), "").unwrap();
        }
        let qjs = apart.path().join("qjs");
        let found = inputs(root.path(), ShellChoice::Path(qjs.clone()), "").unwrap();
        assert!(found.native && found.engines.is_empty());
        let placed = |name: &str| ExternalFile {
            source: apart.path().join(name),
            place: Path::new(".flotilla/engine/0").join(name),
        };
        assert_eq!(found.outside, [placed("qjs"), placed("snapshot_blob.bin")]);
        assert_eq!(found.programs, [qjs]);
        assert_eq!(
            found.probes,
            [ProbeCommand::new([".flotilla/engine/0/qjs", "/dev/null"])]
        );
    }

    #[test]
    fn beside_an_engine_outside_only_libraries_and_v8s_data_count() {
        for name in [
            "libv8.so",
            "libicu.so.72.1",
            "snapshot_blob.bin",
            "icudtl.dat",
        ] {
            assert!(is_library_or_v8_data(name), "{name}");
        }
        for name in ["wallet.dat", "key.bin", "notes.so.txt"] {
            assert!(!is_library_or_v8_data(name), "{name}");
        }
    }

    #[test]
    fn products_share_what_is_the_same_and_keep_what_is_not() {
        let inputs = |engines: &[&str]| {
            let mut inputs = PeerInputs::default();
            let mut dirs = Vec::new();
            for engine in engines {
                let engine = Path::new(engine);
                let place = inputs.add_outside(engine, &[], &mut dirs);
                let probe = ProbeCommand::new([place.to_str().unwrap(), EMPTY_SCRIPT]);
                inputs.add_program(engine.to_owned(), Some(probe));
            }
            inputs
        };
        let mut all = inputs(&["/a/d8"]);
        all.merge(inputs(&["/a/d8"]));
        assert_eq!(all, inputs(&["/a/d8"]));
        all.merge(inputs(&["/b/d8", "/a/inspector-test"]));
        let places: Vec<(&str, &str)> = all
            .outside
            .iter()
            .map(|outside| {
                (
                    outside.source.to_str().unwrap(),
                    outside.place.to_str().unwrap(),
                )
            })
            .collect();
        let expected = [
            ("/a/d8", ".flotilla/engine/0/d8"),
            ("/a/inspector-test", ".flotilla/engine/0/inspector-test"),
            ("/b/d8", ".flotilla/engine/1/d8"),
        ];
        assert_eq!(places, expected);
        let probes: BTreeSet<&str> = all
            .probes
            .iter()
            .map(|probe| probe.argv[0].as_str())
            .collect();
        assert_eq!(
            probes,
            expected
                .map(|(_, place)| place)
                .into_iter()
                .collect::<BTreeSet<_>>()
        );
        assert_eq!(
            all.programs,
            paths(&["/a/d8", "/b/d8", "/a/inspector-test"])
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
        assert_eq!(found.probes, [ProbeCommand::new(["bin/qjs", "/dev/null"])]);
        let with = |command: &str| {
            format!("kind = 'files'\nfiles = '*.js'\ncommand = '{command} {{file}}'\n")
        };
        let found = own(root.path(), "own", &with("bin/qjs"), ShellChoice::Builtin).unwrap();
        assert!(found.native && found.probes.is_empty());
        assert_eq!(
            found.engines,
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
            found.programs,
            [root.path().join("lib/a.js"), root.path().join("bin/qjs")]
        );
        assert_eq!(found.probes, [ProbeCommand::new(["bin/qjs", "/dev/null"])]);
        // Tests that are programs themselves.
        let itself = "kind = 'files'\nfiles = '*.js'\ncommand = '{file}'\n";
        let found = own(root.path(), "own", itself, ShellChoice::Builtin).unwrap();
        assert!(found.native && found.engines.is_empty() && found.programs.is_empty());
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
            inputs("fuzzer").engines,
            beside("bin/v8_simple_json_fuzzer")
        );
        // The scripts run d8. Their interpreter is not sent.
        let mut found = inputs("debugging").engines;
        found.sort();
        let mut expected = beside("bin/d8");
        expected.sort();
        assert_eq!(found, expected);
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
            found.probes,
            [ProbeCommand::new(["bin/units", "--gtest_list_tests"])]
        );
    }
}
