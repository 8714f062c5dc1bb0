//! Finds the frontmatter of a source and reads it.

use memchr::{memchr_iter, memmem};

use super::collect::Collector;
use super::event::Event;
use super::fields::{Fields, FrontmatterError, Quirks};
use super::{lines, yaml};

/// Reads the frontmatter of a test's source. A source without frontmatter gives empty fields.
///
/// # Errors
/// [`FrontmatterError`]: the frontmatter has no end, cannot be parsed, or one of the keys in [`Fields`] has a value of
/// the wrong kind.
pub fn read(source: &[u8], quirks: Quirks) -> Result<Fields, FrontmatterError> {
    const OPEN: &[u8] = b"/*---";
    const CLOSE: &[u8] = b"---*/";
    let Some(open) = memmem::find(source, OPEN) else {
        return Ok(Fields::default());
    };
    let first_line = 1 + memchr_iter(b'\n', &source[..open]).count();
    let rest = &source[open + OPEN.len()..];
    let end = if quirks.lines {
        memmem::rfind(rest, CLOSE)
    } else {
        memmem::find(rest, CLOSE)
    };
    let Some(end) = end else {
        return match quirks.lines {
            true => Ok(Fields::default()),
            false => Err(FrontmatterError {
                line: first_line,
                reason: "it has no end (---*/)".into(),
            }),
        };
    };
    let text = String::from_utf8_lossy(&rest[..end]);
    let in_file = |line: usize| first_line + line.saturating_sub(1);
    let mut collector = Collector::new(quirks);
    let mut take = |event: Event<'_>, line: usize| collector.event(event, line);
    let result = if quirks.lines {
        lines::emit_events(&text, &mut take)
    } else {
        yaml::emit_events(&text, &mut take)
    };
    result.map_err(|(line, reason)| FrontmatterError {
        line: in_file(line),
        reason,
    })?;
    let mut fields = collector.fields;
    if let Some(negative) = &mut fields.negative {
        negative.line = in_file(negative.line);
    }
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(yaml: &str, quirks: Quirks) -> Result<Fields, (usize, String)> {
        let source = format!("// Copyright\n/*---\n{yaml}\n---*/\ncode();");
        read(source.as_bytes(), quirks).map_err(|error| (error.line, error.reason))
    }

    #[test]
    fn what_has_no_quirks_is_the_same_for_every_reader() {
        let yaml = "esid: sec-x\nflags: [raw, async]\nfeatures:\n  - class\nincludes: ['a.js']\nnegative:\n  phase: parse\n  \
                    type: SyntaxError\ninfo: |\n  flags: [no]\n";
        let mut found = of(yaml, Quirks::NONE).unwrap();
        let mut of_v8 = of(yaml, Quirks::V8).unwrap();
        assert_eq!(of(yaml, Quirks::V8_CLASSIC).unwrap(), of_v8);
        // YAML gives the line where a value begins, V8's reader the line of its key.
        let lines = [&mut found, &mut of_v8]
            .map(|fields| std::mem::take(&mut fields.negative.as_mut().unwrap().line));
        assert_eq!(lines, [9, 8]);
        assert_eq!(found, of_v8);
    }

    #[test]
    fn each_reader_reports_the_position_of_an_error() {
        assert_eq!(
            of("esid: x\n\nflags: raw", Quirks::V8),
            Err((5, "'flags' is not a list".into()))
        );
        assert_eq!(
            of("esid: x\n\nflags: raw", Quirks::NONE),
            Err((5, "'flags' is not a list".into()))
        );
        assert_eq!(of("flags: [a]\nnonsense", Quirks::V8).unwrap_err().0, 4);
        assert_eq!(
            of("features:\n  - a\n  nonsense", Quirks::V8)
                .unwrap_err()
                .0,
            5
        );
    }

    #[test]
    fn for_v8_a_frontmatter_ends_with_the_last_end() {
        let source = b"/*---\nflags: [raw]\n---*/ a\nfeatures: [class]\n---*/\n";
        assert!(read(source, Quirks::NONE).unwrap().features.is_empty());
        // A line without a colon continues the text of the key before it, but the value of `flags` is a list.
        let error = read(source, Quirks::V8).unwrap_err();
        assert_eq!(
            (error.line, error.reason.as_str()),
            (3, "it cannot be parsed at '---*/ a'")
        );
    }
}
