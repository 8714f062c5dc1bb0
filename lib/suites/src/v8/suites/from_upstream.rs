//! Builds test cases from the upstream runner's listing of a suite.

use std::path::Path;
use std::sync::Arc;

use crate::v8::sanitizers::adapted_sanitizer_options;
use flotilla_messages::{CommandArg, Judge, TestCase, TestExpectation, TestProgram};

use super::V8Suite;
use super::case::V8Test;
use super::prepare::V8TestData;
use crate::common::owned;
use crate::interface::{
    CaseContext, OpaqueTestKey, TestError, TestFileError, UpstreamProperty, UpstreamTest,
    portable_arg,
};
use crate::v8::dialect::{JudgingMethod, PredictableBuildRules};

/// Returns our equivalent of the upstream runner's judge for a test, if there is one.
pub fn judging(suite: &V8Suite, upstream: &UpstreamTest) -> Option<JudgingMethod> {
    let usual = suite.rules.judging;
    let judging = match upstream.judge.as_deref() {
        None => usual,
        Some("BaseOutProc") => JudgingMethod::ExitCode,
        Some("ExpectedOutProc") => JudgingMethod::Lines { comments: false },
        Some("webkit") => JudgingMethod::Lines { comments: true },
        Some("message") => JudgingMethod::Template,
        Some("filecheck") => JudgingMethod::FileCheck,
        Some("fuzzer") => JudgingMethod::Fuzzer,
        Some("mozilla") => JudgingMethod::Mozilla,
        Some("test262") => JudgingMethod::Test262,
        Some("mkgrokdump")
            if matches!(
                usual,
                JudgingMethod::GrokDump | JudgingMethod::PlausibleGrokDump
            ) =>
        {
            usual
        }
        Some(_) => return None,
    };
    let can_invert = matches!(judging, JudgingMethod::Mozilla | JudgingMethod::Test262);
    (can_invert || !upstream.is_true(UpstreamProperty::Inverted)).then_some(judging)
}

/// Builds the case for a test that the upstream runner listed.
///
/// # Errors
/// The test has no command, or no known judge.
pub fn case(
    suite: &Arc<V8Suite>,
    upstream: &UpstreamTest,
    context: CaseContext<'_>,
) -> Result<TestCase, TestError> {
    let dialect = suite.tree.dialect();
    let root = suite.run.root();
    let (shell, words) = upstream
        .argv
        .split_first()
        .ok_or(TestFileError::NoSuchTest)?;
    let mut args = Vec::new();
    for word in words.iter().chain(&context.status_flags) {
        let is_file = dialect.relative_paths && !word.starts_with('-') && root.join(word).is_file();
        args.push(if is_file {
            CommandArg::below(root, &root.join(word))
        } else {
            portable_arg(word, root)
        });
    }
    let (judge, expected_file, expectation) = if suite.run.build.is_predictable && context.runs {
        let required = dialect.predictable != PredictableBuildRules::All;
        (
            Judge::Allocations { required },
            None,
            TestExpectation::pass(),
        )
    } else {
        let (judge, file) =
            judge(suite, upstream, &context.name.name).ok_or(TestFileError::NoSuchTest)?;
        // The upstream runner has already checked the flags for contradictions.
        (judge, file, context.expectation(None))
    };
    let case = TestCase {
        relative_paths: dialect.relative_paths,
        env: suite.run.build.env.clone(),
        unset_env: owned(suite.rules.unset_env),
        term_grace: dialect.term_grace,
        expected_file,
        has_fork_server: upstream.fork_server && !suite.run.options.no_fork_server,
        ..context.into_case(
            program(suite, shell.as_ref()),
            args,
            1.0,
            judge,
            expectation,
        )
    };
    let mut case = upstream.applied_to(case, root);
    for (name, value) in &mut case.env {
        if name.ends_with("SAN_OPTIONS") && upstream.env.contains_key(name) {
            *value = adapted_sanitizer_options(name, value, &suite.run.options);
        }
    }
    Ok(case)
}

/// Returns the program at this path. A program from the build may be overridden, for example by
/// `--shell`.
fn program(suite: &V8Suite, path: &Path) -> TestProgram {
    let run = &suite.run;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if run.build.dir.as_deref() == path.parent() {
        run.programs.program(name.trim_end_matches(".exe"))
    } else {
        TestProgram::Shell(CommandArg::below(run.root(), path))
    }
}

/// Returns the judge of the test with this name, and the default file of expected output.
fn judge(
    suite: &Arc<V8Suite>,
    upstream: &UpstreamTest,
    name: &str,
) -> Option<(Judge, Option<CommandArg>)> {
    let test = V8Test {
        suite: Arc::clone(suite),
        key: OpaqueTestKey::default(),
        prepared: V8TestData {
            exception: upstream.text(UpstreamProperty::Exception).map(String::from),
            asynchronous: upstream.is_true(UpstreamProperty::MustComplete),
            ..V8TestData::default()
        },
    };
    let (mut judge, file) = test.judging_by(judging(suite, upstream)?, name, upstream.reverse);
    match &mut judge {
        Judge::Template {
            fails, basename, ..
        } => {
            *fails = upstream
                .boolean(UpstreamProperty::MustFail)
                .unwrap_or(*fails);
            let file_name = upstream.file.as_deref().and_then(Path::file_name);
            if !suite.tree.dialect().message_basename_is_js
                && let Some(file_name) = file_name
            {
                *basename = file_name.display().to_string();
            }
        }
        Judge::FileCheck { fails, .. } => {
            *fails = upstream.boolean(UpstreamProperty::MustFail).or(*fails);
        }
        Judge::Exception { inverted, .. } => {
            *inverted = upstream
                .boolean(UpstreamProperty::Inverted)
                .unwrap_or(*inverted);
        }
        _ => {}
    }
    Some((judge, file))
}
