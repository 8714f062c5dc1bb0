//! One `runner.toml`: the user's, or that of a tree. The tree's comes with the checkout, so each option's rule decides
//! whether it may be set there.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_options::paths::{self, OnePath};
use flotilla_options::{Declares, Rule, all};
use flotilla_os::ReadRoot;
use flotilla_os::files::{is_private, other_owner};
use flotilla_report::is_protected;
use toml::{Table, Value};

use super::keys::ValidKeys;
use crate::options::{ConfigError, parse};
use crate::runner::args::settings::{ALIASES, Settings};

/// The maximum size of the file in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// A valid file.
pub struct ConfigFile {
    /// Where it is.
    pub path: PathBuf,
    /// The file's settings, without the profiles.
    pub settings: Table,
    /// The file's profiles, by name.
    pub profiles: Table,
    /// Whether it is the user's, closed to others, and not a link to some other private file.
    pub private: bool,
}

impl ConfigFile {
    /// Reads a file, if there is one. With `way_out`, which is advice for the error, it must belong to the user or root.
    ///
    /// # Errors
    /// [`ConfigError`] if it cannot be read, is another user's, or is invalid.
    pub fn read(path: PathBuf, way_out: Option<&'static str>) -> Result<Option<Self>, ConfigError> {
        let unreadable = |source| ConfigError::Read {
            path: path.clone(),
            source,
        };
        let opened = open(&path);
        // The owner of what was opened counts as well: the name may lead to another file by now.
        let of_opened = || other_owner(&opened.as_ref().ok()?.as_ref()?.1);
        if let Some(way_out) = way_out
            && let Some(uid) = owner(&path).or_else(of_opened)
        {
            return Err(ConfigError::OtherOwner { path, uid, way_out });
        }
        let Some((file, found)) = opened.map_err(unreadable)? else {
            return Ok(None);
        };
        let text = io::read_to_string(file.take(MAX_BYTES)).map_err(unreadable)?;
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
    pub fn parse(path: PathBuf, text: &str) -> Result<Self, ConfigError> {
        let parsed = parse::<ValidKeys>(&path, text).and_then(|_| parse::<Settings>(&path, text));
        let (typed, mut settings) = parsed.map_err(|error| {
            if may_have_credentials(text) {
                without_values(error)
            } else {
                error
            }
        })?;
        let checked = std::iter::once(&typed)
            .chain(typed.profiles.settings())
            .try_for_each(Settings::check);
        checked.map_err(|detail| ConfigError::Content {
            path: path.clone(),
            detail: detail.into(),
        })?;
        let mut profiles = match settings.remove("profile") {
            Some(Value::Table(profiles)) => profiles,
            _ => Table::new(),
        };
        let of_profiles = profiles
            .iter_mut()
            .filter_map(|(_, profile)| profile.as_table_mut());
        for layer in of_profiles.chain([&mut settings]) {
            for (alias, key) in ALIASES {
                if let Some(value) = layer.remove(alias) {
                    layer.insert(key.into(), value);
                }
            }
        }
        Ok(Self {
            path,
            settings,
            profiles,
            private: false,
        })
    }

    /// Returns the text of the file without `[launch]` and `[remote]`, which may contain credentials.
    #[cfg(target_os = "linux")]
    pub fn text_without_tables(self) -> String {
        let Self {
            mut settings,
            mut profiles,
            ..
        } = self;
        let of_profiles = profiles
            .iter_mut()
            .filter_map(|(_, profile)| profile.as_table_mut());
        for layer in of_profiles.chain([&mut settings]) {
            layer.retain(|_, value| !value.is_table());
        }
        settings.insert("profile".into(), profiles.into());
        settings.to_string()
    }
}

/// Returns the other user who owns a file, or the link that leads to it.
pub fn owner(path: &Path) -> Option<u32> {
    let found = path.symlink_metadata().ok()?;
    let target = || found.is_symlink().then(|| path.metadata().ok()).flatten();
    other_owner(&found).or_else(|| other_owner(&target()?))
}

/// Whether the text of a file may have credentials.
fn may_have_credentials(text: &str) -> bool {
    let mut lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    lines.any(|line| line.contains("headers") || line.contains("grpc") && line.contains('@'))
}

/// Returns an error with its place, but without any value.
pub fn without_values(error: ConfigError) -> ConfigError {
    let cleaned = |detail: String| {
        let is_excerpt = |line: &&str| {
            line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit())
                .starts_with('|')
        };
        let unquoted = |line: &str| match line.find('"').zip(line.rfind('"')) {
            Some((first, last)) => format!("{}...{}", &line[..=first], &line[last..]),
            None => line.into(),
        };
        detail
            .lines()
            .filter(|line| !is_excerpt(line))
            .map(unquoted)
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

/// Opens a small regular file. A pipe or a device in its place neither blocks nor fills the memory.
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

/// A setting that a tree's file may not have.
#[derive(Debug, thiserror::Error)]
#[error(
    "{key} {source}; if you agree with this setting, move it from the file to the command line{option}, the environment or ~/.config/flotilla/runner.toml"
)]
pub struct RefusedSetting {
    key: String,
    /// The option for the key in parentheses, if there is one.
    option: String,
    source: Box<Refusal>,
}

/// Why a setting is refused; reads well after its key.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("cannot be set by a checkout")]
    OnlyForUser,
    #[error(
        "sends your files to other machines, so a tree's runner.toml may set it only if the file has mode 0600"
    )]
    NotPrivate,
    #[error("is not a path")]
    NoPath(#[from] toml::de::Error),
    #[error("must stay below the root, but {value} {how}")]
    Outside { value: String, how: &'static str },
}

/// The rights of a tree's file.
#[derive(Clone, Copy, Debug)]
pub struct TreeRights<'a> {
    /// The root of the tree.
    pub root: &'a Path,
    /// Whether the file is the user's and closed to others, which files of a checkout normally are not.
    pub private: bool,
}

impl TreeRights<'_> {
    /// Checks the settings of the file or of one profile, and makes its paths absolute.
    ///
    /// # Errors
    /// Which setting is refused, why, and the way out.
    pub fn admit(self, layer: &mut Table) -> Result<(), RefusedSetting> {
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let Some(value) = layer.get_mut(&key) else {
                continue;
            };
            let admitted = match option.rule {
                Rule {
                    user_only: true, ..
                } => Err(Refusal::OnlyForUser),
                Rule { secret: true, .. } if !self.private => Err(Refusal::NotPrivate),
                Rule {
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

    /// Replaces a path by the absolute one, if that is below the root.
    fn anchor(self, value: &mut Value) -> Result<(), Refusal> {
        // Read as the settings will read it: a path may be written in hexadecimal digits.
        let path = OnePath::deserialize(value.clone())?;
        let path = below(self.root, &path.unwrap_or_default());
        let path = path.map_err(|how| Refusal::Outside {
            value: untrusted_text(value.to_string(), LONG),
            how,
        })?;
        *value = Value::String(paths::text(&path));
        Ok(())
    }
}

/// Returns the absolute form of a path below the root, or how it may lead elsewhere.
fn below(root: &Path, path: &Path) -> Result<PathBuf, &'static str> {
    let mut reached = root.to_owned();
    for component in path.strip_prefix(root).unwrap_or(path).components() {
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
        TreeRights {
            root: Path::new("/no/tree"),
            private,
        }
        .admit(&mut layer)
        .ok()
        .map(|()| layer)
    }

    #[test]
    fn only_a_few_keys_are_restricted() {
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let may = |private| admitted(&key, "x", private).is_some();
            let expected = match key.as_str() {
                "sandbox" => (false, false),
                "env" | "inputs" | "launch" | "remote" => (false, true),
                _ => (true, true),
            };
            assert_eq!((may(false), may(true)), expected, "{key}");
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
            "\0bytes 2f72",
        ] {
            assert_eq!(report(path), None, "{path:?}");
        }
    }
}
