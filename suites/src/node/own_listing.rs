//! Asks Node's own runner which tests it would run with the options of a run.

use std::ffi::OsString;
use std::path::Path;

use flotilla_messages::Program;
use flotilla_messages::case::normalize;

use crate::files::python::{PythonScript, option};
use crate::kind::{RunFacts, RunnerQuery};
use crate::kit::options::FlakyTests;

const SCRIPT: PythonScript = PythonScript {
    purpose: "asks tools/test.py what it would run",
    source: include_str!("own_listing.py"),
    max_output: PythonScript::MAX_LISTING,
};

/// Returns the question for a run.
pub fn query(run: &RunFacts) -> RunnerQuery {
    let is_built = match run.engine() {
        Program::Shell(binary) => Path::new(&binary.resolve(run.root())).exists(),
        Program::Builtin => true,
    };
    RunnerQuery {
        runner: "tools/test.py",
        script: SCRIPT,
        args: arguments(run),
        is_built,
        widened: Vec::new(),
    }
}

/// Returns the options and tests for Node's runner that mean the same as those of a run.
fn arguments(run: &RunFacts) -> Vec<OsString> {
    let options = &run.options;
    let node = &run.options.node;
    let flaky_tests = match node.flaky_tests {
        FlakyTests::Run => "run",
        FlakyTests::Skip => "skip",
        FlakyTests::DontCare => "dontcare",
        FlakyTests::KeepRetrying => "keep_retrying",
    };
    let mut args = vec![
        option("--test-root", &run.test_root),
        option("--mode", run.build.mode.label()),
        option("--flaky-tests", flaky_tests),
        option("--skip-tests", node.skip_tests.join(",")),
    ];
    if let Program::Shell(binary) = run.engine() {
        args.push(option("--shell", binary.resolve(run.root())));
    }
    args.extend(
        options
            .timeout
            .map(|seconds| option("--timeout", seconds.to_string())),
    );
    if let Some(shard) = options.shard {
        let (id, count) = shard.id_and_count();
        args.push(option("--run", format!("{id},{count}")));
    }
    args.extend(node.args.iter().map(|word| option("--node-args", word)));
    args.extend(
        node.special_command
            .iter()
            .map(|words| option("--special-command", words)),
    );
    args.extend(node.build_type.iter().map(|name| option("--type", name)));
    let switches = [
        (node.expect_fail, "--expect-fail"),
        (node.worker, "--worker"),
        (node.check_deopts, "--check-deopts"),
    ];
    args.extend(
        switches
            .into_iter()
            .filter(|(is_on, _)| *is_on)
            .map(|(_, switch)| switch.into()),
    );
    args.extend(options.tests.iter().map(|text| from_test_root(text, run)));
    args
}

/// Returns one of TESTS as Node's runner understands it, which takes no paths from the current directory.
fn from_test_root(text: &str, run: &RunFacts) -> OsString {
    let path = normalize(&run.options.here.as_deref().unwrap_or(run.root()).join(text));
    match path.strip_prefix(&run.test_root) {
        // The prefix keeps the name of a directory from being taken for a subsystem.
        Ok(inside) if path.exists() => Path::new("test").join(inside).into(),
        _ => text.into(),
    }
}
