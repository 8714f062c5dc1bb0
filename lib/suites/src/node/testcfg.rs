//! Reads the kind of one of Node's suites from its `testcfg.py`, which is parsed, not executed.

use flotilla_messages::hash::hash;

/// The kinds of suites, named after the classes in Node's runner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeSuiteClass {
    /// Files `test-*.js` and `test-*.mjs`, which may run in parallel.
    Parallel,
    /// As `Parallel`, but one at a time.
    Serial,
    /// `Parallel` in checkouts that define `Serial`, and `Serial` in older ones.
    Simple,
    /// As `Simple`, without core files.
    Abort,
    /// As `Simple`, with 5 GiB of address space.
    WasmAllocation,
    /// `Parallel` if the disk has room for copies of the binary, else `Serial`.
    SingleExecutable,
    /// Files `*/*.js` beside native addons.
    Addon,
    /// As `Addon`, but always one at a time.
    SerialAddon,
    /// All scripts, each with its expected output.
    Message,
    /// As `Message`, in a terminal.
    Terminal,
}

/// The configuration in a `testcfg.py`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSuiteConfig {
    /// The kind of the suite.
    pub class: NodeSuiteClass,
    /// The name of the status file without its extension. Also determines the timeout factor.
    pub section: String,
    /// Whether the tests are expected to fail.
    pub negative: bool,
    /// For suites with expected output: whether `// Env:` is supported.
    pub reads_env: bool,
    /// Whether the file was fully recognized. This is false for a guess, and for a file that
    /// resembles one of the known programs but matches none of its known versions.
    pub is_exact: bool,
}

/// Why a `testcfg.py` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TestcfgError {
    #[error(transparent)]
    Read(#[from] std::io::Error),
    #[error("`{0}` is not understood")]
    Line(String),
    #[error("it does not specify a kind of suite")]
    NoKind,
}

/// The `testcfg.py` files that contain real logic: the kind of suite, the file's last line, and the
/// hashes of its [`code`] from Node 18 on.
const PROGRAMS: [(NodeSuiteClass, &str, &[u64]); 4] = [
    (
        NodeSuiteClass::Message,
        "return MessageTestConfiguration(context, root, 'message')",
        &[0x8185_ef70_dbda_457d, 0xafb4_3c3c_6509_8564],
    ),
    (
        NodeSuiteClass::Terminal,
        "return TTYTestConfiguration(context, root, 'pseudo-tty')",
        &[0x1fe1_8a75_1e77_11f0, 0x35d6_783b_2855_d491],
    ),
    (
        NodeSuiteClass::SingleExecutable,
        "return testpy.ParallelTestConfiguration(context, root, 'sea')",
        &[0x7622_2ee2_325d_fd47],
    ),
    (
        NodeSuiteClass::SingleExecutable,
        "return testpy.SimpleTestConfiguration(context, root, 'sea')",
        &[0x61b9_60bd_989b_2454],
    ),
];
const SEARCH_PATH: &str = "sys.path.append(os.path.join(os.path.dirname(__file__), '..'))";
const FUNCTION: &str = "def GetConfiguration(context, root):";

impl NodeSuiteConfig {
    /// Parses a `testcfg.py`.
    ///
    /// # Errors
    /// The file has neither the usual form nor that of a known program.
    pub fn read(text: &str) -> Result<Self, TestcfgError> {
        let lines = code(text);
        Self::from_usual_form(&lines).or_else(|error| Self::from_program(&lines).ok_or(error))
    }

    /// Returns a best guess for a file that is not recognized. The upstream runner's listing takes
    /// precedence.
    pub fn guess(suite: &str) -> Self {
        Self {
            class: NodeSuiteClass::Serial,
            section: suite.into(),
            negative: false,
            reads_env: false,
            is_exact: false,
        }
    }

    /// Parses the usual form. The error contains the first line that deviates from it.
    fn from_usual_form(lines: &[String]) -> Result<Self, TestcfgError> {
        let differs = |line: &str| TestcfgError::Line(line.into());
        let is_module = |name: &str| ["sys", "os", "copy", "testpy"].contains(&name.trim());
        let is_import = |line: &str| {
            line.strip_prefix("import ")
                .is_some_and(|names| names.split(',').all(is_module))
        };
        let rest = lines
            .iter()
            .map(String::as_str)
            .skip_while(|line| is_import(line) || *line == SEARCH_PATH);
        // The usual file imports `testpy` and defines one function that returns
        // `testpy.KINDTestConfiguration(context, root, SECTION)`. A suite whose tests must fail
        // first copies the context and sets `expect_fail` in it. Any other line could change which
        // tests run, so such a file is not recognized.
        let (negative, return_line, extra_line) = match &rest.collect::<Vec<_>>()[..] {
            &[
                FUNCTION,
                "myContext = copy.copy(context)",
                "myContext.expect_fail = 1",
                return_line,
                ref more @ ..,
            ] => (true, return_line, more.first().copied()),
            &[FUNCTION, return_line, ref more @ ..] => (false, return_line, more.first().copied()),
            &[] | &[FUNCTION] => return Err(TestcfgError::NoKind),
            &[other, ..] => return Err(differs(other)),
        };
        let context = if negative { "myContext" } else { "context" };
        let call = return_line.strip_circumfix("return testpy.", "')");
        let parts =
            call.and_then(|call| call.split_once(&format!("TestConfiguration({context}, root, '")));
        let (class, section) = parts
            .filter(|(_, section)| !section.contains(['\'', '/']))
            .ok_or(differs(return_line))?;
        let class = match class {
            "Parallel" => NodeSuiteClass::Parallel,
            "Simple" => NodeSuiteClass::Simple,
            "Serial" => NodeSuiteClass::Serial,
            "SerialAddon" => NodeSuiteClass::SerialAddon,
            "Abort" => NodeSuiteClass::Abort,
            "WasmAllocation" => NodeSuiteClass::WasmAllocation,
            "Addon" => NodeSuiteClass::Addon,
            _ => return Err(differs(return_line)),
        };
        let read = Self {
            class,
            section: section.into(),
            negative,
            reads_env: false,
            is_exact: true,
        };
        extra_line.map_or(Ok(read), |line| Err(differs(line)))
    }

    fn from_program(lines: &[String]) -> Option<Self> {
        let (class, last, hashes) = PROGRAMS
            .iter()
            .find(|(_, last, _)| lines.last().is_some_and(|line| line == last))?;
        Some(Self {
            class: *class,
            section: last.split('\'').nth(1)?.into(),
            negative: false,
            reads_env: lines.iter().any(|line| line.starts_with("ENV_PATTERN")),
            is_exact: hashes.contains(&hash(&lines.join("\n"))),
        })
    }
}

/// Returns the lines without comments, indentation and blank lines, and with quotes normalized.
fn code(text: &str) -> Vec<String> {
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.replace('"', "'")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(body: &str) -> Result<(NodeSuiteClass, String, bool), String> {
        let text = format!(
            "import sys, os\n{SEARCH_PATH}\nimport testpy\n\n# why\n{FUNCTION}\n  {body}\n"
        );
        NodeSuiteConfig::read(&text)
            .map(|read| (read.class, read.section, read.negative))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_six_lines_name_the_kind_and_the_section() {
        let abort = read("return testpy.AbortTestConfiguration(context, root, \"x\")");
        assert_eq!(abort, Ok((NodeSuiteClass::Abort, "x".into(), false)));
        let known_issues = "myContext = copy.copy(context)\n  myContext.expect_fail = 1\n  \
                            return testpy.SimpleTestConfiguration(myContext, root, 'k')";
        assert_eq!(
            read(known_issues),
            Ok((NodeSuiteClass::Simple, "k".into(), true))
        );
    }

    #[test]
    fn anything_else_is_refused_with_its_line() {
        let known = "return testpy.SimpleTestConfiguration(context, root, 'x')";
        for (body, line) in [
            (
                "return testpy.NewTestConfiguration(context, root, 'x')",
                "NewTest",
            ),
            (
                "return testpy.SimpleTestConfiguration(context, root, 'x', ['--a'])",
                "--a",
            ),
            (
                "return testpy.SimpleTestConfiguration(context, root, 'x', 'y')",
                "'y'",
            ),
            (&format!("context.timeout = 1\n{known}"), "timeout"),
            (&format!("{known}\nos.remove('a')"), "remove"),
        ] {
            assert!(read(body).unwrap_err().contains(line), "{body}");
        }
        assert_eq!(
            NodeSuiteConfig::read("").unwrap_err().to_string(),
            "it does not specify a kind of suite"
        );
    }

    #[test]
    fn a_changed_program_is_known_by_its_last_line_but_is_not_exact() {
        let read = NodeSuiteConfig::read(&format!(
            "ENV_PATTERN = 1\n{FUNCTION}\n  {}\n",
            PROGRAMS[0].1
        ))
        .unwrap();
        assert_eq!(
            (read.class, read.reads_env, read.is_exact),
            (NodeSuiteClass::Message, true, false)
        );
    }
}
