//! The `runner.toml` that `runner init` writes or completes.

use std::fs::File;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_os::ReadRoot;
use flotilla_os::files::write_checked;
use flotilla_suites::SETTINGS_FILE;
use flotilla_suites::expectations::KNOWN_FAILURES;
use toml::{Table, Value};

use super::{HOST_FILE, Project};
use crate::runner::commands::error::CommandError;
use crate::runner::commands::output::{create, print};
use crate::runner::config::other_owner_of_path;

const HEADING: &str = "# The tests of this project, for Flotilla's `runner`. Each key is an option of `runner --help-all`.\n";

/// One key of `runner.toml`.
pub(super) struct SettingLine {
    key: &'static str,
    value: Value,
    comment: &'static str,
    /// Whether the key is only written as a comment, for the user to fill in.
    is_example: bool,
}

impl SettingLine {
    fn new(key: &'static str, value: impl Into<Value>, comment: &'static str) -> Self {
        Self {
            key,
            value: value.into(),
            comment,
            is_example: false,
        }
    }

    fn example_if(self, is_example: bool) -> Self {
        Self { is_example, ..self }
    }

    fn line(&self) -> String {
        let start = if self.is_example { "# " } else { "" };
        format!("{start}{} = {}", self.key, self.value)
    }

    fn paragraph(&self) -> String {
        format!("\n# {}\n{}\n", self.comment, self.line())
    }
}

/// A `runner.toml` that the project already has.
#[derive(Debug)]
pub(super) struct ExistingSettings {
    text: String,
    keys: Table,
}

impl ExistingSettings {
    /// Reads the file in the current directory, if there is one. A syntax error is reported later,
    /// when the settings are loaded.
    ///
    /// # Errors
    /// The file belongs to another user, who would then choose the programs that `init` runs.
    pub(super) fn read() -> Result<Option<Self>, CommandError> {
        let path = Path::new(SETTINGS_FILE);
        if path.symlink_metadata().is_err() {
            return Ok(None);
        }
        if other_owner_of_path(path).is_some() || !path.is_file() {
            return Err(CommandError::Exists(path.into()));
        }
        let text = ReadRoot::default()
            .read_named_text(path)
            .unwrap_or_default();
        let keys = text.parse().unwrap_or_default();
        Ok(Some(Self { text, keys }))
    }

    /// Returns the value of a top-level key.
    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        self.keys.get(key)
    }

    /// Appends the settings that the file lacks, or prints them if they can't be appended.
    fn complete(&self, mut settings: Vec<SettingLine>) -> Result<(), CommandError> {
        // A run reads the default list anyway.
        let default_list = Value::from(vec![KNOWN_FAILURES]);
        settings.retain(|setting| {
            !setting.is_example && self.get(setting.key).is_none() && setting.value != default_list
        });
        let Some(first) = settings.first() else {
            return Ok(print(&format!(
                "{SETTINGS_FILE} lacks nothing, and was not changed.\n"
            ))?);
        };
        let added = String::from_iter(settings.iter().map(SettingLine::paragraph));
        // After a table, the keys would belong to that table. In UTF-16, they would be garbage.
        let whole = format!("{}{added}", self.text).parse::<Table>();
        let fits = whole.is_ok_and(|whole| whole.contains_key(first.key))
            && std::fs::read(SETTINGS_FILE)
                .is_ok_and(|bytes| bytes.ends_with(self.text.as_bytes()))
            && !Path::new(SETTINGS_FILE).is_symlink();
        if !fits {
            return print_lines(
                &format!("Add this at the top of {SETTINGS_FILE}"),
                &settings,
            );
        }
        let file = File::options().append(true).open(SETTINGS_FILE);
        file.and_then(|file| {
            let length = file.metadata()?.len();
            // A part of a line would make the file invalid.
            write_checked(&file, added.as_bytes()).inspect_err(|_| _ = file.set_len(length))
        })
        .map_err(|error| CommandError::Create(SETTINGS_FILE.into(), error))?;
        print_lines(&format!("Added to {SETTINGS_FILE}"), &settings)
    }
}

fn print_lines(heading: &str, settings: &[SettingLine]) -> Result<(), CommandError> {
    let mut text = format!("{heading}:\n");
    for setting in settings.iter().filter(|setting| !setting.is_example) {
        text += &format!("  {}\n", untrusted_text(setting.line(), LONG));
    }
    Ok(print(&text)?)
}

/// Returns a path as the file has it. Users on other systems share the file, so the path has
/// forward slashes and no `.exe`.
fn portable(path: &Path) -> Value {
    let path = OperatingSystem::HOST.portable_program(path);
    Value::from(&*OperatingSystem::HOST.with_slashes(&path.to_string_lossy()))
}

fn portable_list(paths: &[PathBuf]) -> Value {
    Value::Array(paths.iter().map(|path| portable(path)).collect())
}

impl Project {
    /// Writes `runner.toml`, or adds what the existing one lacks.
    pub(super) fn save_settings(&self) -> Result<(), CommandError> {
        let settings = self.settings();
        if let Some(existing) = &self.existing {
            return existing.complete(settings);
        }
        let paragraphs = String::from_iter(settings.iter().map(SettingLine::paragraph));
        create(Path::new(SETTINGS_FILE), &format!("{HEADING}{paragraphs}"))?;
        print_lines(&format!("Wrote {SETTINGS_FILE}"), &settings)
    }

    fn settings(&self) -> Vec<SettingLine> {
        let mut settings = Vec::new();
        if (self.wants_test262() || self.has_javascript_engine) && !self.has_users_test262 {
            let dir = portable(self.test262_dir());
            let checkout = SettingLine::new("test262", dir, "The checkout of test262.");
            settings.push(checkout.example_if(!self.wants_test262()));
            let comment = "Its commit, which `runner --fetch` checks out.";
            let pin = |commit: &str| SettingLine::new("test262-commit", commit, comment);
            match &self.test262_commit {
                Some(commit) => settings.push(pin(commit.as_str())),
                None if self.test262.is_none() => settings.push(pin("FULL-HASH").example_if(true)),
                None => {}
            }
        }
        if let Some(checkout) = &self.wpt {
            let comment = "The checkout of the Web Platform Tests.";
            settings.push(SettingLine::new("wpt", portable(checkout), comment));
        }
        let engine = |path: &Path| {
            SettingLine::new(
                "shell",
                portable(path),
                "The engine to test: a path, or a name in PATH.",
            )
        };
        match self.shells.first() {
            // Add `./`, or the bare name would be looked up in PATH whenever the engine is not
            // built.
            Some(shell) if shell.iter().count() == 1 && shell.is_file() => {
                settings.push(engine(&Path::new(".").join(shell)));
            }
            Some(shell) => settings.push(engine(shell)),
            None if self.needs_host() || self.has_suites => {
                settings.push(engine("build/myjs".as_ref()).example_if(true));
            }
            None => {}
        }
        let flags = &self.command.extra_flags;
        if !flags.is_empty() && !self.has_flags_in_host {
            settings.push(SettingLine::new(
                "extra-flags",
                flags.clone(),
                "The engine's arguments.",
            ));
        }
        if let Some(prefix) = &self.command.command_prefix {
            let comment = "The command that starts the engine.";
            settings.push(SettingLine::new("command-prefix", &**prefix, comment));
        }
        if self.has_host {
            let comment = "How tests run on it; see `runner host --help`.";
            settings.push(SettingLine::new("host", HOST_FILE, comment));
        }
        if !self.gtest.is_empty() {
            let comment =
                "GoogleTest binaries. Each is a suite. Add new ones here: only these run.";
            settings.push(SettingLine::new(
                "gtest",
                portable_list(&self.gtest),
                comment,
            ));
        }
        if !self.skip_lists.is_empty() {
            let lists = portable_list(&self.skip_lists);
            settings.push(SettingLine::new(
                "skip-list",
                lists,
                "Tests and features to skip.",
            ));
        }
        let lists = [&self.expectations[..], &[KNOWN_FAILURES.into()]].concat();
        let comment = "Tests that are known to fail. Later files override earlier ones.";
        settings.push(SettingLine::new(
            "expectations",
            portable_list(&lists),
            comment,
        ));
        settings
    }
}
