//! Recognises checkouts of test262 itself.

use std::path::Path;

/// A file of every checkout's harness.
const HARNESS: &str = "harness/assert.js";

/// Whether a directory is a checkout of test262, with or without its harness.
pub fn is_root(root: &Path) -> bool {
    let dir = |name: &str| root.join(name).is_dir();
    !dir("tools/testrunner")
        && ((has_harness(root) && dir("test")) || (dir("test/language") && dir("test/built-ins")))
}

/// Whether a checkout of test262 has its harness.
pub fn has_harness(root: &Path) -> bool {
    root.join(HARNESS).is_file()
}
