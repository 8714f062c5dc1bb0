//! What comes before and after the process of a test, wherever that runs.

use std::io;
use std::path::Path;

use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::untrusted::LONG;
use flotilla_messages::{
    Judgement, Outcome, Output, SetupCommand, TestCase, shell_words, untrusted_lines,
};
use flotilla_os::ReadRoot;

use super::client_paths::ClientPaths;
use super::origins::name_origins;
use super::tree_file::read_tree_file;

/// The number of lines of each stream of a setup command that explain its failure.
const SETUP_LINES: usize = 20;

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
    /// Names the origins of made files in the output, adds the difference from the expected output, and cuts it.
    pub fn of(&self, mut output: Output, judgement: Judgement) -> JudgedRun {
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
            name_origins(&mut output, recipe, compiled, root, client);
        }
        let difference = difference(case, &output, &judgement, expected);
        [&mut output.stdout, &mut output.stderr]
            .into_iter()
            .for_each(|it| it.cut_to(cap));
        JudgedRun {
            output,
            judgement,
            difference,
        }
    }
}

/// Reads the expected file of a test from this machine's own tree, if it has one.
///
/// # Errors
/// Why it cannot be read: see [`LeaseResult::of_run`](crate::executor::LeaseResult::of_run).
pub fn expected_output(case: &TestCase, root: &ReadRoot) -> Result<Option<Vec<u8>>, String> {
    expected(case, root, false)
}

/// Says why the tests of a setup command that has failed with this output cannot run.
pub fn setup_failure(command: &SetupCommand, output: &Output) -> String {
    let how = match output.timed_out {
        true => format!("it did not end within {} s", command.timeout.as_secs_f64()),
        false => format!("it ended with {}", output.exit),
    };
    let texts = [&output.stdout, &output.stderr].map(|stream| last_lines(&stream.text()));
    setup_failed(
        command,
        &texts
            .into_iter()
            .filter(|it| !it.is_empty())
            .fold(how, |all, it| format!("{all}\n{it}")),
    )
}

pub(super) fn setup_failed(command: &SetupCommand, why: &str) -> String {
    let words = shell_words::words(command.relative_argv());
    format!(
        "the setup command `{}` failed: {why}",
        String::from_utf8_lossy(&words)
    )
}

/// Returns the end of a text: what a program prints last usually explains its failure.
fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.trim_end().lines().collect();
    untrusted_lines(
        lines[lines.len().saturating_sub(SETUP_LINES)..].join("\n"),
        LONG / 2,
    )
}

/// Returns how an output differs from the expected one, if that explains an unexpected outcome.
fn difference(
    case: &TestCase,
    output: &Output,
    judgement: &Judgement,
    expected: Option<&[u8]>,
) -> Option<String> {
    // V8 also shows a difference for a test that should fail and passed. Reporting a mismatch would be wrong there.
    if case.expectation.allows(judgement.outcome) || judgement.outcome == Outcome::Pass {
        return None;
    }
    // A process that a signal has ended did not print everything.
    if case.judge.crashed(output) {
        return None;
    }
    let file = case.expected_file.as_ref()?.relative();
    flotilla_judge::difference(&case.judge, output, expected, &file)
}

/// Reads the expected file. With `may_lack_it`, a missing file counts as an empty one.
pub(super) fn expected(
    case: &TestCase,
    root: &ReadRoot,
    may_lack_it: bool,
) -> Result<Option<Vec<u8>>, String> {
    let Some(file) = &case.expected_file else {
        return Ok(None);
    };
    let path = file.resolve(root);
    match read_tree_file(root, path.as_ref()) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if may_lack_it && error.kind() == io::ErrorKind::NotFound => {
            Ok(Some(Vec::new()))
        }
        Err(error) => {
            let hint = if error.kind() == io::ErrorKind::NotFound {
                "; --update writes it"
            } else {
                ""
            };
            Err(format!(
                "cannot read the expected output {}: {error}{hint}",
                Path::new(&path).display()
            ))
        }
    }
}
