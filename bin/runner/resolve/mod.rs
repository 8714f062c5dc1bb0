//! Resolves the command line, the settings files and the environment into a [`RunRequest`].
//!
//! All aliases, implications and conflicts between options are handled here. Later code never sees
//! the raw options.

mod checks;
mod error;
mod groups;
mod locate;
mod mode;
mod notes;
#[cfg(test)]
mod tests;

use std::path::Path;

use flotilla_options::{NonDefaultOptions, Origin};
use flotilla_os::{PathExt, xdg_directory};
use flotilla_plan::RunRequest;
use flotilla_plan::plan::{fetch_test262, latest_builds};
use flotilla_plan::request::{CallerEnvironment, CurrentExe};
use flotilla_suites::BuildOptions;

pub use self::checks::names_as_text;
pub use self::error::ResolveError;
use self::groups::ResolveInputs;
pub use self::groups::github_step;
pub use self::locate::find_root;
use self::locate::{LocatedCheckout, locate};
pub use self::mode::{CommandMode, ListingMode};
use super::args::Args;
use super::config::{self, RunnerConfig, SettingsSources};

/// A rejected command line.
#[derive(Debug)]
pub struct RejectedCommandLine {
    /// The reason.
    pub error: ResolveError,
    /// The partially resolved request, whose reports must state that the run could not start.
    pub request: Box<RunRequest>,
}

/// Resolves a command line into a request. `print_note` is called with each note about the
/// settings.
///
/// # Errors
/// Fails if there is no checkout, a settings layer is invalid, or options conflict.
pub fn resolve(
    args: &Args,
    mode: &CommandMode,
    environment: &CallerEnvironment,
    print_note: &dyn Fn(String),
) -> Result<RunRequest, RejectedCommandLine> {
    let located = locate(args)
        .map_err(|error| reject_without_settings(error, args, mode, environment, None))?;
    let config = config::load(&sources(args, &located, environment)).map_err(|error| {
        reject_without_settings(error.into(), args, mode, environment, Some(&located.root))
    })?;
    let given = ResolveInputs {
        args,
        settings: &config.settings,
        origins: &config.origins,
        files: &config.files,
        has_unreadable_exclusions: config.has_unreadable_exclusions,
        located: &located,
        mode,
        environment,
    };
    let (request, build_note) = with_latest_builds(given.request(), mode);
    let console = request.outputs.console.as_ref();
    if let Some(color) = console.and_then(|console| console.color) {
        color.apply_to_messages();
    }

    notes::of_settings(&config, &given)
        .into_iter()
        .chain(build_note)
        .for_each(print_note);
    if let Err(error) = checks::check(&given, &request) {
        return Err(RejectedCommandLine {
            error,
            request: Box::new(request),
        });
    }
    if *mode != CommandMode::Inquiry {
        notes::of_options(&given, &request)
            .into_iter()
            .for_each(print_note);
    }
    Ok(request)
}

/// Like [`resolve`], and then carries out `--fetch` if it was given.
///
/// # Errors
/// Those of [`resolve`], and [`ResolveError::Fetch`].
pub fn resolve_and_fetch(
    args: &Args,
    mode: &CommandMode,
    environment: &CallerEnvironment,
    print_note: &dyn Fn(String),
) -> Result<RunRequest, RejectedCommandLine> {
    let request = resolve(args, mode, environment, print_note)?;
    if args.control.fetch
        && let Err(error) = fetch_test262(&request)
    {
        return Err(RejectedCommandLine {
            error: error.into(),
            request: Box::new(request),
        });
    }
    Ok(request)
}

/// Sets `--outdir` to the latest run's builds, for a command that refers to earlier runs and has
/// several builds to choose from. Also returns a note that tells the user.
fn with_latest_builds(mut request: RunRequest, mode: &CommandMode) -> (RunRequest, Option<String>) {
    let origin = match mode {
        // Don't treat `--outdir` as a command-line option, which would restrict the query to the
        // current configuration.
        CommandMode::Inquiry => Origin::Environment,
        // Treat `--outdir` as a command-line option, so that the commands that the rerun prints
        // include it.
        _ if request.selection.rerun_failed.is_some() => Origin::CommandLine,
        _ => return (request, None),
    };
    let Some(outdir) = latest_builds(&request) else {
        return (request, None);
    };
    let note = format!("using --outdir {outdir}, as in the latest run");
    let chosen = BuildOptions {
        outdir: Some(outdir.into()),
        ..BuildOptions::default()
    };
    request.origins.add(origin, NonDefaultOptions::of(&chosen));
    request.test_target.builds.outdir = chosen.outdir;
    (request, Some(note))
}

/// Prints a note about the settings.
pub fn print_note(text: String) {
    notice!("runner: {text}");
}

fn sources<'a>(
    args: &Args,
    located: &'a LocatedCheckout,
    environment: &'a CallerEnvironment,
) -> SettingsSources<'a> {
    // Suites that TESTS refer to by path are treated as if they had been passed as options.
    let mut args = args.clone();
    let suites = &mut args.settings.suites;
    suites.gtest.extend_from_slice(&located.gtest);
    if suites.test262.is_none() {
        suites.test262.clone_from(&located.test262);
    }
    SettingsSources {
        root: &located.root,
        user_dir: environment.config_directory.as_deref(),
        variables: &environment.variables,
        args,
    }
}

/// Rejects a command line whose checkout could not be located or whose settings could not be
/// loaded. `root` is its checkout, if one was found.
fn reject_without_settings(
    error: ResolveError,
    args: &Args,
    mode: &CommandMode,
    environment: &CallerEnvironment,
    root: Option<&Path>,
) -> RejectedCommandLine {
    let dir = root
        .or(environment.here.as_deref())
        .unwrap_or(Path::new("."));
    // The directory is treated as the root without being examined.
    let located = LocatedCheckout {
        root: dir.to_owned(),
        ..LocatedCheckout::default()
    };
    let mut sources = sources(args, &located, environment);
    sources.args.tree.no_config = true;
    // If a variable is also invalid, only the options determine where the reports go.
    let config = config::load(&sources).unwrap_or_else(|_| RunnerConfig {
        settings: sources.args.settings,
        ..RunnerConfig::default()
    });
    let mut request = ResolveInputs {
        args,
        settings: &config.settings,
        origins: &config.origins,
        files: &config.files,
        has_unreadable_exclusions: config.has_unreadable_exclusions,
        located: &located,
        mode,
        environment,
    }
    .request();
    // Don't record the run: the settings files might have specified another build, so the record's
    // location is unknown.
    request.outputs.record = false;
    RejectedCommandLine {
        error,
        request: Box::new(request),
    }
}

/// Captures this process's current environment.
pub fn current_environment() -> CallerEnvironment {
    CallerEnvironment {
        argv: std::env::args_os().collect(),
        here: std::env::current_dir()
            .and_then(|here| here.real_path())
            .ok(),
        variables: std::env::vars_os().collect(),
        cache_directory: xdg_directory("XDG_CACHE_HOME", ".cache"),
        config_directory: xdg_directory("XDG_CONFIG_HOME", ".config"),
        program: CurrentExe::new(flotilla_os::machine::program_path()),
        warnings: Default::default(),
    }
}
