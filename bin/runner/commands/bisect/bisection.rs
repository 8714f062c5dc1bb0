//! The steps of a bisection: determine which failure to look for, verify the good commit, and judge
//! each commit that the search selects.

use std::path::{Path, PathBuf};

use flotilla_messages::wording::counted;
use flotilla_report::Console;

use super::build::BuildCommand;
use super::checkout::BisectCheckout;
use super::error::BisectError;
use super::history::CommitHistory;
use super::pinned::PinnedPaths;
use super::search::{CommitSearch, CommitVerdict, SearchStep};
use super::target_failures::{CommitFinding, TargetFailures, TestSample};
use super::tester::{CommitTestResult, CommitTester};

/// The number of runs in each round of measuring the failure rate. Rounds continue until there are
/// enough failures.
const RUNS_PER_MEASURING_ROUND: [u32; 7] = [1, 9, 20, 30, 40, 100, 300];
/// After this many passes without a failure, the tests are assumed not to fail.
const MAX_PASSES: u32 = 100;
/// A test with this many distinct failures, none of them frequent, has a message that varies from
/// run to run.
const MAX_DISTINCT_FAILURES: usize = 20;

/// The result of a bisection.
#[derive(Clone)]
pub enum FirstBadCommit {
    /// The first bad commit.
    Commit(String),
    /// The first bad commit is one of these, oldest first.
    Range {
        commits: Vec<String>,
        /// The first of them at which a test was seen to fail in another way.
        other_failure: Option<String>,
    },
}

impl FirstBadCommit {
    fn commits(&self) -> &[String] {
        match self {
            Self::Commit(commit) => std::slice::from_ref(commit),
            Self::Range { commits, .. } => commits,
        }
    }
}

/// A search for the first bad commit.
pub struct Bisection<'a> {
    pub checkout: &'a mut BisectCheckout,
    pub history: &'a CommitHistory,
    pub build: &'a mut BuildCommand,
    pub tester: CommitTester<'a>,
    pub target_failures: TargetFailures,
    /// The files that are kept at their starting-commit versions at every step.
    pub pinned: PinnedPaths,
    /// Whether to also restore the pinned files before each build, because the build generates the
    /// tests from them.
    pub pins_before_build: bool,
}

impl Bisection<'_> {
    /// Searches the commits after `good` (the user's revision and its commit id), or else after a
    /// commit that passed in a recorded run.
    pub fn run(mut self, good: Option<(&str, String)>) -> Result<FirstBadCommit, BisectError> {
        let start = self.history.title(self.checkout.start_commit())?;
        print_progress(&format!("Measuring how often the tests fail at {start}"));
        if let Some(problem) = self.build()? {
            return Err(BisectError::Untestable(problem));
        }
        self.pin_tests()?;
        self.measure()?;

        if let Some((revision, commit)) = good {
            return match self.establish_good(&commit)? {
                CommitFinding::Passes => self.search_each_interpretation(&commit),
                finding => Err(BisectError::NotGood {
                    revision: revision.to_owned(),
                    finding: finding.to_string(),
                }),
            };
        }
        // Verify each recorded pass: it may have been luck, or due to uncommitted changes.
        for recorded in self
            .tester
            .recorded_passing_commits(&self.target_failures.tests())
        {
            let Ok(commit) = self.history.ancestor(&recorded) else {
                continue;
            };
            if matches!(self.establish_good(&commit)?, CommitFinding::Passes) {
                return self.search_each_interpretation(&commit);
            }
        }
        Err(BisectError::NoGoodCommit)
    }

    /// Determines which files belong to the tests, and reverts any changes that the first build
    /// made to them.
    fn pin_tests(&mut self) -> Result<(), BisectError> {
        // Only a plan can list these files, but planning needs the build, which may have damaged
        // them. Most are in the test root, so restore that first.
        let top = self.checkout.top().to_owned();
        let test_root = self.tester.test_root();
        if !top.starts_with(&test_root) {
            self.checkout.pin(&PinnedPaths::directory(&test_root))?;
        }
        let mut files = self.tester.plan_test_files();
        if files.is_err() {
            self.checkout.pin(&PinnedPaths::directory(&top))?;
            files = self.tester.plan_test_files();
        }
        self.pinned = PinnedPaths::new(&files?, &top, &self.checkout.tracked_files()?);
        self.checkout.remember_untracked(&self.pinned)?;
        self.checkout.pin(&self.pinned)?;
        if !self.pinned.maybe_harness.is_empty() {
            let files = listed(&self.pinned.maybe_harness, &top);
            print_progress(&format!(
                "  kept in all commits as part of the tests, unless passed to --shell: {files}"
            ));
        }
        Ok(())
    }

    /// Determines which tests fail at the starting commit, in which ways, and at what rate.
    fn measure(&mut self) -> Result<(), BisectError> {
        for runs in RUNS_PER_MEASURING_ROUND {
            let samples = match self
                .tester
                .run(&self.target_failures.tests(), runs, false)?
            {
                CommitTestResult::Ran(samples) => samples,
                CommitTestResult::Untestable(problem) => {
                    return Err(BisectError::Untestable(problem));
                }
            };
            if samples.values().flatten().all(TestSample::is_inconclusive) {
                let reason = samples
                    .values()
                    .flatten()
                    .find_map(TestSample::inconclusive_reason);
                return Err(BisectError::Untestable(
                    reason.unwrap_or("no test ran").into(),
                ));
            }
            self.target_failures.add_samples(&samples, runs);
            let rate = self.target_failures.highest_rate();
            print_progress(&format!(
                "  {} of {} failed",
                rate.failures,
                counted(rate.runs, "run")
            ));
            if rate.failures == 0 && rate.runs >= MAX_PASSES {
                return Err(BisectError::NoFailure(rate.runs));
            }
            if rate.is_precise() {
                break;
            }
            if !rate.is_usable()
                && let Some(test) = self
                    .target_failures
                    .test_with_distinct_failures(MAX_DISTINCT_FAILURES)
            {
                return Err(BisectError::Varies(test));
            }
        }
        let rate = self.target_failures.highest_rate();
        if !rate.is_usable() {
            return Err(BisectError::TooRare(rate));
        }
        self.target_failures.drop_rare_symptoms();
        for symptom in &self.target_failures.symptoms {
            print_progress(&format!("  {}: {}", symptom.test, symptom.failure));
        }
        Ok(())
    }

    /// Judges the commit that should be good. If tests fail there, tries dropping them from the
    /// question, and then unpinning the files that may be the engine.
    fn establish_good(&mut self, commit: &str) -> Result<CommitFinding, BisectError> {
        let runs = self.runs_per_commit(&self.history.new_search(commit)?);
        print_progress(&format!(
            "A commit counts as good if the tests pass in {}. Checking the good commit first.",
            counted(runs, "run")
        ));
        let question = self.target_failures.clone();
        let pinned = self.pinned.clone();
        let mut finding = self.judge_dropping_tests(commit, runs)?;
        if finding.test().is_some() && !pinned.maybe_harness.is_empty() {
            let files = listed(&pinned.maybe_harness, self.checkout.top());
            print_progress(&format!(
                "Checking it again, with these as part of the engine: {files}"
            ));
            self.target_failures = question.clone();
            self.pinned = pinned.without_maybe_harness();
            finding = self.judge_dropping_tests(commit, runs)?;
        }
        if !matches!(finding, CommitFinding::Passes) {
            self.target_failures = question;
            self.pinned = pinned;
        }
        Ok(finding)
    }

    /// Judges a commit, dropping each test that does not pass there from the question, but keeping
    /// at least one test.
    fn judge_dropping_tests(
        &mut self,
        commit: &str,
        runs: u32,
    ) -> Result<CommitFinding, BisectError> {
        let mut finding = self.judge(commit, runs)?;
        while let Some(test) = finding.test()
            && self.target_failures.tests().len() > 1
        {
            print_progress(&format!(
                "  {test} is excluded because it does not pass here"
            ));
            self.target_failures.drop_test(test);
            finding = self.test(commit, runs)?;
            print_progress(&format!("  {finding}"));
        }
        Ok(finding)
    }

    /// Searches, and checks that the result does not depend on guessing which files are tests and
    /// which are the engine. If it does, the result includes the commits found under each
    /// interpretation.
    fn search_each_interpretation(&mut self, good: &str) -> Result<FirstBadCommit, BisectError> {
        let mut first_bad = self.search(good)?;
        if self.pin_before_build_if_needed(&first_bad)? {
            print_progress(
                "The build generates the tests. Searching again, with their sources in place before each build.",
            );
            let Some(again) = self.search_if_good(good)? else {
                return Err(BisectError::NotGood {
                    revision: self.history.title(good)?,
                    finding: "the current tests do not pass there".to_owned(),
                });
            };
            first_bad = again;
        }

        let mut suspects = first_bad.commits().to_vec();
        let declared = self.pinned.clone();
        let mut latest = first_bad.clone();
        while let Some(other) = self.search_with_hidden_harness_pinned(good, &latest)? {
            suspects.extend_from_slice(other.commits());
            latest = other;
        }
        self.pinned = declared;
        if let Some(other) = self.search_with_maybe_engine_unpinned(good)? {
            suspects.extend_from_slice(other.commits());
        }
        if suspects
            .iter()
            .all(|commit| first_bad.commits().contains(commit))
        {
            return Ok(first_bad);
        }

        print_progress(
            "The answer depends on these files. List a harness under `inputs` in suite.toml, or pass the engine to --shell.",
        );
        let mut commits = self.history.commits_after(good)?;
        commits.retain(|commit| suspects.contains(commit));
        Ok(FirstBadCommit::Range {
            commits,
            other_failure: None,
        })
    }

    /// Whether the blamed commit only looks bad because it changes a source file from which the
    /// build generates the test. If so, the tests are restored before each build from now on.
    fn pin_before_build_if_needed(
        &mut self,
        first_bad: &FirstBadCommit,
    ) -> Result<bool, BisectError> {
        let changed = self.history.changed_by(first_bad.commits())?;
        if !changed.iter().any(|path| self.pinned.touches(path)) {
            return Ok(false);
        }
        print_progress(
            "That commit changes tests. Checking its parent, built with the current tests.",
        );
        // This is not the default, because an old build may not work with the current tests.
        self.pins_before_build = true;
        self.pins_before_build = self.judge_whether_parent_fails(first_bad)?;
        Ok(self.pins_before_build)
    }

    /// Searches again if the blamed commit may only have changed a harness that no test declares.
    /// Such a file is read at test time, so its current version makes the blamed commit's parent
    /// fail without a rebuild.
    fn search_with_hidden_harness_pinned(
        &mut self,
        good: &str,
        first_bad: &FirstBadCommit,
    ) -> Result<Option<FirstBadCommit>, BisectError> {
        let changed = self.history.changed_by(first_bad.commits())?;
        let added = self.pinned.add_possible_harnesses(&changed);
        if added.is_empty() {
            return Ok(None);
        }
        print_progress("Checking that the engine is to blame, and not a change in the tests.");
        if !self.judge_whether_parent_fails(first_bad)? {
            return Ok(None);
        }
        let files = listed(&added, self.checkout.top());
        print_progress(&format!(
            "Searching again, with these as part of the tests: {files}"
        ));
        self.search_if_good(good)
    }

    /// Searches again if the history changes files that were treated as tests but could equally be
    /// the engine.
    fn search_with_maybe_engine_unpinned(
        &mut self,
        good: &str,
    ) -> Result<Option<FirstBadCommit>, BisectError> {
        let maybe_engine = &self.pinned.maybe_engine;
        if maybe_engine.is_empty() {
            return Ok(None);
        }
        let changed = self
            .history
            .changed_by(&self.history.commits_after(good)?)?;
        // The changed path may be a submodule that contains the file.
        let is_changed = |file: &PathBuf| file.ancestors().any(|above| changed.contains(above));
        if !maybe_engine.iter().any(is_changed) {
            return Ok(None);
        }
        let files = listed(maybe_engine, self.checkout.top());
        print_progress(&format!(
            "Searching again, with these as part of the engine: {files}"
        ));
        self.pinned.unpin_maybe_engine();
        self.search_if_good(good)
    }

    /// Whether the blamed commit's parent also fails, given the currently pinned files.
    fn judge_whether_parent_fails(
        &mut self,
        first_bad: &FirstBadCommit,
    ) -> Result<bool, BisectError> {
        let Some(first) = first_bad.commits().first() else {
            return Ok(false);
        };
        let parent = self.history.ancestor(&format!("{first}^"))?;
        let runs = self.runs_per_commit(&self.history.new_search(&parent)?);
        let finding = self.judge(&parent, runs)?;
        Ok(matches!(finding, CommitFinding::SameFailure(_)))
    }

    /// Searches only if the tests still pass at the good commit, given the currently pinned files.
    fn search_if_good(&mut self, good: &str) -> Result<Option<FirstBadCommit>, BisectError> {
        let runs = self.runs_per_commit(&self.history.new_search(good)?);
        match self.judge(good, runs)? {
            CommitFinding::Passes => self.search(good).map(Some),
            _ => Ok(None),
        }
    }

    fn search(&mut self, good: &str) -> Result<FirstBadCommit, BisectError> {
        let mut search = self.history.new_search(good)?;
        let mut failing_otherwise = Vec::new();
        loop {
            let commit = match search.next_step() {
                SearchStep::Judge(commit) => commit,
                SearchStep::Found(commit) => return Ok(FirstBadCommit::Commit(commit)),
                SearchStep::Range(commits) => {
                    let other_failure = commits
                        .iter()
                        .find(|id| failing_otherwise.contains(*id))
                        .cloned();
                    return Ok(FirstBadCommit::Range {
                        commits,
                        other_failure,
                    });
                }
            };
            let mark = match self.judge(&commit, self.runs_per_commit(&search))? {
                CommitFinding::Passes => CommitVerdict::Good,
                CommitFinding::SameFailure(_) => CommitVerdict::Bad,
                CommitFinding::OtherFailure { .. } => {
                    if failing_otherwise.is_empty() {
                        print_progress(
                            "  If this may be the same bug, --any-failure treats such a commit as bad.",
                        );
                    }
                    failing_otherwise.push(commit.clone());
                    CommitVerdict::OtherFailure
                }
                CommitFinding::NotRun { .. } | CommitFinding::Untestable(_) => CommitVerdict::Skip,
            };
            search.mark(&commit, mark);
        }
    }

    fn runs_per_commit(&self, search: &CommitSearch) -> u32 {
        let rate = self.target_failures.lowest_rate();
        rate.runs_per_commit(search.size(), search.bad_commit_count())
    }

    /// Checks out, builds and tests a commit, and prints the result.
    fn judge(&mut self, commit: &str, runs: u32) -> Result<CommitFinding, BisectError> {
        print_progress(&self.history.title(commit)?);
        let finding = match self.prepare(commit)? {
            Some(problem) => CommitFinding::Untestable(problem),
            None => self.test(commit, runs)?,
        };
        print_progress(&format!("  {finding}"));
        Ok(finding)
    }

    /// Checks out and builds a commit, and restores the tests. Returns the problem, if any.
    fn prepare(&mut self, commit: &str) -> Result<Option<String>, BisectError> {
        if self.switch(commit)?.is_some() {
            // A submodule is missing. Run the build, which may fetch it, and try again. The result
            // of this build is meaningless, so it is ignored.
            self.build()?;
            if let Some(problem) = self.switch(commit)? {
                return Ok(Some(problem));
            }
        }
        if self.pins_before_build {
            self.checkout.pin(&self.pinned.without_maybe_harness())?;
        }
        if let Some(problem) = self.build()? {
            return Ok(Some(problem));
        }
        self.checkout.pin(&self.pinned)?;
        Ok(None)
    }

    /// Checks out a commit. Returns the problem with a required submodule, if any.
    fn switch(&mut self, commit: &str) -> Result<Option<String>, BisectError> {
        self.tester.check_signal()?;
        let mut missing = self.checkout.switch(commit)?;
        // A submodule that contains tests is overwritten with the starting commit's files anyway.
        missing.retain(|submodule| !self.pinned.covers(&submodule.path));
        Ok(missing.first().map(|submodule| submodule.message.clone()))
    }

    fn build(&mut self) -> Result<Option<String>, BisectError> {
        self.tester.check_signal()?;
        let signal = || self.tester.signal();
        self.build.run(
            self.checkout.enter_start_dir()?,
            &self.pinned.built,
            &signal,
        )
    }

    /// Runs each test of the question `runs` times, or until one fails. If no test can run, retries
    /// with the status files of `commit`.
    fn test(&mut self, commit: &str, runs: u32) -> Result<CommitFinding, BisectError> {
        // Run the first round to completion, so that an unrelated failure in one test does not hide
        // the failure of the next.
        let mut finding = self.test_round(1, false)?;
        if matches!(finding, CommitFinding::Untestable(_)) {
            // An old upstream runner of V8 or Node.js may lack a variable that the current status
            // files use, so retry with this commit's status files.
            self.checkout
                .overlay(commit, &self.pinned.only_status_files())?;
            finding = self.test_round(1, false)?;
        }
        if runs > 1 && matches!(finding, CommitFinding::Passes) {
            finding = self.test_round(runs - 1, true)?;
        }
        Ok(finding)
    }

    fn test_round(&self, runs: u32, ends_at_failure: bool) -> Result<CommitFinding, BisectError> {
        let tests = self.target_failures.tests();
        Ok(match self.tester.run(&tests, runs, ends_at_failure)? {
            CommitTestResult::Ran(samples) => self.target_failures.judge(&samples, runs),
            CommitTestResult::Untestable(problem) => CommitFinding::Untestable(problem),
        })
    }
}

/// Formats paths relative to the repository root, separated by commas.
fn listed<'a>(paths: impl IntoIterator<Item = &'a PathBuf>, top: &Path) -> String {
    let mut texts = Vec::new();
    for path in paths {
        texts.push(path.trim_prefix(top).display().to_string());
    }
    texts.join(", ")
}

/// Prints a progress line.
pub fn print_progress(text: &str) {
    let mut console = Console::monochrome();
    console.line(&console.fitted(4, text));
}
