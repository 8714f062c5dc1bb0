//! The test cases of Node's suites (Node 24 `test/testpy/__init__.py`: `GetRunConfiguration`; `tools/test.py`:
//! `TestCase.Run`, `Execute`).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::{
    Arg, Expectation, Judge, MarkedFlaky, NodeJudge, NodeTemplate, Outcome, ProcessSetup, Streams,
    Supplied, TestCase,
};

use super::checkout::NodeCheckout;
use super::directives::NodeDirectives;
use super::modules::module;
use super::probe::UNSET;
use super::script::ErrorReporter;
use super::suite::NodeSuite;
use super::test_files::NodeTest;
use super::testcfg::SuiteClass;
use super::tree::TESTCFG;
use crate::expectations::Outcomes;
use crate::files::read_text;
use crate::kind::Mode;
use crate::kind::TestError;
use crate::kind::{CaseContext, Labels, OwnFlags, PreparedTest, SkippedByHost, TERM_GRACE};
use crate::kit::node_options::FlakyTests;
use crate::kit::owned;

const ERROR_REPORTER: [&str; 2] = [
    "--test-reporter=./test/common/test-error-reporter.js",
    "--test-reporter-destination=stdout",
];
/// The time from SIGABRT to SIGKILL, in which a process writes its core file.
const ABORT_GRACE: Duration = Duration::from_secs(30);
/// The number of reruns with `--flaky-tests=keep_retrying`.
const RETRIES: u32 = 99;

/// Why one of Node's tests cannot run.
#[derive(Debug, thiserror::Error)]
enum NodeTestError {
    #[error("`// Env:` has '{0}', which is not NAME=VALUE")]
    Env(String),
    #[error("its addon is not built: {}/build is missing (make build-{target})", .dir.display())]
    AddonNotBuilt { dir: PathBuf, target: String },
}

/// One of Node's tests whose source was read.
#[derive(Debug)]
pub struct NodePrepared {
    suite: Arc<NodeSuite>,
    test: NodeTest,
    directives: NodeDirectives,
    skipped: Option<SkippedByHost>,
}

impl NodePrepared {
    /// Reads the source of a test.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn read(suite: &Arc<NodeSuite>, test: &NodeTest) -> Result<Self, TestError> {
        let NodeCheckout { run, runtime, .. } = &*suite.checkout;
        let path = suite.dir.path().join(&test.file);
        let source = read_text(run.root(), &path)?;
        let directives = NodeDirectives::read(&source);
        let by_option = run
            .options
            .node
            .skip_tests
            .iter()
            .find(|part| path.to_string_lossy().contains(*part));
        let skipped = match by_option {
            Some(part) => Some((format!("--skip-tests={part}"), false)),
            None => runtime
                .lack(&suite.name, &directives.flags, &source)
                .map(|reason| (reason.into(), true)),
        };
        let skipped = skipped.map(|(reason, by_host)| SkippedByHost {
            reason,
            by_host,
            line: None,
        });
        Ok(Self {
            suite: Arc::clone(suite),
            test: test.clone(),
            directives,
            skipped,
        })
    }

    /// Whether its output is compared with a file. Such suites have rules of their own, and ignore most options.
    fn has_expected_output(&self) -> bool {
        matches!(
            self.suite.config.class,
            SuiteClass::Message | SuiteClass::Terminal
        )
    }

    fn env(&self) -> Result<BTreeMap<String, String>, TestError> {
        let NodeSuite {
            checkout,
            config,
            serial,
            ..
        } = &*self.suite;
        let mut env: BTreeMap<String, String> = checkout
            .own
            .env
            .iter()
            .map(|(name, value)| ((*name).into(), (*value).into()))
            .collect();
        env.extend(checkout.runtime.env.clone());
        let reads_env = if self.has_expected_output() {
            config.reads_env
        } else {
            checkout.own.reads_env
        };
        let words = if reads_env {
            self.directives.env.as_slice()
        } else {
            &[]
        };
        for word in words {
            let pair = word.split_once('=').filter(|(name, _)| !name.is_empty());
            let (name, value) = pair.ok_or_else(|| NodeTestError::Env(word.clone()))?;
            env.insert(name.into(), value.into());
        }
        env.insert("TEST_PARALLEL".into(), u8::from(!serial).to_string());
        Ok(env)
    }

    fn args(&self, context: &CaseContext<'_>, env: &mut BTreeMap<String, String>) -> Vec<Arg> {
        let NodeCheckout {
            run,
            own,
            runtime,
            facts,
            around,
            ..
        } = &*self.suite.checkout;
        let NodeDirectives {
            flags,
            uses_node_test,
            imports_node_test,
            ..
        } = &self.directives;
        let options = &run.options.node;
        let is_plain = !self.has_expected_output();
        let flags = if is_plain && facts.refuses(flags) {
            &[]
        } else {
            &flags[..]
        };
        let mut words = runtime.args(flags, *imports_node_test, env);
        if is_plain {
            if runtime.is_node && own.error_reporter == ErrorReporter::WhereUsed && *uses_node_test
            {
                words.extend(owned(&ERROR_REPORTER));
            }
            words.extend_from_slice(&options.args);
            if options.check_deopts {
                words.extend(owned(&[
                    "--trace-opt",
                    "--trace-file-names",
                    own.always_optimize,
                ]));
            }
            if runtime.is_node && own.error_reporter == ErrorReporter::Always {
                words.extend(owned(&ERROR_REPORTER));
            }
        }
        words.extend_from_slice(&context.status_flags);
        words.extend_from_slice(&run.build.extra_flags);

        let mut args: Vec<Arg> = words.into_iter().map(Arg::Text).collect();
        if is_plain && options.worker {
            args.push(Arg::Path("tools/run-worker.js".into()));
        }
        args.push(self.suite.dir.arg(&self.test.file));
        args.extend(around[1].iter().cloned().map(Arg::Text));
        args
    }

    /// Returns the path of the file beside the test that has this extension.
    fn beside(&self, extension: &str) -> (PathBuf, Arg) {
        let file = format!("{}.{extension}", self.test.name());
        (self.suite.dir.path().join(&file), self.suite.dir.arg(&file))
    }

    fn process(&self) -> ProcessSetup {
        let suite = &self.suite;
        let class = self.suite.config.class;
        let may_ask = suite.checkout.own.reads_address_space && !self.has_expected_output();
        let address_space = match self.directives.address_space {
            _ if !cfg!(target_os = "linux") => None,
            Some(asked) if may_ask => Some(asked),
            _ => (class == SuiteClass::WasmAllocation).then_some(5 << 30),
        };
        let input = || {
            Some(self.beside("in"))
                .filter(|(path, _)| path.exists())
                .map(|(_, arg)| arg)
        };
        let supplied = [
            ("TEST_SERIAL_ID", Supplied::LeaseNumber),
            ("TEST_THREAD_ID", Supplied::SlotNumber),
            ("NODE_TEST_DIR", Supplied::Directory),
        ];
        ProcessSetup {
            streams: if class == SuiteClass::Terminal {
                Streams::Terminal { input: input() }
            } else {
                Streams::Files
            },
            address_space,
            no_core: class == SuiteClass::Abort || address_space.is_some(),
            umask: Some(0o022),
            abort_on_timeout: suite.checkout.run.options.node.abort_on_timeout,
            needs_network: suite.needs_network(),
            supplied: supplied.map(|(name, value)| (name.into(), value)).into(),
        }
    }

    /// Returns the factor for the time limit (`TIMEOUT_SCALEFACTOR`, `GetTimeout`). SLOW does not count.
    fn patience(&self) -> f64 {
        let is_slow_host = ["arm", "aarch64", "riscv64"].contains(&std::env::consts::ARCH);
        let of_build = match (
            self.suite.checkout.run.build.mode == Mode::Debug,
            is_slow_host,
        ) {
            (false, false) => 1.0,
            (false, true) => 3.0,
            (true, false) => 4.0,
            (true, true) => 8.0,
        };
        match &*self.suite.config.section {
            "pummel" | "benchmark" => of_build * 6.0,
            "wpt" => of_build * 12.0,
            _ => of_build,
        }
    }

    /// Fails if the test needs an addon that was not built: it would only say that a module is missing.
    fn check_built(&self) -> Result<(), TestError> {
        let suite = &self.suite;

        let Some((addon, _)) = self.test.file.split_once('/') else {
            return Ok(());
        };
        let dir = suite.dir.path().join(addon);
        if dir.join("binding.gyp").exists() && !dir.join("build").exists() {
            let target = if suite.name == "addons" {
                "addons".into()
            } else {
                format!("{}-tests", suite.name)
            };
            let dir = suite.checkout.run.relative(&dir).into();
            return Err(NodeTestError::AddonNotBuilt { dir, target }.into());
        }
        Ok(())
    }
}

/// Adds all outcomes to the expected ones, and returns those that were not among them.
fn excuse(expectation: &mut Expectation) -> Vec<Outcome> {
    let all = [
        Outcome::Pass,
        Outcome::Fail,
        Outcome::Crash,
        Outcome::Timeout,
    ];
    let excused: Vec<Outcome> = all
        .into_iter()
        .filter(|outcome| !expectation.allows(*outcome))
        .collect();
    expectation.outcomes.extend(&excused);
    expectation.reason =
        Some("It is marked FLAKY, and --flaky-tests=dontcare accepts any outcome.".into());
    excused
}

impl PreparedTest for NodePrepared {
    fn skipped(&self) -> Option<&SkippedByHost> {
        self.skipped.as_ref()
    }

    fn own_flags(&self) -> OwnFlags {
        let suite_file = self.suite.dir.path().join(TESTCFG);
        OwnFlags {
            build: Vec::new(),
            written: self.directives.flags.clone(),
            suite_file,
        }
    }

    fn labels(&self, name: &str) -> Option<Labels> {
        Some(Labels {
            area: module(&self.suite.name, name).into(),
            ..Labels::default()
        })
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let NodeSuite {
            checkout,
            config,
            serial,
            ..
        } = &*self.suite;
        let options = &checkout.run.options.node;
        if context.runs && !checkout.run.options.lists {
            self.check_built()?;
        }
        let mut env = self.env()?;
        let args = self.args(&context, &mut env);
        let template = self.has_expected_output().then(|| NodeTemplate {
            basename: self.test.file.clone(),
            terminal: config.class == SuiteClass::Terminal,
        });
        let mut expectation = context.expectation(None);
        let flaky = context
            .outcomes
            .has(Outcomes::FLAKY)
            .then_some(options.flaky_tests);
        let excused = if flaky == Some(FlakyTests::DontCare) {
            excuse(&mut expectation)
        } else {
            Vec::new()
        };
        let expected_file = template.is_some().then(|| self.beside("out").1);
        let judge = Judge::Node(NodeJudge {
            // Another runtime need not have the bugs that `known_issues` records.
            negative: (config.negative && checkout.runtime.is_node) || options.expect_fail,
            forbids_deopts: options.check_deopts,
            template,
        });
        Ok(TestCase {
            prefix: [checkout.run.prefix.as_slice(), &checkout.around[0]].concat(),
            unset_env: UNSET
                .into_iter()
                .filter(|name| !env.contains_key(*name))
                .map(String::from)
                .collect(),
            env,
            term_grace: Some(if options.abort_on_timeout {
                ABORT_GRACE
            } else {
                TERM_GRACE
            }),
            expected_file,
            retries: (flaky == Some(FlakyTests::KeepRetrying)).then_some(RETRIES),
            serial: *serial,
            marked_flaky: flaky.map(|_| MarkedFlaky { excused }),
            process: Some(Box::new(self.process())),
            random_seed: None,
            ..context.into_case(
                checkout.program.clone(),
                args,
                self.patience(),
                judge,
                expectation,
            )
        })
    }
}
