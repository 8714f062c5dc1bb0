//! The tree of a request: its root, its builds and engines, the environment of its tests, and what it lacks.

pub mod builds;
pub mod engines;
pub mod environment;
pub mod left_out;
pub mod mentions;
pub mod preparation;
pub mod repository;
