//! Runs a Python script as a list command, to query the tree's upstream runner.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::time::{Duration, Instant};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{ListCommand, ListOutput, shell_words};
use serde::de::DeserializeOwned;

use crate::common::error::ListError;
use crate::common::options::ListingContext;

/// The prefix of each line of results. The tree's code, or a wrapper around Python, may print other
/// lines.
const MARK: &[u8] = b"flotilla: ";
/// The environment variable that carries the script's source. Passing it as an argument would make
/// the command unreadable in messages.
const SOURCE_VARIABLE: &str = "FLOTILLA_SCRIPT";
/// The code that runs before each script. It checks and reports the version of Python.
const PRELUDE: &str = include_str!("prelude.py");
/// How many lines from the end of stderr an error shows. A traceback ends with the location and the
/// cause, and the version of Python follows.
const SHOWN_LINES: usize = 7;

/// A script that prints JSON values, each on a line that starts with [`MARK`].
pub struct PythonScript {
    /// A description of the script, which is included in its command line as a comment.
    pub purpose: &'static str,
    /// The source. It must also parse as Python 2, so that [`PRELUDE`] can report
    /// that it needs Python 3.
    pub source: &'static str,
    /// The output limit in bytes.
    pub max_output: usize,
    /// The timeout if `list-timeout` is not set.
    pub default_timeout: Duration,
}

impl PythonScript {
    /// The output limit for a script that lists any suite. Each test takes less than a kilobyte,
    /// and test262 has half a million with the `exhaustive` variants.
    pub const MAX_LISTING: usize = 2 << 30;

    /// The output limit for a script that lists ordinary suites in a few variants.
    pub const MAX_SMALL_LISTING: usize = 128 << 20;

    /// Runs the script in the root of the tree, with the `python3` in PATH. No bytecode is written.
    ///
    /// # Errors
    /// Python fails to start, exits with an error, times out or exceeds the output limit.
    pub fn run(
        &self,
        args: Vec<OsString>,
        listings: &ListingContext,
    ) -> Result<ScriptOutput, ListError> {
        let code = format!(
            "import os; exec(os.environ.pop(\"{SOURCE_VARIABLE}\"))  # {}",
            self.purpose
        );
        let mut argv = [crate::common::python(), "-c", &code]
            .map(OsString::from)
            .to_vec();
        argv.extend(args);
        if listings.is_verbose {
            (listings.show_progress)(&String::from_utf8_lossy(&shell_words::words(&argv)));
        }
        let env = BTreeMap::from([(SOURCE_VARIABLE.into(), [PRELUDE, self.source].concat())]);
        let listings = ListingContext {
            timeout: listings.timeout.or(Some(self.default_timeout)),
            ..listings.clone()
        };
        let (timeout, timeout_description) = listings.limit(Instant::now());
        let command = ListCommand {
            argv,
            dir: None,
            env,
            unset_env: Vec::new(),
            timeout,
            max_output: self.max_output,
        };
        let output = listings.run(&command)?;
        match ListError::from_output(&output, self.max_output, &timeout_description, last_lines) {
            Some(error) => Err(error),
            None => Ok(ScriptOutput(output.stdout)),
        }
    }
}

/// Checks that Python 3 is available.
///
/// # Errors
/// See [`PythonScript::run`].
pub fn check(listings: &ListingContext) -> Result<(), ListError> {
    let script = PythonScript {
        purpose: "checks that this is Python 3",
        source: "",
        max_output: 1 << 20,
        default_timeout: ListingContext::DEFAULT_TIMEOUT,
    };
    script.run(Vec::new(), listings).map(drop)
}

/// Returns the argument `NAME=VALUE`.
pub fn option(name: &str, value: impl AsRef<OsStr>) -> OsString {
    OsString::from_iter([name.as_ref(), "=".as_ref(), value.as_ref()])
}

/// The standard output of a script.
#[derive(Debug)]
pub struct ScriptOutput(Vec<u8>);

impl ScriptOutput {
    /// Returns the script's values, in order.
    pub fn values<T: DeserializeOwned>(&self) -> impl Iterator<Item = Result<T, ListError>> {
        let answers = self.lines().filter_map(|line| line.strip_prefix(MARK));
        answers.map(|json| serde_json::from_slice(json).map_err(ListError::Json))
    }

    /// Whether the last line confirms that the script has printed this many values.
    pub fn ends_with_count(&self, count: usize) -> bool {
        self.0
            .trim_ascii_end()
            .ends_with(format!("\nlisted {count}").as_bytes())
    }

    /// Returns the first non-blank line that is not a result.
    pub fn other_line(&self) -> Option<String> {
        let mut others = self.lines().filter(|line| !line.starts_with(MARK));
        others
            .find(|line| !line.trim_ascii().is_empty())
            .map(|line| untrusted_text(line, LONG))
    }

    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        self.0.split(|byte| *byte == b'\n')
    }
}

/// Formats the end of stderr as indented lines below a message.
fn last_lines(output: &ListOutput) -> String {
    let lines = output
        .stderr
        .trim_ascii_end()
        .rsplit(|byte| *byte == b'\n')
        .filter(|line| !line.is_empty());
    let mut shown: Vec<String> = lines
        .take(SHOWN_LINES)
        .map(|line| format!("\n    stderr: {}", untrusted_text(line, LONG)))
        .collect();
    shown.reverse();
    shown.concat()
}
