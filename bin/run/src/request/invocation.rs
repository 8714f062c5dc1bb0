//! How each test is started: all that can change the result of one test on one engine.

use std::num::NonZeroU32;
use std::path::PathBuf;

use flotilla_suites::Framework;
use serde_json::Number;

use super::option_list::OptionList;

/// How each test is started.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Invocation {
    /// Flags for the engine. Each is split as a shell would split it.
    pub extra_flags: Vec<String>,
    /// Words before each command.
    pub command_prefix: Option<String>,
    /// Whether tests run under the tree's script for Valgrind.
    pub valgrind: bool,
    /// The absolute path of the directory in which sanitizers collect coverage.
    pub sancov_dir: Option<PathBuf>,
    /// The seed of every test. With `None` or 0, each run picks one.
    pub random_seed: Option<i32>,
    /// The time limit in seconds, before all factors.
    pub timeout: Option<u32>,
    /// The number of bytes that are kept of each stream; 0 keeps all.
    pub max_output: Option<usize>,
    /// The runner of V8 whose flags and expectations apply.
    pub framework: Framework,
    /// Whether the suites' harness is left out.
    pub no_harness: bool,
    /// Whether each test runs in two isolates.
    pub isolates: bool,
    /// Whether the garbage collector is stressed.
    pub gc_stress: bool,
    /// Whether it is stressed at random.
    pub random_gc_stress: bool,
    /// How tests of test262 share processes, if they do.
    pub warm: Option<Warm>,
    /// Arguments for node, before each test's file.
    pub node_args: Vec<String>,
    /// Words around the commands of Node's tests: `PREFIX@SUFFIX`.
    pub special_command: Option<String>,
    /// Whether Node's tests run in a worker thread.
    pub worker: bool,
    /// Whether Node's tests must fail.
    pub expect_fail: bool,
    /// Whether Node's tests fail if V8 gives up on optimizing a function.
    pub check_deopts: bool,
    /// Whether Node's tests get SIGABRT at their time limit.
    pub abort_on_timeout: bool,
    /// Whether Node's serial tests run side by side, each with a private network.
    pub isolate_network: bool,
    /// The absolute path of the directory below which tests get their temporary files.
    pub temp_dir: Option<PathBuf>,
}

/// How tests share the processes of an engine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Warm {
    /// The number of tests for one process.
    pub tests: NonZeroU32,
    /// The percentage of warm results that run again in a process of their own; `None` for the default.
    pub checked_percent: Option<f64>,
}

impl Invocation {
    /// Returns the words by which the history tells configurations apart.
    ///
    /// Seeds, limits and the places of files are not among them. They differ from run to run, and each change would begin
    /// a new history.
    pub fn configuration(&self) -> Vec<String> {
        let Self {
            extra_flags,
            command_prefix,
            valgrind,
            sancov_dir: _,
            random_seed: _,
            timeout: _,
            max_output: _,
            framework,
            no_harness,
            isolates,
            gc_stress,
            random_gc_stress,
            // A failure counts only if the test also has it without these two.
            warm: _,
            isolate_network: _,
            node_args,
            special_command,
            worker,
            expect_fail,
            check_deopts,
            abort_on_timeout: _,
            temp_dir: _,
        } = self;
        let mut words = Vec::new();
        for (is_set, option) in [
            (*isolates, "--isolates"),
            (*gc_stress, "--gc-stress"),
            (*random_gc_stress, "--random-gc-stress"),
            (*no_harness, "--no-harness"),
            (*worker, "--worker"),
            (*expect_fail, "--expect-fail"),
            (*check_deopts, "--check-deopts"),
            (*valgrind, "--valgrind"),
            (*framework == Framework::NumFuzzer, "--framework=num_fuzzer"),
        ] {
            if is_set {
                words.push(option.to_owned());
            }
        }
        if let Some(prefix) = command_prefix
            && !prefix.is_empty()
        {
            words.push(format!("--command-prefix={prefix}"));
        }
        if let Some(command) = special_command {
            words.push(format!("--special-command={command}"));
        }
        words.extend_from_slice(extra_flags);
        words.extend_from_slice(node_args);
        words
    }

    pub(super) fn options(&self) -> OptionList {
        let Self {
            extra_flags,
            command_prefix,
            valgrind,
            sancov_dir,
            random_seed,
            timeout,
            max_output,
            framework,
            no_harness,
            isolates,
            gc_stress,
            random_gc_stress,
            warm,
            node_args,
            special_command,
            worker,
            expect_fail,
            check_deopts,
            abort_on_timeout,
            isolate_network,
            temp_dir,
        } = self;
        let mut list = OptionList::default();
        if let Some(warm) = warm {
            list.number("warm", Some(warm.tests.get()));
            list.number(
                "warm-check",
                warm.checked_percent.and_then(Number::from_f64),
            );
        }
        list.appending("extra-flags", extra_flags);
        list.single("command-prefix", command_prefix.as_ref());
        list.switch("valgrind", *valgrind);
        list.single("sancov-dir", sancov_dir.as_ref());
        list.number("random-seed", *random_seed);
        list.number("timeout", *timeout);
        list.number("max-output", *max_output);
        if *framework != Framework::default() {
            list.single("framework", Some(framework.as_str()));
        }
        list.switch("no-harness", *no_harness);
        list.switch("isolates", *isolates);
        list.switch("gc-stress", *gc_stress);
        list.switch("random-gc-stress", *random_gc_stress);
        list.appending("node-args", node_args);
        list.single("special-command", special_command.as_ref());
        list.switch("worker", *worker);
        list.switch("expect-fail", *expect_fail);
        list.switch("check-deopts", *check_deopts);
        list.switch("abort-on-timeout", *abort_on_timeout);
        list.switch("isolate-network", *isolate_network);
        list.single("temp-dir", temp_dir.as_ref());
        list
    }
}
