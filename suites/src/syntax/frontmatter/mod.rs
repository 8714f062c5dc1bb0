//! The frontmatter of test262's tests: keys and values between `/*---` and `---*/`.
//!
//! | file | holds |
//! |---|---|
//! | `fields` | the keys that are read, the deviations from YAML, and the errors |
//! | `reader` | finds the frontmatter of a source and reads it |
//! | `event` | the events that both readers emit |
//! | `yaml` | reads the text as YAML |
//! | `lines` | reads the text as the lines that V8's reader takes for YAML |
//! | `collect` | builds [`Fields`] from the events |

mod collect;
mod event;
mod fields;
mod lines;
mod reader;
mod yaml;

pub use fields::{Fields, FrontmatterError, IncludeError, Negative, Quirks};
pub use reader::read;
