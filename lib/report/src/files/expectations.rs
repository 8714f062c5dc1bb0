//! `--write-expectations`: reads the lists, has [`ListUpdater`] apply the run's results, and reports
//! what changed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::text_file::decode_text;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::counted;
use flotilla_messages::{Event, EventKind, Outcome, Reporter, RunEnd, StopReason, TestReport};
use flotilla_os::{Durability, FilePermissions, PathExt};
use flotilla_suites::expectations::update::{
    HEADING, ListUpdater, RunResults, UnmatchedLines, UnreliableReason, UpdatedList,
};
use flotilla_suites::expectations::{ExpectationsFile, may_be_plain_list};

use super::locking::lock_directory_of;
use super::{NextRun, ReportError, ReportFile, ReportFiles, Target};
use crate::results::context::ReporterContext;
use crate::text::format::{and_more, command_line, shortened};
use crate::text::printable::on_one_line;
use crate::text::terminal::columns;

/// The maximum number of lines or tests that are printed under one heading.
const MAX_PRINTED: usize = 10;
/// The maximum total length of the tests' names in a suggested command, in bytes. Beyond it, the command names
/// their suites.
const MAX_NAMES_LENGTH: usize = 4000;

/// Finds the lines of a list that match no test of the checkout.
pub type UnmatchedLineFinder = Box<dyn Fn(&Arc<ExpectationsFile>) -> UnmatchedLines>;

/// A reporter that updates a list of known failures at the end of the run.
pub struct ExpectationListWriter {
    file: ReportFile,
    /// The list's text when the run started.
    initial_text: String,
    updater: ListUpdater,
    results: RunResults,
    slow_tests: SlowTests,
    /// See [`RunInfo::test_command`](crate::record::RunInfo::test_command).
    test_command: String,
    /// `None` in a replay, which has no checkout to search.
    find_unmatched: Option<UnmatchedLineFinder>,
    /// Whether the list is one of the run's. Any other list is written as if it came last.
    pub is_read: bool,
}

impl ExpectationListWriter {
    /// Creates a reporter that updates the list at `path`.
    ///
    /// # Errors
    /// Fails if that is not a writable plain list, or if another of the run's lists is missing or
    /// invalid.
    pub fn new(
        path: &Path,
        files: &mut ReportFiles,
        context: &ReporterContext,
        find_unmatched: Option<UnmatchedLineFinder>,
    ) -> Result<Self, ReportError> {
        if !may_be_plain_list(path) {
            return Err(ReportError::NotPlainListName(path.to_owned()));
        }
        let invalid = |source| ReportError::List(path.to_owned(), Box::new(source));
        let mut updater = ListUpdater {
            variants: context.run.all_variants.clone(),
            ..ListUpdater::default()
        };
        let mut is_read = false;
        for list in &context.run.lists {
            if files.resolved_path(&files.root.join(list)) == files.resolved_path(path) {
                is_read = true;
                continue;
            }
            // A log may come from anyone, and a syntax error would quote the file.
            let invalid = |source| match find_unmatched {
                Some(_) => invalid(source),
                None => ReportError::InvalidLoggedList(untrusted_text(list, LONG)),
            };
            let real = files.root.join(list).real_path();
            if find_unmatched.is_none() && real.is_ok_and(|real| !real.starts_with(&*files.root)) {
                return Err(ReportError::OutsideList(untrusted_text(list, LONG)));
            }
            let bytes = files
                .root
                .read_decoded(list)
                .map_err(|source| ReportError::OtherList(PathBuf::from(list), source))?;
            let other = updater
                .read_list(Path::new(list), &String::from_utf8_lossy(&bytes))
                .map_err(invalid)?;
            if is_read {
                updater.later.push(other);
            } else if let Some(conflict) = other.conflict {
                return Err(invalid(conflict.into()));
            } else {
                updater.earlier.push(other);
            }
        }

        let bytes = files.old_content(path)?;
        // A list may be stored among the tests, but any other file there is a test.
        let file = if is_read || decode_text(&bytes).starts_with(HEADING.as_bytes()) {
            files.reserve_list_file(path)?
        } else {
            files.reserve_file(path)?
        };
        let initial_text = decode(path, &bytes)?;
        updater.read_list(path, &initial_text).map_err(invalid)?;
        updater.check_repairable(&initial_text).map_err(invalid)?;
        Ok(Self {
            file,
            initial_text,
            updater,
            results: RunResults::default(),
            slow_tests: SlowTests::default(),
            test_command: context.run.test_command.clone(),
            find_unmatched,
            is_read,
        })
    }

    /// Updates the file as it is now, since it may have been edited during the run. Returns its old
    /// text too.
    fn write(&self, end: &RunEnd) -> Result<(String, UpdatedList), ReportError> {
        let path = self.file.path();
        let mut text = self.initial_text.clone();
        let mut access = FilePermissions::Usual;
        let _lock;
        if let Target::Replaced(destination) = &self.file.target {
            _lock = lock_directory_of(destination);
            if let Some((bytes, permissions)) = destination
                .read()
                .map_err(|source| ReportError::new(path, source))?
            {
                if permissions.readonly() {
                    return Err(ReportError::new(path, io::Error::other("it is read-only")));
                }
                text = decode(path, &bytes)?;
                access = FilePermissions::Like(permissions);
            }
        }
        let updated = self.updater.update(path, &text, &self.results, |list| {
            match &self.find_unmatched {
                Some(find) if end.conclusion().gaps.is_empty() => find(list),
                _ => UnmatchedLines::default(),
            }
        });
        let updated =
            updated.map_err(|source| ReportError::List(path.to_owned(), Box::new(source)))?;
        // `FilePermissions::Like` means that the file exists. Its time and encoding then stay as they are.
        if updated.text != text || !matches!(access, FilePermissions::Like(_)) {
            self.file
                .write_with(updated.text.as_bytes(), access, Durability::Synced)?;
        }
        Ok((text, updated))
    }

    /// Updates the list, and returns the lines to print.
    fn finish(&self, end: &RunEnd) -> Result<Vec<String>, ReportError> {
        let path = self.file.path().display();
        // The results so far are sound if the run only reached a limit. An interrupt cancels the
        // update.
        let is_cancelled = !matches!(
            end.summary.stopped,
            None | Some(
                StopReason::TooManyFailures(_)
                    | StopReason::TotalTimeout
                    | StopReason::Infrastructure
            )
        );
        if is_cancelled || end.summary.counts.finished() == 0 {
            return Ok(vec![format!(
                "{path}: not updated, because the run is incomplete"
            )]);
        }
        let (old_text, updated) = self.write(end)?;

        let mut lines = Vec::new();
        // In a partial checkout, these removals must not be mistaken for fixes.
        if !updated.pruned.is_empty() {
            lines.push(format!(
                "Removed {} whose test is gone:",
                counted(updated.pruned.len(), "line")
            ));
            lines.extend(first_few("  ", &updated.pruned));
        }
        if !updated.unmatched.is_empty() {
            lines.push(format!(
                "Kept {} without a matching test:",
                counted(updated.unmatched.len(), "line")
            ));
            lines.extend(first_few("  ", &updated.unmatched));
        }
        if !updated.slow.is_empty() {
            lines.push("Kept TIMEOUT for these tests, which passed but are still slow:".into());
            lines.extend(first_few("  ", &updated.slow));
        }
        let mut unrecorded_count = updated.unrecorded.len();
        let mut has_peer_failures = false;
        for (cause, results) in &self.results.unreliable {
            match cause {
                UnreliableReason::OnlyOnPeers => has_peer_failures = true,
                _ => unrecorded_count += results.names().len(),
            }
            lines.extend(self.explain_unreliable(*cause, results, &updated.text));
        }
        match NextRun::after(end, unrecorded_count as u64) {
            NextRun::Passes if has_peer_failures => {}
            NextRun::Passes => self.file.delivery.accept(),
            next_run => lines.push(format!("A new run {next_run}.")),
        }
        if !updated.unrecorded.is_empty() {
            lines.push("Cannot record these tests: they cannot be run, have no reliable result, or a SKIP, a pattern or a later list decides:".into());
            lines.extend(first_few("  ", &updated.unrecorded));
        }
        let [old, new] = [&old_text, &updated.text].map(|text| entry_lines(&self.updater, text));
        let mut added = Vec::from_iter(new.difference(&old));
        // Regressions are what a reviewer has to see.
        added.sort_by_key(|line| line.contains(" PASS"));
        lines.extend(first_few("+ ", &added));
        lines.extend(self.slow_tests.notice(&updated.marked_slow));
        let removed_count = old.difference(&new).count();
        lines.push(format!(
            "{path}: {removed_count} removed, {} added",
            added.len()
        ));
        Ok(lines)
    }

    /// Says why results were not recorded, and which edit of the list's `text` would accept them.
    fn explain_unreliable(
        &self,
        cause: UnreliableReason,
        results: &RunResults,
        text: &str,
    ) -> Vec<String> {
        let heading = match cause {
            UnreliableReason::OnlyOnPeers => return self.explain_peer_failures(results),
            UnreliableReason::OutOfMemory => {
                "Not recorded, because they ran out of memory; first try a lower -j:"
            }
            UnreliableReason::FlakyCrash => {
                "Not recorded, because they crashed, but not when retried:"
            }
        };
        let mut lines = vec![heading.to_owned()];
        lines.extend(first_few("  ", &results.names()));
        if let Ok(accepting) = self.updater.update(self.file.path(), text, results, |_| {
            UnmatchedLines::default()
        }) {
            let [old, new] = [text, &accepting.text].map(|text| entry_lines(&self.updater, text));
            for (heading, edits) in [
                (
                    "To accept that, along with any later crash, add by hand:",
                    &new - &old,
                ),
                ("And remove:", &old - &new),
            ] {
                if !edits.is_empty() {
                    lines.push(heading.into());
                    // These lines are meant to be copied, so they are not shortened.
                    lines.extend(
                        edits
                            .iter()
                            .map(|line| format!("  {}", untrusted_text(line, LONG))),
                    );
                }
            }
        }
        lines
    }

    /// Names the tests that only failed on peers, and the run that would settle them.
    fn explain_peer_failures(&self, results: &RunResults) -> Vec<String> {
        let names = results.names();
        let mut lines = vec!["Not recorded, because only other machines saw them fail:".to_owned()];
        lines.extend(first_few("  ", &names));
        let mut tests = BTreeSet::from_iter(names.iter().map(String::as_str));
        if names.iter().map(String::len).sum::<usize>() > MAX_NAMES_LENGTH {
            tests = results.suites();
        }
        let mut args = Vec::from_iter(tests.into_iter().map(OsString::from));
        args.extend(["--no-network", "--write-expectations"].map(OsString::from));
        args.push(self.file.path().into());
        let command = format!("{} {}", self.test_command, command_line(args));
        lines.push(format!("To settle them, run: {}", on_one_line(&command)));
        lines.push(
            "To accept a test that passes here but is flaky there, add `NAME PASS FAIL` by hand."
                .into(),
        );
        lines
    }
}

/// The tests that finished, but would time out on a machine that is three times slower. They only
/// get a notice, because a marker would make the list depend on this machine's load.
#[derive(Default)]
struct SlowTests {
    names: BTreeSet<String>,
    /// Those that ran as SLOW already, or would gain nothing from that.
    need_setting: BTreeSet<String>,
    /// The settings that determine their timeouts.
    settings: BTreeSet<&'static str>,
}

impl SlowTests {
    fn add(&mut self, report: &TestReport) {
        if let (Some(case), Some(output)) = (&report.case, &report.output)
            && case.expectation.list_context.warns_if_slow
            && !case.expectation.allows(Outcome::Timeout)
            && !output.timed_out
            && output.duration > case.timeout / 3
        {
            self.names.insert(report.name.path());
            let context = &case.expectation.list_context;
            if case.slow || context.has_fixed_timeout {
                self.need_setting.insert(report.name.path());
            }
            self.settings.insert(if context.has_fixed_timeout {
                "`timeout` in their [[expect]] table or record"
            } else if context.has_suite_timeout {
                "`timeout` in their suite.toml"
            } else {
                "--timeout, or `timeout` in runner.toml"
            });
        }
    }

    /// `marked_slow` are the tests that the updated list marks SLOW. If this run did not read that
    /// list, they will have more time in a run that does.
    fn notice(&self, marked_slow: &BTreeSet<String>) -> Vec<String> {
        let mut names = Vec::from_iter(&self.names);
        names.retain(|name| !marked_slow.contains(*name) || self.need_setting.contains(*name));
        if names.is_empty() {
            return Vec::new();
        }
        let mut lines = vec![
            "These tests took over a third of their timeout, and may time out on a slower machine:"
                .into(),
        ];
        lines.extend(first_few("  ", &names));
        let settings = Vec::from_iter(self.settings.iter().copied()).join("; ");
        lines.push(if !self.need_setting.is_empty() || names.len() > MAX_PRINTED {
            format!("To give them more time, raise {settings}.")
        } else {
            "To give them more time, mark them SLOW: add a line `NAME SLOW` to the list for each."
                .into()
        });
        lines
    }
}

/// Returns the text of a list, unless writing it back would lose any of it.
fn decode(path: &Path, bytes: &[u8]) -> Result<String, ReportError> {
    let text = String::from_utf8_lossy(&decode_text(bytes)).into_owned();
    // UTF-8 that was appended to UTF-16 decodes to other characters, without its line end.
    let has_lost_end = bytes.ends_with(b"\n") && !text.ends_with('\n');
    let mut lines = text.lines();
    let loss = lines.position(|line| line.contains(char::REPLACEMENT_CHARACTER));
    let loss = loss.or_else(|| has_lost_end.then(|| text.matches('\n').count()));
    match loss.filter(|_| str::from_utf8(bytes).is_err()) {
        Some(index) => {
            let reason = format!(
                "line {} cannot be decoded; save the file as UTF-8",
                index + 1
            );
            Err(ReportError::new(path, io::Error::other(reason)))
        }
        None => Ok(text),
    }
}

/// Returns the lines of a valid list that are about tests.
fn entry_lines<'a>(updater: &ListUpdater, text: &'a str) -> BTreeSet<&'a str> {
    let lines = Vec::from_iter(text.lines());
    let list = updater.read_list(Path::new(""), text).unwrap_or_default();
    list.entries
        .iter()
        .map(|entry| lines[entry.line - 1])
        .collect()
}

/// Formats the first few items on one row each, and the number of the others.
fn first_few(prefix: &str, items: &[impl AsRef<str>]) -> Vec<String> {
    let mut lines = Vec::new();
    for item in items.iter().take(MAX_PRINTED) {
        let line = format!("{prefix}{}", untrusted_text(item.as_ref(), LONG));
        lines.push(shortened(&line, columns().unwrap_or(usize::MAX)).into_owned());
    }
    lines.extend(and_more(items.len(), MAX_PRINTED, ""));
    lines
}

impl Reporter for ExpectationListWriter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::RunStarted(header) => {
                self.results.is_repeated = header.rounds.is_some();
                let variants = header.builds.iter().flat_map(|build| &build.variants);
                self.updater.selected_variants = variants.cloned().collect();
            }
            EventKind::Finished(report) => {
                self.results.add(report);
                self.slow_tests.add(report);
            }
            EventKind::RunFinished(end) => {
                let note = match self.finish(end) {
                    Ok(lines) => lines.join("\n"),
                    Err(error) => {
                        self.file.delivery.lose(&error);
                        format!("runner: {error}")
                    }
                };
                self.file.delivery.set_closing_note(note);
            }
            _ => {}
        }
    }
}
