//! Runs the steps of a page in a single shell session with a separate home directory.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use flotilla_messages::shell_words;

use crate::page::{Page, Step};

/// How the pages spell the home directory.
const SHOWN_HOME: &str = "/home/ada";

/// After this time, a page counts as hung.
const TIME_LIMIT: &str = "15m";

/// The variables that a page gets from the environment of the test, besides those for real trees
/// and servers.
const INHERITED: [&str; 2] = ["PATH", "LANG"];

/// What the commands of a page did.
pub struct Transcript {
    /// One for each command that the reader sees, as far as the session came.
    pub commands: Vec<Ran>,
    /// Why the session did not come to its end: a hidden step failed, or the time was up.
    pub breakdown: Option<String>,
}

pub struct Ran {
    /// Standard output and standard error together.
    pub output: String,
    pub exit_code: u8,
}

/// Runs a page. If there is a `terminal`, the commands of `runner` and `peerd` print there instead
/// of into the transcript.
pub fn run(page: &Page, terminal: Option<&Path>) -> Transcript {
    // Sockets are made below it, and their paths must be short.
    let dir = tempfile::Builder::new().prefix("b").tempdir().unwrap();
    let scratch = dir.path().canonicalize().unwrap();
    let home = scratch.join("ada");
    fs::create_dir(&home).unwrap();
    fs::write(scratch.join("script"), script(page)).unwrap();
    let log = File::create(scratch.join("log")).unwrap();
    let variables = std::env::vars()
        .filter(|(name, _)| INHERITED.contains(&name.as_str()) || name.starts_with("FLOTILLA_"));
    let programs = Path::new(env!("CARGO_BIN_EXE_runner")).parent().unwrap();
    let status = Command::new("timeout")
        .args(["--kill-after=10s", TIME_LIMIT, "bash"])
        .arg(scratch.join("script"))
        .current_dir(&home)
        .env_clear()
        .envs(variables)
        .envs([("HOME", &*home), ("SCRATCH", &scratch)])
        .envs(terminal.map(|path| ("TERMINAL", path)))
        .env("PROGRAMS", programs)
        .env("REPOSITORY", env!("CARGO_MANIFEST_DIR"))
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .status()
        .unwrap();

    let read = |name: &str| {
        let bytes = fs::read(scratch.join(name)).ok()?;
        Some(String::from_utf8_lossy(&bytes).replace(home.to_str().unwrap(), SHOWN_HOME))
    };
    let commands = page.commands().map_while(|command| {
        Some(Ran {
            exit_code: read(&format!("{}.code", command.line))?.parse().ok()?,
            output: read(&format!("{}.output", command.line))?,
        })
    });
    let commands: Vec<Ran> = commands.collect();
    let breakdown = if let Some(stopped) = page.commands().nth(commands.len()) {
        let output = read(&format!("{}.output", stopped.line)).unwrap_or_default();
        let (line, log) = (stopped.line, read("log").unwrap());
        Some(format!(
            "{status} before line {line} was done\n{log}{output}"
        ))
    } else if !status.success() {
        Some(format!("{status}\n{}", read("log").unwrap()))
    } else {
        None
    };
    Transcript {
        commands,
        breakdown,
    }
}

/// Returns the steps as calls of the functions in prelude.sh.
fn script(page: &Page) -> String {
    let mut script = String::from("source \"$REPOSITORY/tests/book/prelude.sh\"\n");
    for step in &page.steps {
        let call = match step {
            Step::Hidden { line, text } => format!("hidden_step {line} {}", quoted(text)),
            Step::File { path, text } => format!("file_step {} {}", quoted(path), quoted(text)),
            Step::Shown(command) => {
                let mut text = command.text.clone();
                if let Some(wrapper) = &command.wrapper {
                    text = format!("{wrapper} {}", quoted(&text));
                }
                if let Some(machine) = &command.machine {
                    text = format!("on {machine} {}", quoted(&text));
                }
                format!("shown_step {} {}", command.line, quoted(&text))
            }
        };
        writeln!(script, "{call}").unwrap();
    }
    script
}

fn quoted(text: &str) -> String {
    String::from_utf8(shell_words::word(text)).unwrap()
}
