//! The reporters of a run, and the one end that brings them all to the same conclusion.
//!
//! [`Reporters`] creates what [`Outputs`](crate::request::Outputs) asks for: for a run, for a run that cannot begin, and
//! for a replay. [`Reporters::finish`] ends them.

mod console;
mod finish;
mod page;
mod recording;
mod relay;
mod reporters;

pub(crate) use self::console::is_brief;
pub use self::console::{keys, shown};
pub use self::finish::{Finished, interrupted};
pub use self::page::{check_output_name, open_in_browser};
pub(crate) use self::recording::{EventsFile, Recording, run_info};
pub use self::relay::Stage;
pub use self::reporters::Reporters;
pub(crate) use self::reporters::{discard_old, proposed_features, report_files, reserve_list};
