//! Tells a test that was killed for lack of memory from one that crashed.

use std::sync::atomic::{AtomicU64, Ordering};

use flotilla_messages::{Exit, Judgement, Outcome, Output};
use flotilla_os::machine::oom_kills;

/// The ends of a process that SIGKILL causes: its own, and that of a shell whose child got it.
const KILLED: [Exit; 2] = [Exit::Signal(9), Exit::Code(128 + 9)];

/// The kills by the kernel's OOM killer that were there at the start, or have explained a test since.
#[derive(Debug)]
pub(super) struct OomKills(AtomicU64);

impl OomKills {
    /// Begins to count.
    pub(super) fn from_now() -> Self {
        Self(oom_kills().unwrap_or(u64::MAX).into())
    }

    /// Adds the lack of memory to the reason of a failure, if the OOM killer has struck. The kernel does not say whom it
    /// has killed, but SIGKILL has few other senders.
    pub(super) fn explain(&self, output: &Output, judgement: &mut Judgement) {
        let is_killed = KILLED.contains(&output.exit)
            && !output.timed_out
            && judgement.outcome != Outcome::Pass;
        if is_killed && oom_kills().is_some_and(|kills| self.claim(kills)) {
            judgement.why = Some(format!(
                "ended by {}: out of memory (the OOM killer has struck; try fewer tests at a time with -j)",
                output.exit
            ));
        }
    }

    /// Takes one of the `kills` so far, unless each is accounted for.
    fn claim(&self, kills: u64) -> bool {
        let next = |known| (known < kills).then(|| known + 1);
        self.0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_new_kill_explains_one_test() {
        let kills = OomKills(5.into());
        assert_eq!(
            [5, 7, 7, 7].map(|count| kills.claim(count)),
            [false, true, true, false]
        );
    }
}
