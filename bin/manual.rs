//! Version strings, short help, shell completions and man pages, shared by both programs.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::builder::StyledStr;
use clap::{Arg, Args, Command};
use clap_complete::Shell;
use clap_complete::env::{self, CompleteEnv, EnvCompleter, Shells};
use clap_mangen::roff::{Roff, roman};
use flotilla_messages::wire::PROTOCOL_VERSION;

/// The default output directory for man pages.
const DEFAULT_DIR: &str = "man1";

/// Prints completions for a shell.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// The shell to print completions for [default: from $SHELL]. Save the output where the shell
    /// looks for completions: for bash, ~/.local/share/bash-completion/completions/NAME; for zsh, a
    /// file named _NAME in a directory on fpath; for fish, ~/.config/fish/completions/NAME.fish.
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

/// The commit of a release build from a checkout.
pub const COMMIT: Option<&str> = option_env!("FLOTILLA_COMMIT");

/// Returns the version string, including the [commit](COMMIT) and the
/// protocol version: `0.1.0 (38a59bf12, protocol 2)`.
pub fn version() -> String {
    let protocol = PROTOCOL_VERSION;
    match COMMIT {
        Some(commit) => format!(
            "{} ({commit}, protocol {protocol})",
            env!("CARGO_PKG_VERSION")
        ),
        None => format!("{} (protocol {protocol})", env!("CARGO_PKG_VERSION")),
    }
}

/// Makes `-h` show only the first sentence of each description and the first paragraph of the
/// footer, so that it fits a screen. `--help` shows everything.
pub fn with_short_help(mut command: Command) -> Command {
    if let Some(about) = command.get_long_about().or(command.get_about()).cloned() {
        command = command
            .about(text_before(&about, &SENTENCE_ENDS))
            .long_about(about);
    }
    if let Some(footer) = command.get_after_help().cloned() {
        command = command
            .after_help(text_before(&footer, &["\n\n"]))
            .after_long_help(footer);
    }
    command.mut_args(shorten).mut_subcommands(with_short_help)
}

/// What can follow the first sentence of a description.
const SENTENCE_ENDS: [&str; 3] = [". ", ".\n", " [default"];

fn shorten(arg: Arg) -> Arg {
    match arg.get_long_help().or(arg.get_help()).cloned() {
        Some(help) => arg.help(text_before(&help, &SENTENCE_ENDS)).long_help(help),
        None => arg,
    }
}

/// Returns `text` up to the first occurrence of any of `ends`.
fn text_before(text: &StyledStr, ends: &[&str]) -> String {
    let mut text = text.to_string();
    for end in ends {
        if let Some(length) = text.find(end) {
            text.truncate(length);
        }
    }
    text
}

/// The environment variable that the script from [`print_completions`] sets to request candidates.
const COMPLETION_VARIABLE: &str = "FLOTILLA_COMPLETE";

/// Prints the script that registers the program `name` as its own completer in a shell.
///
/// # Errors
/// Fails if stdout cannot be written.
pub fn print_completions(name: &str, args: &CompletionsArgs) -> io::Result<()> {
    let shell = args.shell.or_else(Shell::from_env).unwrap_or(Shell::Bash);
    let shells = Shells::builtins();
    let completer = shells
        .completer(&shell.to_string())
        .ok_or(io::ErrorKind::Unsupported)?;
    completer.write_registration(COMPLETION_VARIABLE, name, name, name, &mut io::stdout())
}

/// If a shell invoked this process to get completions, prints them and exits.
pub fn complete_and_exit_if_requested(command: fn() -> Command) {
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

/// A completer that drops any candidate that a shell could interpret as code. Test and file names
/// come from the checkout, and not every shell quotes what it inserts.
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
        // The scripts for bash and some other shells choose the separator, so that a candidate may have a newline.
        let separator = std::env::var("_CLAP_IFS").unwrap_or_else(|_| "\n".into());
        for line in String::from_utf8_lossy(&written).split_inclusive(&separator) {
            let line_without_end = line.trim_suffix(&separator);
            let candidate = match self.name() {
                "zsh" => line_without_end.split(':').next(),
                "fish" | "powershell" => line_without_end.split('\t').next(),
                _ => Some(line_without_end),
            };
            let is_plain = |letter: char| letter.is_alphanumeric() || "_-+=.,:/@~".contains(letter);
            let has_control_char =
                line_without_end.contains(|letter: char| letter.is_control() && letter != '\t');
            if !has_control_char
                && candidate.is_some_and(|candidate| candidate.chars().all(is_plain))
            {
                out.write_all(line.as_bytes())?;
            }
        }
        Ok(())
    }
}

/// An error writing the man pages.
#[derive(Debug, thiserror::Error)]
#[error("cannot write manual pages to {}: {source}", dir.display())]
pub struct ManPagesError {
    /// The output directory.
    dir: PathBuf,
    source: io::Error,
}

/// Writes a man page for `command` and for each of its subcommands to `dir`. `sections` (title and
/// preformatted text) are appended to the main page.
///
/// # Errors
/// Fails if the directory or a page cannot be written.
pub fn write_pages(
    command: Command,
    sections: &[(&str, &str)],
    dir: &Path,
) -> Result<(), ManPagesError> {
    let name = command.get_name().to_owned();
    let mut extra_sections = Roff::new();
    for (title, text) in sections {
        extra_sections.control("SH", [*title]).control("nf", []);
        for line in text.lines() {
            extra_sections.text([roman(line)]);
        }
        extra_sections.control("fi", []);
    }
    let write = || {
        fs::create_dir_all(dir)?;
        clap_mangen::generate_to(command, dir)?;
        let main_page = dir.join(format!("{name}.1"));
        let text = fs::read_to_string(&main_page)?.replace(".SH EXTRA", ".SH NOTES");
        fs::write(main_page, text + &extra_sections.to_roff())
    };
    write().map_err(|source| ManPagesError {
        dir: dir.to_owned(),
        source,
    })?;
    notice!(
        "{name}: wrote {name}.1 and a page for each subcommand to {}",
        dir.display()
    );
    Ok(())
}
