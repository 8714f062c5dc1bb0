//! `runner verify`: compares the tests that a run would have with those of the tree's own runner.
//!
//! | file | holds |
//! |---|---|
//! | `difference` | how one test differs |
//! | `intended` | the differences that the documentation lists as intended |
//! | `comparison` | pairs the tests of both runners, and reports their differences by cause |

mod comparison;
mod difference;
mod intended;

pub use comparison::verify;
