//! Tells apart releases and builds of a shell that have the same name, but need different shipped
//! hosts.

use super::ShellProbe;
use crate::interface::ProjectConfig;
use crate::test262::host::HostConfig;

/// Returns the shipped host for the release of a run's shell. `kind` is the host for its current
/// release.
pub(super) fn kind_for_run(kind: &'static str, run: &ProjectConfig) -> &'static str {
    // Most shells have a single host, so their runs need not create a probe's temporary directory.
    if HostConfig::alternatives(kind).is_empty() {
        return kind;
    }
    let probe = ShellProbe::for_run(run).ok();
    probe
        .and_then(|probe| probe.alternative_host(kind))
        .unwrap_or(kind)
}

impl ShellProbe {
    /// Runs the shell, and returns the host that replaces `kind` if the shell is an older release,
    /// or has Intl.
    ///
    /// A shell that cannot run the script is treated as the current release. Tests can then be
    /// listed before the shell is built, and the smoke tests of a run report a broken shell.
    pub(super) fn alternative_host(&self, kind: &str) -> Option<&'static str> {
        let releases = HostConfig::alternatives(kind);
        if releases.is_empty() {
            return None;
        }
        // Some shells, such as `run-test262`, only run a file with their host's arguments.
        let host = HostConfig::named(kind).ok()?;
        let facts = self
            .detect_features(host.script_args(), "", &releases)
            .inspect_err(|error| log::debug!("cannot detect the release of {kind}: {error}"))
            .ok()?;
        let mut hosts = releases.into_iter().map(|(host, _)| host);
        hosts.find(|host| facts.iter().any(|fact| fact == host))
    }
}
