//! The order in which tests start: likely failures first, and then the longest.
//!
//! [`OrderedCases`] sorts a run's entries and assigns a [`StartPriority`] to the likely failures, which
//! makes the scheduler preserve their order. The history is the only state kept between runs, and
//! no entry is ever dropped: a wrong guess delays the first failure, but never changes a verdict.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet, VecDeque};
use std::iter::once_with;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};

use flotilla_history::{LastResult, PastResults};
use flotilla_messages::{
    CaseId, HostFileSkips, SkippedTest, StartPriority, TestCase, TestCaseProvider, TestEntry,
    TestName, UnrunnableTest, history_key,
};
use flotilla_suites::BuildMatrix;

use super::change::{SourceChange, words};
use crate::request::TestIdParts;

/// How long the first test may be delayed to wait for the history.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the first test may be delayed to wait for the listing. Tests that are discovered later
/// are not sorted, because slots would be idle until the listing ends.
const LISTING_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of previous failures to look up by name. Each lookup reads the test's source,
/// so the rest wait for the listing.
const MAX_FOUND_BY_NAME: usize = 1000;
/// The time budget for reading test sources. The remaining tests are scored by name only.
const READING_TIMEOUT: Duration = Duration::from_millis(700);
/// The number of bytes at the start of a test that are searched for words.
const MAX_TEXT: usize = 40_000;
/// At most one in this many tests is treated as related to the change. Beyond that the guess is no
/// better than chance, and the longest tests should start instead.
const RELATED_ONE_IN: usize = 4;
/// The assumed duration of a test with no history, as in the scheduler's table.
const UNKNOWN_DURATION: Duration = Duration::from_millis(100);
/// The assumed duration of a test with no history that is marked SLOW.
const SLOW_DURATION: Duration = Duration::from_secs(10);
/// A long test should finish within this fraction of the run's ideal duration. The remainder is a
/// margin for estimation errors.
const IDEAL_SHARE: f64 = 0.8;

/// The inputs that determine the order.
pub struct OrderInputs {
    /// The results of earlier runs, if there is a history.
    pub known: Option<PastResults>,
    /// The change, which may be empty; `None` for `--order longest`.
    pub change: Option<SourceChange>,
    /// The number of tests that are expected to run concurrently across all machines.
    pub slots: usize,
    /// Whether tests are waiting to start, so that every step needs a short timeout. This is not
    /// the case when tests are only listed.
    pub is_time_critical: bool,
}

/// A run's tests, in start order.
pub struct OrderedCases {
    build_matrix: Arc<BuildMatrix>,
    cases: Arc<dyn TestCaseProvider>,
    inputs: OrderInputs,
    /// Whether the entries are sorted at all. This and the order itself are computed only once, so
    /// that every iteration yields the same order.
    is_sorted: OnceLock<bool>,
    /// The entries that failed when they last ran. They are looked up by name, so they can start
    /// before the listing finishes.
    failed: OnceLock<Vec<TestEntry>>,
    /// The other entries that were discovered before the deadline, and whether those are all of
    /// them.
    first: OnceLock<(Vec<TestEntry>, bool)>,
}

/// An entry with the data that determines its position.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    entry: TestEntry,
    duration: Duration,
    /// How much the test has in common with the change; 0 unless it is among the related tests.
    score: f32,
}

/// The file of a test, which all its variants share.
struct TestFile {
    /// Any of the entries generated from the file.
    id: CaseId,
    /// The test's name without its suite.
    name: String,
    is_changed: bool,
    /// The file's modification time, in seconds since the Unix epoch.
    modified: Option<u64>,
}

impl OrderedCases {
    /// Orders `cases`, which are some or all of the tests of `build_matrix`.
    pub fn new(
        build_matrix: Arc<BuildMatrix>,
        cases: Arc<dyn TestCaseProvider>,
        inputs: OrderInputs,
    ) -> Self {
        Self {
            build_matrix,
            cases,
            inputs,
            is_sorted: OnceLock::new(),
            failed: OnceLock::new(),
            first: OnceLock::new(),
        }
    }

    /// Waits for the history to load, and returns whether there is any information to improve on
    /// the discovery order.
    fn wait_for_ordering_data(&self) -> bool {
        let OrderInputs { known, change, .. } = &self.inputs;
        let timeout = self.limit(HISTORY_TIMEOUT);
        let has_history = |known: &PastResults| known.wait(timeout) && !known.is_empty();
        known.as_ref().is_some_and(has_history)
            || change.as_ref().is_some_and(|change| !change.is_empty())
    }

    /// Returns the timeout for a step: `in_a_run` if tests are waiting, and otherwise an hour.
    fn limit(&self, in_a_run: Duration) -> Duration {
        if self.inputs.is_time_critical {
            in_a_run
        } else {
            Duration::from_hours(1)
        }
    }

    /// Returns the entries that failed when they last ran (up to a limit), if likely failures run
    /// first.
    fn failed(&self) -> &[TestEntry] {
        self.failed.get_or_init(|| {
            let (Some(known), Some(_)) = (&self.inputs.known, &self.inputs.change) else {
                return Vec::new();
            };
            let ids = known.failed_ids().iter().take(MAX_FOUND_BY_NAME);
            let names = ids.map(|id| TestIdParts::new(id).path).collect();
            let mut entries = self.cases.entries_named(&names);
            entries.retain(|entry| self.has_failed(entry.history_key));
            self.sorted(entries)
        })
    }

    /// Lists all entries except those in [`Self::failed`].
    fn others(&self) -> impl Iterator<Item = TestEntry> {
        let failed: HashSet<CaseId> = self.failed().iter().map(|entry| entry.id).collect();
        let all = self.cases.entries();
        all.filter(move |entry| !failed.contains(&entry.id))
    }

    /// Returns [`Self::others`] in start order.
    fn sorted_others(&self) -> impl Iterator<Item = TestEntry> {
        let mut others = self.others();
        let mut consumed_count = 0;
        let (first, is_all) = self
            .first
            .get_or_init(|| self.find_first(others.by_ref().inspect(|_| consumed_count += 1)));
        // Only the first iteration has already listed the sorted entries.
        let rest = (!is_all).then(|| others.skip(first.len() - consumed_count));
        first.iter().copied().chain(rest.into_iter().flatten())
    }

    fn has_failed(&self, history_key: u64) -> bool {
        let known = self.inputs.known.as_ref();
        let last = known.and_then(|known| known.last(history_key));
        last.is_some_and(|last| last.has_failed)
    }

    /// Returns the entries that are discovered before the deadline, and whether those are all of
    /// them.
    fn find_first(&self, mut others: impl Iterator<Item = TestEntry>) -> (Vec<TestEntry>, bool) {
        // The first entry waits until the sources are prefetched, with or without sorting.
        let mut found = Vec::from_iter(others.next());
        let deadline = Instant::now() + self.limit(LISTING_TIMEOUT);
        for entry in others {
            found.push(entry);
            if Instant::now() > deadline {
                log::info!(
                    "only the first {} tests were listed in time to be sorted",
                    found.len()
                );
                return (self.sorted(found), false);
            }
        }
        (self.sorted(found), true)
    }

    fn sorted(&self, entries: Vec<TestEntry>) -> Vec<TestEntry> {
        let known = self.inputs.known.as_ref();
        let candidate = |entry: TestEntry| Candidate {
            entry,
            duration: known
                .and_then(|known| known.expected_duration(entry.history_key))
                .unwrap_or(if entry.slow {
                    SLOW_DURATION
                } else {
                    UNKNOWN_DURATION
                }),
            score: 0.0,
        };
        let mut candidates: Vec<_> = entries.into_iter().map(candidate).collect();
        if let Some(change) = &self.inputs.change {
            self.prioritize_likely_failures(&mut candidates, change);
        }
        arrange(candidates, self.inputs.slots)
    }

    /// Assigns priorities and scores to the likely failures.
    fn prioritize_likely_failures(&self, candidates: &mut [Candidate], change: &SourceChange) {
        // The variants of a test are consecutive, so comparing with the last file is enough.
        let mut files: Vec<TestFile> = Vec::new();
        let mut file_of = Vec::new();
        for Candidate { entry, .. } in &*candidates {
            let name = self.cases.name(entry.id).name;
            if files.last().is_none_or(|last| last.name != name) {
                let path = self.cases.source_file(entry.id);
                files.push(TestFile {
                    id: entry.id,
                    name,
                    is_changed: path.as_ref().is_some_and(|path| change.has_file(path)),
                    modified: path.as_deref().and_then(modified_time),
                });
            }
            file_of.push(files.len() - 1);
        }
        let scores = self.scores(&files, change);
        // If most tests are missing from the history, as after a run of only a few, they are not
        // really new.
        let unknown = candidates
            .iter()
            .filter(|candidate| self.last_result(&candidate.entry).is_none());
        let may_be_new = 2 * unknown.count() <= candidates.len();
        for (candidate, file) in candidates.iter_mut().zip(file_of) {
            candidate.score = scores[file];
            let related = (candidate.score > 0.0).then_some(StartPriority::Related);
            candidate.entry.priority = self
                .priority(&candidate.entry, &files[file], may_be_new)
                .or(related);
        }
    }

    fn last_result(&self, entry: &TestEntry) -> Option<LastResult> {
        self.inputs.known.as_ref()?.last(entry.history_key)
    }

    /// Returns a test's priority according to the history and the list of changed files.
    fn priority(
        &self,
        entry: &TestEntry,
        file: &TestFile,
        may_be_new: bool,
    ) -> Option<StartPriority> {
        match self.last_result(entry) {
            Some(last) if last.has_failed => Some(StartPriority::Failed),
            Some(last) if file.modified > Some(last.time) => Some(StartPriority::Edited),
            _ if file.is_changed => Some(StartPriority::Edited),
            None if may_be_new => Some(StartPriority::New),
            _ => None,
        }
    }

    /// Returns the score of each file.
    fn scores(&self, files: &[TestFile], change: &SourceChange) -> Vec<f32> {
        if change.words.is_empty() {
            return vec![0.0; files.len()];
        }
        let deadline = Instant::now() + self.limit(READING_TIMEOUT);
        let mut search = WordSearch::new(change);
        for file in files {
            let mut text = None;
            if Instant::now() < deadline {
                text = self.build_matrix.distinctive_source(file.id);
            }
            search.add(&file.name, text.as_deref());
        }
        search.scores()
    }
}

impl TestCaseProvider for OrderedCases {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        // Repeated tests keep their round order, because the rounds may be endless.
        let is_sorted =
            || !self.build_matrix.repeats().is_several() && self.wait_for_ordering_data();
        if !self.is_sorted.get_or_init(is_sorted) {
            return self.cases.entries();
        }
        let others = once_with(|| self.sorted_others()).flatten();
        Box::new(self.failed().iter().copied().chain(others))
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        let mut case = self.cases.case(id)?;
        // Warm results are not stored in the history, so only a cold run can clear a recorded
        // failure.
        if case.warm.is_some() && self.has_failed(history_key(&case.id)) {
            case.warm = None;
        }
        Ok(case)
    }

    fn name(&self, id: CaseId) -> TestName {
        self.cases.name(id)
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        self.cases.source_file(id)
    }

    fn skipped_count(&self) -> u64 {
        self.cases.skipped_count()
    }

    fn host_file_skips(&self) -> Option<HostFileSkips> {
        self.cases.host_file_skips()
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        self.cases.skipped_tests()
    }
}

fn modified_time(file: &Path) -> Option<u64> {
    let modified = file.metadata().ok()?.modified().ok()?;
    Some(modified.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// Sorts tests into start order.
///
/// Likely failures are mostly short, so the longest tests would start late and lengthen the run. To
/// prevent that, this function adds up the work that starts before them, and moves each long test
/// forward to the last position from which it still finishes in time. At least one slot is always
/// kept free of such tests.
fn arrange(mut candidates: Vec<Candidate>, slots: usize) -> Vec<TestEntry> {
    candidates.sort_by_key(
        |Candidate {
             entry,
             duration,
             score,
         }| {
            let class = match entry.priority {
                Some(StartPriority::Failed) => 0,
                Some(StartPriority::New | StartPriority::Edited) => 1,
                _ => 2,
            };
            // Non-negative floats sort in the same order as their bit patterns.
            (
                class,
                !is_constrained(entry),
                Reverse(score.to_bits()),
                Reverse(*duration),
            )
        },
    );
    let per_slot = |duration: Duration| duration.as_secs_f64() / slots.max(1) as f64;
    let ideal_time = per_slot(candidates.iter().map(|candidate| candidate.duration).sum());
    let mut longest: Vec<usize> = (0..candidates.len()).collect();
    longest.retain(|&index| !is_constrained(&candidates[index].entry));
    longest.sort_by_key(|&index| Reverse(candidates[index].duration));
    longest.truncate(slots.saturating_sub(1));
    let mut longest = VecDeque::from(longest);

    let mut order = Vec::new();
    let mut is_placed = vec![false; candidates.len()];
    let mut elapsed = 0.0;
    for (index, candidate) in candidates.iter().enumerate() {
        let may_be_overtaken = candidate
            .entry
            .priority
            .is_some_and(|priority| priority != StartPriority::Failed);
        while may_be_overtaken
            && let Some(&long) = longest.front()
            && elapsed + candidates[long].duration.as_secs_f64() > IDEAL_SHARE * ideal_time
        {
            longest.pop_front();
            if long > index {
                let Candidate {
                    mut entry,
                    duration,
                    ..
                } = candidates[long];
                entry.priority.get_or_insert(StartPriority::Long);
                order.push(entry);
                is_placed[long] = true;
                elapsed += per_slot(duration);
            }
        }
        if !is_placed[index] {
            order.push(candidate.entry);
            elapsed += per_slot(candidate.duration);
        }
    }
    order
}

/// Whether the test has a concurrency limit, because it is heavy, serial or in a group. The
/// scheduler starts such tests as early as it can.
fn is_constrained(entry: &TestEntry) -> bool {
    entry.heavy || entry.serial || entry.group.is_some()
}

/// Scores tests by the words that they share with a change, as search engines do (BM25 without term
/// frequencies): a word weighs more the fewer tests contain it, and less in a longer test.
struct WordSearch<'a> {
    /// For each word in the change, its weight and the indices of the tests that contain it.
    words: HashMap<&'a [u8], (f32, Vec<usize>)>,
    /// The number of words in each test, or `None` if its source was not read.
    lengths: Vec<Option<usize>>,
}

impl<'a> WordSearch<'a> {
    fn new(change: &'a SourceChange) -> Self {
        let words = change.words.iter();
        Self {
            words: words
                .map(|(word, weight)| (&word[..], (*weight, Vec::new())))
                .collect(),
            lengths: Vec::new(),
        }
    }

    /// Adds the next test.
    fn add(&mut self, name: &str, text: Option<&[u8]>) {
        let test = self.lengths.len();
        let start = text.map_or(&[][..], |text| &text[..text.len().min(MAX_TEXT)]);
        // Skip comments, which are mostly license text, except for V8's `// Flags` lines.
        let is_code = |line: &&[u8]| !line.starts_with(b"//") || line.starts_with(b"// Flags");
        let code = start.split(|byte| *byte == b'\n').filter(is_code);
        let mut length = 0;
        let mut lowercase = Vec::new();
        for word in code.chain([name.as_bytes()]).flat_map(words) {
            length += 1;
            lowercase.clear();
            lowercase.extend(word.iter().map(u8::to_ascii_lowercase));
            if let Some((_, tests)) = self.words.get_mut(&lowercase[..])
                && tests.last() != Some(&test)
            {
                tests.push(test);
            }
        }
        self.lengths.push(text.map(|_| length));
    }

    /// Returns the score of each test; 0 for all but the best ones.
    fn scores(self) -> Vec<f32> {
        let count = self.lengths.len();
        let mut scores = vec![0.0; count];
        // Floating-point sums depend on the order of addition, so sort to get the same scores in
        // every run.
        let mut words = Vec::from_iter(self.words);
        words.sort_by_key(|(word, _)| *word);
        for (_, (weight, tests)) in words {
            if tests.len() <= count / 2 {
                let rarity = (count as f32 / tests.len() as f32).ln();
                for test in tests {
                    scores[test] += weight * rarity;
                }
            }
        }
        let read = || self.lengths.iter().flatten();
        let mean = (read().sum::<usize>() as f32 / read().count() as f32).max(1.0);
        for (score, length) in scores.iter_mut().zip(&self.lengths) {
            if let Some(length) = length {
                *score /= 0.25 + 0.75 * *length as f32 / mean;
            }
        }
        let mut ranking: Vec<usize> = (0..count).collect();
        ranking.sort_by_key(|&test| Reverse(scores[test].to_bits()));
        for &test in &ranking[count.div_ceil(RELATED_ONE_IN)..] {
            scores[test] = 0.0;
        }
        scores
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(number: u64, priority: Option<StartPriority>) -> TestEntry {
        TestEntry {
            id: CaseId(number),
            build: 0,
            suite: 0,
            slow: false,
            heavy: false,
            alone: false,
            serial: false,
            group: None,
            history_key: number,
            priority,
        }
    }

    /// Returns the numbers of tests with these priorities and seconds, in the order of their
    /// starts.
    fn order(tests: &[(Option<StartPriority>, u64)], slots: usize) -> Vec<u64> {
        let candidate = |(number, &(priority, seconds))| Candidate {
            entry: entry(number, priority),
            duration: Duration::from_secs(seconds),
            score: if priority == Some(StartPriority::Related) {
                1.0
            } else {
                0.0
            },
        };
        let entries = arrange((0..).zip(tests).map(candidate).collect(), slots);
        entries.iter().map(|entry| entry.id.0).collect()
    }

    const FAILED: Option<StartPriority> = Some(StartPriority::Failed);
    const EDITED: Option<StartPriority> = Some(StartPriority::Edited);
    const RELATED: Option<StartPriority> = Some(StartPriority::Related);
    /// A short test, a long one, and a short one of each kind of likely failure.
    const ONE_OF_EACH: [(Option<StartPriority>, u64); 5] = [
        (None, 1),
        (None, 90),
        (RELATED, 1),
        (EDITED, 1),
        (FAILED, 1),
    ];

    #[test]
    fn with_one_slot_likely_failures_come_before_any_long_test() {
        assert_eq!(order(&ONE_OF_EACH, 1), [4, 3, 2, 1, 0]);
    }

    #[test]
    fn a_test_that_decides_the_end_passes_all_but_earlier_failures() {
        assert_eq!(order(&ONE_OF_EACH, 2), [4, 1, 3, 2, 0]);
    }

    #[test]
    fn a_long_test_waits_as_long_as_it_can() {
        let mut tests = vec![(None, 20)];
        tests.extend([(RELATED, 1); 80]);
        // The ideal run takes 50 s, so the long test must start after 20 s, in which 40 others run.
        assert_eq!(
            order(&tests, 2).iter().position(|&test| test == 0),
            Some(41)
        );
    }

    #[test]
    fn a_rare_word_counts_more_than_a_common_one_and_more_in_a_short_test() {
        let mut change = SourceChange::default();
        change.words = [(b"rare".into(), 1.0), (b"common".into(), 1.0)].into();
        let mut search = WordSearch::new(&change);
        let mut texts = vec![
            "common",
            "rare and many more words",
            "Rare()",
            "// rare",
            "common",
            "common",
        ];
        texts.extend(["other"; 6]);
        for text in texts {
            search.add("t", Some(text.as_bytes()));
        }
        let scores = search.scores();
        assert!(scores[2] > scores[0] && scores[0] > scores[1], "{scores:?}");
        assert_eq!(scores.iter().filter(|score| **score > 0.0).count(), 3);
    }

    proptest! {
        #[test]
        fn every_test_starts_once(
            tests in prop::collection::vec((prop::sample::select(&[None, FAILED, EDITED, RELATED][..]), 0..50_u64), 0..30),
            slots in 0..9_usize,
        ) {
            let mut found = order(&tests, slots);
            found.sort_unstable();
            prop_assert_eq!(found, Vec::from_iter(0..tests.len() as u64));
        }
    }
}
