//! Words and constants of status files, from `local/statusfile.py`.

use std::path::Path;

use flotilla_os::ReadRoot;
use serde::Deserialize;

use super::source::{between, tokens};
use crate::syntax::python::token::Token;
use crate::syntax::python::{Module, ModuleValue};

/// The file that lists them.
pub const FILE: &str = "tools/testrunner/local/statusfile.py";

/// The words and constants of a tree's status files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct StatusWords {
    /// The outcomes and modifiers, `ALWAYS` among them.
    pub keywords: Vec<String>,
    /// The constants of conditions that are not variants: architectures, systems, modes.
    pub constants: Vec<String>,
}

/// Returns the words of a tree. `None` if its runner does not list both in the form of V8 6.6 to 13.8.
pub fn status_words(root: &ReadRoot) -> Option<StatusWords> {
    read(&root.text(FILE)?)
}

/// Reads `for key in [NAME, ...]:`, whose names the module assigns, and `for var in ["CONSTANT", ...]:`.
fn read(source: &str) -> Option<StatusWords> {
    let module = Module::read(Path::new(FILE), source).ok()?;
    let tokens = tokens(source);
    let each = |variable| between(&tokens, &format!("for {variable} in ["));
    let words = |list: &[Token<'_>]| {
        let items = list.iter().filter(|token| **token != Token::Op(","));
        let word = |item: &Token<'_>| match item {
            Token::Str(text) => Some(text.clone()),
            Token::Name(name) => match module.get(name) {
                Ok(Some(ModuleValue::Str(text))) => Some(text.clone()),
                _ => None,
            },
            _ => None,
        };
        items.map(word).collect::<Option<_>>()
    };
    Some(StatusWords {
        keywords: words(each("key")?)?,
        constants: words(each("var")?)?,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn words_and_constants_are_read_from_their_loops() {
        let source = "GOOD = \"GOOD\"\nBAD = 'BAD'\nALWAYS = 'ALWAYS'\nKEYWORDS = {}\nfor key in [\n    GOOD, BAD,\n    \
            ALWAYS\n]:\n  KEYWORDS[key] = key\nfor var in [\"debug\", \"x64\",]:\n  V[var] = var\n\
            for var in ALL_VARIANTS:\n  V[var] = var\n";
        let found = read(source).unwrap();
        assert_eq!(found.keywords, ["GOOD", "BAD", "ALWAYS"]);
        assert_eq!(found.constants, ["debug", "x64"]);
    }

    #[test]
    fn what_cannot_be_read_whole_is_not_read() {
        assert_eq!(
            read("for key in [A]: pass\nfor var in ['a']: pass\n"),
            None,
            "A has no value"
        );
        assert_eq!(
            read("A = 'A'\nfor key in [A]: pass\n"),
            None,
            "no constants"
        );
        assert_eq!(
            read("A = 'A'\nfor key in [A] + x: pass\nfor var in [f()]: pass\n"),
            None
        );
        assert_eq!(read("'"), None);
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_not(text in "(for|key|var| |in|\\[|\\]|:|'a'|A|=|,|\\n|.)*") {
            let _ = read(&text);
        }
    }
}
