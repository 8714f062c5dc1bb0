//! Green must be earned: faults are planted in an engine, a tree or a machine, and the run must turn red.
//!
//! docs/design/sabotage.md describes the matrix for users.

mod engines;
mod lists;
mod machine;
mod matrix;
mod project;
