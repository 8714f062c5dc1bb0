//! The steps of a bisection: it fixes the question, checks the good commit, and judges the commits that the search asks for.

use std::path::{Path, PathBuf};

use flotilla_report::Console;
use flotilla_report::format::counted;

use super::build::Build;
use super::checkout::Checkout;
use super::error::BisectError;
use super::history::History;
use super::pinned::Pinned;
use super::question::{Finding, Question, Sample};
use super::search::{Mark, Search, Step};
use super::tester::{TestRound, Tester};

/// The numbers of runs by which the failure rate is measured, until enough of them have failed.
const MEASURING_ROUNDS: [u32; 7] = [1, 9, 20, 30, 40, 100, 300];
/// Tests that have passed this often are taken not to fail.
const MAX_PASSES: u32 = 100;
/// A test that fails in this many ways, and in none of them often, has a message that changes from run to run.
const MAX_WAYS: usize = 20;

/// What a bisection has found.
#[derive(Clone)]
pub enum Answer {
    /// The first bad commit.
    Commit(String),
    /// The first bad commit is one of these, oldest first.
    Range {
        commits: Vec<String>,
        /// Whether one of them was skipped because a test fails in another way there.
        has_other_failure: bool,
    },
}

impl Answer {
    fn commits(&self) -> &[String] {
        match self {
            Self::Commit(commit) => std::slice::from_ref(commit),
            Self::Range { commits, .. } => commits,
        }
    }
}

/// A search for one commit.
pub struct Bisection<'a> {
    pub checkout: &'a mut Checkout,
    pub history: &'a History,
    pub build: &'a mut Build,
    pub tester: Tester<'a>,
    pub question: Question,
    /// The files that are those of the starting commit at every step.
    pub pinned: Pinned,
    /// Whether these files are also put in place before each build, which then makes the tests from them.
    pub pins_before_build: bool,
}

impl Bisection<'_> {
    /// Searches the commits after `good`, which is a revision and its commit, or else after one from the recorded runs.
    pub fn run(mut self, good: Option<(&str, String)>) -> Result<Answer, BisectError> {
        let start = self.history.title(self.checkout.start())?;
        say(&format!("Measuring how often the tests fail at {start}"));
        if let Some(problem) = self.build()? {
            return Err(BisectError::Untestable(problem));
        }
        self.pin_tests()?;
        self.measure()?;

        if let Some((revision, commit)) = good {
            return match self.check_good(&commit)? {
                Finding::Passes => self.search_each_reading(&commit),
                finding => Err(BisectError::NotGood {
                    revision: revision.to_owned(),
                    finding: finding.to_string(),
                }),
            };
        }
        // A recorded pass may have been luck, or due to changes that were not committed.
        for recorded in self.tester.recorded_passes(&self.question.tests()) {
            let Ok(commit) = self.history.ancestor(&recorded) else {
                continue;
            };
            if matches!(self.check_good(&commit)?, Finding::Passes) {
                return self.search_each_reading(&commit);
            }
        }
        Err(BisectError::NoGoodCommit)
    }

    /// Finds out which files belong to the tests, and undoes what the first build has done to them.
    fn pin_tests(&mut self) -> Result<(), BisectError> {
        // Only a plan knows these files, but it needs the build, which may have damaged them. Most are in the test root.
        let top = self.checkout.top().to_owned();
        let test_root = self.tester.test_root();
        if !top.starts_with(&test_root) {
            self.checkout.pin(&Pinned::directory(&test_root))?;
        }
        let mut files = self.tester.files();
        if files.is_err() {
            self.checkout.pin(&Pinned::directory(&top))?;
            files = self.tester.files();
        }
        self.pinned = Pinned::new(&files?, &top, &self.checkout.tracked_files()?);
        self.checkout.remember_untracked(&self.pinned)?;
        self.checkout.pin(&self.pinned)?;
        if !self.pinned.doubtful.is_empty() {
            let files = listed(&self.pinned.doubtful, &top);
            say(&format!(
                "  kept in all commits as a part of the tests, unless --shell names it: {files}"
            ));
        }
        Ok(())
    }

    /// Finds out which tests fail at the starting commit, how, and how often.
    fn measure(&mut self) -> Result<(), BisectError> {
        for runs in MEASURING_ROUNDS {
            let samples = match self.tester.run(&self.question.tests(), runs, false)? {
                TestRound::Ran(samples) => samples,
                TestRound::Untestable(problem) => return Err(BisectError::Untestable(problem)),
            };
            if samples.values().flatten().all(Sample::is_void) {
                let reason = samples.values().flatten().find_map(Sample::void_reason);
                return Err(BisectError::Untestable(
                    reason.unwrap_or("no test ran").into(),
                ));
            }
            self.question.measure(&samples, runs);
            let rate = self.question.highest_rate();
            say(&format!(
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
                && let Some(test) = self.question.test_with_ways(MAX_WAYS)
            {
                return Err(BisectError::Varies(test));
            }
        }
        let rate = self.question.highest_rate();
        if !rate.is_usable() {
            return Err(BisectError::TooRare(rate));
        }
        self.question.drop_rare_symptoms();
        for symptom in &self.question.symptoms {
            say(&format!("  {}: {}", symptom.test, symptom.failure));
        }
        Ok(())
    }

    /// Judges the commit that should be good. If it is not, the question is narrowed as far as that makes it so.
    fn check_good(&mut self, commit: &str) -> Result<Finding, BisectError> {
        let runs = self.runs_per_commit(&self.history.search(commit)?);
        say(&format!(
            "A commit counts as good if the tests pass in {}. Checking the good commit first.",
            counted(runs, "run")
        ));
        let question = self.question.clone();
        let pinned = self.pinned.clone();
        let mut finding = self.judge_leaving_out(commit, runs)?;
        if finding.test().is_some() && !pinned.doubtful.is_empty() {
            let files = listed(&pinned.doubtful, self.checkout.top());
            say(&format!(
                "Checking it again, with these as a part of the engine: {files}"
            ));
            self.question = question.clone();
            self.pinned = pinned.without_doubtful();
            finding = self.judge_leaving_out(commit, runs)?;
        }
        if !matches!(finding, Finding::Passes) {
            self.question = question;
            self.pinned = pinned;
        }
        Ok(finding)
    }

    /// Judges a commit, and leaves out of the question each test that does not pass there, except the last one.
    fn judge_leaving_out(&mut self, commit: &str, runs: u32) -> Result<Finding, BisectError> {
        let mut finding = self.judge(commit, runs)?;
        while let Some(test) = finding.test()
            && self.question.tests().len() > 1
        {
            say(&format!(
                "  {test} is left out, because it does not pass here"
            ));
            self.question.drop_test(test);
            finding = self.test(commit, runs)?;
            say(&format!("  {finding}"));
        }
        Ok(finding)
    }

    /// Searches, and makes sure that the answer does not depend on a guess of which files are tests and which are the
    /// engine. If it does, the answer has the commits of each reading.
    fn search_each_reading(&mut self, good: &str) -> Result<Answer, BisectError> {
        let mut answer = self.search(good)?;
        if self.does_build_make_tests(&answer)? {
            say(
                "The build makes the tests. Searching again, with their sources in place before each build.",
            );
            let Some(again) = self.search_if_good(good)? else {
                return Err(BisectError::NotGood {
                    revision: self.history.title(good)?,
                    finding: "today's tests do not pass there".to_owned(),
                });
            };
            answer = again;
        }

        let mut suspects = answer.commits().to_vec();
        let declared = self.pinned.clone();
        let mut latest = answer.clone();
        while let Some(other) = self.search_without_hidden_harness(good, &latest)? {
            suspects.extend_from_slice(other.commits());
            latest = other;
        }
        self.pinned = declared;
        if let Some(other) = self.search_with_ambiguous_engine(good)? {
            suspects.extend_from_slice(other.commits());
        }
        if suspects
            .iter()
            .all(|commit| answer.commits().contains(commit))
        {
            return Ok(answer);
        }

        say(
            "The answer depends on these files. Name a harness in `inputs` of suite.toml, or the engine with --shell.",
        );
        let mut commits = self.history.commits_after(good)?;
        commits.retain(|commit| suspects.contains(commit));
        Ok(Answer::Range {
            commits,
            has_other_failure: false,
        })
    }

    /// Whether the commit of an answer only seems bad because it changes a test, from which the build makes the one that
    /// runs. If so, the tests are put in place before each build from now on.
    fn does_build_make_tests(&mut self, answer: &Answer) -> Result<bool, BisectError> {
        let changed = self.history.changed_by(answer.commits())?;
        if !changed.iter().any(|path| self.pinned.touches(path)) {
            return Ok(false);
        }
        say(
            "Tests have changed there. Checking the commit before, with today's tests in its build.",
        );
        // This is not the rule, because an old build may not work with today's tests.
        self.pins_before_build = true;
        self.pins_before_build = self.fails_before(answer)?;
        Ok(self.pins_before_build)
    }

    /// Searches again if an answer may be due to a harness that no test names. Such a file is read when the tests run, so
    /// today's version of it makes the commit before the answer fail without a new build.
    fn search_without_hidden_harness(
        &mut self,
        good: &str,
        answer: &Answer,
    ) -> Result<Option<Answer>, BisectError> {
        let changed = self.history.changed_by(answer.commits())?;
        let added = self.pinned.add_possible_harnesses(&changed);
        if added.is_empty() {
            return Ok(None);
        }
        say("Checking that the engine is to blame, and not a change in the tests.");
        if !self.fails_before(answer)? {
            return Ok(None);
        }
        let files = listed(&added, self.checkout.top());
        say(&format!(
            "Searching again, with these as a part of the tests: {files}"
        ));
        self.search_if_good(good)
    }

    /// Searches again if the history changes files that were taken for tests, but are as likely to be the engine.
    fn search_with_ambiguous_engine(&mut self, good: &str) -> Result<Option<Answer>, BisectError> {
        let ambiguous = &self.pinned.ambiguous;
        if ambiguous.is_empty() {
            return Ok(None);
        }
        let changed = self
            .history
            .changed_by(&self.history.commits_after(good)?)?;
        // A changed path may be that of a submodule which has the file.
        let is_changed = |file: &PathBuf| file.ancestors().any(|above| changed.contains(above));
        if !ambiguous.iter().any(is_changed) {
            return Ok(None);
        }
        let files = listed(ambiguous, self.checkout.top());
        say(&format!(
            "Searching again, with these as a part of the engine: {files}"
        ));
        self.pinned.release_ambiguous();
        self.search_if_good(good)
    }

    /// Whether the commit before an answer has the failure too, with the files that are pinned now.
    fn fails_before(&mut self, answer: &Answer) -> Result<bool, BisectError> {
        let Some(first) = answer.commits().first() else {
            return Ok(false);
        };
        let parent = self.history.ancestor(&format!("{first}^"))?;
        let runs = self.runs_per_commit(&self.history.search(&parent)?);
        let finding = self.judge(&parent, runs)?;
        Ok(matches!(finding, Finding::SameFailure(_)))
    }

    /// Searches if the tests still pass at the good commit, with the files that are pinned now.
    fn search_if_good(&mut self, good: &str) -> Result<Option<Answer>, BisectError> {
        let runs = self.runs_per_commit(&self.history.search(good)?);
        match self.judge(good, runs)? {
            Finding::Passes => self.search(good).map(Some),
            _ => Ok(None),
        }
    }

    fn search(&mut self, good: &str) -> Result<Answer, BisectError> {
        let mut search = self.history.search(good)?;
        let mut failing_otherwise = Vec::new();
        loop {
            let commit = match search.step() {
                Step::Judge(commit) => commit,
                Step::Found(commit) => return Ok(Answer::Commit(commit)),
                Step::Range(commits) => {
                    let has_other_failure = commits.iter().any(|id| failing_otherwise.contains(id));
                    return Ok(Answer::Range {
                        commits,
                        has_other_failure,
                    });
                }
            };
            let mark = match self.judge(&commit, self.runs_per_commit(&search))? {
                Finding::Passes => Mark::Good,
                Finding::SameFailure(_) => Mark::Bad,
                Finding::OtherFailure { .. } => {
                    failing_otherwise.push(commit.clone());
                    Mark::Skip
                }
                Finding::NotRun { .. } | Finding::Untestable(_) => Mark::Skip,
            };
            search.mark(&commit, mark);
        }
    }

    fn runs_per_commit(&self, search: &Search) -> u32 {
        let rate = self.question.lowest_rate();
        rate.runs_per_commit(search.size(), search.bad_steps())
    }

    /// Checks out a commit, builds and tests it, and says what came of it.
    fn judge(&mut self, commit: &str, runs: u32) -> Result<Finding, BisectError> {
        say(&self.history.title(commit)?);
        let finding = match self.prepare(commit)? {
            Some(problem) => Finding::Untestable(problem),
            None => self.test(commit, runs)?,
        };
        say(&format!("  {finding}"));
        Ok(finding)
    }

    /// Checks out a commit, builds it, and puts the tests in place. Returns what went wrong, if anything did.
    fn prepare(&mut self, commit: &str) -> Result<Option<String>, BisectError> {
        if self.switch(commit)?.is_some() {
            // The build may fetch the submodule. Whether it succeeds without one says nothing.
            self.build()?;
            if let Some(problem) = self.switch(commit)? {
                return Ok(Some(problem));
            }
        }
        if self.pins_before_build {
            self.checkout.pin(&self.pinned.without_doubtful())?;
        }
        if let Some(problem) = self.build()? {
            return Ok(Some(problem));
        }
        self.checkout.pin(&self.pinned)?;
        Ok(None)
    }

    /// Checks out a commit. Returns what is wrong with a submodule that it needs, if anything is.
    fn switch(&mut self, commit: &str) -> Result<Option<String>, BisectError> {
        self.tester.check_signal()?;
        let mut missing = self.checkout.switch(commit)?;
        // A submodule of tests gets the files of the starting commit anyway.
        missing.retain(|submodule| !self.pinned.covers(&submodule.path));
        Ok(missing.first().map(ToString::to_string))
    }

    fn build(&mut self) -> Result<Option<String>, BisectError> {
        self.tester.check_signal()?;
        let signal = || self.tester.signal();
        self.build
            .run(self.checkout.here()?, &self.pinned.built, &signal)
    }

    /// Runs each test of the question `runs` times, or until one fails.
    fn test(&mut self, commit: &str, runs: u32) -> Result<Finding, BisectError> {
        // The first round is run to its end, so that one test's other failure does not hide that of the next test.
        let mut finding = self.test_round(1, false)?;
        if matches!(finding, Finding::Untestable(_)) {
            // An old runner of V8 or Node.js may lack a variable that today's status files use.
            self.checkout.take(commit, &self.pinned.status_files())?;
            finding = self.test_round(1, false)?;
        }
        if runs > 1 && matches!(finding, Finding::Passes) {
            finding = self.test_round(runs - 1, true)?;
        }
        Ok(finding)
    }

    fn test_round(&self, runs: u32, ends_at_failure: bool) -> Result<Finding, BisectError> {
        let tests = self.question.tests();
        Ok(match self.tester.run(&tests, runs, ends_at_failure)? {
            TestRound::Ran(samples) => self.question.judge(&samples, runs),
            TestRound::Untestable(problem) => Finding::Untestable(problem),
        })
    }
}

/// Returns paths relative to the top of the repository, with commas between them.
fn listed<'a>(paths: impl IntoIterator<Item = &'a PathBuf>, top: &Path) -> String {
    let mut texts = Vec::new();
    for path in paths {
        texts.push(path.strip_prefix(top).unwrap_or(path).display().to_string());
    }
    texts.join(", ")
}

/// Prints a line of progress.
pub fn say(text: &str) {
    let mut console = Console::monochrome();
    console.line(&console.fitted(4, text));
}
