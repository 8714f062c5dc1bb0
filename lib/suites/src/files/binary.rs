//! Lists the tests in a test binary, such as cctest or a GoogleTest binary.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Instant;

use flotilla_messages::text_file::decode_text;
use flotilla_messages::{ListCommand, ListOutput, SuiteEnv, with_bytes_shown};

use crate::common::error::ListError;
use crate::common::options::ListingContext;

/// The maximum number of attempts to list a binary's tests (V8 9.2 uses the same number).
const ATTEMPTS: usize = 3;
/// The output limit of a list command, in bytes. This is enough for a million tests with long
/// names.
pub const MAX_OUTPUT: usize = 64 << 20;
/// The maximum number of lines that a list command may print. A test takes about 400 bytes of memory.
const MAX_LINES: usize = 2_000_000;
/// The maximum number of bytes, and of lines, of each output stream that an error shows.
const SHOWN: (usize, usize) = (2000, 20);

/// How a binary lists its tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListingFormat {
    /// `--list`: names separated by whitespace.
    Words,
    /// `--list`: a line `**>Test: NAME` for each test, and `Total number of tests: N` (V8 10.3
    /// `test/cctest/testcfg.py`).
    Marked,
    /// `--gtest_list_tests`: see [`google_tests`].
    GoogleTest,
}

impl ListingFormat {
    /// Returns the option that makes a binary list its tests.
    pub fn option(self) -> &'static str {
        match self {
            Self::Words | Self::Marked => "--list",
            Self::GoogleTest => "--gtest_list_tests",
        }
    }
}

/// Returns the names of a binary's tests, sorted. The command is the prefix, the binary, the
/// listing option and `extra`. It runs in `env`, like the tests.
///
/// # Errors
/// [`ListError`]. This is an error rather than a warning, because the run would otherwise omit
/// requested tests.
pub fn list(
    binary: &Path,
    format: ListingFormat,
    prefix: &[String],
    extra: &[String],
    env: SuiteEnv,
    listings: &ListingContext,
) -> Result<Vec<String>, ListError> {
    let mut argv: Vec<OsString> = prefix.iter().map(OsString::from).collect();
    argv.push(binary.into());
    argv.push(format.option().into());
    argv.extend(extra.iter().map(OsString::from));
    let command = ListingCommand {
        argv,
        dir: None,
        env: env.set,
        unset: env.unset,
    };
    let mut names = command.run_for_names(listings, |output| match format {
        ListingFormat::Words => Ok(with_bytes_shown(output)
            .split_whitespace()
            .map(String::from)
            .collect()),
        ListingFormat::Marked => marked_tests(&with_bytes_shown(output)),
        ListingFormat::GoogleTest => google_tests(output),
    })?;
    names.sort_unstable();
    Ok(names)
}

/// Returns the names on lines that are marked as tests. Text before a mark on the same line does
/// not come from the binary.
///
/// # Errors
/// The number of names differs from the total that the binary reports.
fn marked_tests(text: &str) -> Result<Vec<String>, ListError> {
    const MARK: &str = "**>Test: ";
    const TOTAL: &str = "Total number of tests: ";
    let names = text
        .lines()
        .filter_map(|line| line.split_once(MARK))
        .map(|(_, name)| name.to_owned());
    let names: Vec<String> = names.collect();
    let total = text
        .lines()
        .filter_map(|line| line.strip_prefix(TOTAL))
        .next_back()
        .unwrap_or("none");
    if !names.is_empty() && total.parse() != Ok(names.len()) {
        return Err(ListError::Miscounted {
            named: names.len(),
            stated: total.to_owned(),
        });
    }
    Ok(names)
}

/// A command that lists tests.
#[derive(Clone)]
pub struct ListingCommand {
    /// The program and its arguments.
    pub argv: Vec<OsString>,
    /// The working directory, if it is not the root.
    pub dir: Option<PathBuf>,
    /// Environment variables to set.
    pub env: BTreeMap<String, String>,
    /// Environment variables to remove.
    pub unset: Vec<String>,
}

impl ListingCommand {
    /// Runs the command and returns the names that `read` extracts from its output. An empty list
    /// is an error.
    ///
    /// # Errors
    /// [`ListError`]
    pub fn run_for_names(
        self,
        listings: &ListingContext,
        read: impl FnOnce(&[u8]) -> Result<Vec<String>, ListError>,
    ) -> Result<Vec<String>, ListError> {
        let output = self.run(listings, MAX_OUTPUT)?;
        let names = read(&output.stdout)?;
        if names.is_empty() {
            return Err(ListError::Nothing(printed(&output)));
        }
        Ok(names)
    }

    /// Runs the command with an output limit of `max_output` bytes, retrying if it fails.
    ///
    /// # Errors
    /// [`ListError`]
    pub fn run(
        self,
        listings: &ListingContext,
        max_output: usize,
    ) -> Result<ListOutput, ListError> {
        let begun = Instant::now();
        let (timeout, timeout_description) = listings.limit(begun);
        let mut command = ListCommand {
            argv: self.argv,
            dir: self.dir,
            env: self.env,
            unset_env: self.unset,
            timeout,
            max_output,
        };
        let mut attempt = 0;
        loop {
            attempt += 1;
            let output = listings.run(&command)?;
            let Some(error) =
                ListError::from_output(&output, max_output, &timeout_description, printed)
            else {
                let stdout = decode_text(&output.stdout);
                if memchr::memchr_iter(b'\n', &stdout).count() > MAX_LINES {
                    return Err(ListError::TooManyLines(MAX_LINES));
                }
                return Ok(ListOutput { stdout, ..output });
            };
            // All attempts share one timeout.
            command.timeout = timeout.saturating_sub(begun.elapsed());
            let is_retryable = matches!(error, ListError::Failed { .. });
            if !is_retryable || attempt == ATTEMPTS || command.timeout.is_zero() {
                return Err(error);
            }
        }
    }
}

/// Parses one name per line, ignoring surrounding whitespace and blank lines.
///
/// # Errors
/// A name that is not UTF-8.
pub fn lines(output: &[u8]) -> Result<Vec<String>, ListError> {
    // Each of the files that `cat` joins may begin with a byte order mark.
    let is_padding = |char: char| char.is_whitespace() || char == '\u{feff}';
    if output.contains(&0) {
        return Err(ListError::NulByte);
    }
    let lines = output.split(|byte| *byte == b'\n').map(with_bytes_shown);
    lines
        .filter(|line| !line.trim_matches(is_padding).is_empty())
        .map(|line| text(line.trim_matches(is_padding), matches!(line, Cow::Owned(_))))
        .collect()
}

/// Parses the test list of a GoogleTest binary.
///
/// A test suite's name ends with `.`, and its tests follow on lines indented by two spaces. Either
/// may be followed by a comment (`# TypeParam = int`). All other lines come from the program itself
/// rather than GoogleTest.
///
/// # Errors
/// A name that is not UTF-8.
pub fn google_tests(output: &[u8]) -> Result<Vec<String>, ListError> {
    google_tests_with(output, &mut |_| false)
}

/// Like [`google_tests`], but asks `is_listing` about each line that may be either a name with spaces or
/// punctuation, or the program's own output.
///
/// # Errors
/// A name that is not UTF-8.
pub fn google_tests_with(
    output: &[u8],
    is_listing: &mut dyn FnMut(&str) -> bool,
) -> Result<Vec<String>, ListError> {
    let mut suite = String::new();
    let mut names = Vec::new();
    for line in output.split(|byte| *byte == b'\n').map(with_bytes_shown) {
        let is_escaped = matches!(line, Cow::Owned(_));
        let whole = line.split("  # ").next().unwrap_or_default().trim_end();
        match line.strip_prefix("  ") {
            Some(_) if suite.is_empty() => {}
            Some(test) => {
                let test = only_word(test)
                    .filter(|word| is_test_name(word))
                    .or_else(|| {
                        let name = whole.strip_prefix("  ")?;
                        (!name.starts_with(' ') && is_listing(&line)).then_some(name)
                    });
                if let Some(test) = test {
                    names.push(text(
                        &format!("{suite}{test}"),
                        is_escaped && test.contains("\\x"),
                    )?);
                }
            }
            None => {
                // Strip a leading message such as `Loading...`, which may lack its newline.
                let before_comment = line.split('#').next().unwrap_or_default();
                let rest = before_comment
                    .rsplit_once("...")
                    .map_or(&*line, |(_, rest)| rest.trim_start());
                let name = only_word(rest)
                    .filter(|word| word.ends_with('.'))
                    .or_else(|| (whole.ends_with('.') && is_listing(&line)).then_some(whole));
                if let Some(name) = name {
                    suite = text(name, is_escaped)?;
                }
            }
        }
    }
    Ok(names)
}

/// Returns whether a word can be a test's name. Macros allow letters, digits and `_`, parameters
/// add `/`, and `testing::RegisterTest` accepts any name, such as a file name. A word that ends in
/// punctuation is assumed to be a log message.
fn is_test_name(word: &str) -> bool {
    word.contains(char::is_alphanumeric) && !word.ends_with(['.', ':', ',', ';', '!', '?'])
}

/// Returns the first word of a line, if it is followed by nothing or only by a comment.
fn only_word(line: &str) -> Option<&str> {
    let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let rest = rest.trim_start();
    (!word.is_empty() && (rest.is_empty() || rest.starts_with('#'))).then_some(word)
}

/// Returns the name, or an error if its line contained invalid UTF-8 that had to be escaped.
fn text(name: &str, is_escaped: bool) -> Result<String, ListError> {
    if is_escaped {
        Err(ListError::NotText(name.to_owned()))
    } else {
        Ok(name.to_owned())
    }
}

/// Formats the command's output as indented lines below a message.
pub fn printed(output: &ListOutput) -> String {
    let (max_bytes, max_lines) = SHOWN;
    let mut shown = String::new();
    for (what, stream) in [("stdout", &output.stdout), ("stderr", &output.stderr)] {
        let text = with_bytes_shown(&stream[..stream.len().min(max_bytes)]);
        for line in text.trim_end().lines().take(max_lines) {
            shown.push_str(&format!("\n    {what}: {line}"));
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Arc;

    use flotilla_messages::for_tests::PlainListRunner;
    use flotilla_messages::{ListCommandRunner, ProcessExit};

    use super::*;

    fn run(script: &str, format: ListingFormat) -> Result<Vec<String>, String> {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("list.sh");
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        // Runs through a shell, because a child process of another test may still hold open a
        // script that was just written.
        let listings = ListingContext {
            runner: Some(Arc::new(PlainListRunner(root.path().to_owned()))),
            ..ListingContext::default()
        };
        list(
            &path,
            format,
            &["/bin/sh".into()],
            &["--extra".into()],
            SuiteEnv::default(),
            &listings,
        )
        .map_err(|e| e.to_string())
    }

    #[test]
    fn words_are_names() {
        assert_eq!(
            run("echo b/2 a/1; echo c", ListingFormat::Words).unwrap(),
            ["a/1", "b/2", "c"]
        );
    }

    #[test]
    fn other_output_of_a_listing_program_is_not_a_test() {
        let listing = "Running main() from gtest_main.cc\nLoading plugins.\n  [INFO] ready\nB.\n  two  # comment\n\
                       loaded 3 modules\n  one\r\n   deeper\n  take care\n\tx\nA/0.  # TypeParam = int\n  x/0  # GetParam() = 5\n";
        assert_eq!(
            google_tests(listing.as_bytes()).unwrap(),
            ["B.two", "B.one", "A/0.x/0"]
        );
        assert_eq!(google_tests(b"A.\n\xff\n  x\n").unwrap(), ["A.x"]);
        assert_eq!(
            google_tests(b"Loading...\n  plugin\ninit... B.\n  x\n").unwrap(),
            ["B.x"]
        );
        // Regression: names that no macro makes were left out, and with them their tests.
        let registered = b"Files.\n  parser/basic.js\n  a-b\n  loading...\n  Note:\n";
        assert_eq!(
            google_tests(registered).unwrap(),
            ["Files.parser/basic.js", "Files.a-b"]
        );
    }

    #[test]
    fn names_that_are_not_utf8_are_refused_and_shown() {
        assert_eq!(lines(b" a b \n\n\xc3\xa9\r\n").unwrap(), ["a b", "\u{e9}"]);
        let refused = |names: Result<Vec<String>, ListError>| names.unwrap_err().to_string();
        assert_eq!(
            refused(lines(b"a\nb\xff\n")),
            "the name b\\xff is not UTF-8"
        );
        assert_eq!(
            refused(google_tests(b"A.\n  x\xff\n")),
            "the name A.x\\xff is not UTF-8"
        );
        assert_eq!(
            refused(google_tests(b"A\xff.\n  x\n")),
            "the name A\\xff. is not UTF-8"
        );
    }

    #[test]
    fn marked_lines_are_names_and_are_counted() {
        let script = |total: &str| {
            format!(
                "echo '**>Test: b/x'; echo 'noise **>Test: a/y'; echo other; echo 'Total number of tests: {total}'"
            )
        };
        assert_eq!(
            run(&script("2"), ListingFormat::Marked).unwrap(),
            ["a/y", "b/x"]
        );
        assert_eq!(
            run(&script("3"), ListingFormat::Marked).unwrap_err(),
            "it lists 2 tests, but reports a total of 3"
        );
        assert_eq!(
            run("echo '**>Test: a'", ListingFormat::Marked).unwrap_err(),
            "it lists 1 tests, but reports a total of none"
        );
        assert_eq!(
            run("echo a b", ListingFormat::Marked).unwrap_err(),
            "it lists no tests\n    stdout: a b"
        );
    }

    #[test]
    fn the_option_and_extra_flags_are_given_and_shards_taken_away() {
        let script = "echo \"$1\" \"$2\" \"${GTEST_TOTAL_SHARDS:-none}\"";
        assert_eq!(
            run(script, ListingFormat::Words).unwrap(),
            ["--extra", "--list", "none"]
        );
    }

    #[test]
    fn a_binary_that_cannot_list_is_an_error_with_its_words() {
        assert_eq!(
            run("echo x; echo why >&2; exit 3", ListingFormat::Words).unwrap_err(),
            "it exited with code 3\n    stdout: x\n    stderr: why"
        );
        assert_eq!(
            run("echo", ListingFormat::Words).unwrap_err(),
            "it lists no tests"
        );
        let missing = list(
            Path::new("/nonexistent/x"),
            ListingFormat::Words,
            &[],
            &[],
            SuiteEnv::default(),
            &ListingContext::default(),
        );
        assert_matches!(missing, Err(ListError::Start(_)));
    }

    #[test]
    fn a_second_attempt_counts() {
        let script = "f=\"$PWD/once\"; [ -e \"$f\" ] && { echo a; exit 0; }; touch \"$f\"; exit 1";
        assert_eq!(run(script, ListingFormat::Words).unwrap(), ["a"]);
    }

    /// A command that always ends in the same way.
    #[derive(Debug)]
    struct Fixed(ListOutput);

    impl ListCommandRunner for Fixed {
        fn run(&self, _: &ListCommand) -> Result<ListOutput, flotilla_messages::ListCommandError> {
            Ok(self.0.clone())
        }
    }

    #[test]
    fn a_list_that_is_late_or_endless_is_an_error_with_the_limit() {
        let printed = ListOutput {
            exit: ProcessExit::Signal(9),
            timed_out: false,
            too_long: false,
            stdout: "y\n".repeat(1000).into_bytes(),
            stderr: Vec::new(),
        };
        let error = |output: ListOutput| {
            let listings = ListingContext {
                runner: Some(Arc::new(Fixed(output))),

                end: None,
                ..ListingContext::default()
            };
            list(
                Path::new("x"),
                ListingFormat::Words,
                &[],
                &[],
                SuiteEnv::default(),
                &listings,
            )
            .unwrap_err()
            .to_string()
        };
        let late = error(ListOutput {
            timed_out: true,
            ..printed.clone()
        });
        assert!(
            late.starts_with(
                "it did not finish within 60 s (list-timeout in runner.toml)\n    stdout: y\n"
            ),
            "{late}"
        );
        let long = error(ListOutput {
            too_long: true,
            ..printed.clone()
        });
        assert!(
            long.starts_with("it printed more than 64 MiB\n    stdout: y\n"),
            "{long}"
        );
        assert_eq!(long.lines().count(), 21);
        assert!(error(printed).starts_with("it was killed by signal 9 (SIGKILL)\n"));
    }
}
