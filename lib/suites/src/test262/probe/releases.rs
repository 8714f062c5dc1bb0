//! Tells apart releases of a shell that have the same name, but need different shipped hosts.

use super::{CandidateHost, ShellProbe};
use crate::interface::ProjectConfig;
use crate::test262::host::HostConfig;

/// Returns the shipped host for the release of a run's shell. `kind` is the host for its current release.
pub(super) fn kind_for_run(kind: &'static str, run: &ProjectConfig) -> &'static str {
    // Most shells have a single host, so their runs need not create a probe's temporary directory.
    if HostConfig::older_releases(kind).is_empty() {
        return kind;
    }
    let probe = ShellProbe::for_run(run).ok();
    probe
        .and_then(|probe| probe.older_release(kind))
        .unwrap_or(kind)
}

impl ShellProbe {
    /// Runs the shell, and returns the host that replaces `kind` if the shell is an older release.
    ///
    /// A shell that cannot run the script is treated as the current release. Tests can then be
    /// listed before the shell is built, and the smoke tests of a run report a broken shell.
    pub(super) fn older_release(&self, kind: &str) -> Option<&'static str> {
        let releases = HostConfig::older_releases(kind);
        if releases.is_empty() {
            return None;
        }
        let facts = self
            .detect_features(&CandidateHost::default(), &releases)
            .inspect_err(|error| log::debug!("cannot detect the release of {kind}: {error}"))
            .ok()?;
        let mut hosts = releases.into_iter().map(|(host, _)| host);
        hosts.find(|host| facts.iter().any(|fact| fact == host))
    }
}
