//! Guards against false passes by injecting faults into an engine, a tree or a machine, and
//! checking that the run fails.
//!
//! tests/README.md describes the matrix.

mod builds;
mod engines;
mod lists;
mod machine;
mod matrix;
mod project;
