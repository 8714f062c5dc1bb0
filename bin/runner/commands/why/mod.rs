//! `runner why`: gathers information about a test from the recorded runs and the checkout.
//! [`flotilla_report::why`] formats the answers.

mod current_tree;
mod records;

use std::io::{self, Write};

use clap::{ArgMatches, Command, CommandFactory, Parser};
use flotilla_messages::ExitCode;
use flotilla_messages::name::{PrintedName, unquote};
use flotilla_messages::suggestion::hint;
use flotilla_plan::request::{CallerEnvironment, TestSelection};
use flotilla_report::Console;
use flotilla_report::printable::{for_stdout, printable_json};
use flotilla_report::record::{EventLogReader, RunRef};
use flotilla_report::why::{TEXT_COLUMN, TestExplanation, TestQuery, Variation, short_name_list};

use self::current_tree::CurrentTree;
use super::error::CommandError;
use super::runs::RecordedRuns;
use crate::runner::args::help::showing_only;
use crate::runner::args::{Args, from_matches};
use crate::runner::resolve::names_as_text;

/// The options of `runner why`.
#[derive(Debug, Parser)]
pub(crate) struct WhyCommand {
    /// Print a JSON object instead of text.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    run: Args,
}

/// The options that `--help` shows. A run's other options are accepted, but hidden.
const VISIBLE: &[&str] = option_ids!(WhyCommand: json, run.tree.root, run.settings.builds.outdir, run.settings.builds.arch,
    run.settings.builds.mode, run.settings.builds.shell, run.settings.select.variants, run.settings.suites.expectations);

const AFTER_HELP: &str = "\
TEST is one test, named as for a run: mjsunit/array-sort, 'mjsunit/array-sort (stress)' or its path. \
Without TEST, the answer is about the first failure of the last run.
RUN is a run number from 'runner runs list', last, last~N or a file [default: the last run with TEST].

Rules, flags and variants are read from the current checkout, using your settings and any run options that you pass here.

Exit codes:
  0  success, whatever the test's outcome was
  2  no such test or run, or an invalid option
  5  the checkout cannot be read";

/// Returns the command line of `runner why`.
pub fn command() -> Command {
    showing_only(WhyCommand::command(), VISIBLE)
        .override_usage("runner why [OPTIONS] [TEST [RUN]]")
        .about(
            "Explains why a test was skipped, where its flags come from, and when it started failing",
        )
        .after_help(AFTER_HELP)
}

/// Runs the command. Returns the exit code.
pub fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let WhyCommand { json, mut run } = from_matches(matches);
    let records = RecordedRuns::new(from_matches(matches), environment);
    let mut words = std::mem::take(&mut run.tests);
    if words.is_empty() {
        let Some(failure) = records::first_failure(records.open(&RunRef::default())?) else {
            return Err(CommandError::NoMatch(
                "the last run has no failures\nhelp: specify a test".into(),
            ));
        };
        words.push(failure.into());
    }
    let (test, named_run @ ([] | [_])) = words.split_at(1) else {
        return Err(CommandError::NoMatch(
            "expected one TEST, and at most one RUN\nhelp: see 'runner why --help'".into(),
        ));
    };
    let inquiry = Inquiry {
        given: run,
        records,
        run: named_run.first().cloned().map(RunRef::from),
    };
    let names = names_as_text("TEST", test)?;
    let answer = inquiry.about_test(&TestSelection::selector(&names[0]))?;
    let text = if json {
        let text = serde_json::to_string_pretty(&answer).map_err(io::Error::from)?;
        printable_json(&text).into_owned() + "\n"
    } else {
        Console::monochrome().fitted(TEXT_COLUMN, &for_stdout(&answer.text()))
    };
    io::stdout().lock().write_all(text.as_bytes())?;
    Ok(ExitCode::Success)
}

/// The options and recorded runs that `runner why` consults.
struct Inquiry<'a> {
    /// The run options given on this command line.
    given: Args,
    records: RecordedRuns<'a>,
    /// The run, if one was specified.
    run: Option<RunRef>,
}

impl Inquiry<'_> {
    fn named_or_last(&self) -> Result<EventLogReader, CommandError> {
        self.records.open(&self.run.clone().unwrap_or_default())
    }

    fn about_test(&self, text: &str) -> Result<TestExplanation, CommandError> {
        let store = self.records.store();
        let mut reader = if self.run.is_some() {
            Some(self.named_or_last()?)
        } else {
            self.named_or_last().ok()
        };
        let tree = CurrentTree::open(&self.given, self.records.environment, text);
        let test = asked_test(
            text,
            &tree.as_ref().map(CurrentTree::names).unwrap_or_default(),
        )?;
        let mut answer = TestExplanation {
            test: test.path.clone(),
            asked: test.name(),
            ..TestExplanation::default()
        };
        let searched = store.as_ref().map_or_default(|store| {
            // Searching all records takes seconds, so only search the latest run if the name is
            // misspelled. A deleted test is also missing from the tree, but unlike a misspelled
            // name, it appears in the history.
            let is_misspelled = tree.as_ref().is_ok_and(|tree| {
                tree.names().is_empty()
                    && records::is_unknown_to_history(store, &test)
                    && tree.misspelling_message().is_some()
            });
            records::search_runs(store, &test, is_misspelled, &mut answer.notes)
        });
        let last = reader.as_ref().and_then(EventLogReader::number);
        // Explain the latest run that contains the test, or the latest overall if none does. Prefer
        // the configuration that the options choose.
        let chosen = tree
            .as_ref()
            .ok()
            .and_then(|tree| tree.chosen_configuration(&test.path));
        let best = searched
            .iter()
            .max_by_key(|run| {
                let has_test = !run.findings.is_empty();
                (
                    has_test,
                    has_test && chosen == Some(&run.configuration),
                    run.number,
                )
            })
            .map(|run| run.number);
        if self.run.is_none() && best != last {
            if let Some(last) = last {
                let has_test = searched
                    .iter()
                    .any(|run| run.number == last && !run.findings.is_empty());
                let why = if has_test {
                    "is of another configuration"
                } else {
                    "does not have this test"
                };
                answer.notes.push(format!("The last run ({last}) {why}."));
            }
            reader = best
                .map(|number| self.records.open(&RunRef::Number(number)))
                .transpose()?;
        }
        match reader {
            Some(mut run) => {
                add_run(&mut answer, &mut run, &test, searched)?;
                // The history stores only the latest change, and only for local runs, so it does
                // not apply to any other run.
                if let Ok(store) = &store
                    && run.number().is_some()
                    && run.info().merged == 0
                    && run.number() == best
                {
                    match records::older_changes(store, &run, &test, &answer.results) {
                        Ok(changes) => answer.history = changes,
                        Err(error) => answer.notes.push(format!("Ignored: {error}")),
                    }
                }
            }
            None => answer.notes.push("No recorded runs for this build.".into()),
        }
        for warning in tree.iter().flat_map(CurrentTree::warnings) {
            notice!("runner: warning: {warning}");
        }
        answer.today = tree
            .as_ref()
            .map(|tree| tree.answers(&test))
            .unwrap_or_default();
        // A test that is in neither the run nor the tree is an error. If only the tree lacks it,
        // add a note.
        match tree {
            _ if !answer.today.is_empty() => {}
            tree if answer.results.is_empty() => {
                return Err(self.no_such_test(text, &test, tree));
            }
            Ok(_) => answer
                .notes
                .push("The current checkout does not have this test.".into()),
            Err(error) => {
                let note = format!("Cannot read the current checkout: {error}");
                answer.notes.extend(note.lines().map(str::to_owned));
            }
        }
        Ok(answer)
    }

    fn no_such_test(
        &self,
        text: &str,
        test: &TestQuery,
        tree: Result<CurrentTree, CommandError>,
    ) -> CommandError {
        let nearest_recorded = || records::nearest_test(self.named_or_last().ok()?, &test.path);
        let message =
            |near: Option<String>| format!("no test matches '{text}'{}", hint(near.as_deref()));
        CommandError::NoMatch(match tree {
            Ok(tree) if tree.names().is_empty() => tree
                .misspelling_message()
                .map_or_else(|| message(nearest_recorded()), String::from),
            Ok(_) => format!(
                "no test matches '{text}': {} has no such variant",
                test.path
            ),
            Err(error) if error.exit_code() != ExitCode::Usage => return error,
            Err(error) => match nearest_recorded() {
                None => return error,
                near => message(near),
            },
        })
    }
}

/// Returns the test that `text` refers to, given the `names` that it selects in the current tree.
fn asked_test(text: &str, names: &[String]) -> Result<TestQuery, CommandError> {
    // A test's name may itself end in parentheses, so don't parse a variant out of an exact match.
    let printed = if names == [text] {
        None
    } else {
        PrintedName::parse(text)
    };
    let typed = match (&printed, unquote(text)) {
        (Some(printed), _) => printed.name.to_string(),
        (None, Some(Ok((name, "")))) => name,
        (None, _) => text.to_owned(),
    };
    // `array-join` means `mjsunit/array-join`, although other names contain it too.
    let in_suite = Vec::from_iter(
        names
            .iter()
            .filter(|name| name.split_once('/').is_some_and(|(_, rest)| rest == typed))
            .cloned(),
    );
    let names = if in_suite.len() == 1 && !names.contains(&typed) {
        &in_suite
    } else {
        names
    };
    let path = match names {
        [one] => one.clone(),
        _ if names.is_empty() || names.contains(&typed) => typed,
        _ => {
            return Err(CommandError::NoMatch(format!(
                "'{text}' matches {} tests\nhelp: specify one: {}",
                names.len(),
                short_name_list(names)
            )));
        }
    };
    Ok(TestQuery {
        path,
        variation: printed.map(|printed| Variation::parse(printed.variation)),
    })
}

/// Adds a run's results, compared with earlier runs of the same configuration.
fn add_run(
    answer: &mut TestExplanation,
    reader: &mut EventLogReader,
    test: &TestQuery,
    all: Vec<records::SearchedRun>,
) -> Result<(), CommandError> {
    let (mut results, label) = match all.iter().find(|run| Some(run.number) == reader.number()) {
        Some(run) => (run.findings.clone(), run.label.clone()),
        None => (records::search(reader, test)?, records::label(reader)),
    };
    let earlier = records::earlier(all, reader, test, &results);
    for finding in &mut results {
        finding.compare_with_earlier(&earlier);
    }
    answer.run = Some(label);
    answer.results = results;
    Ok(())
}
