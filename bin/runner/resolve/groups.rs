//! Builds each part of a request from the options and the merged settings.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use flotilla_options::{Origin, Origins, key, variable_name};
use flotilla_plan::request::{
    ActionCacheMode, BaselinePolicy, CallerEnvironment, CommandLinePolicy, ConfiguredTests,
    CutOffPolicy, InvocationOptions, LaunchTable, MachineOptions, OutputOptions, RemoteTable,
    ReportOptions, RunPolicy, RunRequest, TestSelection, TestTarget,
};
use flotilla_report::{GithubEnvironment, ProgressStyle};
use flotilla_suites::expectations::{KNOWN_FAILURES, may_be_plain_list};
use flotilla_suites::{
    FlakyTestPolicy, GoogleTestSuite, NodeOptions, RepeatSettings, SelectOptions, Shard,
    SuiteOptions, TEST262, TreeLayout, V8Options, WPT, destination,
};

use super::error::ResolveError;
use super::locate::LocatedCheckout;
use super::mode::CommandMode;
use crate::runner::args::settings::Settings;
use crate::runner::args::{Args, SUBCOMMANDS};
use crate::runner::config::ConfigFile;

/// Everything that a request is built from.
#[derive(Clone, Copy)]
pub struct ResolveInputs<'a> {
    pub args: &'a Args,
    /// The merged settings. `args` only contains those from the command line.
    pub settings: &'a Settings,
    pub origins: &'a Origins,
    /// The settings files, lowest precedence first.
    pub files: &'a [ConfigFile],
    /// Whether `--no-config` was given, and the `inputs` exclusions in the project's `runner.toml`
    /// were unreadable.
    pub has_unreadable_exclusions: bool,
    pub located: &'a LocatedCheckout,
    pub mode: &'a CommandMode,
    pub environment: &'a CallerEnvironment,
}

impl ResolveInputs<'_> {
    /// Builds the request. This cannot fail, so that even a rejected command line has a request.
    pub fn request(&self) -> RunRequest {
        let test_root = self.settings.suites.test_root.as_deref();
        let layout = TreeLayout::at(&self.located.root, test_root);
        RunRequest {
            test_target: self.test_target(layout),
            selection: self.selection(),
            invocation: self.invocation(layout),
            policy: self.policy(),
            machines: self.machines(layout),
            outputs: self.outputs(),
            origins: self.origins.clone(),
            environment: self.environment.clone(),
        }
    }

    fn test_target(&self, layout: TreeLayout) -> TestTarget {
        let Self {
            args,
            settings,
            located,
            ..
        } = *self;
        TestTarget {
            root: located.root.clone(),
            layout,
            is_root_named: located.is_named,
            no_config: args.tree.no_config,
            has_unreadable_exclusions: self.has_unreadable_exclusions,
            profile: self.profile(),
            builds: settings.builds.clone(),
            suites: self.suites(),
        }
    }

    /// Returns the options for suites. The run also reads known-failures.txt if that exists.
    fn suites(&self) -> SuiteOptions {
        let mut suites = self.settings.suites.clone();
        let list = self.located.root.join(KNOWN_FAILURES);
        let identity = |path: &PathBuf| destination(&self.located.root.join(path));
        // `test262-commit` pins the configured test262 checkout, so ignore it if the command line
        // selects a checkout.
        let checkouts = self.origins.values(key!(SuiteOptions.test262));
        let configured = checkouts
            .filter(|checkout| checkout.origin < Origin::CommandLine)
            .last()
            .and_then(|checkout| Some(identity(&checkout.value.as_str()?.into())));
        if self.args.settings.suites.test262.is_some()
            || configured != suites.test262.as_ref().map(identity)
        {
            suites.test262_commit = None;
        }
        let mut named = BTreeSet::new();
        suites
            .expectations
            .retain(|path| named.insert(identity(path)));
        let is_named = named.contains(&identity(&list));
        if !is_named && !self.args.tree.no_config && list.is_file() {
            // The list overrides imported ones, and a platform's list overrides it in turn.
            let lists = &mut suites.expectations;
            let first_plain = lists.iter().position(|list| may_be_plain_list(list));
            lists.insert(first_plain.unwrap_or(lists.len()), list);
        }
        suites
    }

    /// Returns the name of the selected profile.
    pub fn profile(&self) -> Option<String> {
        let tree = &self.args.tree;
        if tree.profile.is_some() || tree.no_config {
            return tree.profile.clone();
        }
        self.environment
            .text(crate::runner::config::PROFILE_VARIABLE)
            .map(String::from)
    }

    fn selection(&self) -> TestSelection {
        let Self { args, settings, .. } = *self;
        let tests = lossy(&self.located.tests);
        let has_subcommand = tests
            .iter()
            .any(|test| SUBCOMMANDS.contains(&test.as_str()));
        TestSelection {
            // No substring matching for a test list, or for a misplaced subcommand.
            allows_substring: args.test_list.is_none()
                && *self.mode != CommandMode::Verify
                && !has_subcommand,
            tests,
            configured: configured_tests(self),
            subcommands: [&SUBCOMMANDS[..], &["--watch", "--update"]].concat(),
            test_list: args.test_list.clone(),
            exclude: lossy(&args.exclude),
            filters: args.filter.clone(),
            shard: self.shard().unwrap_or_default(),
            rerun_failed: args.control.rerun_failed.clone(),
            options: settings.select.clone(),
            snapshot: None,
        }
    }

    /// Returns the shard to run. GoogleTest's variables, which sharded bots set, override the
    /// options, as in V8.
    ///
    /// # Errors
    /// There is no such shard.
    pub fn shard(&self) -> Result<Option<Shard>, ResolveError> {
        if let Some(shard) = self.shard_of_environment()? {
            return Ok(Some(shard));
        }
        let args = self.args;
        let (Some(run), Some(count)) = (args.shard_run, args.shard_count) else {
            return Ok(args.shard.or(args.node_shard));
        };
        let from = "--shard-run, from 1, and --shard-count";
        let invalid = ResolveError::Shard {
            run: run.to_string(),
            count: count.to_string(),
            from,
        };
        Shard::new(run, count).map(Some).ok_or(invalid)
    }

    /// Returns the shard specified by GoogleTest's environment variables.
    ///
    /// # Errors
    /// There is no such shard.
    pub fn shard_of_environment(&self) -> Result<Option<Shard>, ResolveError> {
        let [Some(count), Some(index)] =
            ["GTEST_TOTAL_SHARDS", "GTEST_SHARD_INDEX"].map(|name| self.environment.variable(name))
        else {
            return Ok(None);
        };
        let (count, index) = (count.to_string_lossy(), index.to_string_lossy());
        if let (Ok(count), Ok(index)) = (count.parse(), index.parse::<u32>())
            && let Some(shard) = Shard::new(index.saturating_add(1), count)
        {
            return Ok(Some(shard));
        }
        let from = "GTEST_SHARD_INDEX, from 0, and GTEST_TOTAL_SHARDS";
        Err(ResolveError::Shard {
            run: index.into(),
            count: count.into(),
            from,
        })
    }

    fn invocation(&self, layout: TreeLayout) -> InvocationOptions {
        let mut invocation = self.settings.invocation.clone();
        // Options for another layout must not reach a suite or the history. The plan reports any
        // that were passed explicitly.
        if layout != TreeLayout::V8 {
            invocation.v8 = V8Options::default();
        }
        if layout == TreeLayout::Node {
            invocation.node.check_deopts |=
                self.settings.console.progress == Some(ProgressStyle::Deopts);
            if invocation.temp_dir.is_none() {
                let dir = self.environment.variable("NODE_TEST_DIR");
                invocation.temp_dir = dir.and_then(|dir| std::path::absolute(dir).ok());
            }
        } else {
            invocation.node = NodeOptions::default();
        }
        // Disable `--warm`, because only a cold result clears a failure in the history.
        if self.args.control.rerun_failed.is_some() {
            invocation.test262.warm = None;
            invocation.test262.warm_check = None;
        }
        // In V8's runner, 0 requests a new seed.
        invocation.random_seed.take_if(|seed| *seed == 0);
        invocation
    }

    fn policy(&self) -> RunPolicy {
        let Self {
            args,
            settings,
            mode,
            ..
        } = *self;
        let control = &args.control;
        let baseline = control.baseline.clone().map(|path| BaselinePolicy {
            path,
            tolerates_failures: control.baseline_ok,
        });
        let command = CommandLinePolicy {
            repeats: self.repeats(),
            hunts_flaky_tests: self.runs_tests_again(),
            shuffle: args.shuffle,
            changes: control.changes.clone(),
            baseline,
            ..CommandLinePolicy::default()
        };
        let mut policy = RunPolicy {
            max_fail: self.max_fail(),
            command,
            ..settings.policy.clone()
        };
        if self.expectations_to_write().is_some() {
            // Without its retries, a flaky test would be recorded as a failure.
            policy.rerun_failures_max.get_or_insert(u64::MAX);
        }
        let asks_for_retries =
            args.settings.invocation.node.flaky_tests == Some(FlakyTestPolicy::KeepRetrying);
        if policy.command.hunts_flaky_tests && !asks_for_retries {
            // Configured retries would hide the failures that the user is looking for.
            policy.retries = args.settings.policy.retries.or(Some(0));
        }
        match mode {
            // The total timeout is the normal way for --until-fail to finish, but only once every
            // test has run.
            CommandMode::UntilFail => policy.command.cut_off = CutOffPolicy::Fails,
            // A changed engine starts a new run instead.
            CommandMode::Watch => policy.changing_inputs = None,
            _ => {}
        }
        policy
    }

    /// Returns how many times each test runs. A given seed is used for all runs (V8 13.8
    /// testproc/seed.py), so that a flaky test can be bisected with a fixed seed.
    fn repeats(&self) -> RepeatSettings {
        let special = &self.args.special;
        if let Some(count) = special.stress.filter(|count| count.get() > 1) {
            return RepeatSettings::Same(count);
        }
        let has_seed = self
            .settings
            .invocation
            .random_seed
            .is_some_and(|seed| seed != 0);
        match special.random_seed_stress_count.map(NonZeroU32::new) {
            None | Some(Some(NonZeroU32::MIN)) => RepeatSettings::Once,
            Some(None) if has_seed => RepeatSettings::EndlessSame,
            Some(None) => RepeatSettings::Endless,
            Some(Some(count)) if has_seed => RepeatSettings::Same(count),
            Some(Some(count)) => RepeatSettings::Seeds(count),
        }
    }

    /// Whether passing tests are run repeatedly.
    fn runs_tests_again(&self) -> bool {
        self.repeats().is_several() || *self.mode == CommandMode::UntilFail
    }

    fn max_fail(&self) -> Option<u64> {
        let Self { args, settings, .. } = *self;
        let is_stress = args.special.stress.is_some_and(|count| count.get() > 1);
        if settings.policy.max_fail.is_some() {
            settings.policy.max_fail
        } else if is_stress
            || args.special.updates_expected()
            || self.expectations_to_write().is_some()
        {
            // Failures are being counted or recorded, so none should stop the run.
            Some(0)
        } else if *self.mode == CommandMode::UntilFail {
            Some(1)
        } else {
            None
        }
    }

    fn machines(&self, layout: TreeLayout) -> MachineOptions {
        let mut machines = MachineOptions {
            executors: self.args.executors.clone(),
            launch: self.launch(),
            remote: self.remote(),
            ..self.settings.machines.clone()
        };
        if layout == TreeLayout::Node && machines.jobs.unwrap_or(0) == 0 {
            let jobs = self.environment.text("JOBS");
            machines.jobs = jobs.and_then(|jobs| jobs.parse().ok());
        }
        // An option that specifies a machine overrides `network = false`.
        if self.args.executors.specifies_machines() {
            machines.no_network = false;
        }
        let local_jobs_key = key!(MachineOptions.local_jobs);
        let overrides_local_jobs = |key| self.origins.of(key) > self.origins.of(local_jobs_key);
        if let Some(jobs @ 1..) = self.settings.machines.jobs
            && overrides_local_jobs(key!(MachineOptions.jobs))
        {
            machines.local_jobs = machines.local_jobs.map(|configured| configured.min(jobs));
        }
        // Otherwise no machine would be left.
        let network_keys = [
            key!(MachineOptions.network),
            key!(MachineOptions.no_network),
        ];
        if machines.no_network && network_keys.into_iter().any(overrides_local_jobs)
            || self.args.special.updates_expected() && !self.origins.is_typed(local_jobs_key)
        {
            machines.local_jobs = machines.local_jobs.filter(|configured| *configured > 0);
        }
        // Record that the cache is off as an option, so that the printed command for rerunning a
        // rare failure bypasses it too.
        if self.runs_tests_again() && machines.remote.url.is_some() {
            machines.executors.remote_cache = machines.remote.cache;
        }
        // Only local tests can stream their output, so `--no-capture` overrides all settings that
        // enable peers.
        if self.settings.console.no_capture {
            machines.local_jobs = None;
            machines.no_network = true;
            machines.peer.clear();
        }
        machines.network &= !machines.no_network;
        machines
    }

    /// Returns the `[launch]` table with command-line overrides applied. sbatch arguments are
    /// appended.
    fn launch(&self) -> LaunchTable {
        let given = &self.args.executors;
        let mut launch = self.settings.launch.clone().unwrap_or_default();
        if !given.ssh.is_empty() {
            launch.ssh.hosts.clone_from(&given.ssh);
        }
        if !given.launch.is_empty() {
            launch.commands.clone_from(&given.launch);
        }
        let slurm = &mut launch.slurm;
        slurm.pilots = given.slurm.unwrap_or(slurm.pilots);
        slurm.args.extend(
            given
                .slurm_args
                .iter()
                .flat_map(|words| words.value.0.clone()),
        );
        slurm.listen = given.slurm_listen.clone().or(slurm.listen.take());
        let join = &mut launch.join;
        join.listen = given.listen.clone().or(join.listen.take());
        join.id = given.join_id.clone().or(join.id.take());
        if let Some(file) = &given.join_secret_file {
            // Paths in the table are relative to the root, but this one is relative to the current
            // directory.
            join.secret_file = Some(std::path::absolute(file).unwrap_or_else(|_| file.clone()));
        }
        launch
    }

    /// Returns the `[remote]` table with command-line overrides applied.
    fn remote(&self) -> RemoteTable {
        let given = &self.args.executors;
        let mut remote = self.settings.remote.clone().unwrap_or_default();
        if let Some(url) = &given.remote {
            // Credentials that were written for one server must not reach another.
            if remote
                .url
                .as_ref()
                .is_some_and(|configured| !configured.value.is_same_server(&url.value))
            {
                remote = RemoteTable::default();
            }
            remote.url = Some(url.clone());
        }
        remote.cache = given.remote_cache.or(remote.cache);
        if self.runs_tests_again() {
            // These tests must actually run again, even if the action cache has a result.
            remote.cache = Some(ActionCacheMode::Off);
        }
        remote
    }

    fn outputs(&self) -> OutputOptions {
        let Self { args, settings, .. } = *self;
        let control = &args.control;
        let mut github = github_step(
            self.environment,
            settings.no_github,
            settings.console.progress,
            &self.located.root,
        );
        if *self.mode == CommandMode::UntilFail
            && let Some(step) = &mut github
        {
            // Write no job summary: each round would add one, and there may be thousands.
            step.summary = None;
        }
        OutputOptions {
            console: Some(settings.console.clone()),
            reports: ReportOptions {
                write_expectations: self.expectations_to_write(),
                ..settings.reports.clone()
            },
            live: settings.live.clone(),
            opens_html: control.open,
            updates_expected: args.special.updates_expected(),
            fails_despite_update: args.special.regenerate_expected_files,
            github,
            history: !settings.policy.no_history,
            record: !settings.policy.no_history,
            replaced_record: None,
            keeps_reports: false,
        }
    }

    /// Returns the file of `--write-expectations`. By default, that is the only plain list that the
    /// run reads.
    fn expectations_to_write(&self) -> Option<PathBuf> {
        if self.args.settings.write_expectations != Some(None) {
            return self.settings.write_expectations.clone().flatten();
        }
        let suites = self.suites();
        let mut lists = suites.expectations.iter().map(PathBuf::as_path);
        let plain_list = lists.rfind(|list| may_be_plain_list(list));
        let list = self
            .located
            .root
            .join(plain_list.unwrap_or(KNOWN_FAILURES.as_ref()));
        let here = self.environment.here.as_deref().unwrap_or(Path::new(""));
        Some(list.trim_prefix(here).to_owned())
    }
}

/// Returns the words of the key `tests`, followed by the suites that the command line adds. Returns
/// nothing if the default suites apply.
fn configured_tests(given: &ResolveInputs<'_>) -> Vec<ConfiguredTests> {
    let words = &given.settings.select.tests;
    // Commands such as `why` and `history` are about earlier runs, whatever those have selected.
    if words.is_empty() || *given.mode == CommandMode::Inquiry {
        return Vec::new();
    }
    let locations = locations_of_tests(given);
    let mut configured = Vec::new();
    for (index, word) in words.iter().enumerate() {
        // One string may hold several words.
        let location = locations.get(index).or(locations.last());
        configured.push(ConfiguredTests {
            word: word.clone(),
            location: location.cloned().unwrap_or_default(),
        });
    }

    let typed = &given.args.settings.suites;
    let mut added = Vec::new();
    added.extend(typed.test262.as_ref().map(|_| TEST262.to_owned()));
    added.extend(typed.wpt.as_ref().map(|_| WPT.to_owned()));
    for binary in &typed.gtest {
        added.push(GoogleTestSuite::new(&given.located.root, binary).name);
    }
    added.retain(|suite| !words.contains(suite));
    configured.extend(added.into_iter().map(|word| ConfiguredTests {
        word,
        location: "the command line".into(),
    }));
    configured
}

/// Returns where each element of the key `tests` is set.
fn locations_of_tests(given: &ResolveInputs<'_>) -> Vec<String> {
    let key = key!(SelectOptions.tests);
    let profile = match given.origins.of(key) {
        Origin::Environment => return vec![variable_name(&key.to_string())],
        Origin::Profile => given.profile(),
        _ => None,
    };
    for file in given.files.iter().rev() {
        if let Some(lines) = file.lines_of(profile.as_deref(), &key.to_string()) {
            let here = given.environment.here.clone().unwrap_or_default();
            let path = file.path.trim_prefix(here).display();
            return lines.iter().map(|line| format!("{path}:{line}")).collect();
        }
    }
    Vec::new()
}

/// Returns the GitHub Actions step, if the process runs in a job there or `-p actions` was passed.
pub fn github_step(
    environment: &CallerEnvironment,
    no_github: bool,
    progress: Option<ProgressStyle>,
    root: &Path,
) -> Option<GithubEnvironment> {
    if !no_github && environment.text("GITHUB_ACTIONS") == Some("true") {
        let [summary, workspace] = ["GITHUB_STEP_SUMMARY", "GITHUB_WORKSPACE"].map(|name| {
            environment
                .variable(name)
                .filter(|path| !path.is_empty())
                .map(PathBuf::from)
        });
        return Some(GithubEnvironment { summary, workspace });
    }
    if progress != Some(ProgressStyle::Actions) {
        return None;
    }
    Some(GithubEnvironment {
        summary: None,
        workspace: Some(root.into()),
    })
}

/// Converts test names lossily. A request with a name that is not UTF-8 is rejected later.
fn lossy(names: &[OsString]) -> Vec<String> {
    names
        .iter()
        .map(|name| name.to_string_lossy().into_owned())
        .collect()
}
