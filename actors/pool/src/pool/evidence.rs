//! Gathers the evidence that explains a test's outcome, wherever its process ran: the diff against
//! the expected output, the original source locations for lines of a generated file, and
//! out-of-memory kills.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use flotilla_judge::{FailedAttempt, without_scratch_paths};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::untrusted::{SHORT, untrusted_lines};
use flotilla_messages::{
    CommandArg, FailureReason, Judgement, OperatingSystem, Outcome, OutputDiff, ProcessExit,
    ProcessOutput, RecipePart, SourceExcerpt, SourceLine, SubtestResults, TestCase,
};
use flotilla_os::machine::oom_kills;
use flotilla_os::{PathExt, ReadRoot};

use super::baseline::program_path;
use super::client_paths::{ClientPathMap, rewrite_parts};
use super::scratch_dir::read_tree_file;

/// The number of context lines that reports show before and after a failing line.
const EXCERPT_CONTEXT: usize = 4;

/// The context needed to turn a judged output into the result shown in reports.
pub struct EvidenceCollector<'a> {
    /// The test.
    pub case: &'a TestCase,
    /// The content of its expected file.
    pub expected: Option<&'a [u8]>,
    /// The root of the tree on this machine.
    pub root: &'a ReadRoot,
    /// The path of the test's generated file.
    pub compiled: Option<&'a Path>,
    /// The client's paths, if the tree belongs to a client. The output has already been rewritten
    /// to use them.
    pub client: Option<&'a ClientPathMap>,
    /// The number of bytes to keep of each stream.
    pub cap: usize,
    /// Whether output that may become the expected file is kept whole.
    pub updates_expected: bool,
}

impl EvidenceCollector<'_> {
    /// Maps locations in generated files back to their sources, adds the diff against the expected
    /// output and the failure reason, and truncates the output. Known failures are processed too,
    /// for `--show-known`.
    pub fn complete(&self, mut output: ProcessOutput, mut judgement: Judgement) -> JudgedRun {
        let case = self.case;
        // Explaining endless output would take several times its memory, in every slot at once.
        if output.timed_out || judgement.is_too_long() {
            self.truncate(&mut output);
        }
        flotilla_judge::strip_judge_markers(&case.judge, &mut output);
        // The output may become the expected file.
        if case.expected_file.is_none() {
            flotilla_judge::show_reported_failures(&mut output);
        }
        self.map_to_source_locations(&mut output, &mut judgement);
        if let Some(why) = &mut judgement.why {
            why.message = without_scratch_paths(&why.message).into_owned();
        }
        let difference = difference(case, &output, &judgement, self.expected);
        let is_failure = matches!(judgement.outcome, Outcome::Fail | Outcome::Crash);
        if is_failure
            && !judgement.is_too_long()
            && let Some(why) = &judgement.why
        {
            let reason = match &output.subtests {
                // Subtest results explain a file's failure better than its raw output does.
                Some(subtests) if judgement.outcome == Outcome::Fail => FailureReason {
                    place: self.first_failure_location(subtests),
                    ..why.clone()
                },
                _ => self.reason(&output, why, difference.as_ref()),
            };
            self.add_source(reason.place.as_ref(), &mut output, &judgement);
            judgement.why = Some(reason);
        } else if judgement.outcome == Outcome::Pass
            && let Some(subtests) = &output.subtests
            && let Some(failing) = subtests.with_failures_as_unexpected()
        {
            self.add_source(
                self.first_failure_location(&failing).as_ref(),
                &mut output,
                &judgement,
            );
        }
        if judgement.outcome == Outcome::Fail
            && let Some(message) = &case.expectation.message
            && !has_message(&output, &judgement, message)
        {
            output.diagnosis_mut().lacks_known_message = true;
        }
        if !(self.updates_expected && case.expected_file.is_some()) {
            self.truncate(&mut output);
        }
        JudgedRun {
            output,
            judgement,
            difference,
            persistent_attempt: None,
        }
    }

    fn truncate(&self, output: &mut ProcessOutput) {
        output.stdout.cut_to(self.cap);
        output.stderr.cut_to(self.cap);
    }

    /// Replaces locations such as `COMPILED:12` with the original file and line, both in the output
    /// and where the judge quotes it.
    fn map_to_source_locations(&self, output: &mut ProcessOutput, judgement: &mut Judgement) {
        let (Some(recipe), Some(compiled)) = (&self.case.recipe, self.compiled) else {
            return;
        };
        let root = self.root;
        let origin = |in_harness: bool, line: Option<usize>| {
            let (file, line) = match line {
                None if in_harness => return None,
                None => (recipe.test_file()?, String::new()),
                Some(line) => {
                    let (file, line) =
                        recipe.origin(in_harness, line, root, |path| read_tree_file(root, path))?;
                    (file, format!(":{line}"))
                }
            };
            Some(self.shown(&root.join(file)) + &line)
        };
        let stem = compiled.with_extension("");
        // An engine may print its argument as it is, or in the system's spelling.
        let mut names = vec![
            self.shown(&stem),
            self.shown(&OperatingSystem::slashed_path(&stem)),
        ];
        names.dedup();
        for name in names {
            if let Some(why) = &mut judgement.why {
                let named = replace_locations(why.message.as_bytes(), name.as_bytes(), origin);
                why.message = String::from_utf8_lossy(&named).into_owned();
            }
            for stream in [&mut output.stdout, &mut output.stderr] {
                rewrite_parts(stream, |part| {
                    replace_locations(part, name.as_bytes(), origin)
                });
            }
        }
    }

    /// Returns a path as it appears in the output: the client's path, if there is a client.
    fn shown(&self, path: &Path) -> String {
        let text = path.display().to_string();
        match self.client {
            Some(client) => client.rewrite_text(text),
            None => text,
        }
    }

    /// Returns the location of the failing subtest that reports list first.
    fn first_failure_location(&self, subtests: &SubtestResults) -> Option<SourceLine> {
        let unexpected = flotilla_judge::unexpected_subtests(subtests);
        unexpected.first()?.place(self.case)
    }

    /// Attaches a source excerpt around the failure's location to the output.
    fn add_source(
        &self,
        location: Option<&SourceLine>,
        output: &mut ProcessOutput,
        judgement: &Judgement,
    ) {
        if let Some(location) = location
            && let Some(file) = self.visible_file(location)
            && let since = self.time_of_source(location, output, judgement)
            && let Some(excerpt) = excerpt(self.root, &file, location.line, since)
        {
            output.diagnosis_mut().source = Some(excerpt);
        }
    }

    /// Returns the file of a location, but only if it is a non-hidden file in the tree or the test
    /// itself. The test controls the location, and the excerpt ends up in reports that may be
    /// published.
    fn visible_file(&self, location: &SourceLine) -> Option<PathBuf> {
        // A symlink may point anywhere, so check the resolved path.
        let file = self.root.join(&location.file).real_path().ok()?;
        let Ok(below_root) = file.strip_prefix(self.root.real_path().ok()?) else {
            // The file is outside the tree, as with an external test262 checkout, so only show it
            // if it is the test or one of its harness files.
            let is_test = self.case.source_file().map(Path::new) == Some(&file);
            let is_harness = self.case.recipe.as_ref().is_some_and(|recipe| {
                recipe
                    .all_parts()
                    .any(|part| matches!(part, RecipePart::File(path) if Path::new(path) == file))
            });
            return (is_test || is_harness).then_some(file);
        };
        let is_hidden = |part: &OsStr| part.as_encoded_bytes().starts_with(b".");
        (!below_root.iter().any(is_hidden)).then(|| below_root.to_owned())
    }

    /// Returns the time at which the location's line numbers were valid. For a crash, that is when
    /// the engine was built.
    fn time_of_source(
        &self,
        location: &SourceLine,
        output: &ProcessOutput,
        judgement: &Judgement,
    ) -> Option<SystemTime> {
        let is_of_test = self.case.source_file() == Some(&location.file);
        // A client's files are stamped with the time at which they arrived, so the engine's
        // modification time would not show when it was built.
        if judgement.outcome != Outcome::Crash || is_of_test || self.client.is_some() {
            return output.started;
        }
        program_path(self.case, self.root)?
            .metadata()
            .ok()?
            .modified()
            .ok()
    }

    /// Returns the assertion or error behind the judge's explanation.
    fn reason(
        &self,
        output: &ProcessOutput,
        why: &FailureReason,
        difference: Option<&OutputDiff>,
    ) -> FailureReason {
        let source = self
            .case
            .source_file()
            .and_then(|file| self.root.text(file));
        let root = self.shown(self.root);
        let failure = FailedAttempt {
            case: self.case,
            output,
            why,
            difference,
            expected: self.expected.unwrap_or_default(),
            source: source.as_deref().unwrap_or_default(),
            root: &root,
        };
        failure.reason()
    }
}

/// Whether a test printed this message. Its reason counts too, because that lacks the location
/// which some engines print in the middle of a message.
fn has_message(output: &ProcessOutput, judgement: &Judgement, message: &str) -> bool {
    let reason = judgement.why.as_ref();
    reason.is_some_and(|reason| reason.to_string().contains(message))
        || output.stdout.text().contains(message)
        || output.stderr.text().contains(message)
}

/// Returns the lines around `line` of a file. Returns `None` if the file was modified after
/// `since`, because its lines may have moved.
fn excerpt(
    root: &ReadRoot,
    file: &Path,
    line: usize,
    since: Option<SystemTime>,
) -> Option<SourceExcerpt> {
    let source = root.text(file)?;
    let modified = root
        .join(file)
        .metadata()
        .and_then(|found| found.modified())
        .ok()?;
    if since.is_some_and(|since| since < modified && modified < SystemTime::now()) {
        return None;
    }
    // Some engines also treat these characters as line terminators, so their line numbers may
    // differ from ours.
    let has_other_terminator = |text: &str| text.contains(['\r', '\u{2028}', '\u{2029}']);
    if source.lines().take(line).any(has_other_terminator) {
        return None;
    }
    source.lines().nth(line.checked_sub(1)?)?;
    let first_line = line.saturating_sub(EXCERPT_CONTEXT).max(1);
    let lines = source
        .lines()
        .take(line + EXCERPT_CONTEXT)
        .skip(first_line - 1);
    let lines: Vec<_> = lines.map(|line| untrusted_lines(line, SHORT)).collect();
    Some(SourceExcerpt {
        first_line,
        text: lines.join("\n"),
    })
}

/// Returns how an output differs from the expected one, if that explains a failure.
fn difference(
    case: &TestCase,
    output: &ProcessOutput,
    judgement: &Judgement,
    expected: Option<&[u8]>,
) -> Option<OutputDiff> {
    // Only failures and unexpected timeouts have a diff. Unlike V8, show none for an unexpected
    // pass, where reporting a mismatch would be wrong. A crash has none either, because its output
    // is incomplete.
    let is_known_hang =
        judgement.outcome == Outcome::Timeout && case.expectation.allows(Outcome::Timeout);
    if is_known_hang || !matches!(judgement.outcome, Outcome::Fail | Outcome::Timeout) {
        return None;
    }
    let file = case.expected_file.as_ref().map(CommandArg::relative);
    let mut diff =
        flotilla_judge::difference(&case.judge, output, expected, &file.unwrap_or_default())?;
    if diff.is_inline {
        diff.file = case.source_file().unwrap_or("the test").into();
    }
    Some(diff)
}

/// Why the expected file of a test cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the expected output {}: {source}{}", path.display(), self.hint())]
pub struct ExpectedFileError {
    path: PathBuf,
    source: io::Error,
}

impl ExpectedFileError {
    /// Whether the system ran out of a resource, in which case the file itself may be fine.
    pub(super) fn is_shortage(&self) -> bool {
        flotilla_os::is_shortage(&self.source)
    }

    fn hint(&self) -> &'static str {
        match self.source.kind() {
            io::ErrorKind::NotFound => "; --update creates it if the test exits as expected",
            _ => "",
        }
    }
}

/// Reads a test's expected file, if it has one, from this machine's tree. With `allow_missing`, a
/// missing file is treated as empty.
///
/// # Errors
/// The file cannot be read: see [`LeaseResult::from_run`](crate::executor::LeaseResult::from_run).
pub fn expected_output(
    case: &TestCase,
    root: &ReadRoot,
    allow_missing: bool,
) -> Result<Option<Vec<u8>>, ExpectedFileError> {
    let Some(file) = &case.expected_file else {
        return Ok(None);
    };
    let path = PathBuf::from(file.resolve(root));
    match read_tree_file(root, &path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if allow_missing && error.kind() == io::ErrorKind::NotFound => {
            Ok(Some(Vec::new()))
        }
        Err(source) => Err(ExpectedFileError { path, source }),
    }
}

/// Replaces each location in `NAME.js` or `NAME.harness.js` that `origin` can resolve.
fn replace_locations<'t>(
    text: &'t [u8],
    name: &[u8],
    origin: impl Fn(bool, Option<usize>) -> Option<String>,
) -> Cow<'t, [u8]> {
    let mut written = Vec::new();
    let mut copied = 0;
    for start in memchr::memmem::find_iter(text, name) {
        let after = &text[start + name.len()..];
        let (in_harness, after) = match (
            after.strip_prefix(b".harness.js"),
            after.strip_prefix(b".js"),
        ) {
            (Some(after), _) => (true, after),
            (None, Some(after)) => (false, after),
            (None, None) => continue,
        };
        if after.first().is_some_and(u8::is_ascii_alphanumeric) {
            continue;
        }
        let position = line_after_path(after);
        let line = position.map(|(line, _)| line);
        let Some(location) = origin(in_harness, line) else {
            continue;
        };
        written.extend_from_slice(&text[copied..start]);
        written.extend_from_slice(location.as_bytes());
        let length = position.map_or(0, |(_, length)| length);
        // Keep the quote that ends the path.
        written.extend(
            after[..length]
                .first()
                .filter(|byte| matches!(byte, b'"' | b'\'')),
        );
        copied = text.len() - after.len() + length;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    written.extend_from_slice(&text[copied..]);
    Cow::Owned(written)
}

/// Returns the line number at the start of what follows a path, and the length of the text up to its end.
fn line_after_path(after: &[u8]) -> Option<(usize, usize)> {
    // Perl's JE prints `FILE, line N`, and Rhino `"FILE", line N`.
    const SEPARATORS: [&str; 4] = [", line ", ": line ", " line ", ":"];
    let unquoted = match after {
        [b'"' | b'\'', rest @ ..] => rest,
        _ => after,
    };
    let rest = SEPARATORS
        .iter()
        .find_map(|separator| unquoted.strip_prefix(separator.as_bytes()))?;
    let digit_count = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let line = str::from_utf8(&rest[..digit_count]).ok()?.parse().ok()?;
    Some((line, after.len() - rest.len() + digit_count))
}

/// The exit statuses caused by SIGKILL: of the killed process itself, and of a shell whose child
/// was killed.
const KILLED: [ProcessExit; 2] = [ProcessExit::Signal(9), ProcessExit::Code(128 + 9)];

/// The number of OOM kills accounted for: those that predate the run, plus those attributed to a
/// test since.
#[derive(Debug)]
pub(super) struct OomKillCounter(AtomicU64);

impl OomKillCounter {
    /// Starts from the kernel's current count.
    pub(super) fn from_now() -> Self {
        Self(oom_kills().unwrap_or(u64::MAX).into())
    }

    /// Attributes a failure to running out of memory if there is an unaccounted OOM kill. The
    /// kernel does not report which process it killed, but SIGKILL has few other sources.
    pub(super) fn explain(&self, output: &ProcessOutput, judgement: &mut Judgement) {
        let is_killed = KILLED.contains(&output.exit)
            && !output.timed_out
            && judgement.outcome != Outcome::Pass;
        if is_killed && oom_kills().is_some_and(|kills| self.claim(kills)) {
            let mut reason = output.exit.reason_with(
                ": out of memory (the OOM killer was triggered; try fewer tests at a time with -j)",
            );
            reason.kind = flotilla_messages::FailureReasonKind::OutOfMemory;
            judgement.why = Some(reason);
        }
    }

    /// Claims one of the `kills` so far. Returns false if all are accounted for.
    fn claim(&self, kills: u64) -> bool {
        let next = |accounted| (accounted < kills).then(|| accounted + 1);
        self.0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, next)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_those_of_the_trees_own_files() {
        let origin = |in_harness, line: Option<usize>| match (in_harness, line) {
            (true, Some(line)) => Some(format!("/t/assert.js:{line}")),
            (false, Some(1)) | (true, None) => None,
            (false, Some(line)) => Some(format!("/t/a.js:{}", line - 1)),
            (false, None) => Some("/t/a.js".into()),
        };
        let text =
            "at /x/c.js:12:3\nat f (/x/c.harness.js:7)\n/x/c.js:1: /x/c.js, /x/c.json /x/c.js";
        let named = replace_locations(text.as_bytes(), b"/x/c", origin).into_owned();
        assert_eq!(
            String::from_utf8(named).unwrap(),
            "at /t/a.js:11:3\nat f (/t/assert.js:7)\n/x/c.js:1: /t/a.js, /x/c.json /t/a.js"
        );
        let named = |text| replace_locations(text, b"/x/c", origin);
        assert_eq!(named(b"/x/c.js, line 99."), named(b"/x/c.js:99."));
        assert_eq!(
            *named(br#"js: "/x/c.js", line 99"#),
            *br#"js: "/t/a.js:98""#
        );
    }

    #[test]
    fn each_new_kill_explains_one_test() {
        let kills = OomKillCounter(5.into());
        assert_eq!(
            [5, 7, 7, 7].map(|count| kills.claim(count)),
            [false, true, true, false]
        );
    }
}
