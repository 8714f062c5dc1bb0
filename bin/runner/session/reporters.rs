//! Creates the reporters of a run.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_actors::TypedKeys;
use flotilla_messages::{Cases, Reporter};
use flotilla_os::ReadRoot;
use flotilla_os::interrupts::Interrupts;
use flotilla_report::terminal::{can_redraw, has_keys};
use flotilla_report::{
    Bar, CUTOFF, Commands, Compact, Completion, Conformance, Console, Context, Dots, Ending,
    Expectations, Explain, Flakiness, Github, GithubStep, Header, Json, Junit, Keep, OldList,
    Plain, Regenerate, Repeats, ReportError, ReportFile, ReportFiles, Reported, Rerun, Schedule,
    Scorer, ShownOutput, Stream, SystemMemory, Tap, Times, Verbose, WithoutOutput,
};
use flotilla_suites::{Products, Repeats as Repeating, Scoring, proposed};

use crate::runner::cli::modes::{Control, Special};
use crate::runner::config::settings::{Progress, Settings, ShowOutput};

/// The number of failures that are shown in full on a terminal, unless --show-output is given.
const MAX_ON_TERMINAL: usize = 30;

/// Standard output, in colour if the settings and the terminal allow it.
pub fn console(settings: &Settings) -> Console {
    Console::new(settings.color.unwrap_or_default())
}

/// Standard output for the chosen style of progress.
fn console_of_style(settings: &Settings) -> Console {
    match settings.progress {
        Some(Progress::Mono | Progress::Tap) => Console::monochrome(),
        Some(Progress::Color) => Console::colored(settings.color.unwrap_or_default()),
        _ => console(settings),
    }
}

/// The reporter of the first lines, if they are shown.
pub fn of_header(settings: &Settings, shown: bool) -> Vec<Box<dyn Reporter>> {
    // TAP begins with its version.
    if shown && settings.progress != Some(Progress::Tap) {
        vec![Box::new(Header::new(console(settings), settings.quiet))]
    } else {
        Vec::new()
    }
}

/// The reporters of repeated runs and of `--regenerate-expected-files`.
pub fn of_special_runs(
    settings: &Settings,
    special: &Special,
    repeats: Repeating,
    context: &Context,
    files: &ReportFiles,
) -> Vec<Box<dyn Reporter>> {
    let mut reporters: Vec<Box<dyn Reporter>> = Vec::new();
    if repeats.is_several() {
        reporters.push(Box::new(Repeats::new(console(settings), repeats)));
    }
    if special.regenerate_expected_files {
        reporters.push(Box::new(Regenerate::new(
            console(settings),
            context.clone(),
            settings.test_root.clone(),
            files,
        )));
    }
    reporters
}

/// The logs that V8's own runner has since 12.0: those named by options and, with `by_default`, the others as well,
/// beside the JSON results.
///
/// # Errors
/// [`ReportError`] if a log cannot be written.
pub fn of_logs(
    settings: &Settings,
    control: &Control,
    by_default: bool,
    files: &mut ReportFiles,
) -> Result<Vec<Box<dyn Reporter>>, ReportError> {
    let beside = |name: &str| {
        let results = settings.json_test_results.as_ref().filter(|_| by_default)?;
        // No log is written beside a special file such as /dev/stdout.
        let is_special = results.metadata().is_ok_and(|meta| !meta.is_file());
        let log = results.with_file_name(name);
        // The user has not named this file, so a link in its place may have come with the tree.
        if log.is_symlink() {
            notice!(
                "runner: warning: {} is not written: it is a symbolic link",
                log.display()
            );
            return None;
        }
        (!is_special).then_some(log)
    };
    let mut reporters: Vec<Box<dyn Reporter>> = Vec::new();
    if let Some(path) = control
        .log_test_schedule
        .clone()
        .or_else(|| beside("test_schedule.log"))
    {
        reporters.push(Box::new(Schedule::new(files.log(&path, false)?)));
    }
    // V8 does not write this log if psutil is not installed.
    let memory = control.log_system_memory.clone();
    if let Some(path) =
        memory.or_else(|| beside("memory_stats.log").filter(|_| SystemMemory::is_known()))
    {
        let started = SystemMemory::start(files.log(&path, false)?);
        reporters.push(Box::new(
            started.map_err(|source| ReportError::new(&path, source))?,
        ));
    }
    Ok(reporters)
}

/// The reporter that counts passed tests by their labels, if they have any.
///
/// # Errors
/// [`ReportError`] if the file of `--conformance` cannot be written.
pub fn of_test262(
    settings: &Settings,
    tree: &Arc<Products>,
    root: &ReadRoot,
    file: Option<&Path>,
    files: &mut ReportFiles,
) -> Result<Option<Box<dyn Reporter>>, ReportError> {
    let Some(scoring) = tree.scoring() else {
        return Ok(None);
    };
    let file = file
        .map(|path| files.file(path).inspect(ReportFile::discard_old))
        .transpose()?;
    let tree = Arc::clone(tree);
    let lookup = Box::new(move |id| tree.labels(id));
    let scorer = match scoring {
        Scoring::ByModule => Scorer::by_module(lookup),
        Scoring::ByFeature => Scorer::new(lookup, proposed_features(root)),
    };
    Ok(Some(Box::new(Conformance::new(
        console(settings),
        file,
        scorer,
    ))))
}

/// The features that are only proposed, in the checkout of test262 at `root`.
pub fn proposed_features(root: &ReadRoot) -> Vec<String> {
    // Without this file, all unknown features count as newer ones.
    let features = root.text("features.txt").unwrap_or_default();
    proposed(&features)
}

/// Whether a bar shows the progress: on a terminal where it can be drawn, unless another style was chosen. With
/// --explain, --verbose and --no-capture, there are lines for each test, which would interrupt a bar.
fn shows_bar(settings: &Settings, special: &Special, verbose: bool) -> bool {
    let wanted = settings
        .progress
        .map_or(!settings.explain && !verbose, |progress| {
            progress == Progress::Bar
        });
    wanted && !special.no_capture && can_redraw()
}

/// What happens with keys that are typed during the run.
pub fn keys(settings: &Settings, special: &Special, verbose: bool) -> TypedKeys {
    if settings.no_input_handler {
        TypedKeys::Left
    } else if has_keys() {
        TypedKeys::Read
    } else if shows_bar(settings, special, verbose) {
        TypedKeys::Hidden
    } else {
        TypedKeys::Left
    }
}

/// The reporters that show the run during it.
pub fn of_console(
    settings: &Settings,
    special: &Special,
    verbose: bool,
    context: &Context,
    cases: Arc<dyn Cases>,
) -> Vec<Box<dyn Reporter>> {
    let console = || console(settings);
    let mut reporters: Vec<Box<dyn Reporter>> = Vec::new();
    if settings.explain {
        reporters.push(Box::new(Explain::new(console(), Arc::clone(&cases))));
    }
    if verbose {
        reporters.push(Box::new(Commands::new(console(), context.clone(), cases)));
    }
    let context = || context.clone();
    let default = if special.no_capture {
        Progress::Verbose
    } else {
        Progress::Plain
    };
    let out = console_of_style(settings);
    let style: Box<dyn Reporter> = match settings.progress.unwrap_or(default) {
        _ if shows_bar(settings, special, verbose) => Box::new(Bar::new(out, context())),
        Progress::Bar | Progress::Plain | Progress::Deopts => Box::new(Plain::new(out, context())),
        Progress::None => Box::new(Plain::new(out, context()).without_progress()),
        Progress::Mono | Progress::Color => Box::new(Compact::new(out, context())),
        Progress::Tap => Box::new(Tap::new(out)),
        Progress::Dots | Progress::Actions => Box::new(Dots::new(out, context())),
        Progress::Verbose => Box::new(Verbose::new(out, context(), false)),
        Progress::Ci => Box::new(Verbose::new(out, context(), true)),
        Progress::Stream => Box::new(Stream::new(out, settings.show_output.map(|_| context()))),
    };
    reporters.push(if special.no_capture {
        Box::new(WithoutOutput(style))
    } else {
        style
    });
    if settings.time {
        let cutoff = settings.slow_tests_cutoff.unwrap_or(CUTOFF);
        reporters.push(Box::new(Times::new(console(), context(), cutoff)));
    }
    reporters
}

/// The reporter of `--keep-compiled`.
///
/// # Errors
/// [`ReportError`] if its directory cannot be created.
pub fn of_kept(
    settings: &Settings,
    context: &Context,
) -> Result<Option<Box<dyn Reporter>>, ReportError> {
    let Some(dir) = &context.kept else {
        return Ok(None);
    };
    Ok(Some(Box::new(Keep::new(
        console(settings),
        context.clone(),
        dir.clone(),
    )?)))
}

/// Whose output is shown, and how many failures in full.
pub fn shown(settings: &Settings, repeats: Repeating) -> (ShownOutput, Reported) {
    let shown = settings.show_output.unwrap_or(ShowOutput::Failed);
    let limited = settings.show_output.is_none() && io::stdout().is_terminal();
    let most = if limited { MAX_ON_TERMINAL } else { usize::MAX };
    (
        ShownOutput {
            failed: shown.of_failed(),
            passed: shown.of_passed(),
        },
        Reported::new(repeats.is_several(), most),
    )
}

/// The reporter for GitHub Actions, if the run is part of a job there or has `-p actions`.
pub fn of_github(
    settings: &Settings,
    control: &Control,
    context: &Context,
    files: &ReportFiles,
) -> Option<Box<dyn Reporter>> {
    let asked = (settings.progress == Some(Progress::Actions)).then(|| GithubStep {
        summary: None,
        workspace: Some(context.root.to_path_buf()),
    });
    let mut step = GithubStep::current()
        .filter(|_| !settings.no_github)
        .or(asked)?;
    // There may be thousands of rounds.
    step.summary = step.summary.filter(|_| !control.until_fail);
    Some(Box::new(Github::new(
        console(settings),
        context.clone(),
        step,
        files,
    )))
}

/// The reporter of the last lines. `repeats` tells whether failures are summed up by another reporter; `rerun` tells
/// how to run the failed tests again.
pub fn of_ending(
    settings: &Settings,
    repeats: Repeating,
    cases: Arc<dyn Cases>,
    rerun: Option<Rerun>,
) -> Box<dyn Reporter> {
    Box::new(Ending::new(
        console_of_style(settings),
        cases,
        !repeats.is_several(),
        rerun,
    ))
}

/// The reporters that write files, each of them or why its file cannot be written: that is better known before the run
/// than after it.
pub fn of_files(
    settings: &Settings,
    control: &Control,
    context: &Context,
    cases: &Arc<dyn Cases>,
    files: &mut ReportFiles,
) -> Vec<Result<Box<dyn Reporter>, ReportError>> {
    fn boxed(reporter: impl Reporter + 'static) -> Box<dyn Reporter> {
        Box::new(reporter)
    }
    let mut reporters = Vec::new();
    let context = || context.clone();
    let cases = || Arc::clone(cases);
    if let Some(path) = &settings.json_test_results {
        let cutoff = settings.slow_tests_cutoff.unwrap_or(CUTOFF);
        reporters.push(
            files
                .file(path)
                .map(|file| boxed(Json::new(file, context(), cases(), cutoff))),
        );
    }
    if let Some(path) = &control.flakiness_results {
        reporters.push(files.file(path).map(Flakiness::new).map(boxed));
    }
    if let Some(path) = &control.ci_test_completion {
        reporters.push(files.log(path, true).map(Completion::new).map(boxed));
    }
    if let Some(path) = &settings.logfile {
        reporters.push(files.log(path, false).map(Tap::to_file).map(boxed));
    }
    if let Some(path) = &settings.junitout {
        let name = settings.junittestsuite.as_deref().unwrap_or("v8tests");
        reporters.push(
            files
                .file(path)
                .map(|file| boxed(Junit::new(file, name, context(), cases()))),
        );
    }
    reporters
}

/// Removes the results of an earlier run: if this one is killed, they would pass for its own. A file that cannot be used
/// stays, and the run says why when it opens its reports.
pub fn discard_old(settings: &Settings, control: &Control, root: &ReadRoot) {
    let mut files = ReportFiles::for_tree(root);
    reserve_list(settings, &mut files);
    let results = [
        &settings.json_test_results,
        &control.flakiness_results,
        &settings.logfile,
        &settings.junitout,
    ];
    for path in results.into_iter().flatten().filter(|path| path.is_file()) {
        if let Ok(file) = files.file(path) {
            file.discard_old();
        }
    }
}

/// Keeps reports away from the list of `--write-expectations`, which people maintain.
pub fn reserve_list(settings: &Settings, files: &mut ReportFiles) {
    if let Some(list) = settings
        .write_expectations
        .as_ref()
        .filter(|list| list.is_file())
    {
        // A list that cannot be written is in no danger.
        let _ = files.file(list);
    }
}

/// The reporter that writes `--write-expectations`.
///
/// # Errors
/// [`ReportError`] if the file cannot be written, or is also one of `--expectations` and no plain list.
pub fn of_expectations(
    settings: &Settings,
    context: &Context,
    tree: &Arc<Products>,
    files: &mut ReportFiles,
) -> Result<Option<Box<dyn Reporter>>, ReportError> {
    let Some(path) = &settings.write_expectations else {
        return Ok(None);
    };
    let index = known_list(path, settings, &context.root, tree)?;
    let old = match index {
        Some(_) => OldList::Updated(
            flotilla_os::read(path).map_err(|source| ReportError::new(path, source))?,
        ),
        None => OldList::replaced(path, context),
    };
    let (tree, cases) = (Arc::clone(tree), Arc::clone(tree));
    let find = Box::new(move |tests: &_| tree.listed_tests(index, tests));
    Ok(Some(Box::new(Expectations::new(
        files.file(path)?,
        old,
        find,
        cases,
    ))))
}

/// Waits for a request to end the program.
pub async fn interrupted() {
    match Interrupts::catch() {
        Ok(mut interrupts) => {
            interrupts.next().await;
        }
        Err(error) => {
            log::debug!("cannot catch interrupts: {error}");
            std::future::pending::<()>().await;
        }
    }
}

/// Returns which of `--expectations` is also the file of `--write-expectations`, if one is.
///
/// # Errors
/// [`ReportError`] if it is no plain list.
fn known_list(
    path: &Path,
    settings: &Settings,
    root: &Path,
    tree: &Arc<Products>,
) -> Result<Option<usize>, ReportError> {
    let Ok(written) = path.canonicalize() else {
        return Ok(None);
    };
    let is_same = |given: &PathBuf| {
        root.join(given)
            .canonicalize()
            .is_ok_and(|given| given == written)
    };
    let Some(index) = settings.expectations.iter().position(is_same) else {
        return Ok(None);
    };
    match tree.is_plain_list(index) {
        true => Ok(Some(index)),
        false => Err(ReportError::OtherForm(path.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logs(results: &Path, by_default: bool) -> usize {
        let settings = Settings {
            json_test_results: Some(results.to_owned()),
            ..Settings::default()
        };
        of_logs(
            &settings,
            &Control::default(),
            by_default,
            &mut ReportFiles::default(),
        )
        .unwrap()
        .len()
    }

    #[test]
    fn logs_stand_beside_the_results_where_the_tree_has_them() {
        let dir = tempfile::tempdir().unwrap();
        let results = dir.path().join("r.json");
        assert_eq!(logs(&results, false), 0);
        let all = 1 + usize::from(SystemMemory::is_known());
        assert_eq!(logs(&results, true), all);
        assert!(dir.path().join("test_schedule.log").is_file());
        assert_eq!(dir.path().join("memory_stats.log").is_file(), all == 2);
        assert_eq!(logs(Path::new("/dev/null"), true), 0, "not in /dev");
    }
}
