//! Read access to a running daemon, for the cluster page.

use actix::Addr;
use flotilla_messages::port::activity::Activities;
use flotilla_messages::port::local::{Overview, PeerView};

use crate::local::{GetStatus, LocalHandler};
use crate::status::{GetActivities, StatusHandler};

/// Reads the state of a daemon, from any thread, and can give it no orders. Answers are `None` once it shuts down.
#[derive(Clone)]
pub struct Observer {
    pub(crate) local: Addr<LocalHandler>,
    pub(crate) status: Addr<StatusHandler>,
}

impl Observer {
    /// Returns the daemon's view of itself and of all peers.
    pub async fn status(&self) -> Option<(Overview, Vec<PeerView>)> {
        self.local.send(GetStatus).await.ok()
    }

    /// Returns what the machines are doing, and adds that to the last hour. Neighbours report only while this is
    /// called every few seconds.
    pub async fn activities(&self) -> Option<Activities> {
        self.status.send(GetActivities).await.ok()
    }
}
