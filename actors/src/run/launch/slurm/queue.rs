//! What `squeue` says about the tasks of a job array.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::untrusted::{NAME, untrusted_text};

use super::job::COMMAND_TIMEOUT;
use crate::run::launch::process;

/// The tasks that Slurm knows, by number, each with its state and the reason for that.
#[derive(Debug, Default)]
pub(super) struct TaskStates(BTreeMap<u32, (String, String)>);

impl TaskStates {
    /// Asks about a job, given as `ID` or `ID;CLUSTER`. `program` is this program.
    pub(super) async fn ask(program: &Path, job: &str) -> Result<Self, String> {
        let (id, cluster) = job.split_once(';').map_or((job, None), |(id, cluster)| (id, Some(cluster)));
        let words = ["squeue", "--noheader", "--array", "--states=all", "--format=%K %T %r", "--jobs", id];
        let argv = words.into_iter().chain(cluster.into_iter().flat_map(|cluster| ["--clusters", cluster]));
        match process::output(program, argv.map(Into::into).collect(), COMMAND_TIMEOUT).await {
            Ok([lines, _]) => Ok(Self::read(&lines)),
            // Slurm forgets a job some minutes after its end.
            Err(words) if words.contains("Invalid job id") => Ok(Self::default()),
            Err(words) => Err(words),
        }
    }

    fn read(lines: &str) -> Self {
        let task = |line: &str| {
            let mut words = line.trim().splitn(3, ' ');
            Some((words.next()?.parse().ok()?, (words.next()?.into(), untrusted_text(words.next()?, NAME))))
        };
        Self(lines.lines().filter_map(task).collect())
    }

    /// Returns how a task has ended, if it has. Reads well after "its job".
    pub(super) fn end_of(&self, task: u32) -> Option<&'static str> {
        let Some((state, reason)) = self.0.get(&task) else { return Some("has left the queue") };
        Some(match (state.as_str(), reason.as_str()) {
            ("TIMEOUT" | "DEADLINE", _) | ("COMPLETING", "TimeLimit") => "has reached its time limit",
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
        let mut pending = self.0.values().filter(|(state, _)| state == "PENDING");
        let (_, reason) = pending.next()?;
        Some((pending.count() + 1, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_has_ended_only_if_slurm_says_so_or_does_not_know_it() {
        let states = TaskStates::read(
            "CLUSTER: a\n1 RUNNING None\n2 COMPLETING TimeLimit\n3 PENDING Nodes are DOWN\n4 PENDING Priority\n5 NEW x\n",
        );
        let ends = [1, 2, 3, 5, 6].map(|task| states.end_of(task));
        assert_eq!(ends, [None, Some("has reached its time limit"), None, None, Some("has left the queue")]);
        assert_eq!(states.pending(), Some((2, "Nodes are DOWN")));
    }
}
