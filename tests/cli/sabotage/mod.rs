//! Guards against false passes by injecting faults into an engine, a tree or a machine, and
//! checking that the run fails.
//!
//! docs/design/sabotage.md describes the matrix for users.

mod builds;
mod engines;
mod lists;
mod machine;
mod matrix;
mod project;
