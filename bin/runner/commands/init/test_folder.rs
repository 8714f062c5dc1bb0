//! Suggests a `suite.toml` for a plain folder of tests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use walkdir::WalkDir;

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

/// The files of the most common kind in `test` or `tests`.
#[derive(Debug)]
pub struct TestFolder {
    name: &'static str,
    extension: String,
    files: Vec<PathBuf>,
}

impl TestFolder {
    /// Looks for such files in a project.
    pub fn find(root: &Path) -> Option<Self> {
        let mut kinds: BTreeMap<_, Vec<PathBuf>> = BTreeMap::new();
        for name in ["test", "tests"] {
            for entry in WalkDir::new(root.join(name)).into_iter().flatten() {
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
        Some(Self {
            name,
            extension,
            files,
        })
    }

    /// Whether a JavaScript engine can run the files.
    pub fn is_javascript(&self) -> bool {
        self.extension == JAVASCRIPT
    }

    /// Returns the suggestion. `has_shell` is whether `runner.toml` names the program for the files.
    pub fn suggestion(&self, has_shell: bool) -> String {
        let Self {
            name, extension, ..
        } = self;
        let program = match INTERPRETERS.iter().find(|(known, _)| known == extension) {
            _ if has_shell => "{shell}",
            Some((_, program)) => program,
            None => "YOUR-PROGRAM",
        };
        let (files, option) =
            if extension == "py" && self.files.iter().any(|file| only_defines_tests(file)) {
                ("{test*,*_test}", " -m pytest")
            } else {
                ("*", "")
            };
        // If tests have expected-output files, suggest `judge.expected`. Without it, a test with wrong
        // output would pass.
        let has_output = |end: &&str| {
            self.files
                .iter()
                .any(|file| file.with_extension(end).is_file())
        };
        let judge = ["out", "expected", "expect", "golden", "stdout"]
            .into_iter()
            .find(has_output)
            .map_or(String::new(), |end| {
                format!("  judge.expected = \"{{dir}}/{{name}}.{end}\"\n")
            });
        format!(
            "\nTo run the files in {name}, save this as {name}/suite.toml:\n\n  \
             files = \"**/{files}.{extension}\"\n  command = \"{program}{option} {{flags}} {{file}}\"\n{judge}\n\
             Only the files that match are run; 'runner --list' shows them.\n\
             Each file must exit with an error when it fails. Files for pytest, mocha and the\n\
             like need that framework's command, or they may pass without testing anything.\n"
        )
    }
}

/// Whether a Python file would pass without running its tests.
fn only_defines_tests(file: &Path) -> bool {
    let source = std::fs::read_to_string(file).unwrap_or_default();
    source.contains("def test") && !source.contains("__main__")
}
