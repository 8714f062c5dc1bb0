//! The raw, unvalidated keys of a `suite.toml` and of a test record. The doc comments here become
//! the descriptions in the JSON schemas.

use std::collections::BTreeMap;

use flotilla_messages::ExitRule;
use flotilla_options::Seconds;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::Spanned;

use crate::expectations::table::{ExpectTable, OneOrMany};

/// A test suite for `runner`. See `runner help suites` for examples.
#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct SuiteToml {
    /// How tests are discovered [default: files].
    pub kind: RawDiscoveryMethod,
    /// For kind = "files": globs that match the test files, relative to `dir`. `*` matches within
    /// one directory, and `**` across directories.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub files: Option<OneOrMany>,
    /// For kind = "files": globs that match files to exclude from the suite.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub exclude: Option<OneOrMany>,
    /// For kind = "files": whether test names keep the file extension.
    #[cfg_attr(test, schemars(with = "bool"))]
    pub keep_extensions: Option<Spanned<bool>>,
    /// For kind = "gtest": the GoogleTest binary.
    #[cfg_attr(test, schemars(with = "String"))]
    pub program: Option<Spanned<String>>,
    /// For kind = "list": the command that prints the names of the tests, one per line.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub list: Option<OneOrMany>,
    /// For kind = "list": whether the `list` command prints a JSON record for each test, instead of
    /// only its name.
    #[cfg_attr(test, schemars(with = "bool"))]
    pub records: Option<Spanned<bool>>,
    /// The command that runs one test.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub command: Option<OneOrMany>,
    /// The file to use as a test's standard input, such as `{dir}/{name}.in`. If the file does not
    /// exist, the test has no input.
    #[cfg_attr(test, schemars(with = "String"))]
    pub stdin: Option<Spanned<String>>,
    /// Whether to run each test in its own empty directory instead of the root, and to give it its
    /// own temporary directory.
    pub fresh_dir: bool,
    /// The working directory of the tests and of their listing, such as `{build}/tests` [default: the root].
    #[cfg_attr(test, schemars(with = "String"))]
    pub cwd: Option<Spanned<String>>,
    /// The directory that contains the tests, relative to the suite's directory. It may start with
    /// {build} or {root}.
    #[cfg_attr(test, schemars(with = "String"))]
    pub dir: Option<Spanned<String>>,
    /// Flags to pass to every test through the `{flags}` placeholder.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub flags: Vec<Spanned<String>>,
    /// Environment variables to set for tests, the `list` command, setup commands and the service.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, String>"))]
    pub env: BTreeMap<Spanned<String>, String>,
    /// Environment variables to remove.
    pub unset_env: Vec<String>,
    /// The timeout for each test, in seconds. Overrides --timeout, and is only scaled by SLOW.
    #[cfg_attr(test, schemars(with = "Seconds"))]
    pub timeout: Option<Spanned<Seconds>>,
    /// A multiplier for the test timeout; must be greater than 0 [default: 1].
    #[cfg_attr(test, schemars(with = "f64"))]
    pub timeout_factor: Option<Spanned<f64>>,
    /// A command that runs once on each machine, before the first test that needs it.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub setup: Option<OneOrMany>,
    /// The command with which `--update` accepts the output of one failed test, such as
    /// `./run-tests --rebase {file}`.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub update: Option<OneOrMany>,
    /// A server that runs on each machine for the duration of the tests. It must listen on
    /// 127.0.0.1 at `{port}`.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub service: Option<OneOrMany>,
    /// Number of ports that the service listens on [default: 1].
    #[cfg_attr(test, schemars(with = "usize"))]
    pub service_ports: Option<Spanned<usize>>,
    /// The timeout for each setup command and for starting the service, in seconds [default: 300].
    #[cfg_attr(test, schemars(with = "Seconds"))]
    pub setup_timeout: Option<Spanned<Seconds>>,
    /// Whether to run each test in every selected variant. The variant's flags are added to
    /// `{flags}`.
    pub variants: bool,
    /// Whether the tests may run on other machines, which then get the project's files. By default,
    /// a suite that needs the whole project only runs there if the run asks for other machines.
    #[cfg_attr(test, schemars(with = "bool"))]
    pub distribute: Option<bool>,
    /// Additional files and directories that the tests need, relative to the root.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub inputs: Vec<Spanned<String>>,
    /// For kind = "files": the comment prefix that introduces directives, such as `//`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub directives: Option<Spanned<String>>,
    /// How the outcome of a test is judged.
    pub judge: RawJudge,
    /// Expectations and settings for individual tests.
    #[cfg_attr(test, schemars(with = "Vec<ExpectTable>"))]
    pub expect: Vec<Spanned<ExpectTable>>,
    /// For kind = "files": a different command or additional replacements for some tests.
    #[serde(rename = "override")]
    #[cfg_attr(test, schemars(with = "Vec<RawOverride>"))]
    pub overrides: Vec<Spanned<RawOverride>>,
}

impl SuiteToml {
    /// Whether `records` is true.
    pub fn has_records(&self) -> bool {
        self.records
            .as_ref()
            .is_some_and(|records| *records.get_ref())
    }
}

/// One test, as a line of JSON. Paths are absolute or relative to the root. Defaults come from the
/// `suite.toml`.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "a JSON object"
)]
pub struct RawTestRecord {
    /// The test's name within the suite.
    pub name: String,
    /// The program and its arguments. The program `{shell}` expands to the engine, and the argument
    /// `{flags}` to its flags.
    pub command: Vec<String>,
    /// The mode. Records with the same name must have different modes.
    pub mode: Option<String>,
    /// The test's source file.
    pub file: Option<String>,
    /// Environment variables, in addition to those of the suite.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The working directory [default: the suite's `cwd`, or the root].
    pub cwd: Option<String>,
    /// The file to use as the test's standard input.
    pub stdin: Option<String>,
    /// The text that the test must print to standard output.
    pub expected_stdout: Option<String>,
    /// The text that the test must print to standard error.
    pub expected_stderr: Option<String>,
    /// The timeout in seconds. Not affected by timeout factors or --timeout.
    pub timeout: Option<f64>,
    /// The timeout in seconds if neither the record, the suite nor the run sets one. Only scaled by
    /// SLOW.
    pub default_timeout: Option<f64>,
    /// The expected outcomes and modifiers, such as FAIL, SKIP or SLOW [default: PASS].
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub outcomes: ValueOrList<String>,
    /// The reason for these outcomes.
    pub reason: Option<String>,
    /// The test group. Tests in the same group never run concurrently, even on different machines.
    pub group: Option<String>,
    /// Whether the test runs at the end of the run, while no other test runs on its machine.
    pub alone: Option<bool>,
    /// Why the test cannot be run. It then fails without starting, whatever its expectations are.
    pub unrunnable: Option<String>,
    /// Additional files and directories that the test needs on other machines.
    #[serde(default)]
    pub inputs: Vec<String>,
    /// An object with the same keys as `[judge]`, or a list of such objects. With a list, the test
    /// passes if it satisfies any of them.
    #[serde(default = "one_empty_table")]
    #[cfg_attr(test, schemars(with = "tests::Judges"))]
    pub judge: ValueOrList<toml::Table>,
}

/// One value or a list of them.
#[derive(Debug, Default)]
pub struct ValueOrList<T>(pub Vec<T>);

fn one_empty_table() -> ValueOrList<toml::Table> {
    ValueOrList(vec![toml::Table::new()])
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for ValueOrList<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut value = serde_json::Value::deserialize(deserializer)?;
        if !value.is_array() {
            value = vec![value].into();
        }
        serde_json::from_value(value)
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

/// A different command or judge, or additional replacements, for some tests.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct RawOverride {
    /// Globs that match the test files to apply this override to, relative to `dir`.
    pub files: OneOrMany,
    /// The command that runs each of these tests. If several tables match a test, the last one
    /// wins.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    pub command: Option<OneOrMany>,
    /// Keys that replace those of `[judge]` for these tests. If several tables with this key match
    /// a test, the last one wins.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "RawJudge"))]
    pub judge: Option<RawJudge>,
    /// Replacements to apply after those in `[judge]`.
    #[serde(default)]
    pub replace: Vec<RawReplacement>,
}

/// A replacement to apply to the output before it is compared.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RawReplacement {
    /// A regular expression that matches the text to replace.
    #[cfg_attr(test, schemars(with = "String"))]
    pub pattern: Spanned<String>,
    /// The replacement text. `$1` or `${name}` expands to a capture group, and `$$` to a dollar
    /// sign.
    #[cfg_attr(test, schemars(with = "String"))]
    pub with: Spanned<String>,
}

/// A rule for source comments that specify a test's expected output.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct RawCommentRule {
    /// A regular expression to match against each line of the test's source. If several tables
    /// match a line, the first one wins.
    #[cfg_attr(test, schemars(with = "String"))]
    pub pattern: Spanned<String>,
    /// The line expected on standard output for each matching comment. `$1` expands to a capture
    /// group, and `$line` to the comment's line number.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "String"))]
    pub stdout: Option<Spanned<String>>,
    /// Like `stdout`, but for standard error.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "String"))]
    pub stderr: Option<Spanned<String>>,
    /// The expected exit code of a test that contains a matching comment.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "u8"))]
    pub exit_code: Option<u8>,
}

/// How the tests of a suite are found.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawDiscoveryMethod {
    /// Each file is a test.
    #[default]
    Files,
    /// A GoogleTest binary lists its tests.
    Gtest,
    /// A command prints names, one per line.
    List,
}

/// How the outcome of a test is judged. A test passes if it meets all conditions.
#[derive(Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct RawJudge {
    /// The exit code that a test needs to pass: a number, `failure` (any non-zero code), `abort`,
    /// `crash` or `any` [default: 0].
    #[cfg_attr(test, schemars(with = "RawExitRule"))]
    pub exit_code: Option<RawExitRule>,
    /// Whether to treat an abort as a crash or as an ordinary failure [default: crash, except in V8
    /// and Node.js checkouts].
    #[cfg_attr(test, schemars(with = "RawAbortPolicy"))]
    pub abort: Option<RawAbortPolicy>,
    /// The file containing the expected output, such as `{dir}/{name}.out`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub expected: Option<Spanned<String>>,
    /// How to compare the output with the `expected` file or with comments [default: lines].
    #[cfg_attr(test, schemars(with = "RawComparisonMethod"))]
    pub compare: Option<Spanned<RawComparisonMethod>>,
    /// Which stream to compare with the `expected` file. With `both`, all output is treated as
    /// standard output [default: stdout].
    #[cfg_attr(test, schemars(with = "RawStream"))]
    pub stream: Option<Spanned<RawStream>>,
    /// Replacements to apply to the output, in order, before it is compared.
    pub replace: Vec<RawReplacement>,
    /// Rules for reading the expected output from comments in a test's source. Only applies to
    /// tests that have a source file.
    pub comment: Vec<RawCommentRule>,
    /// Regular expressions that standard output must match.
    pub stdout: OneOrMany,
    /// Regular expressions that standard output must not match.
    pub stdout_not: OneOrMany,
    /// Regular expressions that standard error must match.
    pub stderr: OneOrMany,
    /// Regular expressions that standard error must not match.
    pub stderr_not: OneOrMany,
    /// Whether test files contain test262 frontmatter. Only applies to tests that have a source
    /// file.
    #[cfg_attr(test, schemars(with = "bool"))]
    pub test262: Option<Spanned<bool>>,
    /// Treat tests that exit with this code as skipped.
    #[cfg_attr(test, schemars(with = "u8"))]
    pub skip_exit_code: Option<Spanned<i64>>,
    /// Treat tests as skipped if their standard output matches any of these regular expressions.
    pub skip_stdout: OneOrMany,
    /// Treat tests as skipped if their standard error matches any of these regular expressions.
    pub skip_stderr: OneOrMany,
    /// Regular expressions that extract the reason for a failure from the output, using the capture
    /// groups `message`, `file` and `line`. They do not affect the result.
    pub reasons: OneOrMany,
    /// What to do if a test leaves processes running after it exits [default: report].
    pub leak: RawLeakPolicy,
    /// The format in which tests report their subtests on standard output.
    #[cfg_attr(test, schemars(with = "RawSubtestFormat"))]
    pub subtests: Option<RawSubtestFormat>,
}

/// The format of subtests.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawSubtestFormat {
    /// The Test Anything Protocol, version 13 or 14.
    Tap,
}

/// An exit code, or the name of an exit rule.
#[derive(Clone, Copy)]
pub struct RawExitRule(pub ExitRule);

impl<'de> Deserialize<'de> for RawExitRule {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ExitRuleVisitor;
        impl serde::de::Visitor<'_> for ExitRuleVisitor {
            type Value = ExitRule;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(
                    "an exit code from 0 to 255, \"failure\" (any but 0), \"abort\", \"crash\" or \"any\"",
                )
            }

            fn visit_i64<E: serde::de::Error>(self, code: i64) -> Result<ExitRule, E> {
                let known = u8::try_from(code).map(|code| ExitRule::Code(code.into()));
                known.map_err(|_| E::invalid_value(serde::de::Unexpected::Signed(code), &self))
            }

            fn visit_str<E: serde::de::Error>(self, word: &str) -> Result<ExitRule, E> {
                match word {
                    "failure" => Ok(ExitRule::Failure),
                    "abort" => Ok(ExitRule::Abort),
                    "crash" => Ok(ExitRule::Crash),
                    "any" => Ok(ExitRule::Any),
                    _ => Err(E::invalid_value(serde::de::Unexpected::Str(word), &self)),
                }
            }
        }
        deserializer.deserialize_any(ExitRuleVisitor).map(Self)
    }
}

#[cfg(test)]
impl schemars::JsonSchema for RawExitRule {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "ExitCode".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "anyOf": [
            { "type": "integer", "minimum": 0, "maximum": 255 },
            { "enum": ["failure", "abort", "crash", "any"] },
        ]})
    }
}

/// How to treat a test that aborts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawAbortPolicy {
    /// Treat it as an engine crash.
    Crash,
    /// Treat it as an ordinary failure. An abort with a sanitizer or assertion report is still a
    /// crash.
    Fail,
}

impl RawJudge {
    /// Returns `stream`, or its default.
    pub fn stream(&self) -> RawStream {
        self.stream
            .clone()
            .map(Spanned::into_inner)
            .unwrap_or_default()
    }
}

/// How a stream is compared with a file.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawComparisonMethod {
    /// Line by line, ignoring trailing whitespace, line ending style and trailing empty lines.
    #[default]
    Lines,
    /// Byte by byte.
    Exact,
    /// The file contains `CHECK` lines, as in LLVM's FileCheck.
    Filecheck,
}

/// Which stream is compared.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawStream {
    /// Standard output.
    #[default]
    Stdout,
    /// Standard error.
    Stderr,
    /// Both, in the order in which the test writes them.
    Both,
}

/// What happens if a test leaves processes behind.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RawLeakPolicy {
    /// The leaked processes are reported.
    #[default]
    Report,
    /// The test fails as well.
    Fail,
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Removes defaults that TOML cannot express.
    fn without_null(schema: &mut serde_json::Value) {
        if let Some(object) = schema.as_object_mut() {
            object.retain(|key, value| key != "default" || !value.is_null());
            object.values_mut().for_each(without_null);
        }
    }

    /// The value of `judge` in a record.
    #[derive(schemars::JsonSchema)]
    #[serde(untagged)]
    #[expect(dead_code, reason = "only its schema is used")]
    pub enum Judges {
        One(Box<RawJudge>),
        Any(Vec<RawJudge>),
    }

    /// `UPDATE_DOCUMENTS=1 cargo test -p flotilla-suites schema` rewrites the files.
    #[test]
    fn the_schemas_are_those_of_the_types_that_read_the_files() {
        for (name, title, schema) in [
            ("suite", "suite.toml", schemars::schema_for!(SuiteToml)),
            (
                "test-record",
                "A test record",
                schemars::schema_for!(RawTestRecord),
            ),
        ] {
            let file = format!("../../conf/schemas/{name}.schema.json");
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
            let mut schema = serde_json::to_value(schema).unwrap();
            without_null(&mut schema);
            schema["title"] = title.into();
            let wanted = format!("{}\n", serde_json::to_string_pretty(&schema).unwrap());
            if std::env::var_os("UPDATE_DOCUMENTS").is_some() {
                std::fs::write(&path, &wanted).unwrap();
            }
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            assert_eq!(
                text, wanted,
                "UPDATE_DOCUMENTS=1 cargo test -p flotilla-suites schema"
            );
        }
    }
}
