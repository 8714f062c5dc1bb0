//! Guesses which files a test needs beyond those that it declares. The resulting paths may not
//! exist.
//!
//! # Limits
//!
//! - A test is only checked against the files in its command, its expected output file, and any
//!   files that those reference.
//! - `runner` follows references recursively, but only finds literal paths in the first 64 KiB of a
//!   file. It misses computed paths and new files.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use flotilla_messages::case::{named_files, normalize};
use flotilla_messages::{CommandArg, TestCase};
use flotilla_os::ReadRoot;

/// The number of bytes at the start of a script that are searched.
const MAX_SCRIPT_BYTES: u64 = 64 << 10;

/// Returns the absolute paths that a test's command may refer to, including in its environment
/// variables and setup command. Any argument can be a path, as in `sh tools/harness.sh`, and so can
/// the value in `--harness=tools/a.js`.
pub fn in_command(case: &TestCase, root: &Path) -> BTreeSet<PathBuf> {
    let mut words: Vec<String> = named_files(case).cloned().collect();
    words.extend(case.relative_argv());
    words.extend(case.env.values().cloned());
    for setup in case.preparing_commands() {
        words.extend(setup.args.iter().map(CommandArg::relative));
    }
    let mut paths = BTreeSet::new();
    for word in &words {
        paths.insert(normalize(&root.join(word)));
        if let Some((_option, value)) = word.split_once('=') {
            paths.insert(normalize(&root.join(value)));
        }
    }
    paths
}

/// Returns the absolute paths that a script may refer to: each word that contains a slash, resolved
/// against both the root and the script's directory.
pub fn in_script(script: &Path, root: &ReadRoot) -> BTreeSet<PathBuf> {
    let mut bytes = Vec::new();
    let read = root
        .open(script)
        .and_then(|file| file.take(MAX_SCRIPT_BYTES).read_to_end(&mut bytes));
    if let Err(error) = read {
        log::debug!("cannot search {}: {error}", script.display());
    }
    let text = String::from_utf8_lossy(&bytes);
    let mut paths = BTreeSet::new();
    for word in text.split(|letter: char| !letter.is_alphanumeric() && !"_-+./".contains(letter)) {
        // In `$(dirname $0)/helper.sh`, the word begins with its slash.
        let relative = word.trim_start_matches('/');
        if !word.contains('/') || !relative.contains(char::is_alphabetic) {
            continue;
        }
        for dir in [&**root, script.parent().unwrap_or(root)] {
            paths.insert(normalize(&dir.join(relative)));
        }
    }
    paths
}
