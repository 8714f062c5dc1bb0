//! V8's own suite test262 (V8 9.2 to 13.8 `test/test262/testcfg.py`). The flag `generated` has no effect in it, nor
//! have the flags `CanBlock*` up to V8 13.8.

use flotilla_messages::Arg;

use super::frontmatter::V8Frontmatter;
use super::prepared::{SourceError, V8TestData};
use super::suite::V8Suite;
use crate::expectations::Outcomes;
use crate::files::walk::FileKey;
use crate::kind::{Strictness, TestRef};
use crate::v8::dialect::Test262Rules;

/// The only harness file that V8 replaces with its own version, because it needs natives.
pub const DETACH: &str = "detachArrayBuffer.js";

/// Returns the modes that a test's flags select. In V8's suites, modules run strict and sloppy too.
pub fn strictness(matter: &V8Frontmatter) -> Strictness {
    if matter.has_flag("noStrict") {
        Strictness::Sloppy
    } else if matter.has_flag("onlyStrict") {
        Strictness::Strict
    } else {
        Strictness::Both
    }
}

/// Reads a test's source.
pub fn test262(
    suite: &V8Suite,
    rules: Test262Rules,
    test: TestRef<'_>,
    source: &[u8],
) -> Result<V8TestData, SourceError> {
    let matter = V8Frontmatter::read(source)?;
    let mut files = Vec::new();
    if !(rules.raw_has_no_harness && matter.has_flag("raw")) {
        files.extend_from_slice(&suite.before);
    }
    if test.name.starts_with("built-ins/Atomics/") {
        files.push(suite.dir.arg("harness-agent.js"));
    }
    if matter.has_feature("IsHTMLDDA") {
        files.push(suite.dir.arg("harness-ishtmldda.js"));
    }
    if matter.has_feature("source-phase-imports")
        && let Some(file) = rules.module_source_file
    {
        files.push(suite.dir.arg(file));
    }
    let phase_file = test
        .outcomes
        .has(Outcomes::FAIL_PHASE_ONLY)
        .then(|| (files.len(), suite.dir.arg("harness-adapt-donotevaluate.js")));
    let asynchronous = matter.has_flag("async");
    if asynchronous && let Some(file) = rules.async_file {
        files.push(suite.dir.arg(file));
    }
    files.extend(includes(suite, &matter));
    if matter.has_flag("module") {
        files.push(Arg::Text("--module".into()));
    }
    if rules.no_can_block && matter.has_flag("CanBlockIsFalse") {
        files.push(Arg::Text("--no-can-block".into()));
    }
    files.push(suite.file(test.name, FileKey::unpack(test.key.0)));

    let mut flags = vec!["--ignore-unhandled-promises".to_string()];
    if matter.negative {
        flags.push("--throws".into());
    }
    if matter.includes.iter().any(|include| include == DETACH) {
        flags.push("--allow-natives-syntax".into());
    }
    let of_features = suite
        .feature_flags
        .iter()
        .filter(|(feature, _)| matter.has_feature(feature));
    for (_, of_feature) in of_features {
        match rules.splits_feature_flags {
            true => flags.extend(of_feature.split(' ').map(String::from)),
            false => flags.push(of_feature.clone()),
        }
    }
    flags.push("--no-arguments".into());

    let strictness = strictness(&matter);
    Ok(V8TestData {
        files,
        phase_file,
        suite_flags: flags,
        strictness,
        left_out: suite
            .skipped_features
            .iter()
            .find(|feature| matter.has_feature(feature))
            .cloned(),
        exception: matter.negative_type,
        asynchronous,
        ..V8TestData::default()
    })
}

/// Returns the harness files that a test includes.
pub fn includes(suite: &V8Suite, matter: &V8Frontmatter) -> Vec<Arg> {
    let file = |include: &String| match include.as_str() {
        DETACH => suite.dir.arg(include),
        _ => suite.dir.arg(&format!("data/harness/{include}")),
    };
    matter.includes.iter().map(file).collect()
}
