//! Orders to the input store that belong to no job.

use std::path::PathBuf;
use std::time::Duration;

use actix::{Handler, Message, MessageResult};
use flotilla_messages::port::activity::StoreSize;
use flotilla_store::workspace::Workspace;

use super::input_store::InputStore;

/// Has the workspace with this root verified before it is used again.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SuspectWorkspace(pub PathBuf);

impl Handler<SuspectWorkspace> for InputStore {
    type Result = ();

    fn handle(&mut self, SuspectWorkspace(root): SuspectWorkspace, _: &mut Self::Context) {
        if let Err(error) = Workspace::suspect(&root) {
            log::warn!(target: "work", "{error}");
        }
    }
}

/// Removes inputs that are too old or too much.
#[derive(Message)]
#[rtype(result = "()")]
pub struct SweepInputs;

impl SweepInputs {
    /// Inputs also age, and disks fill up, while no client comes.
    pub const EVERY: Duration = Duration::from_secs(60 * 60);
}

impl Handler<SweepInputs> for InputStore {
    type Result = ();

    fn handle(&mut self, _: SweepInputs, _: &mut Self::Context) {
        self.sweep_all();
    }
}

/// Asks how full the store of blobs is.
#[derive(Message)]
#[rtype(result = "StoreSize")]
pub struct MeasureStore;

impl Handler<MeasureStore> for InputStore {
    type Result = MessageResult<MeasureStore>;

    fn handle(&mut self, _: MeasureStore, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.size())
    }
}
