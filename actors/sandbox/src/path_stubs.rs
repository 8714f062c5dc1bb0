//! Ensures that a name which resolves into the project on the client never resolves to one of this
//! machine's programs.
//!
//! Wherever the order of `PATH` does not ensure that already, a shell script of that name goes first
//! in `PATH`. It starts the project's program, or [reports](UnsentReports) that it cannot.

use std::cell::LazyCell;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use flotilla_messages::packet::{Native, Portability};
use flotilla_messages::shell_words;
use flotilla_os::process::marker::VARIABLE;
use flotilla_os::{ReadRoot, WriteRoot};
use flotilla_pool::unsent::UnsentReports;
use flotilla_store::engine::{Machine, Resolver};

/// The number of bytes of a `#!` line that Linux reads.
const MAX_SHEBANG: u64 = 256;

/// Writes the stubs for the project at `root` into `dir`. Returns `None` if there is no need for any.
/// `search_path` is the tests' `PATH`.
///
/// # Errors
/// A stub cannot be written.
pub fn install(
    native: &Native,
    root: &Path,
    search_path: &OsStr,
    dir: &Path,
) -> io::Result<Option<UnsentReports>> {
    let library_path = Vec::from_iter(native.libraries.iter().map(|dir| root.join(dir)));
    let resolver = LazyCell::new(|| Resolver::new(&library_path, Vec::new()));
    let machine = LazyCell::new(Machine::detect);
    let reports = UnsentReports(ReadRoot::new(dir));
    let mut has_stubs = false;
    let find = |name: &OsStr| {
        let mut candidates =
            std::env::split_paths(search_path).map(|dir| root.join(dir).join(name));
        candidates.find(|path| path.is_file())
    };
    for (place, portability) in &native.path.programs {
        let program = root.join(place);
        let defect = match portability {
            Portability::Portable => match interpreter(&program) {
                Some(name) if find(name.as_ref()).is_none() => {
                    Some(format!("the peer lacks {name}"))
                }
                _ => load_error(&program, &resolver, &machine),
            },
            Portability::HasAbsolutePath => Some("it contains the project's absolute path".into()),
            Portability::LacksLibraries => Some("its libraries were not sent".into()),
        };
        let is_found_first = program.file_name().and_then(find).as_ref() == Some(&program);
        let script = match defect {
            None if is_found_first => continue,
            // A setup may still create the program.
            None => format!(
                "[ -x {0} ] && exec {0} \"$@\"\n{1}",
                quoted(&program),
                report(
                    &reports,
                    &format!(
                        "{place}, which was not sent; add its top-level directory to `inputs`, and don't exclude it"
                    )
                )
            ),
            Some(defect) => report(
                &reports,
                &format!("{place}, which does not work on other machines: {defect}"),
            ),
        };
        write_stub(dir, &program, &script)?;
        has_stubs = true;
    }
    Ok(has_stubs.then_some(reports))
}

/// Returns why a native program cannot start on this machine, although it is there.
fn load_error(program: &Path, resolver: &Resolver, machine: &Machine) -> Option<String> {
    machine.load_error(&resolver.requirements(&[program.into()]).ok()?)
}

/// Returns the program in a script's `#!` line: a path, or the name that `env` looks up.
fn interpreter(script: &Path) -> Option<String> {
    let mut start = Vec::new();
    File::open(script)
        .ok()?
        .take(MAX_SHEBANG)
        .read_to_end(&mut start)
        .ok()?;
    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    let mut words = line.lines().next()?.split_whitespace();
    let is_part_of_env =
        |word: &str| word.ends_with("/env") || word.starts_with('-') || word.contains('=');
    words.find(|word| !is_part_of_env(word)).map(str::to_owned)
}

/// Returns the commands with which a stub reports that it was started instead of `what`.
fn report(reports: &UnsentReports, what: &str) -> String {
    let reason = quoted(format!("a test starts {what}").as_ref());
    format!(
        "echo {reason} >>{}\"${VARIABLE}\"\nexit 127",
        quoted(&reports.file(""))
    )
}

fn quoted(word: &Path) -> String {
    String::from_utf8_lossy(&shell_words::words([word])).into_owned()
}

fn write_stub(dir: &Path, program: &Path, script: &str) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    let dir = WriteRoot::open(dir)?;
    let mut draft = dir.draft(program.file_name().unwrap_or_default().as_ref(), 0o755)?;
    writeln!(draft.file, "#!/bin/sh\n{script}")?;
    draft.replace()
}
