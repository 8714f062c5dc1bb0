//! V8's suite test262 in classic trees (V8 5.4 `test/test262/testcfg.py`): flags are placed among the files.

use flotilla_messages::Arg;

use super::frontmatter::V8Frontmatter;
use super::prepared::{SourceError, V8TestData};
use super::suite::V8Suite;
use super::test262::{DETACH, includes, strictness};

/// Reads a test's source in a classic tree (V8 5.4 `test/test262/testcfg.py`), where flags are
/// placed among the files.
pub fn classic(suite: &V8Suite, test: Arg, source: &[u8]) -> Result<V8TestData, SourceError> {
    let matter = V8Frontmatter::read_classic(source)?;
    let word = |word: &str| Arg::Text(word.into());
    let mut files = suite.before.clone();
    files.extend(includes(suite, &matter));
    files.push(word("--harmony"));
    if matter.has_flag("module") {
        files.push(word("--module"));
    }
    files.push(test);
    if matter.negative {
        files.push(word("--throws"));
    }
    if matter.includes.iter().any(|include| include == DETACH) {
        files.push(word("--allow-natives-syntax"));
    }
    let strictness = strictness(&matter);
    Ok(V8TestData {
        files,
        strictness,
        exception: matter.negative_type,
        ..V8TestData::default()
    })
}
