//! The subcommands of `runner`, and the help of all of them.
//!
//! Only the first word can be a subcommand, and only if the tree has no suite of that name. Nothing of the tree is opened
//! to find that out.

mod bisect;
pub mod diff;
pub(crate) mod history;
pub(crate) mod runs;
pub(crate) mod verify;
pub(crate) mod why;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches};
use flotilla_history::DatabaseError;
use flotilla_messages::ExitCode;
use flotilla_messages::nearest::{hint, nearest};
use flotilla_report::ReportError;
use flotilla_report::printable::for_stdout;
use flotilla_report::record::RecordError;
use flotilla_suites::{find_root, has_suite};

use crate::manual::{self, CompletionsArgs, ManArgs, PagesError};
use crate::runner::cli::{Cli, heading};
use crate::runner::error::AppError;
use crate::runner::linux::worker;
use crate::runner::{self, session};

/// The text of `runner -h`: with the prompt, it fits a screen of 24 lines and 80 columns. `--help` has every option.
const BRIEF: &str = "\
Runs a JavaScript engine's test suites: V8's, Node's, test262 and your own.

Usage: runner [OPTIONS] [TESTS]...           run tests [default: all]
       runner why|runs|history|bisect ...    other commands, see runner help
TESTS are suites, tests (mjsunit/array-sort), globs ('webkit/fast/*') or paths.

--root DIR                  test tree [default: this directory or one above it]
--shell PATH                engine to test [default: the tree's, else QuickJS]
--variants LIST             sets of engine flags, such as default or exhaustive
-j N                        number of tests to run in parallel
-t, --timeout SECONDS       time limit for each test
--exclude TESTS             do not run these tests
-E EXPR                     run only matching tests, such as 'not slow'
--list                      list tests instead of running them
--rerun-failed              run only tests that failed last time
--expectations FILE         read known failures from FILE
--ssh HOST,...              also run tests on these machines
--no-network                do not run tests on other machines (see peerd)
-p STYLE                    progress style: bar, plain, verbose, dots ...
--junitout FILE             write a JUnit report
--json-test-results FILE    write all results as JSON, for runner diff
--help                      print all options
";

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
    #[error("cannot print: {0}")]
    Help(#[source] io::Error),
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
            | Self::Help(_) => ExitCode::Broken,
            _ => ExitCode::Usage,
        }
    }
}

/// Runs a subcommand. Its name is the first word.
pub(crate) fn run(words: Vec<OsString>) -> ExitCode {
    match dispatch(words) {
        Ok(code) => code,
        // The reader has closed the pipe, as `head` does.
        Err(CommandError::Output(error) | CommandError::Help(error))
            if error.kind() == io::ErrorKind::BrokenPipe =>
        {
            ExitCode::Success
        }
        Err(error) => {
            notice!("runner: {error}");
            error.exit_code()
        }
    }
}

fn dispatch(words: Vec<OsString>) -> Result<ExitCode, CommandError> {
    let name = words.first().and_then(|name| name.to_str());
    let rest = words.get(1..).unwrap_or_default();
    match name.unwrap_or_default() {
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
        "completions" => {
            let script = manual::completions(whole(), parse::<CompletionsArgs>(&words).shell);
            io::stdout()
                .write_all(&script)
                .map_err(CommandError::Help)?;
        }
        "man" => manual::write_pages(whole(), &parse::<ManArgs>(&words).dir)?,
        _ => help(rest)?,
    }
    Ok(ExitCode::Success)
}

/// Prints [`BRIEF`].
pub(crate) fn print_brief() {
    if let Err(error) = print(BRIEF) {
        log::debug!("cannot print the help: {error}");
    }
}

/// The command line with its subcommands, for documents. A run itself is parsed without them, since any word can be the
/// name of a suite.
pub(crate) fn whole() -> Command {
    let about = |name: &'static str, command: Command| {
        command.name(name).bin_name(format!("runner {name}"))
    };
    Cli::command().disable_help_subcommand(true).subcommands([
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
        Command::new("help").about("Prints help for runner or for one of these commands"),
    ])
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

/// `help`, or `help COMMAND`.
fn help(words: &[OsString]) -> Result<(), CommandError> {
    let mut command = whole();
    command.build();
    let Some(name) = words.first() else {
        return Cli::command().print_long_help().map_err(CommandError::Help);
    };
    match name
        .to_str()
        .and_then(|name| command.find_subcommand_mut(name))
    {
        Some(command) => command.print_long_help().map_err(CommandError::Help),
        None => Err(SubcommandError::Unknown {
            name: name.to_string_lossy().into_owned(),
        }
        .into()),
    }
}

/// Prints a text that may have names from outside.
fn print(text: &str) -> io::Result<()> {
    io::stdout().lock().write_all(for_stdout(text).as_bytes())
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

/// All subcommands.
pub(crate) const SUBCOMMANDS: [&str; 12] = [
    "why",
    "runs",
    "history",
    "bisect",
    "diff",
    "peers",
    "verify",
    "worker",
    "shell",
    "completions",
    "man",
    "help",
];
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
    let suites = match (value("--test-root", words), value("--root", words)) {
        (Some(suites), _) => here.join(suites),
        (None, Some(root)) => here.join(root).join("test"),
        // Most trees have no such directory. Looking for it costs less than looking for the root.
        (None, None) => {
            let has_directory = |dir: &Path| dir.join("test").join(name).is_dir();
            here.ancestors().find(|dir| has_directory(dir))?;
            find_root(here)?.join("test")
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
    fn the_brief_help_fits_a_screen_and_names_options_that_exist() {
        assert!(BRIEF.lines().count() <= 22, "{}", BRIEF.lines().count());
        assert!(BRIEF.lines().all(|line| line.len() <= 80));
        let command = Cli::command();
        let long: Vec<&str> = command
            .get_arguments()
            .filter_map(|arg| arg.get_long())
            .collect();
        let words = BRIEF.split(|letter: char| letter.is_whitespace() || letter == ',');
        for option in words
            .filter_map(|word| word.strip_prefix("--"))
            .filter(|option| *option != "help")
        {
            assert!(long.contains(&option), "{option}");
        }
    }

    #[test]
    fn documents_can_be_made_of_all_commands() {
        whole().debug_assert();
        for shell in [
            clap_complete::Shell::Bash,
            clap_complete::Shell::Zsh,
            clap_complete::Shell::Fish,
        ] {
            let script = String::from_utf8(manual::completions(whole(), shell)).unwrap();
            assert!(
                script.contains("rerun-failed") && script.contains("slowest"),
                "{shell}"
            );
        }
        let dir = tempfile::tempdir().unwrap();
        manual::write_pages(whole(), dir.path()).unwrap();
        let page = fs::read_to_string(dir.path().join("runner.1")).unwrap();
        assert!(page.contains("rerun\\-failed"), "{page}");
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
