//! The user's own options, from the command line, the environment and their `runner.toml`, as plain
//! values.
//!
//! The outer process needs only a few of them, but for every subcommand, so it looks them up by
//! key.

#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "other systems only reject --sandbox")
)]

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::ArgMatches;
use clap::parser::ValueSource;
use flotilla_options::{Declares, all};
use flotilla_report::record::RunRef;
use flotilla_run::request::Environment;
use flotilla_suites::SETTINGS_FILE;
use toml::{Table, Value};

use crate::options::ConfigError;
use crate::runner::args::settings::Settings;
use crate::runner::config::{self, ConfigFile};

/// The user's options. Those with the highest precedence come first.
#[derive(Clone, Debug, Default)]
pub struct UserOptions(Vec<UserOption>);

/// One value of an option.
#[derive(Clone, Debug)]
pub struct UserOption {
    /// The name of the option in `runner.toml`, or of its field.
    pub key: String,
    pub value: OsString,
    /// Whether the value comes from `runner.toml`, where paths are relative to the root.
    pub is_from_file: bool,
}

impl UserOptions {
    /// Returns the options on the command line of the subcommand `full_name`, such as
    /// `runs export`.
    pub fn from_command_line(full_name: &str, matches: &ArgMatches) -> Self {
        let mut options = Self::default();
        options.add_matches(matches);
        // These commands take `[RUN] [FILE]`, and a single path is the file to write.
        if matches!(full_name, "runs export" | "runs trace") && options.value("file").is_none() {
            for option in &mut options.0 {
                if option.key == "run" && matches!(option.value.clone().into(), RunRef::File(_)) {
                    option.key = "file".to_owned();
                }
            }
        }
        options
    }

    fn add_matches(&mut self, matches: &ArgMatches) {
        for id in matches.ids().map(clap::Id::as_str) {
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }
            for value in matches.get_raw(id).into_iter().flatten() {
                self.0.push(UserOption {
                    key: id.replace('_', "-"),
                    value: value.to_owned(),
                    is_from_file: false,
                });
            }
        }
        if let Some((_, inner)) = matches.subcommand() {
            self.add_matches(inner);
        }
    }

    /// Adds the settings of the environment.
    ///
    /// # Errors
    /// A variable is invalid.
    pub fn add_variables(&mut self, environment: &Environment) -> Result<(), ConfigError> {
        self.add_layer(&config::variable_settings(&environment.variables)?, false);
        Ok(())
    }

    /// Returns the path of the user's `runner.toml`, if they have one.
    pub fn file_path(environment: &Environment) -> Option<PathBuf> {
        let path = environment.config_directory.as_ref()?.join(SETTINGS_FILE);
        path.symlink_metadata().is_ok().then_some(path)
    }

    /// Adds the settings of the user's `runner.toml`, and those of its selected profile.
    pub fn add_file(&mut self, file: &ConfigFile, environment: &Environment) {
        let profile = match self.value("profile") {
            Some(name) => name.to_str(),
            None => environment.text(config::PROFILE_VARIABLE),
        };
        if let Some(Value::Table(layer)) = profile.and_then(|name| file.profiles.get(name)) {
            self.add_layer(layer, true);
        }
        self.add_layer(&file.settings, true);
    }

    /// Adds a layer with lower precedence than all previous ones.
    fn add_layer(&mut self, layer: &Table, is_from_file: bool) {
        for declared in all(Settings::OPTIONS) {
            let key = declared.key();
            if !declared.rule.append && self.value(&key).is_some() {
                continue;
            }
            let values = match layer.get(&key) {
                None | Some(Value::Table(_)) => continue,
                Some(Value::Array(values)) => &values[..],
                Some(value) => std::slice::from_ref(value),
            };
            for value in values {
                self.0.push(UserOption {
                    key: key.clone(),
                    value: value
                        .as_str()
                        .map_or_else(|| value.to_string(), String::from)
                        .into(),
                    is_from_file,
                });
            }
        }
    }

    /// Whether the command should run in the sandbox. `self` contains only the command-line
    /// options.
    pub fn asks_for_sandbox(&self, environment: &Environment) -> bool {
        let mut options = self.clone();
        // An invalid variable must not turn the sandbox off. It is reported later, with or without
        // the sandbox.
        let mut variables = environment.variables.to_vec();
        variables.retain(|(name, _)| name == "FLOTILLA_RUNNER__SANDBOX");
        match config::variable_settings(&variables) {
            Ok(layer) => options.add_layer(&layer, false),
            Err(_) => return true,
        }
        // The user's file applies even with --no-config, which people pass to ignore an untrusted
        // project's file.
        if options.value("sandbox").is_none()
            && let Some(path) = Self::file_path(environment)
        {
            match config::read_user_file(path.clone()) {
                Ok(Some(file)) => options.add_file(&file, environment),
                Ok(None) => {}
                // An error elsewhere in the file must not turn the sandbox off either.
                Err(_) => {
                    let text = flotilla_os::ReadRoot::default().text(path);
                    return text.is_some_and(|text| text.contains("sandbox"));
                }
            }
        }
        options
            .value("sandbox")
            .is_some_and(|value| value == "true")
    }

    /// Returns the value that takes precedence.
    pub fn value(&self, key: &str) -> Option<&OsStr> {
        let first = self.0.iter().find(|option| option.key == key)?;
        Some(&first.value)
    }

    /// Returns all values of an option.
    pub fn all(&self, key: &str) -> impl Iterator<Item = &UserOption> {
        self.0.iter().filter(move |option| option.key == key)
    }
}
