//! What `runner why` and `--explain` say: folds over the events of a run, and their text. Times are in seconds.
//!
//! | file | holds |
//! |---|---|
//! | `machines` | what each machine did, or why it was not used |
//! | `trail` | where a test went and why, and what its time went into |
//! | `finding` | all that one run says about one test |
//! | `past` | the same test in earlier runs |
//! | `answer` | the whole answer, and its text |
//! | `tree_text` | the text for what a tree says |
//! | `sheet` | the layout |

pub mod answer;
pub mod finding;
pub mod machines;
pub mod past;
pub mod sheet;
pub mod trail;
mod tree_text;
