//! Runs a page on a narrow terminal, and checks that its lines fit.

use std::fs;
use std::os::fd::AsRawFd;
use std::time::Duration;

use libtest_mimic::Failed;
use regex::Regex;
use support::terminal::Terminal;

use crate::page::Page;
use crate::session;

const COLUMNS: u16 = 80;

pub fn check(page: &Page) -> Result<(), Failed> {
    let mut terminal = Terminal::new(COLUMNS);
    // This keeps the terminal open between commands.
    let device = terminal.descriptor();
    let path = fs::read_link(format!("/proc/self/fd/{}", device.as_raw_fd())).unwrap();
    let transcript = std::thread::scope(|scope| {
        let session = scope.spawn(|| session::run(page, Some(&path)));
        while terminal.show(Duration::from_millis(50)) || !session.is_finished() {}
        session.join().unwrap()
    });
    let controls = Regex::new(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)").unwrap();
    let text = controls.replace_all(&terminal.text(), "").into_owned();
    // Editors read these lines, so they are never broken.
    let diagnostic = Regex::new(r"^\S+:\d+: (error|note): ").unwrap();
    let mut problems = Vec::from_iter(transcript.breakdown);
    let mut command = "";
    for line in text.split(['\r', '\n']) {
        if line.starts_with("$ ") {
            command = line;
        } else if overflows(line) && !diagnostic.is_match(line) && !prints_data(command) {
            problems.push(format!("{command}\n{line}"));
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(problems.join("\n").into())
}

/// Whether a line is too long, although it has neither a command nor a name that must stay whole.
fn overflows(line: &str) -> bool {
    let has_command = ["runner ", "peerd ", "Command: ", "(cd "];
    let is_message = line.starts_with("runner: ") || line.starts_with("peerd: ");
    if !is_message && has_command.iter().any(|start| line.contains(start)) {
        return false;
    }
    if line.contains(" git clone ") {
        return false;
    }
    let names = line.split(' ').filter(|word| word.contains(['/', '-']));
    let longest_name = names.map(|word| word.chars().count()).max();
    let width = line.chars().count();
    // A line that is only a little too long could have been broken before its name.
    let is_needed = longest_name.is_some_and(|name| name > 30 && width - name <= 50);
    width > usize::from(COLUMNS) && !is_needed
}

/// Whether a command prints a file, or a format for programs, whose lines are never broken.
fn prints_data(command: &str) -> bool {
    let signs = [
        "--json",
        "--list",
        " list",
        "--cat",
        "--show-output",
        "host show",
        "-p ",
        "--events",
    ];
    signs.iter().any(|sign| command.contains(sign))
}
