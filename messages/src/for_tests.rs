//! Test helpers shared by several crates. Requires the `for-tests` feature, which no program
//! enables.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::{
    CapturedStream, CaseId, ChangedInputs, CommandArg, ExecutionPlace, ListCommand,
    ListCommandRunner, ListOutput, Outcome, OverheadTimes, ProcessExit, ProcessOutput, TestCase,
    TestName, TestProgram, TestReport,
};

/// Returns a UDP port that the daemons of one test can share, and that stays free until they bind
/// it.
///
/// A kernel-assigned port is unsuitable, because any socket may be given it once it is released.
/// This port is below the ephemeral range, and is reserved by holding the TCP port of the same
/// number until the process exits.
pub fn reserved_udp_port() -> u16 {
    for port in 20_000..32_768 {
        if let Ok(reservation) = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            && UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
        {
            std::mem::forget(reservation);
            return port;
        }
    }
    unreachable!("thousands of ports are in use")
}

impl TestCase {
    /// The test `NAME` of the suite `s`, in its default variant: the built-in shell runs
    /// `test/NAME.js`, and exit code 0 passes. Change the fields that matter.
    pub fn for_tests(name: &str) -> Self {
        let args = vec![CommandArg::Path(format!("test/{name}.js"))];
        let name = TestName {
            suite: "s".into(),
            name: name.into(),
            variant: "default".into(),
            detail: None,
            is_only_variant: false,
        };
        Self {
            args,
            ..Self::new(name, TestProgram::Builtin, Duration::from_mins(1))
        }
    }
}

impl ProcessOutput {
    /// The output of a process that printed `stdout` and exited with `exit`. Override other fields
    /// as needed.
    pub fn for_tests(stdout: &str, exit: ProcessExit) -> Self {
        Self {
            exit,
            stdout: CapturedStream::whole(stdout),
            ..Self::default()
        }
    }
}

impl TestReport {
    /// A report that the [`TestCase::for_tests`] with this name passed locally on the first
    /// attempt. It has no case or output. Override fields as needed.
    pub fn for_tests(name: &str) -> Self {
        let case = TestCase::for_tests(name);
        Self {
            test: CaseId(0),
            name: case.name,
            id: case.id,
            outcome: Outcome::Pass,
            as_expected: true,
            why: None,
            difference: None,
            case: None,
            output: None,
            place: ExecutionPlace::Local,
            attempt: 1,
            times: OverheadTimes::default(),
            cross_check: None,
            fails_as_flaky: false,
            is_checkable: false,
            changed: ChangedInputs::default(),
            earlier: Vec::new(),
        }
    }
}

/// Runs commands that list tests in this directory, without any supervision.
#[derive(Clone, Debug)]
pub struct PlainListRunner(pub PathBuf);

impl ListCommandRunner for PlainListRunner {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, crate::ListCommandError> {
        let (program, args) = command.argv.split_first().ok_or("there is no command")?;
        let mut process = Command::new(program);
        process
            .args(args)
            .current_dir(&self.0)
            .stdin(Stdio::null())
            .envs(&command.env);
        for name in &command.unset_env {
            process.env_remove(name);
        }
        let output = process.output().map_err(|error| error.to_string())?;
        Ok(ListOutput {
            exit: output
                .status
                .code()
                .map_or(ProcessExit::Signal(9), ProcessExit::Code),
            timed_out: false,
            too_long: false,
            stdout: output.stdout,
            stderr: output.stderr,
        })
    }
}

impl crate::OutputDiff {
    /// Returns a diff of standard output against `a.out`.
    pub fn for_tests(hunks: &str) -> Self {
        Self {
            stream: crate::OutputStream::Stdout,
            file: "a.out".into(),
            is_inline: false,
            hunks: hunks.into(),
        }
    }
}

/// Whether tests go through all rows of their tables, as they do in the scripts in `.ci`. A plain
/// `cargo test` only runs a [`sample`] of the costly ones.
pub fn runs_whole_tables() -> bool {
    ["WHOLE_TABLES", "WHOLE_MATRICES"]
        .iter()
        .any(|name| std::env::var_os(name).is_some())
}

/// Returns every fourth row of a costly table, starting with the first, unless
/// [all rows are wanted](runs_whole_tables).
pub fn sample<T>(rows: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    rows.into_iter()
        .step_by(if runs_whole_tables() { 1 } else { 4 })
}
