//! GitHub Actions: failures as annotations, and a summary of the run on the job's page.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;

use flotilla_messages::{Event, EventKind, ExitCode, Reporter, RunEnd, TestName, TestReport};
use flotilla_os::PathExt;

use crate::record::ShardForm;
use crate::results::context::ReporterContext;
use crate::results::failed_tests::FailedTests;
use crate::results::failure;
use crate::results::fixed_tests::FixedTests;
use crate::results::source_place::SourceLocation;
use crate::results::summary::summary_line;
use crate::text::format::{and_more, clause, sentence};
use crate::text::markdown::escape_markdown;
use crate::text::stream::Console;

/// The number of error annotations that GitHub shows per step.
const MAX_ANNOTATIONS: usize = 10;
/// The maximum number of flaky tests, of fixed tests and of warnings in the summary.
const MAX_NAMED: usize = 20;
/// The maximum size of the summary in bytes. GitHub accepts 1 MiB per step.
const MAX_SUMMARY: usize = 100_000;

/// The environment that GitHub provides to a job's steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GithubEnvironment {
    /// The file to which the summary is appended (`GITHUB_STEP_SUMMARY`).
    pub summary: Option<PathBuf>,
    /// The repository's directory (`GITHUB_WORKSPACE`). Paths in annotations are relative to it.
    pub workspace: Option<PathBuf>,
}

impl GithubEnvironment {
    /// Adds Markdown to the job summary, if there is one. Other commands of the step write to that
    /// file too.
    pub fn append_summary(&self, text: &str) {
        let Some(path) = &self.summary else {
            return;
        };
        let opened = File::options().append(true).create(true).open(path);
        if let Err(error) =
            opened.and_then(|file| flotilla_os::files::write_checked(&file, text.as_bytes()))
        {
            // Nobody asked for it, and a container may have the variable without the directory.
            notice!(
                "runner: warning: cannot write the job summary {}: {error}; --no-github disables it",
                path.display()
            );
        }
    }
}

/// A reporter that prints annotations and writes the summary at the end of the run.
pub struct GithubReporter {
    console: Console,
    context: ReporterContext,
    step: GithubEnvironment,
    fixed: FixedTests,
    failed: FailedTests,
    /// The annotations of the first failures.
    annotations: Vec<String>,
    warnings: BTreeSet<String>,
}

impl GithubReporter {
    /// Creates a reporter that prints annotations to `console`.
    pub fn new(console: Console, context: ReporterContext, step: GithubEnvironment) -> Self {
        Self {
            console,
            context,
            step,
            fixed: FixedTests::default(),
            failed: FailedTests::default(),
            annotations: Vec::new(),
            warnings: BTreeSet::new(),
        }
    }

    /// Formats `::error file=test/a.js,line=3,title=s/a (default)::FAIL: exited with code 1`.
    fn annotation(&self, report: &TestReport) -> String {
        let mut properties = Vec::new();
        if let Some(SourceLocation { file, line }) = SourceLocation::find(report) {
            let path = self.relative_to_workspace(file);
            let path = path.to_slashed().unwrap_or_else(|| path.to_string_lossy());
            properties.push(format!("file={}", escape_property(&path)));
            properties.extend(line.map(|line| format!("line={line}")));
        }
        properties.push(format!(
            "title={}",
            escape_property(&report.name.to_string())
        ));
        format!(
            "::error {}::{}",
            properties.join(","),
            escape_message(&failure::summary(report))
        )
    }

    /// Makes a path in the project relative to the workspace. A run from another workspace, such as a
    /// container's, is assumed to have had its root there.
    fn relative_to_workspace(&self, file: String) -> PathBuf {
        let path = self.context.root.join(&file);
        let Some(workspace) = &self.step.workspace else {
            return file.into();
        };
        // The root is canonical, but GitHub's variable may contain symlinks.
        let real_workspace = workspace.real_path().unwrap_or_else(|_| workspace.clone());
        match path
            .strip_prefix(real_workspace)
            .or_else(|_| path.strip_prefix(workspace))
        {
            Ok(below) => below.to_owned(),
            Err(_) => file.into(),
        }
    }

    /// Returns the part of the summary that names the fixed tests, and says how to update their list.
    fn fixed_markdown(&self, end: &RunEnd) -> String {
        let mut text = name_list("Fixed", self.fixed.names.iter());
        if end.is_accepted {
            return text;
        }
        let mut commands = self.context.run.update_commands.clone();
        // No command selects the tests of merged shards, but their log has the results.
        if commands.is_empty() && !self.context.run.lists.is_empty() {
            commands.push("runner runs replay EVENT_LOG --write-expectations".into());
        }
        for hint in self
            .fixed
            .update_hints(&commands, end)
            .into_iter()
            .chain(self.fixed.edit_hints())
        {
            text.push_str(&format!("{}\n\n", escape_markdown(&hint, false)));
        }
        text
    }

    fn end(&mut self, end: &RunEnd) {
        // Failed tests have their own annotations. Add one for any other reason why the run did not
        // pass, or the step would fail for no visible reason.
        let conclusion = end.conclusion();
        let is_explained =
            conclusion.is_passed() || (conclusion.gaps.is_empty() && self.failed.count() > 0);
        if !is_explained {
            let level = if conclusion.exit_code == ExitCode::Success {
                "warning"
            } else {
                "error"
            };
            let title = conclusion.headline();
            let text = escape_message(&conclusion.reasons());
            self.console
                .write_workflow_command(&format!("::{level} title={title}::{text}"));
        }
        let most = MAX_ANNOTATIONS - usize::from(!is_explained);
        if self.failed.count() > most {
            // Use the last annotation to summarize the rest.
            self.annotations.truncate(most - 1);
            let more = self.failed.count() - self.annotations.len();
            self.annotations.push(format!(
                "::error title=More failures::{more} more tests failed"
            ));
        }
        for annotation in &self.annotations {
            self.console.write_workflow_command(annotation);
        }
        let mut text = markdown(end, &self.failed, self.context.run.shard.as_ref())
            + &self.fixed_markdown(end);
        let warnings = self.warnings.iter().take(MAX_NAMED).cloned();
        for line in warnings.chain(and_more(self.warnings.len(), MAX_NAMED, " warnings")) {
            text.push_str(&format!("> {}\n\n", escape_markdown(&line, false)));
        }
        self.step.append_summary(&text);
    }
}

impl Reporter for GithubReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) if report.is_fixed() => {
                self.fixed.note(report);
            }
            EventKind::Finished(report) if !report.as_expected => {
                self.failed.note(report);
                if self.annotations.len() < MAX_ANNOTATIONS {
                    let annotation = self.annotation(report);
                    self.annotations.push(annotation);
                }
            }
            EventKind::Warning(text) => {
                self.warnings.insert(text.clone());
            }
            EventKind::RunFinished(end) => self.end(end),
            _ => {}
        }
    }
}

/// Escapes the message of a workflow command.
fn escape_message(text: &str) -> String {
    text.replace('%', "%25")
        .replace('\r', "%0D")
        .replace('\n', "%0A")
}

/// Escapes the value of a property.
fn escape_property(text: &str) -> String {
    escape_message(text).replace(':', "%3A").replace(',', "%2C")
}

/// Returns the summary: the counts, the conclusion, and a table of failures up to a limit.
fn markdown(end: &RunEnd, failed: &FailedTests, shard: Option<&ShardForm>) -> String {
    let shard = clause(" (", shard, ")");
    let mut text = format!(
        "### Tests{shard}\n\n{}\n\n",
        escape_markdown(&summary_line(&end.summary), false)
    );
    let conclusion = end.conclusion();
    if !conclusion.is_passed() {
        text.push_str(&format!(
            "**{}**\n\n",
            escape_markdown(&sentence(&conclusion.to_string()), false)
        ));
    }
    text.push_str(&name_list("Flaky", end.flaky.iter().map(|test| &test.name)));
    if failed.count() == 0 {
        return text;
    }
    text.push_str("| test | failure |\n|---|---|\n");
    let mut left = failed.count();
    for (name, why) in failed.iter() {
        let row = format!(
            "| {} | {} |\n",
            escape_markdown(&name.to_string(), true),
            escape_markdown(why, false)
        );
        if text.len() + row.len() > MAX_SUMMARY {
            break;
        }
        text.push_str(&row);
        left -= 1;
    }
    if left > 0 {
        text.push_str(&format!(
            "\n{left} more failures are in the log and in the reports.\n"
        ));
    }
    text.push('\n');
    text
}

/// Returns a paragraph with the first few names, or nothing if there are none.
fn name_list<'a>(label: &str, mut names: impl Iterator<Item = &'a TestName>) -> String {
    let first = names.by_ref().take(MAX_NAMED);
    let first = Vec::from_iter(first.map(|name| escape_markdown(&name.to_string(), true)));
    if first.is_empty() {
        return String::new();
    }
    let more = names.next().map_or("", |_| ", ...");
    format!("{label}: {}{more}\n\n", first.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_cannot_end_a_command_or_begin_another() {
        assert_eq!(escape_message("50%\r\n::error::x"), "50%25%0D%0A::error::x");
        assert_eq!(escape_property("a:b,c%"), "a%3Ab%2Cc%25");
    }

    #[test]
    fn markdown_shows_names_as_they_are() {
        assert_eq!(escape_markdown("s/_a_ (b)", true), "`s/_a_ (b)`");
        assert_eq!(
            escape_markdown("a`|_", true),
            "<code>a&#96;&#124;&#95;</code>"
        );
        let readable = "Note: run_1 of 23:07:14 isn't at 50%";
        assert_eq!(escape_markdown(readable, false), readable);
        assert_eq!(
            escape_markdown("_a_ :x: ftp://b", false),
            "&#95;a&#95; &#58;x: ftp&#58;//b"
        );
        assert_eq!(
            escape_markdown("<b>|`x`\n@me", false),
            "&#60;b&#62;&#124;&#96;x&#96; &#64;me"
        );
        assert_eq!(
            escape_markdown("a\u{202e}b", false),
            "a&#92;u&#123;202e&#125;b",
            "it turned the rest of the line"
        );
    }
}
