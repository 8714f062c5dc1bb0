//! Chooses and creates the reporters of a run, of a replay, and of a run that could not begin.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::{Cases, Reporter};
use flotilla_os::interrupts::Interrupts;
use flotilla_os::terminal::TypedKeys;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::terminal::{can_redraw, has_keys};
use flotilla_report::{
    Bar, CUTOFF, Commands, Compact, Completion, Conformance, Console, Context, Dots, Ending,
    Expectations, Explain, Flakiness, Github, GithubStep, Header, Json, Junit, OldList, Plain,
    Repeats, ReportError, ReportFile, ReportFiles, Reported, Rerun, Schedule, Scorer, ShownOutput,
    Stream, SystemMemory, Tap, Times, Verbose, WithoutOutput,
};
use flotilla_suites::{Products, Repeats as Repeating, SETTINGS_FILE, proposed};

use crate::runner::cli::modes::{Control, Special};
use crate::runner::config::settings::{Progress, Settings, ShowOutput};

/// The number of failures that are all shown in full, unless --show-output is given.
const MAX_IN_FULL: usize = 30;
/// After these, a failure is shown in full unless this many with the same cause were.
const MAX_PER_CAUSE: usize = 3;

/// A list of reporters that is being put together. They see each event in the order in which they were added.
pub struct Reporters<'a> {
    /// The settings that choose the reporters.
    pub settings: &'a Settings,
    /// The options for further reports.
    pub control: &'a Control,
    /// What reporters need to show failures.
    pub context: &'a Context,
    /// The tests of the run.
    pub cases: Arc<dyn Cases>,
    /// The files of the reports.
    pub files: &'a mut ReportFiles,
    /// The reporters so far.
    pub list: Vec<Box<dyn Reporter>>,
}

impl Reporters<'_> {
    /// Adds any reporter.
    pub fn add(&mut self, reporter: impl Reporter + 'static) {
        self.list.push(Box::new(reporter));
    }

    /// Returns standard output, in colour if the settings and the terminal allow it.
    pub fn console(&self) -> Console {
        Console::new(self.settings.color.unwrap_or_default())
    }

    /// Returns standard output as the chosen style of progress wants it.
    fn console_of_style(&self) -> Console {
        match self.settings.progress {
            Some(Progress::Mono | Progress::Tap) => Console::monochrome(),
            Some(Progress::Color) => Console::colored(self.settings.color.unwrap_or_default()),
            _ => self.console(),
        }
    }

    /// Adds the first lines.
    pub fn add_header(&mut self) {
        // TAP begins with its version.
        if self.settings.progress != Some(Progress::Tap) {
            self.add(Header::new(self.console(), self.settings.quiet));
        }
    }

    /// Adds the reporters that show the run while it goes on.
    pub fn add_progress(&mut self, special: &Special, verbose: bool) {
        let Self {
            settings, context, ..
        } = *self;
        if settings.explain {
            self.add(Explain::new(self.console(), Arc::clone(&self.cases)));
        }
        if verbose {
            self.add(Commands::new(
                self.console(),
                context.clone(),
                Arc::clone(&self.cases),
            ));
        }
        let style = self.style(special, verbose);
        if special.no_capture {
            self.add(WithoutOutput(style));
        } else {
            self.list.push(style);
        }
        if settings.time {
            let cutoff = settings.slow_tests_cutoff.unwrap_or(CUTOFF);
            self.add(Times::new(self.console(), context.clone(), cutoff));
        }
    }

    fn style(&self, special: &Special, verbose: bool) -> Box<dyn Reporter> {
        let out = self.console_of_style();
        let context = self.context.clone();
        if shows_bar(self.settings, special, verbose) {
            return Box::new(Bar::new(out, context));
        }
        let default = if special.no_capture {
            Progress::Verbose
        } else {
            Progress::Plain
        };
        match self.settings.progress.unwrap_or(default) {
            Progress::Bar | Progress::Plain | Progress::Deopts => {
                Box::new(Plain::new(out, context))
            }
            Progress::None => Box::new(Plain::new(out, context).without_progress()),
            Progress::Mono | Progress::Color => Box::new(Compact::new(out, context)),
            Progress::Tap => Box::new(Tap::new(out)),
            Progress::Dots | Progress::Actions => Box::new(Dots::new(out, context)),
            Progress::Verbose => Box::new(Verbose::new(out, context, false)),
            Progress::Ci => Box::new(Verbose::new(out, context, true)),
            Progress::Stream => {
                Box::new(Stream::new(out, self.settings.show_output.map(|_| context)))
            }
        }
    }

    /// Adds the counts of each test's runs, if tests run several times.
    pub fn add_repeats(&mut self, repeats: Repeating) {
        if repeats.is_several() {
            self.add(Repeats::new(self.console(), repeats));
        }
    }

    /// Adds the scores, which also go to the files of `--conformance`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn add_conformance(
        &mut self,
        scorer: Scorer,
        paths: &[PathBuf],
    ) -> Result<(), ReportError> {
        let files: Vec<ReportFile> = paths
            .iter()
            .map(|path| self.files.file(path))
            .collect::<Result<_, _>>()?;
        // As in `discard_old`, but only now it is known that there will be scores.
        files.iter().for_each(ReportFile::discard_old);
        self.add(Conformance::new(
            self.console(),
            files,
            scorer,
            Arc::clone(&self.cases),
            self.context,
        ));
        Ok(())
    }

    /// Takes the file of `--write-expectations`.
    ///
    /// # Errors
    /// The file cannot be written, or may be a test.
    pub fn list_file(&mut self, path: &Path, old: &OldList) -> Result<ReportFile, ReportError> {
        if old.is_list() {
            self.files.list(path)
        } else {
            self.files.file(path)
        }
    }

    /// Adds the reporter for GitHub Actions, if the run is part of a job there or has `-p actions`.
    pub fn add_github(&mut self) {
        let mut step = match GithubStep::current() {
            Some(step) if !self.settings.no_github => step,
            _ if self.settings.progress == Some(Progress::Actions) => GithubStep {
                summary: None,
                workspace: Some(self.context.root.to_path_buf()),
            },
            _ => return,
        };
        if self.control.until_fail {
            // There may be thousands of rounds.
            step.summary = None;
        }
        self.add(Github::new(
            self.console(),
            self.context.clone(),
            step,
            self.files,
        ));
    }

    /// Adds the last lines. `rerun` tells how to run the failed tests again.
    pub fn add_ending(&mut self, repeats: Repeating, rerun: Option<Rerun>) {
        // The failures of repeated tests are summed up by another reporter.
        let lists_failures = !repeats.is_several();
        self.add(Ending::new(
            self.console_of_style(),
            Arc::clone(&self.cases),
            lists_failures,
            rerun,
        ));
    }

    /// Adds the reporters that write files, as far as these can be written. Returns why the others cannot: that is
    /// better known before the run than after it.
    pub fn add_files(&mut self) -> Vec<ReportError> {
        let Self {
            settings,
            control,
            context,
            ..
        } = *self;
        let cases = Arc::clone(&self.cases);
        let mut results = Vec::new();
        if let Some(path) = &settings.json_report {
            let cutoff = settings.slow_tests_cutoff.unwrap_or(CUTOFF);
            let json = |file| Json::new(file, context.clone(), Arc::clone(&cases), cutoff);
            results.push(self.files.file(path).map(|file| self.add(json(file))));
        }
        if let Some(path) = &control.flakiness_results {
            results.push(
                self.files
                    .file(path)
                    .map(|file| self.add(Flakiness::new(file))),
            );
        }
        if let Some(path) = &control.ci_test_completion {
            results.push(
                self.files
                    .log(path, true)
                    .map(|log| self.add(Completion::new(log))),
            );
        }
        if let Some(path) = &settings.logfile {
            results.push(
                self.files
                    .log(path, false)
                    .map(|log| self.add(Tap::to_file(log))),
            );
        }
        if let Some(path) = &settings.junit {
            let name = settings
                .junittestsuite
                .as_deref()
                .or(context.project.as_deref())
                .unwrap_or("v8tests");
            let junit = |file| Junit::new(file, name, context.clone(), cases);
            results.push(self.files.file(path).map(|file| self.add(junit(file))));
        }
        results.into_iter().filter_map(Result::err).collect()
    }

    /// Adds the reporter of `--write-expectations`.
    ///
    /// # Errors
    /// The file cannot be written, or is also one of `--expectations` and no plain list.
    pub fn add_expectations(&mut self, tree: &Arc<Products>) -> Result<(), ReportError> {
        let Some(path) = &self.settings.write_expectations else {
            return Ok(());
        };
        let index = known_list(path, self.settings, &self.context.root, tree)?;
        let old = match index {
            Some(_) => OldList::Updated(
                flotilla_os::read(path).map_err(|source| ReportError::new(path, source))?,
            ),
            None => OldList::replaced(path, self.context),
        };
        let is_overridden = index.is_some_and(|index| index + 1 < self.settings.expectations.len());
        let searched = Arc::clone(tree);
        let find = Box::new(move |tests: &_| searched.listed_tests(index, tests));
        let file = self.list_file(path, &old)?;
        self.add(
            Expectations::new(file, old, find, Arc::<Products>::clone(tree))
                .overridden(is_overridden),
        );
        Ok(())
    }

    /// Adds the logs that V8's own runner has since 12.0: those named by options and, with `by_default`, the others as
    /// well, beside the JSON results.
    ///
    /// # Errors
    /// A log cannot be written.
    pub fn add_logs(&mut self, by_default: bool) -> Result<(), ReportError> {
        let results = self.settings.json_report.as_deref();
        let beside = |name| {
            if by_default {
                log_beside(results?, name)
            } else {
                None
            }
        };
        if let Some(path) = self
            .control
            .log_test_schedule
            .clone()
            .or_else(|| beside("test_schedule.log"))
        {
            let log = self.files.log(&path, false)?;
            self.add(Schedule::new(log));
        }
        let mut memory = self.control.log_system_memory.clone();
        // V8 does not write this log if psutil is not installed.
        if memory.is_none() && by_default && SystemMemory::is_known() {
            memory = beside("memory_stats.log");
        }
        if let Some(path) = memory {
            let started = SystemMemory::start(self.files.log(&path, false)?);
            self.add(started.map_err(|source| ReportError::new(&path, source))?);
        }
        Ok(())
    }
}

/// Returns the path of a log beside the JSON results, unless it must not be written there.
fn log_beside(results: &Path, name: &str) -> Option<PathBuf> {
    let log = results.with_file_name(name);
    // The user has not named this file, so a link in its place may have come with the tree.
    if log.is_symlink() {
        notice!(
            "runner: warning: {} is not written: it is a symbolic link",
            log.display()
        );
        return None;
    }
    // No log is written beside a special file such as /dev/stdout.
    let is_special = results.metadata().is_ok_and(|meta| !meta.is_file());
    (!is_special).then_some(log)
}

/// The features that are only proposed, in the checkout of test262.
pub fn proposed_features(root: &ReadRoot, settings: &Settings) -> Vec<String> {
    // Without this file, all unknown features count as newer ones.
    let checkout = settings.test262.clone().unwrap_or_default();
    let features = root.text(checkout.join("features.txt")).unwrap_or_default();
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

/// Whose output is shown, and how many failures in full.
pub fn shown(settings: &Settings, repeats: Repeating) -> (ShownOutput, Reported) {
    let shown = settings.show_output.unwrap_or(ShowOutput::Failed);
    let is_own_style = matches!(
        settings.progress,
        None | Some(Progress::Bar | Progress::Plain | Progress::None)
    );
    let up_to = |limit| Reported::new(repeats.is_several(), limit);
    let reported = match settings.show_output {
        None if is_own_style => up_to(MAX_IN_FULL).with_per_cause(MAX_PER_CAUSE),
        // Programs read the styles of V8 and Node, and expect each failure there.
        None if io::stdout().is_terminal() => up_to(MAX_IN_FULL),
        _ => up_to(usize::MAX),
    };
    (
        ShownOutput {
            failed: shown.includes_failed(),
            passed: shown.includes_passed(),
        },
        reported,
    )
}

/// Returns the files for the reports of a run, none of which may be one that its settings name.
pub fn report_files(root: &ReadRoot, settings: &Settings) -> ReportFiles {
    let programs = settings
        .shell
        .iter()
        .chain(&settings.host)
        .map(PathBuf::from);
    let lists = [&settings.expectations, &settings.skip_list]
        .into_iter()
        .flatten()
        .cloned();
    ReportFiles::for_tree(root).keeping(programs.chain(lists).chain([SETTINGS_FILE.into()]))
}

/// Removes the results of an earlier run: if this one is killed, they would pass for its own. A file that cannot be used
/// stays, and the run says why when it opens its reports.
pub fn discard_old(settings: &Settings, control: &Control, root: &ReadRoot) {
    let mut files = report_files(root, settings);
    reserve_list(settings, &mut files);
    let results = [
        &settings.json_report,
        &control.flakiness_results,
        &settings.logfile,
        &settings.junit,
        &control.html,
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
    let Ok(written) = path.real_path() else {
        return Ok(None);
    };
    let is_same = |given: &PathBuf| {
        root.join(given)
            .real_path()
            .is_ok_and(|given| given == written)
    };
    let Some(index) = settings.expectations.iter().position(is_same) else {
        return Ok(None);
    };
    if tree.is_plain_list(index) {
        Ok(Some(index))
    } else {
        Err(ReportError::OtherForm(path.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::session::unstarted::NoCases;

    fn logs(results: &Path, by_default: bool) -> usize {
        let settings = Settings {
            json_report: Some(results.to_owned()),
            ..Settings::default()
        };
        let mut reporters = Reporters {
            settings: &settings,
            control: &Control::default(),
            context: &Context::default(),
            cases: Arc::new(NoCases),
            files: &mut ReportFiles::default(),
            list: Vec::new(),
        };
        reporters.add_logs(by_default).unwrap();
        reporters.list.len()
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
