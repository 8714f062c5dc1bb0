//! JavaScriptCore's `JSTests/test262/config.yaml`: the tests that its runner skips, and the flags that features need.
//!
//! The rules are those of WebKit's `Tools/Scripts/test262/Runner.pm` (`shouldSkip`, `getFeatureFlags`), with the
//! `skip.conditions` of its successor (WebKit bug 314232).

use std::path::Path;

use flotilla_messages::System;

use super::entries::EntryFile;
use super::skips::{feature_entry, imported, part_entry, warn_of_unread};
use crate::syntax::python::Problem;
use crate::syntax::yaml::{self, Node, YamlError};

/// Reads the file.
///
/// # Errors
/// Invalid YAML, or a value of the wrong kind.
pub fn read(path: &Path, text: &str) -> Result<EntryFile, Problem> {
    let mut reader = Reader {
        file: imported(path),
        unread: Vec::new(),
    };
    let read = yaml::parse(text).and_then(|document| reader.document(&document));
    if let Err((line, message)) = read {
        let before = text.split_inclusive('\n').take(line.saturating_sub(1));
        return Err(Problem::new(before.map(str::len).sum(), message));
    }
    warn_of_unread(&mut reader.file, &reader.unread);
    Ok(reader.file)
}

struct Reader {
    file: EntryFile,
    /// The keys that have no effect here, with their lines.
    unread: Vec<(String, usize)>,
}

impl Reader {
    fn document(&mut self, document: &Node) -> Result<(), YamlError> {
        for (key, value) in document.pairs()? {
            match key.text()? {
                "flags" => self.flags(value)?,
                "skip" => self.skips(value)?,
                other => self.unread.push((other.to_owned(), key.line)),
            }
        }
        Ok(())
    }

    fn flags(&mut self, flags: &Node) -> Result<(), YamlError> {
        for (feature, option) in flags.pairs()? {
            let flag = format!("--{}=1", option.text()?);
            self.file
                .feature_flags
                .push((feature.text()?.to_owned(), flag));
        }
        Ok(())
    }

    /// Reads `skip`, or one of its conditions that holds.
    fn skips(&mut self, skips: &Node) -> Result<(), YamlError> {
        for (key, value) in skips.pairs()? {
            match key.text()? {
                "features" => {
                    for item in value.items()? {
                        let feature = item.text()?;
                        self.file
                            .features
                            .add(feature, feature_entry(feature, item.line));
                    }
                }
                "paths" | "files" => {
                    for item in value.items()? {
                        self.file.entries.push(part_entry(item.text()?, item.line));
                    }
                }
                "conditions" => {
                    for condition in value.items()? {
                        if self.holds(condition)? {
                            self.skips(condition)?;
                        }
                    }
                }
                "if" => {}
                other => self.unread.push((other.to_owned(), key.line)),
            }
        }
        Ok(())
    }

    /// Whether a condition is known to hold. Only the system is known here, and not its version, the kind of build or the
    /// sanitizer. The tests of such a condition run, because a skip could hide a failure.
    fn holds(&mut self, condition: &Node) -> Result<bool, YamlError> {
        let Some(clauses) = condition.get("if")? else {
            return Err((condition.line, "expected a condition with `if`".into()));
        };
        let mut unknown = Vec::new();
        for (key, value) in clauses.pairs()? {
            match key.text()? {
                "os" if names_this_system(value)? => {}
                "os" => return Ok(false),
                other => unknown.push((other.to_owned(), key.line)),
            }
        }
        let is_known = unknown.is_empty();
        self.unread.append(&mut unknown);
        Ok(is_known)
    }
}

/// Whether a name, or a list of names, has the system on which this program runs.
fn names_this_system(names: &Node) -> Result<bool, YamlError> {
    let own: &[&str] = match System::HOST {
        System::Linux => &["linux"],
        System::Windows => &["windows", "win"],
        _ => &["macos", "mac", "darwin"],
    };
    for name in names.items().unwrap_or(std::slice::from_ref(names)) {
        if own.contains(&name.text()?.to_lowercase().as_str()) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn flags_and_conditions_are_read_and_other_keys_are_named() {
        let text = "---\nflags:\n  Temporal: useTemporal\nskip:\n  features: [decorators] # why\n  files:\n  conditions:\n\
                    \x20 - if: {os: [Linux, macOS, Windows]}\n    paths: [test/a]\n\
                    \x20 - if: {os: Plan9, build: debug}\n    paths: [test/b]\n\
                    \x20 - if: {sanitizer: asan}\n    paths: [test/c]\nnews: 1\n";
        let file = read(Path::new("c.yaml"), text).unwrap();
        let flag = ("Temporal".to_owned(), "--useTemporal=1".to_owned());
        assert_eq!(file.feature_flags, [flag]);
        assert_eq!(file.features.entry_for("decorators").unwrap().line, 5);
        let entries: Vec<_> = file
            .entries
            .iter()
            .map(|entry| (entry.line, &*entry.text))
            .collect();
        assert_eq!(entries, [(9, "test/a*")]);
        assert_eq!(
            file.warnings,
            ["c.yaml:12: 'news', 'sanitizer' are not read"]
        );
    }

    #[test]
    fn a_value_of_the_wrong_kind_is_refused_at_its_line() {
        let problem = read(Path::new("c.yaml"), "skip:\n  paths: test/a\n").unwrap_err();
        assert_eq!((problem.at, &*problem.message), (6, "expected a list"));
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in "(skip|flags|conditions|if|os|paths|[:\\[\\]{}, \n-]){0,40}") {
            let _ = read(Path::new("c.yaml"), &text);
        }
    }
}
