//! `runner host`: manages host files, which describe how to run test262 and WPT on a shell.

use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args, Parser, Subcommand};
use flotilla_messages::ExitCode;
use flotilla_messages::untrusted::{LONG, untrusted_lines};
use flotilla_plan::PlanIntent;
use flotilla_plan::plan::TreeSetup;
use flotilla_plan::request::CallerEnvironment;
use flotilla_report::terminal::ColorChoice;
use flotilla_report::{Console, TextStyle};
use flotilla_suites::{
    HostCheckResult, HostConfig, OpenError, ShellProbe, TreeOptions, check_wpt_host,
};

use super::error::CommandError;
use super::output::{create, print};
use crate::runner::args::{self, from_matches};
use crate::runner::resolve::{CommandMode, RejectedCommandLine, ResolveError, print_note, resolve};

const AFTER_HELP: &str = "\
A host tells runner how to run test262 on a shell: its arguments, how it reports errors, and what it lacks. \
Most shells need no file: runner recognizes them by name, or probes them. Write one to run more tests.

Example:
  runner host init ./myjs                     write what it finds to host.toml
  runner host check ./myjs --host host.toml   after each edit: see what works
  runner --shell ./myjs --host host.toml      use it; or `host` in runner.toml

Exit codes:
  0  success
  1  check: scripts cannot run, errors go unnoticed, or --warm changes them
  2  an invalid option, or the file exists
  5  the shell cannot be used";

#[derive(Debug, Parser)]
#[command(max_term_width = 80, after_help = AFTER_HELP)]
#[command(
    about = "Lists, writes and checks the files that describe how to run test262 and WPT on a shell"
)]
pub(super) struct HostCli {
    #[command(subcommand)]
    command: Option<HostCommand>,
}

#[derive(Debug, Subcommand)]
enum HostCommand {
    /// List the built-in hosts
    List,
    /// Print a built-in host. Your own file can build on it with `extends = "KIND"`
    Show {
        /// The host's name. The file for the node host documents every key.
        #[arg(default_value = "node")]
        kind: String,
    },
    /// Probe a shell, and write the result to a host file that you can refine
    Init {
        #[command(flatten)]
        engine: EngineArgs,
        /// The file to write. It must not exist.
        #[arg(short, long, value_name = "FILE", default_value = "host.toml")]
        output: PathBuf,
    },
    /// Show which parts of test262's host interface work on a shell, and what it lacks for WPT
    Check {
        #[command(flatten)]
        engine: EngineArgs,
        /// The host to check [default: the one that a run would use].
        #[arg(long, value_name = "KIND|FILE")]
        host: Option<String>,
        /// Check the host with this checkout of WPT [default: from runner.toml].
        #[arg(long, value_name = "DIR")]
        wpt: Option<PathBuf>,
    },
}

#[derive(Debug, Default, Args)]
struct EngineArgs {
    /// The name or path of the shell [default: from runner.toml].
    #[arg(value_name = "SHELL")]
    program: Option<String>,
    /// Same as SHELL.
    #[arg(long, value_name = "PATH", conflicts_with = "program")]
    shell: Option<String>,
    #[command(flatten)]
    command: EngineCommand,
}

/// The arguments before and after the engine.
#[derive(Clone, Debug, Default, Args)]
pub struct EngineCommand {
    /// Arguments that the engine needs before the file. For test262 and WPT, the subcommands run
    /// and exec are detected automatically.
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    pub extra_flags: Vec<String>,
    /// A command that starts the engine, such as an emulator.
    #[arg(long, value_name = "COMMAND")]
    pub command_prefix: Option<String>,
}

impl EngineArgs {
    /// Returns the options for a run on this shell with the additional `args`, in the current
    /// checkout if there is one.
    fn options(
        self,
        mut args: args::Args,
        environment: &CallerEnvironment,
    ) -> Result<TreeOptions, CommandError> {
        args.settings.builds.shell = self.program.or(self.shell);
        args.settings.invocation.extra_flags = self.command.extra_flags;
        args.settings.invocation.command_prefix = self.command.command_prefix;
        let mut resolved = resolve(&args, &CommandMode::Inquiry, environment, &print_note);
        if let Err(RejectedCommandLine {
            error: ResolveError::NoRoot,
            ..
        }) = resolved
        {
            args.tree.root = Some(".".into());
            resolved = resolve(&args, &CommandMode::Inquiry, environment, &print_note);
        }
        Ok(TreeSetup::for_tests(&resolved?, PlanIntent::Check)?.options)
    }
}

/// Returns the options for probing a shell, or for checking it with a host.
pub fn probe_options(
    shell: &Path,
    command: &EngineCommand,
    host: Option<&str>,
    environment: &CallerEnvironment,
) -> Result<TreeOptions, CommandError> {
    let engine = EngineArgs {
        program: Some(shell.display().to_string()),
        shell: None,
        command: command.clone(),
    };
    let mut args = args::Args::default();
    args.settings.suites.host = host.map(String::from);
    engine.options(args, environment)
}

/// Prints the limits of the current project's shell that make healthy tests of test262 fail.
pub fn print_limits(environment: &CallerEnvironment) -> Result<(), CommandError> {
    let limits =
        ShellProbe::limits(EngineArgs::default().options(Default::default(), environment)?)?;
    if !limits.is_empty() {
        print(&format!(
            "\nWarning: the shell fails these checks, so tests may fail even where the engine\n\
             is correct. See 'runner host check' before you record failures.\n  no   {}\n",
            limits.join("\n  no   ")
        ))?;
    }
    Ok(())
}

/// Runs the command. Returns the exit code.
pub fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let HostCli { command, .. } = from_matches(matches);
    let text_of = |kind: &str| HostConfig::text_of(kind).map_err(OpenError::from);
    match command.unwrap_or(HostCommand::List) {
        HostCommand::List => {
            for kind in HostConfig::kinds() {
                let text = text_of(kind)?;
                let about = text
                    .split([':', ',', '\n'])
                    .next()
                    .unwrap_or_default()
                    .trim_start_matches("# ");
                print(&format!("{kind:13} {}\n", about.trim_end_matches('.')))?;
            }
        }
        HostCommand::Show { kind } => print(&text_of(&kind)?)?,
        HostCommand::Init { engine, output } => {
            let flags = engine.command.extra_flags.clone();
            let options = engine.options(Default::default(), environment)?;
            create(&output, &ShellProbe::host_file(options, &flags)?)?;
            let path = output.display();
            print(&format!(
                "Wrote {path}.\nTo use it: --host {path}, or host = \"{path}\" in runner.toml.\n"
            ))?;
        }
        HostCommand::Check { engine, host, wpt } => {
            let mut args = args::Args::default();
            args.settings.suites.host = host;
            args.settings.suites.wpt = wpt;
            return check(engine.options(args, environment)?, environment);
        }
    }
    Ok(ExitCode::Success)
}

/// Checks the current project's host against its WPT checkout, and prints the results.
pub fn check_wpt(environment: &CallerEnvironment) -> Result<Vec<HostCheckResult>, CommandError> {
    let options = EngineArgs::default().options(Default::default(), environment)?;
    let results = check_wpt_host(options)?;
    print_results(&results)?;
    Ok(results)
}

fn check(options: TreeOptions, environment: &CallerEnvironment) -> Result<ExitCode, CommandError> {
    let mut results = Vec::new();
    // Skip the test262 checks for a project that only uses WPT.
    let uses_test262 = options.suites.wpt.is_none() || options.suites.test262.is_some();
    if uses_test262 {
        results = ShellProbe::check_host(options.clone())?;
    }
    results.extend(check_wpt_host(options.clone())?);
    print_results(&results)?;
    let failed = Vec::from_iter(results.iter().filter(|result| result.problem.is_some()));
    let working = results.len() - failed.len();
    print(&format!("{working} of {} checks pass.\n", results.len()))?;
    if failed.iter().any(|result| result.is_essential) {
        print("The results of this host cannot be trusted.\n")?;
        return Ok(ExitCode::Failed);
    }
    if uses_test262 {
        match ShellProbe::fork_obstacle(options, environment.variables.to_vec())? {
            None => print("In long runs, tests are forked from a started shell.\n")?,
            Some(obstacle) => print(&format!("Tests are not forked, because {obstacle}.\n"))?,
        }
    }
    Ok(ExitCode::Success)
}

fn print_results(results: &[HostCheckResult]) -> Result<(), CommandError> {
    let console = Console::new(ColorChoice::Auto);
    for HostCheckResult {
        title,
        problem,
        is_skipped,
        ..
    } in results
    {
        let word = match problem {
            None => console.styled(TextStyle::Good, "yes"),
            Some(_) => console.styled(TextStyle::Message, "no "),
        };
        let skipped = if problem.is_some() && *is_skipped {
            " (such tests are skipped)"
        } else {
            ""
        };
        print(&format!("{word}  {title}{skipped}\n"))?;
        for line in untrusted_lines(problem.as_deref().unwrap_or_default(), LONG).lines() {
            let line = console.wrapped("       ", line);
            print(&format!("{}\n", console.styled(TextStyle::Faint, &line)))?;
        }
    }
    Ok(())
}
