//! What both programs tell about themselves: their version, completions for shells, and manual pages.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_complete::Shell;
use flotilla_messages::wire::SUPPORTED_VERSIONS;

options! {
    /// Prints completions for a shell.
    #[derive(Debug, Args)]
    pub struct CompletionsArgs {
        /// The shell. Save the output where it looks for completions: bash in
        /// ~/.local/share/bash-completion/completions/NAME, zsh in a file _NAME in a directory of fpath, fish in
        /// ~/.config/fish/completions/NAME.fish.
        [harmless] #[arg(value_name = "SHELL")]
        pub shell: Shell,
    }
}

options! {
    /// Writes manual pages to a directory.
    #[derive(Debug, Args)]
    pub struct ManArgs {
        /// Where to write the pages, such as ~/.local/share/man/man1. Created if it does not exist.
        [path] #[arg(value_name = "DIR")]
        pub dir: PathBuf,
    }
}

/// Returns the version with the commit (of release builds from a checkout) and the supported protocol versions:
/// `0.1.0 (38a59bf12, protocol 1)`.
pub fn version() -> String {
    let protocol = SUPPORTED_VERSIONS;
    match option_env!("FLOTILLA_COMMIT") {
        Some(commit) => format!(
            "{} ({commit}, protocol {protocol})",
            env!("CARGO_PKG_VERSION")
        ),
        None => format!("{} (protocol {protocol})", env!("CARGO_PKG_VERSION")),
    }
}

/// Returns the script that completes the words of `command` in a shell.
pub fn completions(mut command: Command, shell: Shell) -> Vec<u8> {
    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, name, &mut script);
    script
}

/// Why manual pages cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write manual pages to {}: {source}", dir.display())]
pub struct PagesError {
    /// The pages' directory.
    dir: PathBuf,
    source: io::Error,
}

/// Writes a manual page for `command` and each of its subcommands to a directory.
///
/// # Errors
/// The directory or a page cannot be written.
pub fn write_pages(command: Command, dir: &Path) -> Result<(), PagesError> {
    let written =
        std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(command, dir));
    written.map_err(|source| PagesError {
        dir: dir.to_owned(),
        source,
    })
}
