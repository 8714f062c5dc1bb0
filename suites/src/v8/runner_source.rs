//! Rules that a tree's own runner states in code rather than in tables. The code is read as text and never run.
//!
//! | what | from | module |
//! |---|---|---|
//! | keys of a build, with their variables | `build_config.py`, `base_runner.py`, `BUILD.gn` | `build_keys` |
//! | the order of a command line's parts | `objects/testcase.py` | `command_line` |
//! | factors of time limits | `build_config.py`, `base_runner.py` | `factors` |
//! | words and constants of status files | `local/statusfile.py` | `status_words` |
//! | a suite's excluded files, its directories and its variants | `test/SUITE/testcfg.py` | `suite_config` |
//!
//! What cannot be found is `None` or empty: then the rules of the version hold ([`crate::v8::dialect`]).

mod build_keys;
mod command_line;
mod factors;
mod source;
mod status_words;
mod suite_config;

pub use build_keys::{Key, Keys, build_keys, false_variables, unbuilt_variables};
pub use command_line::{FILE as ORDER_FILE, order};
pub use factors::factors;
pub use status_words::{FILE as STATUS_WORDS_FILE, StatusWords, status_words};
pub use suite_config::SuiteConfig;
