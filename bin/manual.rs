//! What both programs tell about themselves: their version, completions for shells, and manual pages.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_complete::Shell;
use clap_complete::env::{self, CompleteEnv, EnvCompleter, Shells};
use clap_mangen::roff::{Roff, roman};
use flotilla_messages::wire::SUPPORTED_VERSIONS;
use flotilla_os::{PathExt, ReadRoot};

/// Where manual pages go unless the user says otherwise.
const DEFAULT_DIR: &str = "man1";

/// Prints completions for a shell.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// The shell [default: that of SHELL]. Save the output where it looks for completions: bash in
    /// ~/.local/share/bash-completion/completions/NAME, zsh in a file _NAME in a directory of fpath, fish in
    /// ~/.config/fish/completions/NAME.fish.
    #[arg(value_name = "SHELL")]
    pub shell: Option<Shell>,
}

/// Writes manual pages to a directory.
#[derive(Debug, Args)]
pub struct ManArgs {
    /// Where to write the pages, such as ~/.local/share/man/man1. Created if it does not exist.
    #[arg(value_name = "DIR", default_value = DEFAULT_DIR)]
    pub dir: PathBuf,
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
        .shells(Shells(&[
            &PlainCandidates(&env::Bash),
            &PlainCandidates(&env::Elvish),
            &PlainCandidates(&env::Fish),
            &PlainCandidates(&env::Powershell),
            &PlainCandidates(&env::Zsh),
        ]))
        .complete();
}

/// Completes for a shell, but offers no name that could be code. A tree chooses the names of its tests and files, and not
/// every shell quotes what it inserts.
struct PlainCandidates(&'static dyn EnvCompleter);

impl EnvCompleter for PlainCandidates {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn is(&self, name: &str) -> bool {
        self.0.is(name)
    }

    fn write_registration(
        &self,
        var: &str,
        name: &str,
        bin: &str,
        completer: &str,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        self.0.write_registration(var, name, bin, completer, out)
    }

    fn write_complete(
        &self,
        command: &mut Command,
        words: Vec<OsString>,
        here: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let mut written = Vec::new();
        self.0.write_complete(command, words, here, &mut written)?;
        // The scripts for bash and for some other shells part candidates by a vertical tab.
        for line in String::from_utf8_lossy(&written).split_inclusive(['\n', '\x0b']) {
            let line_without_end = line.trim_end_matches(['\n', '\x0b']);
            let candidate = match self.name() {
                "zsh" => line_without_end.split(':').next(),
                "fish" | "powershell" => line_without_end.split('\t').next(),
                _ => Some(line_without_end),
            };
            let is_plain = |letter: char| letter.is_alphanumeric() || "_-+=.,:/@~".contains(letter);
            let has_escape =
                line_without_end.contains(|letter: char| letter.is_control() && letter != '\t');
            if !has_escape && candidate.is_some_and(|candidate| candidate.chars().all(is_plain)) {
                out.write_all(line.as_bytes())?;
            }
        }
        Ok(())
    }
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
        // The generator would write through links in the place of its pages.
        let generated = tempfile::tempdir()?;
        clap_mangen::generate_to(command, generated.path())?;
        let generated = ReadRoot::new(generated.path());
        // This never runs in the sandbox, but the current directory may be a stranger's checkout.
        let here = ReadRoot::new(Path::new(".").real_path()?).without_writes_through_links();
        let destination = here.directory_destination(dir);
        destination.check()?;
        let pages = destination.create_directory()?;
        for entry in generated.list("")? {
            let file = PathBuf::from(entry?.file_name());
            let mut page = generated.text(&file).unwrap_or_default();
            if file == Path::new(&format!("{name}.1")) {
                page = page.replace(".SH EXTRA", ".SH NOTES") + &further.to_roff();
            }
            pages.replace(&file, page.as_bytes())?;
        }
        Ok(())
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
