//! The answers of `runner why`. `--json` prints these types; docs/why.md describes them.

use flotilla_suites::Provenance;
use serde::Serialize;

use super::finding::Finding;
use super::machines::MachineParts;
use super::sheet::Sheet;
use super::tree_text;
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
            tree_text::write(test, &mut sheet);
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
