//! Places in the output of a test whose file was put together. That file is gone when somebody reads the report, so the
//! output names the files that its lines come from.

use std::borrow::Cow;
use std::path::Path;

use flotilla_messages::{Captured, Output, Recipe};
use flotilla_os::ReadRoot;

use super::client_paths::ClientPaths;
use super::tree_file::read_tree_file;

/// Replaces places such as `COMPILED:12` in the output by the tree's own file and line. `compiled` is the path of the file
/// that was put together; if there is a `client`, the output has its paths already.
pub(super) fn name_origins(
    output: &mut Output,
    recipe: &Recipe,
    compiled: &Path,
    root: &ReadRoot,
    client: Option<&ClientPaths>,
) {
    let shown = |path: &Path| {
        let text = path.display().to_string();
        client.map_or_else(|| text.clone(), |client| client.rewrite_text(text.clone()))
    };
    let origin = |in_harness: bool, line: Option<usize>| {
        let (file, line) = match line {
            None => (recipe.test_file().filter(|_| !in_harness)?, String::new()),
            Some(line) => {
                let (file, line) =
                    recipe.origin(in_harness, line, root, |path| read_tree_file(root, path))?;
                (file, format!(":{line}"))
            }
        };
        Some(shown(&root.join(file)) + &line)
    };
    let name = shown(&compiled.with_extension(""));
    for stream in [&mut output.stdout, &mut output.stderr] {
        let (head, tail) = stream.parts();
        let [head, tail] = [head, tail].map(|part| renamed(part, name.as_bytes(), origin));
        if let (Cow::Borrowed(_), Cow::Borrowed(_)) = (&head, &tail) {
            continue;
        }
        let bytes = [&*head, &*tail].concat();
        let tail = tail.len();
        *stream = Captured {
            total: stream.cut().saturating_add(bytes.len() as u64),
            bytes,
            tail,
        };
    }
}

/// Replaces each place in `NAME.js` and `NAME.harness.js` that `origin` knows.
fn renamed<'t>(
    text: &'t [u8],
    name: &[u8],
    origin: impl Fn(bool, Option<usize>) -> Option<String>,
) -> Cow<'t, [u8]> {
    let mut written = Vec::new();
    let mut copied = 0;
    for start in memchr::memmem::find_iter(text, name) {
        let after = &text[start + name.len()..];
        let (in_harness, after) = match (
            after.strip_prefix(b".harness.js"),
            after.strip_prefix(b".js"),
        ) {
            (Some(after), _) => (true, after),
            (None, Some(after)) => (false, after),
            (None, None) => continue,
        };
        if after.first().is_some_and(u8::is_ascii_alphanumeric) {
            continue;
        }
        let digits = after.strip_prefix(b":").unwrap_or_default();
        let digits = &digits[..digits
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()];
        let line = std::str::from_utf8(digits)
            .ok()
            .and_then(|digits| digits.parse().ok());
        let Some(place) = origin(in_harness, line) else {
            continue;
        };
        written.extend_from_slice(&text[copied..start]);
        written.extend_from_slice(place.as_bytes());
        let length = line.map_or(0, |_| 1 + digits.len());
        copied = text.len() - after.len() + length;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    written.extend_from_slice(&text[copied..]);
    Cow::Owned(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_those_of_the_trees_own_files() {
        let origin = |in_harness, line: Option<usize>| match (in_harness, line) {
            (true, Some(line)) => Some(format!("/t/assert.js:{line}")),
            (false, Some(1)) | (true, None) => None,
            (false, Some(line)) => Some(format!("/t/a.js:{}", line - 1)),
            (false, None) => Some("/t/a.js".into()),
        };
        let text =
            "at /x/c.js:12:3\nat f (/x/c.harness.js:7)\n/x/c.js:1: /x/c.js, /x/c.json /x/c.js";
        let named = renamed(text.as_bytes(), b"/x/c", origin).into_owned();
        assert_eq!(
            String::from_utf8(named).unwrap(),
            "at /t/a.js:11:3\nat f (/t/assert.js:7)\n/x/c.js:1: /t/a.js, /x/c.json /t/a.js"
        );
    }
}
