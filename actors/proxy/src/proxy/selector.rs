//! The questions that a proxy has for the code that decides which files peers get.

use std::fmt::Debug;
use std::sync::Arc;

use flotilla_store::inputs::InputSelection;

/// Decides which files peers get. Its methods may walk the project.
pub trait InputSelector: Debug + Send + Sync {
    /// Selects the files of each platform again. Returns `None` if it cannot tell which new files may be sent.
    fn select_again(&self) -> Option<Vec<InputSelection>>;

    /// Returns the message that lists what the first selection has left out, starting with the files that appear in
    /// the `output` of a failure. Returns `None` if nothing was left out.
    fn omission_hint(&self, output: &str) -> Option<String>;
}

/// What peers don't get of the project, which may explain their failures.
#[derive(Clone, Debug)]
pub struct OmissionHint {
    pub(crate) selector: Option<Arc<dyn InputSelector>>,
    /// The message about selected entries that cannot be sent, such as sockets.
    pub(crate) unsendable: Option<String>,
}

impl OmissionHint {
    /// Returns the message for a failure with this output, unless peers have everything.
    pub fn text(&self, output: &str) -> Option<String> {
        let omitted = self
            .selector
            .iter()
            .flat_map(|selector| selector.omission_hint(output));
        let parts = Vec::from_iter(omitted.chain(self.unsendable.clone()));
        (!parts.is_empty()).then(|| parts.join("\n"))
    }
}
