//! One `runner.toml`: the user's, or that of a tree. The tree's comes with the checkout, so each option's [`Class`] decides
//! whether it may be set there.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_os::ReadRoot;
use flotilla_os::files::{is_private, other_owner};
use flotilla_report::is_protected;
use toml::{Table, Value};

use crate::options::{Class, ConfigError, Declares, all, parse, paths};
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
    pub fn read(
        root: &ReadRoot,
        path: PathBuf,
        way_out: Option<&'static str>,
    ) -> Result<Option<Self>, ConfigError> {
        let unreadable = |source| ConfigError::Read {
            path: path.clone(),
            source,
        };
        let opened = open(root, &path);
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
        let (typed, mut settings) = parse::<Settings>(&path, &text).map_err(|error| {
            if may_have_credentials(&text) {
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
        let private = is_private(&found) && !path.is_symlink();
        Ok(Some(Self {
            path,
            settings,
            profiles,
            private,
        }))
    }

    /// Whether the file, with this profile, switches the sandbox on.
    pub fn asks_for_sandbox(&self, profile: Option<&str>) -> bool {
        let of_profile = profile.and_then(|name| self.profiles.get(name)?.get("sandbox"));
        [of_profile, self.settings.get("sandbox")]
            .into_iter()
            .flatten()
            .any(|it| it.as_bool() == Some(true))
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
fn open(root: &ReadRoot, path: &Path) -> io::Result<Option<(File, Metadata)>> {
    let is_missing = |error: &io::Error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    };
    let file = match root.open_any(path) {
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
    "{key} {source}; if you agree with this setting, move it from the file to the command line, the environment or ~/.config/flotilla/runner.toml"
)]
pub struct RefusedSetting {
    key: String,
    source: Refusal,
}

/// Why a setting is refused; reads well after its key.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "is refused in a tree's file under --untrusted-tree or --sandbox (--no-tree-config ignores the file)"
    )]
    Untrusted,
    #[error(
        "sends your files to other machines, so a tree's runner.toml may set it only if the file has mode 0600"
    )]
    NotPrivate,
    #[error("is too long to be shown to you")]
    TooLong,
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
    /// Whether `--untrusted-tree` or `--sandbox` is set.
    pub untrusted: bool,
    /// Whether the file is the user's and closed to others, which files of a checkout normally are not.
    pub private: bool,
}

impl TreeRights<'_> {
    /// Checks the settings of the file or of one profile, and makes its paths absolute.
    ///
    /// # Errors
    /// Which setting is refused, why, and the way out.
    pub fn admit(self, layer: &mut Table) -> Result<(), RefusedSetting> {
        // A tree may switch the sandbox on, but not off.
        layer.retain(|key, value| key != "sandbox" || value.as_bool() == Some(true));
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let Some(value) = layer.get_mut(&key) else {
                continue;
            };
            let admitted = match option.class {
                Class::Path => self.anchor(value),
                Class::Program | Class::Network | Class::Secret if self.untrusted => {
                    Err(Refusal::Untrusted)
                }
                Class::Secret if !self.private => Err(Refusal::NotPrivate),
                Class::Program | Class::Network | Class::Secret
                    if value.to_string().len() > LONG / 2 =>
                {
                    Err(Refusal::TooLong)
                }
                Class::Harmless | Class::Program | Class::Network | Class::Secret => Ok(()),
            };
            admitted.map_err(|source| RefusedSetting { key, source })?;
        }
        Ok(())
    }

    /// Replaces a path by the absolute one, if that is below the root.
    fn anchor(self, value: &mut Value) -> Result<(), Refusal> {
        // Read as the settings will read it: a path may be written in hexadecimal digits.
        let path: Option<PathBuf> = paths::deserialize(value.clone())?;
        let path = below(self.root, &path.unwrap_or_default());
        let path = path.map_err(|how| Refusal::Outside {
            value: shown(value),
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

/// Returns the settings of a tree's layer that the user must be told about, as `key = value`. `replaced` says whether a
/// higher layer has a key.
pub fn notable(layer: &Table, replaced: impl Fn(&str) -> bool) -> Vec<String> {
    let options = all(Settings::OPTIONS).into_iter();
    let notable = options.filter(|option| !matches!(option.class, Class::Harmless | Class::Path));
    let used = notable
        .filter(|option| option.rule.append || option.rule.table || !replaced(&option.key()));
    used.filter_map(|option| {
        Some(format!(
            "{} = {}",
            option.key(),
            shown(&without_headers(layer.get(&option.key())?))
        ))
    })
    .collect()
}

/// Headers have credentials, and the line may end up in a public log.
fn without_headers(value: &Value) -> Value {
    let mut value = value.clone();
    if let Some(headers) = value.get_mut("headers") {
        *headers = "...".into();
    }
    value
}

fn shown(value: &Value) -> String {
    untrusted_text(value.to_string(), LONG)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admitted(key: &str, value: &str, untrusted: bool, private: bool) -> Option<Table> {
        let mut layer = Table::from_iter([(key.to_owned(), value.into())]);
        TreeRights {
            root: Path::new("/no/tree"),
            untrusted,
            private,
        }
        .admit(&mut layer)
        .ok()
        .map(|()| layer)
    }

    #[test]
    fn the_class_decides_for_every_option() {
        for option in all(Settings::OPTIONS) {
            let key = option.key();
            let may = |untrusted, private| admitted(&key, "x", untrusted, private).is_some();
            let named = !notable(&admitted(&key, "x", false, true).unwrap(), |_| false).is_empty();
            let expected = match option.class {
                Class::Harmless | Class::Path => (true, true, false),
                Class::Program | Class::Network => (true, false, true),
                Class::Secret => (false, false, true),
            };
            assert_eq!(
                (may(false, false), may(true, true), named),
                expected,
                "{key}"
            );
        }
    }

    #[test]
    fn paths_stay_below_the_root_however_they_are_written() {
        let report =
            |path| admitted("junit", path, false, true).map(|layer| layer["junit"].clone());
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
