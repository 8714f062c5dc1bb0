//! Parses the line-based status files that V8 used until 2012, before it switched to Python
//! literals.
//!
//! ```text
//! prefix mjsunit
//! # Comment
//! bugs/*: FAIL
//! [ $arch == arm && $mode == debug ]
//! a/b: PASS, SKIP if ($mode == debug || $isolates)
//! ```
//!
//! The parser follows `old_statusfile.py`, as used by V8 3.14's `run-tests.py`:
//! - A rule is an exact name, or a prefix followed by `*`.
//! - `def` and `prefix` lines are ignored.
//! - Outcomes that several sections set for the same name are merged by plain union.
//! - Between outcomes, `||` is equivalent to a comma. `&&` and `||` have the same precedence, and
//!   `if` binds tighter than both.

use flotilla_messages::nearest::{hint, nearest};

use super::condition::{ConditionValue, Variables};
use super::file::{Rule, SourceRule, StatusFile};
use super::outcomes::{Outcomes, Vocabulary};
use super::reader::Reading;
use crate::syntax::python::Problem;

/// The maximum number of operators and parentheses in one expression.
const MAX_OPERATORS: usize = 64;

/// Reads `text` into `file`.
///
/// # Errors
/// An invalid expression. Unknown lines are warnings, as in V8.
pub(super) fn read(
    mut file: StatusFile,
    text: &str,
    reading: Reading<'_>,
) -> Result<StatusFile, Problem> {
    let mut section = "ALWAYS";
    let mut section_holds = true;
    // If a name occurs more than once in a section, the last rule wins.
    let mut rules: Vec<SourceRule> = Vec::new();
    let mut at = 0;
    for (i, line) in text.split_inclusive('\n').enumerate() {
        let start = at;
        at += line.len();
        let bare = line.trim();
        if bare.is_empty() || line.starts_with('#') || is_ignored(bare) {
            continue;
        }
        if let Some((condition, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            close(&mut file, &mut rules);
            let expr = parse(condition, start + 1)?;
            section = condition.trim();
            section_holds = holds(&expr, reading.variables)?;
            continue;
        }
        let name = line
            .trim_start()
            .split([':', ' '])
            .next()
            .unwrap_or_default()
            .trim();
        let rest = &line[line.find(name).unwrap_or_default() + name.len()..];
        let value = if name.is_empty() {
            None
        } else {
            rest.trim_start().strip_prefix(':')
        };
        let Some(value) = value else {
            file.warnings.push(format!(
                "{}:{}: malformed line '{bare}'",
                file.path.display(),
                i + 1
            ));
            continue;
        };
        let value = value.split('#').next().unwrap_or_default();
        let from = start + (value.as_ptr() as usize - line.as_ptr() as usize);
        let expr = parse(value, from)?;
        let mut found = Outcomes::default();
        outcomes(&expr, reading, &mut found, &mut |word| {
            let nearest = nearest(word, Vocabulary::Classic.words());
            let place = format!("{}:{}", file.path.display(), i + 1);
            file.warnings.push(format!(
                "{place}: unknown outcome '{word}', ignored{}",
                hint(nearest)
            ));
        })?;
        if section_holds && !found.is_empty() {
            rules.retain(|earlier| earlier.rule != name);
            rules.push(SourceRule::new(name, section, i + 1, found));
        }
    }
    close(&mut file, &mut rules);
    Ok(file)
}

/// Finishes a section by merging its rules with those of earlier sections.
fn close(file: &mut StatusFile, rules: &mut Vec<SourceRule>) {
    for source in rules.drain(..) {
        let rule = Rule::new(&source, file.sources.len());
        file.certain.always.add(&source.rule, rule, |a, b| a | b);
        file.sources.push(source);
    }
}

/// Returns whether a line is `def NAME = ...` or `prefix PATH`, which only the predecessor of
/// `run-tests.py` used.
fn is_ignored(line: &str) -> bool {
    let mut words = line.split_whitespace();
    match words.next() {
        Some("def") => line.contains('='),
        Some("prefix") => words.next().is_some() && words.next().is_none(),
        _ => false,
    }
}

/// An expression and the byte offset at which it begins.
#[derive(Debug)]
struct LineExpr {
    at: usize,
    kind: LineExprKind,
}

#[derive(Debug)]
enum LineExprKind {
    Constant(bool),
    Word(String),
    Variable(String),
    Both(Box<LineExpr>, Box<LineExpr>),
    Either(Box<LineExpr>, Box<LineExpr>),
    /// `==` if the flag is true, otherwise `!=`.
    Equal(Box<LineExpr>, Box<LineExpr>, bool),
    If(Box<LineExpr>, Box<LineExpr>),
}

/// Parses `text` as one expression. Positions are offset by `base`.
fn parse(text: &str, base: usize) -> Result<LineExpr, Problem> {
    let mut tokens = Vec::new();
    let mut at = 0;
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        let word_len = rest
            .find(|c: char| !(c.is_alphanumeric() || c == '_'))
            .unwrap_or(rest.len());
        let len = match c {
            c if c.is_whitespace() => {
                at += c.len_utf8();
                continue;
            }
            '(' | ')' | '$' | ',' => 1,
            _ if word_len > 0 => word_len,
            _ if ["&&", "||", "==", "!="]
                .iter()
                .any(|op| rest.starts_with(op)) =>
            {
                2
            }
            c => {
                let meant = match c {
                    '=' => Some("=="),
                    '&' => Some("&&"),
                    '|' => Some("||"),
                    _ => None,
                };
                return Err(Problem::new(
                    base + at,
                    format!("unexpected '{c}'{}", hint(meant)),
                ));
            }
        };
        tokens.push((&rest[..len], base + at));
        at += len;
    }
    let mut parser = LineParser {
        tokens,
        next: 0,
        end: base + text.trim_end().len(),
        operator_count: 0,
    };
    let expr = parser.logical()?;
    match parser.peek() {
        "" => Ok(expr),
        found => Err(Problem::new(
            parser.at(),
            format!("expected the end, found '{found}'"),
        )),
    }
}

struct LineParser<'a> {
    tokens: Vec<(&'a str, usize)>,
    next: usize,
    end: usize,
    operator_count: usize,
}

impl<'a> LineParser<'a> {
    /// Returns the next token, or an empty string at the end.
    fn peek(&self) -> &'a str {
        self.tokens.get(self.next).map_or("", |(token, _)| token)
    }

    fn at(&self) -> usize {
        self.tokens.get(self.next).map_or(self.end, |(_, at)| *at)
    }

    fn count_operator(&mut self) -> Result<(), Problem> {
        self.operator_count += 1;
        if self.operator_count > MAX_OPERATORS {
            return Err(Problem::new(
                self.at(),
                format!("more than {MAX_OPERATORS} operators and parentheses"),
            ));
        }
        Ok(())
    }

    fn logical(&mut self) -> Result<LineExpr, Problem> {
        let mut left = self.conditional()?;
        loop {
            let op = self.peek();
            if !matches!(op, "&&" | "||" | ",") {
                return Ok(left);
            }
            self.count_operator()?;
            self.next += 1;
            let right = Box::new(self.conditional()?);
            let at = left.at;
            let left_side = Box::new(left);
            let kind = if op == "&&" {
                LineExprKind::Both(left_side, right)
            } else {
                LineExprKind::Either(left_side, right)
            };
            left = LineExpr { at, kind };
        }
    }

    fn conditional(&mut self) -> Result<LineExpr, Problem> {
        let mut left = self.comparison()?;
        while self.peek() == "if" {
            self.count_operator()?;
            self.next += 1;
            let right = Box::new(self.comparison()?);
            left = LineExpr {
                at: left.at,
                kind: LineExprKind::If(Box::new(left), right),
            };
        }
        Ok(left)
    }

    fn comparison(&mut self) -> Result<LineExpr, Problem> {
        let left = self.atom()?;
        let equal = match self.peek() {
            "==" => true,
            "!=" => false,
            _ => return Ok(left),
        };
        self.count_operator()?;
        self.next += 1;
        let right = Box::new(self.comparison()?);
        Ok(LineExpr {
            at: left.at,
            kind: LineExprKind::Equal(Box::new(left), right, equal),
        })
    }

    fn atom(&mut self) -> Result<LineExpr, Problem> {
        let at = self.at();
        let token = self.peek();
        let is_word = |token: &str| token.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        self.next += 1;
        let kind = match token {
            "true" => LineExprKind::Constant(true),
            "false" => LineExprKind::Constant(false),
            "(" => {
                self.count_operator()?;
                let inner = self.logical()?;
                if self.peek() != ")" {
                    return Err(Problem::new(self.at(), "expected ')'"));
                }
                self.next += 1;
                return Ok(inner);
            }
            "$" if is_word(self.peek()) => {
                let name = self.peek().to_lowercase();
                self.next += 1;
                LineExprKind::Variable(name)
            }
            token if is_word(token) => LineExprKind::Word(token.into()),
            "" => return Err(Problem::new(at, "expected a word, found the end")),
            token => {
                return Err(Problem::new(
                    at,
                    format!("expected a word, found '{token}'"),
                ));
            }
        };
        Ok(LineExpr { at, kind })
    }
}

/// Returns the value of one side of `==`.
fn side<'a>(expr: &'a LineExpr, variables: &'a Variables) -> Result<ConditionValue, Problem> {
    match &expr.kind {
        LineExprKind::Word(word) => Ok(ConditionValue::Text(word.clone())),
        LineExprKind::Variable(name) => variable(name, expr, variables).cloned(),
        LineExprKind::Constant(value) => Ok(ConditionValue::Bool(*value)),
        _ => Err(Problem::new(
            expr.at,
            "'==' and '!=' compare words and variables",
        )),
    }
}

fn variable<'a>(
    name: &str,
    expr: &LineExpr,
    variables: &'a Variables,
) -> Result<&'a ConditionValue, Problem> {
    variables
        .get(name)
        .ok_or_else(|| Problem::new(expr.at, format!("unknown variable '${name}'")))
}

/// Returns whether a condition holds.
fn holds(expr: &LineExpr, variables: &Variables) -> Result<bool, Problem> {
    Ok(match &expr.kind {
        LineExprKind::Constant(value) => *value,
        LineExprKind::Both(a, b) => holds(a, variables)? && holds(b, variables)?,
        LineExprKind::Either(a, b) => holds(a, variables)? || holds(b, variables)?,
        LineExprKind::Equal(a, b, equal) => (side(a, variables)? == side(b, variables)?) == *equal,
        LineExprKind::Variable(name) => match variable(name, expr, variables)? {
            ConditionValue::Bool(value) => *value,
            _ => {
                return Err(Problem::new(
                    expr.at,
                    "expected a condition, but this variable is neither true nor false",
                ));
            }
        },
        LineExprKind::Word(_) | LineExprKind::If(..) => {
            return Err(Problem::new(expr.at, "expected a condition"));
        }
    })
}

/// Adds the outcomes of an expression to `found`. Calls `unknown` for each word that is not an
/// outcome.
fn outcomes(
    expr: &LineExpr,
    reading: Reading<'_>,
    found: &mut Outcomes,
    unknown: &mut impl FnMut(&str),
) -> Result<(), Problem> {
    match &expr.kind {
        LineExprKind::Either(a, b) => {
            outcomes(a, reading, found, unknown)?;
            outcomes(b, reading, found, unknown)
        }
        LineExprKind::If(then, condition) => {
            // Evaluate both sides, so that errors are reported whether or not the condition holds.
            let mut inner = Outcomes::default();
            outcomes(then, reading, &mut inner, unknown)?;
            if holds(condition, reading.variables)? {
                *found |= inner;
            }
            Ok(())
        }
        LineExprKind::Word(word) => {
            match reading.vocabulary.word(word) {
                Some(set) => *found |= set,
                None => unknown(word),
            }
            Ok(())
        }
        _ => Err(Problem::new(
            expr.at,
            "expected outcomes: words, commas, 'if'",
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use proptest::prelude::*;

    use super::*;
    use crate::expectations::reader::Syntax;
    use crate::syntax::python::Diagnostic;

    fn try_read(text: &str) -> Result<StatusFile, Diagnostic> {
        let mut variables = Variables::default();
        variables.set("arch", "x64");
        variables.set("mode", "debug");
        variables.set("isolates", false);
        let reading = Reading {
            variables: &variables,
            all_variants: &[],
            selected: &[],
            vocabulary: Vocabulary::Classic,
            syntax: Syntax::Lines,
            keywords: None,
        };
        StatusFile::read(Path::new("t.status"), text, reading)
    }

    fn problem(text: &str) -> String {
        try_read(text)
            .unwrap_err()
            .to_string()
            .lines()
            .next()
            .unwrap()
            .into()
    }

    #[test]
    fn rules_hold_by_section_and_condition() {
        let file = try_read(
            "prefix mjsunit\ndef FAIL_OK = FAIL, OKAY\n# c\nbugs/*: FAIL  # why\na: PASS, SKIP if ($mode == debug || $arch == arm)\n\
             b: (PASS || TIMEOUT), SKIP if $mode != debug\n\n[ $arch == arm || $arch == mips ]\na: FAIL\n\
             [ $arch == x64 && $isolates != true ]\n  a : CRASH\nc: FAIL_OK\nc: PASS_OR_FAIL\n",
        )
        .unwrap();
        let found = |name: &str| file.outcomes(name).to_string();
        assert_eq!(found("bugs/x"), "FAIL");
        assert_eq!(found("a"), "PASS, CRASH, SKIP");
        assert_eq!(found("b"), "PASS, TIMEOUT");
        assert_eq!(
            found("c"),
            "PASS, FAIL",
            "the last of equal names in a section counts"
        );
        let why = file.why("a", None, Outcomes::CRASH).unwrap();
        assert_eq!(
            (why.condition.as_str(), why.line),
            ("$arch == x64 && $isolates != true", 11)
        );
        assert!(file.warnings.is_empty(), "{:?}", file.warnings);
    }

    #[test]
    fn a_pass_elsewhere_does_not_give_way_to_a_fail() {
        // V8 3 uses the plain union. Later versions drop the PASS.
        let file = try_read("a: PASS, SLOW\n[ $mode == debug ]\na: FAIL\n").unwrap();
        assert_eq!(file.outcomes("a").to_string(), "PASS, FAIL, SLOW");
    }

    #[test]
    fn and_binds_no_tighter_than_or() {
        let file = try_read("[ $mode == debug || $mode == debug && $mode == release ]\na: SKIP\n")
            .unwrap();
        assert!(file.outcomes("a").is_empty());
    }

    #[test]
    fn errors_have_a_position() {
        assert_eq!(
            problem("a: PASS\n[ $arch = arm ]\n"),
            "t.status:2:9: unexpected '='; did you mean '=='?"
        );
        assert_eq!(problem("a: PASS ; FAIL"), "t.status:1:9: unexpected ';'");
        assert_eq!(
            problem("a: SKIP if $mod == debug"),
            "t.status:1:12: unknown variable '$mod'"
        );
        assert_eq!(problem("a: (PASS"), "t.status:1:9: expected ')'");
        assert_eq!(
            problem("a: PASS,"),
            "t.status:1:9: expected a word, found the end"
        );
        assert_eq!(
            problem("a: PASS FAIL"),
            "t.status:1:9: expected the end, found 'FAIL'"
        );
        assert_eq!(problem("[ debug ]"), "t.status:1:3: expected a condition");
        assert!(problem(&format!("a: {}", "(".repeat(10_000))).contains("more than 64"));
        let odd = try_read("nonsense here\na: FIAL\n").unwrap();
        assert_eq!(
            odd.warnings,
            [
                "t.status:1: malformed line 'nonsense here'",
                "t.status:2: unknown outcome 'FIAL', ignored; did you mean 'FAIL'?"
            ]
        );
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in any::<String>()) {
            let _ = try_read(&text);
        }

        #[test]
        fn any_words_are_read_or_refused(
            words in prop::collection::vec(
                prop::sample::select(vec![
                    "[", "]", "a", ":", "PASS", "SKIP", "if", "$mode", "==", "debug", "||", "&&", ",", "(", ")", "\n",
                    "#", "prefix", "def", "!=", "$isolates",
                ]),
                0..60,
            )
        ) {
            let _ = try_read(&words.join(" "));
        }
    }
}
