//! What `runner why` and `--explain` say. docs/how-to/why.md describes the answers, whose types `--json` prints.
//!
//! An answer is a fold over the events of a run: [`finding`] gathers all about one test, [`trail`] where it went,
//! what its time went into, and what each machine did. This file puts them together with what the tree says
//! today, and lays the text out on a [`Sheet`]. Times are in seconds.

pub mod finding;
pub mod trail;

use std::collections::HashMap;
use std::time::Duration;

use finding::Finding;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_suites::{Cause, InstanceProvenance, MatchedRule, Provenance};
use serde::Serialize;
use trail::MachineParts;

use crate::text::format::{clause, date, seconds};

/// The most instances with details, and the most with a line. `--json` has all.
const MAX_DETAILED: usize = 4;
const MAX_NAMED: usize = 20;

/// The run that an answer is about.
#[derive(Clone, Debug, Serialize)]
pub struct RunLabel {
    /// The run's number, or its file.
    pub name: String,
    /// When it began, in seconds since 1970.
    pub started: u64,
    /// The machine of its runner, which answers call "this machine".
    pub machine: String,
    /// The commit that was checked out.
    pub commit: Option<String>,
    /// The run's command line.
    pub command: String,
    /// Why the record is incomplete, if it is.
    pub incomplete: Option<&'static str>,
}

/// The answer about machines.
#[derive(Debug, Serialize)]
pub struct MachinesAnswer {
    /// The run.
    pub run: RunLabel,
    /// The run's machines.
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
    /// The run's machines.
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
    /// The options that were not.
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
        let incomplete = clause(" (", self.incomplete, ")");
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
        sheet.text
    }
}

impl TestAnswer {
    /// Returns the text for people.
    pub fn text(&self) -> String {
        let mut sheet = Sheet::default();
        for note in &self.notes {
            sheet.line(note);
        }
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
        sheet.text
    }

    fn write_run(&self, run: &RunLabel, sheet: &mut Sheet) {
        run.write(sheet);
        if self.results.is_empty() {
            sheet.line(&format!("{}: no result in this run", self.asked));
            sheet.rows("reason", self.absent.clone());
            sheet.row("command", &run.command);
        }
        let named = &self.results[..self.results.len().min(MAX_NAMED)];
        let mut groups = 0;
        for alike in named.chunk_by(Finding::agrees_with) {
            for finding in alike {
                sheet.line(&finding.headline());
            }
            if groups < MAX_DETAILED {
                alike[0].write(sheet);
            }
            groups += 1;
        }
        if groups > MAX_DETAILED || self.results.len() > MAX_NAMED {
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
        if let Some(machines) = &self.machines
            && self.results.iter().any(Finding::was_to_run)
        {
            machines.write_unused(sheet);
        }
    }
}

/// Comments are cut to this many characters.
const MAX_COMMENT_LENGTH: usize = 80;

/// Adds the lines. What holds for only some instances begins with their variants.
fn write_provenance(test: &Provenance, sheet: &mut Sheet) {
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
            let because = clause(": ", one.expected_because.as_ref(), "");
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
        .map(|comment| format!("  # {}", untrusted_text(comment, MAX_COMMENT_LENGTH)));
    format!(
        "{} by {rule}{}",
        says.join(", "),
        comment.unwrap_or_default()
    )
}

fn lines(
    instances: &[&InstanceProvenance],
    of: &dyn Fn(&InstanceProvenance) -> Vec<String>,
) -> Vec<String> {
    let mut pairs = Vec::new();
    for instance in instances {
        for text in of(instance) {
            pairs.push((text, format!("({})", instance.variation)));
        }
    }

    let line = |(text, names): (String, Vec<String>)| {
        if names.len() < instances.len() {
            format!("{} {text}", some_of(&names))
        } else {
            text
        }
    };
    let mut groups = grouped(pairs);
    groups.sort_by_key(|(_, names)| names.len() < instances.len());
    groups.into_iter().map(line).collect()
}

/// The most names in a list. `--json` has all.
const MAX_NAMES: usize = 4;

/// The column in which the text of a line with a label begins.
pub const TEXT_COLUMN: usize = 11;

/// Text that is being laid out.
#[derive(Debug, Default)]
pub struct Sheet {
    text: String,
    /// The label of the last line, which is not repeated.
    label: &'static str,
}

impl Sheet {
    /// Adds a line.
    pub fn line(&mut self, line: &str) {
        self.text.push_str(untrusted_text(line, LONG).trim_end());
        self.text.push('\n');
        self.label = "";
    }

    /// Adds a line that begins a paragraph.
    pub fn heading(&mut self, line: &str) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.line(line);
    }

    /// Adds a line with a label.
    pub fn row(&mut self, label: &'static str, text: &str) {
        let start = format!("  {}", if label == self.label { "" } else { label });
        self.line(&format!("{start:TEXT_COLUMN$}{text}"));
        self.label = label;
    }

    /// Adds lines with the same label.
    pub fn rows(&mut self, label: &'static str, texts: impl IntoIterator<Item = String>) {
        for text in texts {
            self.row(label, &text);
        }
    }
}

/// `3 ms`, `1.20 s`.
pub fn time(secs: f64) -> String {
    if secs < 0.9995 {
        format!("{:.0} ms", secs * 1000.0)
    } else {
        seconds(Duration::try_from_secs_f64(secs).unwrap_or(Duration::MAX))
    }
}

/// `a, b, c, d and 7 more`.
pub fn some_of(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest)) if rest.len() > 1 => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

/// Takes pairs of a text and a name, and returns each text once, with its names.
pub fn grouped(pairs: Vec<(String, String)>) -> Vec<(String, Vec<String>)> {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    let mut places = HashMap::new();
    for (text, name) in pairs {
        let place = *places.entry(text.clone()).or_insert(groups.len());
        match groups.get_mut(place) {
            Some((_, names)) => names.push(name),
            None => groups.push((text, vec![name])),
        }
    }
    groups
}

/// The name of a peer, or `this machine`.
pub fn machine(peer: Option<&String>) -> &str {
    peer.map_or("this machine", String::as_str)
}
