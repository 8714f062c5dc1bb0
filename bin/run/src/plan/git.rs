//! Asks git which files were changed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::{ListCommand, ListRunner};
use flotilla_os::{PathExt, ReadRoot, is_repository};

use super::commands::command_runner;
use crate::request::{Environment, Request};

/// Lists files that are not tracked, each ended by a NUL.
const UNTRACKED: [&str; 4] = ["ls-files", "--others", "--exclude-standard", "-z"];

/// The variables that git sets for its hooks. They are about one repository and its working directory, while tests may be
/// in other directories, and in repositories within it.
const HOOK_VARIABLES: [&str; 7] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_PREFIX",
    "GIT_COMMON_DIR",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
];

/// The options that keep git from writing to the repository, and from starting a daemon.
const READ_ONLY: [&str; 3] = ["--no-optional-locks", "-c", "core.fsmonitor=false"];
/// The number of bytes that a list of files may have.
const MAX_LIST: usize = 1 << 28;

/// The time that a command has by default.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Why git cannot tell which files were changed.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// The revision would be taken for an option.
    #[error("a revision does not begin with '-'")]
    Option,
    /// The text names several revisions.
    #[error("'{0}' is a range: name one revision; the files as they are now are compared with it")]
    Range(String),
    /// Git does not start.
    #[error("cannot run git: {0}")]
    Start(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Git has taken too long.
    #[error("git has not answered in time")]
    TimedOut,
    /// The answer is longer than its limit.
    #[error("git has printed too much")]
    TooLong,
    /// Git has failed, with this first line.
    #[error("git: {0}")]
    Failed(String),
    /// Git finds no repository inside the sandbox, and has said so with this line.
    #[error(
        "git: {0}\nhelp: if the repository is outside the sandbox, pass its .git with --inputs"
    )]
    Hidden(String),
}

/// Runs git for a tree.
pub struct Git<'a> {
    pub(super) root: &'a ReadRoot,
    request: &'a Request,
    /// The timeout of each command.
    pub(super) timeout: Duration,
}

impl<'a> Git<'a> {
    /// Prepares to run git for the tree of a request.
    pub fn new(root: &'a ReadRoot, request: &'a Request) -> Self {
        Self {
            root,
            request,
            timeout: TIMEOUT,
        }
    }

    /// Returns the first unified diff of these comparisons that is not empty, or an empty one. A comparison has two
    /// revisions of the repository of `dir`, or one that is compared with the working tree.
    ///
    /// # Errors
    /// Why git cannot tell; [`GitError::TooLong`] if the diff has more than `max_bytes`.
    pub fn first_diff(
        &self,
        dir: &Path,
        comparisons: &[&[&str]],
        max_bytes: usize,
    ) -> Result<Vec<u8>, GitError> {
        let mut revisions = comparisons.iter().copied().flatten();
        if revisions.any(|revision| revision.starts_with('-')) {
            return Err(GitError::Option);
        }
        let (mut session, top) = self.session(dir)?;
        let options = [
            "-c",
            "core.quotePath=false",
            "diff",
            "--unified=0",
            "--no-color",
            "--no-ext-diff",
            "--no-textconv",
            "--ignore-submodules=all",
            "--src-prefix=a/",
            "--dst-prefix=b/",
        ];
        session.max_output = max_bytes;
        for revisions in comparisons {
            let words = [&options, *revisions, &["--"]].concat();
            let diff = session.run(&top, &words)?;
            if !diff.is_empty() {
                return Ok(diff);
            }
        }
        Ok(Vec::new())
    }

    /// Returns the absolute paths of the files below `dir` that are neither tracked nor ignored.
    ///
    /// # Errors
    /// Why git cannot tell.
    pub fn untracked(&self, dir: &Path) -> Result<Vec<PathBuf>, GitError> {
        let (session, _) = self.session(dir)?;
        Ok(paths(dir, &session.run(dir, &UNTRACKED)?).collect())
    }

    /// Prepares for commands in the repository of `dir`, and returns its top as well.
    fn session(&self, dir: &Path) -> Result<(GitSession, PathBuf), GitError> {
        let environment = &self.request.environment;
        let session = GitSession {
            runner: command_runner(self.request, environment.variables.to_vec()),
            environment: environment.clone(),
            timeout: self.timeout,
            max_output: MAX_LIST,
        };
        match session.top_level(dir) {
            Err(GitError::Failed(message)) if environment.sandbox.is_some() => {
                Err(GitError::Hidden(message))
            }
            top => Ok((session, top?)),
        }
    }

    /// Returns the absolute paths of the files in the tree's repository that differ from those of a revision, including
    /// deleted and untracked ones, but not ignored ones.
    ///
    /// Below `tests`, submodules are compared with the commit that the revision has of them, and in repositories that are
    /// ignored, such as V8's test262 data, the files with uncommitted changes count. All files of an untracked repository
    /// do.
    ///
    /// # Errors
    /// Why git cannot tell: in its own words if there are any.
    pub fn changed_files(&self, tests: &Path, revision: &str) -> Result<Vec<PathBuf>, GitError> {
        if revision.starts_with('-') {
            return Err(GitError::Option);
        }
        let (session, top) = self.session(self.root)?;
        let named = session.run(self.root, &["rev-parse", "--revs-only", revision])?;
        if named.starts_with(b"^") || named.trim_ascii_end().contains(&b'\n') {
            return Err(GitError::Range(revision.into()));
        }
        let mut changed = session.differing(&top, revision)?;
        // Not in the whole tree: V8 has dozens of submodules, some of them large.
        if let Some(tests) = tests
            .real_path()
            .ok()
            .filter(|tests| tests.starts_with(&top))
        {
            changed.extend(session.differing_in_others(&tests, revision)?);
        }
        Ok(changed)
    }
}

/// Where git runs.
struct GitSession {
    runner: Box<dyn ListRunner>,
    environment: Environment,
    timeout: Duration,
    /// The number of bytes that a command may print.
    max_output: usize,
}

impl GitSession {
    /// Returns the files of the repository whose top is `top` that differ from those of a revision, with those of untracked
    /// repositories within it, but not of submodules.
    fn differing(&self, top: &Path, revision: &str) -> Result<Vec<PathBuf>, GitError> {
        let diff = [
            "diff",
            "--name-only",
            "--no-renames",
            "--no-ext-diff",
            "-z",
            "--ignore-submodules=all",
        ];
        let tracked = self.run(top, &[&diff[..], &[revision, "--"]].concat())?;
        let mut files: Vec<PathBuf> = paths(top, &tracked).collect();
        for path in paths(top, &self.run(top, &UNTRACKED)?) {
            if is_repository(&path) {
                let all = self.run(&path, &[&UNTRACKED[..], &["--cached"]].concat())?;
                files.extend(paths(&path, &all));
            } else {
                files.push(path);
            }
        }
        Ok(files)
    }

    /// Returns the changed files of the submodules and the ignored repositories below `tests`.
    fn differing_in_others(&self, tests: &Path, revision: &str) -> Result<Vec<PathBuf>, GitError> {
        let mut changed = Vec::new();
        for entry in self
            .run(tests, &["ls-tree", "-r", "-d", "-z", revision])?
            .split(|byte| *byte == 0)
        {
            // `160000 commit ID<tab>PATH`
            let Some(entry) = entry.strip_prefix(b"160000 commit ") else {
                continue;
            };
            let mut parts = entry.splitn(2, |byte| *byte == b'\t');
            let Some((commit, name)) = parts.next().zip(parts.next()) else {
                continue;
            };
            let path = tests.join(flotilla_os::os_string(name));
            if !is_repository(&path) {
                continue;
            }
            let files = self
                .differing(&path, &String::from_utf8_lossy(commit))
                .or_else(|reason| {
                    let shown = path.display();
                    notice!(
                        "runner: warning: only uncommitted changes are known of {shown}: {reason}"
                    );
                    self.differing(&path, "HEAD")
                });
            changed.extend(files?);
        }
        let ignored = self.run(
            tests,
            &[&UNTRACKED[..], &["--ignored", "--directory"]].concat(),
        )?;
        for path in paths(tests, &ignored).filter(|path| is_repository(path)) {
            changed.extend(self.differing(&path, "HEAD")?);
        }
        Ok(changed)
    }

    /// Returns the top directory of the working tree that contains `dir`.
    fn top_level(&self, dir: &Path) -> Result<PathBuf, GitError> {
        let line = self.run(dir, &["rev-parse", "--show-toplevel"])?;
        let path = dir.join(flotilla_os::os_string(
            line.strip_suffix(b"\n").unwrap_or(&line),
        ));
        Ok(path.real_path().unwrap_or(path))
    }

    /// Runs git in a directory, and returns what it prints.
    fn run(&self, dir: &Path, words: &[&str]) -> Result<Vec<u8>, GitError> {
        // A partial clone would otherwise wait for the network to fetch what it lacks.
        let env = BTreeMap::from([("GIT_ALLOW_PROTOCOL".into(), String::new())]);
        let mut argv: Vec<OsString> = vec!["git".into(), "-C".into(), dir.into()];
        argv.extend(
            named_repository(dir, &self.environment)
                .into_iter()
                .flatten(),
        );
        argv.extend(READ_ONLY.iter().chain(words).map(OsString::from));
        let unset_env = HOOK_VARIABLES.map(String::from).to_vec();
        let command = ListCommand {
            argv,
            env,
            unset_env,
            timeout: self.timeout,
            max_output: self.max_output,
        };
        let output = self.runner.run(&command).map_err(GitError::Start)?;
        if output.too_long {
            return Err(GitError::TooLong);
        }
        if output.timed_out {
            return Err(GitError::TimedOut);
        }
        if output.exit.success() {
            return Ok(output.stdout);
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let first = said.lines().next().unwrap_or("it failed without a message");
        Err(GitError::Failed(first.trim_start_matches("fatal: ").into()))
    }
}

/// Returns the options that lead to the repository of `dir`, if only variables do. The hook of a bare repository may name
/// a working directory, which then has no `.git`.
fn named_repository(dir: &Path, environment: &Environment) -> Option<[OsString; 4]> {
    let named = |variable| Path::new(environment.variable(variable)?).real_path().ok();
    let repository = named("GIT_DIR")?;
    let top = named("GIT_WORK_TREE")?;
    let is_its_own = dir.starts_with(&top)
        && !dir
            .ancestors()
            .take_while(|part| *part != top)
            .any(is_repository);
    is_its_own.then(|| {
        [
            "--git-dir".into(),
            repository.into(),
            "--work-tree".into(),
            top.into(),
        ]
    })
}

/// Returns the paths in a list of names that are each ended by a NUL.
fn paths<'a>(dir: &'a Path, names: &'a [u8]) -> impl Iterator<Item = PathBuf> + 'a {
    let names = names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty());
    // The name of a directory ends in a slash.
    names.map(|name| {
        dir.join(flotilla_os::os_string(
            name.strip_suffix(b"/").unwrap_or(name),
        ))
    })
}
