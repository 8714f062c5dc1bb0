//! The subcommands of `runner`.
//!
//! Only the first word can be a subcommand, and only if the tree has no suite of that name. Nothing of the tree is opened
//! to find that out.

mod bisect;
pub(crate) mod completion;
pub mod diff;
pub(crate) mod help;
pub(crate) mod history;
pub(crate) mod host;
pub(crate) mod init;
pub(crate) mod runs;
pub(crate) mod verify;
pub(crate) mod why;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, CommandFactory, FromArgMatches};
use flotilla_history::DatabaseError;
use flotilla_messages::ExitCode;
use flotilla_messages::nearest::{hint, nearest};
use flotilla_report::ReportError;
use flotilla_report::printable::for_stdout;
use flotilla_report::record::RecordError;
use flotilla_suites::{default_test_root, find_root, has_suite};

use crate::manual::{self, CompletionsArgs, ManArgs, PagesError};
use crate::runner::cli::{self, Cli, SUBCOMMANDS, heading};
use crate::runner::config::settings::ListFormat;
use crate::runner::error::AppError;
use crate::runner::linux::worker;
use crate::runner::{self, session};

/// Why a subcommand failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error(transparent)]
    App(Box<AppError>),
    #[error(transparent)]
    Subcommand(#[from] SubcommandError),
    #[error(transparent)]
    Bisect(#[from] bisect::BisectError),
    #[error(transparent)]
    Pages(#[from] PagesError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("{0} is already a file: only recorded runs can be exported")]
    NotRecorded(String),
    #[error("no recorded runs: this directory is not in a test tree; name one with --root")]
    NoTree,
    #[error("the run could not be recorded")]
    NoRecord,
    #[error("cannot read the history: {0}")]
    Database(#[from] DatabaseError),
    #[error("no history: {0} has no runs of this tree")]
    NoHistory(String),
    #[error("no history of this configuration ({wanted}); available: {known}")]
    Configuration { wanted: String, known: String },
    #[error("no test in the history matches {0}")]
    NoTests(String),
    #[error("--exclude and --filter do not work on the history: use TESTS")]
    Narrowed,
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
    #[error("{} exists, and is left as it is", .0.display())]
    Exists(PathBuf),
    #[error("cannot write {}: {}", .0.display(), .1)]
    Create(PathBuf, #[source] io::Error),
    #[error("this is a checkout of {0}, which needs no runner.toml; see 'runner help {0}'")]
    NoProject(&'static str),
    #[error(
        "found no engine, no test262 and no GoogleTest binary here\n    build the project first, or name your engine with --shell PATH\n    for other tests, see 'runner help suites'"
    )]
    NothingFound,
    #[error("{0}")]
    NoSuchHelp(String),
}

impl From<AppError> for CommandError {
    fn from(error: AppError) -> Self {
        Self::App(Box::new(error))
    }
}

impl CommandError {
    /// Tells whether another command line may help.
    fn exit_code(&self) -> ExitCode {
        match self {
            Self::App(error) => error.exit_code(),
            Self::Bisect(error) => error.exit_code(),
            Self::Record(RecordError::Write(..))
            | Self::Pages(_)
            | Self::Report(_)
            | Self::Database(_)
            | Self::Output(_)
            | Self::Create(..) => ExitCode::Broken,
            _ => ExitCode::Usage,
        }
    }
}

/// Runs a subcommand. Its name is the first word.
pub(crate) fn run(words: Vec<OsString>) -> ExitCode {
    match dispatch(words) {
        Ok(code) => code,
        // The reader has closed the pipe, as `head` does.
        Err(CommandError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::Success
        }
        Err(error) => {
            notice!("runner: {error}");
            error.exit_code()
        }
    }
}

fn dispatch(mut words: Vec<OsString>) -> Result<ExitCode, CommandError> {
    // The words after `shell` are those of a script.
    if words.first().is_some_and(|name| name != "shell") {
        words = cli::joined(words);
    }
    let name = words.first().and_then(|name| name.to_str());
    let rest = words.get(1..).unwrap_or_default();
    match name.unwrap_or_default() {
        "run" => return Ok(runner::run_tests(rest)),
        "list" => return Ok(list(words)),
        "init" => init::main(words)?,
        "host" => return host::main(words),
        "runs" => return runs::main(words),
        "bisect" => return bisect::main(words),
        "diff" => return Ok(diff::main(words)),
        "worker" => return Ok(worker::main(words)),
        "shell" => return Ok(flotilla_shell::run(rest).into()),
        "peers" => {
            let cli = options_of_run(peers_command(), words);
            return Ok(session::main(Cli {
                shows_peers: true,
                ..cli
            }));
        }
        "verify" => {
            let cli = options_of_run(verify_command(), words);
            return Ok(session::main(Cli {
                verifies: true,
                ..cli
            }));
        }
        "why" => why::main(words)?,
        "history" => history::main(words)?,
        "completions" => manual::print_completions("runner", &parse(&words))?,
        "man" => manual::write_pages(
            whole(),
            &help::manual_sections(),
            &parse::<ManArgs>(&words).dir,
        )?,
        _ => help::main(rest)?,
    }
    Ok(ExitCode::Success)
}

/// The command line with its subcommands, for documents. A run itself is parsed without them, since any word can be the
/// name of a suite.
pub(crate) fn whole() -> Command {
    let about = |name: &'static str, command: Command| {
        command.name(name).bin_name(format!("runner {name}"))
    };
    Cli::command().disable_help_subcommand(true).subcommands([
        Command::new("run").about("Runs tests; the word can be left out"),
        about("list", list_command()),
        about("init", init::command()),
        about("host", host::command()),
        about("why", why::command()),
        about("runs", runs::command()),
        about("history", history::command()),
        about("bisect", bisect::command()),
        about("diff", diff::command()),
        about("peers", peers_command()),
        about("verify", verify_command()),
        about("worker", worker::WorkerCommand::command()),
        Command::new("shell")
            .about("Runs scripts in the built-in shell: QuickJS with d8's functions"),
        about("completions", command_with::<CompletionsArgs>())
            .about("Prints completions for a shell"),
        about("man", command_with::<ManArgs>()).about("Writes manual pages to a directory"),
        Command::new("help")
            .arg(Arg::new("TOPIC").value_parser(help::topics()))
            .about("Prints a guide, or help for one of these commands"),
    ])
}

/// The command line of `runner list`: that of a run, with `--json`. Its help shows only the options that choose tests.
fn list_command() -> Command {
    let json = Arg::new("json")
        .long("json")
        .action(ArgAction::SetTrue)
        .help_heading(heading::LISTING);
    Cli::command()
        .name("runner list")
        .bin_name("runner list")
        .override_usage("runner list [OPTIONS] [TESTS]...")
        .about("Lists the tests that a run with these options would run")
        .arg(json.help("Print one JSON object per line, for skipped tests too"))
        .mut_args(|arg| shown_under(arg, &[heading::LISTING, heading::SELECTION, heading::TREE]))
}

/// Runs `runner list`.
fn list(mut words: Vec<OsString>) -> ExitCode {
    // With the option, clap refuses those that need a run.
    words.insert(1, "--list".into());
    let matches = list_command()
        .try_get_matches_from(words)
        .unwrap_or_else(|error| cli::with_tip(error).exit());
    let mut cli: Cli = from_matches(&matches);
    if matches.get_flag("json") {
        cli.list_format = Some(ListFormat::Json);
    }
    runner::start_logging();
    session::main(cli)
}

/// The command line of `runner peers`: that of a run. Its help shows only the options that choose machines.
pub(crate) fn peers_command() -> Command {
    const SHOWN: [&str; 2] = [heading::OTHER_MACHINES, heading::EXECUTORS];
    Cli::command()
        .name("runner peers")
        .bin_name("runner peers")
        .override_usage("runner peers [OPTIONS] [TESTS]...")
        .about("Shows the machines that a run with these options would use, and why not")
        .after_help(
            "Any option of a run can be given. Each machine is asked, but gets no inputs and no tests; --slurm submits no job,\n\
             but the commands of --launch are run.\n\n\
             Exit codes:\n  0  all machines that the run would ask can be used\n  1  some cannot\n  2  an invalid option, or no tree\n  \
             5  the tree cannot be read",
        )
        .mut_args(|arg| shown_under(arg, &SHOWN))
}

/// The command line of `runner verify`: that of a run. Its help shows only the options that choose builds and tests.
fn verify_command() -> Command {
    const SHOWN: [&str; 2] = [heading::SELECTION, heading::TREE];
    const HIDDEN: &[&str] =
        option_ids!(Cli: untrusted_tree, choosing.exclude, choosing.filter, settings.list_timeout);
    Cli::command()
        .name("runner verify")
        .bin_name("runner verify")
        .override_usage("runner verify [OPTIONS] [TESTS]...")
        .about("Compares the tests that would run with those of the tree's own runner")
        .after_help(
            "For V8 from 9.8 on (tools/run-tests.py) and Node.js (tools/test.py), with the python3 in PATH. No test runs.\n\
             Compared are names, variants, arguments, environment, time limits and expected outcomes; the code that judges\n\
             output is not. Other options of a run can be given too, such as --gc-stress or --node-args.\n\
             The tree's runner has an hour, or the time of --list-timeout.\n\n\
             Exit codes:\n  0  the runners agree, apart from intended differences\n  1  they do not\n  \
             2  an invalid option, or no tree\n  5  the tree cannot be read, or its runner could not be asked",
        )
        .mut_args(|arg| if HIDDEN.contains(&arg.get_id().as_str()) { arg.hide(true) } else { shown_under(arg, &SHOWN) })
}

/// Hides an option unless it has one of these headings.
fn shown_under(arg: Arg, headings: &[&str]) -> Arg {
    let is_shown = !arg.is_hide_set()
        && arg
            .get_help_heading()
            .is_some_and(|it| headings.contains(&it));
    arg.hide(!is_shown)
}

/// Parses the command line of a subcommand that takes the options of a run, and starts logging.
fn options_of_run(command: Command, words: Vec<OsString>) -> Cli {
    let cli = from_matches(&command.get_matches_from(words));
    runner::start_logging();
    cli
}

fn command_with<A: Args>() -> Command {
    A::augment_args(Command::new("runner"))
}

fn parse<A: Args + FromArgMatches>(words: &[OsString]) -> A {
    let name = words
        .first()
        .map(|word| word.to_string_lossy())
        .unwrap_or_default();
    from_matches(
        &command_with::<A>()
            .bin_name(format!("runner {name}"))
            .get_matches_from(words),
    )
}

/// Prints a text that may have names from outside.
pub(crate) fn print(text: &str) -> io::Result<()> {
    io::stdout().lock().write_all(for_stdout(text).as_bytes())
}

/// Writes a file that must not exist yet.
fn create(path: &Path, text: &str) -> Result<(), CommandError> {
    let mut file = File::create_new(path).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CommandError::Exists(path.to_owned()),
        _ => CommandError::Create(path.to_owned(), error),
    })?;
    file.write_all(text.as_bytes()).map_err(|error| {
        // Half a file would keep the next attempt from writing it.
        let _ = fs::remove_file(path);
        CommandError::Create(path.to_owned(), error)
    })
}

/// Reads the values of a command line that clap has accepted.
fn from_matches<A: FromArgMatches>(matches: &ArgMatches) -> A {
    A::from_arg_matches(matches).unwrap_or_else(|error| error.exit())
}

/// Hides all options of a command but those with these ids.
fn showing_only(command: Command, ids: &[&str]) -> Command {
    command.mut_args(|arg| {
        let is_shown = ids.contains(&arg.get_id().as_str());
        arg.hide(!is_shown)
    })
}

/// The first word that makes the next one a subcommand, whatever suites there are.
const OPTION: &str = "--subcommand";

/// Why it is not clear what a command line asks for.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SubcommandError {
    /// The word is both a subcommand and a suite.
    #[error(
        "'{name}' is both a subcommand and a suite ({})\n    the suite:      runner -- {name}, or runner \
         {name}/\n    \
         the subcommand: runner --subcommand {name}",
        suite.display()
    )]
    Ambiguous {
        /// The word.
        name: &'static str,
        /// The suite's directory.
        suite: PathBuf,
    },
    /// There is no such subcommand.
    #[error("unknown subcommand '{name}'{}\n    subcommands: {}", hint(nearest(name, SUBCOMMANDS)), SUBCOMMANDS.join(" "))]
    Unknown {
        /// The word.
        name: String,
    },
}

/// Returns the words of a subcommand, beginning with its name; `None` if the command line runs tests. `here` is the
/// current directory.
///
/// # Errors
/// [`SubcommandError`] if the word may also mean a suite, or `--subcommand` names none.
pub(crate) fn find(
    words: &[OsString],
    here: &Path,
) -> Result<Option<Vec<OsString>>, SubcommandError> {
    let Some((first, rest)) = words.split_first() else {
        return Ok(None);
    };
    let named = match first.to_str() {
        Some(OPTION) => Some((
            rest.first().cloned().unwrap_or_default(),
            rest.get(1..).unwrap_or_default(),
        )),
        Some(text) => text
            .strip_prefix(OPTION)
            .and_then(|rest| rest.strip_prefix('='))
            .map(|name| (name.into(), rest)),
        None => None,
    };
    if let Some((name, rest)) = named {
        if !SUBCOMMANDS.iter().any(|known| name == *known) {
            return Err(SubcommandError::Unknown {
                name: name.to_string_lossy().into_owned(),
            });
        }
        return Ok(Some([&[name], rest].concat()));
    }
    let Some(name) = SUBCOMMANDS.into_iter().find(|known| first == known) else {
        return Ok(None);
    };
    match suite(name, rest, here) {
        Some(suite) => Err(SubcommandError::Ambiguous { name, suite }),
        None => Ok(Some(words.to_vec())),
    }
}

/// Returns the directory of the suite with this name in the tree that the command line is about, if there is one.
fn suite(name: &str, words: &[OsString], here: &Path) -> Option<PathBuf> {
    let suites_of = |root: PathBuf| root.join(default_test_root(&root));
    let suites = match (value("--test-root", words), value("--root", words)) {
        (Some(suites), _) => here.join(suites),
        (None, Some(root)) => suites_of(here.join(root)),
        // Most trees have no such directory. Looking for it costs less than looking for the root.
        (None, None) => {
            let has_directory = |dir: &Path| {
                ["test", "tests"]
                    .iter()
                    .any(|suites| dir.join(suites).join(name).is_dir())
            };
            here.ancestors().find(|dir| has_directory(dir))?;
            suites_of(find_root(here)?)
        }
    };
    has_suite(&suites, name).then(|| suites.join(name))
}

/// Returns the value of an option among these words, in either spelling.
fn value(option: &str, words: &[OsString]) -> Option<OsString> {
    let mut words = words.iter().take_while(|word| *word != "--");
    while let Some(word) = words.next() {
        let rest = word.as_encoded_bytes().strip_prefix(option.as_bytes());
        match rest {
            Some([]) => return words.next().cloned(),
            Some([b'=', value @ ..]) => return Some(flotilla_os::os_string(value)),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn documents_can_be_made_of_all_commands() {
        whole().debug_assert();
        let dir = tempfile::tempdir().unwrap();
        manual::write_pages(whole(), &help::manual_sections(), dir.path()).unwrap();
        let page = fs::read_to_string(dir.path().join("runner.1")).unwrap();
        for part in ["rerun\\-failed", ".SH EXAMPLES", ".SH FILES"] {
            assert!(page.contains(part), "{page}");
        }
        assert!(dir.path().join("runner-history.1").exists());
    }

    fn words(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    /// A suite called `shell`, `history` or `diff` could not be run, and nothing said why.
    #[test]
    fn a_word_that_may_mean_a_suite_is_no_subcommand() {
        let root = tempfile::tempdir().unwrap();
        let suite = root.path().join("test/diff");
        fs::create_dir_all(&suite).unwrap();
        let below = root.path().join("test/other");
        fs::create_dir_all(&below).unwrap();
        let found = |text: &str| find(&words(text), &below);
        assert_eq!(
            found("diff a b"),
            Ok(Some(words("diff a b"))),
            "the directory is no suite"
        );
        fs::write(suite.join("suite.toml"), "not even TOML").unwrap();
        let ambiguous = SubcommandError::Ambiguous {
            name: "diff",
            suite,
        };
        assert_eq!(found("diff a b"), Err(ambiguous));
        for (text, expected) in [
            ("--subcommand diff a", Some("diff a")),
            ("--subcommand=diff a", Some("diff a")),
            ("history slowest", Some("history slowest")),
            ("-- diff", None),
            ("diff/", None),
            ("mjsunit diff", None),
            ("", None),
        ] {
            assert_eq!(found(text), Ok(expected.map(words)), "{text}");
        }
        let elsewhere = |text: &str| find(&words(text), Path::new("/"));
        assert!(elsewhere("diff a b").is_ok_and(|found| found.is_some()));
        for option in ["--root ", "--root="] {
            assert!(
                elsewhere(&format!("diff a {option}{}", root.path().display())).is_err(),
                "{option}"
            );
        }
    }

    #[test]
    fn an_unknown_subcommand_is_refused_with_those_that_there_are() {
        for text in ["--subcommand dif", "--subcommand=dif"] {
            let error = find(&words(text), Path::new("/")).unwrap_err().to_string();
            assert!(
                error.contains("did you mean 'diff'?")
                    && error.contains("history bisect diff peers"),
                "{error}"
            );
        }
        assert!(find(&words("--subcommand"), Path::new("/")).is_err());
    }
}
