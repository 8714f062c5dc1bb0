//! Tells subcommands from suites. Only the first word can be a subcommand, and only if the tree has no suite of that
//! name. Nothing of the tree is opened for this.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use flotilla_messages::nearest::{hint, nearest};
use flotilla_suites::{find_root, has_suite};

/// All subcommands.
pub const NAMES: [&str; 11] = [
    "why",
    "runs",
    "history",
    "diff",
    "peers",
    "verify",
    "worker",
    "shell",
    "completions",
    "man",
    "help",
];
/// The first word that makes the next one a subcommand, whatever suites there are.
const OPTION: &str = "--subcommand";

/// Why it is not clear what a command line asks for.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubcommandError {
    /// The word is both a subcommand and a suite.
    #[error(
        "'{name}' is both a subcommand and a suite ({})\n    the suite:      runner -- {name}, or runner \
         {name}/\n    \
         the subcommand: runner --subcommand {name}",
        suite.display()
    )]
    Ambiguous {
        /// The word.
        name: &'static str,
        /// The suite's directory.
        suite: PathBuf,
    },
    /// There is no such subcommand.
    #[error("unknown subcommand '{name}'{}\n    subcommands: {}", hint(nearest(name, NAMES)), NAMES.join(" "))]
    Unknown {
        /// The word.
        name: String,
    },
}

/// Returns the words of a subcommand, beginning with its name; `None` if the command line runs tests. `here` is the
/// current directory.
///
/// # Errors
/// [`SubcommandError`] if the word may also mean a suite, or `--subcommand` names none.
pub fn find(words: &[OsString], here: &Path) -> Result<Option<Vec<OsString>>, SubcommandError> {
    let Some((first, rest)) = words.split_first() else {
        return Ok(None);
    };
    let named = match first.to_str() {
        Some(OPTION) => Some((
            rest.first().cloned().unwrap_or_default(),
            rest.get(1..).unwrap_or_default(),
        )),
        Some(text) => text
            .strip_prefix(OPTION)
            .and_then(|rest| rest.strip_prefix('='))
            .map(|name| (name.into(), rest)),
        None => None,
    };
    if let Some((name, rest)) = named {
        if !NAMES.iter().any(|known| name == *known) {
            return Err(SubcommandError::Unknown {
                name: name.to_string_lossy().into_owned(),
            });
        }
        return Ok(Some([&[name], rest].concat()));
    }
    let Some(name) = NAMES.into_iter().find(|known| first == known) else {
        return Ok(None);
    };
    match suite(name, rest, here) {
        Some(suite) => Err(SubcommandError::Ambiguous { name, suite }),
        None => Ok(Some(words.to_vec())),
    }
}

/// Returns the directory of the suite with this name in the tree that the command line is about, if there is one.
fn suite(name: &str, words: &[OsString], here: &Path) -> Option<PathBuf> {
    let suites = match (value("--test-root", words), value("--root", words)) {
        (Some(suites), _) => here.join(suites),
        (None, Some(root)) => here.join(root).join("test"),
        // Most trees have no such directory. Looking for it costs less than looking for the root.
        (None, None) => {
            let has_directory = |dir: &Path| dir.join("test").join(name).is_dir();
            here.ancestors().find(|dir| has_directory(dir))?;
            find_root(here)?.join("test")
        }
    };
    has_suite(&suites, name).then(|| suites.join(name))
}

/// Returns the value of an option among these words, in either spelling.
fn value(option: &str, words: &[OsString]) -> Option<OsString> {
    let mut words = words.iter().take_while(|word| *word != "--");
    while let Some(word) = words.next() {
        let rest = word.as_encoded_bytes().strip_prefix(option.as_bytes());
        match rest {
            Some([]) => return words.next().cloned(),
            Some([b'=', value @ ..]) => return Some(OsStr::from_bytes(value).to_owned()),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn words(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    /// A suite called `shell`, `history` or `diff` could not be run, and nothing said why.
    #[test]
    fn a_word_that_may_mean_a_suite_is_no_subcommand() {
        let root = tempfile::tempdir().unwrap();
        let suite = root.path().join("test/diff");
        fs::create_dir_all(&suite).unwrap();
        let below = root.path().join("test/other");
        fs::create_dir_all(&below).unwrap();
        let found = |text: &str| find(&words(text), &below);
        assert_eq!(
            found("diff a b"),
            Ok(Some(words("diff a b"))),
            "the directory is no suite"
        );
        fs::write(suite.join("suite.toml"), "not even TOML").unwrap();
        let ambiguous = SubcommandError::Ambiguous {
            name: "diff",
            suite,
        };
        assert_eq!(found("diff a b"), Err(ambiguous));
        for (text, expected) in [
            ("--subcommand diff a", Some("diff a")),
            ("--subcommand=diff a", Some("diff a")),
            ("history slowest", Some("history slowest")),
            ("-- diff", None),
            ("diff/", None),
            ("mjsunit diff", None),
            ("", None),
        ] {
            assert_eq!(found(text), Ok(expected.map(words)), "{text}");
        }
        let elsewhere = |text: &str| find(&words(text), Path::new("/"));
        assert!(elsewhere("diff a b").is_ok_and(|found| found.is_some()));
        for option in ["--root ", "--root="] {
            assert!(
                elsewhere(&format!("diff a {option}{}", root.path().display())).is_err(),
                "{option}"
            );
        }
    }

    #[test]
    fn an_unknown_subcommand_is_refused_with_those_that_there_are() {
        for text in ["--subcommand dif", "--subcommand=dif"] {
            let error = find(&words(text), Path::new("/")).unwrap_err().to_string();
            assert!(
                error.contains("did you mean 'diff'?") && error.contains("history diff peers"),
                "{error}"
            );
        }
        assert!(find(&words("--subcommand"), Path::new("/")).is_err());
    }
}
