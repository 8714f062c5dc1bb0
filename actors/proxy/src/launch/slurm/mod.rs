//! Pilots: workers that Slurm starts as the tasks of a job array, and that then join the run like
//! any other worker.
//!
//! [`SlurmPilots`] submits the job, opens a [`JoinListener`] with a fresh secret, and polls the queue
//! for the state of pilots that have not connected.
//!
//! A pilot stores its inputs in the node's temporary directory or, if that is mounted `noexec` or
//! is in memory, under `launch.slurm.directory`. The pilot removes its inputs on exit, unless it
//! receives SIGKILL. `launch.slurm.store` is never removed. If the submitting machine goes down,
//! pilots exit after 10 s.
//!
//! Slurm's commands inherit the user's Slurm environment variables, except for `SQUEUE_*`,
//! `SCANCEL_*`, `SBATCH_WAIT` and `SBATCH_ERROR`. The secret is passed in a file of mode 0600,
//! which is removed with the job.

mod job;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_net::host::reachable_at;
use flotilla_net::join::JoinSecret;
use flotilla_net::link::ByteStream;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

pub(super) use self::job::check;
use self::job::{COMMAND_TIMEOUT, SlurmJob, with_plain_environment};
use super::binaries::WorkerBinaries;
use super::process::{last_lines, run_to_completion};
use super::{JoinListener, LaunchError, SlurmOptions};

/// The initial interval between `squeue` calls.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The maximum interval between `squeue` calls. Sites ask users not to poll frequently.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// How long to wait before reporting that pilots are still queued.
const NOTICE_DELAY: Duration = Duration::from_secs(3);
/// A task is considered gone once it is missing from this many consecutive responses. One is not
/// enough: a busy controller or a site's cache can return empty responses, and Slurm keeps listing
/// a task for minutes after it finishes.
const MAX_ABSENCES: u32 = 4;
/// Like [`MAX_ABSENCES`], for a task that has never been listed. With backoff, this many polls take
/// over a minute, which outlasts a cache entry from before the job was submitted.
const MAX_FIRST_ABSENCES: u32 = 8;

/// The pilots of one run.
#[derive(Default)]
pub(super) struct SlurmPilots {
    state: RefCell<PilotsState>,
    /// Notified on every state change.
    changed: watch::Sender<()>,
    /// Notified when the run starts waiting for another pilot.
    wanted: Notify,
    job: RefCell<Option<SlurmJob>>,
}

#[derive(Default)]
struct PilotsState {
    /// The listener that pilots connect to, using their numbers as ids.
    join_listener: Option<Rc<JoinListener>>,
    awaited: BTreeSet<u32>,
    /// The pilots that will never connect, and why.
    ended: BTreeMap<u32, String>,
    /// An error that prevents all pilots from connecting.
    failure: Option<String>,
    is_closed: bool,
}

impl SlurmPilots {
    /// Submits the job, and accepts connections until [`close`](Self::close).
    pub(super) async fn run(
        &self,
        options: &SlurmOptions,
        program: &Path,
        binaries: &WorkerBinaries,
        notify: &dyn Fn(String),
    ) {
        let mut changed = self.changed.subscribe();
        let closed =
            async { while !self.state.borrow().is_closed && changed.changed().await.is_ok() {} };
        tokio::select! {
            () = closed => {}
            Err(error) = self.serve(options, program, binaries, notify) => {
                self.change(|state| state.failure = Some(error.to_string()));
            }
        }
    }

    /// Waits for a pilot and returns its connection. Fails if the pilot will never connect.
    pub(super) async fn wait_for_pilot(
        &self,
        number: u32,
    ) -> Result<Box<dyn ByteStream>, LaunchError> {
        let mut changed = self.changed.subscribe();
        self.state.borrow_mut().awaited.insert(number);
        self.wanted.notify_one();
        let id = number.to_string();
        let result = loop {
            if let Some(reason) = self.state.borrow().failure_reason(number) {
                break Err(LaunchError::Failed(reason));
            }
            let join_listener = self.join_listener();
            let arrival = async {
                match &join_listener {
                    Some(join_listener) => join_listener.wait_for_worker(&id).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                stream = arrival => break Ok(stream),
                result = changed.changed() => result.map_err(std::io::Error::other)?,
            }
        };
        self.state.borrow_mut().awaited.remove(&number);
        result
    }

    /// Returns the listener for pilots, once submission has started.
    pub(super) fn join_listener(&self) -> Option<Rc<JoinListener>> {
        self.state.borrow().join_listener.clone()
    }

    /// Closes the port, and cancels the job.
    pub(super) async fn close(&self) {
        if let Some(join_listener) = self.join_listener() {
            join_listener.close().await;
        }
        self.change(|state| {
            *state = PilotsState {
                is_closed: true,
                ..PilotsState::default()
            }
        });
        let job = self.job.take();
        if let Some(job) = job {
            job.cancel().await;
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut PilotsState) -> T) {
        change(&mut self.state.borrow_mut());
        self.changed.send_replace(());
    }

    async fn serve(
        &self,
        options: &SlurmOptions,
        program: &Path,
        binaries: &WorkerBinaries,
        notify: &dyn Fn(String),
    ) -> Result<(), LaunchError> {
        let secret = JoinSecret::generate()?;
        let join_listener =
            JoinListener::open(&secret.keys("")?, options.listen).map_err(LaunchError::Listen)?;
        self.change(|state| state.join_listener = Some(Rc::clone(&join_listener)));
        let addresses = match &options.connect {
            Some(address) => vec![address.clone()],
            None => reachable_at(join_listener.address())
                .iter()
                .map(ToString::to_string)
                .collect(),
        };
        let job = SlurmJob::submit(options, program, binaries, &secret, &addresses).await?;
        let id = job.id.clone();
        let dir = job.dir.clone();
        self.job.replace(Some(job));
        notify(format!(
            "submitted Slurm job {id}; its pilots connect to {}",
            addresses.join(" or ")
        ));
        tokio::join!(
            join_listener.serve(Rc::new(drop)),
            self.watch_queue(program, &id, &dir, notify)
        );
        Ok(())
    }

    /// Polls the queue to detect awaited pilots that have terminated.
    async fn watch_queue(&self, program: &Path, id: &str, dir: &Path, notify: &dyn Fn(String)) {
        let begun = Instant::now();
        let mut reported = false;
        let mut pause = MIN_PAUSE;
        let mut states = TaskStates::default();
        loop {
            tokio::select! {
                () = self.wanted.notified() => pause = MIN_PAUSE,
                () = sleep(pause) => pause = pause.mul_f32(1.5).min(MAX_PAUSE),
            }
            sleep(MIN_PAUSE).await;
            if self.state.borrow().awaited.is_empty() {
                continue;
            }
            let status = match states.ask(program, id).await {
                Ok(()) => states
                    .pending()
                    .filter(|(_, why)| *why != "None")
                    .map(|(count, why)| format!("{count} of its pilots are still queued ({why})")),
                Err(reason) => Some(format!("cannot query its state: {reason}")),
            };
            if let Some(status) = status
                && !reported
                && begun.elapsed() > NOTICE_DELAY
            {
                reported = true;
                notify(format!("Slurm job {id}: {status}"));
            }
            self.change(|state| {
                let ended = state.awaited.iter().filter_map(|&task| {
                    Some((task, describe_end(states.job_end(task)?, task, dir)))
                });
                state.ended.extend(ended);
            });
        }
    }
}

impl PilotsState {
    /// Returns the reason why this pilot will never connect, if known.
    fn failure_reason(&self, number: u32) -> Option<String> {
        self.failure.as_ref().or(self.ended.get(&number)).cloned()
    }
}

/// How a pilot's job ended. It is displayed as a phrase that follows "its job".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum JobEnd {
    #[error("left the queue")]
    Gone,
    #[error("reached its time limit")]
    TimeLimit,
    #[error("was cancelled")]
    Cancelled,
    #[error("was preempted")]
    Preempted,
    #[error("ran out of memory")]
    OutOfMemory,
    #[error("lost its node")]
    NodeLost,
    #[error("failed")]
    Failed,
    #[error("ended")]
    Completed,
}

/// Describes how a pilot's job ended, including the last lines of its log.
fn describe_end(end: JobEnd, number: u32, dir: &Path) -> String {
    match flotilla_os::read(&dir.join(format!("{number}.log"))).map(|log| last_lines(&log)) {
        Ok(Some(message)) => format!("its job {end}: {message}"),
        Err(_) if end == JobEnd::Failed => {
            let dir = dir.ancestors().nth(2).unwrap_or(dir).display();
            format!(
                "its job {end} without a log: do the nodes share {dir}? (launch.slurm.directory)"
            )
        }
        _ => format!("its job {end}"),
    }
}

/// The states of the job array's tasks, as reported by `squeue`.
#[derive(Debug, Default)]
struct TaskStates {
    /// The state and reason of each task in the latest response, by task number.
    listed: BTreeMap<u32, (String, String)>,
    /// The number of responses so far.
    answers: u32,
    /// For each task, the index of the last response that listed it.
    last_seen: BTreeMap<u32, u32>,
}

impl TaskStates {
    /// Queries the state of a job, given as `ID` or `ID;CLUSTER`. `program` is the current
    /// executable.
    async fn ask(&mut self, program: &Path, job: &str) -> Result<(), LaunchError> {
        let (id, cluster) = job
            .split_once(';')
            .map_or((job, None), |(id, cluster)| (id, Some(cluster)));
        let args = [
            "squeue",
            "--noheader",
            "--array",
            "--states=all",
            "--format=%K %T %r",
            "--jobs",
            id,
        ];
        let mut argv = with_plain_environment(&args);
        argv.extend(cluster.map(|cluster| format!("--clusters={cluster}").into()));
        self.note(run_to_completion(program, argv, COMMAND_TIMEOUT).await)
    }

    /// Records a result of [`run_to_completion`]. An error is not counted as a response and leaves the state
    /// unchanged.
    fn note(&mut self, answer: Result<[String; 2], LaunchError>) -> Result<(), LaunchError> {
        let has_failed = answer.is_err();
        let [lines, message] = answer.unwrap_or_else(|error| [String::new(), error.to_string()]);
        let listed: BTreeMap<_, _> = lines.lines().filter_map(parse_task).collect();
        // With --clusters, or behind a wrapper, squeue exits with code 0 even after an error, so
        // check its message too.
        let is_error = has_failed || (listed.is_empty() && message.contains("error"));
        // Slurm forgets a job a few minutes after it finishes, so treat an unknown job as an empty
        // response.
        if is_error && !message.contains("Invalid job id") {
            return Err(LaunchError::Failed(message));
        }
        self.answers += 1;
        self.last_seen
            .extend(listed.keys().map(|task| (*task, self.answers)));
        self.listed = listed;
        Ok(())
    }

    /// Returns how a task ended, if it has.
    fn job_end(&self, task: u32) -> Option<JobEnd> {
        let Some((state, reason)) = self.listed.get(&task) else {
            let is_gone = match self.last_seen.get(&task) {
                Some(seen) => self.answers - seen >= MAX_ABSENCES,
                None => self.answers >= MAX_FIRST_ABSENCES,
            };
            return is_gone.then_some(JobEnd::Gone);
        };
        Some(match (state.as_str(), reason.as_str()) {
            ("TIMEOUT" | "DEADLINE", _) | ("COMPLETING", "TimeLimit") => JobEnd::TimeLimit,
            ("CANCELLED", _) => JobEnd::Cancelled,
            ("PREEMPTED", _) => JobEnd::Preempted,
            ("OUT_OF_MEMORY", _) => JobEnd::OutOfMemory,
            ("NODE_FAIL" | "BOOT_FAIL", _) => JobEnd::NodeLost,
            ("FAILED", _) => JobEnd::Failed,
            ("COMPLETED" | "COMPLETING", _) => JobEnd::Completed,
            _ => return None,
        })
    }

    /// Returns the number of pending tasks, and the reason why the first one is pending.
    fn pending(&self) -> Option<(usize, &str)> {
        let mut pending = self.listed.values().filter(|(state, _)| state == "PENDING");
        let (_, reason) = pending.next()?;
        Some((pending.count() + 1, reason))
    }
}

/// Parses a line of `squeue` output. Returns `None` for unrelated text, such as a wrapper's "12
/// hours are left".
fn parse_task(line: &str) -> Option<(u32, (String, String))> {
    let (number, rest) = line.trim().split_once(' ')?;
    let (state, reason) = rest.split_once(' ')?;
    if state.contains(char::is_lowercase) {
        return None;
    }
    Some((
        number.parse().ok()?,
        (state.into(), untrusted_text(reason, NAME)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(stdout: &str, stderr: &str) -> Result<[String; 2], LaunchError> {
        Ok([stdout.into(), stderr.into()])
    }

    #[test]
    fn a_task_has_ended_if_slurm_says_so_whatever_else_is_printed() {
        let mut states = TaskStates::default();
        let lines = "CLUSTER: a\n1 RUNNING None\n2 COMPLETING TimeLimit\n3 PENDING Nodes are DOWN\n\
                     4 PENDING Priority\n5 NEW x\n2 days until maintenance\n";
        states
            .note(said(lines, "error: cannot log this call"))
            .unwrap();
        let ends = [1, 2, 3, 5].map(|task| states.job_end(task));
        assert_eq!(ends, [None, Some(JobEnd::TimeLimit), None, None]);
        assert_eq!(states.pending(), Some((2, "Nodes are DOWN")));
    }

    #[test]
    fn a_task_has_left_the_queue_only_if_several_answers_in_a_row_lack_it() {
        let answers: [fn() -> _; 3] = [
            || said("", ""),
            || said("2 RUNNING None", ""),
            || Err(LaunchError::Failed("error: Invalid job id".into())),
        ];
        for lacking in answers {
            let mut states = TaskStates::default();
            for _ in 1..MAX_FIRST_ABSENCES {
                states.note(lacking()).unwrap();
                assert_eq!(states.job_end(1), None);
            }
            states.note(said("1 PENDING Priority", "")).unwrap();
            for _ in 0..MAX_ABSENCES {
                assert_eq!(states.job_end(1), None);
                states.note(lacking()).unwrap();
            }
            assert_eq!(states.job_end(1), Some(JobEnd::Gone));
        }
    }

    #[test]
    fn an_error_says_nothing_about_a_task_whatever_the_exit_code() {
        let mut states = TaskStates::default();
        for _ in 0..MAX_FIRST_ABSENCES {
            assert!(
                states
                    .note(said("CLUSTER: a", "slurm_load_jobs error: timed out"))
                    .is_err()
            );
            assert!(
                states
                    .note(Err(LaunchError::CommandTimeout(COMMAND_TIMEOUT)))
                    .is_err()
            );
        }
        assert_eq!(states.job_end(1), None);
    }
}
