//! The lines of Node's status files (Node 18 `tools/test.py`: `ReadConfigurationInto`).
//!
//! A line is `[CONDITION]`, `RULE: VALUE`, `def NAME = VALUE` or `prefix PATH`. A `#` begins a comment anywhere.

use std::path::{Path, PathBuf};

use super::expression::{StatusExpr, StatusScope};
use super::path_pattern::PathPattern;
use crate::syntax::python::{Diagnostic, Problem};

/// One of Node's status files.
#[derive(Debug)]
pub struct NodeStatus {
    path: PathBuf,
    text: String,
    /// Each with its text.
    conditions: Vec<(String, StatusExpr)>,
    rules: Vec<NodeRule>,
    definitions: Vec<(String, StatusExpr)>,
}

/// A line `RULE: VALUE`.
#[derive(Debug)]
pub struct NodeRule {
    /// The rule as written, without the prefix.
    pub text: String,
    /// The tests that it is about.
    pub pattern: PathPattern,
    /// Its line, from 1.
    pub line: usize,
    /// The index of its section's condition; `None` before the first section.
    section: Option<usize>,
    value: StatusExpr,
}

/// A rule of a section that holds.
#[derive(Debug)]
pub struct ActiveRule<'a> {
    /// The rule.
    pub rule: &'a NodeRule,
    /// Its file.
    pub file: &'a Path,
    /// The condition of its section, as written; empty if there is none.
    pub condition: &'a str,
    /// The words of its value, in lower case.
    pub words: Vec<String>,
}

impl NodeStatus {
    /// Parses a file.
    ///
    /// # Errors
    /// A malformed line, condition, value or pattern, with its position.
    pub fn read(path: &Path, text: &str) -> Result<Self, Diagnostic> {
        let mut status = Self {
            path: path.into(),
            text: text.into(),
            conditions: Vec::new(),
            rules: Vec::new(),
            definitions: Vec::new(),
        };
        let mut start = 0;
        let mut prefix = "";
        for (number, whole) in (1..).zip(text.split(if text.contains('\n') { '\n' } else { '\r' }))
        {
            let code = whole.split('#').next().unwrap_or_default().trim_end();
            let line = code.trim_start();
            let at = start + code.len() - line.len();
            status
                .read_line(line, (number, at), &mut prefix)
                .map_err(|problem| problem.located(path, text))?;
            start += whole.len() + 1;
        }
        Ok(status)
    }

    fn read_line<'t>(
        &mut self,
        line: &'t str,
        (number, at): (usize, usize),
        prefix: &mut &'t str,
    ) -> Result<(), Problem> {
        let value = |text: &str| StatusExpr::value(text, at + line.len() - text.len());
        let is_name =
            |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        let rule = line
            .split_once(':')
            .filter(|(rule, _)| !rule.trim_end().contains(' '));
        let definition = line
            .strip_prefix("def")
            .and_then(|rest| rest.split_once('='));
        if let Some((condition, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            self.conditions.push((
                condition.trim().into(),
                StatusExpr::condition(condition, at + 1)?,
            ));
        } else if let Some((rule, words)) = rule {
            let pattern = PathPattern::new(&format!("{prefix}/{rule}")).map_err(|reason| {
                Problem::new(at, format!("invalid regular expression: {reason}"))
            })?;
            let section = self.conditions.len().checked_sub(1);
            self.rules.push(NodeRule {
                text: rule.trim().into(),
                pattern,
                line: number,
                section,
                value: value(words)?,
            });
        } else if let Some((name, words)) = definition.filter(|(name, _)| is_name(name.trim())) {
            self.definitions
                .push((name.trim().to_lowercase(), value(words)?));
        } else if let ["prefix", path] = line.split_whitespace().collect::<Vec<_>>()[..] {
            *prefix = path;
        } else if !line.is_empty() {
            return Err(Problem::new(
                at,
                "expected `TEST: OUTCOMES`, `[CONDITION]`, `prefix PATH` or `def NAME = OUTCOMES`",
            ));
        }
        Ok(())
    }

    /// Returns the rules of all files whose sections hold with these variables. Definitions count in all files.
    ///
    /// # Errors
    /// A definition uses itself.
    pub fn active<'a>(
        files: &'a [Self],
        variables: &[(&str, &str)],
    ) -> Result<Vec<ActiveRule<'a>>, Diagnostic> {
        let definitions = files
            .iter()
            .flat_map(|file| &file.definitions)
            .map(|(name, value)| (name.as_str(), value));
        let scope = StatusScope {
            variables: variables.iter().copied().collect(),
            definitions: definitions.collect(),
        };
        let mut active = Vec::new();
        for file in files {
            let located = |problem: Problem| problem.located(&file.path, &file.text);
            for rule in &file.rules {
                let section = rule
                    .section
                    .and_then(|section| file.conditions.get(section));
                if section
                    .map_or(Ok(true), |(_, condition)| condition.holds(&scope))
                    .map_err(located)?
                {
                    let words = rule
                        .value
                        .words(&scope)
                        .map_err(located)?
                        .into_iter()
                        .collect();
                    let condition = section.map_or("", |(text, _)| text);
                    active.push(ActiveRule {
                        rule,
                        file: &file.path,
                        condition,
                        words,
                    });
                }
            }
        }
        Ok(active)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<NodeStatus, Diagnostic> {
        NodeStatus::read(Path::new("s.status"), text)
    }

    #[test]
    fn sections_prefixes_and_definitions_of_other_files_apply() {
        let text = "prefix s  # the suite\na : Shaky\r\n[$arch==arm]\nb: SKIP\n\n[$arch==x64] # c\nc*: FAIL\n";
        let files = [
            read(text).unwrap(),
            read("def SHAKY = PASS, FLAKY").unwrap(),
        ];
        let active = NodeStatus::active(&files, &[("arch", "x64")]).unwrap();
        let found: Vec<_> = active
            .iter()
            .map(|it| (it.rule.line, it.condition, it.words.join(" ")))
            .collect();
        assert_eq!(
            found,
            [
                (2, "", "flaky pass".to_owned()),
                (7, "$arch==x64", "fail".to_owned())
            ]
        );
        assert!(
            active[1].rule.pattern.matches_suite("s") && active[1].rule.pattern.matches_name("cd")
        );
    }

    #[test]
    fn what_is_malformed_is_an_error_with_its_place() {
        for (line, column) in [
            ("a b", 1),
            ("  a: PASS FAIL", 11),
            ("[$a=b]", 4),
            ("[]", 2),
            ("a(: SKIP", 1),
            ("a:", 3),
        ] {
            let error = read(&format!("x: PASS\n{line}\ny: PASS\n")).unwrap_err();
            assert_eq!((error.line, error.column), (2, column), "{line}: {error}");
        }
    }
}
