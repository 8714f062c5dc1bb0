//! Converts a request back to command-line options, for suggested commands and for the run record.
//!
//! Suggested commands repeat the run's exclusions, but never show the environment variables for the
//! `launch` and `remote` settings. If a run with `--local-jobs 0` got its only workers from those
//! variables, the suggested command uses `--no-network` instead.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use flotilla_messages::{OperatingSystem, shell_words};
use flotilla_options::{
    DeclaredOption, NonDefaultOptions, Origin, args_for_option, key, keys, long_option_args,
    shortened, variable_name,
};
use flotilla_report::RerunCommand;
use flotilla_report::format::command_line;
use flotilla_report::record::{RequestForm, RunRef};
use flotilla_suites::{SelectOptions, SuiteOptions};

use super::{
    BuildOptions, DEFAULT_MAX_FAILURES, InvocationOptions, MachineOptions, RunPolicy, RunRequest,
};

/// The maximum total length, in bytes, of the TESTS arguments that a suggested command repeats.
/// Longer arguments are omitted, so the command may also run tests that failed in earlier runs.
const MAX_TESTS_LEN: usize = 4000;

/// The settings that can keep files from other machines. `launch` and `remote` are left out, because
/// their variables may hold tokens.
const PEER_LIMITS: [&str; 6] = [
    "inputs",
    "network",
    "no-network",
    "peer",
    "local-jobs",
    "network-min-seconds",
];

/// The options that [`RunRequest::rerun_identity`] leaves out, besides those for machines. The
/// first three name the engine, and the others only affect speed.
const UNCOMPARED_OPTIONS: [&str; 6] = [
    "shell",
    "outdir",
    "shell-dir",
    "warm",
    "no-warm",
    "no-fork-server",
];

/// The key of `--env`. It is the only machine option that also affects local tests, because it can
/// set their locale.
const SENT_VARIABLES: &str = "env";

/// Environment variables, by name.
type Variables = BTreeMap<String, String>;

/// What a suggested command needs in order to send no more than the run did.
#[derive(Default)]
struct PeerLimits {
    args: Vec<OsString>,
    variables: Variables,
}

impl RunRequest {
    /// Returns the command that reruns the failed tests from the current directory.
    pub fn rerun_command(&self) -> RerunCommand {
        let limits = self.peer_limits();
        let start = [vec![self.typed_program()], self.rerun_options(limits.args)].concat();
        let end = rerun_args(&self.selection.tests);
        let unlimited = long_option_args("max-fail", Some("0".into()));
        let limit = self
            .origins
            .values(key!(RunPolicy.max_fail))
            .filter(|limit| limit.origin < Origin::CommandLine)
            .last()
            .and_then(|limit| limit.value.as_u64());
        RerunCommand {
            command: self.command(&limits.variables, &[&start[..], &end].concat()),
            unlimited: self.command(&limits.variables, &[start, unlimited, end].concat()),
            is_exact: can_be_pasted(&self.selection.tests),
            limit: NonZeroU64::new(limit.unwrap_or(DEFAULT_MAX_FAILURES)),
            page: self.outputs.record.then(|| self.page_command()),
        }
    }

    /// Returns the command that reruns the failed tests with the `engine` options, which replace
    /// any that were typed for the same keys.
    pub fn rerun_command_with(&self, engine: NonDefaultOptions) -> String {
        let is_replaced = |option: &DeclaredOption| engine.0.iter().any(|(new, _)| new == option);
        let kept = self.origins.typed().only(|option| !is_replaced(option));
        self.with_typed(kept.and(engine)).rerun_command().command
    }

    /// Returns a text that is equal for two requests if their rerun commands only differ in the
    /// engine, or in options that affect speed or machines.
    pub fn rerun_identity(&self) -> String {
        let is_compared = |option: &DeclaredOption| !UNCOMPARED_OPTIONS.contains(&&*option.key());
        let compared = self.with_typed(self.origins.typed().only(is_compared));
        let args = [
            compared.rerun_options(Vec::new()),
            rerun_args(&self.selection.tests),
        ];
        self.command(&Variables::new(), &args.concat())
    }

    fn with_typed(&self, typed: NonDefaultOptions) -> Self {
        Self {
            origins: self.origins.clone().with_typed(typed),
            ..self.clone()
        }
    }

    /// Returns the options of the rerun command, including the given ones for machines.
    fn rerun_options(&self, machine_args: Vec<OsString>) -> Vec<OsString> {
        let mut args = [
            self.selection.selection_args(),
            self.settings_args(),
            machine_args,
        ]
        .concat();
        // The history records tolerated failures, so the command would keep failing
        // without these options.
        if let Some(baseline) = &self.policy.command.baseline
            && baseline.tolerates_failures
        {
            args.extend(long_option_args(
                "baseline",
                Some(baseline.path.clone().into()),
            ));
            args.extend(long_option_args("baseline-ok", None));
        }
        args
    }

    /// Returns, for each of the run's plain lists, the command that runs the same tests and updates
    /// it. Returns nothing if no short command selects exactly these tests: one that ran more could
    /// record new failures.
    pub fn update_commands(&self, lists: &[String]) -> Vec<String> {
        let selection = &self.selection;
        let is_partial = selection.shard.is_some() || selection.rerun_failed.is_some();
        if is_partial || !can_be_pasted(&selection.tests) {
            return Vec::new();
        }
        let mut args = selection.selection_args();
        args.extend(test_args(&selection.tests));
        args.push("--write-expectations".into());
        let command = format!("{} {}", self.run_command(&[]), command_line(args));
        if lists.len() == 1 {
            return vec![command];
        }
        let with_name = |list: &String| format!("{command} {}", self.path_argument(list.as_ref()));
        lists.iter().map(with_name).collect()
    }

    /// Formats a path, which may be relative to the root, for a command in the current directory.
    pub fn path_argument(&self, path: &Path) -> String {
        let path = self.test_target.root.join(path);
        command_line([OsString::from(shortened(
            &path,
            self.environment.here.as_deref(),
        ))])
    }

    /// Returns the command that saves a host for the engine at this absolute path, from the current directory.
    pub fn host_init_command(&self, engine: &Path) -> String {
        let here = self.environment.here.as_deref();
        let mut args = vec![self.typed_program(), "host".into(), "init".into()];
        // A bare name would be looked up in PATH.
        let engine = Path::new(".").join(shortened(engine, here));
        args.push(PathBuf::from_iter(engine.components()).into());
        args.extend(self.typed_among(&["extra-flags", "command-prefix"], here));
        self.command(&Variables::new(), &args)
    }

    /// Returns the command that opens the last run's HTML page from the current directory.
    fn page_command(&self) -> String {
        let here = self.environment.here.as_deref();
        let mut args = vec![self.typed_program()];
        args.extend(["runs", "replay", "--open"].map(OsString::from));
        // If the directory is only recognized as a tree because of these options, the suggested
        // command needs `--root` to find it.
        let suites = self.typed_among(&["test262", "wpt", "gtest"], here);
        args.extend(self.root_args(self.test_target.is_root_named || !suites.is_empty()));
        args.extend(self.source_args());
        // Run records are stored in the build directory. `--test-root` can change the tree's
        // layout, and therefore which build is found, so repeat it along with the options that
        // select a build.
        let locates_records =
            |option: &DeclaredOption| option.rule.chooses_build || option.field == "test_root";
        args.extend(self.origins.typed().only(locates_records).args(here));
        self.command(&Variables::new(), &args)
    }

    /// Returns the `--root` option for a command in the current directory, or nothing unless
    /// `is_needed`.
    fn root_args(&self, is_needed: bool) -> Vec<OsString> {
        if !is_needed {
            return Vec::new();
        }
        let root = shortened(&self.test_target.root, self.environment.here.as_deref());
        long_option_args("root", Some(root.into()))
    }

    /// Returns a command for the current directory that uses the same test settings, followed by
    /// `last_args`. These must keep it on this machine, as `--debugger` does.
    pub fn test_command(&self, last_args: &[&str]) -> String {
        self.command_with(PeerLimits::default(), last_args)
    }

    /// Like [`Self::test_command`], but with the run's machines and exclusions, so that the command
    /// sends no more than the run did.
    pub fn run_command(&self, last_args: &[&str]) -> String {
        self.command_with(self.peer_limits(), last_args)
    }

    fn command_with(&self, limits: PeerLimits, last_args: &[&str]) -> String {
        let mut args = [
            vec![self.typed_program()],
            self.settings_args(),
            limits.args,
        ]
        .concat();
        args.extend(last_args.iter().map(OsString::from));
        self.command(&limits.variables, &args)
    }

    /// Returns the options that give tests the same results in a command in the current directory.
    fn settings_args(&self) -> Vec<OsString> {
        let mut args = self.root_args(self.test_target.is_root_named);
        args.extend(self.result_affecting_args(self.environment.here.as_deref()));
        args
    }

    /// Returns the settings that say where tests run, and what is sent there.
    fn peer_limits(&self) -> PeerLimits {
        let is_in_environment = |key| {
            let mut tables = self.origins.values(key);
            tables.any(|table| table.origin == Origin::Environment)
        };
        let machines = &self.machines;
        let has_only_workers =
            machines.local_jobs == Some(0) && !machines.network && machines.peer.is_empty();
        // Without the variable that provides the workers, `--local-jobs 0` asks for paired machines.
        if has_only_workers
            && [key!(MachineOptions.launch), key!(MachineOptions.remote)]
                .into_iter()
                .any(is_in_environment)
        {
            return PeerLimits {
                args: vec!["--no-network".into()],
                variables: Variables::new(),
            };
        }
        PeerLimits {
            args: self.machine_args(),
            variables: self.variables_of(&PEER_LIMITS),
        }
    }

    fn machine_args(&self) -> Vec<OsString> {
        let here = self.environment.here.as_deref();
        let machines = self.origins.typed().in_group::<MachineOptions>();
        let machines = machines.only(|option| option.field != SENT_VARIABLES);
        // The executor options, such as `--ssh`, conflict with `--no-network`, so leave them out.
        if self.machines.no_network {
            return machines.args(here);
        }
        machines
            .and(NonDefaultOptions::of(&self.machines.executors))
            .args(here)
    }

    /// Returns the command line that runs tests with the same settings from any directory. The
    /// caller appends the test names.
    pub fn reproduce_args(&self, program: &Path) -> Vec<OsString> {
        let mut args = vec![program.into()];
        args.extend(long_option_args(
            "root",
            Some(self.test_target.root.clone().into()),
        ));
        args.extend(self.result_affecting_args(None));
        // A typed exclusion may mean less in another directory, and a single test needs no peers.
        if !self.typed_among(&PEER_LIMITS, None).is_empty()
            || !self.variables_of(&PEER_LIMITS).is_empty()
        {
            args.push("--no-network".into());
        }
        args
    }

    /// Returns `TZ` and the environment variables for settings that affect results. A suggested
    /// command must include them, because they may have been set for this process only.
    pub fn result_affecting_variables(&self) -> BTreeMap<String, String> {
        let keys = [
            keys::<BuildOptions>(),
            keys::<SuiteOptions>(),
            keys::<SelectOptions>(),
            keys::<InvocationOptions>(),
            vec![SENT_VARIABLES.into()],
        ];
        let mut variables = self.variables_of(&keys.concat());
        let zone = self.environment.text("TZ").filter(|zone| !zone.is_empty());
        variables.extend(zone.map(|zone| ("TZ".into(), zone.into())));
        variables
    }

    /// Returns the environment variables that are set for these settings.
    fn variables_of(&self, keys: &[impl AsRef<str>]) -> Variables {
        let mut variables = BTreeMap::new();
        for key in keys {
            let name = variable_name(key.as_ref());
            if let Some(value) = self.environment.text(&name) {
                variables.insert(name, value.to_owned());
            }
        }
        variables
    }

    /// Returns the part of the request that is stored in the run record. `tests` is TESTS plus the
    /// entries of `--test-list`.
    pub fn form(&self, tests: &[String]) -> RequestForm {
        let [given, selection, invocation] = self
            .result_affecting_values()
            .map(NonDefaultOptions::by_key);
        let mut test_target = self.test_target.settings_source_options();
        test_target.extend(given);
        RequestForm {
            subject: test_target,
            tests: tests.to_vec(),
            exclude: self.selection.exclude.clone(),
            filters: self.selection.filters.clone(),
            reruns: self.selection.rerun_failed.is_some(),
            selection,
            invocation,
        }
    }

    /// Returns the build, suite, selection and invocation options that were given on the command
    /// line.
    fn result_affecting_values(&self) -> [NonDefaultOptions; 3] {
        let typed = || self.origins.typed();
        let builds = typed().in_group::<BuildOptions>();
        [
            builds.and(typed().in_group::<SuiteOptions>()),
            typed().in_group::<SelectOptions>(),
            typed().in_group::<InvocationOptions>(),
        ]
    }

    /// Returns the options, other than the root, that determine the result of a given test.
    fn result_affecting_args(&self, here: Option<&Path>) -> Vec<OsString> {
        let mut args = self.source_args();
        for values in self.result_affecting_values() {
            args.extend(values.args(here));
        }
        args.extend(self.typed_among(&[SENT_VARIABLES], here));
        args
    }

    fn source_args(&self) -> Vec<OsString> {
        let sources = self.test_target.settings_source_options();
        sources
            .iter()
            .flat_map(|(key, value)| args_for_option(key, value, None))
            .collect()
    }

    /// Returns the options among `keys` that are on the command line.
    fn typed_among(&self, keys: &[&str], here: Option<&Path>) -> Vec<OsString> {
        let is_wanted = |option: &DeclaredOption| keys.contains(&option.key().as_str());
        self.origins.typed().only(is_wanted).args(here)
    }

    fn typed_program(&self) -> OsString {
        let typed = self.environment.argv.first();
        typed.cloned().unwrap_or_else(|| "runner".into())
    }

    /// Formats a command with the variables that affect results, and `more`.
    fn command(&self, more: &Variables, args: &[OsString]) -> String {
        let mut variables = self.result_affecting_variables();
        variables.extend(more.clone());
        let command = shell_words::command(OperatingSystem::HOST, &variables, &[], args);
        String::from_utf8_lossy_owned(command)
    }
}

/// Whether the TESTS arguments are short enough to repeat in a command.
fn can_be_pasted(tests: &[String]) -> bool {
    tests.iter().map(|test| test.len() + 1).sum::<usize>() <= MAX_TESTS_LEN
}

/// Returns TESTS as arguments that more options can follow, and therefore without `--`.
fn test_args(tests: &[String]) -> Vec<OsString> {
    let mut args = Vec::new();
    for test in tests {
        // A `./` prefix keeps a selector from being parsed as an option.
        let start = if test.starts_with('-') { "./" } else { "" };
        args.push(OsString::from(format!("{start}{test}")));
    }
    args
}

/// Returns `--rerun-failed` and TESTS, in an unambiguous order. Omits TESTS if they are too long.
fn rerun_args(tests: &[String]) -> Vec<OsString> {
    let mut args = test_args(if can_be_pasted(tests) { tests } else { &[] });
    let is_ambiguous = args.first().is_some_and(|first| looks_like_run(first));
    args.insert(
        if is_ambiguous { args.len() } else { 0 },
        "--rerun-failed".into(),
    );
    args
}

/// Whether an argument after `--rerun-failed` is treated as a run rather than as a TESTS argument.
pub fn looks_like_run(word: &OsStr) -> bool {
    let RunRef::File(path) = word.to_owned().into() else {
        return true;
    };
    let is_option = word.as_encoded_bytes().starts_with(b"-");
    let is_log = path
        .extension()
        .is_some_and(|end| end == "zip" || end == "ndjson" || end == "zst");
    is_log && !is_option
}

#[cfg(test)]
mod tests {
    use flotilla_options::{OptionGroup, all};

    use serde_json::json;

    use super::*;
    use crate::request::{CallerEnvironment, RunPolicy, TestSelection};

    fn with_tests(tests: Vec<String>) -> RunRequest {
        RunRequest {
            selection: TestSelection {
                tests,
                ..TestSelection::default()
            },
            ..RunRequest::default()
        }
    }

    /// Regression: after a failure under `--valgrind`, the command lacked that option, and passed.
    #[test]
    fn each_option_of_the_invocation_is_in_the_command_for_a_rerun() {
        for option in all(InvocationOptions::OPTIONS) {
            // Keys without an option come from runner.toml or a variable in the rerun too.
            if option.rule.key_only {
                continue;
            }
            let key = option.key();
            let values = [json!(true), json!(1), json!(["a"]), json!("skip")];
            let invocation = values
                .into_iter()
                .find_map(|value| serde_json::from_value(json!({ &key: value })).ok());
            let invocation: InvocationOptions = invocation.unwrap();
            let mut request = RunRequest::default();
            let typed = NonDefaultOptions::of(&invocation);
            request.origins.add(Origin::CommandLine, typed);
            let command = request.rerun_command().command;
            assert!(
                command.starts_with(&format!("runner --{key} ")),
                "{command}"
            );
        }
    }

    #[test]
    fn no_test_is_taken_for_a_run_or_an_option() {
        let rerun = with_tests(vec!["last".into(), "-x".into()]).rerun_command();
        assert_eq!(rerun.command, "runner last ./-x --rerun-failed");
    }

    /// Regression: the command for 3000 failures ended after 100 of them.
    #[test]
    fn the_limit_of_failures_is_that_of_the_settings_and_can_be_lifted() {
        let rerun = with_tests(vec!["s".into()]).rerun_command();
        assert_eq!(rerun.limit, NonZeroU64::new(100));
        assert_eq!(rerun.unlimited, "runner --max-fail 0 --rerun-failed s");
        let mut request = RunRequest::default();
        for (origin, limit) in [(Origin::ProjectFile, 7), (Origin::CommandLine, 1)] {
            let policy = RunPolicy {
                max_fail: Some(limit),
                ..RunPolicy::default()
            };
            request.origins.add(origin, NonDefaultOptions::of(&policy));
        }
        assert_eq!(request.rerun_command().limit, NonZeroU64::new(7));
    }

    /// Regression: after a run of 11 TESTS, the command ran everything that had ever failed.
    #[test]
    fn tests_are_repeated_unless_they_are_too_long_to_paste() {
        let tests = |count: usize| {
            (0..count)
                .map(|number| format!("s/{number}"))
                .collect::<Vec<_>>()
        };
        let few = with_tests(tests(30)).rerun_command();
        assert_eq!(
            few.command,
            format!("runner --rerun-failed {}", tests(30).join(" "))
        );
        assert!(few.is_exact);
        let many = with_tests(tests(MAX_TESTS_LEN)).rerun_command();
        assert_eq!(many.command, "runner --rerun-failed");
        assert!(!many.is_exact);
    }

    #[test]
    fn the_update_command_never_runs_more_tests_than_the_run() {
        let request = with_tests(vec!["s".into()]);
        let lists = ["known.txt".into()];
        let command = &request.update_commands(&lists)[0];
        assert!(command.ends_with(" s --write-expectations"), "{command}");

        let mut many = request.clone();
        many.selection.tests = vec!["s".into(); MAX_TESTS_LEN];
        let mut rerun = request.clone();
        rerun.selection.rerun_failed = Some(None);
        let mut shard = request;
        shard.selection.shard = flotilla_suites::Shard::new(1, 2);
        for request in [many, rerun, shard] {
            assert!(request.update_commands(&lists).is_empty());
        }
    }

    #[test]
    fn a_setting_from_the_environment_is_set_again_and_not_doubled() {
        let variables = [
            ("FLOTILLA_RUNNER__EXTRA_FLAGS", "--a"),
            ("FLOTILLA_RUNNER__JUNIT", "r.xml"),
        ];
        let request = RunRequest {
            invocation: InvocationOptions {
                extra_flags: vec!["--a".into()],
                ..InvocationOptions::default()
            },
            environment: CallerEnvironment {
                variables: variables
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
                ..CallerEnvironment::default()
            },
            ..RunRequest::default()
        };
        assert_eq!(
            request.rerun_command().command,
            "env FLOTILLA_RUNNER__EXTRA_FLAGS=--a runner --rerun-failed"
        );
    }
}
