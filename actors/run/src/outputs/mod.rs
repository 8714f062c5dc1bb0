//! A run's reporters, and the shutdown sequence that gives them all the same conclusion.
//!
//! [`ReporterSet`] creates the reporters requested by [`OutputOptions`](flotilla_plan::request::OutputOptions), whether
//! for a normal run, a run that cannot start, or a replay. [`ReporterSet::finish`] finishes them.

mod comparison;
mod console;
mod finish;
mod page;
mod recording;
mod relay;
mod reporters;

pub use self::comparison::ComparisonOutputs;
pub(crate) use self::console::{is_brief, print_crash};
pub use self::console::{keys, shown};
pub use self::finish::{FinishedOutputs, wait_for_interrupt};
pub use self::page::{PendingHtmlReport, check_output_name};
pub(crate) use self::recording::{EventRecording, EventsFile, run_info};
pub use self::relay::FinalEventStage;
pub use self::reporters::ReporterSet;
pub(crate) use self::reporters::{discard_old, proposed_features, report_files, reserve_list};
