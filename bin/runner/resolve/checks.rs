//! Checks for conflicts that clap cannot detect, because they may involve a settings file.

use std::ffi::OsString;

use flotilla_messages::with_bytes_shown;
use flotilla_os::PathExt;
use flotilla_os::files::is_planted;
use flotilla_plan::RunRequest;
use flotilla_suites::expectations::may_be_plain_list;

use super::error::ResolveError;
use super::groups::ResolveInputs;
use super::mode::CommandMode;

/// Validates a request, as far as possible without opening its tree.
pub fn check(given: &ResolveInputs<'_>, request: &RunRequest) -> Result<(), ResolveError> {
    let ResolveInputs { args, mode, .. } = *given;
    names_as_text("TESTS", &given.located.tests)?;
    names_as_text("--exclude", &args.exclude)?;
    check_not_planted(given, request)?;
    if *mode == CommandMode::Inquiry {
        return Ok(());
    }
    if given.settings.select.tests.iter().any(String::is_empty) {
        return Err(ResolveError::EmptyName("the setting `tests`"));
    }
    given.shard()?;
    if let Some(reason) = args
        .inert
        .refusal()
        .or_else(|| conflict(given, request).map(String::from))
    {
        return Err(ResolveError::Refused(reason));
    }
    let lists = request.test_target.suites.expectations.iter();
    let lists = Vec::from_iter(lists.filter(|list| may_be_plain_list(list)));
    if args.settings.write_expectations == Some(None)
        && let [first, .., last] = lists[..]
    {
        return Err(ResolveError::Refused(format!(
            "this run has several lists, so --write-expectations needs a file name\n\
             help: for a general change: --write-expectations {}\n\
             help: for this configuration only: --write-expectations {}",
            request.path_argument(first),
            request.path_argument(last)
        )));
    }
    if *mode == CommandMode::Verify {
        check_verifiable(request)?;
    }
    Ok(())
}

/// Checks the files that a run would pick up from a shared directory without their path being typed.
fn check_not_planted(given: &ResolveInputs<'_>, request: &RunRequest) -> Result<(), ResolveError> {
    let test_target = &request.test_target;
    let typed = &given.args.settings;
    let mut paths = test_target.suites.expectations.clone();
    paths.retain(|list| !given.settings.suites.expectations.contains(list));
    let typed_shell = typed.builds.shell.as_deref().unwrap_or_default();
    if !typed_shell.contains(std::path::is_separator) {
        // Without an engine, `{build}` is where suites find their programs.
        paths.push(
            test_target
                .engine()
                .unwrap_or_else(|| test_target.root.join("build")),
        );
    }
    for path in &paths {
        let entry = path
            .ancestors()
            .find(|part| part.parent() == Some(&test_target.root))
            .unwrap_or(path);
        let is_trusted = given.args.tree.root.is_some()
            && entry.with_real_parent().starts_with(&test_target.root);
        if !is_trusted && is_planted(entry) {
            return Err(ResolveError::Planted(entry.into()));
        }
    }
    Ok(())
}

/// Converts test names to strings. `option` identifies their source in errors.
///
/// # Errors
/// Fails if a name is empty or not UTF-8.
pub fn names_as_text(
    option: &'static str,
    names: &[OsString],
) -> Result<Vec<String>, ResolveError> {
    let mut texts = Vec::new();
    for name in names {
        match name.to_str() {
            Some("") => return Err(ResolveError::EmptyName(option)),
            Some(text) => texts.push(text.to_owned()),
            None => {
                return Err(ResolveError::NotText(
                    with_bytes_shown(name.as_encoded_bytes()).into_owned(),
                ));
            }
        }
    }
    Ok(texts)
}

/// Returns the error message if the options conflict.
fn conflict(given: &ResolveInputs<'_>, request: &RunRequest) -> Option<&'static str> {
    let ResolveInputs { args, mode, .. } = *given;
    let outputs = &request.outputs;
    if request
        .machines
        .env
        .iter()
        .any(|name| name.contains(['=', '*']))
    {
        // The value may be a secret.
        return Some(
            "--env and the key `env` take only names, without values or patterns\nhelp: to set a variable on all machines: NAME=VALUE runner --env NAME",
        );
    }
    if *mode == CommandMode::Watch
        && let Some(list) = &args.test_list
        && list.metadata().is_ok_and(|found| !found.is_file())
    {
        return Some("--watch rereads --test-list for each run, so it must be a regular file");
    }
    if matches!(mode, CommandMode::Watch | CommandMode::UntilFail) && request.machines.listens() {
        return Some(
            "--listen cannot be used with --watch or --until-fail: workers exit after the first run",
        );
    }
    if !mode.runs_tests() {
        return None;
    }
    if outputs.updates_expected && outputs.reports.write_expectations.is_some() {
        return Some(
            "--update cannot be used with --write-expectations, which would list the updated tests as failures\nhelp: run --update first",
        );
    }
    let baseline = request.policy.command.baseline.as_ref()?;
    if request.machines.local_jobs == Some(0) {
        return Some(
            "--baseline cannot be used with --local-jobs=0: the baseline runs unconfined, on this machine",
        );
    }
    if baseline.tolerates_failures
        && (outputs.updates_expected || outputs.reports.write_expectations.is_some())
    {
        return Some(
            "--baseline-ok cannot be used with --update or --write-expectations, which would miss the tolerated failures",
        );
    }
    None
}

/// Fails if the tests are selected in a way that the upstream runner does not support.
fn check_verifiable(request: &RunRequest) -> Result<(), ResolveError> {
    let selection = &request.selection;
    if !selection.exclude.is_empty() || !selection.options.exclude.is_empty() {
        return Err(ResolveError::NotVerifiable("--exclude"));
    }
    if !selection.filters.is_empty() {
        return Err(ResolveError::NotVerifiable("--filter"));
    }
    if selection.rerun_failed.is_some() {
        return Err(ResolveError::NotVerifiable("--rerun-failed"));
    }
    Ok(())
}
