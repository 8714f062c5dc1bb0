//! Collects stack traces from tests that hang or crash, using whichever debugger is installed.
//!
//! For a hang, the debugger attaches before the test is killed. A crashed process is already gone,
//! so the test is rerun in the debugger. Either way, the debugger is treated like a test process:
//! it has the same sandbox, a timeout and an output cap, and it does not outlive the run.

use std::cell::Cell;
use std::ffi::OsString;
use std::fmt::Write;
use std::io::Read;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use flotilla_messages::diagnosis::MAX_STACKS_CHARS;
use flotilla_messages::untrusted::{SHORT, untrusted_lines, untrusted_text};
use flotilla_messages::{ProcessExit, ProcessOutput, StackTraces};
use flotilla_os::ReadRoot;
use flotilla_os::process::{
    HangInspector, HungCommand, HungProcess, LaunchSpec, MemoryLimit, ProcessError,
    ProcessLauncher, ProcessLimits, ProcessSlot, StdioWiring, StopSwitch,
};

use super::budget::UsageBudget;

/// The maximum number of a hung test's processes that a debugger attaches to.
const MAX_ATTACHED: usize = 8;
/// The maximum number of threads listed per process.
const MAX_THREADS: usize = 32;
/// The maximum bytes captured per stream from a debugger.
const MAX_OUTPUT: usize = 256 << 10;

/// Arguments that stop gdb from running user, directory or library scripts, and from downloading
/// symbols. Function arguments are hidden because they may contain secrets and are slow to print.
const GDB: &[&str] = &[
    "gdb",
    "-nx",
    "-batch",
    "-iex=set auto-load off",
    "-iex=set debuginfod enabled off",
    "-iex=set print frame-arguments none",
];

/// Arguments that stop lldb from running user, directory or library scripts, and from downloading
/// symbols.
const LLDB: &[&str] = &[
    "lldb",
    "--no-lldbinit",
    "--batch",
    "-O",
    "settings set target.load-script-from-symbol-file false",
    "-O",
    "settings set symbols.enable-external-lookup false",
];

/// Debuggers cannot launch scripts, but they follow this program into whatever it executes.
const ENV: &str = "/usr/bin/env";

/// The marker line that the debugger prints before each stack of a crash.
const STACK_BEGINS: &str = "Flotilla:Stack";

/// Why there are no frames. Each message is a line of the report.
#[derive(Debug, thiserror::Error)]
enum DebuggerError {
    #[error("No stacks: found no debugger. Install gdb to get them.")]
    NotInstalled,
    #[error("No stacks: {0} did not finish in {max} s.", max = StackTraces::MAX_TIME.as_secs())]
    TimedOut(&'static str),
    #[error("No stacks: in {0}, the test exceeded the memory limit (--memory-limit).")]
    MemoryLimit(&'static str),
    #[error("No stacks: the run is ending.")]
    Stopped,
    /// The debugger printed no frames, for example because tracing is forbidden. Holds its name and
    /// its error message.
    #[error("No stacks from {0}: {1}")]
    NoFrames(&'static str, String),
    #[error("No stacks: {0}.")]
    Start(#[from] ProcessError),
    #[error("No stacks: cannot prepare for a debugger: {0}.")]
    Prepare(#[from] std::io::Error),
}

/// A debugger's fixed arguments, and the arguments for this invocation.
type DebuggerCommand = (&'static [&'static str], Vec<OsString>);

/// Collects the stacks of one attempt.
pub(super) struct StackCollector<'a> {
    pub(super) budget: &'a UsageBudget,
    pub(super) launcher: &'a ProcessLauncher,
    /// Whether the test is a client's, whose `PATH` entries must not choose the debugger.
    pub(super) is_for_client: bool,
    /// How the test is started. The debugger uses the same environment and marker.
    pub(super) launch: LaunchSpec<'a>,
    pub(super) switch: &'a StopSwitch,
    /// The collected stacks, if the attempt hung.
    pub(super) hang_stacks: Cell<Option<StackTraces>>,
}

impl HangInspector for StackCollector<'_> {
    fn inspect(&self, hang: &HungCommand) {
        if !self.budget.claim() {
            return;
        }
        let deadline = Instant::now() + StackTraces::MAX_TIME;
        let processes = hang.freeze();
        let mut text = String::from("Processes at the timeout:\n");
        text.extend(processes.iter().map(describe));
        let mut has_frames = false;
        let mut problem = None;
        // Start with the children in case time runs out, since a parent is usually just waiting for
        // them.
        for process in processes.iter().rev().take(MAX_ATTACHED) {
            match self.attach(process.pid, deadline) {
                Ok(frames) => {
                    has_frames = true;
                    let HungProcess { pid, name, .. } = process;
                    text.push_str(&format!("Stacks of process {pid} ({name}):\n{frames}"));
                }
                // The debugger cannot attach to a zombie, but the zombie's ancestors may still have
                // stacks, so continue.
                Err(error @ DebuggerError::NoFrames(..)) => problem = Some(error),
                Err(error) => {
                    problem = Some(error);
                    break;
                }
            }
        }
        match problem {
            Some(DebuggerError::NoFrames(..)) if has_frames => {}
            Some(error) => text.push_str(&error.to_string()),
            None => {}
        }
        self.hang_stacks.set(Some(stacks(&text, has_frames)));
    }
}

impl StackCollector<'_> {
    /// Returns the stacks of all threads of a process.
    fn attach(&self, pid: u32, deadline: Instant) -> Result<String, DebuggerError> {
        let pid = &pid.to_string();
        let commands = [
            (
                GDB,
                os_args(&["-p", pid, "-ex=thread apply all backtrace 40"]),
            ),
            (&["eu-stack"], os_args(&["-n", "40", "-p", pid])),
            (
                LLDB,
                os_args(&["-p", pid, "-o", "thread backtrace -c 40 all"]),
            ),
        ];
        let (debugger, output) = self.run_first(commands, deadline, None)?;
        let printed = output.stdout.text();
        // Skip the current frame, which gdb and lldb print before running any command.
        let from_first_thread = printed.lines().skip_while(|line| !is_thread(line));
        frames(from_first_thread).ok_or_else(|| no_frames_error(debugger, &output))
    }

    /// Reruns the test in a debugger, and returns the stack at the point where it crashes as `exit`
    /// describes. `script` is a path where a temporary file may be created.
    pub(super) fn rerun_crash(
        &self,
        exit: ProcessExit,
        memory_limit: Option<u64>,
        script: &Path,
    ) -> StackTraces {
        match self.rerun(exit, memory_limit, script) {
            Ok((debugger, Some(frames))) => {
                let text = format!("The test was rerun in {debugger} and crashed here:\n{frames}");
                stacks(&text, true)
            }
            Ok((debugger, None)) => {
                let text = format!("The test was rerun in {debugger} and did not crash.");
                stacks(&text, false)
            }
            Err(error) => stacks(&error.to_string(), false),
        }
    }

    /// Returns the name of the debugger, and the frames if the test crashed in it.
    fn rerun(
        &self,
        exit: ProcessExit,
        memory_limit: Option<u64>,
        script: &Path,
    ) -> Result<(&'static str, Option<String>), DebuggerError> {
        flotilla_os::replace(script, gdb_script(exit).as_bytes())?;
        let mut for_gdb = vec!["-x".into(), script.into(), "--args".into()];
        for_gdb.push(ENV.into());
        for_gdb.extend_from_slice(self.launch.argv);
        let for_lldb = lldb_args(&self.launcher.command(self.launch)?, self.launcher.root());
        let deadline = Instant::now() + StackTraces::MAX_TIME;
        let (debugger, output) =
            self.run_first([(GDB, for_gdb), (LLDB, for_lldb)], deadline, memory_limit)?;
        let printed = output.stdout.text();
        // The test writes to the same stream, so only match whole debugger lines.
        let process_prefix = if debugger == GDB[0] {
            "[Inferior 1 (process "
        } else {
            "Process "
        };
        let reports_exit =
            |line: &str| line.starts_with(process_prefix) && line.contains(" exited ");
        if exit.crash_signal_of_child().is_some() {
            // The shell exits in any case, and only gdb follows its children.
            if !printed.contains(STACK_BEGINS) {
                return Err(DebuggerError::NoFrames(
                    debugger,
                    "it saw no child process crash".into(),
                ));
            }
        } else if printed.lines().any(reports_exit) && !printed.contains("(lldb) thread backtrace")
        {
            return Ok((debugger, None));
        }
        let last_stack = printed
            .rsplit_once(STACK_BEGINS)
            .or_else(|| printed.rsplit_once("(lldb) thread backtrace"));
        match last_stack.and_then(|(_, stack)| frames(stack.lines())) {
            Some(frames) => Ok((debugger, Some(frames))),
            None => Err(no_frames_error(debugger, &output)),
        }
    }

    /// Runs the first of these debuggers that is installed, and returns its name and its output.
    /// `memory_limit` applies to the processes that it starts.
    fn run_first(
        &self,
        commands: impl IntoIterator<Item = DebuggerCommand>,
        deadline: Instant,
        memory_limit: Option<u64>,
    ) -> Result<(&'static str, ProcessOutput), DebuggerError> {
        let mut process_slot = ProcessSlot::new()?.unviewed();
        let mut env = self.launch.env.clone();
        env.insert("DEBUGINFOD_URLS".into(), String::new());
        // gdb starts its program through $SHELL. Use /bin/sh, because other shells might read the
        // user's startup files.
        env.insert("SHELL".into(), "/bin/sh".into());
        for (fixed_args, rest) in commands {
            if self.switch.is_raised() {
                return Err(DebuggerError::Stopped);
            }
            let name = fixed_args[0];
            let mut argv = [os_args(fixed_args), rest].concat();
            if self.is_for_client {
                let Some(debugger) = self.launcher.program_outside_root(name) else {
                    continue;
                };
                argv[0] = debugger.into();
            }
            let launch = LaunchSpec {
                argv: &argv,
                env: &env,
                wiring: StdioWiring::Pipes,
                orphans: None,
                ..self.launch
            };
            let limits = ProcessLimits {
                memory: memory_limit.map(MemoryLimit::Descendants),
                ..ProcessLimits::new(
                    deadline.saturating_duration_since(Instant::now()),
                    MAX_OUTPUT,
                )
            };
            match process_slot.run(self.launcher, launch, limits, self.switch) {
                Err(ProcessError::NotInPath(_)) => {}
                Err(error) => return Err(error.into()),
                Ok(ended) if ended.stopped => return Err(DebuggerError::Stopped),
                Ok(ended) if ended.output.exceeded_memory_limit.is_some() => {
                    return Err(DebuggerError::MemoryLimit(name));
                }
                Ok(ended) if ended.output.timed_out => return Err(DebuggerError::TimedOut(name)),
                Ok(ended) => return Ok((name, ended.output)),
            }
        }
        Err(DebuggerError::NotInstalled)
    }
}

/// Returns the arguments with which lldb runs a test until it crashes.
///
/// macOS forbids debugging system programs such as [`ENV`], so a native program is launched directly.
/// macOS also hides `DYLD_*` from lldb, so the test cannot inherit those variables.
fn lldb_args(test: &Command, root: &ReadRoot) -> Vec<OsString> {
    let mut args = os_args(&["-o", "settings set target.process.stop-on-exec false"]);
    let is_native = is_native(test.get_program().as_ref(), root);
    for (name, value) in test.get_envs() {
        if let Some(value) = value
            && is_native
            && name.as_encoded_bytes().starts_with(b"DYLD_")
        {
            let variable =
                format!("{}={}", name.display(), value.display()).replace('\'', "'\"'\"'");
            args.extend(os_args(&[
                "-o",
                &format!("settings set target.env-vars '{variable}'"),
            ]));
        }
    }
    args.extend(os_args(&["-o", "run", "-k", "thread backtrace -c 40"]));
    args.extend(os_args(&["-k", "kill", "-k", "quit", "--"]));
    if !is_native {
        args.push(ENV.into());
    }
    args.push(test.get_program().into());
    args.extend(test.get_args().map(OsString::from));
    args
}

fn is_native(program: &Path, root: &ReadRoot) -> bool {
    let mut start = [0; 2];
    let read = root
        .open(program)
        .and_then(|mut file| file.read_exact(&mut start));
    read.is_ok() && start != *b"#!"
}

/// Returns a gdb script that prints a stack each time the program receives the fatal signal, until
/// it exits. Only the last stack belongs to the crash, because engines handle some faults
/// themselves, as V8 does for WebAssembly.
///
/// SIGTRAP must not be set to `pass`, or gdb would pass on its own traps. `all` excludes it.
fn gdb_script(exit: ProcessExit) -> String {
    if let Some(signal) = exit.crash_signal_of_child() {
        // gdb returns to the script whenever a child exits. The loop ends with an error once the
        // shell has exited too.
        return format!(
            "set disable-randomization off
            set detach-on-fork off
            set non-stop on
            handle all nostop noprint pass
            handle {signal} stop print
            define hook-stop
              if $_thread
                echo \\n{STACK_BEGINS}\\n
                backtrace 40
              end
            end
            run
            while 1
              inferior 1
              continue -a
            end\n"
        );
    }
    let signal = exit.signal_name().unwrap_or_default();
    format!(
        "set disable-randomization off
         handle all nostop noprint pass
         handle {signal} stop print
         run
         while $_thread
           echo \\n{STACK_BEGINS}\\n
           backtrace 40
           signal {signal}
         end\n"
    )
}

fn os_args(args: &[&str]) -> Vec<OsString> {
    args.iter().map(OsString::from).collect()
}

fn stacks(text: &str, has_frames: bool) -> StackTraces {
    StackTraces {
        text: untrusted_lines(text.trim_end(), MAX_STACKS_CHARS),
        has_frames,
    }
}

/// Describes a process and its threads, indented by its depth.
fn describe(process: &HungProcess) -> String {
    let indent = "  ".repeat(process.depth + 1);
    let mut text = format!("{indent}{} {}", process.pid, process.name);
    if let [only] = &process.threads[..] {
        return format!("{text}: {}\n", only.state);
    }
    let _ = writeln!(text, ": {} threads", process.threads.len());
    for thread in process.threads.iter().take(MAX_THREADS) {
        let _ = writeln!(
            text,
            "{indent}  thread {} {}: {}",
            thread.id, thread.name, thread.state
        );
    }
    text
}

/// Whether a line of debugger output starts a thread's stack.
fn is_thread(line: &str) -> bool {
    let line = line.trim_start_matches(['*', ' ']);
    ["Thread ", "TID ", "thread #"]
        .iter()
        .any(|start| line.starts_with(start))
}

fn is_frame(line: &str) -> bool {
    let line = line.trim_start_matches(['*', ' ']);
    let number = line.trim_prefix("frame ").strip_prefix('#');
    number.is_some_and(|number| number.starts_with(|char: char| char.is_ascii_digit()))
}

/// Returns the threads and frames among a debugger's lines; `None` if there is no frame.
fn frames<'a>(lines: impl Iterator<Item = &'a str>) -> Option<String> {
    let kept: Vec<&str> = lines
        .filter(|line| is_thread(line) || is_frame(line))
        .collect();
    let has_frames = kept.iter().any(|line| is_frame(line));
    has_frames.then(|| kept.join("\n") + "\n")
}

/// Returns the error for a debugger that printed no frames, quoting its most informative line.
fn no_frames_error(debugger: &'static str, output: &ProcessOutput) -> DebuggerError {
    let stderr = output.stderr.text();
    let ptrace_line = stderr.lines().find(|line| line.contains("ptrace: "));
    let line = ptrace_line.or_else(|| stderr.lines().last());
    let line = line.map_or_else(|| format!("it {}", output.exit.verb_phrase()), String::from);
    DebuggerError::NoFrames(debugger, untrusted_text(line, SHORT))
}
