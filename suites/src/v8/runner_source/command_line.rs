//! The order in which a tree's runner puts a command line together.

use flotilla_os::ReadRoot;

use super::source::function;
use crate::syntax::python::token::Token;
use crate::v8::dialect::Part;

/// The file that has the order.
pub const FILE: &str = "tools/testrunner/objects/testcase.py";

/// Returns the order of a command line's parts, if the tree has a runner that can be read.
pub fn order(root: &ReadRoot) -> Option<Vec<Part>> {
    let text = root.text(FILE)?;
    // In V8 13, the flags have a method of their own. The method of the parameters calls it after the files.
    parts(&text, "_get_cmd_params").or_else(|| {
        let mut parts = parts(&text, "get_flags")?;
        parts.retain(|part| *part != Part::Files);
        parts.insert(0, Part::Files);
        Some(parts)
    })
}

/// Returns the parts that a method concatenates.
fn parts(text: &str, method: &str) -> Option<Vec<Part>> {
    let body = function(text, method)?;
    let mut parts = Vec::new();
    for token in body {
        let Token::Name(name) = token else { continue };
        parts.push(match name.strip_prefix("_get_") {
            None => continue,
            Some("files_params") => Part::Files,
            Some("random_seed_flags") => Part::Seed,
            Some("mode_flags") => Part::Mode,
            Some("extra_flags") => Part::Extra,
            Some("variant_flags") => Part::Variant,
            Some("source_flags") => Part::Source,
            Some("suite_flags") => Part::Suite,
            Some("statusfile_flags") => Part::Status,
            // If a part is unknown, so is the order.
            Some(_) => return None,
        });
    }
    // Until V8 6.6 the seed was one of the shell's own flags.
    if !parts.contains(&Part::Seed) {
        parts.insert(0, Part::Seed);
    }
    let once = (1..parts.len()).all(|at| !parts[..at].contains(&parts[at]));
    (parts.len() > 6 && once).then_some(parts)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Option<Vec<Part>> {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("tools/testrunner/objects")).unwrap();
        std::fs::write(root.path().join(FILE), text).unwrap();
        order(&root.path().into())
    }

    #[test]
    fn the_order_of_a_command_line_is_read_from_the_runner() {
        let body = |parts: &[&str]| {
            let calls: Vec<String> = parts
                .iter()
                .map(|part| format!("self._get_{part}()"))
                .collect();
            format!(
                "class TestCase:\n  def get_command(self):\n    self._get_cmd_env()\n  def _get_cmd_params(self):\n    \
                \"\"\"text\"\"\"\n    return (\n        {}\n    )\n  def _get_other(self):\n    pass\n",
                calls.join(" +\n        ")
            )
        };
        let six = [
            "files_params",
            "extra_flags",
            "variant_flags",
            "statusfile_flags",
            "mode_flags",
            "source_flags",
        ];
        let found = read(&body(&six)).unwrap();
        assert_eq!(
            found,
            [
                Part::Seed,
                Part::Files,
                Part::Extra,
                Part::Variant,
                Part::Status,
                Part::Mode,
                Part::Source
            ]
        );
        assert_eq!(read(&body(&six[..3])), None);
        let unknown: Vec<&str> = six.into_iter().chain(["new_flags"]).collect();
        assert_eq!(
            read(&body(&unknown)),
            None,
            "a part that nothing is known of"
        );
        assert_eq!(read("x = 1\n"), None);
        assert_eq!(read("x = '"), None);
    }

    #[test]
    fn flags_from_a_separate_method_follow_the_files() {
        let parts = [
            "random_seed",
            "mode",
            "extra",
            "variant",
            "source",
            "suite",
            "statusfile",
        ];
        let calls: Vec<String> = parts
            .iter()
            .map(|part| format!("self._get_{part}_flags()"))
            .collect();
        let found = read(&format!(
            "class T:\n  def _get_cmd_params(self):\n    return (self._get_files_params() + self.get_flags())\n  \
            def get_flags(self):\n    return ({})\n",
            calls.join(" + ")
        ));
        let expected = [
            Part::Files,
            Part::Seed,
            Part::Mode,
            Part::Extra,
            Part::Variant,
            Part::Source,
            Part::Suite,
            Part::Status,
        ];
        assert_eq!(found.as_deref(), Some(expected.as_slice()));
    }

    const WORDS: [&str; 9] = [
        "def",
        "_get_cmd_params",
        "get_flags",
        "_get_files_params",
        "_get_new_flags",
        "(",
        ")",
        "\n",
        "'",
    ];

    proptest! {
        #[test]
        fn any_text_is_read_or_not(words in prop::collection::vec(prop::sample::select(WORDS.as_slice()), 0..40)) {
            let text = words.join(" ");
            for method in ["_get_cmd_params", "get_flags"] {
                if let Some(parts) = parts(&text, method) {
                    prop_assert!(parts.contains(&Part::Seed) && parts.len() > 6);
                }
            }
        }
    }
}
