//! What `runner why` and `--explain` say: folds over the events of a run, and their text. Times are in seconds.

pub mod finding;
pub mod machines;
pub mod sheet;
pub mod trail;

use flotilla_messages::untrusted::untrusted_text;
use flotilla_suites::{Cause, InstanceProvenance, MatchedRule, Provenance};
use serde::Serialize;

use self::finding::Finding;
use self::machines::MachineParts;
use self::sheet::{Sheet, grouped, some_of};
use crate::format::date;

/// The most instances with details, and the most with a line. `--json` has all.
const MAX_DETAILED: usize = 4;
const MAX_NAMED: usize = 20;

/// The run that an answer is about.
#[derive(Clone, Debug, Serialize)]
pub struct RunLabel {
    /// Its number, or its file.
    pub name: String,
    /// When it began, in seconds since 1970.
    pub started: u64,
    /// The machine of its runner, which answers call "this machine".
    pub machine: String,
    /// The commit that was checked out.
    pub commit: Option<String>,
    /// Its command line.
    pub command: String,
    /// Why the record is incomplete, if it is.
    pub incomplete: Option<&'static str>,
}

/// The answer about machines.
#[derive(Debug, Serialize)]
pub struct MachinesAnswer {
    /// The run.
    pub run: RunLabel,
    /// Its machines.
    pub machines: MachineParts,
}

/// The answer about a test.
#[derive(Debug, Default, Serialize)]
pub struct TestAnswer {
    /// `suite/name`.
    pub test: String,
    /// What limits the answer: a record that is missing or damaged, a tree that cannot be read.
    pub notes: Vec<String>,
    /// The run, if one is recorded.
    pub run: Option<RunLabel>,
    /// What became of the test in it.
    pub results: Vec<Finding>,
    /// The name that was asked for, with its variant.
    #[serde(skip)]
    pub asked: String,
    /// Why there are no results, if that is known.
    pub absent: Option<String>,
    /// The changes of its outcome that only the history still has.
    pub history: Vec<String>,
    /// Its machines.
    pub machines: Option<MachineParts>,
    /// What the tree says now, for each build.
    pub today: Vec<TreeAnswer>,
}

/// What the tree says now.
#[derive(Debug, Serialize)]
pub struct TreeAnswer {
    /// The engine, after architecture and mode where they mean something.
    pub build: String,
    /// The options that were taken over from the run.
    pub options_of_run: Option<String>,
    /// Those that were not.
    pub options_left_out: Option<String>,
    /// The rules, flags and variants.
    #[serde(flatten)]
    pub test: Provenance,
}

impl RunLabel {
    fn write(&self, sheet: &mut Sheet) {
        let commit = self
            .commit
            .as_ref()
            .map(|commit| format!(", commit {commit:.10}"))
            .unwrap_or_default();
        let incomplete = self
            .incomplete
            .map(|why| format!(" ({why})"))
            .unwrap_or_default();
        sheet.heading(&format!(
            "Run {} on {}, {}{commit}{incomplete}",
            self.name,
            self.machine,
            date(self.started)
        ));
    }
}

impl MachinesAnswer {
    /// Returns the text for people.
    pub fn text(&self) -> String {
        let mut sheet = Sheet::default();
        self.run.write(&mut sheet);
        self.machines.write(&mut sheet);
        sheet.to_string()
    }
}

impl TestAnswer {
    /// Returns the text for people.
    pub fn text(&self) -> String {
        let mut sheet = Sheet::default();
        self.notes.iter().for_each(|note| sheet.line(note));
        if let Some(run) = &self.run {
            self.write_run(run, &mut sheet);
        }
        for TreeAnswer {
            build,
            options_of_run,
            options_left_out,
            test,
        } in &self.today
        {
            sheet.heading(&format!("{} in the current tree ({build})", self.test));
            sheet.rows(
                "with",
                options_of_run
                    .iter()
                    .map(|options| format!("{options}, as in the run")),
            );
            sheet.rows(
                "without",
                options_left_out
                    .iter()
                    .map(|options| format!("{options}, which the run had")),
            );
            write_provenance(test, &mut sheet);
        }
        sheet.to_string()
    }

    fn write_run(&self, run: &RunLabel, sheet: &mut Sheet) {
        run.write(sheet);
        if self.results.is_empty() {
            sheet.line(&format!("{}: no result in this run", self.asked));
            sheet.rows("reason", self.absent.clone());
            sheet.row("command", &run.command);
        }
        for (number, finding) in self.results.iter().take(MAX_NAMED).enumerate() {
            sheet.line(&finding.headline());
            if number < MAX_DETAILED {
                finding.write(sheet);
            }
        }
        if self.results.len() > MAX_DETAILED {
            let all = self.results.len();
            let unexpected = self.results.iter().filter(|one| one.unexpected).count();
            sheet.line(&format!(
                "{all} results, {unexpected} unexpected; for details, ask for 'TEST (VARIANT)' or use --json"
            ));
        }
        sheet.rows("changed", self.history.clone());
        if self.results.iter().any(|one| one.unexpected) {
            sheet.row(
                "see",
                &format!(
                    "'runner runs replay {}' for the full output and the command",
                    run.name
                ),
            );
        }
        if let Some(machines) = self
            .machines
            .as_ref()
            .filter(|_| self.results.iter().any(Finding::was_to_run))
        {
            machines.write_briefly(sheet);
        }
    }
}

/// Comments are cut to this many characters.
const LONGEST_COMMENT: usize = 80;

/// Adds the lines. What holds for only some instances begins with their variants.
pub fn write_provenance(test: &Provenance, sheet: &mut Sheet) {
    sheet.rows("file", test.source.clone());
    sheet.rows("left out", test.left_out.iter().map(ToString::to_string));
    sheet.rows(
        "left out",
        test.not_by_default
            .iter()
            .map(|why| format!("unless it is named: {why}")),
    );
    let all: Vec<&InstanceProvenance> = test.instances.iter().collect();
    let running: Vec<&InstanceProvenance> = test
        .instances
        .iter()
        .filter(|one| one.skipped.is_none())
        .collect();
    sheet.rows(
        "skipped",
        lines(&all, &|one| {
            let by = |cause: &Cause| one.rules.iter().find(|matched| matched.rule == *cause);
            one.skipped
                .iter()
                .map(|cause| by(cause).map_or_else(|| cause.to_string(), rule))
                .collect()
        }),
    );
    sheet.rows(
        "expects",
        lines(&running, &|one| {
            let because = one
                .expected_because
                .as_ref()
                .map(|why| format!(": {why}"))
                .unwrap_or_default();
            vec![format!(
                "{} within {} s{because}",
                one.expected.join(" or "),
                one.time_limit.unwrap_or_default()
            )]
        }),
    );
    sheet.rows(
        "rules",
        lines(&all, &|one| {
            one.rules
                .iter()
                .filter(|matched| Some(&matched.rule) != one.skipped.as_ref())
                .map(rule)
                .collect()
        }),
    );
    sheet.rows(
        "flags",
        lines(&running, &|one| {
            one.flags
                .iter()
                .map(|given| format!("{} from {}", given.flags.join(" "), given.from))
                .collect()
        }),
    );
    let mut variants: Vec<String> = running.iter().map(|one| one.variation.clone()).collect();
    variants.dedup();
    let separator = if variants.iter().any(|one| one.contains(',')) {
        "; "
    } else {
        ", "
    };
    sheet.rows(
        "runs in",
        (!variants.is_empty()).then(|| variants.join(separator)),
    );
    // Without instances, the question was about a variant that the test lacks.
    let lacks = test
        .lacks
        .iter()
        .filter(|lacked| all.is_empty() || !running.is_empty() && !lacked.is_by_suite());
    sheet.rows(
        "not in",
        lacks.map(|lacked| format!("{}: {}", some_of(&lacked.variants), lacked.because)),
    );
}

fn rule(
    MatchedRule {
        rule,
        says,
        comment,
    }: &MatchedRule,
) -> String {
    let comment = comment
        .as_ref()
        .map(|comment| format!("  # {}", untrusted_text(comment, LONGEST_COMMENT)));
    format!(
        "{} by {rule}{}",
        says.join(", "),
        comment.unwrap_or_default()
    )
}

fn variation(instance: &InstanceProvenance) -> String {
    format!("({})", instance.variation)
}

fn lines(
    instances: &[&InstanceProvenance],
    of: &dyn Fn(&InstanceProvenance) -> Vec<String>,
) -> Vec<String> {
    let pairs = instances
        .iter()
        .flat_map(|one| of(one).into_iter().map(|text| (text, variation(one))));
    let line = |(text, names): (String, Vec<String>)| match names.len() < instances.len() {
        true => format!("{} {text}", some_of(&names)),
        false => text,
    };
    let mut groups = grouped(pairs.collect());
    groups.sort_by_key(|(_, names)| names.len() < instances.len());
    groups.into_iter().map(line).collect()
}
