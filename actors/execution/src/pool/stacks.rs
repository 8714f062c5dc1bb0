//! The stacks of tests that hang or crash, from a debugger that is installed.
//!
//! A debugger attaches to a hang before it is killed. A crash is over by the time it is known, so
//! the test runs once more, in the debugger. Either way the debugger is a process like a test: it
//! has the same confinement, a time limit and a cap on its output, and it ends with the run.

use std::cell::Cell;
use std::ffi::OsString;
use std::fmt::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use flotilla_messages::diagnosis::MAX_STACKS;
use flotilla_messages::untrusted::{SHORT, untrusted_lines, untrusted_text};
use flotilla_messages::{Output, Stacks};
use flotilla_os::process::{
    Hang, HangInspector, HungProcess, Launch, Launcher, Limits, ProcessError, StopSwitch, Wiring,
    Worker,
};

/// The most processes of a hang that a debugger attaches to.
const MAX_ATTACHED: usize = 8;
/// The most threads that are listed of one process.
const MAX_THREADS: usize = 32;
/// The number of bytes that are kept of each stream of a debugger.
const MAX_OUTPUT: usize = 256 << 10;

/// The words that keep gdb from running the scripts of the user, the directory or a library, and
/// from downloading symbols. The values of arguments may be secrets, and take long to print.
const GDB: &[&str] = &[
    "gdb",
    "-nx",
    "-batch",
    "-iex=set auto-load off",
    "-iex=set debuginfod enabled off",
    "-iex=set print frame-arguments none",
];

/// The words that keep lldb from running the scripts of the user, the directory or a library, and
/// from downloading symbols.
const LLDB: &[&str] = &[
    "lldb",
    "--no-lldbinit",
    "--batch",
    "-O",
    "settings set target.load-script-from-symbol-file false",
    "-O",
    "settings set symbols.enable-external-lookup false",
];

/// The line before each stack that a debugger prints of a crash.
const STACK_BEGINS: &str = "Flotilla:Stack";

/// The number of failures on this machine that may still get stacks (`--stacks`).
#[derive(Debug)]
pub(super) struct StackBudget(AtomicU32);

impl StackBudget {
    pub(super) fn new(failures: u32) -> Self {
        Self(failures.into())
    }

    /// Takes one failure's share. Returns false if none is left.
    pub(super) fn claim(&self) -> bool {
        let one_less = |left: u32| left.checked_sub(1);
        self.0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
            .is_ok()
    }
}

/// Why there are no frames. Each message is a line of the report.
#[derive(Debug, thiserror::Error)]
enum DebuggerError {
    #[error("No stacks: found no debugger. Install gdb to get them.")]
    NotInstalled,
    #[error("No stacks: {0} did not finish in {max} s.", max = Stacks::MAX_TIME.as_secs())]
    TimedOut(&'static str),
    #[error("No stacks: the run is ending.")]
    Stopped,
    /// The debugger has ended with these last words, as it does where tracing is forbidden.
    #[error("No stacks from {0}: {1}")]
    Refused(&'static str, String),
    #[error("No stacks: {0}.")]
    Start(#[from] ProcessError),
    #[error("No stacks: cannot prepare for a debugger: {0}.")]
    Prepare(#[from] std::io::Error),
}

/// The words of a debugger that are always the same, and those for this occasion.
type DebuggerCommand = (&'static [&'static str], Vec<OsString>);

/// Collects the stacks of one attempt.
pub(super) struct StackCollector<'a> {
    pub(super) budget: &'a StackBudget,
    pub(super) launcher: &'a Launcher,
    /// How the test is started. A debugger gets the same variables and marker.
    pub(super) launch: Launch<'a>,
    pub(super) switch: &'a StopSwitch,
    /// The stacks of the attempt, once it has hung.
    pub(super) of_hang: Cell<Option<Stacks>>,
}

impl HangInspector for StackCollector<'_> {
    fn inspect(&self, hang: &Hang) {
        if !self.budget.claim() {
            return;
        }
        let deadline = Instant::now() + Stacks::MAX_TIME;
        let processes = hang.freeze();
        let mut text = String::from("Processes at the time limit:\n");
        text.extend(processes.iter().map(describe));
        let mut has_frames = false;
        let mut problem = None;
        // Children come first, in case the time runs out: a parent mostly just waits for them.
        for process in processes.iter().rev().take(MAX_ATTACHED) {
            match self.attach(process.pid, deadline) {
                Ok(frames) => {
                    has_frames = true;
                    let HungProcess { pid, name, .. } = process;
                    text.push_str(&format!("Stacks of process {pid} ({name}):\n{frames}"));
                }
                // A zombie has no stack, but the processes above it may.
                Err(error @ DebuggerError::Refused(..)) => problem = Some(error),
                Err(error) => {
                    problem = Some(error);
                    break;
                }
            }
        }
        match problem {
            Some(DebuggerError::Refused(..)) if has_frames => {}
            Some(error) => text.push_str(&error.to_string()),
            None => {}
        }
        self.of_hang.set(Some(stacks(&text, has_frames)));
    }
}

impl StackCollector<'_> {
    /// Returns the stacks of all threads of a process.
    fn attach(&self, pid: u32, deadline: Instant) -> Result<String, DebuggerError> {
        let pid = &pid.to_string();
        let commands = [
            (
                GDB,
                words(&["-p", pid, "-ex=thread apply all backtrace 40"]),
            ),
            (&["eu-stack"], words(&["-n", "40", "-p", pid])),
            (
                LLDB,
                words(&["-p", pid, "-o", "thread backtrace -c 40 all"]),
            ),
        ];
        let (debugger, output) = self.run_first(commands, deadline)?;
        let printed = output.stdout.text();
        // Both debuggers show the current frame before they are asked for anything.
        let first_thread = printed.lines().skip_while(|line| !is_thread(line));
        frames(first_thread).ok_or_else(|| refusal(debugger, &output))
    }

    /// Runs the test once more in a debugger, and returns the stack at which `signal` ends it.
    /// `script` is a path at which a file may be created.
    pub(super) fn rerun_crash(&self, signal: &str, script: &Path) -> Stacks {
        match self.rerun(signal, script) {
            Ok((debugger, Some(frames))) => {
                let text =
                    format!("The test ran once more, in {debugger}, and crashed here:\n{frames}");
                stacks(&text, true)
            }
            Ok((debugger, None)) => {
                let text = format!("The test ran once more, in {debugger}, and did not crash.");
                stacks(&text, false)
            }
            Err(error) => stacks(&error.to_string(), false),
        }
    }

    /// Returns the name of the debugger, and the frames if the test crashed in it.
    fn rerun(
        &self,
        signal: &str,
        script: &Path,
    ) -> Result<(&'static str, Option<String>), DebuggerError> {
        flotilla_os::replace(script, gdb_script(signal).as_bytes())?;
        let mut for_gdb = vec!["-x".into(), script.into(), "--args".into()];
        let mut for_lldb = words(&["-o", "settings set target.process.stop-on-exec false"]);
        for_lldb.extend(words(&["-o", "run", "-k", "thread backtrace -c 40"]));
        for_lldb.extend(words(&["-k", "kill", "-k", "quit", "--"]));
        for words in [&mut for_gdb, &mut for_lldb] {
            // A debugger starts no scripts, but it follows `env` into whatever that executes.
            words.push("/usr/bin/env".into());
            words.extend_from_slice(self.launch.argv);
        }
        let deadline = Instant::now() + Stacks::MAX_TIME;
        let (debugger, output) = self.run_first([(GDB, for_gdb), (LLDB, for_lldb)], deadline)?;
        let printed = output.stdout.text();
        // The test prints into the same stream, so only whole lines of the debuggers count.
        let about_process = if debugger == GDB[0] {
            "[Inferior 1 (process "
        } else {
            "Process "
        };
        let tells_exit = |line: &str| line.starts_with(about_process) && line.contains(" exited ");
        if printed.lines().any(tells_exit) && !printed.contains("(lldb) thread backtrace") {
            return Ok((debugger, None));
        }
        let last_stack = printed
            .rsplit_once(STACK_BEGINS)
            .or_else(|| printed.rsplit_once("(lldb) thread backtrace"));
        match last_stack.and_then(|(_, stack)| frames(stack.lines())) {
            Some(frames) => Ok((debugger, Some(frames))),
            None => Err(refusal(debugger, &output)),
        }
    }

    /// Runs the first of these debuggers that is installed, and returns its name and its output.
    fn run_first(
        &self,
        commands: impl IntoIterator<Item = DebuggerCommand>,
        deadline: Instant,
    ) -> Result<(&'static str, Output), DebuggerError> {
        let mut worker = Worker::new()?.unviewed();
        let mut env = self.launch.env.clone();
        env.insert("DEBUGINFOD_URLS".into(), String::new());
        // gdb starts its program through this shell, and another might read the user's files.
        env.insert("SHELL".into(), "/bin/sh".into());
        for (constant, rest) in commands {
            if self.switch.is_raised() {
                return Err(DebuggerError::Stopped);
            }
            let name = constant[0];
            let argv = [words(constant), rest].concat();
            let launch = Launch {
                argv: &argv,
                env: &env,
                wiring: Wiring::Pipes,
                orphans: None,
                ..self.launch
            };
            let limits = Limits {
                timeout: deadline.saturating_duration_since(Instant::now()),
                grace: None,
                abort: false,
                cap: MAX_OUTPUT,
            };
            match worker.run_plain(self.launcher, launch, limits, self.switch) {
                Err(ProcessError::NotInPath(_)) => {}
                Err(error) => return Err(error.into()),
                Ok(ended) if ended.stopped => return Err(DebuggerError::Stopped),
                Ok(ended) if ended.output.timed_out => return Err(DebuggerError::TimedOut(name)),
                Ok(ended) => return Ok((name, ended.output)),
            }
        }
        Err(DebuggerError::NotInstalled)
    }
}

impl fmt::Debug for StackCollector<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StackCollector").finish_non_exhaustive()
    }
}

/// Returns the commands that print a stack each time the program gets `signal`, until it ends.
/// Only the last stack is that of the crash: engines handle some faults, as V8 does for WebAssembly.
fn gdb_script(signal: &str) -> String {
    format!(
        "set disable-randomization off
         handle all nostop noprint pass
         handle {signal} stop print pass
         run
         while $_thread
           echo \\n{STACK_BEGINS}\\n
           backtrace 40
           continue
         end\n"
    )
}

fn words(words: &[&str]) -> Vec<OsString> {
    words.iter().map(OsString::from).collect()
}

fn stacks(text: &str, has_frames: bool) -> Stacks {
    Stacks {
        text: untrusted_lines(text.trim_end(), MAX_STACKS),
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

/// Whether a line of a debugger begins the stack of a thread.
fn is_thread(line: &str) -> bool {
    let line = line.trim_start_matches(['*', ' ']);
    ["Thread ", "TID ", "thread #"]
        .iter()
        .any(|start| line.starts_with(start))
}

fn is_frame(line: &str) -> bool {
    let line = line.trim_start_matches(['*', ' ']);
    let number = line
        .strip_prefix("frame ")
        .unwrap_or(line)
        .strip_prefix('#');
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

/// Returns the error of a debugger that has printed no frame, with the line that says most.
fn refusal(debugger: &'static str, output: &Output) -> DebuggerError {
    let said = output.stderr.text();
    let about_tracing = said.lines().find(|line| line.contains("ptrace: "));
    let line = about_tracing.or_else(|| said.lines().last());
    let line = line.map_or_else(|| format!("it ended with {}", output.exit), String::from);
    DebuggerError::Refused(debugger, untrusted_text(line, SHORT))
}
