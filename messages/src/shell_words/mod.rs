//! Commands for pasting into a shell: PowerShell on Windows, and a POSIX shell elsewhere.

mod posix;
mod powershell;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use crate::System;

/// Quotes one word, unless it is safe as it is.
pub fn word(text: impl AsRef<OsStr>) -> Vec<u8> {
    match System::HOST {
        System::Windows => powershell::word(text).into_bytes(),
        _ => posix::word(text),
    }
}

/// Quotes words, with spaces between them.
pub fn words(words: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Vec<u8> {
    words.into_iter().map(word).collect::<Vec<_>>().join(&b' ')
}

/// Returns a command that runs `argv` with the variables `env`, and without those in `unset`.
pub fn command(
    env: &BTreeMap<String, String>,
    unset: &[String],
    argv: &[impl AsRef<OsStr>],
) -> Vec<u8> {
    match System::HOST {
        System::Windows => powershell::command(env, unset, argv).into_bytes(),
        _ => posix::command(env, unset, argv),
    }
}

/// Returns a [`command`] that runs in the directory `dir`, whatever the current one is.
pub fn command_in(
    dir: &Path,
    env: &BTreeMap<String, String>,
    unset: &[String],
    argv: &[impl AsRef<OsStr>],
) -> Vec<u8> {
    let dir = word(dir);
    let command = command(env, unset, argv);
    match System::HOST {
        System::Windows => [b"cd -LiteralPath ", &*dir, b"; ", &command].concat(),
        _ => [b"(cd ", &*dir, b" && ", &command, b")"].concat(),
    }
}
