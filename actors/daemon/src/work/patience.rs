//! How long a client may be silent, and how long its tests may take.

use std::time::Duration;

use flotilla_messages::TestCase;

/// The time limits for a client that this machine or another client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// From its turn to its packet. It may have to scan its inputs first.
    pub packet: Duration,
    /// From one pack to the next, while blobs are wanted.
    pub pack: Duration,
    /// For each MiB of a blob from another peer. After that the client sends the blob.
    pub piece: Duration,
    /// Without any lease, while another client waits.
    pub idle: Duration,
    /// For one test, whatever time limit it asks for.
    pub test: Duration,
}

impl Patience {
    /// Cuts the times that a test asks for. Returns whether its time limit was among them.
    pub(super) fn cut(&self, case: &mut TestCase) -> bool {
        let is_cut = case.timeout > self.test;
        let setup = case.setup.as_mut().map(|setup| &mut setup.timeout);
        for time in [&mut case.timeout]
            .into_iter()
            .chain(&mut case.term_grace)
            .chain(setup)
        {
            *time = self.test.min(*time);
        }
        is_cut
    }
}

impl Default for Patience {
    /// One minute; half a minute for an idle client, 1.25 s for another peer, and an hour for a test.
    fn default() -> Self {
        let minute = Duration::from_secs(60);
        Self {
            packet: minute,
            pack: minute,
            piece: Duration::from_millis(1250),
            idle: minute / 2,
            test: 60 * minute,
        }
    }
}
