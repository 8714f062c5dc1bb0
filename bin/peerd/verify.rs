//! `verify`: checks the inputs that this machine keeps for others.

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::trust::identity::Home;
use flotilla_store::Findings;
use flotilla_store::blobs::verify_store;
use flotilla_store::workspace::verify_workspaces;

use crate::peerd::error::CommandError;
use crate::peerd::out::print;

/// Checks the store and the workspaces in this process, so that a daemon's jobs do not wait for it.
pub fn verify(home: &Home) -> Result<(), CommandError> {
    home.identity()?;
    let store = verify_store(&home.blobs())?;
    show("store", &store)?;
    let workspaces = verify_workspaces(&home.work())?;
    show("workspaces", &workspaces)?;
    if store.damaged.is_empty() && workspaces.damaged.is_empty() {
        Ok(())
    } else {
        Err(CommandError::Damaged)
    }
}

fn show(what: &str, Findings { files, damaged }: &Findings) -> Result<(), CommandError> {
    let noun = if *files == 1 { "file" } else { "files" };
    print(&format!(
        "{what}: {files} {noun}, {} damaged\n",
        damaged.len()
    ))?;
    damaged.iter().try_for_each(|path| {
        print(&format!(
            "  {}\n",
            untrusted_text(path.display().to_string(), LONG)
        ))
    })
}
