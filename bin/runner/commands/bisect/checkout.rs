//! The working tree during a bisection, and the commands that run in it.
//!
//! All state is git's own, so `git bisect reset` restores the tree even if this process is killed.
//! Each command has a process group of its own, so Ctrl-C reaches none of them: it ends the build or
//! the tests through a switch, and git always finishes what it has begun.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use flotilla_messages::{LeaseId, Output};
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::process::reaper::ReaperGuard;
use flotilla_os::process::{
    Launch, Launcher, Limits, RunId, StopStage, StopSwitch, Worker, keep_child_status,
};
use flotilla_os::terminal::TypedKeys;

use super::{BisectError, say};
use flotilla_run::helper_commands;

/// The number of bytes that are kept of what a command prints: enough for the events of a run.
const MAX_OUTPUT: usize = 256 << 20;
/// The time between SIGTERM and SIGKILL for a build that takes too long.
const GRACE: Duration = Duration::from_secs(2);
/// The number of files that one command of git is given.
const FILES_PER_COMMAND: usize = 500;

/// What a commit turned out to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    Good,
    Bad,
    /// The commit cannot be built or tested.
    Skip,
}

/// What follows from a mark.
pub(super) enum Progress {
    /// Another commit is checked out.
    Next,
    /// The search is over; git's description of the commit.
    Found(String),
    /// The search is over, and git's words name several commits.
    OnlySkipped(String),
}

/// The repository of the current directory.
pub(super) struct Checkout {
    /// Starts builds and tests in the current directory.
    here: Launcher,
    run: RunId,
    /// Ends builds and tests at a signal.
    switch: Arc<StopSwitch>,
    signals: InterruptWatch,
    /// Ends them if this process is killed.
    reaper: Option<ReaperGuard>,
    /// Starts git at the top of the working tree. An old commit may lack the current directory.
    at_top: Launcher,
    /// The commit that was checked out at the start.
    start: String,
    /// The time of the start. Untracked files that are younger were made by the build, so git may replace them.
    opened: SystemTime,
    has_begun: bool,
}

impl Checkout {
    /// Checks that the working tree is clean, and begins to catch signals.
    pub(super) fn open() -> Result<Self, BisectError> {
        keep_child_status()?;
        let run = RunId::random();
        let switch = Arc::new(StopSwitch::new()?);
        let to_raise = Arc::clone(&switch);
        let signals = InterruptWatch::start(move |_| {
            to_raise.stop(StopStage::Terminate);
            // The main thread ends the program, once it has restored the working tree.
            loop {
                std::thread::park();
            }
        })?;
        signals.arm();
        let reaper = helper_commands::reaper_command(&std::env::current_exe()?);
        let launcher = |dir: PathBuf| Launcher::new(dir.into(), std::env::vars_os().collect());
        let here = launcher(std::env::current_dir()?);
        let mut checkout = Self {
            at_top: here.clone(),
            here,
            reaper: Some(ReaperGuard::spawn(&reaper, &run, None, TypedKeys::Left)?),
            run,
            switch,
            signals,
            start: String::new(),
            opened: SystemTime::now(),
            has_begun: false,
        };
        checkout.at_top = match checkout.git(["rev-parse", "--show-toplevel"]) {
            Err(BisectError::Git { .. }) => return Err(BisectError::NoRepository),
            top => launcher(top?.into()),
        };
        if checkout.git(["bisect", "log"]).is_ok() {
            return Err(BisectError::InProgress);
        }
        if checkout
            .git(["rev-parse", "--verify", "MERGE_HEAD"])
            .is_ok()
        {
            return Err(BisectError::Merging);
        }
        let mut changes = checkout.git(["status", "--short", "--untracked-files=no"])?;
        // git hides the changes of files that are marked assume-unchanged, but would discard them.
        for file in checkout
            .git(["ls-files", "-v"])?
            .lines()
            .filter_map(|line| line.strip_prefix("h "))
        {
            changes.push_str(&format!("\n?? {file} (marked assume-unchanged)"));
        }
        if !changes.is_empty() {
            return Err(BisectError::Dirty(changes.trim_matches('\n').into()));
        }
        checkout.start = checkout.git(["rev-parse", "HEAD"])?;
        Ok(checkout)
    }

    /// Returns the commit of a revision, if it is an ancestor of the starting commit.
    pub(super) fn ancestor(&self, revision: &str) -> Result<String, BisectError> {
        let commit = format!("{revision}^{{commit}}");
        let commit = match self.git(["rev-parse", "--verify", "--end-of-options", &commit]) {
            Err(BisectError::Git { .. }) => return Err(BisectError::NoRevision(revision.into())),
            commit => commit?,
        };
        let is_ancestor = self
            .git(["merge-base", "--is-ancestor", &commit, &self.start])
            .is_ok();
        if commit == self.start || !is_ancestor {
            return Err(BisectError::NoAncestor(revision.into()));
        }
        Ok(commit)
    }

    /// Returns the number of commits after this one, up to the starting commit.
    pub(super) fn commits_since(&self, commit: &str) -> Result<u32, BisectError> {
        let count = self.git(["rev-list", "--count", &format!("{commit}..{}", self.start)])?;
        Ok(count.parse().unwrap_or(u32::MAX))
    }

    /// Returns the short id and the subject of the commit that is checked out.
    pub(super) fn describe(&self) -> Result<String, BisectError> {
        self.git(["log", "-1", "--no-show-signature", "--format=%h %s"])
    }

    /// Checks out a commit that may be good. The first call starts git's bisection, with the starting
    /// commit as the bad one.
    pub(super) fn begin_at(&mut self, commit: &str) -> Result<(), BisectError> {
        self.check_untracked_files(commit)?;
        if !self.has_begun {
            self.has_begun = true;
            self.git(["bisect", "start", &self.start, "--"])?;
        }
        self.discard_changes()?;
        self.git(["checkout", "--quiet", "--detach", commit, "--"])?;
        Ok(())
    }

    /// Refuses to go back to `commit` if a file of the user is in the way. git replaces an ignored
    /// file without a word if a commit tracks one of its name, and removes it on the way back.
    fn check_untracked_files(&self, commit: &str) -> Result<(), BisectError> {
        let range = format!("{commit}..{}", self.start);
        let deleted = [
            "log",
            "-m",
            "-z",
            "--format=",
            "--name-only",
            "--no-renames",
            "--diff-filter=D",
        ];
        let deleted = self.git(deleted.into_iter().chain([&*range, "--"]))?;
        let tracked = self.git(["ls-files", "-z"])?;
        let tracked = BTreeSet::from_iter(tracked.split('\0'));
        let is_the_users = |file: &&str| {
            let found = self.at_top.root().join(file).symlink_metadata();
            found.is_ok_and(|it| !it.is_dir() && it.modified().is_ok_and(|time| time < self.opened))
        };
        let deleted = BTreeSet::from_iter(deleted.split('\0'));
        let in_the_way = Vec::from_iter(deleted.difference(&tracked).copied().filter(is_the_users));
        if in_the_way.is_empty() {
            return Ok(());
        }
        Err(BisectError::InTheWay(in_the_way.join("\n")))
    }

    /// Marks the commit that is checked out, and has git choose the next one.
    pub(super) fn mark(&self, mark: Mark) -> Result<Progress, BisectError> {
        self.discard_changes()?;
        let word = match mark {
            Mark::Good => "good",
            Mark::Bad => "bad",
            Mark::Skip => "skip",
        };
        match self.git(["bisect", word]) {
            Ok(said) if said.starts_with("Bisecting") => Ok(Progress::Next),
            Ok(said) if !said.contains(" is the first ") => Err(BisectError::Git {
                command: "bisect".into(),
                said,
            }),
            Ok(_) => {
                let show = [
                    "show",
                    "--no-show-signature",
                    "--stat",
                    "refs/bisect/bad",
                    "--",
                ];
                Ok(Progress::Found(self.git(show)?))
            }
            Err(BisectError::Git { said, .. }) if said.contains("ed commits left") => {
                Ok(Progress::OnlySkipped(said))
            }
            Err(error) => Err(error),
        }
    }

    /// Takes the files below `dir` that this commit lacks from the starting commit: a test is often
    /// younger than its bug. They are staged, so that they do not keep git from going back.
    pub(super) fn add_missing_files(&self, dir: &Path) -> Result<(), BisectError> {
        let Ok(dir) = dir.strip_prefix(self.at_top.root()) else {
            return Ok(());
        };
        let dir = Path::new(".").join(dir).display().to_string();
        let added = [
            "diff",
            "--name-only",
            "--no-renames",
            "--diff-filter=A",
            "-z",
        ];
        let added = self.git(added.into_iter().chain(["HEAD", &self.start, "--", &dir]))?;
        for files in Vec::from_iter(added.split_terminator('\0')).chunks(FILES_PER_COMMAND) {
            self.git(
                ["checkout", "--quiet", &self.start, "--"]
                    .iter()
                    .chain(files),
            )?;
        }
        Ok(())
    }

    /// Removes those files, and what a build has done to tracked ones.
    fn discard_changes(&self) -> Result<(), BisectError> {
        self.git(["reset", "--quiet", "--hard"])?;
        Ok(())
    }

    /// Goes back to the branch or commit at which the bisection began.
    pub(super) fn restore(&mut self) -> Result<(), BisectError> {
        // Servers that a build has started, such as a compiler cache, may stay.
        if let Some(reaper) = self.reaper.take() {
            reaper.dismiss();
        }
        if self.has_begun {
            self.discard_changes()?;
            self.git(["bisect", "reset"])?;
            say(
                "\nThe working tree is restored. Build again, because the current build is from another commit.",
            );
        }
        Ok(())
    }

    /// Runs a build or tests, in the current directory.
    ///
    /// # Errors
    /// The command does not start, or a signal has come.
    pub(super) fn run(&self, argv: &[OsString], timeout: Duration) -> Result<Output, BisectError> {
        let interruption = || self.signals.reason().map(BisectError::Interrupted);
        if let Some(error) = interruption() {
            return Err(error);
        }
        // git removes a directory that an old commit lacks.
        flotilla_os::create_dirs(self.here.root())?;
        let output = run_command(
            &self.here,
            &self.run,
            argv,
            &BTreeMap::new(),
            timeout,
            &self.switch,
        )?;
        interruption().map_or(Ok(output), Err)
    }

    /// Runs git at the top of the working tree, and returns what it prints.
    fn git(
        &self,
        words: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Result<String, BisectError> {
        let words: Vec<OsString> = words.into_iter().map(|word| word.as_ref().into()).collect();
        let start = [
            "git",
            "--literal-pathspecs",
            "-c",
            "submodule.recurse=false",
        ]
        .map(OsString::from);
        // Some of git's messages are read here, so they must not be translated.
        let env = [("LC_ALL".into(), "C".into())].into();
        // With the id of another run, git is safe from the reaper, which could leave half a checkout.
        let output = run_command(
            &self.at_top,
            &RunId::random(),
            &[&start, &words[..]].concat(),
            &env,
            Duration::MAX,
            &StopSwitch::new()?,
        )?;
        if output.exit.success() {
            return Ok(output.stdout.text().trim_end().to_owned());
        }
        Err(BisectError::Git {
            command: words
                .first()
                .map(|word| word.display().to_string())
                .unwrap_or_default(),
            said: output
                .stdout
                .followed_by(&output.stderr)
                .text()
                .trim_end()
                .to_owned(),
        })
    }
}

/// Runs a command of `run` to its end.
fn run_command(
    launcher: &Launcher,
    run: &RunId,
    argv: &[OsString],
    env: &BTreeMap<String, String>,
    timeout: Duration,
    switch: &StopSwitch,
) -> Result<Output, BisectError> {
    let marker = run.value(LeaseId(0));
    let launch = Launch::plain(argv, env, &[], &marker);
    let limits = Limits {
        timeout,
        grace: Some(GRACE),
        abort: false,
        cap: MAX_OUTPUT,
    };
    Ok(Worker::new()?
        .run_plain(launcher, launch, limits, switch)?
        .output)
}
