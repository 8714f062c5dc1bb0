//! Resolves a command line, the files of settings and the environment into a [`Request`].
//!
//! Aliases, implications and conflicts of options end here. No later code sees an option.

mod checks;
mod distrust;
mod error;
mod groups;
mod locate;
mod mode;
mod notes;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_os::PathExt;
use flotilla_run::Request;
use flotilla_run::request::{Environment, OwnProgram};

pub use self::checks::names_as_text;
pub use self::error::ResolveError;
use self::groups::Given;
pub use self::groups::github_step;
use self::locate::{Located, locate};
pub use self::mode::{Listing, Mode};
use super::args::Args;
use super::args::settings::Settings;
use super::config::{self, RunnerConfig, Sources};

/// A command line that is refused.
#[derive(Debug)]
pub struct Refusal {
    /// The reason.
    pub error: ResolveError,
    /// What is known of the request. Its reports must say that the run could not start.
    pub request: Box<Request>,
}

impl From<Refusal> for ResolveError {
    fn from(refusal: Refusal) -> Self {
        refusal.error
    }
}

/// Returns the request of a command line. `tell` gets each line that the user should read about the settings.
///
/// # Errors
/// There is no tree, a layer of settings is invalid, or options contradict each other.
pub fn resolve(
    args: &Args,
    mode: &Mode,
    environment: &Environment,
    tell: &dyn Fn(String),
) -> Result<Request, Refusal> {
    let located =
        locate(args).map_err(|error| unconfigured(error, args, mode, environment, None))?;
    let sources = sources(args, &located, environment);
    let config = config::load(&sources).map_err(|error| {
        unconfigured(error.into(), args, mode, environment, Some(&located.root))
    })?;
    let RunnerConfig {
        settings,
        configured,
        ..
    } = &config;
    let given = Given {
        args,
        settings,
        located: &located,
        mode,
        environment,
        asks_for_sandbox: config.asks_for_sandbox,
    };
    let without_options = Given {
        args: &Args::default(),
        settings: configured,
        mode: &Mode::Once,
        asks_for_sandbox: config.is_sandbox_configured,
        ..given
    };
    let request = Request {
        configured: Some(Arc::new(without_options.request())),
        ..given.request()
    };

    notes::of_settings(&config, &given)
        .into_iter()
        .for_each(tell);
    if let Err(error) = checks::check(&given, &request) {
        return Err(Refusal {
            error,
            request: Box::new(request),
        });
    }
    if *mode != Mode::Inquiry {
        notes::of_options(&given, &request)
            .into_iter()
            .for_each(tell);
    }
    Ok(request)
}

/// Prints a line about the settings.
pub fn tell(text: String) {
    notice!("runner: {text}");
}

fn sources<'a>(args: &'a Args, located: &'a Located, environment: &'a Environment) -> Sources<'a> {
    // The suites that TESTS name by their paths count as if options had named them.
    let options = Settings {
        gtest: [&args.settings.gtest[..], &located.gtest].concat(),
        test262: args
            .settings
            .test262
            .clone()
            .or_else(|| located.test262.clone()),
        ..args.settings.clone()
    };
    Sources {
        root: &located.root,
        root_given: args.tree.root.is_some(),
        untrusted: args.tree.untrusted_tree,
        user_directory: environment.config_directory.as_deref(),
        file: !args.tree.no_config,
        tree_file: !args.tree.no_tree_config,
        profile: args.tree.profile.as_deref(),
        variables: &environment.variables,
        options,
    }
}

/// Refuses a command line whose files of settings are unknown. `root` is its tree, if that was found.
fn unconfigured(
    error: ResolveError,
    args: &Args,
    mode: &Mode,
    environment: &Environment,
    root: Option<&Path>,
) -> Refusal {
    let dir = root
        .or(environment.here.as_deref())
        .unwrap_or(Path::new("."));
    let located = Located::assumed(dir.to_owned());
    let of_user = config::load(&Sources {
        tree_file: false,
        ..sources(args, &located, environment)
    });
    let sources = Sources {
        file: false,
        profile: None,
        ..sources(args, &located, environment)
    };
    // If a variable is invalid too, the options alone say where the reports go.
    let settings = config::load(&sources).map_or(sources.options.clone(), |config| config.settings);
    let mut request = Given {
        args,
        settings: &settings,
        located: &located,
        mode,
        environment,
        asks_for_sandbox: false,
    }
    .request();
    // The files might have asked for the sandbox, so the links of the tree are not trusted. A tree can also hide all signs
    // that it is one, and the user's own file counts then too.
    let is_trusted = root.is_none() && of_user.is_ok_and(|config| !config.asks_for_sandbox);
    request.subject.untrusted_tree |= !is_trusted;
    // Without a root, any link on the way to a report may be the tree's.
    if root.is_none() && request.subject.is_confined() && *mode != Mode::Inquiry {
        request.subject.root = dir.ancestors().last().unwrap_or(dir).to_owned();
    }
    // They might have named another build, so the place of the record is unknown.
    request.outputs.record = false;
    Refusal {
        error,
        request: Box::new(request),
    }
}

/// Returns this process as it is now.
pub fn current_environment() -> Environment {
    Environment {
        argv: std::env::args_os().collect(),
        here: std::env::current_dir()
            .and_then(|here| here.real_path())
            .ok(),
        variables: std::env::vars_os().collect(),
        cache_directory: xdg_directory("XDG_CACHE_HOME", ".cache"),
        config_directory: xdg_directory("XDG_CONFIG_HOME", ".config"),
        program: OwnProgram::new(flotilla_os::machine::program_path()),
    }
}

/// Returns our directory below the one that `variable` names, else below `in_home` in the user's home.
fn xdg_directory(variable: &str, in_home: &str) -> Option<PathBuf> {
    let base = match std::env::var_os(variable).map(PathBuf::from) {
        Some(path) if path.is_absolute() => path,
        _ => std::env::home_dir()?.join(in_home),
    };
    Some(base.join("flotilla"))
}
