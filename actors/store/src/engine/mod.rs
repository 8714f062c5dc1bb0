//! Finds out from files what an engine needs from a machine, and whether a machine provides it, before anything is sent
//! or run.
//!
//! The client reads the engine and the libraries that it loads, found as the dynamic loader would find them. Libraries
//! that the peer cannot be expected to have are sent along. For the others, the work packet lists the highest symbol
//! versions that are required. The peer compares these with what its libraries define. The probe run finds what this
//! misses, such as a library that the peer lacks, or another loader.
//!
//! | file | holds |
//! |---|---|
//! | `beside` | the files that an engine loads from its own directory |
//! | `elf` | reads one ELF file |
//! | `search` | where the dynamic loader finds a library |
//! | `survey` | [`survey()`]: what an engine needs, on the client |
//! | `host` | [`Host`]: what a machine provides, on the peer |
//! | `version` | how symbol versions compare |

mod beside;
mod elf;
mod host;
mod search;
mod survey;
#[cfg(test)]
mod tests;
mod version;

pub use beside::with_files_beside;
pub use elf::ElfError;
pub use host::Host;
pub use survey::{Survey, SurveyError, runs_here, survey};
