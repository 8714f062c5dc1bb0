//! A small checkout of the Web Platform Tests.

use crate::Fixture;

/// A stand-in for `resources/testharness.js`.
pub const HARNESS: &str = include_str!("testharness.js");

/// Returns a project whose `runner.toml` names the checkout in `wpt`, with these files below that.
pub fn project(files: &[(&str, &str)]) -> Fixture {
    let tree = Fixture::empty();
    tree.file(
        "runner.toml",
        "wpt = 'wpt'\nshell = 'builtin'\nnetwork = false\n",
    );
    tree.file("wpt/resources/testharness.js", HARNESS);
    for (path, text) in files {
        tree.file(&format!("wpt/{path}"), text);
    }
    tree
}
