//! Finds the tests on disk, and those selected by name.
//!
//! | file | holds |
//! |---|---|
//! | `walk` | suites in which each file is a test |
//! | `binary` | programs that list their tests |
//! | `python` | scripts that ask a tree's own Python code |
//! | `select` | selection of a suite's tests by name |

pub mod binary;
pub mod python;
pub mod select;
pub mod walk;
