//! The setup commands of a run's tests on this machine.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_messages::SetupCommand;

/// What a setup command did: nothing before it has run; then success, or the reason why its tests cannot run.
type SetupResult = Option<Result<(), String>>;

/// Runs each setup command once, before the first test that needs it.
#[derive(Debug, Default)]
pub(super) struct Setups {
    done: Mutex<BTreeMap<SetupCommand, Arc<Mutex<SetupResult>>>>,
}

impl Setups {
    /// Returns the result of a command, and gets it from `run` if there is none yet. Blocks while another thread runs the
    /// same command. `None` if it was stopped: the next test that needs it runs it again.
    pub(super) fn result(
        &self,
        command: &SetupCommand,
        run: impl FnOnce() -> SetupResult,
    ) -> SetupResult {
        let result = {
            let mut done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
            match done.get(command) {
                Some(result) => Arc::clone(result),
                None => Arc::clone(done.entry(command.clone()).or_default()),
            }
        };
        let mut result = result.lock().unwrap_or_else(PoisonError::into_inner);
        if result.is_none() {
            *result = run();
        }
        result.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::Program;

    use super::*;

    #[test]
    fn each_command_runs_once_unless_it_was_stopped() {
        let command = |seconds| SetupCommand {
            program: Program::Builtin,
            args: Vec::new(),
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout: Duration::from_secs(seconds),
        };
        let setups = Setups::default();
        assert_eq!(setups.result(&command(1), || None), None);
        assert_eq!(
            setups.result(&command(1), || Some(Err("no".into()))),
            Some(Err("no".into()))
        );
        assert_eq!(
            setups.result(&command(1), || panic!("it has run")),
            Some(Err("no".into()))
        );
        assert_eq!(
            setups.result(&command(2), || Some(Ok(()))),
            Some(Ok(())),
            "another command"
        );
    }
}
