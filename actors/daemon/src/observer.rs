//! Read access to a daemon from within its process.

use actix::Recipient;
use flotilla_messages::port::activity::Activities;
use flotilla_messages::port::local::{Overview, PeerView};

use super::local::GetStatus;
use super::status::GetActivities;

/// Reads the state of a daemon, from any thread, and can give it no orders. Answers are `None` once it shuts down.
#[derive(Clone)]
pub struct Observer {
    pub(super) status: Recipient<GetStatus>,
    pub(super) activities: Recipient<GetActivities>,
}

impl Observer {
    /// Returns the daemon's view of itself and of all peers.
    pub async fn status(&self) -> Option<(Overview, Vec<PeerView>)> {
        self.status.send(GetStatus).await.ok()
    }

    /// Returns what the machines are doing, and adds that to the last hour. Neighbours report only while this is
    /// called every few seconds.
    pub async fn activities(&self) -> Option<Activities> {
        self.activities.send(GetActivities).await.ok()
    }
}
