//! Commands for PowerShell. Versions before 7.3 drop empty arguments, and the double quotes within
//! arguments.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use crate::untrusted::is_harmful;

/// The characters that PowerShell treats as a single quote.
const SINGLE_QUOTES: [char; 5] = ['\'', '‘', '’', '‚', '‛'];

/// Quotes one argument, if necessary.
pub fn word(text: impl AsRef<OsStr>) -> String {
    let text = text.as_ref().to_string_lossy();
    let is_plain = |char: char| char.is_ascii_alphanumeric() || r"_-+=./:\".contains(char);
    // PowerShell would split `-a.b` and `-a:b` in two.
    let is_split = text.starts_with('-') && !text.starts_with("--") && text.contains(['.', ':']);
    if !text.is_empty() && text.chars().all(is_plain) && !is_split {
        return text.into_owned();
    }
    string(&text)
}

/// Returns a command that sets the variables `env` and removes those in `unset`, for the rest of
/// the session, and runs `argv`.
pub fn command(
    env: &BTreeMap<String, String>,
    unset: &[String],
    argv: &[impl AsRef<OsStr>],
) -> String {
    let mut text = String::new();
    for name in unset.iter().filter(|name| !env.contains_key(*name)) {
        text += &format!("{} = $null; ", variable(name));
    }
    for (name, value) in env {
        text += &format!("{} = {}; ", variable(name), string(value));
    }
    let words: Vec<String> = argv.iter().map(word).collect();
    // Without the call operator, a program in quotes would only be printed.
    if words
        .first()
        .is_some_and(|program| program.starts_with(['\'', '"']))
    {
        text += "& ";
    }
    text + &words.join(" ")
}

/// Returns the expression for an environment variable.
fn variable(name: &str) -> String {
    if name
        .chars()
        .all(|char| char.is_ascii_alphanumeric() || char == '_')
    {
        return format!("$env:{name}");
    }
    format!("${{env:{}}}", escaped(name))
}

/// Returns a string literal: in single quotes, unless the text has characters that must not reach a
/// terminal.
fn string(text: &str) -> String {
    if text.contains(is_harmful) {
        return format!("\"{}\"", escaped(text));
    }
    let mut quoted = String::from('\'');
    for char in text.chars() {
        if SINGLE_QUOTES.contains(&char) {
            quoted.push(char);
        }
        quoted.push(char);
    }
    quoted + "'"
}

/// Escapes metacharacters with a backtick, and anything other than printable ASCII by its code
/// point.
fn escaped(text: &str) -> String {
    let escape = |char: char| match char {
        '"' | '$' | '`' | '{' | '}' => format!("`{char}"),
        ' '..='~' => char.to_string(),
        _ => format!("`u{{{:x}}}", u32::from(char)),
    };
    text.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_quoted_if_powershell_would_change_it() {
        let pairs = [
            (r"C:\v8\d8.exe", r"C:\v8\d8.exe"),
            ("--stack-size=1.5", "--stack-size=1.5"),
            ("-Da.b", "'-Da.b'"),
            ("a,b", "'a,b'"),
            ("", "''"),
            ("it's ‘$x’", "'it''s ‘‘$x’’'"),
            ("\u{1b}[2J$x", "\"`u{1b}[2J`$x\""),
        ];
        for (text, quoted) in pairs {
            assert_eq!(word(text), quoted);
        }
    }

    #[test]
    fn a_command_sets_its_variables_and_calls_a_quoted_program() {
        let env = BTreeMap::from([("A".into(), "1".into()), ("B}".into(), "x y".into())]);
        assert_eq!(
            command(
                &env,
                &["A".into(), "C".into()],
                &[r"C:\my v8\d8.exe", "a.js"]
            ),
            r"$env:C = $null; $env:A = '1'; ${env:B`}} = 'x y'; & 'C:\my v8\d8.exe' a.js"
        );
    }
}
