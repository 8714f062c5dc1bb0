//! The event log of a run, and records: logs that are kept beside the history. docs/events.md describes the form.
//!
//! | file | holds |
//! |---|---|
//! | `form` | the lines of a log: a public interface, with types of its own |
//! | `encoder` | from events to lines |
//! | `secrets` | values that are in no line |
//! | `writer` | the threads that write a log while its run goes on |
//! | `lines` | from bytes to lines, within limits |
//! | `cost` | what it costs to show a log, and the size that a record must have for it |
//! | `reader` | from lines to events |
//! | `cases` | the tests of a log, in place of the tree |
//! | `file` | the file of a record |
//! | `archive` | a record in a zip file |
//! | `store` | the records of a tree, and how people name them |
//! | `merge` | one log from those of several shards |
//! | `error` | why a record cannot be used |

mod archive;
mod cases;
mod cost;
mod encoder;
mod error;
mod file;
pub(crate) mod form;
mod lines;
mod merge;
mod reader;
mod secrets;
mod store;
mod writer;

pub use archive::export;
pub use cases::RecordedCases;
pub use encoder::{Encoder, RunFacts};
pub use error::RecordError;
pub use file::RecordFile;
pub use form::end::RunBrief;
pub use form::start::{RerunForm, RunInfo, ShardForm};
pub use form::values::{os_string, text_of};
pub use merge::{import, merge};
pub use reader::{RunReader, RunState};
pub use secrets::Secrets;
pub use store::{RecordStore, RunRef};
pub use writer::{LogEnd, LogWriter};
