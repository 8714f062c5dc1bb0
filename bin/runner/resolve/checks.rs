//! The contradictions that clap cannot see, because a file of settings may be part of them.

use std::ffi::OsString;

use flotilla_messages::with_bytes_shown;
use flotilla_run::Request;

use super::error::ResolveError;
use super::groups::Given;
use super::locate::check_visible;
use super::mode::Mode;

/// Checks that a request can be followed, as far as that is known without its tree.
pub fn check(given: &Given<'_>, request: &Request) -> Result<(), ResolveError> {
    let Given { args, mode, .. } = *given;
    names_as_text("TESTS", &given.located.tests)?;
    names_as_text("--exclude", &args.exclude)?;
    if *mode == Mode::Inquiry {
        return Ok(());
    }
    let host = request.subject.suites.host.as_ref();
    let host_file = host.map(|host| request.subject.root.join(host));
    check_visible(
        request.named_paths().into_iter().chain(host_file),
        given.environment,
    )?;
    given.shard()?;
    if let Some(reason) = args
        .inert
        .refusal()
        .or_else(|| conflict(given, request).map(String::from))
    {
        return Err(ResolveError::Refused(reason));
    }
    if *mode == Mode::Verify {
        check_verifiable(request)?;
    }
    Ok(())
}

/// Returns names of tests as text. `option` says where they stand.
///
/// # Errors
/// One is empty, or not UTF-8.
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

/// Returns why options cannot be used together, if they cannot.
fn conflict(given: &Given<'_>, request: &Request) -> Option<&'static str> {
    let Given { args, mode, .. } = *given;
    let outputs = &request.outputs;
    if args.shuffle.is_some() && (args.settings.no_sorting || args.settings.order.is_some()) {
        return Some("--shuffle cannot be used with --order or --no-sorting");
    }
    if *mode == Mode::Watch
        && let Some(list) = &args.test_list
        && list.metadata().is_ok_and(|found| !found.is_file())
    {
        return Some(
            "--watch reads the list of --test-list for each run, so that must be a regular file",
        );
    }
    if matches!(mode, Mode::Watch | Mode::UntilFail) && request.machines.listens() {
        return Some(
            "--listen cannot be used with --watch or --until-fail: workers end with the first run",
        );
    }
    if !mode.runs_tests() {
        return None;
    }
    if outputs.updates_expected && outputs.reports.write_expectations.is_some() {
        return Some(
            "--update cannot be used with --write-expectations, which would list the updated tests as failures; run --update first",
        );
    }
    let baseline = request.policy.baseline.as_ref()?;
    if request.machines.local_jobs == Some(0) {
        return Some(
            "--baseline cannot be used with --local-jobs=0: the baseline runs unconfined, on this machine",
        );
    }
    if baseline.tolerates_failures
        && (outputs.updates_expected || outputs.reports.write_expectations.is_some())
    {
        return Some(
            "--baseline-ok cannot be used with --update or --write-expectations, which would miss the excused failures",
        );
    }
    None
}

/// Fails if tests are chosen in a way that the tree's own runner does not know.
fn check_verifiable(request: &Request) -> Result<(), ResolveError> {
    let selection = &request.selection;
    if !selection.exclude.is_empty() {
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
