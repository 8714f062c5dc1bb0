//! What a log has of a test case: enough to report it, not to run it.

use std::time::Duration;

use flotilla_messages::case::{BUILTIN, COMPILED, HARNESS};
use flotilla_messages::{
    Arg, Expectation, Judge, MarkedFlaky, Part, Program, Recipe, TestCase, TestName,
};

use super::values::{Word, nanos, outcome_of, outcome_word};

forms! {
    /// How a test is run, and what is expected of it.
    struct CaseForm {
        /// The command, with paths relative to the root.
        argv: Vec<String>,
        /// The expected outcomes.
        outcomes: Vec<Word>,
        /// The time limit.
        timeout_ns: u64,
    } optional {
        /// The indexes of the words of `argv` that are paths below the root, ascending.
        paths: Vec<usize>,
        /// Such paths within other words, ascending: the word's index, and the path's start and end in bytes.
        embedded_paths: Vec<(usize, usize, usize)>,
        /// Whether the test got the `paths` among its arguments as they are, not as absolute ones.
        relative_paths: bool,
        /// The number of words before the program (`--command-prefix`).
        prefix_words: usize,
        /// Whether the program is the built-in shell, which is two words.
        builtin: bool,
        /// The test's source, if the words `%{compiled}` and `%{compiled-harness}` stand for files made from it.
        compiled_from: Option<String>,
        /// Where the first of these files was kept, because the test failed.
        compiled_file: Option<String>,
        /// The variables that the tree sets for the test, as `NAME=value`.
        env: Vec<String>,
        /// The variables that it removes.
        unset_env: Vec<String>,
        /// The rule that expects these outcomes.
        rule: Option<String>,
        /// A rule that was not understood and may apply.
        doubt: Option<String>,
        /// Whether it is marked SLOW.
        slow: bool,
        /// Whether it is marked HEAVY.
        heavy: bool,
        /// Its group.
        group: Option<String>,
        /// Its own number of reruns.
        retries: Option<u32>,
        /// Whether only one such test runs at a time in a network namespace.
        serial: bool,
        /// Whether it is marked FLAKY.
        marked_flaky: bool,
        /// The outcomes that are expected only because of that mark.
        excused: Vec<Word>,
        /// The flags of its variant.
        variant_flags: Vec<String>,
        /// The seed that it gets.
        random_seed: Option<i64>,
    }
}

impl From<TestCase> for CaseForm {
    fn from(case: TestCase) -> Self {
        let TestCase {
            name: _,
            id: _,
            term_grace: _,
            judge: _,
            expected_file: _,
            setup: _,
            process: _,
            warm: _,
            serial,
            marked_flaky,
            prefix,
            program,
            args,
            relative_paths,
            recipe,
            env,
            unset_env,
            timeout,
            expectation,
            slow,
            heavy,
            group,
            retries,
            variant_flags,
            random_seed,
        } = case;
        let Expectation {
            outcomes,
            reason: rule,
            doubt,
        } = expectation;
        let mut form = Self {
            prefix_words: prefix.len(),
            argv: prefix,
            relative_paths,
            outcomes: outcomes.into_iter().map(outcome_word).collect(),
            timeout_ns: nanos(timeout),
            serial,
            marked_flaky: marked_flaky.is_some(),
            excused: marked_flaky
                .into_iter()
                .flat_map(|flaky| flaky.excused)
                .map(outcome_word)
                .collect(),
            builtin: program == Program::Builtin,
            compiled_from: recipe.map(|recipe| recipe.test_file().unwrap_or_default().to_owned()),
            env: env
                .into_iter()
                .map(|(name, value)| name + "=" + &value)
                .collect(),
            unset_env,
            rule,
            doubt,
            slow,
            heavy,
            group,
            retries,
            variant_flags,
            random_seed,
            ..Self::default()
        };
        form.argv.reserve(BUILTIN.len() + args.len());
        match program {
            Program::Shell(path) => form.push(path),
            Program::Builtin => form.argv.extend(BUILTIN.map(String::from)),
        }
        args.into_iter().for_each(|arg| form.push(arg));
        form
    }
}

impl CaseForm {
    fn push(&mut self, arg: Arg) {
        let index = self.argv.len();
        match &arg {
            Arg::Path(_) => self.paths.push(index),
            Arg::Embedded { before, path, .. } => {
                self.embedded_paths
                    .push((index, before.len(), before.len() + path.len()));
            }
            Arg::Text(_) | Arg::Compiled | Arg::Harness => {}
        }
        self.argv.push(match arg {
            Arg::Text(word) | Arg::Path(word) => word,
            other => other.relative(),
        });
    }

    /// The reverse of [`Self::push`].
    fn arg(&self, index: usize, word: String) -> Arg {
        let embedded = || {
            let found = self
                .embedded_paths
                .binary_search_by_key(&index, |(index, ..)| *index)
                .ok()?;
            let (_, start, end) = self.embedded_paths[found];
            let before = word.get(..start)?;
            let path = word.get(start..end)?;
            let after = word.get(end..)?;
            Some(Arg::Embedded {
                before: before.into(),
                path: path.into(),
                after: after.into(),
            })
        };
        match word.as_str() {
            _ if self.paths.binary_search(&index).is_ok() => Arg::Path(word),
            COMPILED => Arg::Compiled,
            HARNESS => Arg::Harness,
            _ => embedded().unwrap_or(Arg::Text(word)),
        }
    }

    /// Returns a case that reports show as they show the original.
    pub fn into_case(mut self, name: TestName, id: String) -> TestCase {
        let mut words = std::mem::take(&mut self.argv).into_iter().enumerate();
        let prefix = words
            .by_ref()
            .take(self.prefix_words)
            .map(|(_, word)| word)
            .collect();
        let mut args = words.map(|(index, word)| self.arg(index, word));
        let program = if self.builtin {
            args.nth(BUILTIN.len() - 1);
            Program::Builtin
        } else {
            Program::Shell(args.next().unwrap_or(Arg::Text(String::new())))
        };
        let args = args.collect();
        let recipe = self.compiled_from.map(|file| {
            let parts = if file.is_empty() {
                Vec::new()
            } else {
                vec![Part::File(file)]
            };
            Box::new(Recipe {
                parts,
                ..Recipe::default()
            })
        });
        let env = self
            .env
            .iter()
            .filter_map(|variable| variable.split_once('='));
        let outcomes = self.outcomes.iter().map(|word| outcome_of(word)).collect();
        let excused = self.excused.iter().map(|word| outcome_of(word)).collect();
        TestCase {
            name,
            id,
            prefix,
            program,
            args,
            relative_paths: self.relative_paths,
            recipe,
            env: env
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            unset_env: self.unset_env,
            timeout: Duration::from_nanos(self.timeout_ns),
            expectation: Expectation {
                outcomes,
                reason: self.rule,
                doubt: self.doubt,
            },
            slow: self.slow,
            heavy: self.heavy,
            group: self.group,
            retries: self.retries,
            variant_flags: self.variant_flags,
            random_seed: self.random_seed,
            term_grace: None,
            judge: Judge::ExitCode,
            expected_file: None,
            setup: None,
            process: None,
            serial: self.serial,
            marked_flaky: self.marked_flaky.then_some(MarkedFlaky { excused }),
            warm: None,
        }
    }
}
