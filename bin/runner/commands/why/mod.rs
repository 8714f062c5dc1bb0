//! `runner why`: gathers information about a test from the recorded runs and the checkout.
//! [`flotilla_report::why`] formats the answers.

mod current_tree;
mod records;

use std::ffi::OsString;
use std::io::{self, Write};

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, CommandFactory, Parser};
use flotilla_messages::ExitCode;
use flotilla_messages::name::{PrintedName, unquote};
use flotilla_messages::nearest::hint;
use flotilla_report::Console;
use flotilla_report::format::{clause, command_line};
use flotilla_report::printable::{for_stdout, printable_json};
use flotilla_report::record::{RunReader, RunRef, RunState, os_string};
use flotilla_report::why::finding::AskedTest;
use flotilla_report::why::trail::MachineUsage;
use flotilla_report::why::{MachinesAnswer, TEXT_COLUMN, TestAnswer, some_of};
use flotilla_run::request::{Environment, Selection};

use self::current_tree::CurrentTree;
use super::error::CommandError;
use super::runs::Records;
use crate::runner::args::help::showing_only;
use crate::runner::args::{Args, from_matches};
use crate::runner::resolve::names_as_text;

/// The options of `runner why`.
#[derive(Debug, Parser)]
pub(crate) struct WhyCommand {
    /// Explain what each machine did in a run, or why it was not used.
    #[arg(long)]
    peers: bool,

    /// Print a JSON object instead of text.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    run: Args,
}

/// The options that `--help` shows. A run's other options are accepted, but hidden.
const VISIBLE: &[&str] = option_ids!(WhyCommand: peers, json, run.tree.root, run.settings.builds.outdir, run.settings.builds.arch,
    run.settings.builds.mode, run.settings.builds.shell, run.settings.select.variants, run.settings.suites.expectations);

const AFTER_HELP: &str = "\
TEST is one test, named as for a run: mjsunit/array-sort, 'mjsunit/array-sort (stress)' or its path. \
Without TEST, the answer is about the first failure of the last run, or else about its machines.

RUN is a run number from 'runner runs list', last, last~N or a file [default: the last run with TEST].

Rules, flags and variants are read from the current checkout, using the run's options. \
You can pass any run option to see what it would change.

Exit codes:
  0  success, whatever the test's outcome was
  2  no such test or run, or an invalid option
  5  the checkout cannot be read";

/// Returns the command line of `runner why`.
pub fn command() -> Command {
    showing_only(WhyCommand::command(), VISIBLE)
        .name("runner why")
        .bin_name("runner why")
        .override_usage("runner why [OPTIONS] [TEST [RUN]]\n       runner why [OPTIONS] --peers [RUN]")
        .about(
            "Explains why a test was skipped, where it ran, where the time went, and when it started failing",
        )
        .after_help(AFTER_HELP)
}

/// Runs the command. Returns the exit code.
pub fn main(matches: &ArgMatches, environment: &Environment) -> Result<ExitCode, CommandError> {
    let WhyCommand {
        mut peers,
        json,
        mut run,
    } = from_matches(matches);
    let records = Records::new(from_matches(matches), environment);
    let mut words = std::mem::take(&mut run.tests);
    if words.is_empty() && !peers {
        words.extend(records::first_failure(records.open(&RunRef::default())?).map(OsString::from));
        peers = words.is_empty();
    }
    let Some((test, named_run @ ([] | [_]))) = words.split_at_checked(usize::from(!peers)) else {
        let message = "expected one TEST or --peers, and at most one RUN";
        command()
            .error(ErrorKind::WrongNumberOfValues, message)
            .exit()
    };
    let inquiry = Inquiry {
        given: run,
        records,
        run: named_run.first().cloned().map(RunRef::from),
    };
    inquiry.print(test, json)?;
    Ok(ExitCode::Success)
}

/// The options and recorded runs that `runner why` consults.
struct Inquiry<'a> {
    /// The run options given on this command line.
    given: Args,
    records: Records<'a>,
    /// The run, if one was specified.
    run: Option<RunRef>,
}

impl Inquiry<'_> {
    fn print(&self, test: &[OsString], as_json: bool) -> Result<(), CommandError> {
        let (text, json) = match names_as_text("TEST", test)?.first() {
            Some(test) => self
                .about_test(&Selection::selector(test))
                .map(|answer| (answer.text(), serde_json::to_string_pretty(&answer)))?,
            None => self
                .about_machines()
                .map(|answer| (answer.text(), serde_json::to_string_pretty(&answer)))?,
        };
        let shown = if as_json {
            printable_json(&json.map_err(io::Error::from)?) + "\n"
        } else {
            Console::monochrome().fitted(TEXT_COLUMN, &for_stdout(&text))
        };
        Ok(io::stdout().lock().write_all(shown.as_bytes())?)
    }

    fn named_or_last(&self) -> Result<RunReader, CommandError> {
        self.records.open(&self.run.clone().unwrap_or_default())
    }

    fn about_machines(&self) -> Result<MachinesAnswer, CommandError> {
        let mut reader = self.named_or_last()?;
        let mut machines = MachineUsage::default();
        reader.play(&mut |event| machines.event(event))?;
        Ok(MachinesAnswer {
            run: records::label(&reader),
            machines,
        })
    }

    fn about_test(&self, text: &str) -> Result<TestAnswer, CommandError> {
        let store = self.records.store();
        let mut reader = if self.run.is_some() {
            Some(self.named_or_last()?)
        } else {
            self.named_or_last().ok()
        };
        // The tree determines which test `text` refers to, but a run determines the options with
        // which to open the tree. So start with the specified or last run, and reopen the tree if a
        // different run turns out to be the one to explain.
        let mut tree =
            CurrentTree::open(&self.given, self.records.environment, reader.as_ref(), text);
        let test = asked_test(
            text,
            &tree.as_ref().map(CurrentTree::names).unwrap_or_default(),
        )?;
        let mut answer = TestAnswer {
            test: test.path.clone(),
            asked: test.name(),
            ..TestAnswer::default()
        };
        let searched = store
            .as_ref()
            .map(|store| records::search_all_runs(store, &test, &mut answer.notes))
            .unwrap_or_default();
        let last = reader.as_ref().and_then(RunReader::number);
        // Explain the latest run that contains the test, or the latest overall if none does.
        let best = searched
            .iter()
            .max_by_key(|run| (!run.findings.is_empty(), run.number))
            .map(|run| run.number);
        if self.run.is_none() && best != last {
            if let Some(run) = &reader
                && let Some(last) = searched.iter().find(|run| Some(run.number) == last)
            {
                let cause = clause(
                    ": ",
                    cause_of_absence(run, last.state, &test, tree.as_ref().ok()),
                    "",
                );
                answer.notes.push(format!(
                    "The last run ({}) does not have this test{cause}.",
                    last.number
                ));
            }
            reader = best
                .map(|number| self.records.open(&RunRef::Number(number)))
                .transpose()?;
            tree = CurrentTree::open(&self.given, self.records.environment, reader.as_ref(), text);
        }
        match reader {
            Some(mut run) => {
                add_run(&mut answer, &mut run, &test, searched)?;
                if answer.results.is_empty() {
                    answer.absent = cause_of_absence(&run, run.state(), &test, tree.as_ref().ok());
                }
                // The history stores only the latest change, and only for local runs, so it does
                // not apply to any other run.
                if let Ok(store) = &store
                    && run.is_own()
                    && run.number() == best
                {
                    match records::older_changes(
                        store,
                        &run.info().configuration,
                        &test,
                        &answer.results,
                    ) {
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
        test: &AskedTest,
        tree: Result<CurrentTree, CommandError>,
    ) -> CommandError {
        let nearest_recorded = || records::nearest_test(self.named_or_last().ok()?, &test.path);
        let message =
            |near: Option<String>| format!("no test matches '{text}'{}", hint(near.as_deref()));
        CommandError::NoMatch(match tree {
            Ok(tree) if tree.names().is_empty() => tree
                .misspelling_message()
                .unwrap_or_else(|| message(nearest_recorded())),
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
fn asked_test(text: &str, names: &[String]) -> Result<AskedTest, CommandError> {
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
                some_of(names)
            )));
        }
    };
    Ok(AskedTest {
        path,
        variation: printed.map(|printed| printed.variation.to_owned()),
    })
}

/// Adds a run's results, compared with earlier runs of the same configuration.
fn add_run(
    answer: &mut TestAnswer,
    reader: &mut RunReader,
    test: &AskedTest,
    all: Vec<records::SearchedRun>,
) -> Result<(), CommandError> {
    let (mut results, machines) = records::search(reader, test)?;
    let earlier = records::earlier(all, reader, &results);
    for finding in &mut results {
        finding.compare_with_earlier(&earlier);
    }
    answer.run = Some(records::label(reader));
    answer.results = results;
    answer.machines = Some(machines);
    Ok(())
}

/// Returns why a run has no result for a test, or the possible causes; `None` if there is no
/// indication. A log does not list unselected tests, so this is inferred from the run's request.
fn cause_of_absence(
    run: &RunReader,
    state: RunState,
    test: &AskedTest,
    tree: Option<&CurrentTree>,
) -> Option<String> {
    let info = run.info();
    let builds = run.header().builds;
    let Some(build) = builds.first() else {
        return Some("the run ended before any test started".into());
    };
    if let Some(variant) = test
        .variation
        .as_ref()
        .and_then(|variation| variation.split(',').next())
        && !builds
            .iter()
            .flat_map(|build| &build.variants)
            .any(|selected| selected == variant)
    {
        return Some(format!(
            "the run did not select this variant, only {}",
            build.variants.join(", ")
        ));
    }
    // If no run would include the test, the tree's part of the answer already explains why.
    let tree = tree.filter(|tree| {
        tree.answers(test)
            .iter()
            .any(|answer| !answer.test.instances.is_empty())
    })?;
    // A merged run only keeps the request of its first part, so nothing can be inferred from it.
    if info.merged > 0 {
        return None;
    }
    let request = &info.request;
    let selects = |texts: &[String]| tree.selects(texts, os_string(&info.cwd).into(), &test.path);
    if selects(&request.tests) == Some(false) {
        return Some("the run selected other tests".into());
    }
    for text in request.exclude.chunks(1) {
        if selects(text) == Some(true) {
            return Some(format!(
                "it was excluded by --exclude {}",
                command_line(text)
            ));
        }
    }
    let mut possible = Vec::new();
    if let Some(shard) = &info.shard {
        possible.push(format!(
            "it is not in shard {} of {}",
            shard.number, shard.count
        ));
    }
    if !request.filters.is_empty() {
        possible.push("--filter did not select it".into());
    }
    if request.reruns {
        possible.push("--rerun-failed did not select it".into());
    }
    match state {
        RunState::Running => possible.push("the run has not reached it yet".into()),
        RunState::Cut => possible.push("the log ends before the run reached it".into()),
        RunState::Finished => {}
    }
    Some(possible.join(", or ")).filter(|text| !text.is_empty())
}
