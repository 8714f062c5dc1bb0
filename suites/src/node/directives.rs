//! What the source of a test asks for (Node 24 `test/testpy/__init__.py`). Only the first line of each kind counts, it may
//! be anywhere, and its words have no quoting.

/// The directives of one test.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct NodeDirectives {
    /// The words of `// Flags:`.
    pub flags: Vec<String>,
    /// The words of `// Env:`.
    pub env: Vec<String>,
    /// The bytes of `// RLIMIT_AS:`.
    pub address_space: Option<u64>,
    /// Whether the source has `node:test` in quotes.
    pub uses_node_test: bool,
    /// Whether it imports or requires that module.
    pub imports_node_test: bool,
}

impl NodeDirectives {
    /// Reads a source.
    pub fn read(source: &str) -> Self {
        let words = |name| {
            values(source, name)
                .next()
                .unwrap_or_default()
                .split_whitespace()
                .map(String::from)
                .collect()
        };
        let number = |value: &str| {
            value
                .trim_start()
                .split(|c: char| !c.is_ascii_digit())
                .next()?
                .parse()
                .ok()
        };
        let mentions = || {
            ["'node:test'", "\"node:test\"", "`node:test`"]
                .into_iter()
                .flat_map(|it| source.match_indices(it))
        };
        let imports = |(at, _)| {
            let before = source[..at].trim_end().trim_end_matches('(');
            ["require", "import", "from"]
                .iter()
                .any(|word| before.ends_with(word))
        };
        Self {
            flags: words("Flags:"),
            env: words("Env:"),
            address_space: values(source, "RLIMIT_AS:").find_map(number),
            uses_node_test: mentions().next().is_some(),
            imports_node_test: mentions().any(imports),
        }
    }
}

/// Returns the rest of the line for each match of `//\s+NAME`.
fn values<'a>(source: &'a str, name: &'static str) -> impl Iterator<Item = &'a str> {
    memchr::memmem::find_iter(source.as_bytes(), name).filter_map(move |at| {
        let before = source.get(..at)?;
        let rest = source.get(at + name.len()..)?;
        let is_directive =
            before.ends_with(char::is_whitespace) && before.trim_end().ends_with("//");
        if is_directive {
            rest.split(['\n', '\r']).next()
        } else {
            None
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_directive_counts_and_quotes_mean_nothing() {
        let source = "//Flags: --no\n/* Flags: --no */\nx; //  Flags: --title='a b'\r\n// Flags: --later\n// Env: A=1\n\
                      // RLIMIT_AS: many\n// RLIMIT_AS: 42 bytes\nrequire('node:test/reporters')";
        let read = NodeDirectives::read(source);
        assert_eq!(
            (read.flags.join("|"), read.env.join("|")),
            ("--title='a|b'".into(), "A=1".into())
        );
        assert_eq!((read.address_space, read.uses_node_test), (Some(42), false));
        assert!(NodeDirectives::read("import `node:test`").imports_node_test);
        let mentioned = NodeDirectives::read("isBuiltin('node:test')");
        assert!(mentioned.uses_node_test && !mentioned.imports_node_test);
    }
}
