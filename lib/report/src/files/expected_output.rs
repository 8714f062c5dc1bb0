//! `--update`: writes the output of tests to their expected-output files.
//!
//! As in V8, unexpected output replaces the file's contents. Unlike V8, a file is only written if
//! the test would then pass and all of its runs agree. Leading comments are preserved, and in
//! templates `%` is escaped and the test's path is replaced with a placeholder.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_judge::{judge, node, replace};
use flotilla_messages::wording::counted;
use flotilla_messages::{
    CaseId, CommandArg, ComparisonMethod, Event, EventKind, Judge, NodeJudge, NodeOutputTemplate,
    Outcome, OutputStream, ProcessOutput, Reporter, RunEnd, TestCase, TestName, TestProgram,
    TestReport,
};
use flotilla_os::files::FileStamp;
use flotilla_os::{Durability, FilePermissions, PathExt, ReadRoot, WriteDestination, WriteRoot};

use super::delivery::DeliveryTracker;
use super::skipped_update::{SkippedUpdate, UpdateSkipReason};
use super::update_commands::UpdateCommands;
use super::{NextRun, ReportFiles, is_protected};
use crate::results::context::ReporterContext;
use crate::text::stream::Console;

/// A reporter that writes and lists the files at the end of the run, once all runs of their tests
/// are known.
pub struct ExpectedOutputUpdater {
    console: Console,
    context: ReporterContext,
    /// The directory of `--test-root`, which may be outside the tree.
    test_root: Option<PathBuf>,
    delivery: Arc<DeliveryTracker>,
    /// The desired contents of each file.
    files: BTreeMap<PathBuf, WantedContents>,
    /// Maps each file's canonical path to the path used here. Tests may share a file through
    /// symlinks.
    paths_by_canonical: BTreeMap<PathBuf, PathBuf>,
    /// The tests whose files will not be written.
    skipped: Vec<SkippedUpdate>,
    /// The files that could not be read, and cannot be written either.
    unwritable: BTreeMap<PathBuf, io::Error>,
    /// The tests with an unexpected outcome that each file's new contents would fix.
    fixes: BTreeMap<PathBuf, Vec<CaseId>>,
    /// When the run began.
    started: SystemTime,
    /// The suites' own update commands, which take the place of writing files.
    pub commands: Option<UpdateCommands>,
    /// The contents of each file to be replaced, as of when its first test finished.
    old_contents: BTreeMap<PathBuf, Vec<u8>>,
}

/// The desired contents of a file, according to the runs of its tests.
#[derive(Debug, PartialEq)]
enum WantedContents {
    /// The file is already correct.
    Unchanged,
    /// The file should have this content.
    New(Vec<u8>),
    /// The runs contradict each other.
    Conflicting,
}

/// The decision about an expected file after one run.
#[derive(Debug, PartialEq)]
enum UpdateDecision {
    /// The file has no influence on the verdict.
    None,
    /// The new content of the file.
    New(Vec<u8>),
    /// The file stays unchanged, for this reason.
    Skipped(UpdateSkipReason),
}

impl ExpectedOutputUpdater {
    /// Creates a reporter that lists the written files on `console`. A file that cannot be written
    /// is tracked in `reports` as a lost report.
    pub fn new(
        console: Console,
        context: ReporterContext,
        test_root: Option<PathBuf>,
        reports: &ReportFiles,
    ) -> Self {
        Self {
            console,
            context,
            test_root,
            delivery: Arc::clone(&reports.delivery),
            files: BTreeMap::new(),
            paths_by_canonical: BTreeMap::new(),
            skipped: Vec::new(),
            unwritable: BTreeMap::new(),
            fixes: BTreeMap::new(),
            started: SystemTime::now(),
            commands: None,
            old_contents: BTreeMap::new(),
        }
    }

    /// Returns the directory that must contain an expected-output file.
    fn root_of(&self, path: &Path) -> &Path {
        let is_external_test_root =
            |dir: &&Path| path.starts_with(dir) && !path.starts_with(&self.context.root);
        self.test_root
            .as_deref()
            .filter(is_external_test_root)
            .unwrap_or(&self.context.root)
    }

    fn note(&mut self, report: &TestReport) {
        if let Some(commands) = &mut self.commands
            && let Some(command) = report.case.as_ref().and_then(|case| case.update.as_ref())
        {
            return commands.note(command, report);
        }
        let Some(file) = report
            .case
            .as_ref()
            .and_then(|case| case.expected_file.as_ref())
        else {
            if !report.as_expected && report.difference.is_some() {
                self.skip_update(&report.name, UpdateSkipReason::InlineExpectation);
            }
            return;
        };
        let path = PathBuf::from(file.resolve(&self.context.root));
        let path = self
            .paths_by_canonical
            .entry(canonical(&path))
            .or_insert(path)
            .clone();
        let mut would_be_fixed = !report.as_expected;
        let skips_before = self.skipped.len();
        for attempt in report.attempts() {
            let (Some(case), Some(output)) = (&attempt.case, &attempt.output) else {
                // The test did not run, perhaps because the path is not a regular file.
                match writable_destination(self.root_of(&path), &path) {
                    Err(error) => {
                        self.unwritable.insert(path.clone(), error);
                    }
                    Ok(_) => self.skip_update(
                        &report.name,
                        attempt
                            .explanation()
                            .map_or(UpdateSkipReason::NotRun, UpdateSkipReason::Error),
                    ),
                }
                continue;
            };
            // Discard output that depends on files which changed during the run.
            if !attempt.as_expected
                && let Some(note) = attempt.changed.note()
            {
                self.skip_update(&report.name, UpdateSkipReason::ChangedInputs(note));
                continue;
            }
            let wanted = match (attempt.outcome, attempt.as_expected) {
                // A missing file was treated as empty.
                (Outcome::Pass, true) if !path.is_file() => WantedContents::New(Vec::new()),
                (Outcome::Pass, true) => WantedContents::Unchanged,
                (Outcome::Skip | Outcome::Crash | Outcome::Timeout, true) => continue,
                (..) => {
                    let old = self.context.root.read(&path).unwrap_or_default();
                    match decide_update(case, output, report.outcome, &old, &self.context.root) {
                        UpdateDecision::New(_) | UpdateDecision::Skipped(_)
                            if attempt.as_expected =>
                        {
                            self.skip_update(&report.name, UpdateSkipReason::KnownFailure);
                            continue;
                        }
                        UpdateDecision::None => {
                            would_be_fixed = false;
                            continue;
                        }
                        UpdateDecision::New(new) => {
                            self.old_contents.entry(path.clone()).or_insert(old);
                            WantedContents::New(new)
                        }
                        UpdateDecision::Skipped(reason) => {
                            self.skip_update(&report.name, reason);
                            continue;
                        }
                    }
                }
            };
            // Variants and attempts share the file, which is written only if they all want the same
            // content.
            match self.files.get_mut(&path) {
                None => {
                    self.files.insert(path.clone(), wanted);
                }
                Some(known) if *known == wanted || *known == WantedContents::Conflicting => {}
                Some(known) => {
                    *known = WantedContents::Conflicting;
                    self.skip_update(&report.name, UpdateSkipReason::ConflictingRuns);
                }
            }
        }
        if would_be_fixed && self.skipped.len() == skips_before {
            self.fixes.entry(path).or_default().push(report.test);
        }
    }

    fn skip_update(&mut self, name: &TestName, reason: UpdateSkipReason) {
        self.skipped.push(SkippedUpdate {
            name: name.clone(),
            reason,
        });
    }

    /// Whether a file changed during the run. Also compares the contents, since Windows preserves
    /// timestamps on rename.
    fn was_edited(&self, path: &Path) -> bool {
        if !path.exists() {
            return false;
        }
        let content = self.context.root.read(path).unwrap_or_default();
        has_changed_since(path, self.started)
            || content != *self.old_contents.get(path).unwrap_or(&Vec::new())
    }

    fn write(&mut self, end: &RunEnd) {
        for skipped in std::mem::take(&mut self.skipped) {
            self.console.line(&skipped.to_string());
        }
        for (path, error) in std::mem::take(&mut self.unwritable) {
            self.delivery.report_loss(&path, error);
        }
        let mut changed_count = 0;
        let counts = &end.summary.counts;
        let mut unfixed = counts.unexpected + counts.flaky_failures;
        for (path, wanted) in std::mem::take(&mut self.files) {
            let WantedContents::New(new) = wanted else {
                continue;
            };
            let shown = path.trim_prefix(&self.context.root).display();
            if self.was_edited(&path) {
                self.console
                    .line(&format!("Not updated: {shown} was edited during the run."));
                continue;
            }
            let verb = if path.exists() { "Updated" } else { "Created" };
            match write_expected(self.root_of(&path), &path, &new) {
                Ok(()) => {
                    changed_count += 1;
                    self.delivery.note_written(&path);
                    let fixed = self.fixes.remove(&path).unwrap_or_default();
                    unfixed = unfixed.saturating_sub(fixed.len() as u64);
                    self.delivery.note_updated(&fixed);
                    self.console.line(&format!("{verb} {shown}"));
                }
                Err(error) => self.delivery.report_loss(&path, error),
            }
        }
        if let Some(commands) = &self.commands {
            let updated = commands.run_all(&mut self.console, |file| {
                has_changed_since(&self.context.root.join(file), self.started)
            });
            if let Some(updated) = updated {
                self.delivery.note_updated(&updated);
                return self
                    .console
                    .line("Review the changes, and run the tests again.");
            }
        }
        if changed_count == 0 {
            self.console.line("No expected files changed.");
        } else {
            self.console.line(&format!(
                "{} changed.",
                counted(changed_count, "expected file")
            ));
        }
        let next_run = NextRun::after(end, unfixed);
        if next_run == NextRun::Passes {
            self.delivery.accept();
        }
        self.console.line(&format!("A new run {next_run}."));
    }
}

impl Reporter for ExpectedOutputUpdater {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => self.note(report),
            EventKind::RunFinished(end) => self.write(end),
            _ => {}
        }
    }
}

fn has_changed_since(path: &Path, time: SystemTime) -> bool {
    let Ok(metadata) = path.metadata() else {
        return false;
    };
    let nanoseconds = FileStamp::from(&metadata).changed.try_into();
    let changed_at = UNIX_EPOCH + Duration::from_nanos(nanoseconds.unwrap_or_default());
    (time..SystemTime::now()).contains(&changed_at)
}

/// Decides how to update a test's expected-output file. `old` is its current contents.
fn decide_update(
    case: &TestCase,
    output: &ProcessOutput,
    outcome: Outcome,
    old: &[u8],
    root: &Path,
) -> UpdateDecision {
    let stream = match &case.judge {
        Judge::Template { .. }
        | Judge::Lines(_)
        | Judge::Node(NodeJudge {
            template: Some(_), ..
        }) => &output.stdout,
        Judge::Checks(checks) => match checks.compare {
            None => return UpdateDecision::None,
            Some(compare) if compare.by == ComparisonMethod::FileCheck => {
                return UpdateDecision::Skipped(UpdateSkipReason::CheckLines);
            }
            Some(compare) if compare.stream == OutputStream::Stderr => &output.stderr,
            Some(_) => &output.stdout,
        },
        _ => return UpdateDecision::None,
    };
    if let Some(reason) = why_unsafe_to_overwrite(case, root) {
        return UpdateDecision::Skipped(reason);
    }
    if output.timed_out {
        return UpdateDecision::Skipped(UpdateSkipReason::Killed(output.timeout_reason()));
    }
    if outcome == Outcome::Crash {
        return UpdateDecision::Skipped(UpdateSkipReason::Crashed);
    }
    // The other stream may have lost a crash report.
    if output.stdout.cut_bytes() > 0 || output.stderr.cut_bytes() > 0 {
        return UpdateDecision::Skipped(UpdateSkipReason::TruncatedOutput);
    }
    let new = match &case.judge {
        Judge::Template { .. } => template(case, output, old, root).into_bytes(),
        Judge::Node(NodeJudge {
            template: Some(rules),
            ..
        }) => match node::compared_text(rules, output) {
            Some(text) => {
                node_template(rules, &String::from_utf8_lossy(&text), old, root).into_bytes()
            }
            None => return UpdateDecision::Skipped(UpdateSkipReason::TruncatedOutput),
        },
        Judge::Lines(rules) if rules.comments => {
            (leading_comments(old) + &compared_lines(output)).into_bytes()
        }
        Judge::Lines(_) => compared_lines(output).into_bytes(),
        // The user's own files are compared as bytes.
        Judge::Checks(checks) => match replace(&checks.replacements, &stream.bytes) {
            Ok(replaced) => replaced.into_owned(),
            Err(error) => {
                return UpdateDecision::Skipped(UpdateSkipReason::Error(error.to_string()));
            }
        },
        _ => return UpdateDecision::None,
    };
    update_if_passing(case, output, old, new)
}

/// Returns a reason if the test's expected-output file may contain something other than output.
fn why_unsafe_to_overwrite(case: &TestCase, root: &Path) -> Option<UpdateSkipReason> {
    let path = PathBuf::from(case.expected_file.as_ref()?.resolve(root));
    let real = canonical(&path);
    let is_expected_file = |arg: &CommandArg| canonical(&root.join(arg.resolve(root))) == real;
    let is_program =
        matches!(&case.program, TestProgram::Shell(program) if is_expected_file(program));
    if is_program || case.args.iter().chain(case.input()).any(is_expected_file) {
        return Some(UpdateSkipReason::FileIsInput);
    }
    // A link to a file with another extension may point at the source of a test that is not in this
    // run, so don't overwrite it.
    (real.extension() != path.extension()).then_some(UpdateSkipReason::FileIsForeignLink)
}

/// Returns the canonical path of a file, or `path` itself if it does not exist.
fn canonical(path: &Path) -> PathBuf {
    path.real_path().unwrap_or_else(|_| path.to_owned())
}

/// Accepts the new contents only if the test passes with them and is expected to pass.
fn update_if_passing(
    case: &TestCase,
    output: &ProcessOutput,
    old: &[u8],
    new: Vec<u8>,
) -> UpdateDecision {
    if !case.expectation.allows(Outcome::Pass) {
        return if new == old {
            UpdateDecision::None
        } else {
            UpdateDecision::Skipped(UpdateSkipReason::KnownFailure)
        };
    }
    // Alternative judges accept other results, such as running out of memory. Such output should
    // not be saved.
    let mut primary = case.judge.clone();
    if let Judge::Checks(checks) = &mut primary {
        checks.alternatives.clear();
    }
    let judged = judge(&primary, output, Some(&new));
    match judged.outcome {
        Outcome::Pass => UpdateDecision::New(new),
        _ => UpdateDecision::Skipped(judged.why.map_or(UpdateSkipReason::StillFails, |why| {
            UpdateSkipReason::Error(why.message)
        })),
    }
}

/// Returns the comments at the beginning of a file.
fn leading_comments(old: &[u8]) -> String {
    let old = String::from_utf8_lossy(old);
    let comments = old
        .split_inclusive('\n')
        .take_while(|line| line.starts_with('#') || line.trim().is_empty());
    comments.collect()
}

/// Formats the output as a template of the message suite.
fn template(case: &TestCase, output: &ProcessOutput, old: &[u8], root: &Path) -> String {
    let stdout = output.stdout.text();
    let mut text = stdout.replace('%', "%%");
    let test_path = case.args.iter().rev().find_map(|arg| match arg {
        CommandArg::Path(path) if path.ends_with(".js") || path.ends_with(".mjs") => {
            Some(root.join(path))
        }
        _ => None,
    });
    if let Some(test_path) = test_path {
        text = text.replace(
            &test_path.to_string_lossy().replace('%', "%%"),
            "*%(basename)s",
        );
    }
    leading_comments(old) + &with_final_newline(text)
}

/// Formats the output as a Node template. Lines of the old template that still match are kept, with
/// their wildcards.
fn node_template(rules: &NodeOutputTemplate, text: &str, old: &[u8], root: &Path) -> String {
    let old = String::from_utf8_lossy(old);
    let root = root.to_string_lossy();
    let patterns: Vec<_> = old
        .lines()
        .filter_map(|line| Some((line, node::line_pattern(rules, line.trim_end()).ok()?)))
        .collect();
    let mut next = 0;
    let mut template = |line: &str| match patterns[next..]
        .iter()
        .position(|(_, pattern)| pattern.is_match(line))
    {
        Some(skipped) if !line.trim().is_empty() => {
            next += skipped + 1;
            patterns[next - 1].0.to_owned()
        }
        _ => node::template_line(line, &root),
    };
    text.lines().map(|line| template(line) + "\n").collect()
}

/// Returns the lines of stdout that are compared: those between the first two lines that start with
/// `==`, or all lines if there are fewer than two of those.
fn compared_lines(output: &ProcessOutput) -> String {
    let stdout = output.stdout.text();
    let all: Vec<&str> = stdout.lines().collect();
    let blocks: Vec<_> = all.split(|line| line.starts_with("==")).collect();
    let kept = match blocks[..] {
        [_, first, _, ..] => first,
        _ => &all,
    };
    kept.iter().map(|line| format!("{line}\n")).collect()
}

/// Adds a newline to the last line if it has none.
fn with_final_newline(mut text: String) -> String {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

/// Replaces a file, preserving its permissions. Creates the file and its directory if they are
/// missing.
///
/// # Errors
/// Fails if the file is read-only (even if the user could override that), is outside the tree at
/// `root`, or is [protected](is_protected), and on I/O errors.
fn write_expected(root: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    writable_destination(root, path)?;
    if let Some(dir) = path.parent()
        && !dir.is_dir()
        && let Ok(inside) = dir.strip_prefix(root)
    {
        WriteRoot::open(root)?.create_dirs(inside)?;
    }

    let (target, permissions) = writable_destination(root, path)?;
    let access = permissions.map_or(FilePermissions::Usual, FilePermissions::Like);
    target.replace(bytes, access, Durability::Cached)
}

/// Checks whether a file may be written. Returns its destination and current permissions.
///
/// # Errors
/// As for [`write_expected`], to the extent that this can be known in advance.
fn writable_destination(
    root: &Path,
    path: &Path,
) -> io::Result<(WriteDestination, Option<Permissions>)> {
    // Several tests may share a file through symlinks. Check the resolved target, and never follow
    // a symlink after that.
    let destination = ReadRoot::default().destination(path);
    let target = destination.path();
    let Ok(inside) = target.strip_prefix(root.real_path()?) else {
        return Err(io::Error::other(format!(
            "it resolves outside the project, to {}",
            target.display()
        )));
    };
    if is_protected(inside) {
        return Err(io::Error::other("it is a version control or settings file"));
    }
    let permissions = match fs::metadata(target) {
        Ok(meta) if !meta.is_file() => return Err(io::Error::other("it is not a regular file")),
        Ok(meta) if meta.permissions().readonly() => {
            return Err(io::Error::other("it is read-only"));
        }
        Ok(meta) => Some(meta.permissions()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    Ok((destination, permissions))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use flotilla_messages::{
        CapturedStream, CrashRule, ExitRule, LineComparisonRules, OutputChecks, OutputComparison,
        OutputPatterns, OutputTemplateRules, ProcessExit, SelfSkipRule, TestName,
    };
    use proptest::prelude::*;

    use super::*;

    fn case(judge: Judge) -> TestCase {
        let name = TestName {
            suite: "message".into(),
            ..TestCase::for_tests("a").name
        };
        TestCase {
            name,
            args: vec![
                CommandArg::Text("--x".into()),
                CommandArg::Path("test/message/a.js".into()),
            ],
            judge,
            expected_file: Some(CommandArg::Path("test/message/a.out".into())),
            ..TestCase::for_tests("a")
        }
    }

    fn message(fails: bool) -> TestCase {
        case(Judge::Template {
            fails,
            basename: "a.js".into(),
            exit_code_counts: true,
            rules: OutputTemplateRules {
                skip_linker_warnings: true,
                ..OutputTemplateRules::default()
            },
        })
    }

    fn inspector() -> TestCase {
        case(Judge::Lines(LineComparisonRules {
            comments: false,
            exit_code_counts: true,
            skip_linker_warnings: true,
            skip_triple_hash_lines: true,
            skip_unknown_flags: false,
            skip_banners: false,
            every_block: false,
            blank_passes: false,
        }))
    }

    fn printed(text: &str, code: i32) -> ProcessOutput {
        ProcessOutput {
            exit: ProcessExit::Code(code),
            stdout: CapturedStream::whole(text),
            ..ProcessOutput::default()
        }
    }

    fn after(case: &TestCase, output: &ProcessOutput, old: &str) -> UpdateDecision {
        let outcome = judge(&case.judge, output, Some(old.as_bytes())).outcome;
        decide_update(case, output, outcome, old.as_bytes(), Path::new("/v8"))
    }

    fn new(text: &str) -> UpdateDecision {
        UpdateDecision::New(text.into())
    }

    #[test]
    fn a_template_keeps_its_head_and_names_the_test_as_templates_do() {
        let output = printed("/v8/test/message/a.js:7: Error: 100%\n  throw 1;", 1);
        assert_eq!(
            after(
                &message(true),
                &output,
                "# Copyright\n# 2020\n\nold\n# not at the head\n"
            ),
            new("# Copyright\n# 2020\n\n*%(basename)s:7: Error: 100%%\n  throw 1;\n")
        );
    }

    #[test]
    fn lines_are_those_that_are_compared() {
        assert_eq!(
            after(&inspector(), &printed("one\ntwo\n", 0), "# one\n"),
            new("one\ntwo\n")
        );
        let blocks = printed("before\n=== 1\none\n=== 2\nother\n", 0);
        assert_eq!(after(&inspector(), &blocks, ""), new("one\n"));
    }

    fn own(stream: OutputStream) -> TestCase {
        case(Judge::Checks(OutputChecks {
            inline: Default::default(),
            replacements: Vec::new(),
            crashes: CrashRule::Strict,
            exit: ExitRule::Code(0),
            compare: Some(OutputComparison {
                stream,
                by: ComparisonMethod::Lines,
            }),
            stdout: OutputPatterns::default(),
            stderr: OutputPatterns {
                required: Vec::new(),
                forbidden: vec!["WRONG".into()],
            },
            error: None,
            skip: SelfSkipRule::default(),
            leaks_fail: false,
            google_test: None,
            tap: None,
            alternatives: Vec::new(),
        }))
    }

    #[test]
    fn files_of_own_suites_have_the_bytes_of_the_compared_stream() {
        let mut output = printed("one \n# two\n\n", 0);
        output.stderr = CapturedStream::whole(b"\xff".to_vec());
        assert_eq!(
            after(&own(OutputStream::Stdout), &output, "# head\n"),
            new("one \n# two\n\n")
        );
        assert_eq!(
            after(&own(OutputStream::Stderr), &output, ""),
            UpdateDecision::New(b"\xff".to_vec())
        );
        output.stderr = CapturedStream::whole("WRONG");
        assert_matches!(
            after(&own(OutputStream::Stdout), &output, ""),
            UpdateDecision::Skipped(UpdateSkipReason::Error(why)) if why.contains("WRONG")
        );
        let wrong_exit = after(&own(OutputStream::Stdout), &printed("one\n", 3), "");
        assert_eq!(
            wrong_exit,
            UpdateDecision::Skipped(UpdateSkipReason::Error("exited with code 3".into()))
        );
    }

    #[test]
    fn what_no_file_would_help_is_left() {
        let skip_reason = |fate: UpdateDecision| match fate {
            UpdateDecision::Skipped(reason) => SkippedUpdate {
                name: TestName {
                    suite: "s".into(),
                    name: "t".into(),
                    ..TestName::default()
                },
                reason,
            }
            .to_string(),
            other => panic!("{other:?}"),
        };
        assert!(
            skip_reason(after(&message(false), &printed("x\n", 1), ""))
                .contains("exited with code 1")
        );
        assert!(
            skip_reason(after(
                &message(false),
                &printed("# no template says this\n", 0),
                ""
            ))
            .contains("unexpected line")
        );
        let mut output = printed("x\n", 0);
        output.stdout.total = 1000;
        assert!(skip_reason(after(&message(false), &output, "")).contains("--max-output"));
        let crashed = ProcessOutput {
            exit: ProcessExit::Signal(11),
            ..printed("x\n", 0)
        };
        assert_eq!(
            skip_reason(after(&message(false), &crashed, "")),
            "Not updated: s/t crashed."
        );
        let late = ProcessOutput {
            timed_out: true,
            ..printed("x\n", 0)
        };
        assert_eq!(
            skip_reason(after(&inspector(), &late, "")),
            "Not updated: s/t timed out."
        );
        assert_eq!(
            after(&case(Judge::ExitCode), &printed("x\n", 1), ""),
            UpdateDecision::None
        );
        let mut failing = message(false);
        failing.expectation.outcomes = vec![Outcome::Fail];
        assert_eq!(
            after(&failing, &printed("x\n", 0), "x\n"),
            UpdateDecision::None
        );
        assert_eq!(
            skip_reason(after(&failing, &printed("x\n", 0), "old\n")),
            "Not updated: s/t is a known failure."
        );
    }

    proptest! {
        #[test]
        fn a_test_passes_with_what_was_written_for_it(text in "[ -~\n\t]{0,60}", fails: bool) {
            let output = printed(&text, i32::from(fails));
            if let UpdateDecision::New(new) = after(&message(fails), &output, "# head\n") {
                prop_assert_eq!(judge(&message(fails).judge, &output, Some(&new)).outcome, Outcome::Pass);
            }
        }
    }

    #[test]
    fn a_file_keeps_its_permissions_and_its_links() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("tree");
        let outside = dir.path().join("outside");
        let path = |name: &str| root.join(name);
        fs::create_dir(&root).unwrap();
        write_expected(&root, &path("new/a.out"), b"1").unwrap();
        fs::set_permissions(path("new/a.out"), Permissions::from_mode(0o640)).unwrap();
        symlink("new/a.out", path("link")).unwrap();
        write_expected(&root, &path("link"), b"2").unwrap();
        assert!(path("link").is_symlink());
        assert_eq!(fs::read(path("new/a.out")).unwrap(), b"2");
        assert_eq!(
            fs::metadata(path("new/a.out"))
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o640
        );
        fs::write(&outside, "3").unwrap();
        symlink(&outside, path("out")).unwrap();
        let refused = write_expected(&root, &path("out"), b"4")
            .unwrap_err()
            .to_string();
        assert!(
            refused.contains("resolves outside the project"),
            "{refused}"
        );
        assert!(
            write_expected(&root, &outside, b"4").is_err()
                && write_expected(&root, &path("runner.toml"), b"4").is_err()
        );
        assert_eq!(fs::read(&outside).unwrap(), b"3");
    }

    #[test]
    fn a_read_only_file_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.out");
        fs::write(&path, "1").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o444)).unwrap();
        let refused = write_expected(dir.path(), &path, b"2")
            .unwrap_err()
            .to_string();
        assert_eq!(refused, "it is read-only");
        assert_eq!(fs::read(&path).unwrap(), b"1");
    }
}
