//! Resolves the paths in settings. Those on the command line and in the environment are relative to the
//! current directory. Those in `runner.toml` are relative to the root, as `--outdir` always is.

use std::any::TypeId;
use std::path::{Path, PathBuf};

use clap::Arg;
use flotilla_messages::case::normalize;
use flotilla_messages::with_bytes_shown;
use flotilla_options::{OptionGroup, Origin, Origins, SourcedValue, all, key};
use flotilla_os::PathExt;
use flotilla_plan::request::{BUILTIN, BuildOptions, expanded};
use flotilla_suites::{HostConfig, NodeRuntime};
use toml::{Table, Value};

use super::values::option_for;
use crate::options::ConfigError;
use crate::runner::args::settings::Settings;

/// Creates a settings layer from the command line or the environment, and resolves its paths
/// against the current directory.
pub fn from_cwd(mut layer: Table, origin: Origin) -> Result<SourcedValue<Table>, ConfigError> {
    expand_home(&mut layer)?;
    let here = Path::new(".");
    for option in all(Settings::OPTIONS) {
        let key = option.key();
        for value in strings(layer.get_mut(&key)) {
            let is_path = match key.as_str() {
                // An input that isn't here starts at the root, which is how messages name it.
                "inputs" => Path::new(value).exists(),
                "host" => is_host_file(value, here),
                "shell" => value != BUILTIN && !is_looked_up_in_path(value, here),
                _ => option.rule.path,
            };
            if is_path {
                *value = text(&key, absolute(value.as_str().into()))?;
            }
        }
    }
    Ok(SourcedValue {
        value: layer,
        origin,
    })
}

/// Expands a leading `~` in the paths of a layer. The shell doesn't expand it in settings files or
/// in `--option=~/path`.
pub fn expand_home(layer: &mut Table) -> Result<(), ConfigError> {
    for option in all(Settings::OPTIONS) {
        let key = option.key();
        let takes_path = |arg: Arg| arg.get_value_parser().type_id() == TypeId::of::<PathBuf>();
        for value in strings(layer.get_mut(&key)) {
            if value.starts_with('~')
                && (option.rule.name_or_path
                    || key == "command-prefix"
                    || option_for(&key).is_some_and(takes_path))
                && let Some(path) = expanded(value.as_ref())
            {
                *value = text(&key, path)?;
            }
        }
    }
    Ok(())
}

/// Returns a value if it is a string, or its strings if it is a list.
fn strings(value: Option<&mut Value>) -> Vec<&mut String> {
    match value {
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(values)) => values
            .iter_mut()
            .flat_map(|value| strings(Some(value)))
            .collect(),
        _ => Vec::new(),
    }
}

/// Resolves the paths of the test262 and WPT checkouts, the temporary directory, the shell and the
/// host file in the merged settings.
pub fn resolve_programs_and_checkouts(
    mut settings: Settings,
    origins: &Origins,
    root: &Path,
) -> Result<Settings, ConfigError> {
    for dir in settings.suites.checkouts_mut() {
        *dir = checkout_path(&root.join(&dir), root);
    }
    if let Some(dir) = &mut settings.invocation.temp_dir {
        *dir = root.join(&dir);
    }
    if let Some(shell) = &mut settings.builds.shell {
        let dir = match origins.of(key!(BuildOptions.shell)) {
            Origin::Environment | Origin::CommandLine => absolute(".".into()),
            _ => root.to_owned(),
        };
        if is_looked_up_in_path(shell, &dir) {
            *shell = text(
                "shell",
                which::which(&shell).unwrap_or_else(|_| dir.join(&shell)),
            )?;
        }
    }
    if let Some(host) = &mut settings.suites.host
        && is_host_file(host, root)
    {
        *host = text("host", absolute(root.join(&host)))?;
    }
    Ok(settings)
}

/// Returns the real path of a test262 or WPT checkout, unless a link in the project leads out to it.
/// Peers can only get files that have a path in the project.
fn checkout_path(dir: &Path, root: &Path) -> PathBuf {
    let real = dir.real_path().unwrap_or_else(|_| normalize(dir));
    match dir.path_in(root).map(|inside| root.join(inside)) {
        Some(link)
            if !real.starts_with(root) && link.real_path().is_ok_and(|target| target == real) =>
        {
            link
        }
        _ => real,
    }
}

/// Whether a `host` value is a file in `dir`, rather than a kind of host.
fn is_host_file(host: &str, dir: &Path) -> bool {
    !HostConfig::is_kind(host) && !NodeRuntime::is_kind(host) && dir.join(host).is_file()
}

/// Whether a `shell` value must be looked up in `PATH`: it is a bare name (`--shell qjs`), and
/// `dir` contains no such file.
fn is_looked_up_in_path(name: &str, dir: &Path) -> bool {
    let file = flotilla_os::files::program_file(&dir.join(name));
    name != BUILTIN && !name.contains(std::path::is_separator) && !file.is_file()
}

/// Returns a path relative to the current directory as an absolute one.
pub fn absolute(path: PathBuf) -> PathBuf {
    std::path::absolute(&path).unwrap_or(path)
}

/// Converts the path given for `option` to a string. Fails if the path is not valid UTF-8.
pub fn text(option: &str, path: PathBuf) -> Result<String, ConfigError> {
    path.into_os_string()
        .into_string()
        .map_err(|path| ConfigError::Path {
            option: option.into(),
            path: with_bytes_shown(path.as_encoded_bytes()).into_owned(),
        })
}
