//! The tests of a Node.js checkout, by the rules of its `tools/test.py` (Node 18 to 25), on Node or another runtime.
//!
//! No Python is executed for a run. Where versions differ, the text of the tree's own scripts decides.
//!
//! | file | holds |
//! |---|---|
//! | `tree` | recognises a checkout, and finds its version and its binary |
//! | `script` | what the tree's own runner does, as far as versions differ |
//! | `testcfg` | the kinds of suites, by their `testcfg.py` |
//! | `test_files` | which files are tests, and their names |
//! | `path_pattern` | the patterns of rules and of the command line |
//! | `expression` | conditions and values in status files |
//! | `status` | the lines of status files |
//! | `outcomes` | applies the rules to the tests of a suite |
//! | `runtime` | host files: how a runtime is started |
//! | `probe` | asks the runtime about itself |
//! | `checkout` | what all suites of a run share |
//! | `directives` | `// Flags:`, `// Env:` and `// RLIMIT_AS:` |
//! | `modules` | the module that a test is about |
//! | `suite` | an open suite |
//! | `case` | test cases |
//! | `select` | subsystems and regular expressions on the command line |
//! | `loader` | opens suites |
//! | `own_listing` | asks `tools/test.py` what it would run |

mod case;
mod checkout;
mod directives;
mod expression;
mod loader;
mod modules;
mod outcomes;
mod own_listing;
mod path_pattern;
mod probe;
mod runtime;
mod script;
mod select;
mod status;
mod suite;
mod test_files;
mod testcfg;
mod tree;

pub use loader::NodeTree;
pub use runtime::Runtime;
pub use status::NodeStatus;
pub use tree::{is_root, is_suite};
