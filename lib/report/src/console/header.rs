//! The header of a run: what will run, and the output of `--report` and `--warn-unused`.

use flotilla_messages::{
    BuildHeader, Event, EventKind, ExpectedCounts, RepeatCount, Reporter, RunHeader,
};

use crate::text::format::clause;
use crate::text::printable::on_one_line;
use crate::text::stream::Console;

/// The maximum number of build options listed without `--verbose`.
const MAX_BUILD_OPTIONS: usize = 4;

/// A reporter that prints the first lines of a run.
pub struct HeaderReporter {
    console: Console,
    quiet: bool,
    is_brief: bool,
    /// The words of the key `tests`, if they select the run's tests.
    pub configured_tests: Vec<String>,
}

impl HeaderReporter {
    /// Creates a reporter that writes to `console`. With `quiet`, it omits the builds but still
    /// prints the other lines. With `is_brief`, it prints one line per build, unless details were
    /// requested.
    pub fn new(console: Console, quiet: bool, is_brief: bool) -> Self {
        Self {
            console,
            quiet,
            is_brief,
            configured_tests: Vec::new(),
        }
    }
}

impl Reporter for HeaderReporter {
    fn event(&mut self, event: &Event) {
        if let EventKind::RunStarted(header) = &event.kind {
            for line in lines(header, self.quiet, self.is_brief) {
                self.console.line(&line);
            }
            if !self.quiet && !self.configured_tests.is_empty() {
                let words = on_one_line(&self.configured_tests.join(", ")).into_owned();
                self.console
                    .line(&format!("Selected by the setting `tests`: {words}"));
            }
        }
    }
}

fn lines(header: &RunHeader, quiet: bool, is_brief: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if !quiet {
        for build_header in &header.builds {
            lines.extend(build(build_header, is_brief));
        }
    }
    lines.extend(header.rounds.map(rounds));
    lines.extend(header.shuffle.map(random_order));
    lines.extend(overview(header));
    lines
}

/// Formats what `--report` and `--warn-unused` found.
pub fn overview(header: &RunHeader) -> Vec<String> {
    let mut lines: Vec<String> = header.forecast.iter().flat_map(forecast).collect();
    lines.extend(
        header
            .unused_rules
            .iter()
            .map(|rule| format!("Unused rule: {rule}")),
    );
    lines
}

/// Formats where the build was found, followed by `Running tests for x64.release with out/build/d8;
/// variants: default`. For engines without an architecture and mode, variants are only shown if
/// some were selected.
fn build(build: &BuildHeader, is_brief: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(dir) = &build.build_dir
        && (!is_brief || build.rules_version.is_some())
    {
        let detected = match build.detected.as_slice() {
            [] => String::new(),
            // Only options that request details set `rules_version`, so list everything then.
            many if many.len() > MAX_BUILD_OPTIONS && build.rules_version.is_none() => {
                format!(" ({} build options; -v lists them)", many.len())
            }
            detected => format!(" ({})", detected.join(", ")),
        };
        lines.push(format!("Build found: {}{detected}", dir.display()));
    }
    let engine = build.shown_programs.as_ref().unwrap_or(&build.engine);
    let of = clause(" for ", build.product.as_ref(), "");
    let variants = match build.variants.as_slice() {
        [] => String::new(),
        [only] if build.product.is_none() && only == "default" => String::new(),
        variants => format!("; variants: {}", variants.join(", ")),
    };
    lines.push(format!("Running tests{of} with {engine}{variants}"));
    lines.extend(
        build
            .rules_version
            .as_ref()
            .map(|rules| format!("Rules: {rules}")),
    );
    lines
}

/// Formats the note that the arguments were matched as substrings of test names.
pub fn name_parts(words: &[String]) -> String {
    format!(
        "Selected the tests whose names contain {}.",
        alternatives(words)
    )
}

/// Formats `'abs' or 'sign'`.
pub(super) fn alternatives(words: &[String]) -> String {
    let quoted = words.iter().map(|word| format!("'{}'", on_one_line(word)));
    Vec::from_iter(quoted).join(" or ")
}

/// Formats the note that the order is random, and how to reproduce it.
pub fn random_order(seed: u32) -> String {
    format!("Tests start in random order; --shuffle={seed} repeats it.")
}

fn rounds(RepeatCount { count, seeds }: RepeatCount) -> String {
    let times = count.map_or_else(|| "repeatedly".to_owned(), |count| format!("{count} times"));
    let seeds = if seeds {
        ", with a new seed each time"
    } else {
        ""
    };
    format!("Each test runs {times}{seeds}.")
}

/// Formats the output of `--report`: one line per non-empty category, in alphabetical order.
fn forecast(forecast: &ExpectedCounts) -> Vec<String> {
    let kinds = [
        (forecast.fail, "are expected to fail"),
        (forecast.pass, "are expected to pass"),
        (forecast.unrunnable, "cannot be run"),
        (forecast.may_crash, "may crash"),
        (forecast.either, "may pass or fail"),
        (forecast.skipped, "will be skipped"),
    ];
    let mut lines = vec![format!("Total: {} tests", forecast.total)];
    let some = kinds.iter().filter(|(count, _)| *count > 0);
    lines.extend(some.map(|(count, kind)| format!(" * {count:6} tests {kind}")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_without_builds_names_none() {
        let plain = BuildHeader {
            engine: "sh".into(),
            variants: vec!["default".into()],
            ..BuildHeader::default()
        };
        assert_eq!(build(&plain, true), ["Running tests with sh"]);
        let chosen = BuildHeader {
            variants: vec!["fast".into()],
            ..plain
        };
        assert_eq!(
            build(&chosen, true),
            ["Running tests with sh; variants: fast"]
        );
    }
}
