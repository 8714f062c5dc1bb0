//! The replacement for the `distributed` module on macOS and Windows, which cannot use other
//! machines. Each item has the same signature as its Linux counterpart, and either
//! does nothing or reports that it requires Linux.

#![allow(
    missing_docs,
    reason = "the counterparts in `distributed` are documented"
)]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::{PeerRoleChange, SuiteId};
use flotilla_plan::plan::TestPlan;
use flotilla_plan::request::MachineOptions;
use flotilla_pool::pool::DaemonPermits;
use flotilla_scheduler::peers::PeerSource;

use crate::machines::{MachineReport, PeerSearchContext};
use crate::outputs::ReporterSet;

/// Why there are no peers. Never constructed, because a run that requests peers is rejected
/// earlier.
pub type NoPeers = !;
/// Why tests cannot run anywhere. Never constructed, because this machine runs all of them.
pub type NoExecutorsError = !;

/// An option or a command that needs other machines.
#[derive(Debug, thiserror::Error)]
#[error("{0} works only on Linux: on this system, all tests run on this machine")]
pub struct ExecutorsError(pub &'static str);

pub struct PeerSearchSetup;

impl PeerSearchSetup {
    /// Rejects the first setting that requests other machines. `--no-network` overrides such
    /// settings in a shared `runner.toml`.
    pub fn new(needs: &PeerSearchContext<'_>) -> Result<Self, ExecutorsError> {
        let machines = &needs.request.machines;
        if needs.slots == 0 {
            return Err(ExecutorsError("--local-jobs=0"));
        }
        let MachineOptions { launch, remote, .. } = machines;
        let options = [
            (machines.network, "--network"),
            (!machines.peer.is_empty(), "--peer"),
            (!launch.ssh.hosts.is_empty(), "--ssh"),
            (launch.slurm.pilots > 0, "--slurm"),
            (!launch.commands.is_empty(), "--launch"),
            (launch.join.listen.is_some(), "--listen"),
            (remote.url.is_some(), "--remote"),
        ];
        match options.into_iter().find(|(is_set, _)| *is_set) {
            Some((_, option)) if !machines.no_network => Err(ExecutorsError(option)),
            _ => Ok(Self),
        }
    }

    pub fn listen(&mut self) -> Result<(), ExecutorsError> {
        Ok(())
    }

    pub fn uses_cache(&self, _: &MachineOptions) -> bool {
        false
    }

    pub async fn connect(
        self,
        _: &PeerSearchContext<'_>,
    ) -> Result<AvailablePeers, NoExecutorsError> {
        Ok(AvailablePeers)
    }
}

pub struct AvailablePeers;

impl AvailablePeers {
    pub fn take_unusable(&mut self) -> Vec<PeerRoleChange> {
        Vec::new()
    }

    pub fn delayed_notice(&self, _: &MachineOptions) -> Option<(Duration, String)> {
        None
    }

    pub fn why_no_peers(&self) -> Option<&NoPeers> {
        None
    }

    pub fn foreign_build_numbers(&self) -> Vec<u32> {
        Vec::new()
    }

    pub fn local_suite_ids(&self) -> BTreeSet<SuiteId> {
        BTreeSet::new()
    }

    pub fn peer_source(&self) -> Option<Box<dyn PeerSource>> {
        None
    }

    pub fn permits(&self, _max_heavy: usize) -> Option<Arc<DaemonPermits>> {
        None
    }

    pub(crate) fn report_omitted_paths(&self, _: &ReporterSet<'_>) {}

    pub fn explain_unused_peers(&self, _: &MachineOptions, _elapsed: Duration) {}

    pub(crate) fn report_progress(&self, _: &ReporterSet<'_>, _: &TestPlan) {}

    pub fn expected_slots(&self) -> usize {
        0
    }

    pub async fn close(self) {}
}

pub fn check_machines(_: &PeerSearchContext<'_>) -> Result<MachineReport, ExecutorsError> {
    Err(ExecutorsError("`runner peers`"))
}
