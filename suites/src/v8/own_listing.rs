//! Asks V8's own runner which tests it would run with the options of a run.

use std::ffi::OsString;

use super::V8Tree;
use crate::files::python::{PythonScript, option};
use crate::files::select::{Pattern, Selector};
use crate::kind::{RunFacts, RunnerQuery};
use crate::kit::options::Framework;

const SCRIPT: PythonScript = PythonScript {
    purpose: "asks tools/run-tests.py what it would run",
    source: include_str!("own_listing.py"),
    max_output: PythonScript::MAX_LISTING,
};

/// Returns the question about the tests that these selectors select.
pub fn query(tree: &V8Tree, selectors: &[Selector]) -> RunnerQuery {
    let run = &tree.run;
    let mut args = options(run);
    // The runner resolves groups itself, so that a wrong table of them shows.
    let typed = &run.options.tests;
    let groups: Vec<&String> = run
        .groups
        .iter()
        .map(|(name, _)| name)
        .filter(|name| typed.contains(name))
        .collect();
    let has_only_groups = groups.len() == typed.len();
    args.extend(groups.into_iter().map(OsString::from));

    let mut widened = Vec::new();
    for selector in selectors
        .iter()
        .filter(|selector| selector.is_typed() || !has_only_groups)
    {
        let text = selection(selector).unwrap_or_else(|| {
            widened.push(selector.suite.clone());
            format!("{}/*", selector.suite)
        });
        args.push(text.into());
    }
    RunnerQuery {
        runner: "tools/run-tests.py",
        script: SCRIPT,
        args,
        is_built: tree.build.config.is_some(),
        widened,
    }
}

/// Returns the options of V8's runner that mean the same as those of a run.
fn options(run: &RunFacts) -> Vec<OsString> {
    let options = &run.options;
    let mut args = vec![
        option("--test-root", &run.test_root),
        option(
            "--outdir",
            run.build.dir.as_ref().unwrap_or(&options.outdir),
        ),
        option("--random-seed", options.random_seed.to_string()),
        option("--command-prefix", &options.command_prefix),
        option("--slow-tests", options.slow_tests.as_str()),
        option("--pass-fail-tests", options.pass_fail_tests.as_str()),
    ];
    args.extend(
        options
            .variants
            .iter()
            .map(|list| option("--variants", list.replace(' ', ""))),
    );
    args.extend(
        options
            .extra_flags
            .iter()
            .map(|flags| option("--extra-flags", flags)),
    );
    args.extend(
        options
            .timeout
            .map(|seconds| option("--timeout", seconds.to_string())),
    );
    args.extend(
        options
            .coverage_dir
            .iter()
            .map(|dir| option("--sancov-dir", dir)),
    );
    if let Some(shard) = options.shard {
        args.push(option("--shard-run", shard.run.to_string()));
        args.push(option("--shard-count", shard.count.to_string()));
    }
    let switches = [
        (options.run_skipped, "--run-skipped"),
        (options.no_harness, "--no-harness"),
        (options.isolates, "--isolates"),
        (options.gc_stress, "--gc-stress"),
        (options.random_gc_stress, "--random-gc-stress"),
        (options.novfp3, "--novfp3"),
        (
            options.slow_simulator_tests,
            "--dont-skip-slow-simulator-tests",
        ),
        (
            options.framework == Framework::NumFuzzer,
            "--framework=num_fuzzer",
        ),
    ];
    args.extend(
        switches
            .into_iter()
            .filter(|(is_on, _)| *is_on)
            .map(|(_, switch)| switch.into()),
    );
    args
}

/// Returns the argument by which V8's runner selects the same tests as a selector; `None` if it has no such form.
fn selection(selector: &Selector) -> Option<String> {
    let suite = &selector.suite;
    match &selector.pattern {
        Pattern::All => Some(format!("{suite}/*")),
        Pattern::Exact(name) => Some(format!("{suite}/{name}")),
        Pattern::Below(dir) => Some(format!("{suite}/{dir}/*")),
        Pattern::Glob(_) if selector.text.starts_with(&format!("{suite}/")) => {
            Some(selector.text.clone())
        }
        Pattern::Glob(_) | Pattern::Whole(_) => None,
    }
}
