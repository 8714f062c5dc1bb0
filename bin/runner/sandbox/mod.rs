//! `--sandbox`: the outer process, which re-executes `runner` inside the sandbox. See
//! docs/design/security.md.
//!
//! This code runs with all of the user's privileges, in a checkout that may be hostile. So it reads
//! only the command line, the environment and the user's own `runner.toml`. It must never open a
//! file in the checkout or follow a symlink there. Only [`check_checkout`] looks at the checkout,
//! and it does so from inside.

#[cfg(target_os = "linux")]
mod boundary;
mod error;
#[cfg(target_os = "linux")]
mod hard_links;
mod options;
#[cfg(target_os = "linux")]
mod paths;

use clap::ArgMatches;
use flotilla_messages::ExitCode;
use flotilla_run::request::Environment;

#[cfg(target_os = "linux")]
use self::boundary::enter;
use self::error::SandboxError;
use self::options::UserOptions;

/// The subcommands that open neither a checkout nor its history.
const WITHOUT_CHECKOUT: [&str; 5] = ["worker", "completions", "man", "host list", "host show"];

/// The subcommands that cannot work in the sandbox, each with the reason.
const REJECTED_SUBCOMMANDS: [(&str, &str); 2] = [
    ("bisect", "it builds each commit outside any sandbox"),
    ("peers", ONLY_LOCAL),
];

/// The options that cannot work in the sandbox, each with the reason.
const REJECTED_OPTIONS: [(&str, &str); 10] = [
    ("network", ONLY_LOCAL),
    ("peer", ONLY_LOCAL),
    ("ssh", ONLY_LOCAL),
    ("launch", ONLY_LOCAL),
    ("listen", ONLY_LOCAL),
    ("slurm", ONLY_LOCAL),
    ("remote", ONLY_LOCAL),
    ("baseline", "the sandbox runs only one build"),
    ("debugger", "tests in the sandbox have no terminal"),
    ("open", "the sandbox has no browser"),
];

const ONLY_LOCAL: &str = "the sandbox has no network, and runs all tests on this machine";

/// Runs the command inside the sandbox if requested, and returns its exit code. Returns `None` if
/// the caller should run the command, including when this process is already inside the sandbox and
/// the checkout is safe to use.
pub fn run_if_requested(name: &str, matches: &ArgMatches, environment: &Environment) -> Option<u8> {
    let full_name = match matches.subcommand_name() {
        Some(inner) => format!("{name} {inner}"),
        None if name == "host" => "host list".to_owned(),
        None => name.to_owned(),
    };
    if WITHOUT_CHECKOUT.contains(&full_name.as_str()) {
        return None;
    }
    if environment.sandbox.is_some() {
        return check_checkout(environment).err().map(report);
    }
    let options = UserOptions::from_command_line(&full_name, matches);
    if !options.asks_for_sandbox(environment) {
        return None;
    }
    let result = check_supported(name, &options).and_then(|()| enter(options, environment));
    Some(result.unwrap_or_else(report))
}

/// Prints an error, and returns its exit code.
fn report(error: SandboxError) -> u8 {
    notice!("runner: {error}");
    error.exit_code().into()
}

/// Inside the sandbox, checks that writing to the checkout affects nothing else. Call it before
/// anything is written or run.
///
/// # Errors
/// The checkout contains a hard link to a file outside, or a setuid program.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn check_checkout(environment: &Environment) -> Result<(), SandboxError> {
    #[cfg(target_os = "linux")]
    if let Some(view) = &environment.sandbox {
        hard_links::check(view.checkout())?;
    }
    Ok(())
}

/// Prints a reminder about the sandbox after the subcommand `name` has finished inside it.
pub fn explain_exit(name: &str, code: ExitCode, environment: &Environment) {
    if environment.sandbox.is_none() {
        return;
    }
    if code == ExitCode::Broken {
        notice!(
            "note: the sandbox contains only the checkout and the installed system; add other paths with --inputs PATH"
        );
    } else if matches!(name, "init" | "why") {
        notice!("note: add --sandbox to the commands above");
    }
}

fn check_supported(name: &str, options: &UserOptions) -> Result<(), SandboxError> {
    for (subcommand, reason) in REJECTED_SUBCOMMANDS {
        if name == subcommand {
            let what = format!("`runner {name}`");
            return Err(SandboxError::Unsupported { what, reason });
        }
    }
    for (key, reason) in REJECTED_OPTIONS {
        if options.value(key).is_some() {
            let what = format!("--{key}");
            return Err(SandboxError::Unsupported { what, reason });
        }
    }
    if options.value("local-jobs").is_some_and(|jobs| jobs == "0") {
        return Err(SandboxError::Unsupported {
            what: "--local-jobs=0".to_owned(),
            reason: ONLY_LOCAL,
        });
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn enter(_: UserOptions, _: &Environment) -> Result<u8, SandboxError> {
    Err(SandboxError::NotLinux)
}
