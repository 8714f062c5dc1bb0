//! The text of a file of the tree, as Python tokens.

use memchr::memmem;

use crate::syntax::python::token::{Spanned, Token, bare_tokens, tokenize};

/// Returns the tokens of a text, without line ends; empty if it is not Python.
pub fn tokens(text: &str) -> Vec<Token<'_>> {
    let spanned: Vec<Spanned<'_>> = tokenize(text).unwrap_or_default();
    spanned
        .into_iter()
        .map(|spanned| spanned.token)
        .filter(|token| *token != Token::Newline)
        .collect()
}

/// Returns the tokens of the first function with this name, from its `(` to the next definition. Only that part of the
/// text is tokenized, which is a small one in V8's runner.
pub fn function<'a>(text: &'a str, name: &str) -> Option<Vec<Token<'a>>> {
    let begins_line = |at: &usize| {
        text[..*at]
            .trim_end_matches([' ', '\t'])
            .chars()
            .next_back()
            .is_none_or(|c| c == '\n')
    };
    let mut definitions = memmem::find_iter(text.as_bytes(), "def ").filter(begins_line);
    let parameters = |at: usize| {
        text[at + "def ".len()..]
            .trim_start()
            .strip_prefix(name)
            .filter(|rest| rest.trim_start().starts_with('('))
    };
    let start = text.len() - definitions.find_map(parameters)?.len();
    Some(tokens(
        &text[start..definitions.find(|at| *at > start).unwrap_or(text.len())],
    ))
}

/// Returns the tokens between `opening`, which ends with a bracket, and the bracket that closes it.
pub fn between<'t, 'a>(tokens: &'t [Token<'a>], opening: &str) -> Option<&'t [Token<'a>]> {
    let opening = bare_tokens(opening);
    let start = tokens
        .windows(opening.len())
        .position(|window| window == opening)?
        + opening.len();
    let mut depth = 1;
    let end = tokens[start..].iter().position(|token| {
        match token {
            Token::Op("[" | "{" | "(") => depth += 1,
            Token::Op("]" | "}" | ")") => depth -= 1,
            _ => {}
        }
        depth == 0
    })?;
    Some(&tokens[start..start + end])
}

/// Finds each occurrence of a piece of code, in which `_` stands for any token. Returns the tokens that stand there.
pub fn captures<'t, 'a>(tokens: &'t [Token<'a>], code: &str) -> Vec<Vec<&'t Token<'a>>> {
    const ANY: Token<'_> = Token::Name("_");
    let code = bare_tokens(code);
    let pairs = |window: &'t [Token<'a>]| window.iter().zip(&code);
    let found = tokens
        .windows(code.len())
        .filter(|window| pairs(window).all(|(token, wanted)| *wanted == ANY || token == wanted));
    found
        .map(|window| {
            pairs(window)
                .filter(|(_, wanted)| **wanted == ANY)
                .map(|(token, _)| token)
                .collect()
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_ends_at_the_next_definition() {
        let text = "# def b(no)\nclass A:\n  def bb(): 1\n  def b(): undef ()\n  def c(): 3";
        let [open, close, colon] = ["(", ")", ":"].map(Token::Op);
        let head = [open.clone(), close.clone(), colon];
        assert_eq!(
            function(text, "b").unwrap(),
            [&head[..], &[Token::Name("undef"), open, close, Token::End]].concat()
        );
        assert_eq!(
            function(text, "c").unwrap(),
            [&head[..], &[Token::Number("3"), Token::End]].concat()
        );
        assert_eq!(function(text, "A"), None);
    }

    #[test]
    fn what_brackets_enclose_is_found_with_the_brackets_within() {
        let found = |text: &'static str| {
            let tokens = tokens(text);
            between(&tokens, "in [").map(<[_]>::len)
        };
        assert_eq!(found("for x in [\n 'a', [1, (2)],\n]:\n  pass\n"), Some(10));
        assert_eq!(found("for x in []: pass\n"), Some(0));
        assert_eq!(found("for x in range(3): pass\n"), None);
        assert_eq!(found("for x in ["), None, "what is not closed is no Python");
    }
}
