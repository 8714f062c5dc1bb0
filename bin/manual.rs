//! What both programs tell about themselves: their version, completions for shells, and manual pages.

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_complete::Shell;
use clap_complete::env::{CompleteEnv, Shells};
use clap_mangen::roff::{Roff, roman};
use flotilla_messages::wire::SUPPORTED_VERSIONS;
use flotilla_os::WriteRoot;

options! {
    /// Prints completions for a shell.
    #[derive(Debug, Args)]
    pub struct CompletionsArgs {
        /// The shell [default: that of SHELL]. Save the output where it looks for completions: bash in
        /// ~/.local/share/bash-completion/completions/NAME, zsh in a file _NAME in a directory of fpath, fish in
        /// ~/.config/fish/completions/NAME.fish.
        [harmless] #[arg(value_name = "SHELL")]
pub shell: Option<Shell>,
    }
}

options! {
    /// Writes manual pages to a directory.
    #[derive(Debug, Args)]
    pub struct ManArgs {
        /// Where to write the pages, such as ~/.local/share/man/man1. Created if it does not exist.
        [path] #[arg(value_name = "DIR", default_value = "man1")]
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

/// The variable by which the script of [`print_completions`] asks a program for candidates.
const COMPLETION_VARIABLE: &str = "FLOTILLA_COMPLETE";

/// Prints the script that makes a shell ask the program with this name for completions.
///
/// # Errors
/// Standard output cannot be written.
pub fn print_completions(name: &str, args: &CompletionsArgs) -> io::Result<()> {
    let shell = args.shell.or_else(Shell::from_env).unwrap_or(Shell::Bash);
    let shells = Shells::builtins();
    let completer = shells
        .completer(&shell.to_string())
        .ok_or(io::ErrorKind::Unsupported)?;
    completer.write_registration(COMPLETION_VARIABLE, name, name, name, &mut io::stdout())
}

/// If a shell asks for completions, prints them and ends the process.
pub fn answer_completion(command: fn() -> Command) {
    CompleteEnv::with_factory(command)
        .var(COMPLETION_VARIABLE)
        .complete();
}

/// Why manual pages cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write manual pages to {}: {source}", dir.display())]
pub struct PagesError {
    /// The pages' directory.
    dir: PathBuf,
    source: io::Error,
}

/// Writes a manual page for `command` and each of its subcommands to a directory. The first one gets further `sections`,
/// each a title and lines that stay as they are.
///
/// # Errors
/// The directory or a page cannot be written.
pub fn write_pages(
    command: Command,
    sections: &[(&str, &str)],
    dir: &Path,
) -> Result<(), PagesError> {
    let name = command.get_name().to_owned();
    let mut further = Roff::new();
    for (title, text) in sections {
        further.control("SH", [*title]).control("nf", []);
        for line in text.lines() {
            further.text([roman(line)]);
        }
        further.control("fi", []);
    }
    let write = || {
        std::fs::create_dir_all(dir)?;
        clap_mangen::generate_to(command, dir)?;
        let first = PathBuf::from(format!("{name}.1"));
        let page = String::from_utf8_lossy(&flotilla_os::read(&dir.join(&first))?)
            .replace(".SH EXTRA", ".SH NOTES");
        WriteRoot::open(dir)?.replace(&first, (page + &further.to_roff()).as_bytes())
    };
    write().map_err(|source| PagesError {
        dir: dir.to_owned(),
        source,
    })?;
    notice!(
        "{name}: wrote {name}.1 and a page for each subcommand to {}",
        dir.display()
    );
    Ok(())
}
