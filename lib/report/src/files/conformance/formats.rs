//! Renders a run's scores as Markdown, JSON, an HTML page and a badge.

use std::collections::BTreeMap;
use std::time::SystemTime;

use flotilla_messages::RunConclusion;
use flotilla_messages::untrusted::{NAME, SHORT, untrusted_text};
use flotilla_suites::ScoringMethod;
use maud::html;
use serde_json::json;

use super::scores::{ConformanceScore, ConformanceScores, FEATURE_RULE, without_paths};
use super::view::view_data;
use crate::printable::printable_json;
use crate::record::Versions;
use crate::results::page::document;
use crate::text::format::{clause, sentence, time};
use crate::text::printable::on_one_line;
use crate::text::stream::{Console, TextStyle};

/// The directory depth in Markdown and JSON.
const TABLE_DEPTH: usize = 2;
/// The width of the bars on the console.
const BAR_COLUMNS: u64 = 20;

/// The rows of a table: a name and its score.
type Rows = Vec<(String, ConformanceScore)>;

/// A run's scores, with the context needed to interpret them.
pub struct ScoreCard<'a> {
    /// The scores.
    pub scores: &'a ConformanceScores,
    /// The file name of the engine; empty if it is not known.
    pub engine: &'a str,
    /// When the run started.
    pub started: SystemTime,
    /// What was tested.
    pub versions: &'a Versions,
    /// The reason why the scores may not cover all tests, if any.
    pub partial_because: Option<String>,
    /// Whether the score is partial because selected tests have no result.
    pub lacks_results: bool,
    /// How the run ended.
    pub conclusion: RunConclusion,
}

impl ScoreCard<'_> {
    /// Returns `81.2 %`, or `81.2 % (partial)`.
    fn score(&self) -> String {
        let partial = if self.partial_because.is_some() {
            " (partial)"
        } else {
            ""
        };
        format!("{}{partial}", self.scores.total().percent())
    }

    fn title(&self) -> String {
        let engine = Some(on_one_line(self.engine)).filter(|engine| !engine.is_empty());
        format!(
            "{}{}: {}",
            self.scores.suite(),
            clause(" on ", engine, ""),
            self.score()
        )
    }

    fn counts(&self) -> String {
        let total = self.scores.total();
        format!(
            "Files that pass: {} of {} (failing: {}, skipped: {}). {}",
            total.passed,
            total.tests,
            total.failed(),
            total.skipped,
            self.scores.rule()
        )
    }

    /// Returns what a reader needs to compare the scores with others.
    fn provenance(&self) -> String {
        let [engine, suite] = [&self.versions.engine, &self.versions.suite]
            .map(|version| untrusted_text(version.as_deref().unwrap_or("unknown"), SHORT));
        let date = time(self.started);
        format!("Date: {date} UTC. Engine version: {engine}. Suite revision: {suite}.")
    }

    /// Returns a warning if tests are missing, or if the run failed even though no test did.
    fn warning(&self) -> Option<String> {
        let ending = || sentence(&on_one_line(&self.conclusion.to_string()));
        match &self.partial_because {
            Some(_) if self.lacks_results => Some(format!("The scores are partial. {}", ending())),
            Some(why) => Some(format!("The scores are partial: {}.", on_one_line(why))),
            None if self.scores.total().failed() == 0 && !self.conclusion.is_passed() => {
                Some(ending())
            }
            None => None,
        }
    }

    /// Returns a Markdown document.
    pub fn markdown(&self) -> String {
        let mut parts = vec![
            format!("# {}\n", escaped(&self.title())),
            format!("{}\n", self.counts()),
            format!("{}\n", escaped(&self.provenance())),
        ];
        parts.extend(self.warning().map(|warning| warning + "\n"));
        parts.extend(tables(self.scores));
        let features = features(self.scores);
        if !features.is_empty() {
            parts.extend([format!("{FEATURE_RULE}\n"), table("feature", &features)]);
        }
        parts.join("\n")
    }

    /// Returns a JSON object.
    pub fn json(&self) -> String {
        let mut document = json!({
            "conclusion": self.conclusion,
            "partial": self.partial_because,
            "date": time(self.started),
            "versions": self.versions,
            "total": self.scores.total(),
            "areas": BTreeMap::from_iter(self.scores.directories(TABLE_DEPTH)),
        });
        if self.scores.scoring == ScoringMethod::ByFeature {
            document["editions"] = json!(BTreeMap::from_iter(self.scores.editions()));
            document["features"] = json!(self.scores.features());
        }
        if self.scores.scoring == ScoringMethod::BySubtest {
            document["other_scopes"] = json!(BTreeMap::from_iter(self.scores.other_scopes()));
        }
        printable_json(&format!("{document:#}\n")).into_owned()
    }

    /// Returns a self-contained HTML page. It is meant to be published, so it omits paths and the
    /// details of the run's conclusion, which may name machines.
    pub fn page(&self) -> String {
        let mut warning = self.warning();
        let is_about_selection = self.partial_because.is_some() && !self.lacks_results;
        if warning.is_some() && !is_about_selection {
            warning = Some(format!(
                "{}. Tests without a result are not counted.",
                self.conclusion.headline()
            ));
        }
        let header = html! {
            header.top { div.wrap.stack.score-header {
                h1 { (self.title()) }
                p { (self.counts()) }
                p.muted { (without_paths(&self.provenance())) }
                @if let Some(warning) = warning { p.note.warn { (without_paths(&warning)) } }
            } }
        };
        document(
            &self.title(),
            header,
            "scorePage(data);",
            &view_data(self.scores),
        )
    }

    /// Returns an SVG image for a README.
    pub fn badge(&self) -> String {
        let label = self.scores.suite();
        let score = self.score();
        // The text cannot be measured here, so estimate its width at 7 pixels per character.
        let [left, right] = [label, &score].map(|text| 7 * text.len() + 10);
        let color = if self.partial_because.is_some() {
            "#8a5700"
        } else {
            "#1f5fcc"
        };
        let badge = html! {
            svg xmlns="http://www.w3.org/2000/svg" width=(left + right) height="20" role="img" {
                title { (self.title()) }
                rect width=(left) height="20" fill="#555" {}
                rect x=(left) width=(right) height="20" fill=(color) {}
                g fill="#fff" text-anchor="middle" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11" {
                    text x=(left / 2) y="14" { (label) }
                    text x=(left + right / 2) y="14" { (score) }
                }
            }
        };
        badge.into_string() + "\n"
    }
}

/// Draws the scores for the end of a run: `built-ins  ######....  61.2 %  14000 of 22876`.
pub fn overview(scores: &ConformanceScores, console: &Console) -> String {
    let mut areas = scores.directories(1);
    areas.push(("all".into(), scores.total()));
    let mut others = scores.other_scopes();
    for (name, _) in &mut others {
        name.push_str(" (unscored)");
    }
    let tables = [areas, scores.editions(), others];
    let names = tables.iter().flatten().map(|(name, _)| name.len());
    let width = names.max().unwrap_or_default().min(NAME);
    let digits = scores.total().tests.to_string().len();

    let title = match scores.scoring {
        ScoringMethod::BySubtest => {
            "Mean score of the .any.js files, and those that pass entirely:"
        }
        _ => "Files that pass in all modes:",
    };
    let mut text = console.styled(TextStyle::Strong, title);
    for rows in tables.iter().filter(|rows| !rows.is_empty()) {
        text.push('\n');
        for (name, score) in rows {
            let name = untrusted_text(name, NAME);
            let full = (score.rate() * BAR_COLUMNS as f64) as usize;
            let bar = console.styled(TextStyle::Good, &"█".repeat(full))
                + &console.styled(TextStyle::Faint, &"·".repeat(BAR_COLUMNS as usize - full));
            let skipped = clause(
                ", ",
                (score.skipped > 0).then_some(score.skipped),
                " skipped",
            );
            text.push_str(&format!(
                "  {name:width$}  {bar} {:>7}  {:digits$} of {}{skipped}\n",
                score.percent(),
                score.passed,
                score.tests
            ));
        }
    }
    text + "\n"
}

/// Returns the rows of the features.
fn features(scores: &ConformanceScores) -> Rows {
    let mut rows = Rows::new();
    for (name, score, note) in scores.features_with_notes() {
        rows.push((format!("{name}{}", clause(" (", note, ")")), score));
    }
    rows
}

/// Formats the tables of directories, of editions and of other scopes.
fn tables(scores: &ConformanceScores) -> Vec<String> {
    let mut rows = scores.directories(TABLE_DEPTH);
    rows.push(("all".into(), scores.total()));
    let title = match scores.scoring {
        ScoringMethod::ByFeature => "area",
        ScoringMethod::ByModule => "module",
        ScoringMethod::BySubtest => "directory",
    };
    let others = [
        ("edition", scores.editions()),
        ("not in the score", scores.other_scopes()),
    ];
    let mut tables = vec![table(title, &rows)];
    for (title, rows) in others.iter().filter(|(_, rows)| !rows.is_empty()) {
        tables.push(table(title, rows));
    }
    tables
}

/// Escapes a line of text for Markdown.
fn escaped(line: &str) -> String {
    let mut text = String::new();
    for letter in line.chars() {
        if "\\`*[]<>|&~$@".contains(letter) {
            text.push('\\');
        }
        text.push(letter);
    }
    text
}

/// Formats a Markdown table that is also readable as plain text.
fn table(title: &str, rows: &Rows) -> String {
    let rows = Vec::from_iter(
        rows.iter()
            .map(|(name, score)| (escaped(&untrusted_text(name, SHORT)), score)),
    );
    let widths = rows.iter().map(|(name, _)| name.chars().count());
    // Cap the width, so that one very long name in a record does not widen all rows.
    let width = widths.fold(title.len(), usize::max).min(100);
    let mut text = format!("| {title:<width$} | passed |  files |         | skipped |\n");
    text.push_str(&format!(
        "|-{:-<width$}-|-------:|-------:|--------:|--------:|\n",
        ""
    ));
    for (name, score) in &rows {
        let ConformanceScore {
            passed,
            skipped,
            tests,
            ..
        } = score;
        text.push_str(&format!(
            "| {name:<width$} | {passed:>6} | {tests:>6} | {:>7} | {skipped:>7} |\n",
            score.percent()
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use flotilla_messages::RunEnd;
    use insta::assert_snapshot;

    use super::*;
    use crate::files::conformance::scores::tests::sample;

    fn card<'a>(scores: &'a ConformanceScores, partial: Option<&str>) -> ScoreCard<'a> {
        let end = RunEnd::broken(Default::default(), Default::default(), "no disk".into());
        ScoreCard {
            scores,
            engine: "myjs",
            started: SystemTime::UNIX_EPOCH,
            versions: &Versions {
                engine: None,
                suite: None,
            },
            partial_because: partial.map(String::from),
            lacks_results: true,
            conclusion: end.conclusion(),
        }
    }

    #[test]
    fn markdown_has_the_score_in_its_title() {
        assert_snapshot!(card(&sample(), Some("the selection was: built-ins")).markdown());
    }

    #[test]
    fn a_partial_score_is_attributed_to_the_selection_if_no_result_is_missing() {
        let scores = sample();
        let card = ScoreCard {
            lacks_results: false,
            ..card(&scores, Some("the selection was: a"))
        };
        for text in [card.markdown(), card.page()] {
            assert!(text.contains("The scores are partial: the selection was: a."));
        }
    }

    #[test]
    fn the_badge_says_if_the_run_was_partial() {
        assert!(card(&sample(), None).badge().contains(">22.2 %<"));
        assert!(
            card(&sample(), Some("why"))
                .badge()
                .contains(">22.2 % (partial)<")
        );
    }

    #[test]
    fn the_page_escapes_names_and_omits_paths_and_the_cause_of_an_abort() {
        let page = card(&sample(), None).page();
        assert!(page.contains("<h1>test262 on myjs: 22.2 %</h1>"));
        assert!(page.contains("u003ctypes>") && !page.contains("<types>"));
        let page = card(&sample(), Some("the selection was: /home/me/a")).page();
        assert!(page.contains("22.2 % (partial)</h1>"));
        assert!(!page.contains("no disk") && !page.contains("/home/me"));
    }
}
