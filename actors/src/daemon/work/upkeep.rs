//! Orders to the input store that belong to no job.

use std::path::PathBuf;

use actix::{Handler, Message};

use super::input_store::InputStore;
use crate::content::workspace::Workspace;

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
