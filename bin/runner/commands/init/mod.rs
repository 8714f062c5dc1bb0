//! `runner init`: inspects a project and writes its `runner.toml`.

mod settings;
mod test_folder;

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Parser};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{ExitCode, OperatingSystem};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_plan::RunRequest;
use flotilla_plan::plan::{PlanError, pinnable_commit};
use flotilla_plan::request::{BUILTIN, CallerEnvironment, TestTarget};
use flotilla_plan::tree::engines::is_loose_program;
use flotilla_report::format::command_line;
use flotilla_suites::expectations::update::HEADING;
use flotilla_suites::expectations::{KNOWN_FAILURES, QUICKJS_ERRORS};
use flotilla_suites::{
    CommitHash, HostConfig, SETTINGS_FILE, ShellProbe, TreeLayout, is_google_test, is_test262,
    is_v8_checkout, is_wpt, may_custom_suites_use_engine, test262_fetch_command, test262_submodule,
};
use walkdir::WalkDir;

use self::settings::ExistingSettings;
use self::test_folder::TestFolder;
use super::error::CommandError;
use super::host::{EngineCommand, check_wpt, print_limits, probe_options};
use super::output::{create, print};
use crate::runner::args::{Args, from_matches};
use crate::runner::resolve::{CommandMode, resolve};

/// The maximum depth to search for programs and lists. Hermes keeps its list in `utils/testsuite`,
/// and Cargo puts programs in `target/release`.
const MAX_DEPTH: usize = 6;
/// How many programs are suggested if none is named like an engine.
const MAX_GUESSES: usize = 5;
/// Boa's list of skipped tests, which also pins test262.
const BOA_CONFIG: &str = "test262_config.toml";
/// The file that CMake writes to a build directory whose tests are registered with CTest.
const CTEST_FILE: &str = "CTestTestfile.cmake";
/// The files in which engines list the tests that they skip.
const SKIP_LISTS: [&str; 4] = [
    "test262.conf",
    BOA_CONFIG,
    "skiplist.json",
    "JSTests/test262/config.yaml",
];
/// JavaScriptCore's lists of failing tests: for Linux, and for other systems.
const JSC_EXPECTATIONS: [&str; 2] = [
    "test262/expectations-linux.yaml",
    "test262/expectations.yaml",
];
/// The hosts for dedicated test262 drivers, best first. They run more of test262 than the same
/// engine's shell does.
const PREFERRED_HOSTS: [&str; 2] = ["quickjs-warm", "run-test262"];
/// The file to which the probe's result is written.
const HOST_FILE: &str = "host.toml";

/// Inspects the project in this directory and writes its runner.toml. After that, 'runner' runs its
/// tests.
#[derive(Debug, Parser)]
#[command(
    max_term_width = 80,
    after_help = "It looks for checkouts of test262 and WPT, your engine, lists of skipped and failing tests, and GoogleTest binaries, \
                  so build the project first. No file is overwritten: run it again to add what is missing. Without --shell, it only runs \
                  the configured engine, or programs with the exact name of a known shell, such as d8 or qjs."
)]
pub(crate) struct InitCommand {
    /// Path to your engine, a program that runs a JavaScript file [default: a working program with
    /// the name of a known shell].
    #[arg(long, value_name = "PATH")]
    shell: Option<PathBuf>,

    #[command(flatten)]
    command: EngineCommand,
}

/// Runs the command. Returns the exit code.
pub fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let InitCommand { shell, command } = from_matches(matches);
    let root = std::env::current_dir()?;
    let guide = flotilla_suites::guide_topic(&root);
    if let Some(guide) = guide
        && (TreeLayout::at(&root, None) == TreeLayout::Node
            || is_v8_checkout(&root)
            || is_test262(&root))
    {
        return Err(CommandError::NeedsNoInit(guide));
    }
    let mut project = Project::scan(&root);
    project.command = command;
    project.has_suites = guide.is_some();
    project.existing = ExistingSettings::read()?;
    if let Some(shell) = &shell
        && shell != Path::new(BUILTIN)
        && !is_built(shell)
    {
        return Err(CommandError::NoShell(shell.clone()));
    }
    let mut args = Args::default();
    args.tree.root = Some(root.clone());
    let request = resolve(&args, &CommandMode::Inquiry, environment, &|_| ())?;
    project.use_settings(&request);
    // The environment and the user's settings can also specify an engine.
    let configured = request.test_target.builds.shell.clone().map(PathBuf::from);
    let shell = match (shell, configured) {
        (typed, Some(configured)) if project.has_key("shell") => {
            if let Some(other) = typed.filter(|typed| !is_same_program(typed, &configured)) {
                let other = untrusted_text(other.as_os_str().as_encoded_bytes(), LONG);
                print(&format!(
                    "To test {other} instead, edit `shell` in {SETTINGS_FILE}.\n"
                ))?;
            }
            Some(configured)
        }
        (Some(typed), _) => Some(typed),
        (None, configured) => configured.filter(|shell| shell != Path::new(BUILTIN)),
    };
    // Prefer CTest to guessing an engine and a test folder, because CTest knows how to run the
    // project's tests.
    if project.ctest_build.is_some()
        && !project.has_known_tests()
        && project.shells.is_empty()
        && shell.is_none()
    {
        project.has_suites = true;
        project.guesses.clear();
    }
    let is_described = project.has_known_tests();
    let checkouts = Vec::from_iter(project.test262.iter().chain(&project.wpt));
    let mut folder = TestFolder::find(&root, &checkouts);
    let has_only_checkouts = !checkouts.is_empty() && !project.has_suites;
    project.has_javascript_tests = folder.as_ref().is_some_and(TestFolder::is_javascript);
    // Beside test262 or WPT, a bare run would otherwise be green without the project's own scripts.
    folder.take_if(|folder| is_described && !(has_only_checkouts && folder.is_javascript()));
    if folder.is_some() {
        project.has_suites = true;
        if !project.has_javascript_tests {
            project.shells.clear();
            project.guesses.clear();
        }
    }
    let host = match shell {
        Some(shell) => project.set_and_probe_engine(shell, &root, environment)?,
        None => project.find_and_probe_engine(environment)?,
    };
    project.has_javascript_engine = host.is_some();
    // Make the user choose an engine. If `runner.toml` specified none, the tests would run on the
    // built-in shell, and always pass.
    if project.shells.is_empty()
        && !project.guesses.is_empty()
        && (project.needs_host() || folder.is_some() || may_custom_suites_use_engine(&root))
    {
        let commands = project
            .guesses
            .iter()
            .map(|guess| project.init_command(guess));
        return Err(CommandError::UnchosenEngine(commands.collect()));
    }
    // Save the probe's result. If every run probed again, an engine that broke its module support
    // would have those tests skipped, and stay green.
    let is_unknown = |shell: &PathBuf| HostConfig::kind_of_shell(shell).is_none();
    if let Some(host) = host
        && (project.needs_host() || project.shells.first().is_some_and(is_unknown))
    {
        host.save()?;
        project.has_host = true;
        project.has_flags_in_host = matches!(host, HostFile::Probed(_)) && !project.has_suites;
    }
    if !project.needs_host() && project.gtest.is_empty() && !project.has_suites {
        return Err(CommandError::NothingFound);
    }
    match create(Path::new(KNOWN_FAILURES), &format!("{HEADING}\n")) {
        Ok(()) => print(&format!("Wrote an empty {KNOWN_FAILURES}.\n"))?,
        Err(CommandError::Exists(_)) => {}
        Err(error) => return Err(error),
    }
    project.save_settings()?;

    let mut steps = project.next_steps(&root);
    match folder {
        Some(folder) if project.shells.is_empty() => {
            folder.print_suite()?;
            let step = "save the suite.toml, then: runner";
            steps.insert(0, (step.into(), "see which tests fail".into()));
        }
        Some(_)
            if project
                .shells
                .first()
                .is_some_and(|shell| is_test262_driver(shell)) =>
        {
            let why = "run the project's own tests too, with the arguments that this engine needs";
            steps.push(("runner help suites".into(), why.into()));
        }
        Some(folder) => folder.write_suite()?,
        None => {}
    }
    if let Some(build) = &project.ctest_build
        && guide.is_none()
    {
        let step = "copy conf/suites/engines/ctest from Flotilla's repository to test/ctest";
        let build = if build.as_os_str().is_empty() {
            Path::new(".")
        } else {
            build.components().as_path()
        };
        let why = format!(
            "this example suite runs CTest's tests: runner --outdir {}",
            build.display()
        );
        steps.insert(0, (step.into(), why));
    }
    if project.wants_test262() && project.has_host && project.existing.is_none() {
        print_limits(environment)?;
    }
    if project.wpt.is_some() && project.has_host && project.existing.is_none() {
        print("\n")?;
        let results = check_wpt(environment)?;
        if results
            .iter()
            .any(|result| result.is_essential && result.problem.is_some())
        {
            let step = format!("edit {HOST_FILE}, then: runner host check");
            steps.insert(0, (step, "no WPT test can pass until then".into()));
        }
    }
    let mut text = "\nNext:\n".to_owned();
    for (step, why) in steps {
        let [step, why] = [step, why].map(|words| untrusted_text(words, LONG));
        text.push_str(&format!("  {step}\n      {why}\n"));
    }
    print(&text)?;
    Ok(ExitCode::Success)
}

/// Whether a program only runs test262, rather than any script in its argument.
fn is_test262_driver(shell: &Path) -> bool {
    HostConfig::kind_of_shell(shell).is_some_and(|kind| PREFERRED_HOSTS.contains(&kind))
}

fn is_built(shell: &Path) -> bool {
    shell.is_file() || which::which(shell).is_ok()
}

fn is_same_program(typed: &Path, configured: &Path) -> bool {
    let real = |path: &Path| {
        which::which(path)
            .unwrap_or_else(|_| path.into())
            .real_path()
            .ok()
    };
    typed == configured || real(typed) == real(configured)
}

/// Whether probing a program failed because it does not run JavaScript.
fn is_no_engine(error: &PlanError) -> bool {
    matches!(error, PlanError::Open(open) if open.is_no_engine())
}

/// A host file that works with the engine.
enum HostFile {
    /// The project already has it.
    Existing,
    /// The text that a probe has generated.
    Probed(String),
}

impl HostFile {
    fn save(&self) -> Result<(), CommandError> {
        let Self::Probed(text) = self else {
            return Ok(print(&format!(
                "The existing {HOST_FILE} works with the engine.\n"
            ))?);
        };
        create(Path::new(HOST_FILE), text)?;
        Ok(print(&format!(
            "Wrote {HOST_FILE} with the results of probing the engine.\n"
        ))?)
    }
}

/// What was found in the project's directory. Paths are relative to it. Lists other than `shells`
/// have the shallowest path first.
#[derive(Debug, Default)]
struct Project {
    /// A checkout of test262, or the submodule for one.
    test262: Option<PathBuf>,
    /// The commit of test262 that one of the engine's own files pins, or else that of its clone.
    test262_commit: Option<CommitHash>,
    /// A build directory whose tests are registered with CTest.
    ctest_build: Option<PathBuf>,
    /// A checkout of the Web Platform Tests, or a part of one.
    wpt: Option<PathBuf>,
    /// The programs that may be the engine and are safe to run, the likeliest first.
    shells: Vec<PathBuf>,
    /// Other programs whose names suggest an engine. They are only suggested to the user, because
    /// they may be unsafe to run, or have failed the probe.
    guesses: Vec<PathBuf>,
    /// All other executables, except for scripts.
    binaries: Vec<PathBuf>,
    command: EngineCommand,
    gtest: Vec<PathBuf>,
    /// Additional GoogleTest binaries whose names duplicate those in `gtest`. They may be other
    /// builds of the same programs.
    duplicate_gtests: Vec<PathBuf>,
    skip_lists: Vec<PathBuf>,
    expectations: Vec<PathBuf>,
    /// Whether the project has suites with a `suite.toml`, or is told to add one.
    has_suites: bool,
    /// Whether the project uses the test262 checkout from the user's settings.
    has_users_test262: bool,
    /// Whether the engine has a host file.
    has_host: bool,
    /// Whether that file passes the extra flags. The project's own suites need them in
    /// `runner.toml` instead, since those don't use a host.
    has_flags_in_host: bool,
    /// Whether most files in `test` or `tests` are JavaScript.
    has_javascript_tests: bool,
    /// Whether the engine has passed a probe.
    has_javascript_engine: bool,
    existing: Option<ExistingSettings>,
}

impl Project {
    fn scan(root: &Path) -> Self {
        let mut paths = Vec::new();
        let mut walk = WalkDir::new(root)
            .min_depth(1)
            .max_depth(MAX_DEPTH)
            .into_iter();
        while let Some(entry) = walk.next() {
            // What cannot be read cannot be tested either.
            let Ok(entry) = entry else { continue };
            let name = entry.file_name().to_string_lossy();
            let is_ignored =
                name.starts_with('.') || matches!(&*name, "node_modules" | "CMakeFiles" | "deps");
            // The walk doesn't follow symlinks, but collect them anyway, because one may point to a
            // test suite's checkout.
            if !entry.file_type().is_dir() {
                paths.push(entry.into_path());
            } else if is_ignored {
                walk.skip_current_dir();
            } else if is_test262(entry.path()) {
                walk.skip_current_dir();
                paths.extend(jsc_expectations(entry.path()));
                paths.extend([entry.path().join("config.yaml"), entry.into_path()]);
            } else if is_wpt(entry.path()) {
                walk.skip_current_dir();
                paths.push(entry.into_path());
            }
        }
        // Sort symlinks to directories last, so that a checkout in the project is preferred to a
        // link to it.
        paths.sort_by_cached_key(|path| {
            let is_linked_dir = path.is_symlink() && path.is_dir();
            (is_linked_dir, path.iter().count(), path.clone())
        });

        let mut project = Self {
            test262: test262_submodule(&ReadRoot::new(root)),
            ..Self::default()
        };
        for path in paths
            .iter()
            .filter(|path| path.exists() && path.to_str().is_some())
        {
            project.add(root, path);
        }
        // Git already pins a submodule's commit, so `test262-commit` is not needed.
        if test262_submodule(&ReadRoot::new(root)).is_some() {
            project.test262_commit = None;
        }
        let is_debug = |shell: &Path| shell.iter().any(|dir| dir.eq_ignore_ascii_case("debug"));
        let rank = |shell: &PathBuf| {
            let kind = HostConfig::kind_of_shell(shell);
            let preference = PREFERRED_HOSTS.iter().position(|host| Some(*host) == kind);
            let preference = preference.unwrap_or(PREFERRED_HOSTS.len());
            (is_debug(shell), preference)
        };
        project.shells.sort_by_key(rank);
        // A project with test262 must have an engine, so suggest its binaries even if none is named
        // like an engine.
        if project.test262.is_some() && !project.may_have_engine() {
            project.guesses = project.binaries.iter().take(MAX_GUESSES).cloned().collect();
        }
        project
    }

    /// Whether the project's existing `runner.toml` has this top-level key.
    fn has_key(&self, key: &str) -> bool {
        self.existing
            .as_ref()
            .is_some_and(|existing| existing.get(key).is_some())
    }

    /// Takes account of the settings that already apply, and finds the commit of test262 to pin.
    fn use_settings(&mut self, request: &RunRequest) {
        let TestTarget { root, suites, .. } = &request.test_target;
        self.has_host = self.has_key("host");
        self.has_suites |= self.has_key("test-root") || self.has_key("gtest");
        if self.has_key("test262") {
            self.test262 = suites
                .test262
                .as_ref()
                .map(|dir| dir.trim_prefix(root).into());
        }
        self.has_users_test262 =
            suites.test262.is_some() && self.test262.is_none() && self.gtest.is_empty();
        let of_clone = || pinnable_commit(&root.join(self.test262.as_ref()?), request);
        let pinned = suites
            .test262_commit
            .clone()
            .or(self.test262_commit.clone());
        self.test262_commit = pinned.or_else(of_clone);
    }

    /// Tries the project's host file on a shell, or probes the shell if there is no such file.
    fn host_for(
        &self,
        shell: &Path,
        environment: &CallerEnvironment,
    ) -> Result<HostFile, CommandError> {
        let existing = Path::new(HOST_FILE).exists().then_some(HOST_FILE);
        let options = probe_options(shell, &self.command, existing, environment)?;
        if existing.is_none() {
            let flags = if self.has_suites {
                &[][..]
            } else {
                &self.command.extra_flags
            };
            return Ok(HostFile::Probed(ShellProbe::host_file(options, flags)?));
        }
        ShellProbe::verify_host(options)?;
        Ok(HostFile::Existing)
    }

    /// Uses the engine given by `--shell` or the settings. Returns its host file if it has
    /// been built, runs JavaScript, and has no host yet.
    fn set_and_probe_engine(
        &mut self,
        shell: PathBuf,
        root: &Path,
        environment: &CallerEnvironment,
    ) -> Result<Option<HostFile>, CommandError> {
        self.guesses.clear();
        self.shells = vec![shell.trim_prefix(root).to_owned()];
        if self.has_host || !is_built(&shell) {
            return Ok(None);
        }
        if !self.needs_host() {
            // The project's own tests need no host, so a failed probe only means that none is
            // saved.
            let probed = self
                .has_javascript_tests
                .then(|| self.host_for(&shell, environment));
            return Ok(probed.and_then(Result::ok));
        }
        let has_tests = self.test262.is_some() || self.wpt.is_some() || self.has_users_test262;
        match self.host_for(&shell, environment) {
            Err(CommandError::Plan(error)) if !has_tests && is_no_engine(&error) => {
                Err(CommandError::NoSuites(error))
            }
            found => found.map(Some),
        }
    }

    /// Drops candidates from `shells` until the first one runs JavaScript, and returns its host
    /// file.
    fn find_and_probe_engine(
        &mut self,
        environment: &CallerEnvironment,
    ) -> Result<Option<HostFile>, CommandError> {
        while let Some(shell) = self.shells.first()
            && !self.has_host
        {
            let path = Path::new(".").join(shell);
            let shell = untrusted_text(shell.as_os_str().as_encoded_bytes(), LONG);
            print(&format!("Trying {shell} on small scripts.\n"))?;
            match self.host_for(&path, environment) {
                Err(CommandError::Plan(error)) if is_no_engine(&error) => {
                    print(&format!(
                        "{shell} does not run JavaScript files, so it is not the engine. If it needs arguments, \
                         pass them with --extra-flags.\n"
                    ))?;
                    let failed = self.shells.remove(0);
                    if self.needs_host() || self.has_suites {
                        self.guesses.push(failed);
                    }
                }
                // The project's own tests need no host, so its host file need not work.
                Err(_) if !self.needs_host() && Path::new(HOST_FILE).exists() => break,
                found => return found.map(Some),
            }
        }
        Ok(None)
    }

    fn add(&mut self, root: &Path, path: &Path) {
        let relative = path.trim_prefix(root).to_owned();
        if path.is_dir() {
            if is_wpt(path) {
                self.wpt.get_or_insert(relative);
            } else if is_test262(path) {
                self.test262.get_or_insert(relative);
            }
        } else if path.ends_with(CTEST_FILE) {
            self.ctest_build.get_or_insert(relative.with_file_name(""));
        } else if SKIP_LISTS.iter().any(|list| path.ends_with(list)) {
            if path.ends_with(BOA_CONFIG) && self.test262_commit.is_none() {
                self.test262_commit = boa_commit(path);
            }
            self.skip_lists.push(relative);
        } else if path.ends_with(QUICKJS_ERRORS)
            || JSC_EXPECTATIONS.iter().any(|list| path.ends_with(list))
        {
            self.expectations.push(relative);
        } else if is_loose_program(path) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name
                .split('.')
                .skip(1)
                .any(|extension| matches!(extension, "so" | "dylib" | "dll" | "js" | "sh" | "py"))
            {
                return;
            }
            // Exclude `runner` itself: it also contains GoogleTest's option names, and a project
            // may keep it in its tree.
            if is_google_test(path) && !is_this_program(path) {
                let is_duplicate = self
                    .gtest
                    .iter()
                    .any(|known| known.file_name() == path.file_name());
                let list = if is_duplicate {
                    &mut self.duplicate_gtests
                } else {
                    &mut self.gtest
                };
                list.push(relative);
            } else if HostConfig::is_known_shell(path) {
                self.shells.push(relative);
            } else if is_named_like_shell(path, root) {
                self.guesses.push(relative);
            } else if !is_script(path) && !is_this_program(path) {
                self.binaries.push(relative);
            }
        }
    }

    fn may_have_engine(&self) -> bool {
        !self.shells.is_empty() || !self.guesses.is_empty()
    }

    /// Whether the project has tests that need no further description.
    fn has_known_tests(&self) -> bool {
        self.has_suites
            || self.has_users_test262
            || self.test262.is_some()
            || self.wpt.is_some()
            || !self.gtest.is_empty()
            || !self.skip_lists.is_empty()
    }

    /// Whether the project should run test262: it contains test262, or it has an engine and no
    /// other tests.
    fn wants_test262(&self) -> bool {
        self.test262.is_some()
            || !self.skip_lists.is_empty()
            || self.may_have_engine()
                && self.gtest.is_empty()
                && !self.has_suites
                && self.wpt.is_none()
    }

    /// Whether the project has tests that need a host file: test262 or WPT.
    fn needs_host(&self) -> bool {
        self.wants_test262() || self.wpt.is_some()
    }

    /// Returns the directory where test262 is, or should be, checked out.
    fn test262_dir(&self) -> &Path {
        self.test262.as_deref().unwrap_or(Path::new("test262"))
    }

    /// Returns the command that repeats this one with an engine.
    fn init_command(&self, engine: &Path) -> String {
        let EngineCommand {
            extra_flags,
            command_prefix,
        } = &self.command;
        let mut args = ["runner", "init", "--shell"].map(OsString::from).to_vec();
        args.push(Path::new(".").join(engine).into());
        args.extend(
            extra_flags
                .iter()
                .map(|flags| format!("--extra-flags={flags}").into()),
        );
        args.extend(
            command_prefix
                .iter()
                .map(|prefix| format!("--command-prefix={prefix}").into()),
        );
        untrusted_text(command_line(args), LONG)
    }

    /// Returns the user's next steps, each with its reason.
    fn next_steps(&self, root: &Path) -> Vec<(String, String)> {
        let mut steps = Vec::new();
        if self.wants_test262()
            && !self.has_users_test262
            && !is_test262(&root.join(self.test262_dir()))
            && self.test262_commit.is_none()
        {
            steps.push((
                test262_fetch_command(&ReadRoot::new(root), self.test262_dir(), None),
                "test262 is not here yet".into(),
            ));
        }
        let edit = format!("set `shell` in {SETTINGS_FILE}");
        match &self.shells[..] {
            [] if self.needs_host() => steps.push((
                edit,
                "no engine was found, so the built-in QuickJS would be tested".into(),
            )),
            [_, other, ..] => steps.push((
                // The host file was generated for the first shell.
                if self.has_host {
                    edit + ", and remove `host`"
                } else {
                    edit
                },
                format!(
                    "only if the engine is a different program, such as {}",
                    other.display()
                ),
            )),
            _ => {}
        }
        let is_builtin = self
            .shells
            .first()
            .is_some_and(|shell| shell == Path::new(BUILTIN));
        if self.needs_host() && !self.has_host && !is_builtin {
            steps.push((
                "set `host` to the file from 'runner host init'".into(),
                "once the engine is built; until then, tests of features that it lacks fail the run".into(),
            ));
        }
        for binary in &self.duplicate_gtests {
            steps.push((
                format!("write a suite.toml for {}", binary.display()),
                "excluded, as another binary has the same name; if it is another build of that, only pass its path to 'runner'".into(),
            ));
        }
        let (option, why) = match self.wpt {
            Some(_) => (
                " --conformance score.html",
                ", and write a page with the score",
            ),
            None => ("", ""),
        };
        let fetch = self.test262_commit.as_ref().map_or("", |_| " --fetch");
        steps.push((
            format!("runner{fetch} --write-expectations{option}"),
            format!("run all tests, and record those that fail{why}"),
        ));
        steps.push((
            format!("runner{fetch}"),
            "the command for CI: green until a result changes".into(),
        ));
        if self.wants_test262()
            && OperatingSystem::HOST != OperatingSystem::Windows
            && self.has_host
            && HostConfig::load(HOST_FILE).is_ok_and(|host| host.warm.is_some())
        {
            steps.push((
                "runner --warm".into(),
                "a faster run of test262 while you work: it reuses engine processes".into(),
            ));
        }
        steps
    }
}

/// Returns JavaScriptCore's list of failures for this system, if there is one in the `test262`
/// directory under the checkout's parent.
fn jsc_expectations(checkout: &Path) -> Option<PathBuf> {
    let lists = match OperatingSystem::HOST {
        OperatingSystem::Linux => &JSC_EXPECTATIONS[..],
        _ => &JSC_EXPECTATIONS[1..],
    };
    let parent = checkout.parent()?;
    let mut paths = lists.iter().map(|list| parent.join(list));
    paths.find(|path| path.is_file())
}

/// Returns the test262 commit that Boa's configuration file pins. Errors are ignored, because a
/// test run reports an invalid file.
fn boa_commit(list: &Path) -> Option<CommitHash> {
    let bytes = ReadRoot::default().read_decoded(list).ok()?;
    let mut keys: toml::Table = toml::from_slice(&bytes).ok()?;
    keys.remove("commit")?.try_into().ok()
}

fn is_script(path: &Path) -> bool {
    let mut start = [0; 2];
    File::open(path)
        .and_then(|mut file| file.read_exact(&mut start))
        .is_ok()
        && start == *b"#!"
}

fn is_this_program(path: &Path) -> bool {
    let current_exe = std::env::current_exe().and_then(std::fs::canonicalize);
    current_exe.is_ok_and(|current_exe| path.canonicalize().is_ok_and(|path| path == current_exe))
}

/// Whether a program is named after a built-in host, its project, or JavaScript.
fn is_named_like_shell(program: &Path, root: &Path) -> bool {
    let name = program.file_stem().unwrap_or_default();
    HostConfig::kind_of_shell(program).is_some()
        || Some(name) == root.file_name()
        || name.to_string_lossy().replace("json", "").contains("js")
}
