//! Writes or suggests a `suite.toml` for a plain folder of tests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use walkdir::{DirEntry, WalkDir};

use crate::runner::commands::error::CommandError;
use crate::runner::commands::output::{create, print};

/// The extensions of JavaScript files, as a glob. One folder often has several of them.
const JAVASCRIPT: &str = "{js,cjs,mjs}";
/// The usual program for each extension.
const INTERPRETERS: [(&str, &str); 6] = [
    (JAVASCRIPT, "node"),
    ("lua", "lua"),
    ("pl", "perl"),
    ("py", OperatingSystem::HOST.python()),
    ("rb", "ruby"),
    ("sh", "bash"),
];
/// The extensions of files that accompany tests, or that must be compiled.
const NOT_TESTS: &[&str] = &[
    "c", "cc", "cmake", "cpp", "csv", "err", "exp", "expect", "expected", "go", "gold", "golden",
    "h", "hpp", "in", "json", "log", "md", "ok", "out", "output", "pyc", "ref", "result", "rs",
    "snap", "stderr", "stdout", "toml", "txt", "xml", "yaml", "yml",
];

/// The extensions of files with a test's expected output.
const GOLDEN_EXTENSIONS: [&str; 5] = ["out", "expected", "expect", "golden", "stdout"];

/// The files of the most common kind in `test` or `tests`.
#[derive(Debug)]
pub struct TestFolder {
    name: &'static str,
    extension: String,
    files: Vec<PathBuf>,
    /// Globs for the checkouts of other suites in the folder.
    excluded: Vec<String>,
}

impl TestFolder {
    /// Looks for such files in a project, outside these checkouts.
    pub fn find(root: &Path, checkouts: &[&PathBuf]) -> Option<Self> {
        let is_own = |entry: &DirEntry| checkouts.iter().all(|dir| entry.path() != root.join(dir));
        let mut kinds: BTreeMap<_, Vec<PathBuf>> = BTreeMap::new();
        for name in ["test", "tests"] {
            for entry in WalkDir::new(root.join(name))
                .into_iter()
                .filter_entry(is_own)
                .flatten()
            {
                if let Some(extension) = entry.path().extension().and_then(|text| text.to_str())
                    && extension.chars().all(char::is_alphanumeric)
                    && !NOT_TESTS.contains(&extension)
                    && entry.path().is_file()
                {
                    let extension = match extension {
                        "js" | "cjs" | "mjs" => JAVASCRIPT,
                        other => other,
                    };
                    kinds
                        .entry((name, extension.to_owned()))
                        .or_default()
                        .push(entry.into_path());
                }
            }
        }
        let ((name, extension), files) = kinds.into_iter().max_by_key(|(_, files)| files.len())?;
        let inner = checkouts
            .iter()
            .filter_map(|dir| dir.strip_prefix(name).ok());
        let glob = |dir: &Path| {
            format!(
                "{}/**",
                OperatingSystem::HOST.with_slashes(&dir.to_string_lossy())
            )
        };
        Some(Self {
            excluded: inner.map(glob).collect(),
            name,
            extension,
            files,
        })
    }

    /// Whether a JavaScript engine can run the files.
    pub fn is_javascript(&self) -> bool {
        self.extension == JAVASCRIPT
    }

    /// Writes a suite that runs the files on the engine that `runner.toml` names.
    pub fn write_suite(&self) -> Result<(), CommandError> {
        let path = format!("{}/suite.toml", self.name);
        let suite = self.suite("{shell}");
        create(path.as_ref(), &suite)?;
        self.print(&format!("Wrote {path}"), &suite)
    }

    /// Prints a suite that runs the files on their usual interpreter, which is only a guess.
    pub fn print_suite(&self) -> Result<(), CommandError> {
        let mut interpreters = INTERPRETERS.into_iter();
        let usual = interpreters.find(|(extension, _)| *extension == self.extension);
        let program = usual.map_or("YOUR-PROGRAM", |(_, program)| program);
        let heading = format!(
            "To run the files in {0}, save this as {0}/suite.toml",
            self.name
        );
        self.print(&heading, &self.suite(program))
    }

    fn print(&self, heading: &str, suite: &str) -> Result<(), CommandError> {
        let indented = String::from_iter(suite.lines().map(|line| format!("  {line}\n")));
        let total = self.files.len();
        let golden = match self.golden_files() {
            (_, 0) => String::new(),
            (_, count) if count == total => String::new(),
            (end, count) if 2 * count > total => format!(
                "{} of {total} tests have no .{end} file, so they cannot be compared. They fail until\n\
                 'runner --update' has written one.\n",
                total - count
            ),
            (end, count) => format!(
                "Only {count} of {total} tests have a .{end} file, so these won't be compared. To compare\n\
                 them, add an [[override]] with judge.expected = \"{{dir}}/{{name}}.{end}\".\n"
            ),
        };
        Ok(print(&format!(
            "\n{heading}:\n\n{indented}\n{golden}\
             Only the files that match are run; 'runner --list' shows them.\n\
             Each file must exit with an error when it fails. Files for pytest, mocha and the\n\
             like need that framework's command, or they may pass without testing anything.\n"
        ))?)
    }

    /// Returns the text of a `suite.toml` that runs the files on `program`.
    fn suite(&self, program: &str) -> String {
        let extension = &self.extension;
        let (files, option) =
            if extension == "py" && self.files.iter().any(|file| only_defines_tests(file)) {
                ("{test*,*_test}", " -m pytest")
            } else {
                ("*", "")
            };
        let mut text = format!(
            "files = \"**/{files}.{extension}\"\ncommand = \"{program}{option} {{flags}} {{file}}\"\n"
        );
        if !self.excluded.is_empty() {
            text += &format!("exclude = {}\n", toml::Value::from(self.excluded.clone()));
        }
        // With `judge.expected`, a test without such a file fails. Without it, wrong output passes.
        let (end, count) = self.golden_files();
        if 2 * count > self.files.len() {
            text += &format!("judge.expected = \"{{dir}}/{{name}}.{end}\"\n");
        }
        text
    }

    /// Returns the most common extension of expected output, and how many tests have such a file.
    fn golden_files(&self) -> (&'static str, usize) {
        let count = |end| {
            let files = self.files.iter();
            files
                .filter(|file| file.with_extension(end).is_file())
                .count()
        };
        let counts = GOLDEN_EXTENSIONS.map(|end| (end, count(end)));
        counts
            .into_iter()
            .max_by_key(|(_, count)| *count)
            .unwrap_or_default()
    }
}

/// Whether a Python file would pass without running its tests.
fn only_defines_tests(file: &Path) -> bool {
    let source = std::fs::read_to_string(file).unwrap_or_default();
    source.contains("def test") && !source.contains("__main__")
}
