//! Runs a test in a fork of an engine that has already started: the built-in shell's server, or
//! [a paused engine](crate::pool::engine_servers).
//!
//! A fork's result counts like that of a new process. If a server fails, its test gets a new
//! process.

use std::ffi::OsString;
use std::io;

use flotilla_messages::{ForkPolicy, LeaseId, TestCase, TestProgram};
use flotilla_os::machine::raise_open_file_limit;
use flotilla_os::process::{
    FORK_SERVER, ForkObstacle, HAS_FORK_SERVER, LaunchSpec, ProcessError, ProcessLimits,
};

use super::RunningAttempt;
use super::process::{JudgedOutput, until_judged};
use crate::pool::engine_servers::SERVERS_PER_SLOT;
use crate::pool::persistent::{ServerKey, SlotProcess};
use crate::pool::prerequisites::smoke_test_failure;

/// The number of tests after which a fork server is replaced. The built-in shell's cannot free what
/// it has prepared, and each fork copies the page tables for all of it. The forks of other engines
/// share their server's seeds and address layout. A much lower limit would lose the gain.
const FORKS_PER_SERVER: u32 = 256;
/// The lease in the marker of a paused engine. No test has it, and no test's marker is longer, so a
/// fork can overwrite it with its own.
const SERVER_LEASE: LeaseId = LeaseId(u64::MAX - 1);
/// The number of descriptors that a slot needs with all of its servers, each of which takes three.
const DESCRIPTORS_PER_SLOT: u64 = 16 + 3 * SERVERS_PER_SLOT as u64;
/// The number of descriptors that are left for the rest of this process.
const OTHER_DESCRIPTORS: u64 = 256;

/// Why none of an engine's tests is forked. The messages read well after "because".
#[derive(Debug, thiserror::Error)]
enum NoForks {
    #[error("--no-fork-server is set")]
    Disabled,
    #[error("the run repeats tests, and forks share their seeds")]
    Repeats,
    #[error("the limit on open files (ulimit -n) leaves no room for fork servers")]
    FileLimit,
    #[error(transparent)]
    Obstacle(#[from] ForkObstacle),
}

impl RunningAttempt<'_> {
    /// Runs a test of the built-in shell in a fork. Returns `None` if it needs a new process.
    pub(super) fn fork_builtin(&mut self, test: ForkedTest<'_>) -> Option<JudgedOutput> {
        let ForkedTest { case, launch, .. } = test;
        let settings = self.settings();
        let builtin = &settings.builtin;
        let args = launch.argv.strip_prefix(&builtin[..])?;
        let can_fork = HAS_FORK_SERVER
            && settings.exec.forks != ForkPolicy::Never
            && case.program == TestProgram::Builtin
            && case.process.is_none()
            && !builtin.is_empty()
            && !args.iter().any(|word| word.as_encoded_bytes().contains(&0));
        if !can_fork {
            return None;
        }
        let server_argv = [&builtin[..], &[FORK_SERVER.into()]].concat();
        let server_launch = LaunchSpec {
            argv: &server_argv,
            // The server runs many tests, so omit the variables that identify a single test.
            env: &case.env,
            ..launch
        };
        let (slot, switch) = (self.scratch_dir.slot(), self.switch);
        let servers = &self.shared_state.fork_servers;
        let fits = |server: &SlotProcess| server.process.fits(server_launch, FORKS_PER_SERVER);
        let existing = servers.take(slot).filter(fits);
        let run = |server: &mut SlotProcess| self.judge_in_forks(server, args, test).ok_or(());
        let ran = servers.with(
            slot,
            existing,
            &settings.launcher,
            server_launch,
            switch,
            run,
        );
        ran?.ok()
    }

    /// Returns the key of the server from which to fork a test, or `None` if it gets a new process.
    /// May run smoke tests, which replace the slot's generated files.
    pub(super) fn choose_engine_server(&mut self, case: &TestCase) -> Option<ServerKey> {
        // A retry must be able to give another result, and `--warm` promises new processes for its
        // checks.
        let is_eligible = case.is_forkable
            && case.program != TestProgram::Builtin
            && case.earlier_attempts == 0
            && case.warm.is_none()
            && !self.isolated;
        let servers = &self.shared_state.engine_servers;
        let key = is_eligible.then(|| servers.key_of(case))?;
        let can_fork = servers.note_test(key) && self.can_fork_engine(case);
        can_fork.then_some(key)
    }

    /// Whether the engine of this test can be forked. The first call for each engine tries it.
    fn can_fork_engine(&mut self, case: &TestCase) -> bool {
        let servers = &self.shared_state.engine_servers;
        if let Some(can_fork) = servers.verdict_or_claim(&case.program) {
            return can_fork;
        }
        let tried = self.try_forking(case);
        if matches!(tried, Err(NoForks::Obstacle(ForkObstacle::Stopped))) {
            servers.release_claim(&case.program);
            return false;
        }
        if tried.is_ok() {
            servers.allow_engine(&case.program);
        }
        if let TestProgram::Shell(shell) = &case.program {
            let shell = shell.relative();
            let notice = match &tried {
                Ok(()) => format!("tests are forked from a started {shell}"),
                Err(reason) => format!("tests are not forked from {shell}, because {reason}"),
            };
            log::debug!("{notice}");
            if let Some(print) = self.settings().verbose_notice {
                print(&notice);
            }
        }
        tried.is_ok()
    }

    /// Finds out whether the tests of an engine can be forked, by forking its smoke tests.
    fn try_forking(&mut self, case: &TestCase) -> Result<(), NoForks> {
        let settings = self.settings();
        match settings.exec.forks {
            ForkPolicy::Never => return Err(NoForks::Disabled),
            ForkPolicy::BuiltinOnly => return Err(NoForks::Repeats),
            ForkPolicy::All if !case.prefix.is_empty() => return Err(ForkObstacle::Prefix.into()),
            ForkPolicy::All => {}
        }
        let needed =
            OTHER_DESCRIPTORS + DESCRIPTORS_PER_SLOT * self.shared_state.slot_count() as u64;
        if raise_open_file_limit(needed) < needed {
            return Err(NoForks::FileLimit);
        }
        let smoke_tests = settings.exec.smoke_tests.iter();
        for smoke_test in smoke_tests.filter(|test| test.program == case.program) {
            let smoke_case = TestCase {
                timeout: case.timeout,
                ..smoke_test.case_like(case)
            };
            let process = self.prepare(&smoke_case);
            let process = process.map_err(|error| ForkObstacle::Io(io::Error::other(error)))?;
            let test = ForkedTest {
                case: &smoke_case,
                expected: None,
                launch: process.as_launch(),
                limits: self.limits(&process, &smoke_case),
            };
            let key = self.shared_state.engine_servers.key_of(&smoke_case);
            // With --no-capture, a smoke test's error would appear to come from the test.
            self.process_slot.set_viewed(false);
            let ran = self.fork_paused(key, test);
            self.process_slot.set_viewed(true);
            match ran? {
                Some(None) => return Err(ForkObstacle::Stopped.into()),
                Some(Some((output, _))) if smoke_test_failure(smoke_test, &output).is_none() => {}
                _ => return Err(ForkObstacle::SmokeTest.into()),
            }
        }
        Ok(())
    }

    /// Runs a test in a fork of its engine. Returns `None` if it needs a new process after all.
    ///
    /// # Errors
    /// The test's file cannot be generated again for that process.
    pub(super) fn fork_engine(
        &mut self,
        key: ServerKey,
        test: ForkedTest<'_>,
    ) -> Result<Option<JudgedOutput>, ProcessError> {
        match self.fork_paused(key, test) {
            Ok(Some(ran)) => return Ok(Some(ran)),
            _ if self.switch.is_raised() => return Ok(Some(None)),
            Ok(None) => log::debug!("a fork server has died during {}", test.case.name),
            Err(obstacle) => {
                log::debug!(
                    "tests like {} are not forked, because {obstacle}",
                    test.case.name
                );
                self.shared_state.engine_servers.give_up(key);
            }
        }
        let root = self.settings().launcher.root();
        let generated = self.scratch_dir.compile(test.case, root);
        generated.map_err(|error| ProcessError::Setup(error.to_string()))?;
        Ok(None)
    }

    /// Runs a test in a fork of the slot's server for `key`, which is started if necessary. Returns
    /// `None` if the server dies.
    fn fork_paused(
        &mut self,
        key: ServerKey,
        test: ForkedTest<'_>,
    ) -> Result<Option<JudgedOutput>, ForkObstacle> {
        let servers = &self.shared_state.engine_servers.processes;
        let slot = self.scratch_dir.slot();
        // A server's command names its slot's files.
        let is_wanted = |user, server: &SlotProcess| user == slot && server.key == Some(key);
        let max_idle = SERVERS_PER_SLOT * self.shared_state.slot_count();
        let mut server = match servers.take_matching(is_wanted, max_idle) {
            Some(server) if !server.process.is_outdated() => server,
            _ => self.start_engine_server(key, test)?,
        };
        let ran = self.judge_in_forks(&mut server, &[test.launch.marker.into()], test);
        // A process that outlives its fork could write into the output of the next one.
        if let Some(Some((output, _))) = &ran
            && output.left_behind.is_empty()
            && !output.timed_out
            && server.process.test_count() < FORKS_PER_SERVER
        {
            servers.put(slot, server);
        }
        Ok(ran)
    }

    fn start_engine_server(
        &mut self,
        key: ServerKey,
        test: ForkedTest<'_>,
    ) -> Result<SlotProcess, ForkObstacle> {
        let settings = self.settings();
        let (launcher, test_file) = (&settings.launcher, self.scratch_dir.compiled_path());
        let library = self.shared_state.engine_servers.library(settings)?;
        // The server runs many tests, so omit the variables that identify a single test.
        let env = test.case.env_at(launcher.root());
        let marker = settings.run.value(SERVER_LEASE);
        let launch = LaunchSpec {
            env: &env,
            marker: &marker,
            ..test.launch
        };
        let env = library.server_env(launcher, launch, &test_file)?;
        let launch = LaunchSpec {
            env: &env,
            ..launch
        };
        let process = self.process_slot.start_paused(
            launcher,
            launch,
            &test_file,
            test.limits,
            self.switch,
        )?;
        let generated = self.scratch_dir.compile(test.case, launcher.root());
        generated.map_err(io::Error::other)?;
        Ok(SlotProcess {
            key: Some(key),
            ..SlotProcess::new(process)
        })
    }

    /// Forks `server` with these arguments until the judge reaches a verdict. Returns `None` if the
    /// server fails.
    fn judge_in_forks(
        &mut self,
        server: &mut SlotProcess,
        args: &[OsString],
        test: ForkedTest<'_>,
    ) -> Option<JudgedOutput> {
        let ForkedTest {
            case,
            expected,
            launch,
            limits,
        } = test;
        let (settings, regexes) = (self.settings(), self.regexes);
        let once = &mut |limits| {
            let ran = self.process_slot.run_forked(
                &mut server.process,
                args,
                launch,
                limits,
                self.switch,
            );
            ran.ok_or(())
        };
        until_judged(settings, regexes, case, expected, limits, once).ok()
    }
}

/// A test, and how a new process would run it.
#[derive(Clone, Copy)]
pub(super) struct ForkedTest<'a> {
    pub case: &'a TestCase,
    /// The contents of its expected file.
    pub expected: Option<&'a [u8]>,
    pub launch: LaunchSpec<'a>,
    pub limits: ProcessLimits,
}
