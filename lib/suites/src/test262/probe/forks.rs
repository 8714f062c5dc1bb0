//! Checks whether tests can be forked from a shell, as a long run would do.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;

use flotilla_messages::{LeaseId, Outcome};
use flotilla_os::ReadRoot;
use flotilla_os::process::{
    ForkObstacle, LaunchSpec, PreloadLibrary, ProcessLauncher, ProcessLimits, ProcessSlot, RunId,
    StopSwitch,
};

use super::{COMPILED, MAX_OUTPUT, ShellProbe};
use crate::common::error::OpenError;
use crate::common::options::TreeOptions;
use crate::test262::checks;
use crate::test262::host::HostConfig;

/// Why a run would not fork tests from a shell. The messages read well after "because".
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum HostForkObstacle {
    #[error("no-fork-server is set")]
    Disabled,
    #[error("the host's arguments or harness differ for each test")]
    Host,
    #[error(transparent)]
    Shell(#[from] ForkObstacle),
}

impl ShellProbe {
    /// Returns why tests are not forked from the shell that these options specify, if they aren't.
    /// `env` is the caller's environment.
    ///
    /// # Errors
    /// There is no host.
    pub fn fork_obstacle(
        options: TreeOptions,
        env: Vec<(OsString, OsString)>,
    ) -> Result<Option<HostForkObstacle>, OpenError> {
        let (is_disabled, has_prefix) =
            (options.no_fork_server, !options.command_prefix.is_empty());
        let (probe, host) = Self::with_host(options)?;
        Ok(if is_disabled {
            Some(HostForkObstacle::Disabled)
        } else if has_prefix {
            Some(ForkObstacle::Prefix.into())
        } else if !host.can_share_start() {
            Some(HostForkObstacle::Host)
        } else {
            let launcher = ProcessLauncher::new(ReadRoot::new(&probe.project_root), env);
            probe.fork_a_script(&host, &launcher).err().map(Into::into)
        })
    }

    /// Pauses the shell, and checks that a fork passes a script.
    fn fork_a_script(
        &self,
        host: &HostConfig,
        launcher: &ProcessLauncher,
    ) -> Result<(), ForkObstacle> {
        let (root, source) = self
            .write_check(host, &checks::SCRIPT_END, "check")
            .map_err(io::Error::other)?;
        let invocation = source.invocation(host, false, &root).ok().flatten();
        let invocation = invocation.ok_or(ForkObstacle::SmokeTest)?;
        let files = self
            .assemble(&invocation.recipe, &root)
            .map_err(io::Error::other)?;
        self.write_generated(&files).map_err(io::Error::other)?;

        let command = self.command_with(&invocation.args, host.cwd.as_ref());
        let (no_variables, marker) = (BTreeMap::new(), RunId::random().value(LeaseId(0)));
        let launch = LaunchSpec {
            dir: command.dir.as_deref(),
            ..LaunchSpec::plain(&command.argv, &no_variables, &[], &marker)
        };
        let test_file = self.dir.path().join(COMPILED);
        let library = PreloadLibrary::install(self.dir.path())?;
        let env = library.server_env(launcher, launch, &test_file)?;
        let launch = LaunchSpec {
            env: &env,
            ..launch
        };
        let limits = ProcessLimits::new(command.timeout, MAX_OUTPUT);
        let (mut slot, switch) = (ProcessSlot::new()?, StopSwitch::new()?);
        let mut server = slot.start_paused(launcher, launch, &test_file, limits, &switch)?;

        self.write_generated(&files).map_err(io::Error::other)?;
        let ran = slot.run_forked(
            &mut server,
            &[marker.as_str().into()],
            launch,
            limits,
            &switch,
        );
        let outcome =
            ran.map(|ran| flotilla_judge::judge(&invocation.judge, &ran.output, None).outcome);
        if outcome == Some(Outcome::Pass) {
            Ok(())
        } else {
            Err(ForkObstacle::SmokeTest)
        }
    }
}
