//! What a run knows about the others that use a peer, and when the user is told.

use flotilla_messages::port::work::Share;

/// The number of ticks from one notice to the next: clients come and go all the time.
const QUIET_TICKS: u32 = 10;

/// This run's share of a peer. `None` stands for all of it.
#[derive(Debug, Default)]
pub(super) struct KnownShare {
    current: Option<Share>,
    told: Option<Share>,
    quiet: u32,
}

impl KnownShare {
    /// Whether tests of this run may have to wait for those of others.
    pub(super) fn is_partial(&self) -> bool {
        self.current.is_some()
    }

    /// Takes what the peer says. Returns the notice, if one is due.
    pub(super) fn set(&mut self, share: Share) -> Option<String> {
        self.current = (share.clients > 1 || share.local_run).then_some(share);
        self.notice()
    }

    /// Counts a tick. Returns the notice, if one is due.
    pub(super) fn tick(&mut self) -> Option<String> {
        self.quiet = self.quiet.saturating_sub(1);
        self.notice()
    }

    fn notice(&mut self) -> Option<String> {
        if self.quiet > 0 || self.told == self.current {
            return None;
        }
        self.told = self.current;
        self.quiet = QUIET_TICKS;
        let Some(Share {
            clients,
            slots,
            local_run,
        }) = self.current
        else {
            return Some("is no longer shared".into());
        };
        let with = if local_run {
            " with a run of its own"
        } else {
            ""
        };
        let part = if clients > 1 {
            format!("1/{clients} of ")
        } else {
            String::new()
        };
        let plural = if slots == 1 { "" } else { "s" };
        Some(format!(
            "is shared{with}: this run has {part}{slots} job slot{plural}"
        ))
    }
}
