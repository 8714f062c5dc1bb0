//! The interface between proxies and the code that selects the files to send to peers.

use std::fmt::Debug;
use std::sync::Arc;

use flotilla_store::inputs::InputSelection;

/// Selects the files to send to peers. Its methods may be slow, because they can walk the project.
pub trait InputSelector: Debug + Send + Sync {
    /// Selects the files of each platform again. Returns `None` if it cannot tell which new files
    /// may be sent.
    fn select_again(&self) -> Option<Vec<InputSelection>>;

    /// Returns a message that lists the paths omitted from the original selection, or `None` if
    /// there are none.
    ///
    /// Files that are mentioned in `output`, the output of a failed test, are listed first.
    fn omission_hint(&self, output: &str) -> Option<String>;
}

/// Describes the project files that are not sent to peers, whose absence may explain failures on
/// peers.
#[derive(Clone, Debug)]
pub struct OmissionHint {
    pub(crate) selector: Option<Arc<dyn InputSelector>>,
    /// The message about selected entries that cannot be sent, such as sockets.
    pub(crate) unsendable: Option<String>,
}

impl OmissionHint {
    /// Returns the hint for a failure with this output, or `None` if no files were omitted.
    pub fn text(&self, output: &str) -> Option<String> {
        let omitted = self
            .selector
            .iter()
            .flat_map(|selector| selector.omission_hint(output));
        let parts = Vec::from_iter(omitted.chain(self.unsendable.clone()));
        (!parts.is_empty()).then(|| parts.join("\n"))
    }
}
