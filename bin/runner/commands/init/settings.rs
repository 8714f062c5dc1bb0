//! The `runner.toml` that `runner init` writes.

use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_suites::expectations::KNOWN_FAILURES;
use toml::Value;

use super::{HOST_FILE, Project};

impl Project {
    /// Returns the text of `runner.toml`.
    pub(super) fn settings_text(&self) -> String {
        // The file is shared with users on other systems, so use forward slashes and drop `.exe`.
        let quoted = |path: &Path| {
            let path = OperatingSystem::HOST.portable_program(path);
            Value::from(&*OperatingSystem::HOST.with_slashes(&path.to_string_lossy()))
        };
        let list =
            |paths: &[PathBuf]| Value::Array(paths.iter().map(|path| quoted(path)).collect());
        let mut text = "# The tests of this project, for Flotilla's `runner`. Each key is an option of `runner --help-all`.\n".to_owned();
        let mut add =
            |comment: &str, line: String| text.push_str(&format!("\n# {comment}\n{line}\n"));
        if self.wants_test262() && !self.has_users_test262 {
            add(
                "The checkout of test262.",
                format!("test262 = {}", quoted(self.test262_dir())),
            );
            if let Some(commit) = &self.test262_commit {
                add(
                    "Its commit, which `runner --fetch` checks out.",
                    format!("test262-commit = \"{commit}\""),
                );
            }
        }
        if let Some(checkout) = &self.wpt {
            add(
                "The checkout of the Web Platform Tests.",
                format!("wpt = {}", quoted(checkout)),
            );
        }
        let engine = "The engine to test: a path, or a name in PATH.";
        match self.shells.first() {
            // Add `./`, or the bare name would be looked up in PATH whenever the engine is not
            // built.
            Some(shell) if shell.iter().count() == 1 && shell.is_file() => add(
                engine,
                format!("shell = {}", quoted(&Path::new(".").join(shell))),
            ),
            Some(shell) => add(engine, format!("shell = {}", quoted(shell))),
            None if self.needs_host() || self.has_suites => {
                add(engine, "# shell = \"build/myjs\"".into());
            }
            None => {}
        }
        if !self.command.extra_flags.is_empty() {
            add(
                "The engine's arguments.",
                format!(
                    "extra-flags = {}",
                    Value::from(self.command.extra_flags.clone())
                ),
            );
        }
        if let Some(prefix) = &self.command.command_prefix {
            add(
                "The command that starts the engine.",
                format!("command-prefix = {}", Value::from(&**prefix)),
            );
        }
        if self.has_host {
            add(
                "How tests run on it; see `runner host --help`.",
                format!("host = {HOST_FILE:?}"),
            );
        }
        if !self.gtest.is_empty() {
            add(
                "GoogleTest binaries. Each is a suite. Add new ones here: only these run.",
                format!("gtest = {}", list(&self.gtest)),
            );
        }
        if !self.skip_lists.is_empty() {
            add(
                "Tests and features to skip.",
                format!("skip-list = {}", list(&self.skip_lists)),
            );
        }
        let expectations = [&self.expectations[..], &[KNOWN_FAILURES.into()]].concat();
        add(
            "Tests that are known to fail. Later files override earlier ones.",
            format!("expectations = {}", list(&expectations)),
        );
        text
    }
}
