//! What `squeue` says about the tasks of a job array.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::untrusted::{NAME, untrusted_text};

use super::job::{COMMAND_TIMEOUT, with_plain_environment};
use crate::launch::{LaunchError, process};

/// A task has left the queue if this many answers in a row lack it. One is not enough: a busy controller or a site's cache
/// gives empty answers, and Slurm lists a task for minutes after its end.
const MAX_ABSENCES: u32 = 4;
/// The limit for a task that no answer has had yet. The pauses between questions grow, so these take more than a minute,
/// which outlasts a cache that was filled before the job was submitted.
const MAX_FIRST_ABSENCES: u32 = 8;

/// What Slurm has said about the tasks.
#[derive(Debug, Default)]
pub(super) struct TaskStates {
    /// The tasks of the last answer by number, each with its state and the reason for that.
    listed: BTreeMap<u32, (String, String)>,
    /// The number of answers so far.
    answers: u32,
    /// The number of the last answer that had each task.
    last_seen: BTreeMap<u32, u32>,
}

impl TaskStates {
    /// Asks about a job, given as `ID` or `ID;CLUSTER`. `program` is this program.
    pub(super) async fn ask(&mut self, program: &Path, job: &str) -> Result<(), LaunchError> {
        let (id, cluster) = job
            .split_once(';')
            .map_or((job, None), |(id, cluster)| (id, Some(cluster)));
        let words = [
            "squeue",
            "--noheader",
            "--array",
            "--states=all",
            "--format=%K %T %r",
            "--jobs",
            id,
        ];
        let mut argv = with_plain_environment(&words);
        argv.extend(cluster.map(|cluster| format!("--clusters={cluster}").into()));
        self.note(process::output(program, argv, COMMAND_TIMEOUT).await)
    }

    /// Takes in what [`process::output`] has returned. An error is no answer, and changes nothing.
    fn note(&mut self, answer: Result<[String; 2], LaunchError>) -> Result<(), LaunchError> {
        let has_failed = answer.is_err();
        let [lines, words] = answer.unwrap_or_else(|error| [String::new(), error.to_string()]);
        let listed: BTreeMap<_, _> = lines.lines().filter_map(task).collect();
        // With --clusters, and behind wrappers, squeue exits with 0 after an error.
        let is_error = has_failed || (listed.is_empty() && words.contains("error"));
        // Slurm forgets a job some minutes after its end.
        if is_error && !words.contains("Invalid job id") {
            return Err(LaunchError::Failed(words));
        }
        self.answers += 1;
        self.last_seen
            .extend(listed.keys().map(|task| (*task, self.answers)));
        self.listed = listed;
        Ok(())
    }

    /// Returns how a task has ended, if it has. Reads well after "its job".
    pub(super) fn end_of(&self, task: u32) -> Option<&'static str> {
        let Some((state, reason)) = self.listed.get(&task) else {
            let is_gone = match self.last_seen.get(&task) {
                Some(seen) => self.answers - seen >= MAX_ABSENCES,
                None => self.answers >= MAX_FIRST_ABSENCES,
            };
            return is_gone.then_some("has left the queue");
        };
        Some(match (state.as_str(), reason.as_str()) {
            ("TIMEOUT" | "DEADLINE", _) | ("COMPLETING", "TimeLimit") => {
                "has reached its time limit"
            }
            ("CANCELLED", _) => "was cancelled",
            ("PREEMPTED", _) => "was preempted",
            ("OUT_OF_MEMORY", _) => "ran out of memory",
            ("NODE_FAIL" | "BOOT_FAIL", _) => "has lost its node",
            ("FAILED", _) => "has failed",
            ("COMPLETED" | "COMPLETING", _) => "has ended",
            _ => return None,
        })
    }

    /// Returns the number of tasks that wait in the queue, and the reason that the first one has.
    pub(super) fn pending(&self) -> Option<(usize, &str)> {
        let mut pending = self.listed.values().filter(|(state, _)| state == "PENDING");
        let (_, reason) = pending.next()?;
        Some((pending.count() + 1, reason))
    }
}

/// Reads a line of `squeue`. `None` for other text, such as a wrapper's "12 hours are left".
fn task(line: &str) -> Option<(u32, (String, String))> {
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
        let ends = [1, 2, 3, 5].map(|task| states.end_of(task));
        assert_eq!(ends, [None, Some("has reached its time limit"), None, None]);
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
                assert_eq!(states.end_of(1), None);
            }
            states.note(said("1 PENDING Priority", "")).unwrap();
            for _ in 0..MAX_ABSENCES {
                assert_eq!(states.end_of(1), None);
                states.note(lacking()).unwrap();
            }
            assert_eq!(states.end_of(1), Some("has left the queue"));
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
        assert_eq!(states.end_of(1), None);
    }
}
