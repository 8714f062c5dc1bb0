//! Finds what would make a project record healthy tests as failures.

use flotilla_os::ReadRoot;

use super::{MATCH_CHECKS, ShellProbe};
use crate::common::error::{HostError, OpenError, ProbeError};
use crate::common::options::TreeOptions;
use crate::test262::checks;
use crate::test262::host::HostConfig;

impl ShellProbe {
    /// Checks that the shell and host that these options specify pass one script and fail another.
    ///
    /// # Errors
    /// They don't, or the host is invalid.
    pub fn verify_host(options: TreeOptions) -> Result<(), OpenError> {
        let (probe, host) = Self::with_host(options)?;
        for check in &MATCH_CHECKS {
            if let Some(problem) = probe.problem(&host, check)? {
                return Err(probe
                    .error(ProbeError::WrongHost {
                        host: host.kind,
                        check: check.title,
                        problem,
                    })
                    .into());
            }
        }
        Ok(())
    }

    /// Returns the titles of the failed checks that make healthy tests fail, rather than be skipped.
    ///
    /// # Errors
    /// There is no host, or the shell does not start.
    pub fn limits(options: TreeOptions) -> Result<Vec<&'static str>, OpenError> {
        let (probe, host) = Self::with_host(options)?;
        let mut relevant = checks::SHELL_LIMITS.to_vec();
        if probe.problem(&host, &checks::HAS_PROMISE)?.is_none() {
            relevant.extend(checks::PROMISE_LIMITS);
        }
        let mut titles = Vec::new();
        for check in &relevant {
            if !probe.is_skipped(&host, check)? && probe.problem(&host, check)?.is_some() {
                titles.push(check.title);
            }
        }
        Ok(titles)
    }

    /// Returns a warning if the shell cannot load one of a checkout's basic harness files.
    pub(crate) fn harness_warning(
        self,
        host: &HostConfig,
        checkout: &ReadRoot,
    ) -> Result<Option<String>, HostError> {
        if self.problem(host, &checks::SCRIPT)?.is_some() {
            return Ok(None);
        }
        // Replace the stand-ins one at a time, since many engines don't say where an error is.
        for (file, _) in checks::FILES {
            let Ok(real) = checkout.read(file) else {
                continue;
            };
            self.write(file, &real)?;
            if let Some(problem) = self.problem(host, &checks::SCRIPT)? {
                return Ok(Some(format!(
                    "the engine cannot load test262's {file}, so every test that needs it fails: {problem}"
                )));
            }
        }
        Ok(None)
    }
}
