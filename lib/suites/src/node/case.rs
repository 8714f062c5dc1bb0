//! Builds the test cases of Node's suites (Node 24 `test/testpy/__init__.py`:
//! `GetRunConfiguration`; `tools/test.py`: `TestCase.Run`, `Execute`). Also parses the directives
//! in a test's source, and determines which module a test covers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::{
    CommandArg, ExecutorValue, FlakyAnnotation, Judge, NodeJudge, NodeOutputTemplate,
    OperatingSystem, Outcome, ProcessSetup, StreamSetup, TestCase, TestExpectation, TestLabels,
};
use serde_json::Value;

use super::checkout::NodeCheckout;
use super::discovery::NodeTest;
use super::runtime::UNSET;
use super::script::FailureReporterScope;
use super::suite::NodeSuite;
use super::testcfg::NodeSuiteClass;
use super::tree::TESTCFG;
use crate::common::option_groups::FlakyTestPolicy;
use crate::common::{owned, owned_pairs};
use crate::expectations::Outcomes;
use crate::files::read_text;
use crate::interface::{
    BuildMode, CaseContext, PreparedTest, SkipOrigin, SourceSkipReason, SuiteFlags, TERM_GRACE,
    TestError, TestFileError, UpstreamProperty, UpstreamTest, portable_arg,
};

const ERROR_REPORTER: [&str; 2] = [
    "--test-reporter=./test/common/test-error-reporter.js",
    "--test-reporter-destination=stdout",
];
/// The grace period between SIGABRT and SIGKILL, during which a process writes its core file.
const ABORT_GRACE: Duration = Duration::from_secs(30);
/// The number of reruns with `--flaky-tests=keep_retrying`.
const RETRIES: u32 = 99;

/// Why one of Node's tests cannot run.
#[derive(Debug, thiserror::Error)]
enum NodeTestError {
    #[error("invalid `// Env:` entry '{0}': expected NAME=VALUE")]
    Env(String),
    #[error("its addon is not built: {}/build is missing (make build-{target})", .dir.display())]
    AddonNotBuilt { dir: PathBuf, target: String },
}

/// A Node test whose source has been read.
#[derive(Debug)]
pub struct PreparedNodeTest {
    suite: Arc<NodeSuite>,
    test: NodeTest,
    directives: NodeDirectives,
    skipped: Option<SourceSkipReason>,
}

impl PreparedNodeTest {
    /// Reads the source of a test.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn read(suite: &Arc<NodeSuite>, test: &NodeTest) -> Result<Self, TestError> {
        let NodeCheckout { run, runtime, .. } = &*suite.checkout;
        let path = suite.dir.join(&test.file);
        let source = read_text(run.root(), &path)?;
        let directives = NodeDirectives::read(&source);
        let by_option = run
            .options
            .node
            .skipped_texts()
            .into_iter()
            .find(|part| path.to_string_lossy().contains(*part));
        let of_host = if runtime.is_built_in {
            SkipOrigin::FixedLimit
        } else {
            SkipOrigin::HostFile
        };
        let skipped = match by_option {
            Some(part) => Some((format!("--skip-tests={part}"), SkipOrigin::Option)),
            None => runtime
                .skip_reason(&suite.name, &directives.flags, &source)
                .map(|reason| (reason.into(), of_host)),
        };
        let skipped = skipped.map(|(reason, origin)| SourceSkipReason {
            reason,
            origin,
            line: None,
        });
        Ok(Self {
            suite: Arc::clone(suite),
            test: test.clone(),
            directives,
            skipped,
        })
    }

    /// Whether the test's output is compared with a file. Such suites follow separate rules and
    /// ignore most options.
    fn has_expected_output(&self) -> bool {
        matches!(
            self.suite.config.class,
            NodeSuiteClass::Message | NodeSuiteClass::Terminal
        )
    }

    fn env(&self) -> Result<BTreeMap<String, String>, TestError> {
        let NodeSuite {
            checkout,
            config,
            serial,
            ..
        } = &*self.suite;
        let mut env: BTreeMap<String, String> = owned_pairs(&checkout.upstream.env);
        env.extend(checkout.runtime.env.clone());
        let reads_env = if self.has_expected_output() {
            config.reads_env
        } else {
            checkout.upstream.reads_env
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

    fn args(
        &self,
        context: &CaseContext<'_>,
        env: &mut BTreeMap<String, String>,
    ) -> Vec<CommandArg> {
        let NodeCheckout {
            run,
            upstream,
            runtime,
            facts,
            special_command_parts,
            ..
        } = &*self.suite.checkout;
        let NodeDirectives {
            flags,
            mentions_node_test,
            imports_node_test,
            ..
        } = &self.directives;
        let options = &run.options.node;
        let is_plain = !self.has_expected_output();
        let flags = if is_plain && facts.rejects_flags(flags) {
            &[]
        } else {
            &flags[..]
        };
        let mut words = runtime.args(flags, *imports_node_test, env);
        if is_plain {
            if runtime.is_node
                && upstream.error_reporter == FailureReporterScope::WhereUsed
                && *mentions_node_test
            {
                words.extend(owned(&ERROR_REPORTER));
            }
            words.extend_from_slice(&options.node_args);
            if options.check_deopts {
                words.extend(owned(&["--trace-opt", "--trace-file-names"]));
                words.extend(upstream.always_optimize.map(String::from));
            }
            if runtime.is_node && upstream.error_reporter == FailureReporterScope::Always {
                words.extend(owned(&ERROR_REPORTER));
            }
        }
        words.extend_from_slice(&context.status_flags);
        words.extend_from_slice(&run.build.extra_flags);

        let mut args: Vec<CommandArg> = words.into_iter().map(CommandArg::Text).collect();
        if is_plain && options.worker {
            args.push(CommandArg::Path("tools/run-worker.js".into()));
        }
        args.push(self.suite.dir.arg(&self.test.file));
        args.extend(
            special_command_parts[1]
                .iter()
                .cloned()
                .map(CommandArg::Text),
        );
        args
    }

    /// Returns the path of the test's companion file with this extension.
    fn beside(&self, extension: &str) -> (PathBuf, CommandArg) {
        let file = format!("{}.{extension}", self.test.name());
        (self.suite.dir.join(&file), self.suite.dir.arg(&file))
    }

    fn process(&self) -> ProcessSetup {
        let suite = &self.suite;
        let class = self.suite.config.class;
        let may_set_limit =
            suite.checkout.upstream.reads_address_space && !self.has_expected_output();
        let address_space = match self.directives.address_space {
            _ if OperatingSystem::HOST != OperatingSystem::Linux => None,
            Some(limit) if may_set_limit => Some(limit),
            _ => (class == NodeSuiteClass::WasmAllocation).then_some(5 << 30),
        };
        let has_core_files = OperatingSystem::HOST != OperatingSystem::Windows;
        let mut streams = StreamSetup::Files;
        let mut input = None;
        if class == NodeSuiteClass::Terminal {
            let (path, file) = self.beside("in");
            streams = StreamSetup::Terminal;
            input = path.exists().then_some(file);
        }
        ProcessSetup {
            streams,
            input,
            address_space,
            no_core: has_core_files && (class == NodeSuiteClass::Abort || address_space.is_some()),
            ..base_process(suite, &self.directives)
        }
    }

    /// Returns the timeout factor (upstream: `TIMEOUT_SCALEFACTOR`, `GetTimeout`). SLOW does not
    /// affect the factor.
    fn timeout_factor(&self) -> f64 {
        let is_slow_machine = ["arm", "aarch64", "riscv64"].contains(&std::env::consts::ARCH);
        let base_factor = match (
            self.suite.checkout.run.build.mode == BuildMode::Debug,
            is_slow_machine,
        ) {
            (false, false) => 1.0,
            (false, true) => 3.0,
            (true, false) => 4.0,
            (true, true) => 8.0,
        };
        match &*self.suite.config.section {
            "pummel" | "benchmark" => base_factor * 6.0,
            "wpt" => base_factor * 12.0,
            _ => base_factor,
        }
    }
}

/// Returns the process setup for an ordinary test.
fn base_process(suite: &NodeSuite, directives: &NodeDirectives) -> ProcessSetup {
    let mut supplied = vec![
        ("TEST_SERIAL_ID".into(), ExecutorValue::LeaseNumber),
        ("TEST_THREAD_ID".into(), ExecutorValue::SlotNumber),
    ];
    if !directives.depends_on_temp_location {
        supplied.push(("NODE_TEST_DIR".into(), ExecutorValue::Directory));
    }
    ProcessSetup {
        streams: StreamSetup::Files,
        umask: Some(0o022),
        abort_on_timeout: suite.checkout.run.options.node.abort_on_timeout,
        needs_network: suite.needs_network(),
        supplied: supplied.into_iter().collect(),
        ..ProcessSetup::default()
    }
}

/// Fails if the test needs an addon that has not been built. Running the test would only report a
/// missing module.
fn check_built(suite: &NodeSuite, name: &str) -> Result<(), TestError> {
    let Some((addon, _)) = name.split_once('/') else {
        return Ok(());
    };
    let dir = suite.dir.join(addon);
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

/// Builds a case from the options and the status files. `args` are either assembled by this module
/// or taken from the upstream runner's listing.
fn base_case(
    suite: &NodeSuite,
    context: CaseContext<'_>,
    args: Vec<CommandArg>,
    timeout_factor: f64,
    negative: bool,
    template: Option<NodeOutputTemplate>,
) -> Result<TestCase, TestError> {
    let checkout = &suite.checkout;
    let options = &checkout.run.options.node;
    if context.runs && !checkout.run.options.list_only {
        check_built(suite, &context.name.name)?;
    }
    let mut expectation = context.expectation(None);
    let flaky = context
        .outcomes
        .has(Outcomes::FLAKY)
        .then_some(options.on_flaky());
    let tolerated = if flaky == Some(FlakyTestPolicy::DontCare) {
        tolerate(&mut expectation)
    } else {
        Vec::new()
    };
    let judge = Judge::Node(NodeJudge {
        negative,
        forbids_deopts: options.check_deopts,
        template,
    });
    Ok(TestCase {
        prefix: [
            checkout.run.prefix.as_slice(),
            &checkout.special_command_parts[0],
        ]
        .concat(),
        term_grace: Some(if options.abort_on_timeout {
            ABORT_GRACE
        } else {
            TERM_GRACE
        }),
        retries: (flaky == Some(FlakyTestPolicy::KeepRetrying)).then_some(RETRIES),
        marked_flaky: flaky.map(|_| FlakyAnnotation { tolerated }),
        random_seed: None,
        ..context.into_case(
            checkout.program.clone(),
            args,
            timeout_factor,
            judge,
            expectation,
        )
    })
}

/// Returns the index of the binary in a command of the upstream runner.
fn binary_index(suite: &NodeSuite, upstream: &UpstreamTest) -> Option<usize> {
    let binary = suite.checkout.binary.as_os_str();
    upstream
        .argv
        .iter()
        .position(|word| binary == word.as_str())
}

/// Whether we can run and judge a test that the upstream runner listed.
pub fn supports_upstream(suite: &NodeSuite, upstream: &UpstreamTest) -> bool {
    let has_known_judge = upstream.judge.as_deref() == Some("exit code")
        || upstream.text(UpstreamProperty::ExpectedFile).is_some();
    let has_known_input =
        upstream.is_true(UpstreamProperty::Terminal) || !upstream.is_true(UpstreamProperty::Input);
    has_known_judge && has_known_input && binary_index(suite, upstream).is_some()
}

/// Builds the case for a test that the upstream runner listed.
///
/// # Errors
/// The test's addon is not built.
pub fn case_from_upstream(
    suite: &NodeSuite,
    upstream: &UpstreamTest,
    context: CaseContext<'_>,
) -> Result<TestCase, TestError> {
    let NodeCheckout {
        run,
        special_command_parts,
        runtime,
        ..
    } = &*suite.checkout;
    let root = run.root();
    let file = upstream.file.clone().unwrap_or_default();
    let binary_at = binary_index(suite, upstream).ok_or(TestFileError::NoSuchTest)?;
    // Flags must precede the script, which is the test file unless `--worker` inserts a wrapper
    // before it.
    let words = &upstream.argv[binary_at + 1..];
    let mut script_at = words
        .iter()
        .position(|word| Path::new(word) == file)
        .unwrap_or(0);
    if words[..script_at]
        .last()
        .is_some_and(|word| word.ends_with("run-worker.js"))
    {
        script_at -= 1;
    }
    let (flags, scripts) = words.split_at(script_at);
    let words = [
        flags,
        &context.status_flags,
        &run.build.extra_flags,
        scripts,
        &special_command_parts[1],
    ]
    .concat();
    let args = words.iter().map(|word| portable_arg(word, root)).collect();

    let terminal = upstream.is_true(UpstreamProperty::Terminal);
    let template = (upstream.judge.as_deref() != Some("exit code")).then(|| NodeOutputTemplate {
        basename: file.file_name().unwrap_or_default().display().to_string(),
        terminal,
    });
    let input = upstream
        .is_true(UpstreamProperty::Input)
        .then(|| CommandArg::below(root, &file.with_extension("in")));
    let process = ProcessSetup {
        streams: if terminal {
            StreamSetup::Terminal
        } else {
            StreamSetup::Files
        },
        input,
        address_space: upstream
            .facts
            .get(&UpstreamProperty::AddressSpace)
            .and_then(Value::as_u64),
        no_core: upstream.is_true(UpstreamProperty::NoCore),
        ..base_process(
            suite,
            &NodeDirectives::read(&root.text(&file).unwrap_or_default()),
        )
    };
    let mut case = base_case(
        suite,
        context,
        args,
        1.0,
        upstream.is_true(UpstreamProperty::Inverted),
        template,
    )?;
    case.prefix.extend_from_slice(&upstream.argv[..binary_at]);
    case.env.clone_from(&runtime.env);
    case.serial = upstream.is_true(UpstreamProperty::Serial);
    case.process = Some(Box::new(process));
    Ok(upstream.applied_to(case, root))
}

/// Makes every outcome an expected one, and returns the outcomes that were added.
fn tolerate(expectation: &mut TestExpectation) -> Vec<Outcome> {
    let all = [
        Outcome::Pass,
        Outcome::Fail,
        Outcome::Crash,
        Outcome::Timeout,
    ];
    let tolerated: Vec<Outcome> = all
        .into_iter()
        .filter(|outcome| !expectation.allows(*outcome))
        .collect();
    expectation.outcomes.extend(&tolerated);
    expectation.reason =
        Some("It is marked FLAKY, and --flaky-tests=dontcare accepts any outcome.".into());
    tolerated
}

impl PreparedTest for PreparedNodeTest {
    fn skipped(&self) -> Option<&SourceSkipReason> {
        self.skipped.as_ref()
    }

    fn kind_flags(&self) -> SuiteFlags {
        let suite_file = self.suite.dir.join(TESTCFG);
        SuiteFlags {
            build: Vec::new(),
            from_source: self.directives.flags.clone(),
            suite_file,
        }
    }

    fn labels(&self, name: &str) -> Option<TestLabels> {
        Some(TestLabels {
            area: module(&self.suite.name, name).into(),
            ..TestLabels::default()
        })
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let NodeSuite {
            checkout,
            config,
            serial,
            ..
        } = &*self.suite;
        let mut env = self.env()?;
        let args = self.args(&context, &mut env);
        let template = self.has_expected_output().then(|| NodeOutputTemplate {
            basename: self.test.file.clone(),
            terminal: config.class == NodeSuiteClass::Terminal,
        });
        // Other runtimes do not necessarily have the bugs that `known_issues` records, so its tests
        // are expected to fail only on Node.
        let negative =
            (config.negative && checkout.runtime.is_node) || checkout.run.options.node.expect_fail;
        Ok(TestCase {
            unset_env: UNSET
                .into_iter()
                .filter(|name| !env.contains_key(*name))
                .map(String::from)
                .collect(),
            env,
            expected_file: template.is_some().then(|| self.beside("out").1),
            serial: *serial,
            process: Some(Box::new(self.process())),
            ..base_case(
                &self.suite,
                context,
                args,
                self.timeout_factor(),
                negative,
                template,
            )?
        })
    }
}

/// The directives in a test's source. Only the first line of each kind applies. It may appear
/// anywhere in the file, and its arguments cannot be quoted.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct NodeDirectives {
    /// The arguments of `// Flags:`.
    pub flags: Vec<String>,
    /// The `NAME=VALUE` pairs of `// Env:`.
    pub env: Vec<String>,
    /// The value of `// RLIMIT_AS:`, in bytes.
    pub address_space: Option<u64>,
    /// Whether the source contains `node:test` in quotes.
    pub mentions_node_test: bool,
    /// Whether the source imports or requires `node:test`.
    pub imports_node_test: bool,
    /// Whether the outcome may depend on where the test's temporary directory is. Such a test gets
    /// no `NODE_TEST_DIR`, as in the upstream runner. The permission model can deny access to that
    /// directory, and `common/assertSnapshot.js` compares output that may contain its path.
    pub depends_on_temp_location: bool,
}

impl NodeDirectives {
    /// Parses the directives in a test's source.
    pub fn read(source: &str) -> Self {
        let words = |name| {
            values(source, name)
                .next()
                .unwrap_or_default()
                .split_whitespace()
                .map(String::from)
                .collect()
        };
        let number = |value: &str| {
            value
                .trim_start()
                .split(|c: char| !c.is_ascii_digit())
                .next()?
                .parse()
                .ok()
        };
        let mentions = || {
            ["'node:test'", "\"node:test\"", "`node:test`"]
                .into_iter()
                .flat_map(|name| source.match_indices(name))
        };
        let imports = |(at, _)| {
            let before = source[..at].trim_end().trim_end_matches('(');
            ["require", "import", "from"]
                .iter()
                .any(|word| before.ends_with(word))
        };
        Self {
            flags: words("Flags:"),
            env: words("Env:"),
            address_space: values(source, "RLIMIT_AS:").find_map(number),
            mentions_node_test: mentions().next().is_some(),
            imports_node_test: mentions().any(imports),
            depends_on_temp_location: [
                "--permission",
                "--experimental-permission",
                "assertSnapshot",
            ]
            .iter()
            .any(|word| source.contains(word)),
        }
    }
}

/// Returns the rest of the line for each match of `//\s+NAME`.
fn values<'a>(source: &'a str, name: &'static str) -> impl Iterator<Item = &'a str> {
    memchr::memmem::find_iter(source.as_bytes(), name).filter_map(move |at| {
        let before = source.get(..at)?;
        let rest = source.get(at + name.len()..)?;
        let is_directive =
            before.ends_with(char::is_whitespace) && before.trim_end().ends_with("//");
        if is_directive {
            rest.split(['\n', '\r']).next()
        } else {
            None
        }
    })
}

/// The suites that mix tests of all modules, named `test-MODULE-...`. Every other suite is treated
/// as a single module.
const MIXED: [&str; 5] = [
    "internet",
    "known_issues",
    "parallel",
    "pummel",
    "sequential",
];
/// The modules and other topics in Node's documentation that tests are named after. Test names use
/// `-` instead of `_`.
const MODULES: &str = "assert async_hooks buffer child_process cli cluster console crypto debugger dgram \
    diagnostics_channel dns domain errors events ffi fs http http2 https inspector module net os path perf_hooks permission \
    process punycode querystring quic readline repl sqlite stream string_decoder timers tls trace_events tty url util v8 vm \
    wasi webcrypto webstreams whatwg worker zlib";
/// Test name prefixes that differ from the name of their module.
const MODULE_ALIASES: [(&str, &str); 10] = [
    ("async-local-storage", "async_hooks"),
    ("async-wrap", "async_hooks"),
    ("event-emitter", "events"),
    ("eventtarget", "events"),
    ("performance", "perf_hooks"),
    ("require", "module"),
    ("runner", "test-runner"),
    ("stream2", "stream"),
    ("stream3", "stream"),
    ("streams", "stream"),
];

/// Returns the module that a test covers, such as `fs` for `test-fs-read` in `parallel`, or `other`
/// if its name does not identify one.
pub fn module<'a>(suite: &'a str, name: &str) -> &'a str {
    if !MIXED.contains(&suite) {
        return if suite == "async-hooks" {
            "async_hooks"
        } else {
            suite
        };
    }
    let name = name.trim_prefix("test-");
    let begins = |start: &str| {
        let rest = name.strip_prefix(&start.replace('_', "-"));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
    };
    if let Some((_, module)) = MODULE_ALIASES.iter().find(|(start, _)| begins(start)) {
        return module;
    }
    MODULES
        .split(' ')
        .find(|module| begins(module))
        .unwrap_or("other")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_directive_counts_and_quotes_mean_nothing() {
        let source = "//Flags: --no\n/* Flags: --no */\nx; //  Flags: --title='a b'\r\n// Flags: --later\n// Env: A=1\n\
                      // RLIMIT_AS: many\n// RLIMIT_AS: 42 bytes\nrequire('node:test/reporters')";
        let read = NodeDirectives::read(source);
        assert_eq!(
            (read.flags.join("|"), read.env.join("|")),
            ("--title='a|b'".into(), "A=1".into())
        );
        assert_eq!(
            (read.address_space, read.mentions_node_test),
            (Some(42), false)
        );
        assert!(NodeDirectives::read("import `node:test`").imports_node_test);
        let mentioned = NodeDirectives::read("isBuiltin('node:test')");
        assert!(mentioned.mentions_node_test && !mentioned.imports_node_test);
    }

    #[test]
    fn the_module_is_in_the_name_or_is_the_suite() {
        assert_eq!(module("parallel", "test-fs-read"), "fs");
        assert_eq!(
            module("sequential", "test-child-process-exit"),
            "child_process"
        );
        assert_eq!(module("parallel", "test-stream2-push"), "stream");
        assert_eq!(module("es-module", "test-esm-json"), "es-module");
        assert_eq!(module("parallel", "test-http2-ping"), "http2");
        assert_eq!(module("parallel", "test-listen-fd-server"), "other");
    }
}
