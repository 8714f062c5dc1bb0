//! Systems without child subreapers.

use rustix::process::Pid;

use crate::executor::LeaseId;
use crate::marker::RunId;

/// A stand-in that watches nothing.
#[derive(Debug)]
pub struct Orphans;

impl Orphans {
    /// Does nothing.
    pub fn adopt(_: &RunId) -> std::io::Result<Self> {
        Ok(Self)
    }

    /// Does nothing: no child is ever seen.
    pub fn spare(&mut self, _: Pid) {}

    /// Does nothing: no orphan is ever seen.
    pub fn spare_unmarked(&mut self) {}

    /// Returns nothing: no orphan is ever seen.
    pub fn left_by(&self, _: LeaseId) -> Vec<flotilla_messages::LeftBehind> {
        Vec::new()
    }

    /// Does nothing: no orphan is ever seen.
    pub fn test_ended(&self, _: LeaseId, _: &dyn Fn(LeaseId) -> bool) {}

    /// Does nothing: no orphan is ever seen.
    pub fn reap_ended(&self) {}

    /// Reports that nothing is left, as far as this system can tell.
    pub fn end_all(&self) -> bool {
        true
    }
}
