//! Runs commands through the whole actor system, each as one test that passes with exit code 0.
//!
//! ```text
//! run-commands [--jobs N] [--timeout SECONDS] [--no-reaper] [--panic] FILE
//!                             one command per line, words separated by blanks
//! run-commands reap RUN       the reaper
//! ```
//!
//! With `--panic`, keys are read as in the real program, and the main thread panics when the first
//! command has ended.
//!
//! The integration tests kill it to see what is left. For measurements, compare it with
//! `xargs -P N -L 1 < FILE`.

use std::io::{self, Write};
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, fs};

use flotilla_messages::{
    CaseId, CommandArg, Event, EventKind, Reporter, TestCase, TestCaseProvider, TestEntry,
    TestName, TestProgram, UnrunnableTest,
};
use flotilla_os::process::reaper;
use flotilla_os::terminal::KeyboardMode;
use flotilla_run::drive::{RunOptions, StopSource, drive};
use tokio::sync::Notify;

type Error = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    let mut args = env::args().skip(1).peekable();
    if args.next_if_eq("reap").is_some() {
        return reaper::main(&args.next().unwrap_or_default());
    }
    match work(args) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(5)
        }
    }
}

fn work(mut args: impl Iterator<Item = String>) -> Result<u8, Error> {
    let begun = Instant::now();
    let mut jobs = 1;
    let mut timeout = Duration::from_mins(1);
    let own = env::current_exe()?.into_os_string();
    let mut reaper = Some(vec![own, "reap".into()]);
    let mut file = None;
    let mut panics = false;
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or("a value is missing");
        match arg.as_str() {
            "--jobs" => jobs = value()?.parse()?,
            "--timeout" => timeout = Duration::from_secs_f64(value()?.parse()?),
            "--no-reaper" => reaper = None,
            "--panic" => panics = true,
            _ => file = Some(arg),
        }
    }
    let commands = fs::read_to_string(file.ok_or("no file is named")?)?;
    let commands = commands
        .lines()
        .map(|line| line.split_whitespace().map(str::to_owned).collect())
        .collect();
    let options = RunOptions {
        root: env::current_dir()?.into(),
        jobs,
        env: env::vars_os().collect(),
        reaper,
        keys: if panics {
            KeyboardMode::Read
        } else {
            KeyboardMode::Untouched
        },
        ..RunOptions::default()
    };
    let ended = Rc::new(Notify::new());
    let first = Box::new(Printer {
        begun,
        started: false,
        ended: Rc::clone(&ended),
    });
    let stop = StopSource::Signals {
        stops_when_reader_leaves: false,
        received: Arc::new(|| None),
    };
    let run = drive(
        options,
        Arc::new(Commands { commands, timeout }),
        first,
        stop,
    );
    let end = actix_rt::System::new().block_on(async {
        tokio::select! {
            end = run => end,
            () = ended.notified(), if panics => panic!("as the option says"),
        }
    })?;
    println!("{:?} whole {:?}", end.summary, begun.elapsed());
    Ok(end.conclusion().exit_code.into())
}

/// Prints the time of the first test, failures and notices.
struct Printer {
    begun: Instant,
    started: bool,
    /// Told when a command has ended.
    ended: Rc<Notify>,
}

impl Reporter for Printer {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(_) = &event.kind {
            self.ended.notify_one();
        }
        let text = match &event.kind {
            EventKind::Started { .. } if !self.started => {
                self.started = true;
                format!("first test after {:?}", self.begun.elapsed())
            }
            EventKind::Finished(report) if !report.as_expected => {
                let why = report.explanation().unwrap_or_default();
                format!("{}: {} {why}", report.name, report.outcome)
            }
            EventKind::Notice(text) => text.clone(),
            _ => return,
        };
        // The reader may be gone.
        let _ = writeln!(io::stdout(), "{text}");
    }
}

struct Commands {
    commands: Vec<Vec<String>>,
    timeout: Duration,
}

impl Commands {
    fn name(id: CaseId) -> TestName {
        TestName {
            suite: "line".into(),
            name: (id.0 + 1).to_string(),
            variant: "default".into(),
            detail: None,
            is_only_variant: false,
        }
    }
}

impl TestCaseProvider for Commands {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        let entry = |id| TestEntry {
            id: CaseId(id),
            build: 0,
            suite: 0,
            slow: false,
            heavy: false,
            alone: false,
            serial: false,
            group: None,
            history_key: id,
            priority: None,
        };
        Box::new((0..self.commands.len() as u64).map(entry))
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        let name = Self::name(id);
        let words = usize::try_from(id.0)
            .ok()
            .and_then(|index| self.commands.get(index));
        let Some((program, args)) = words.and_then(|words| words.split_first()) else {
            let id = name.path();
            let reason = "the line is empty".into();
            return Err(Box::new(UnrunnableTest { name, id, reason }));
        };
        let program = TestProgram::Shell(CommandArg::Text(program.clone()));
        let args = args.iter().cloned().map(CommandArg::Text).collect();
        Ok(TestCase {
            args,
            ..TestCase::new(name, program, self.timeout)
        })
    }
}
