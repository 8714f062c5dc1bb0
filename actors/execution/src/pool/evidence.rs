//! What explains the outcome of a test, wherever its process has run: the difference from the expected
//! output, the tree's own names for the lines of a file that was put together, and a lack of memory.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use flotilla_judge::{FailedAttempt, without_scratch_paths};
use flotilla_messages::judge::COMMENTS_OF;
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::untrusted::{SHORT, untrusted_lines};
use flotilla_messages::{
    Captured, Exit, Judgement, Outcome, Output, Reason, Recipe, SourceExcerpt, SourceLine,
    Subtests, TestCase,
};
use flotilla_os::machine::oom_kills;
use flotilla_os::{PathExt, ReadRoot};

use super::baseline::program_path;
use super::client_paths::ClientPaths;
use super::scratch_dir::read_tree_file;

/// The number of lines before and after a failing one that reports show.
const EXCERPT_CONTEXT: usize = 4;

/// What turns a judged output into the result that reports show.
pub struct RunEvidence<'a> {
    /// The test.
    pub case: &'a TestCase,
    /// The content of its expected file.
    pub expected: Option<&'a [u8]>,
    /// The root of the tree on this machine.
    pub root: &'a ReadRoot,
    /// The path of the file that was made for the test.
    pub compiled: Option<&'a Path>,
    /// The paths of the client, if the tree is a client's. The output has them already.
    pub client: Option<&'a ClientPaths>,
    /// The number of bytes to keep of each stream.
    pub cap: usize,
}

impl RunEvidence<'_> {
    /// Names the origins of made files in the output, adds the difference from the expected output and the reason of
    /// a failure, and cuts the output. A known failure gets these too, for `--show-known`.
    pub fn complete(&self, mut output: Output, mut judgement: Judgement) -> JudgedRun {
        let Self {
            case,
            expected,
            root,
            compiled,
            client,
            cap,
        } = *self;
        flotilla_judge::remove_reports(&case.judge, &mut output);
        if let (Some(recipe), Some(compiled)) = (&case.recipe, compiled) {
            name_origins(&mut output, &mut judgement, recipe, compiled, root, client);
        }
        if let Some(why) = &mut judgement.why {
            *why = without_scratch_paths(why).into_owned();
        }
        let difference = difference(case, &output, &judgement, expected);
        let is_failure = matches!(judgement.outcome, Outcome::Fail | Outcome::Crash);
        if is_failure && let Some(why) = &judgement.why {
            let reason = match &output.subtests {
                // The subtests say better than the output why their file fails.
                Some(subtests) if judgement.outcome == Outcome::Fail => Reason {
                    place: self.place_of_first(subtests),
                    message: why.clone(),
                },
                _ => self.reason(&output, why, difference.as_deref()),
            };
            self.add_source(reason.place.as_ref(), &mut output, &judgement);
            judgement.why = Some(reason.to_string());
        } else if judgement.outcome == Outcome::Pass
            && let Some(subtests) = &output.subtests
            && let Some(failing) = subtests.with_known_failures()
        {
            self.add_source(
                self.place_of_first(&failing).as_ref(),
                &mut output,
                &judgement,
            );
        }
        output.stdout.cut_to(cap);
        output.stderr.cut_to(cap);
        JudgedRun {
            output,
            judgement,
            difference,
            warm_attempt: None,
        }
    }

    /// Returns where the subtest that reports list first has failed.
    fn place_of_first(&self, subtests: &Subtests) -> Option<SourceLine> {
        let unexpected = flotilla_judge::unexpected_subtests(subtests);
        unexpected.first()?.place(self.case)
    }

    /// Adds the lines around the place of a failure to its output.
    fn add_source(&self, place: Option<&SourceLine>, output: &mut Output, judgement: &Judgement) {
        if let Some(place) = place
            && let Some(file) = self.visible_file(place)
            && let since = self.time_of_source(place, output, judgement)
            && let Some(excerpt) = excerpt(self.root, &file, place.line, since)
        {
            output.diagnosis_mut().source = Some(excerpt);
        }
    }

    /// Returns the file of a place, if it is a visible file of the tree, or the test itself. The test has chosen the place,
    /// and the lines end up in reports that may be published.
    fn visible_file(&self, place: &SourceLine) -> Option<PathBuf> {
        // A link may lead anywhere, so the path of the file itself decides.
        let file = self.root.join(&place.file).real_path().ok()?;
        let Ok(below_root) = file.strip_prefix(self.root.real_path().ok()?) else {
            // The user has named a checkout of test262 outside the tree.
            let is_test = self.case.source_file().map(Path::new) == Some(&file);
            return is_test.then_some(file);
        };
        let is_hidden = |part: &OsStr| part.as_encoded_bytes().starts_with(b".");
        (!below_root.iter().any(is_hidden)).then(|| below_root.to_owned())
    }

    /// Returns the time as of which the lines of a place are meant. Those of a crash are as old as the engine's build.
    fn time_of_source(
        &self,
        place: &SourceLine,
        output: &Output,
        judgement: &Judgement,
    ) -> Option<SystemTime> {
        let is_of_test = self.case.source_file() == Some(&place.file);
        // The files of a client have the times at which they arrived.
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
    fn reason(&self, output: &Output, why: &str, difference: Option<&str>) -> Reason {
        let source = self
            .case
            .source_file()
            .and_then(|file| self.root.text(file));
        let mut root = self.root.display().to_string();
        if let Some(client) = self.client {
            root = client.rewrite_text(root);
        }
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

/// Returns the lines around a line of a file. A file that has changed after `since` has other lines by now.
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
    // Some engines end a line at these too, so that their numbers may be other than ours.
    let has_other_end = |text: &str| text.contains(['\r', '\u{2028}', '\u{2029}']);
    if source.lines().take(line).any(has_other_end) {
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
    output: &Output,
    judgement: &Judgement,
    expected: Option<&[u8]>,
) -> Option<String> {
    // V8 also shows a difference for a test that should fail and passed. Reporting a mismatch would be wrong there. A process
    // that has crashed did not print everything.
    let is_known_hang =
        judgement.outcome == Outcome::Timeout && case.expectation.allows(Outcome::Timeout);
    if is_known_hang || !matches!(judgement.outcome, Outcome::Fail | Outcome::Timeout) {
        return None;
    }
    let file = match &case.expected_file {
        Some(file) => file.relative(),
        None => format!("{COMMENTS_OF}{}", case.source_file().unwrap_or("the test")),
    };
    flotilla_judge::difference(&case.judge, output, expected, &file)
}

/// Why the expected file of a test cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the expected output {}: {source}{}", path.display(), self.hint())]
pub struct ExpectedFileError {
    path: PathBuf,
    source: io::Error,
}

impl ExpectedFileError {
    /// Whether the system is short of a resource. That says nothing about the file.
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

/// Reads the expected file of a test from this machine's own tree, if the test has one. With
/// `may_lack_it`, a missing file counts as an empty one.
///
/// # Errors
/// The file cannot be read: see [`LeaseResult::from_run`](crate::executor::LeaseResult::from_run).
pub fn expected_output(
    case: &TestCase,
    root: &ReadRoot,
    may_lack_it: bool,
) -> Result<Option<Vec<u8>>, ExpectedFileError> {
    let Some(file) = &case.expected_file else {
        return Ok(None);
    };
    let path = PathBuf::from(file.resolve(root));
    match read_tree_file(root, &path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if may_lack_it && error.kind() == io::ErrorKind::NotFound => {
            Ok(Some(Vec::new()))
        }
        Err(source) => Err(ExpectedFileError { path, source }),
    }
}

/// Replaces places such as `COMPILED:12` in the output, and in the judge's quotations of it, by the tree's own file and line.
/// `compiled` is the path of the file that was put together; if there is a `client`, the output has its paths already.
fn name_origins(
    output: &mut Output,
    judgement: &mut Judgement,
    recipe: &Recipe,
    compiled: &Path,
    root: &ReadRoot,
    client: Option<&ClientPaths>,
) {
    let shown = |path: &Path| {
        let text = path.display().to_string();
        client.map_or_else(|| text.clone(), |client| client.rewrite_text(text.clone()))
    };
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
        Some(shown(&root.join(file)) + &line)
    };
    let name = shown(&compiled.with_extension(""));
    if let Some(why) = &mut judgement.why {
        let named = renamed(why.as_bytes(), name.as_bytes(), origin);
        *why = String::from_utf8_lossy(&named).into_owned();
    }
    for stream in [&mut output.stdout, &mut output.stderr] {
        let (head, tail) = stream.parts();
        let [head, tail] = [head, tail].map(|part| renamed(part, name.as_bytes(), origin));
        if let (Cow::Borrowed(_), Cow::Borrowed(_)) = (&head, &tail) {
            continue;
        }
        let bytes = [&*head, &*tail].concat();
        let tail = tail.len();
        *stream = Captured {
            total: stream.cut().saturating_add(bytes.len() as u64),
            bytes,
            tail,
        };
    }
}

/// Replaces each place in `NAME.js` and `NAME.harness.js` that `origin` knows.
fn renamed<'t>(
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
        let digits = after.strip_prefix(b":").unwrap_or_default();
        let digits = &digits[..digits
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()];
        let line = std::str::from_utf8(digits)
            .ok()
            .and_then(|digits| digits.parse().ok());
        let Some(place) = origin(in_harness, line) else {
            continue;
        };
        written.extend_from_slice(&text[copied..start]);
        written.extend_from_slice(place.as_bytes());
        let length = line.map_or(0, |_| 1 + digits.len());
        copied = text.len() - after.len() + length;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    written.extend_from_slice(&text[copied..]);
    Cow::Owned(written)
}

/// The ends of a process that SIGKILL causes: its own, and that of a shell whose child got it.
const KILLED: [Exit; 2] = [Exit::Signal(9), Exit::Code(128 + 9)];

/// The kills by the kernel's OOM killer that were there at the start, or have explained a test since.
#[derive(Debug)]
pub(super) struct OomKills(AtomicU64);

impl OomKills {
    /// Begins to count.
    pub(super) fn from_now() -> Self {
        Self(oom_kills().unwrap_or(u64::MAX).into())
    }

    /// Adds the lack of memory to the reason of a failure, if the OOM killer has struck. The kernel does not say whom it
    /// has killed, but SIGKILL has few other senders.
    pub(super) fn explain(&self, output: &Output, judgement: &mut Judgement) {
        let is_killed = KILLED.contains(&output.exit)
            && !output.timed_out
            && judgement.outcome != Outcome::Pass;
        if is_killed && oom_kills().is_some_and(|kills| self.claim(kills)) {
            judgement.why = Some(format!(
                "ended by {}: out of memory (the OOM killer has struck; try fewer tests at a time with -j)",
                output.exit
            ));
        }
    }

    /// Takes one of the `kills` so far, unless each is accounted for.
    fn claim(&self, kills: u64) -> bool {
        let next = |known| (known < kills).then(|| known + 1);
        self.0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next)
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
        let named = renamed(text.as_bytes(), b"/x/c", origin).into_owned();
        assert_eq!(
            String::from_utf8(named).unwrap(),
            "at /t/a.js:11:3\nat f (/t/assert.js:7)\n/x/c.js:1: /t/a.js, /x/c.json /t/a.js"
        );
    }

    #[test]
    fn each_new_kill_explains_one_test() {
        let kills = OomKills(5.into());
        assert_eq!(
            [5, 7, 7, 7].map(|count| kills.claim(count)),
            [false, true, true, false]
        );
    }
}
