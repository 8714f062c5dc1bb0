//! Reads one `runner.toml`: the user's or a project's. A project's file comes with the checkout and
//! is not trusted, so each option's rule determines whether it may be set there.

use std::fmt;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::text_file::text_reader;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_options::{OptionGroup, OptionRule, all};
use flotilla_os::files::{is_private, other_owner};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::is_protected;
use flotilla_store::exclusion::ExclusionPattern;
use flotilla_suites::expectations::line_finder;
use serde::Deserialize;
use toml::de::{DeTable, DeValue};
use toml::{Table, Value};

use super::keys::ValidatedTable;
use super::paths::expand_home;
use super::values::normalize_all;
use crate::options::{ConfigError, parse};
use crate::runner::args::settings::Settings;

/// The maximum size of the file in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// A validated `runner.toml`.
pub struct ConfigFile {
    /// The file's path.
    pub path: PathBuf,
    /// The file's settings, without the profiles.
    pub settings: Table,
    /// The file's profiles, by name.
    pub profiles: Table,
    /// The file's text, for finding the line of a setting.
    text: String,
    /// Whether the file is owned by the user, inaccessible to others, and not a symlink to some
    /// other private file.
    pub private: bool,
}

impl ConfigFile {
    /// Reads a file if it exists. If `remedy` (the advice to show in the error) is given, the file
    /// must be owned by the user or root.
    ///
    /// # Errors
    /// [`ConfigError`] if the file cannot be read, belongs to another user, or is invalid.
    pub fn read(path: PathBuf, remedy: Option<&'static str>) -> Result<Option<Self>, ConfigError> {
        let unreadable = |source| ConfigError::Read {
            path: path.clone(),
            source,
        };
        let opened = open(&path);
        // Also check the owner of the opened file, since the path may refer to a different file by
        // now.
        let of_opened = || other_owner(&opened.as_ref().ok()?.as_ref()?.1);
        if let Some(remedy) = remedy
            && let Some(uid) = other_owner_of_path(&path).or_else(of_opened)
        {
            return Err(ConfigError::OtherOwner { path, uid, remedy });
        }
        let Some((file, found)) = opened.map_err(unreadable)? else {
            return Ok(None);
        };
        let text = io::read_to_string(text_reader(file.take(MAX_BYTES))).map_err(unreadable)?;
        let private = is_private(&found) && !path.is_symlink();
        Ok(Some(Self {
            private,
            ..Self::parse(path, &text)?
        }))
    }

    /// Parses the text of the file at `path`.
    ///
    /// # Errors
    /// [`ConfigError::Content`]
    fn parse(path: PathBuf, text: &str) -> Result<Self, ConfigError> {
        let (_, mut settings) = parse::<ValidatedTable>(&path, text).map_err(|error| {
            if may_have_credentials(text) {
                without_values(error)
            } else {
                error
            }
        })?;
        let mut profiles = match settings.remove("profile") {
            Some(Value::Table(profiles)) => profiles,
            _ => Table::new(),
        };
        let of_profiles = profiles
            .iter_mut()
            .filter_map(|(_, profile)| profile.as_table_mut());
        for layer in of_profiles.chain([&mut settings]) {
            normalize_all(layer).map_err(|detail| ConfigError::Content {
                path: path.clone(),
                detail,
            })?;
            expand_home(layer)?;
        }
        Ok(Self {
            path,
            settings,
            profiles,
            text: text.into(),
            private: false,
        })
    }

    /// Returns the line of each element of the list `key`, in this profile or else at the top
    /// level.
    pub fn lines_of(&self, profile: Option<&str>, key: &str) -> Option<Vec<usize>> {
        let document = DeValue::Table(DeTable::parse(&self.text).ok()?.into_inner());
        let table = match profile {
            Some(name) => document.get("profile")?.get_ref().get(name)?.get_ref(),
            None => &document,
        };
        let value = table.get(key)?;
        let elements = match value.get_ref() {
            DeValue::Array(elements) => &elements[..],
            _ => std::slice::from_ref(value),
        };
        let line_of = line_finder(&self.text);
        Some(
            elements
                .iter()
                .map(|element| line_of(element.span().start))
                .collect(),
        )
    }
}

/// Omits the settings, which may contain secrets.
impl fmt::Debug for ConfigFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

/// Returns the exclusions in the `inputs` setting of the file at `path`, without validating its
/// other settings.
///
/// The file's owner is not checked, because exclusions can only prevent files from being sent.
/// Returns `None` if the file is too malformed to read them.
pub fn read_exclusions(path: &Path) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    struct Inputs {
        #[serde(default)]
        inputs: Vec<String>,
    }

    let Some((file, _)) = open(path).ok()? else {
        return Some(Vec::new());
    };
    let text = io::read_to_string(text_reader(file.take(MAX_BYTES))).ok()?;
    let Inputs { mut inputs } = toml::from_str(&text).ok()?;
    inputs.retain(|input| input.starts_with('!'));
    let is_valid = |input: &String| ExclusionPattern::check(&input[1..]).is_ok();
    inputs.iter().all(is_valid).then_some(inputs)
}

/// Returns the owner's uid if the file, or the symlink at `path`, belongs to neither the user nor
/// root.
pub fn other_owner_of_path(path: &Path) -> Option<u32> {
    let found = path.symlink_metadata().ok()?;
    let target = || found.is_symlink().then(|| path.metadata().ok()).flatten();
    other_owner(&found).or_else(|| other_owner(&target()?))
}

/// Whether a file's text may contain credentials.
fn may_have_credentials(text: &str) -> bool {
    let mut lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    lines.any(|line| line.contains("headers") || line.contains("grpc") && line.contains('@'))
}

/// Removes source excerpts and quoted values from an error in a file's content or in a `[remote]`
/// variable, keeping its location. Other errors are returned unchanged.
pub fn without_values(error: ConfigError) -> ConfigError {
    let cleaned = |detail: String| {
        let is_excerpt = |line: &&str| {
            line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit())
                .starts_with('|')
        };
        let redact_quoted = |line: &str| match line.find('"').zip(line.rfind('"')) {
            Some((first, last)) => format!("{}...{}", &line[..=first], &line[last..]),
            None => line.into(),
        };
        detail
            .lines()
            .filter(|line| !is_excerpt(line))
            .map(redact_quoted)
            .collect::<Vec<_>>()
            .join(": ")
    };
    match error {
        ConfigError::Content { path, detail } => ConfigError::Content {
            path,
            detail: cleaned(detail),
        },
        ConfigError::Variable { name, detail, .. } if name.contains("__REMOTE") => {
            ConfigError::Variable {
                name,
                value: "...".into(),
                detail: cleaned(detail),
            }
        }
        error => error,
    }
}

/// Opens a small regular file. A pipe or device at that path can neither block nor exhaust memory.
fn open(path: &Path) -> io::Result<Option<(File, Metadata)>> {
    let is_missing = |error: &io::Error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    };
    let file = match ReadRoot::default().open_any(path) {
        Err(error) if is_missing(&error) && !path.is_symlink() => return Ok(None),
        opened => opened?,
    };
    let found = file.metadata()?;
    if !found.is_file() || found.len() > MAX_BYTES {
        return Err(io::Error::other("not a regular file of at most 1 MiB"));
    }
    Ok(Some((file, found)))
}

/// A setting that is not allowed in a project's file.
#[derive(Debug, thiserror::Error)]
#[error(
    "{key} {source}\nhelp: if you trust this setting, move it from the file to the command line{option}, the environment or ~/.config/flotilla/runner.toml"
)]
pub struct RefusedSetting {
    key: String,
    /// The equivalent command-line option in parentheses, if there is one.
    option: String,
    source: Box<Refusal>,
}

/// Why a setting is rejected. The message is appended to the setting's key.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "sends your files to other machines, so a project's runner.toml may set it only if the file has mode 0600"
    )]
    NotPrivate,
    #[error("is not a path")]
    NotAPath(#[from] toml::de::Error),
    #[error("must stay below the root, but {value} {how}")]
    Outside { value: String, how: &'static str },
}

/// What a project's file is allowed to set.
#[derive(Clone, Copy, Debug)]
pub struct ProjectFilePermissions<'a> {
    /// The root of the tree.
    pub root: &'a Path,
    /// Whether the file is owned by the user and inaccessible to others, which files in a checkout
    /// normally are not.
    pub private: bool,
}

impl ProjectFilePermissions<'_> {
    /// Checks the settings of the file or of one profile, and makes the paths that must stay below
    /// the root absolute.
    ///
    /// # Errors
    /// Returns the rejected setting, with the reason and a suggested fix.
    pub fn check_and_resolve_paths(self, layer: &mut Table) -> Result<(), RefusedSetting> {
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let Some(value) = layer.get_mut(&key) else {
                continue;
            };
            let admitted = match option.rule {
                _ if key == "inputs" && self.stays_in_project(value) => Ok(()),
                OptionRule { secret: true, .. } if !self.private => Err(Refusal::NotPrivate),
                OptionRule {
                    below_root: true, ..
                } => self.anchor(value),
                _ => Ok(()),
            };
            if let Err(source) = admitted {
                let option = if option.rule.key_only {
                    String::new()
                } else {
                    format!(" (--{key})")
                };
                return Err(RefusedSetting {
                    key,
                    option,
                    source: Box::new(source),
                });
            }
        }
        Ok(())
    }

    /// Makes a path absolute, provided that it is below the root.
    fn anchor(self, value: &mut Value) -> Result<(), Refusal> {
        let path = below(self.root, &PathBuf::deserialize(value.clone())?);
        let path = path.map_err(|how| Refusal::Outside {
            value: untrusted_text(value.to_string(), LONG),
            how,
        })?;
        *value = Value::String(path.display().to_string());
        Ok(())
    }

    /// Whether an `inputs` value contains only exclusions and paths inside the project. Such a
    /// value needs no extra trust, because a `suite.toml` could list the same paths.
    fn stays_in_project(self, inputs: &Value) -> bool {
        let inputs = Vec::<String>::deserialize(inputs.clone());
        inputs.is_ok_and(|inputs| {
            inputs.iter().all(|input| {
                let path = self.root.join(input);
                let real = path.real_path().unwrap_or_else(|_| normalize(&path));
                input.starts_with('!') || real.starts_with(self.root)
            })
        })
    }
}

/// Returns the absolute form of a path below the root, or a description of how it could escape.
fn below(root: &Path, path: &Path) -> Result<PathBuf, &'static str> {
    let mut reached = root.to_owned();
    for component in path.trim_prefix(root).components() {
        match component {
            Component::CurDir => continue,
            Component::Normal(name) if is_protected(name.as_ref()) => {
                return Err("belongs to version control or the settings");
            }
            Component::Normal(name) => reached.push(name),
            Component::ParentDir => return Err("contains '..'"),
            Component::RootDir | Component::Prefix(_) => return Err("is outside it"),
        }
        if reached.is_symlink() {
            return Err("follows a symbolic link");
        }
    }
    Ok(reached)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admitted(key: &str, value: &str, private: bool) -> Option<Table> {
        let mut layer = Table::from_iter([(key.to_owned(), value.into())]);
        ProjectFilePermissions {
            root: Path::new("/no/tree"),
            private,
        }
        .check_and_resolve_paths(&mut layer)
        .ok()
        .map(|()| layer)
    }

    #[test]
    fn only_a_few_keys_are_restricted() {
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let may = |private| admitted(&key, "x", private).is_some();
            let expected = match key.as_str() {
                "env" | "inputs" | "launch" | "remote" => (false, true),
                _ => (true, true),
            };
            assert_eq!((may(false), may(true)), expected, "{key}");
        }
    }

    #[test]
    #[cfg(unix)]
    fn a_shared_file_only_names_inputs_in_the_project() {
        let dir = tempfile::tempdir().unwrap();
        let root = &dir.path().real_path().unwrap();
        std::os::unix::fs::symlink("/etc", root.join("link")).unwrap();
        for (input, is_admitted) in [
            ("generated", true),
            ("!../*.pem", true),
            ("../secret", false),
            ("/etc", false),
            ("link", false),
            ("link/passwd", false),
        ] {
            let mut layer = Table::from_iter([("inputs".into(), vec!["a", input].into())]);
            let private = false;
            let checked =
                ProjectFilePermissions { root, private }.check_and_resolve_paths(&mut layer);
            assert_eq!(checked.is_ok(), is_admitted, "{input}");
        }
    }

    #[test]
    fn paths_stay_below_the_root_however_they_are_written() {
        let report = |path| admitted("junit", path, true).map(|layer| layer["junit"].clone());
        for path in ["out/r", "./out//r", "/no/tree/out/r"] {
            assert_eq!(report(path), Some("/no/tree/out/r".into()), "{path}");
        }
        for path in [
            "/r",
            "/no/tree2/r",
            "/no/tree/../r",
            "a/../../r",
            "a/.Git/config",
        ] {
            assert_eq!(report(path), None, "{path:?}");
        }
    }
}
