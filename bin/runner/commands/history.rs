//! `runner history`: shows the history of earlier runs. It opens the file read-only, so that it
//! never blocks a run.

use std::collections::BTreeSet;

use chrono::{DateTime, Local, SecondsFormat, Utc};
use clap::{ArgMatches, Command, CommandFactory, Parser, ValueEnum};
use flotilla_history::{HistoryReader, TestHistory, TestRecord};
use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::wording::counted;
use flotilla_messages::{ExitCode, Outcome, TestName};
use flotilla_options::Origin;
use flotilla_plan::plan::{TreeSetup, VariantSelectors};
use flotilla_plan::request::{CallerEnvironment, TestIdParts, TestList, TestSelection};
use flotilla_plan::{PlanError, RunRequest, history};
use flotilla_report::Console;
use flotilla_report::printable::printable_json;
use flotilla_suites::{NameSelection, TreeDescription, TreeOptions};
use serde::Serialize;

use super::error::CommandError;
use super::output::print;
use crate::runner::args::help::showing_only;
use crate::runner::args::{Args, from_matches};
use crate::runner::resolve::{CommandMode, print_note, resolve};

/// The options of `runner history`.
#[derive(Debug, Parser)]
pub(crate) struct HistoryCommand {
    /// Print a JSON array instead of text.
    #[arg(long)]
    json: bool,

    /// Maximum number of tests to show for each configuration; 0 shows all.
    #[arg(short, value_name = "N", default_value_t = 20)]
    n: usize,

    #[command(flatten)]
    run: Args,
}

/// A view that the first argument can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum HistoryView {
    Slowest,
    Flaky,
}

/// The options that `--help` shows: those that select a checkout and a configuration. Other run
/// options are accepted but hidden.
const VISIBLE: &[&str] = option_ids!(HistoryCommand: json, n, run.tests, run.tree.root, run.tree.no_config,
    run.settings.builds.arch_and_mode, run.settings.builds.outdir, run.settings.builds.arch, run.settings.builds.mode, run.settings.suites.test_root,
    run.settings.builds.shell, run.settings.suites.shell_dir, 
    run.settings.invocation.extra_flags, run.settings.invocation.command_prefix);

/// Returns the command line of `runner history`.
pub fn command() -> Command {
    showing_only(HistoryCommand::command(), VISIBLE)
        .override_usage("runner history [OPTIONS] [slowest|flaky] [TESTS]...")
        .about("Shows the history of a checkout: its slow and flaky tests")
        .after_help(
            "Without slowest or flaky, both lists are shown; --json shows only the slowest.\n\n\
             A test is flaky if it failed and then passed in the same run (--retries).\n\n\
             Shows all configurations. To select one, repeat the options of its runs, such as --arch, --mode, --shell, \
             --isolates, --gc-stress or --extra-flags.\n\n\
             Exit codes:\n  \
             0  success\n  \
             2  no matching history, or an invalid option\n  \
             5  the history cannot be read",
        )
}

/// Runs the command. Returns the exit code.
pub fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let HistoryCommand { json, n, mut run } = from_matches(matches);
    let named = run
        .tests
        .first()
        .and_then(|word| HistoryView::from_str(word.to_str()?, false).ok());
    run.tests.drain(..usize::from(named.is_some()));
    let views = match named {
        Some(view) => vec![view],
        None if json => vec![HistoryView::Slowest],
        None => HistoryView::value_variants().to_vec(),
    };
    let request = resolve(&run, &CommandMode::Inquiry, environment, &print_note)?;
    if !run.exclude.is_empty() || !run.filter.is_empty() {
        return Err(CommandError::FilteredHistory);
    }
    // The suites are not read: the requested tests may no longer be in the tree.
    let setup = TreeSetup::new(&request)?;
    let tests = selectors(&request.selection)?;
    let descriptions = setup.describe()?;
    let is_chosen = request.origins.chooses_build(Origin::CommandLine)
        || !run.settings.invocation.configuration().is_empty();
    let readers = open_histories(&descriptions, &request, is_chosen)?;
    let printed_names = VariantSelectors::new(&tests);
    let tests = VariantSelectors::selectors(&tests);
    let wanted = NameSelection::read(&TreeOptions {
        tests,
        ..setup.first_build()
    })?;
    let mut matched = BTreeSet::new();
    let mut all = Vec::new();
    // All configurations of a history file share its IDs, so each file is only scanned once.
    let mut queries = Vec::new();
    for (reader, configurations) in &readers {
        let ids = reader.few_ids(|id| wanted.matches(TestIdParts::new(id).path, |_| ()))?;
        queries.extend(
            configurations
                .iter()
                .map(|configuration| (reader, configuration, ids.clone())),
        );
    }
    for (reader, configuration, ids) in queries {
        let mut kept = reader.tests(configuration, ids.as_deref(), |test| {
            let name = TestIdParts::new(&test.id);
            let mut selectors = Vec::new();
            let is_wanted = wanted.matches(name.path, |text| selectors.push(text.to_owned()));
            let variation = TestName {
                variant: name.variant.into(),
                detail: name.mode.map(String::from),
                ..TestName::default()
            };
            if !is_wanted || !printed_names.allow(&variation, &selectors) {
                return false;
            }
            matched.extend(selectors);
            views.iter().any(|view| belongs(*view, &test.record))
        })?;
        let hides_default_variant = !json && kept.iter().all(|test| test.variation == "default");
        if hides_default_variant && descriptions.iter().all(|tree| tree.has_only_custom_suites) {
            for test in &mut kept {
                test.variation.clear();
            }
        }
        all.push((configuration.clone(), kept));
    }
    let mut unknown: Vec<&str> = wanted
        .typed()
        .into_iter()
        .filter(|text| !matched.contains(*text))
        .collect();
    printed_names.retain_unmatched(&mut unknown, |text| text);
    if !unknown.is_empty() {
        return Err(CommandError::NoMatch(format!(
            "no test in the history matches {}",
            unknown.join(", ")
        )));
    }
    let limit = if n == 0 { usize::MAX } else { n };
    let text = if json {
        printable_json(&as_json(views[0], &all, limit)).into_owned()
    } else {
        Console::monochrome().fitted(4, &as_text(&views, &all, limit))
    };
    print(&text)?;
    Ok(ExitCode::Success)
}

/// Opens the histories of these builds, and returns each with the names of its recorded
/// configurations. With `is_chosen`, only the configurations that `request` selects are included.
fn open_histories(
    descriptions: &[TreeDescription],
    request: &RunRequest,
    is_chosen: bool,
) -> Result<Vec<(HistoryReader, Vec<String>)>, CommandError> {
    let joint = history::joint_history(descriptions, request)
        .ok_or_else(|| CommandError::NoHistory("this machine".into()))?;
    let mut builds = history::build_histories(descriptions, request);
    builds.push(joint.clone());
    let mut readers = Vec::new();
    let mut known = Vec::new();
    for path in BTreeSet::from_iter(builds.iter().map(|build| &build.path)) {
        let Some(reader) = HistoryReader::open(path)? else {
            continue;
        };
        let mut names = reader.configurations()?;
        known.extend(names.clone());
        let is_wanted = |name: &str| {
            builds
                .iter()
                .any(|build| build.configurations.all().any(|wanted| wanted == name))
        };
        names.retain(|name| !is_chosen || is_wanted(name));
        readers.push((reader, names));
    }
    if readers.is_empty() {
        return Err(CommandError::NoHistory(joint.path.display().to_string()));
    }
    if is_chosen && readers.iter().all(|(_, names)| names.is_empty()) {
        return Err(CommandError::Configuration {
            wanted: joint.configurations.shared,
            known: if known.is_empty() {
                "none".into()
            } else {
                known.join("; ")
            },
        });
    }
    Ok(readers)
}

/// Returns the selectors for TESTS and for the tests in `--test-list`.
fn selectors(selection: &TestSelection) -> Result<Vec<String>, PlanError> {
    let mut typed = selection.tests.clone();
    if let Some(path) = &selection.test_list {
        let list = TestList::read(path, typed.is_empty(), &Default::default())?;
        typed.extend(list.tests.into_iter().map(|(_line, test)| test));
    }
    Ok(typed
        .iter()
        .map(|test| TestSelection::selector(test))
        .collect())
}

/// Whether a record belongs in this view.
fn belongs(view: HistoryView, record: &TestRecord) -> bool {
    match view {
        HistoryView::Slowest => record.mean.millis().is_some(),
        HistoryView::Flaky => record.is_flaky(),
    }
}

/// Returns a view's tests in display order.
fn tests_in_view(view: HistoryView, all: &[TestHistory]) -> Vec<&TestHistory> {
    let mut kept = Vec::from_iter(all.iter().filter(|test| belongs(view, &test.record)));
    kept.sort_by_key(|test| &test.id);
    kept.sort_by(|a, b| {
        let a = &a.record;
        let b = &b.record;
        match view {
            HistoryView::Slowest => b
                .mean
                .millis()
                .unwrap_or_default()
                .total_cmp(&a.mean.millis().unwrap_or_default()),
            HistoryView::Flaky => (b.last_flaky, b.flaky_runs).cmp(&(a.last_flaky, a.flaky_runs)),
        }
    });
    kept
}

fn as_text(views: &[HistoryView], all: &[(String, Vec<TestHistory>)], limit: usize) -> String {
    let mut text = String::new();
    for (configuration, kept) in all {
        text.push_str(&format!("{}:\n", heading(configuration, all)));
        for view in views {
            let (title, none) = match view {
                HistoryView::Slowest => ("slowest", "no durations yet"),
                HistoryView::Flaky => ("flaky", "no flaky tests"),
            };
            let kept = tests_in_view(*view, kept);
            if kept.is_empty() {
                text.push_str(&format!("  {none}\n"));
            } else if views.len() > 1 {
                text.push_str(&format!("  {title}:\n"));
            }
            for entry in kept.iter().take(limit) {
                text.push_str(&format!("  {}\n", line(*view, entry)));
            }
            if kept.len() > limit {
                text.push_str(&format!(
                    "  ... and {} more (-n 0: all)\n",
                    kept.len() - limit
                ));
            }
        }
    }
    text
}

/// Formats a configuration as a heading. A long one is shortened to its build, its engine and the
/// arguments that distinguish it from the rest of `all`.
fn heading(configuration: &str, all: &[(String, Vec<TestHistory>)]) -> String {
    const MAX_LENGTH: usize = 100;
    if configuration.len() <= MAX_LENGTH {
        return configuration.into();
    }
    let is_distinctive = |word: &&str| {
        !all.iter()
            .all(|(other, _)| other.split(' ').any(|other_word| other_word == *word))
    };
    let mut words = configuration.split(' ');
    let mut shown = Vec::from_iter(
        words
            .by_ref()
            .take("ARCH.MODE with ENGINE".split(' ').count()),
    );
    shown.push("...");
    shown.extend(words.filter(is_distinctive));
    shown.join(" ")
}

fn line(view: HistoryView, test: &TestHistory) -> String {
    let record = &test.record;
    let mut name = quote_if_ambiguous(TestIdParts::new(&test.id).path).into_owned();
    if !test.variation.is_empty() {
        name += &format!(" ({})", test.variation);
    }
    let unexpected = if record.last.as_expected {
        ""
    } else {
        ", unexpected"
    };
    let runs = counted(record.runs, "run");
    match view {
        HistoryView::Slowest => {
            let seconds = record.mean.millis().unwrap_or_default() / 1000.0;
            format!(
                "{seconds:9.3} s  {name}: {}{unexpected} ({runs})",
                record.last.outcome
            )
        }
        HistoryView::Flaky => {
            let retried = times(record.flaky_runs);
            let unexpected_runs = record.unexpected;
            format!(
                "{}  {name}: passed only on a retry {retried}; {runs}, {unexpected_runs} unexpected",
                local(record.last_flaky)
            )
        }
    }
}

fn times(count: u32) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        _ => format!("{count} times"),
    }
}

fn time(seconds: u64) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(i64::try_from(seconds).ok()?, 0)
}

/// Formats a Unix timestamp in the local time zone.
fn local(seconds: u64) -> String {
    let time = time(seconds).map(|time| {
        time.with_timezone(&Local)
            .format("%Y-%m-%d %H:%M:%S")
            .to_string()
    });
    time.unwrap_or_else(|| "?".to_owned())
}

/// One test in JSON. Times are in UTC.
#[derive(Serialize)]
struct TestHistoryJson<'a> {
    configuration: &'a str,
    name: &'a str,
    variant: String,
    id: &'a str,
    mean_seconds: Option<f32>,
    outcome: &'static str,
    as_expected: bool,
    previous_outcome: Option<&'static str>,
    changed_from: Option<&'static str>,
    runs: u32,
    unexpected: u32,
    changes: u32,
    flaky: bool,
    flaky_runs: u32,
    last_run: Option<String>,
    last_change: Option<String>,
    last_flaky: Option<String>,
}

fn as_json(view: HistoryView, all: &[(String, Vec<TestHistory>)], limit: usize) -> String {
    let utc = |seconds: u64| {
        if seconds == 0 {
            return None;
        }
        Some(time(seconds)?.to_rfc3339_opts(SecondsFormat::Secs, true))
    };
    let mut shown = Vec::new();
    for (configuration, kept) in all {
        for test in tests_in_view(view, kept).into_iter().take(limit) {
            let TestHistory { id, record, .. } = test;
            shown.push(TestHistoryJson {
                configuration,
                name: TestIdParts::new(id).path,
                variant: test.variation.clone(),
                id,
                mean_seconds: record.mean.millis().map(|millis| millis / 1000.0),
                outcome: record.last.outcome.as_str(),
                as_expected: record.last.as_expected,
                previous_outcome: record.previous.map(|previous| previous.outcome.as_str()),
                changed_from: record.changed_from.map(Outcome::as_str),
                runs: record.runs,
                unexpected: record.unexpected,
                changes: record.changes,
                flaky: record.is_flaky(),
                flaky_runs: record.flaky_runs,
                last_run: utc(record.last_run),
                last_change: utc(record.last_change),
                last_flaky: utc(record.last_flaky),
            });
        }
    }
    // Cannot fail: numbers and strings only.
    serde_json::to_string(&shown).unwrap_or_default() + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        HistoryCommand::command().debug_assert();
    }
}
