//! Commands for a POSIX shell.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use crate::untrusted::is_harmful;

/// Quotes one argument for a POSIX shell, if necessary. The `shlex` crate is not used because it
/// rejects NUL, and needlessly quotes `--stack-size=100` and `a,b`, which are common in test
/// commands. It also writes `"it's "'$x'` where one pair of quotes and a `'\''` are more readable.
pub fn word(text: impl AsRef<OsStr>) -> Vec<u8> {
    let bytes = text.as_ref().as_encoded_bytes();
    let safe = |b: &u8| b.is_ascii_alphanumeric() || b"_-+=./,:@%".contains(b);
    if !bytes.is_empty() && bytes.iter().all(safe) {
        return bytes.to_vec();
    }
    let needs_escape = |char: char| is_harmful(char) && !matches!(char, '\n' | '\t');
    if std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(needs_escape)) {
        let mut quoted = vec![b'\''];
        for &byte in bytes {
            match byte {
                b'\'' => quoted.extend_from_slice(b"'\\''"),
                byte => quoted.push(byte),
            }
        }
        quoted.push(b'\'');
        return quoted;
    }
    with_escapes(bytes)
}

/// Returns a command that runs `argv` with the variables `env`, and without those in `unset`.
pub fn command(
    env: &BTreeMap<String, String>,
    unset: &[String],
    argv: &[impl AsRef<OsStr>],
) -> Vec<u8> {
    let mut all: Vec<Vec<u8>> = Vec::new();
    if !env.is_empty() || !unset.is_empty() {
        all.push(b"env".to_vec());
        for name in unset.iter().filter(|name| !env.contains_key(*name)) {
            all.push(b"-u".to_vec());
            all.push(word(name));
        }
        all.extend(
            env.iter()
                .map(|(name, value)| word(format!("{name}={value}"))),
        );
    }
    all.extend(argv.iter().map(word));
    all.join(&b' ')
}

/// Quotes an argument that contains unprintable characters: `"$(printf '\033[2J')"`. `$'\x1b[2J'`
/// is shorter, but dash does not support it.
fn with_escapes(word: &[u8]) -> Vec<u8> {
    // Command substitution strips trailing newlines, so append those separately.
    let end = word
        .iter()
        .rposition(|byte| *byte != b'\n')
        .map_or(0, |last| last + 1);
    let (printed, feeds) = word.split_at(end);
    // Stop `printf` from parsing a leading `-` as an option.
    let mut quoted = if word.starts_with(b"-") {
        b"\"$(printf -- '".to_vec()
    } else {
        b"\"$(printf '".to_vec()
    };
    for &byte in printed {
        match byte {
            b'\'' => quoted.extend(b"'\\''"),
            b'\\' | b'%' => quoted.extend([byte, byte]),
            b' '..=b'~' => quoted.push(byte),
            byte => quoted.extend(format!("\\{byte:03o}").into_bytes()),
        }
    }
    quoted.extend(b"')");
    quoted.extend(feeds);
    quoted.push(b'"');
    quoted
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::shell_words::{command_in, words};

    fn quoted(text: &str) -> String {
        String::from_utf8(word(text)).unwrap()
    }

    #[test]
    fn words_are_quoted_only_where_needed() {
        assert_eq!(quoted("--a=b/c.js"), "--a=b/c.js");
        assert_eq!(quoted(""), "''");
        assert_eq!(quoted("a b"), "'a b'");
        assert_eq!(quoted("it's $x"), r"'it'\''s $x'");
        assert_eq!(quoted("~"), "'~'");
        assert_eq!(quoted("it's \x1b[2J"), r#""$(printf 'it'\''s \033[2J')""#);
        assert_eq!(words(["a", "b c"]), b"a 'b c'");
    }

    #[test]
    fn a_command_has_its_directory_and_its_variables() {
        let env = BTreeMap::from([("A".to_owned(), "x y".to_owned())]);
        let unset = ["A".to_owned(), "B".to_owned()];
        let run = command_in(Path::new("/a b"), &env, &unset, &["sh", "-c", "$0"]);
        assert_eq!(
            String::from_utf8(run).unwrap(),
            "(cd '/a b' && env -u B 'A=x y' sh -c '$0')"
        );
        assert_eq!(command(&BTreeMap::new(), &[], &["true"]), b"true");
    }

    /// dash printed `$` and the escapes of `$'\x1b'`.
    #[test]
    fn quoted_words_come_back_from_a_real_shell() {
        let all = [
            "a b",
            "'",
            "\"$HOME\"",
            "*",
            "x\ny",
            "\\",
            "#c",
            "!",
            "{a,b}",
            "é",
            "\x1b[2J",
            "--a=\u{202e}'%s\\n%%\n\n",
            "-\x07",
            "\u{ad}7",
            "$(x)`y`\x01",
        ];
        let script = String::from_utf8(words(all)).unwrap();
        let output = std::process::Command::new("/bin/sh")
            .arg("-c")
            .arg(format!("printf '%s\\0' {script}"))
            .output()
            .unwrap();
        let back: Vec<&str> = std::str::from_utf8(&output.stdout)
            .unwrap()
            .split_terminator('\0')
            .collect();
        assert_eq!(back, all);
    }
}
