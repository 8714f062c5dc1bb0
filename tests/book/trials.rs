//! Turns each page with commands into a test, and runs it.

use std::fmt::Write;
use std::fs;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use support::repository;
use walkdir::WalkDir;

use crate::page::Page;
use crate::{compare, session, width};

/// Runs the tests that the command line selects.
pub fn run() -> ExitCode {
    let mut trials = Vec::new();
    for name in names_of_pages() {
        let text = fs::read_to_string(repository(&name)).unwrap();
        let page = Page::parse(&text);
        if page.commands().next().is_none() {
            continue;
        }
        let is_ignored = page.is_ignored;
        let trial = Trial::test(name.clone(), move || check(&name, &text, &page));
        trials.push(trial.with_ignored_flag(is_ignored));
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

/// Returns the paths of all pages, relative to the repository.
fn names_of_pages() -> Vec<String> {
    // Without the `./`, a filter for this page would also match docs/README.md.
    let mut names = vec!["./README.md".to_owned()];
    let walk = |dir| WalkDir::new(repository(dir)).sort_by_file_name();
    for entry in ["docs", "conf/ci"].into_iter().flat_map(walk) {
        let path = entry.unwrap().into_path();
        if path.extension().is_some_and(|extension| extension == "md") {
            let name = path.strip_prefix(repository("")).unwrap();
            names.push(name.to_str().unwrap().to_owned());
        }
    }
    names
}

/// Runs a page. With `UPDATE_DOCUMENTS`, output that differs is written into it.
fn check(name: &str, text: &str, page: &Page) -> Result<(), Failed> {
    if std::env::var_os("BOOK_ON_TERMINAL").is_some() {
        return width::check(page);
    }
    let transcript = session::run(page, None);
    let is_updating = std::env::var_os("UPDATE_DOCUMENTS").is_some();
    let mut faults = String::new();
    let mut updates = Vec::new();
    for (command, ran) in page.commands().zip(&transcript.commands) {
        let Some(fault) = compare::fault(command, ran, &page.varying) else {
            continue;
        };
        if is_updating
            && !compare::is_hidden_error(command, ran)
            && let Some(shown) = &command.shown
        {
            updates.push((shown.lines.clone(), ran.output.lines()));
            continue;
        }
        let (line, text, output) = (command.line, &command.text, &ran.output);
        writeln!(faults, "{name}:{line}: {fault}\n$ {text}\n{output}").unwrap();
    }
    if !updates.is_empty() {
        let mut lines: Vec<&str> = text.lines().collect();
        // Later places come first, so that the earlier ones stay where they are.
        for (place, output) in updates.into_iter().rev() {
            lines.splice(place, output.map(str::trim_end));
        }
        fs::write(repository(name), lines.join("\n") + "\n").unwrap();
    }
    if let Some(log) = transcript.breakdown {
        writeln!(faults, "{name}: {log}").unwrap();
    }
    if faults.is_empty() {
        return Ok(());
    }
    Err(faults.into())
}
