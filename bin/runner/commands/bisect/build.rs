//! Runs the user's command that builds the engine.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, SystemTime};

use flotilla_messages::JOIN_SECRET_VARIABLE;
use flotilla_messages::{Output, StopReason, System};
use flotilla_os::process::reaper::ReaperGuard;
use flotilla_os::process::{RunId, StopStage, StopSwitch};
use flotilla_os::terminal::TypedKeys;

use super::error::BisectError;
use super::process::Process;

/// The time between two looks for a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The number of last lines that are shown of a build that has failed.
const SHOWN_LINES: usize = 10;

/// The build command.
///
/// The processes of a build belong to a run of their own. So a run of tests does not take a server that the build has
/// started, such as a compiler cache, for a leftover of a test.
pub struct Build {
    argv: Vec<OsString>,
    timeout: Duration,
    run: RunId,
    /// Ends the build if this process is killed.
    reaper: ReaperGuard,
    /// The engines that a build was seen to write.
    products: BTreeSet<PathBuf>,
}

impl Build {
    /// Prepares to run a shell command. `reaper` is the command that starts the reaper.
    pub fn new(command: &str, timeout: Duration, reaper: &[OsString]) -> Result<Self, BisectError> {
        let words = System::HOST.shell_words(command);
        let run = RunId::random();
        Ok(Self {
            argv: words.into_iter().map(OsString::from).collect(),
            timeout,
            reaper: ReaperGuard::spawn(reaper, &run, None, TypedKeys::Left)?,
            run,
            products: BTreeSet::new(),
        })
    }

    /// Builds in a directory. Returns what went wrong, if anything did.
    ///
    /// A build may end with 0 although it has not made the engine, and the tests would then judge the engine of another
    /// commit. So each of `engines` that an earlier call has written is deleted first.
    ///
    /// # Errors
    /// The shell does not start, or `signal` says that one has come.
    pub fn run(
        &mut self,
        dir: &Path,
        engines: &BTreeSet<PathBuf>,
        signal: &dyn Fn() -> Option<StopReason>,
    ) -> Result<Option<String>, BisectError> {
        let mut times = Vec::new();
        for engine in engines {
            if self.products.contains(engine) && modified(engine).is_some() {
                std::fs::remove_file(engine).map_err(BisectError::at("delete", engine))?;
            }
            times.push(modified(engine));
        }
        let output = self.output(dir, signal)?;
        for (engine, before) in engines.iter().zip(times) {
            if modified(engine) != before {
                self.products.insert(engine.clone());
            }
        }

        let mut problem = if output.timed_out {
            let seconds = self.timeout.as_secs();
            format!("the build did not end in {seconds} s (--build-timeout)")
        } else if !output.exit.success() {
            format!("the build ended with {}", output.exit)
        } else {
            return Ok(None);
        };
        let printed = output.stdout.followed_by(&output.stderr);
        let printed = printed.text();
        let lines: Vec<&str> = printed.lines().collect();
        for line in &lines[lines.len().saturating_sub(SHOWN_LINES)..] {
            problem.extend(["\n    ", line]);
        }
        Ok(Some(problem))
    }

    /// Runs the command on another thread, while this one looks for signals.
    fn output(
        &self,
        dir: &Path,
        signal: &dyn Fn() -> Option<StopReason>,
    ) -> Result<Output, BisectError> {
        let process = Process {
            argv: &self.argv,
            dir,
            unset_env: &[JOIN_SECRET_VARIABLE.into()],
            run: &self.run,
            timeout: self.timeout,
        };
        let switch = StopSwitch::new()?;
        let (sender, receiver) = mpsc::channel();
        std::thread::scope(|scope| {
            let (process, switch) = (&process, &switch);
            let thread = std::thread::Builder::new().name("build".into());
            thread.spawn_scoped(scope, move || {
                // After a signal, nobody waits for the output.
                let _ = sender.send(process.output(switch));
            })?;
            loop {
                let received = receiver.recv_timeout(POLL_INTERVAL);
                if let Some(reason) = signal() {
                    // The scope waits for the thread, so the build has ended before the checkout is restored.
                    switch.stop(StopStage::Terminate);
                    return Err(BisectError::Interrupted(reason));
                }
                match received {
                    Ok(output) => return output,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => {
                        return Err(
                            std::io::Error::other("the thread of the build has died").into()
                        );
                    }
                }
            }
        })
    }

    /// Lets the servers that a build has started stay.
    pub fn finish(self) {
        self.reaper.dismiss();
    }
}

/// Returns when a file was last written; `None` if there is no regular file.
fn modified(path: &Path) -> Option<SystemTime> {
    let found = path
        .symlink_metadata()
        .ok()
        .filter(std::fs::Metadata::is_file)?;
    found.modified().ok()
}
