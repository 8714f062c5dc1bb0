//! Parses tokens into the few kinds of statements that test templates use.

use std::rc::Rc;

use super::Problem;
use super::expr::{Expr, MAX_DEPTH, parse_tokens};
use super::token::{Spanned, Token, find_outside_brackets, split_name, tokenize_python2};

/// A statement.
#[derive(Debug)]
pub(super) enum Statement {
    /// An expression, evaluated for its effect.
    Expr(Expr),
    /// An assignment: `name = value`.
    Assign(String, Expr),
    /// A function definition: `def name(a, b=c):`.
    Define(Rc<Function>),
    /// A return: `return value`. Without a value, it returns None.
    Return(Option<Expr>),
    /// A loop: `for name in values:`.
    For(String, Expr, Vec<Statement>),
    /// The `if` and `elif` branches, and the body of `else`.
    If(Vec<(Expr, Vec<Statement>)>, Vec<Statement>),
    /// The empty statement: `pass`.
    Pass,
}

/// A function definition.
#[derive(Debug)]
pub(super) struct Function {
    pub(super) name: String,
    /// The parameter names, with their default values.
    pub(super) parameters: Vec<(String, Option<Expr>)>,
    pub(super) body: Vec<Statement>,
}

/// A logical line.
struct Line<'t, 'a> {
    /// The number of bytes before its first token.
    indent: usize,
    tokens: &'t [Spanned<'a>],
}

impl<'t, 'a> Line<'t, 'a> {
    fn at(&self) -> usize {
        self.tokens.first().map_or(0, |token| token.at)
    }

    /// Returns the line's first word and the tokens after it. If the line does not begin with a
    /// name, returns an empty word and all tokens.
    fn split_first_word(&self) -> (&'a str, &'t [Spanned<'a>]) {
        split_name(self.tokens).unwrap_or(("", self.tokens))
    }
}

/// Parses the statements of a program.
///
/// # Errors
/// The first unsupported or malformed statement.
pub(super) fn parse(text: &str) -> Result<Vec<Statement>, Problem> {
    let tokens = tokenize_python2(text)?;
    let mut lines = Vec::new();
    for line in tokens.split(|token| matches!(token.token, Token::Newline | Token::End)) {
        // Some templates end lines with `;`, as in JavaScript. Ignore it.
        let line = match line {
            [rest @ .., last] if last.is_op(";") => rest,
            line => line,
        };
        let Some(first) = line.first() else { continue };
        let start = text[..first.at]
            .rfind('\n')
            .map_or(0, |newline| newline + 1);
        lines.push(Line {
            indent: first.at - start,
            tokens: line,
        });
    }
    let mut parser = StatementParser {
        lines: &lines,
        next: 0,
    };
    let statements = parser.block(0)?;
    match parser.lines.get(parser.next) {
        Some(line) => Err(Problem::new(
            line.at(),
            "this line's indentation matches no outer block",
        )),
        None => Ok(statements),
    }
}

struct StatementParser<'l, 't, 'a> {
    lines: &'l [Line<'t, 'a>],
    next: usize,
}

impl<'l, 't, 'a> StatementParser<'l, 't, 'a> {
    /// Parses all statements with the same indentation as the next line.
    fn block(&mut self, depth: usize) -> Result<Vec<Statement>, Problem> {
        let mut statements = Vec::new();
        let Some(first) = self.lines.get(self.next) else {
            return Ok(statements);
        };
        if depth > MAX_DEPTH {
            return Err(Problem::new(
                first.at(),
                format!("nested more than {MAX_DEPTH} deep"),
            ));
        }
        let indent = first.indent;
        while let Some(line) = self
            .lines
            .get(self.next)
            .filter(|line| line.indent == indent)
        {
            self.next += 1;
            statements.push(self.statement(line, depth)?);
        }
        Ok(statements)
    }

    fn statement(&mut self, line: &Line<'t, 'a>, depth: usize) -> Result<Statement, Problem> {
        let (word, rest) = line.split_first_word();
        if word == "for"
            && let Some((name, rest)) = split_name(rest)
            && let Some(("in", values)) = split_name(rest)
        {
            let (values, body) = self.compound(line, values, depth)?;
            return Ok(Statement::For(name.into(), values, body));
        }
        match (word, rest) {
            ("def", _) => self.define(line, depth),
            ("if", condition) => {
                let mut branches = vec![self.compound(line, condition, depth)?];
                while let Some(next) = self.accept_clause(line, "elif") {
                    branches.push(self.compound(next, next.split_first_word().1, depth)?);
                }
                let otherwise = match self.accept_clause(line, "else") {
                    Some(next) => {
                        if !matches!(next.split_first_word().1, [colon] if colon.is_op(":")) {
                            return Err(Problem::new(
                                next.at(),
                                "expected 'else:' alone on its line",
                            ));
                        }
                        self.body(next, depth)?
                    }
                    None => Vec::new(),
                };
                Ok(Statement::If(branches, otherwise))
            }
            ("return", []) => Ok(Statement::Return(None)),
            ("return", value) => Ok(Statement::Return(Some(parse_tokens(value)?))),
            ("pass", []) => Ok(Statement::Pass),
            (
                "import" | "from" | "class" | "while" | "try" | "with" | "print" | "exec"
                | "global" | "del" | "raise" | "assert" | "lambda" | "for",
                _,
            ) => Err(Problem::new(
                line.at(),
                format!("'{word}' statements are not supported here"),
            )),
            (name, [sign, value @ ..]) if !name.is_empty() && sign.is_op("=") => {
                Ok(Statement::Assign(name.into(), parse_tokens(value)?))
            }
            _ => Ok(Statement::Expr(parse_tokens(line.tokens)?)),
        }
    }

    /// Consumes the next line if it continues the statement that began with `line` and its first
    /// word is `word`.
    fn accept_clause(&mut self, line: &Line<'t, 'a>, word: &str) -> Option<&'l Line<'t, 'a>> {
        let next = self
            .lines
            .get(self.next)
            .filter(|next| next.indent == line.indent && next.split_first_word().0 == word)?;
        self.next += 1;
        Some(next)
    }

    /// Parses `expression:` and the block below it.
    fn compound(
        &mut self,
        line: &Line<'t, 'a>,
        tokens: &[Spanned<'a>],
        depth: usize,
    ) -> Result<(Expr, Vec<Statement>), Problem> {
        match tokens {
            [expr @ .., last] if last.is_op(":") => {
                Ok((parse_tokens(expr)?, self.body(line, depth)?))
            }
            _ => Err(Problem::new(
                line.at(),
                "expected a line that ends with ':'",
            )),
        }
    }

    /// Parses the block below a line.
    fn body(&mut self, line: &Line<'t, 'a>, depth: usize) -> Result<Vec<Statement>, Problem> {
        match self.lines.get(self.next) {
            Some(next) if next.indent > line.indent => self.block(depth + 1),
            _ => Err(Problem::new(
                line.at(),
                "expected an indented block below this line",
            )),
        }
    }

    fn define(&mut self, line: &Line<'t, 'a>, depth: usize) -> Result<Statement, Problem> {
        let expected = || Problem::new(line.at(), "expected 'def name(parameters):'");
        let (name, rest) = split_name(line.split_first_word().1).ok_or_else(expected)?;
        let [open, inner @ .., close, colon] = rest else {
            return Err(expected());
        };
        if !(open.is_op("(") && close.is_op(")") && colon.is_op(":")) {
            return Err(expected());
        }
        let mut parameters = Vec::new();
        for parameter in split_at_commas(inner) {
            let (name, rest) = split_name(parameter).ok_or_else(expected)?;
            let default = match rest {
                [] => None,
                [sign, value @ ..] if sign.is_op("=") => Some(parse_tokens(value)?),
                _ => return Err(expected()),
            };
            parameters.push((name.into(), default));
        }
        let body = self.body(line, depth)?;
        Ok(Statement::Define(Rc::new(Function {
            name: name.into(),
            parameters,
            body,
        })))
    }
}

/// Splits tokens at the commas that are outside of all brackets.
fn split_at_commas<'t, 'a>(mut tokens: &'t [Spanned<'a>]) -> Vec<&'t [Spanned<'a>]> {
    let mut pieces = Vec::new();
    while let Some(comma) = find_outside_brackets(tokens, ",") {
        pieces.push(&tokens[..comma]);
        tokens = &tokens[comma + 1..];
    }
    if !tokens.is_empty() {
        pieces.push(tokens);
    }
    pieces
}
