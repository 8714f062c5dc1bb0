//! `--against`: where the comparison with an earlier run goes, in a run as in a replay.

use std::fmt::Display;

use flotilla_plan::request::OutputOptions;
use flotilla_report::{Console, GithubEnvironment, ReportError, ReportFile, ReportFiles};

use super::console::console_of_style;
use super::page::check_output_name;

/// The destinations of a comparison in Markdown.
#[derive(Default)]
pub struct ComparisonOutputs {
    markdown: Option<ReportFile>,
    github: Option<GithubEnvironment>,
    /// The console, if no report would show the comparison.
    console: Option<Console>,
}

impl ComparisonOutputs {
    /// Adds the `--markdown` file to `files`, if `outputs` ask for one.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn reserve(outputs: &OutputOptions, files: &mut ReportFiles) -> Result<Self, ReportError> {
        let mut reserved = Self {
            github: outputs.github.clone(),
            ..Self::default()
        };
        let has_page = outputs.live.html.is_some() || outputs.opens_html;
        let has_summary = outputs
            .github
            .as_ref()
            .is_some_and(|step| step.summary.is_some());
        if let Some(path) = &outputs.live.markdown {
            check_output_name(path)?;
            reserved.markdown = Some(files.reserve_file(path)?);
        } else if !has_page && !has_summary {
            reserved.console = outputs.console.as_ref().map(console_of_style);
        }
        Ok(reserved)
    }

    /// Writes the comparison. Call this before the other reporters finish, because it must come
    /// first in GitHub's job summary.
    pub fn write(&mut self, comparison: &str) {
        if let Some(file) = &self.markdown {
            file.write_or_warn(comparison.as_bytes());
        }
        if let Some(step) = &self.github {
            step.append_summary(comparison);
        }
        if let Some(console) = &mut self.console {
            console.line("");
            comparison.lines().for_each(|line| console.line(line));
        }
    }

    /// Reports why there is no comparison.
    pub fn give_up(&self, reason: &dyn Display) {
        match &self.markdown {
            Some(file) => file.give_up(reason),
            None => notice!("runner: warning: the runs cannot be compared: {reason}"),
        }
    }
}
