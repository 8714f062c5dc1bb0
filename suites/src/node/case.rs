//! The test cases of Node's suites (Node 24 `test/testpy/__init__.py`: `GetRunConfiguration`;
//! `tools/test.py`: `TestCase.Run`, `Execute`), with the directives in a test's source and the
//! module that it is about.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::{
    Arg, Expectation, Judge, Labels, MarkedFlaky, NodeJudge, NodeTemplate, Outcome, ProcessSetup,
    Program, Streams, Supplied, System, TestCase,
};
use serde_json::Value;

use super::checkout::NodeCheckout;
use super::runtime::UNSET;
use super::script::ErrorReporter;
use super::suite::NodeSuite;
use super::testcfg::{NodeTest, SuiteClass};
use super::tree::TESTCFG;
use crate::expectations::Outcomes;
use crate::files::read_text;
use crate::kind::{
    CaseContext, FileError, Mode, OwnFlags, OwnTest, PreparedTest, SkippedByHost, TERM_GRACE,
    TestError, portable_arg,
};
use crate::kit::option_groups::FlakyTests;
use crate::kit::{owned, owned_pairs};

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
        let mut env: BTreeMap<String, String> = owned_pairs(&checkout.own.env);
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
            words.extend_from_slice(&options.node_args);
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
        (self.suite.dir.join(&file), self.suite.dir.arg(&file))
    }

    fn process(&self) -> ProcessSetup {
        let suite = &self.suite;
        let class = self.suite.config.class;
        let may_ask = suite.checkout.own.reads_address_space && !self.has_expected_output();
        let address_space = match self.directives.address_space {
            _ if System::HOST != System::Linux => None,
            Some(asked) if may_ask => Some(asked),
            _ => (class == SuiteClass::WasmAllocation).then_some(5 << 30),
        };
        let has_core_files = System::HOST != System::Windows;
        let mut streams = Streams::Files;
        let mut input = None;
        if class == SuiteClass::Terminal {
            let (path, file) = self.beside("in");
            streams = Streams::Terminal;
            input = path.exists().then_some(file);
        }
        ProcessSetup {
            streams,
            input,
            address_space,
            no_core: has_core_files && (class == SuiteClass::Abort || address_space.is_some()),
            ..plain_process(suite)
        }
    }

    /// Returns the factor for the time limit (`TIMEOUT_SCALEFACTOR`, `GetTimeout`). SLOW does not count.
    fn patience(&self) -> f64 {
        let is_slow_machine = ["arm", "aarch64", "riscv64"].contains(&std::env::consts::ARCH);
        let of_build = match (
            self.suite.checkout.run.build.mode == Mode::Debug,
            is_slow_machine,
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
}

/// Returns how the process of an ordinary test is set up.
fn plain_process(suite: &NodeSuite) -> ProcessSetup {
    let supplied = [
        ("TEST_SERIAL_ID", Supplied::LeaseNumber),
        ("TEST_THREAD_ID", Supplied::SlotNumber),
        ("NODE_TEST_DIR", Supplied::Directory),
    ];
    ProcessSetup {
        streams: Streams::Files,
        umask: Some(0o022),
        abort_on_timeout: suite.checkout.run.options.node.abort_on_timeout,
        needs_network: suite.needs_network(),
        supplied: supplied.map(|(name, value)| (name.into(), value)).into(),
        ..ProcessSetup::default()
    }
}

/// Fails if the test of this name needs an addon that was not built: it would only say that a module is missing.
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

/// Returns a case with what follows from the options and the status files, whoever has made its command.
fn plain_case(
    suite: &NodeSuite,
    context: CaseContext<'_>,
    args: Vec<Arg>,
    patience: f64,
    negative: bool,
    template: Option<NodeTemplate>,
) -> Result<TestCase, TestError> {
    let checkout = &suite.checkout;
    let options = &checkout.run.options.node;
    if context.runs && !checkout.run.options.lists {
        check_built(suite, &context.name.name)?;
    }
    let mut expectation = context.expectation(None);
    let flaky = context
        .outcomes
        .has(Outcomes::FLAKY)
        .then_some(options.on_flaky());
    let tolerated = if flaky == Some(FlakyTests::DontCare) {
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
        prefix: [checkout.run.prefix.as_slice(), &checkout.around[0]].concat(),
        term_grace: Some(if options.abort_on_timeout {
            ABORT_GRACE
        } else {
            TERM_GRACE
        }),
        retries: (flaky == Some(FlakyTests::KeepRetrying)).then_some(RETRIES),
        marked_flaky: flaky.map(|_| MarkedFlaky { tolerated }),
        random_seed: None,
        ..context.into_case(checkout.program.clone(), args, patience, judge, expectation)
    })
}

/// Returns the place of the binary in a command of the tree's own runner.
fn place_of_binary(suite: &NodeSuite, own: &OwnTest) -> Option<usize> {
    let Program::Shell(binary) = &suite.checkout.program else {
        return None;
    };
    let binary = binary.resolve(suite.checkout.run.root());
    own.argv.iter().position(|word| binary == word.as_str())
}

/// Whether a test that the tree's own runner has described is of a kind that is known.
pub fn can_follow(suite: &NodeSuite, own: &OwnTest) -> bool {
    let has_known_judge =
        own.judge.as_deref() == Some("exit code") || own.text("expected file").is_some();
    let has_known_input = own.has("terminal") || !own.has("input");
    has_known_judge && has_known_input && place_of_binary(suite, own).is_some()
}

/// Returns the case of a test that the tree's own runner has described.
///
/// # Errors
/// The test's addon is not built.
pub fn follow(
    suite: &NodeSuite,
    own: &OwnTest,
    context: CaseContext<'_>,
) -> Result<TestCase, TestError> {
    let NodeCheckout {
        run,
        around,
        runtime,
        ..
    } = &*suite.checkout;
    let root = run.root();
    let file = own.file.clone().unwrap_or_default();
    let binary = place_of_binary(suite, own).ok_or(FileError::NoSuchTest)?;
    // Flags must come before the script, which is the test's file unless `--worker` puts another in front of it.
    let words = &own.argv[binary + 1..];
    let mut script = words
        .iter()
        .position(|word| Path::new(word) == file)
        .unwrap_or(0);
    if words[..script]
        .last()
        .is_some_and(|word| word.ends_with("run-worker.js"))
    {
        script -= 1;
    }
    let (flags, scripts) = words.split_at(script);
    let words = [
        flags,
        &context.status_flags,
        &run.build.extra_flags,
        scripts,
        &around[1],
    ]
    .concat();
    let args = words.iter().map(|word| portable_arg(word, root)).collect();

    let terminal = own.has("terminal");
    let template = (own.judge.as_deref() != Some("exit code")).then(|| NodeTemplate {
        basename: file.file_name().unwrap_or_default().display().to_string(),
        terminal,
    });
    let input = own
        .has("input")
        .then(|| Arg::below(root, &file.with_extension("in")));
    let process = ProcessSetup {
        streams: if terminal {
            Streams::Terminal
        } else {
            Streams::Files
        },
        input,
        address_space: own.facts.get("address space").and_then(Value::as_u64),
        no_core: own.has("ban on core files"),
        ..plain_process(suite)
    };
    let mut case = plain_case(
        suite,
        context,
        args,
        1.0,
        own.has("inverted outcome"),
        template,
    )?;
    case.prefix.extend_from_slice(&own.argv[..binary]);
    case.env.clone_from(&runtime.env);
    case.serial = own.has("serial execution");
    case.process = Some(Box::new(process));
    Ok(own.applied_to(case, root))
}

/// Adds all outcomes to the expected ones, and returns those that were not among them.
fn tolerate(expectation: &mut Expectation) -> Vec<Outcome> {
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

impl PreparedTest for NodePrepared {
    fn skipped(&self) -> Option<&SkippedByHost> {
        self.skipped.as_ref()
    }

    fn own_flags(&self) -> OwnFlags {
        let suite_file = self.suite.dir.join(TESTCFG);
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
        let mut env = self.env()?;
        let args = self.args(&context, &mut env);
        let template = self.has_expected_output().then(|| NodeTemplate {
            basename: self.test.file.clone(),
            terminal: config.class == SuiteClass::Terminal,
        });
        // Another runtime need not have the bugs that `known_issues` records.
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
            ..plain_case(
                &self.suite,
                context,
                args,
                self.patience(),
                negative,
                template,
            )?
        })
    }
}

/// What the source of a test asks for. Only the first line of each kind counts, it may be anywhere,
/// and its words have no quoting.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct NodeDirectives {
    /// The words of `// Flags:`.
    pub flags: Vec<String>,
    /// The words of `// Env:`.
    pub env: Vec<String>,
    /// The bytes of `// RLIMIT_AS:`.
    pub address_space: Option<u64>,
    /// Whether the source has `node:test` in quotes.
    pub uses_node_test: bool,
    /// Whether it imports or requires that module.
    pub imports_node_test: bool,
}

impl NodeDirectives {
    /// Reads a source.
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
                .flat_map(|it| source.match_indices(it))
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
            uses_node_test: mentions().next().is_some(),
            imports_node_test: mentions().any(imports),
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

/// The suites with tests of all modules, which are called `test-MODULE-...`. Any other suite is a subject of its own.
const MIXED: [&str; 5] = [
    "internet",
    "known_issues",
    "parallel",
    "pummel",
    "sequential",
];
/// The modules and other subjects of Node's documentation that tests are named after. Tests have `-` for `_`.
const MODULES: &str = "assert async_hooks buffer child_process cli cluster console crypto debugger dgram \
    diagnostics_channel dns domain errors events ffi fs http http2 https inspector module net os path perf_hooks permission \
    process punycode querystring quic readline repl sqlite stream string_decoder timers tls trace_events tty url util v8 vm \
    wasi webcrypto webstreams whatwg worker zlib";
/// Beginnings of names that are not the name of their module.
const OTHER_NAMES: [(&str, &str); 10] = [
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

/// Returns the module of a test, such as `fs` for `test-fs-read` in `parallel`; `other` if its name has none.
pub fn module<'a>(suite: &'a str, name: &str) -> &'a str {
    if !MIXED.contains(&suite) {
        return if suite == "async-hooks" {
            "async_hooks"
        } else {
            suite
        };
    }
    let name = name.strip_prefix("test-").unwrap_or(name);
    let begins = |start: &str| {
        let rest = name.strip_prefix(&start.replace('_', "-"));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
    };
    if let Some((_, module)) = OTHER_NAMES.iter().find(|(start, _)| begins(start)) {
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
        assert_eq!((read.address_space, read.uses_node_test), (Some(42), false));
        assert!(NodeDirectives::read("import `node:test`").imports_node_test);
        let mentioned = NodeDirectives::read("isBuiltin('node:test')");
        assert!(mentioned.uses_node_test && !mentioned.imports_node_test);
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
