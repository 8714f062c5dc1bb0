//! A test's frontmatter: YAML between `/*---` and `---*/`.

use flotilla_messages::{ErrorPhase, ExpectedError};

use crate::syntax::frontmatter;
use crate::syntax::frontmatter::{
    FrontmatterError, FrontmatterErrorKind, FrontmatterFields, ParserQuirks,
};

/// The frontmatter of a test, with `negative` as the type that the judge uses.
pub type Frontmatter = FrontmatterFields<ExpectedError>;

impl Frontmatter {
    /// Parses the frontmatter in a test's source. Returns empty fields if there is none.
    ///
    /// # Errors
    /// [`FrontmatterError`]: the frontmatter is unterminated or not YAML, or one of the keys in
    /// [`FrontmatterFields`] has a value of the wrong type.
    pub fn read(source: &[u8]) -> Result<Self, FrontmatterError> {
        let FrontmatterFields {
            flags,
            features,
            includes,
            negative,
            esid,
            es5id,
            es6id,
        } = frontmatter::read(source, ParserQuirks::NONE)?;
        let negative = negative.map(with_phase).transpose()?;
        Ok(Self {
            flags,
            features,
            includes,
            negative,
            esid,
            es5id,
            es6id,
        })
    }

    /// Returns the type of the runtime error that the test expects, if any.
    pub fn runtime_error(&self) -> Option<&str> {
        let negative = self.negative.as_ref()?;
        (negative.phase == ErrorPhase::Runtime).then_some(&negative.kind)
    }

    /// Whether the test expects an error while it is parsed, so that none of it runs.
    pub fn must_not_parse(&self) -> bool {
        (self.negative.as_ref()).is_some_and(|negative| negative.phase == ErrorPhase::Parse)
    }

    /// Whether an end mark is needed to show that the test ran to completion. A negative test ends
    /// with its error, an asynchronous test prints a completion message, and nothing may be added
    /// to a raw test.
    pub fn needs_end_mark(&self) -> bool {
        self.negative.is_none() && !self.has_flag("async") && !self.has_flag("raw")
    }
}

/// Converts `negative` to the judge's type, which requires a type and a known phase.
fn with_phase(negative: frontmatter::RawNegative) -> Result<ExpectedError, FrontmatterError> {
    let lacks = |key| FrontmatterErrorKind::NegativeWithoutKey(key).at(negative.line);
    let phase = negative.phase.ok_or_else(|| lacks("phase"))?;
    let kind = negative.kind.ok_or_else(|| lacks("type"))?;
    let Some(phase) = ErrorPhase::named(&phase) else {
        return Err(FrontmatterErrorKind::UnknownPhase(phase).at(negative.line));
    };
    Ok(ExpectedError { phase, kind })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(yaml: &str) -> Frontmatter {
        Frontmatter::read(format!("// Copyright\n/*---\n{yaml}\n---*/\ncode();").as_bytes())
            .unwrap()
    }

    fn refused(yaml: &str) -> (usize, String) {
        let error = Frontmatter::read(format!("// Copyright\n/*---\n{yaml}\n---*/\n").as_bytes())
            .unwrap_err();
        (error.line, error.to_string())
    }

    #[test]
    fn lists_of_either_kind_and_texts_are_read() {
        let found = read(
            "esid: sec-x\nes5id: 15.4_A1\ndescription: >\n    A text: with a colon\n\n    and more\ninfo: |\n  flags: [no]\n  \
             - x\nincludes: [a.js, 'b.js',\n  c.js]\nflags: [onlyStrict,module]\nfeatures:\n  - Symbol.iterator # why\n  - class\n\
             negative:\n  phase: parse\n  type: SyntaxError\nlocale: [en]\nauthor: me",
        );
        assert_eq!(found.includes, ["a.js", "b.js", "c.js"]);
        assert_eq!(found.flags, ["onlyStrict", "module"]);
        assert_eq!(found.features, ["Symbol.iterator", "class"]);
        assert_eq!(
            found.negative,
            Some(ExpectedError {
                phase: ErrorPhase::Parse,
                kind: "SyntaxError".into()
            })
        );
        assert_eq!(
            (found.esid.as_deref(), found.es5id.as_deref()),
            (Some("sec-x"), Some("15.4_A1"))
        );
    }

    /// V8's reader counts everything after a block that begins with a blank line as part of the
    /// block.
    #[test]
    fn a_block_ends_where_yaml_says() {
        assert!(read("info: |\n\n  text\nflags: [raw]").has_flag("raw"));
        assert!(read("features:\n- a\nflags: [raw]").has_flag("raw"));
        assert!(read("info: >\n  flags: [raw]").flags.is_empty());
    }

    #[test]
    fn nothing_is_no_error() {
        assert_eq!(
            Frontmatter::read(b"code();").unwrap(),
            Frontmatter::default()
        );
        assert_eq!(read(""), Frontmatter::default());
        assert_eq!(
            read("flags:\nfeatures: []\nnegative:"),
            Frontmatter::default()
        );
        assert_eq!(read("flags: [generated, ]").flags, ["generated"]);
    }

    #[test]
    fn lines_may_end_in_any_way() {
        let yaml = "/*---\ninfo: |\n  text\nflags: [raw]\nnegative:\n  type: Test262Error\n  phase: runtime\n---*/";
        for end in ["\n", "\r\n", "\r"] {
            let found = Frontmatter::read(yaml.replace('\n', end).as_bytes()).unwrap();
            assert!(found.has_flag("raw") && found.negative.is_some(), "{end:?}");
        }
    }

    #[test]
    fn what_makes_no_sense_is_refused_with_its_line() {
        assert_eq!(
            refused("flags: raw"),
            (3, "the frontmatter's 'flags' is not a list".into())
        );
        assert_eq!(
            refused("esid: x\nfeatures: {a: b}"),
            (4, "the frontmatter's 'features' is not a list".into())
        );
        assert_eq!(
            refused("flags: [[raw]]"),
            (
                3,
                "the frontmatter's 'flags' has an item that is not a string".into()
            )
        );
        assert_eq!(
            refused("negative: SyntaxError"),
            (3, "the frontmatter's 'negative' is not a mapping".into())
        );
        assert_eq!(
            refused("negative:\n  type: X").1,
            "the frontmatter's 'negative' lacks the key 'phase'"
        );
        assert!(
            refused("negative:\n  phase: late\n  type: X")
                .1
                .contains("unknown phase 'late'")
        );
        assert_eq!(
            refused("just text").1,
            "the frontmatter is invalid: expected keys with values"
        );
        assert_eq!(
            refused("- a").1,
            "the frontmatter is invalid: expected keys with values"
        );
        assert_eq!(refused("esid: x\nflags: [a\nfeatures: [b]").0, 5);
        assert!(
            refused(&format!("info: {}", "[".repeat(50)))
                .1
                .contains("nested more than")
        );
        let endless = Frontmatter::read(b"\n/*---\nflags: [x]").unwrap_err();
        assert_eq!(endless, FrontmatterErrorKind::Unterminated.at(2));
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(yaml in "[a-z:\\[\\]{},&*>|?!%@#\t \n'\"-]{0,120}") {
            let _ = Frontmatter::read(format!("/*---{yaml}---*/").as_bytes());
        }

        #[test]
        fn any_bytes_are_read_or_refused(source in any::<Vec<u8>>()) {
            let _ = Frontmatter::read(&source);
        }

        /// Lists of plain words are read as written, whatever surrounds them.
        #[test]
        fn words_come_back(flags in prop::collection::vec("[a-zA-Z][a-zA-Z0-9.-]{1,12}", 0..5), flow in any::<bool>()) {
            prop_assume!(!flags.iter().any(|flag| flag == "null"));
            let list = if flow {
                format!("[{}]", flags.join(", "))
            } else {
                flags.iter().map(|flag| format!("\n  - {flag}")).collect()
            };
            let found = read(&format!("description: x\nflags: {list}\nesid: y"));
            prop_assert_eq!(found.flags, flags);
            prop_assert_eq!(found.esid.as_deref(), Some("y"));
        }
    }
}
