//! Detects the behavior of the upstream runner where it differs between versions of Node. A
//! checkout without the runner uses the newest rules.

use super::tree::{RUNNER, TESTPY};
use flotilla_os::ReadRoot;

use crate::common::error::OpenError;
use crate::files::read_text_if_there;

/// The suites that do not run by default (Node 26).
const IGNORED_SUITES: &str = "addons benchmark doctool embedding ffi internet js-native-api node-api pummel sqlite \
                              system-ca tick-processor v8-updates";

/// Which tests use the reporter that prints only the failures of `node:test`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureReporterScope {
    /// No tests (Node 18 and 20).
    Never,
    /// All tests. The reporter's flags follow `--node-args` (Node 22).
    Always,
    /// Tests whose source mentions `node:test`. The reporter's flags precede `--node-args` (Node
    /// 24 and later).
    WhereUsed,
}

/// The rules of `tools/test.py` and `test/testpy/__init__.py` that differ between versions.
#[derive(Clone, Debug)]
pub struct NodeRunnerRules {
    /// The suites that run only if they are selected.
    pub ignored_suites: Vec<String>,
    /// The environment variables set for all tests.
    pub env: Vec<(&'static str, &'static str)>,
    /// Whether `$asan` is taken from the `ASAN` environment variable instead of the binary.
    pub asan_from_env: bool,
    /// The flag with which `--check-deopts` makes V8 optimize all functions. Node 25 removed it.
    pub always_optimize: Option<&'static str>,
    /// Which tests use the error reporter.
    pub error_reporter: FailureReporterScope,
    /// Whether `// Env:` is supported.
    pub reads_env: bool,
    /// Whether `// RLIMIT_AS:` is supported.
    pub reads_address_space: bool,
    /// Whether tests run in parallel unless their suite's class is a serial one.
    pub parallel_by_default: bool,
    /// Whether addon tests run in parallel.
    pub parallel_addons: bool,
}

impl NodeRunnerRules {
    /// Reads the tree's scripts.
    ///
    /// # Errors
    /// A script exists, but cannot be read.
    pub fn read(root: &ReadRoot) -> Result<Self, OpenError> {
        let text = |file| read_text_if_there(root, &root.join(file));
        Ok(Self::from_scripts(
            text(RUNNER)?.as_deref(),
            &text(TESTPY)?.unwrap_or_default(),
        ))
    }

    fn from_scripts(runner: Option<&str>, testpy: &str) -> Self {
        let has = |text: &str, newest: bool| runner.map_or(newest, |runner| runner.contains(text));
        let env = [
            (
                has("os.environ['NODE_OPTIONS'] = ''", false),
                ("NODE_OPTIONS", ""),
            ),
            (
                has("GITHUB_STEP_SUMMARY", true),
                ("GITHUB_STEP_SUMMARY", ""),
            ),
            (
                has("NODE_SKIP_FLAG_CHECK", true),
                ("NODE_SKIP_FLAG_CHECK", "true"),
            ),
        ];
        let parallel_by_default = testpy.contains("class SerialTestConfiguration");
        let addons = testpy
            .split("\nclass ")
            .find(|class| class.starts_with("AddonTestConfiguration"));
        let newest = || {
            IGNORED_SUITES
                .split_whitespace()
                .map(String::from)
                .collect()
        };
        Self {
            ignored_suites: runner.and_then(ignored_suites).unwrap_or_else(newest),
            env: env
                .into_iter()
                .filter_map(|(is_set, variable)| is_set.then_some(variable))
                .collect(),
            asan_from_env: !has("process.config.variables.asan", true),
            always_optimize: ["--always-opt", "--always-turbofan"]
                .into_iter()
                .find(|flag| has(&format!("\"{flag}\""), false)),
            error_reporter: match (
                testpy.contains("NODE_TEST_PATTERN"),
                has("test-error-reporter.js", false),
            ) {
                (true, _) => FailureReporterScope::WhereUsed,
                (false, true) => FailureReporterScope::Always,
                (false, false) => FailureReporterScope::Never,
            },
            reads_env: testpy.contains("ENV_PATTERN"),
            reads_address_space: testpy.contains("RLIMIT_AS_PATTERN"),
            parallel_by_default,
            parallel_addons: parallel_by_default
                || addons.is_some_and(|class| class.contains(".parallel = True")),
        }
    }
}

/// Reads the list `IGNORED_SUITES`.
fn ignored_suites(runner: &str) -> Option<Vec<String>> {
    let list = runner
        .split_once("\nIGNORED_SUITES = [")?
        .1
        .split_once(']')?
        .0;
    let items = list
        .lines()
        .filter_map(|line| line.split('#').next())
        .flat_map(|line| line.split(','));
    let names = items
        .map(|item| item.trim().trim_matches(['\'', '"']))
        .filter(|name| !name.is_empty());
    Some(names.map(String::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_the_scripts_decides_and_without_them_the_newest_rules_hold() {
        let runner =
            "os.environ['NODE_OPTIONS'] = ''\nIGNORED_SUITES = [\n  'a',  # why\n  \"b-c\"\n]\n";
        let old = NodeRunnerRules::from_scripts(Some(runner), "");
        assert_eq!(
            (old.ignored_suites, old.env),
            (
                vec!["a".to_owned(), "b-c".into()],
                vec![("NODE_OPTIONS", "")]
            )
        );
        assert!(
            old.asan_from_env
                && !old.reads_env
                && old.error_reporter == FailureReporterScope::Never
        );

        let testpy = "NODE_TEST_PATTERN\nclass Parallel:\n t.parallel = True\nclass AddonTestConfiguration:\n";
        let new = NodeRunnerRules::from_scripts(None, testpy);
        assert!(
            new.ignored_suites.contains(&"sqlite".to_owned())
                && new.env.len() == 2
                && !new.parallel_addons
        );
        assert_eq!(new.error_reporter, FailureReporterScope::WhereUsed);
        assert!(
            NodeRunnerRules::from_scripts(None, &format!("{testpy} t.parallel = True\n"))
                .parallel_addons
        );
    }

    /// Regression: Node 26 rejects `--always-turbofan`, so `--check-deopts` failed every test.
    #[test]
    fn the_always_optimize_flag_is_detected_from_the_upstream_runner() {
        for flag in [Some("--always-opt"), Some("--always-turbofan"), None] {
            let runner = format!("node_args.append({:?})", flag.unwrap_or("--trace-opt"));
            let rules = NodeRunnerRules::from_scripts(Some(&runner), "");
            assert_eq!(rules.always_optimize, flag);
        }
    }
}
