//! The data in a suite's `testcfg.py`.

use std::path::Path;

use flotilla_os::ReadRoot;

use super::{after, between};
use crate::syntax::python::token::{PythonToken, bare_tokens};
use crate::syntax::python::{PythonLiteral, PythonModule};

const FILE: &str = "testcfg.py";

/// The data that could be read from a suite's `testcfg.py`. A field is `None` if the file does not
/// define it as a literal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestcfgData {
    /// Names of files that are not tests, at any depth (`excluded_files`).
    pub excluded_files: Option<Vec<String>>,
    /// Names of directories that are not walked, at any depth (`excluded_dirs`).
    pub excluded_dirs: Option<Vec<String>>,
    /// The directories of a fuzzer's data (SUB_TESTS).
    pub sub_tests: Option<Vec<String>>,
    /// The variants that tests run in besides `default` (ADDITIONAL_VARIANTS).
    pub additional_variants: Option<Vec<String>>,
    /// The flags of tests that belong to no proposal (`default_flags`).
    pub default_flags: Option<Vec<String>>,
}

impl TestcfgData {
    /// Reads the `testcfg.py` of the suite in `dir`. Also returns messages about anything
    /// unsupported, with paths relative to `root`.
    pub fn read(dir: &Path, root: &ReadRoot) -> (Self, Vec<String>) {
        let file = dir.join(FILE);
        let shown = file.trim_prefix(root);
        root.text(&file)
            .map(|source| Self::parse(&source, shown))
            .unwrap_or_default()
    }

    fn parse(source: &str, file: &Path) -> (Self, Vec<String>) {
        let module = match PythonModule::read(file, source) {
            Ok(module) => module,
            Err(problem) => return (Self::default(), vec![format!("{problem}; ignored")]),
        };
        let tokens = bare_tokens(source);
        let mut problems = Vec::new();
        let mut table = |name| match module.get(name) {
            Ok(None) => None,
            Ok(Some(value)) => {
                let strings = value.strings();
                if strings.is_none() {
                    problems.push(format!(
                        "{}: {name} is not a list of strings; ignored",
                        file.display()
                    ));
                }
                strings
            }
            Err(problem) => {
                problems.push(format!("{problem}; ignored"));
                None
            }
        };
        let sub_tests = table("SUB_TESTS").or_else(|| sub_tests_of_class(&tokens));
        let additional_variants = table("ADDITIONAL_VARIANTS");
        let default_flags = table("default_flags");
        if sub_tests.is_none() && after(&tokens, "SUB_TESTS =").is_some() {
            problems.push(format!(
                "{}: cannot read SUB_TESTS; only the built-in list of fuzzers is used",
                file.display()
            ));
        }
        let mut excluded = |name| {
            let found = returned(&tokens, name, &module);
            if found.is_none() && after(&tokens, &format!("def {name}")).is_some() {
                problems.push(format!(
                    "{}: the result of {name} is not understood; ignored",
                    file.display()
                ));
            }
            found
        };
        let excluded_files = excluded("excluded_files");
        let excluded_dirs = excluded("excluded_dirs");
        (
            Self {
                excluded_files,
                excluded_dirs,
                sub_tests,
                additional_variants,
                default_flags,
            },
            problems,
        )
    }
}

/// Reads `SUB_TESTS = ('a', 'b')` from the suite's class, where older versions of V8 define it.
fn sub_tests_of_class(tokens: &[PythonToken<'_>]) -> Option<Vec<String>> {
    const OPENING: &str = "SUB_TESTS = (";
    let elements = between(tokens, OPENING)?;
    let rest = after(tokens, OPENING)?.get(elements.len() + 1..)?;
    if !is_end_of_statements(rest) {
        return None;
    }
    let mut names = Vec::new();
    for token in elements {
        match token {
            PythonToken::Str(name) => names.push(name.clone()),
            PythonToken::Op(",") => {}
            _ => return None,
        }
    }
    Some(names)
}

/// Reads `def NAME(self): return {"a", B}` or `return set(B)`, where the module assigns B.
fn returned(tokens: &[PythonToken<'_>], name: &str, module: &PythonModule) -> Option<Vec<String>> {
    let body = after(tokens, &format!("def {name}(self):"))?;
    let opening = ["return {", "return set("]
        .into_iter()
        .find(|opening| body.starts_with(&bare_tokens(opening)))?;
    let elements = between(body, opening)?;
    // The directories that test262 excludes in builds without internationalization are already in
    // the suite's rules, so there is nothing to add.
    let rest = body
        .get(bare_tokens(opening).len() + elements.len() + 1..)
        .unwrap_or_default();
    if rest.starts_with(&bare_tokens("if self.test_config.noi18n else set()")) {
        return Some(Vec::new());
    }
    if !is_end_of_statements(rest) {
        return None;
    }
    let mut found = Vec::new();
    for token in elements {
        match token {
            PythonToken::Str(text) => found.push(text.clone()),
            PythonToken::Op("," | "[" | "]") => {}
            PythonToken::Name(name) => match module.get(name).ok()?? {
                PythonLiteral::Str(text) => found.push(text.clone()),
                list => found.extend(list.strings()?),
            },
            _ => return None,
        }
    }
    Some(found)
}

/// Whether `rest`, the tokens after a literal, is empty or starts the next definition. Anything
/// else, such as a condition or an operator, could change the value.
fn is_end_of_statements(rest: &[PythonToken<'_>]) -> bool {
    match rest.first() {
        None | Some(PythonToken::Op("@")) => true,
        Some(PythonToken::Name(word)) => matches!(*word, "def" | "class"),
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn strings(texts: &[&str]) -> Option<Vec<String>> {
        Some(texts.iter().map(|text| (*text).into()).collect())
    }

    #[test]
    fn what_is_left_out_is_read_with_its_names() {
        let source = "A = 'a.js'\nMORE = ['x', 'y']\nclass L(B):\n  @property\n  def excluded_files(self):\n    \
            return {A, \"b.js\",}\n\n  @property\n  def excluded_dirs(self):\n    return set(MORE)\n\nclass S: pass\n";
        let config = TestcfgData::parse(source, Path::new(FILE)).0;
        assert_eq!(config.excluded_files, strings(&["a.js", "b.js"]));
        assert_eq!(config.excluded_dirs, strings(&["x", "y"]));
    }

    #[test]
    fn what_depends_on_something_is_not_read() {
        let of = |body: &str| {
            let text = format!("class L:\n  def excluded_dirs(self):\n    {body}\n");
            TestcfgData::parse(&text, Path::new(FILE)).0.excluded_dirs
        };
        assert_eq!(of("return {'a'} if self.x else set()"), None);
        assert_eq!(of("return {B}"), None);
        assert_eq!(of("return self.dirs"), None);
        assert_eq!(of("return {f(1)}"), None);
        assert_eq!(of("return set()"), strings(&[]));
        assert_eq!(
            of("return {'intl402'} if self.test_config.noi18n else set()"),
            strings(&[])
        );
    }

    /// Regression: the fuzzers that V8 5.5 to 6.3 added were silently left out.
    #[test]
    fn the_fuzzers_are_read_from_the_class_of_an_old_suite() {
        let source = "class FuzzerTestSuite(testsuite.TestSuite):\n  SUB_TESTS = ( 'json',\n          'wasm_call', )\n";
        let config = TestcfgData::parse(source, Path::new(FILE)).0;
        assert_eq!(config.sub_tests, strings(&["json", "wasm_call"]));
    }

    #[test]
    fn tables_of_suites_are_read() {
        let source = "SUB_TESTS = ['json', 'wasm/async']\nADDITIONAL_VARIANTS = set([\n  'a',\n])\ndefault_flags = ['--x']\n";
        let config = TestcfgData::parse(source, Path::new(FILE)).0;
        assert_eq!(config.sub_tests, strings(&["json", "wasm/async"]));
        assert_eq!(config.additional_variants, strings(&["a"]));
        assert_eq!(config.default_flags, strings(&["--x"]));
        let (config, problems) =
            TestcfgData::parse("SUB_TESTS = f()\n", Path::new("test/fuzzer/testcfg.py"));
        assert_eq!(config.sub_tests, None);
        assert!(
            problems[0].starts_with("test/fuzzer/testcfg.py:1:13: calls are not supported"),
            "{problems:?}"
        );
        assert_eq!(
            TestcfgData::parse("'", Path::new(FILE)).0,
            TestcfgData::default()
        );
    }

    const WORDS: [&str; 14] = [
        "def",
        "excluded_files",
        "(self)",
        ":",
        "return",
        "{",
        "}",
        "set",
        "(",
        ")",
        "'a'",
        "B",
        ",",
        "\n",
    ];

    proptest! {
        #[test]
        fn any_text_is_read_or_not(words in prop::collection::vec(prop::sample::select(WORDS.as_slice()), 0..30)) {
            let _ = TestcfgData::parse(&words.join(" "), Path::new(FILE));
        }
    }
}
