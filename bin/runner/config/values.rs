//! Lets settings keys accept the same values as their command-line options, such as
//! `jobs = "auto"`, or a single string for a list.

use clap::{Arg, CommandFactory, FromArgMatches};
use serde::Deserialize;
use toml::{Table, Value};

use crate::runner::args::Args;
use crate::runner::args::settings::Settings;

/// Returns the command-line option for a key, if there is one that takes a value.
pub fn option_for(key: &str) -> Option<Arg> {
    let command = Args::command();
    let mut options = command.get_arguments();
    let option = options.find(|option| option.get_long() == Some(key))?;
    option.get_action().takes_values().then(|| option.clone())
}

/// Applies [`normalize`] to each key of a layer.
pub fn normalize_all(layer: &mut Table) -> Result<(), String> {
    layer
        .iter_mut()
        .try_for_each(|(key, value)| normalize(key, value))
}

/// Converts a key's value to the form that [`Settings`] reads.
///
/// # Errors
/// Returns why the value is invalid, using the command-line option's error message if possible.
pub fn normalize(key: &str, value: &mut Value) -> Result<(), String> {
    if value.is_str() && read(key, &Value::Array(Vec::new())).is_ok() {
        *value = Value::Array(vec![value.clone()]);
    }
    let error = match read(key, value) {
        Ok(settings) => return Ok(settings.check()?),
        Err(error) => error,
    };
    match (option_for(key), &*value) {
        (Some(_), Value::String(text)) => *value = parse(key, text)?,
        // Always reject the number, but prefer the option's error message. Converting it to a
        // string would be lossy: `label = 1.10` would become "1.1".
        (Some(_), Value::Integer(_) | Value::Float(_)) => {
            parse(key, &value.to_string())?;
            return Err(error);
        }
        _ => return Err(error),
    }
    Ok(())
}

fn read(key: &str, value: &Value) -> Result<Settings, String> {
    let alone = Table::from_iter([(key.to_owned(), value.clone())]);
    Settings::deserialize(alone).map_err(|error| error.message().to_owned())
}

/// Parses a value as it would be on the command line.
fn parse(key: &str, text: &str) -> Result<Value, String> {
    let words = ["runner".into(), format!("--{key}={text}")];
    let args = Args::command()
        .try_get_matches_from(words)
        .and_then(|matches| Args::from_arg_matches(&matches))
        .map_err(|error| {
            // Keep only the first paragraph of clap's error, which omits the usage text.
            let message = error.to_string();
            let lines = message.lines().take_while(|line| !line.is_empty());
            Vec::from_iter(lines.map(str::trim))
                .join(" ")
                .trim_prefix("error: ")
                .to_owned()
        })?;
    let mut settings = Table::try_from(args.settings).map_err(|error| error.to_string())?;
    Ok(settings.remove(key).unwrap_or_else(|| text.into()))
}
