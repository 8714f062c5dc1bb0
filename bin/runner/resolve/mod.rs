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
use std::sync::Arc;

use flotilla_os::{PathExt, xdg_directory};
use flotilla_plan::RunRequest;
use flotilla_plan::request::{CallerEnvironment, CurrentExe};

pub use self::checks::names_as_text;
pub use self::error::ResolveError;
use self::groups::ResolveInputs;
pub use self::groups::github_step;
pub use self::locate::find_root;
use self::locate::{LocatedCheckout, locate};
pub use self::mode::{CommandMode, ListingMode};
use super::args::Args;
use super::config::{self, SettingsSources};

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
    let sources = sources(args, &located, environment);
    let config = config::load(&sources).map_err(|error| {
        reject_without_settings(error.into(), args, mode, environment, Some(&located.root))
    })?;
    let given = ResolveInputs {
        args,
        settings: &config.settings,
        located: &located,
        mode,
        environment,
    };
    let without_options = ResolveInputs {
        args: &Args::default(),
        settings: &config.configured,
        mode: &CommandMode::Once,
        ..given
    };
    let request = RunRequest {
        configured: Some(Arc::new(without_options.request())),
        variable_keys: config.variable_keys.clone(),
        profile_keys: config.profile_keys.clone(),
        ..given.request()
    };

    notes::of_settings(&config, &given)
        .into_iter()
        .for_each(print_note);
    if let Err(error) = checks::check(&given, &request) {
        return Err(RejectedCommandLine {
            error,
            request: Box::new(request),
        });
    }
    if *mode != CommandMode::Inquiry {
        notes::of_options(&config, &given, &request)
            .into_iter()
            .for_each(print_note);
    }
    Ok(request)
}

/// Prints a note about the settings.
pub fn print_note(text: String) {
    notice!("runner: {text}");
}

fn sources<'a>(
    args: &'a Args,
    located: &'a LocatedCheckout,
    environment: &'a CallerEnvironment,
) -> SettingsSources<'a> {
    // Suites that TESTS refer to by path are treated as if they had been passed as options.
    let mut options = args.settings.clone();
    let suites = &mut options.suites;
    suites.gtest.extend_from_slice(&located.gtest);
    if suites.test262.is_none() {
        suites.test262.clone_from(&located.test262);
    }
    SettingsSources {
        root: &located.root,
        trusts_any_owner: args.tree.root.is_some(),
        user_dir: environment.config_directory.as_deref(),
        reads_files: !args.tree.no_config,
        profile: args.tree.profile.as_deref(),
        variables: &environment.variables,
        options,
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
    let sources = SettingsSources {
        reads_files: false,
        profile: None,
        ..sources(args, &located, environment)
    };
    // If a variable is also invalid, only the options determine where the reports go.
    let settings = config::load(&sources).map_or(sources.options.clone(), |config| config.settings);
    let mut request = ResolveInputs {
        args,
        settings: &settings,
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
