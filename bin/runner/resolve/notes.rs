//! Notes for the user about the settings, and about options that do not have the effect one might
//! expect.

use clap::ValueEnum;
use flotilla_options::key;
use flotilla_plan::RunRequest;
use flotilla_plan::request::MachineOptions;
use flotilla_plan::tree::omitted::how_to_fetch_data;
use flotilla_suites::SETTINGS_FILE;

use super::groups::ResolveInputs;
use crate::runner::config::RunnerConfig;

/// Returns the notes about settings files and environment variables.
pub fn of_settings(config: &RunnerConfig, given: &ResolveInputs<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    let (tree, root) = (&given.args.tree, &given.located.root);
    if tree.root.is_some()
        && !tree.no_config
        && let Some(here) = given.environment.here.as_ref().filter(|here| *here != root)
        && here.join(SETTINGS_FILE).exists()
    {
        notes.push(format!(
            "{} is not used, since the root is {}",
            here.join(SETTINGS_FILE).display(),
            root.display()
        ));
    }
    notes.extend(
        config
            .warnings
            .iter()
            .map(|warning| format!("warning: {warning}")),
    );
    notes
}

/// Returns the notes about the run's options.
pub fn of_options(given: &ResolveInputs<'_>, request: &RunRequest) -> Vec<String> {
    let args = given.args;
    let mut notes = of_executors(given, request);
    let origins = &request.origins;
    let needs_executors = origins
        .of(key!(MachineOptions.launch))
        .max(origins.of(key!(MachineOptions.remote)))
        > origins.of(key!(MachineOptions.network))
        || request.machines.local_jobs == Some(0);
    if needs_executors
        && request.machines.no_network
        && !origins.is_typed(key!(MachineOptions.no_network))
    {
        notes.push("warning: `network = false` also disables [launch] and [remote]; to use them, pass --network".into());
    }
    notes.extend(of_progress_style(given));
    notes.extend(args.inert.notes());
    if let Ok(Some(shard)) = given.shard_of_environment()
        && let (index, count @ 2..) = shard.id_and_count()
    {
        notes.push(format!(
            "only shard {} of {count}, due to GTEST_SHARD_INDEX and GTEST_TOTAL_SHARDS",
            index + 1
        ));
    }
    let cold_option = match &args.control {
        control if control.rerun_failed.is_some() => Some("--rerun-failed"),
        control if control.until_fail => Some("--until-fail"),
        _ => request
            .policy
            .command
            .hunts_flaky_tests
            .then_some("--stress"),
    };
    if let Some(option) = cold_option
        && args.settings.invocation.test262.warm.is_some()
    {
        notes.push(format!(
            "--warm has no effect with {option}: each test runs in its own process"
        ));
    }
    if args.download_data || args.download_data_only {
        notes.extend(how_to_fetch_data(&request.root(), &request.test_target));
    }
    notes
}

/// Points out `-p NAME` if the project has a profile of that name, since other tools select one so.
fn of_progress_style(given: &ResolveInputs<'_>) -> Option<String> {
    let style = given.args.settings.console.progress?.to_possible_value()?;
    let mut names = style.get_name_and_aliases();
    let has_profile = |name: &str| {
        given
            .files
            .iter()
            .any(|file| file.profiles.contains_key(name))
    };
    let name = names.find(|name| has_profile(name))?;
    let mut argv = given.environment.argv.iter();
    let is_spelled_out = argv.any(|arg| arg.as_encoded_bytes().starts_with(b"--progress"));
    (!is_spelled_out && given.profile().is_none()).then(|| {
        format!("warning: -p {name} means --progress {name}; did you mean --profile {name}?")
    })
}

fn of_executors(given: &ResolveInputs<'_>, request: &RunRequest) -> Vec<String> {
    let typed = &given.args.executors;
    let machines = &request.machines;
    let mut notes = Vec::new();
    if machines.launch.slurm.pilots == 0 {
        if !typed.slurm_args.is_empty() {
            notes.push("warning: --slurm-args has no effect without --slurm".into());
        }
        if typed.slurm_listen.is_some() {
            notes.push("warning: --slurm-listen has no effect without --slurm".into());
        }
    }
    let configures_join = typed.join_id.is_some() || typed.join_secret_file.is_some();
    if machines.launch.join.listen.is_none() && configures_join {
        notes.push(
            "warning: --join-id and --join-secret-file have no effect without --listen".into(),
        );
    }
    if machines.remote.url.is_none() && typed.remote_cache.is_some() {
        notes.push("warning: --remote-cache has no effect without --remote".into());
    }
    notes
}
