//! Ensures that a name which resolves into the project on the client never resolves to one of this
//! machine's programs, and that no test gets its verdict from a program that cannot start here.
//!
//! Wherever the order of `PATH` does not ensure that already, a *stub* of that name goes first in
//! `PATH`. This shell script starts the project's program, or reports that it cannot. A program that this
//! machine cannot load is replaced with a stub, since tests may also start it by its path.
//!
//! A stub reports by leaving a file. An exit code would not do, because a negative test or a known
//! failure would accept it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::{NativeEngine, PRIVATE_LIBRARIES, Portability, STUB_REPORTER};
use flotilla_messages::shell_words;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_os::files::has_execute_bit;
use flotilla_os::process::marker::VARIABLE;
use flotilla_os::{PathExt, ReadRoot, WriteRoot};
use flotilla_pool::pool::UnsentProgramDetector;
use flotilla_store::engine::{MachineCapabilities, requirements};

/// The number of bytes of a `#!` line that Linux reads.
const MAX_SHEBANG: u64 = 256;

/// The stubs of one job.
pub struct ProgramStubs {
    root: PathBuf,
    /// The directory that goes first in `PATH`. It also holds the reports.
    dir: ReadRoot,
    /// The tests' `PATH`.
    search_path: Vec<PathBuf>,
    /// The project's entries at the end of `PATH`.
    late_dirs: Vec<PathBuf>,
    /// The programs for which the client has determined whether their names resolve to them.
    known: BTreeSet<PathBuf>,
}

impl ProgramStubs {
    /// Whether a job with these programs may need any stubs.
    pub fn are_needed(native: &NativeEngine) -> bool {
        native.has_stubs
            || !native.helpers.is_empty()
            || !native.path.programs.is_empty()
            || !native.path.after.is_empty()
    }

    /// Writes the stubs for the project at `root`. `search_path` is the tests' `PATH`, and the caller
    /// must put `dir` before it.
    ///
    /// # Errors
    /// A stub cannot be written.
    pub fn install(
        native: &NativeEngine,
        root: &Path,
        search_path: &OsStr,
        dir: &Path,
    ) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let late_dirs = join_all(root, &native.path.after);
        let mut known = programs_in(&late_dirs);
        known.extend(join_all(root, native.path.programs.keys()));
        let stubs = Self {
            root: root.into(),
            dir: ReadRoot::new(dir),
            search_path: join_all(root, std::env::split_paths(search_path)),
            late_dirs,
            known,
        };
        let file = quoted(&stubs.report_file(""));
        let report = format!("echo \"a test starts $1\" >>{file}\"${VARIABLE}\"\nexit 127");
        stubs.put_in_path(STUB_REPORTER.as_ref(), &report)?;
        let machine = MachineCapabilities::detect();
        stubs.cover_path_programs(native, &machine)?;
        stubs.cover_helpers(native, &machine)?;
        Ok(stubs)
    }

    /// Forgets that a process with this marker has started a stub, and returns whether one has.
    pub(crate) fn take_report(&self, marker: &str) -> bool {
        std::fs::remove_file(self.report_file(marker)).is_ok()
    }

    /// Writes the stubs for the names that resolve into the project on the client.
    fn cover_path_programs(
        &self,
        native: &NativeEngine,
        machine: &MachineCapabilities,
    ) -> io::Result<()> {
        for (place, portability) in &native.path.programs {
            let program = self.root.join(place);
            let defect = match portability {
                Portability::Portable => self.start_error(&program, native, machine),
                Portability::HasAbsolutePath => {
                    Some("it contains the project's absolute path".into())
                }
                Portability::LacksLibraries => Some("its libraries were not sent".into()),
            };
            if let Some(defect) = defect {
                let what = format!("{place}, which does not work on other machines: {defect}");
                self.put_in_path(&program, &self.report_commands(&what))?;
            } else if !self.is_found_first(&program) {
                // A setup may still create the program.
                let start = format!("[ -x {0} ] && exec {0} \"$@\"\n", quoted(&program));
                let what = format!(
                    "{place}, which was not sent; add its top-level directory to `inputs` and don't exclude it, \
                     or remove it from PATH if it links out of the project"
                );
                self.put_in_path(&program, &(start + &self.report_commands(&what)))?;
            }
        }
        Ok(())
    }

    /// Replaces the helpers that this machine cannot load. The next job's workspace has them again.
    fn cover_helpers(
        &self,
        native: &NativeEngine,
        machine: &MachineCapabilities,
    ) -> io::Result<()> {
        for place in &native.helpers {
            if let Some(defect) = self.start_error(&self.root.join(place), native, machine) {
                let report = self.report_commands(&format!("{place}, but {defect}"));
                write_script(&self.root, place.as_ref(), &report)?;
            }
        }
        Ok(())
    }

    /// Returns why a program cannot start on this machine, although it is there.
    fn start_error(
        &self,
        program: &Path,
        native: &NativeEngine,
        machine: &MachineCapabilities,
    ) -> Option<String> {
        if let Some(name) = interpreter(program)
            && self.find(name.as_ref()).is_none()
        {
            return Some(format!("the peer lacks {name}"));
        }
        let mut library_path = vec![program.with_file_name(PRIVATE_LIBRARIES)];
        library_path.extend(join_all(&self.root, &native.libraries));
        machine.load_error(&requirements(&[program.into()], &library_path).ok()?)
    }

    fn find(&self, name: &OsStr) -> Option<PathBuf> {
        let mut candidates = self.search_path.iter().map(|dir| dir.join(name));
        candidates.find(|path| path.is_file())
    }

    fn is_found_first(&self, program: &Path) -> bool {
        let name = program.file_name().unwrap_or_default();
        self.find(name).as_deref() == Some(program)
    }

    fn put_in_path(&self, program: &Path, script: &str) -> io::Result<()> {
        let name = program.file_name().unwrap_or_default();
        write_script(&self.dir, name.as_ref(), script)
    }

    /// Returns the commands with which a stub reports that it was started instead of `what`.
    fn report_commands(&self, what: &str) -> String {
        let reporter = quoted(&self.dir.join(STUB_REPORTER));
        format!("exec {reporter} {}", quoted(what.as_ref()))
    }

    fn report_file(&self, marker: &str) -> PathBuf {
        self.dir.join(format!(".started-{marker}"))
    }
}

impl UnsentProgramDetector for ProgramStubs {
    fn reason(&self, marker: &str) -> Option<String> {
        // A process that has lost its marker could belong to any test, so it counts for all that finish
        // later.
        let own = self.dir.read(self.report_file(marker));
        let report = own.or_else(|_| self.dir.read(self.report_file(""))).ok()?;
        Some(untrusted_text(
            report.split(|byte| *byte == b'\n').next()?,
            LONG,
        ))
    }

    fn setup_reason(&self) -> Option<String> {
        for program in programs_in(&self.late_dirs).difference(&self.known) {
            let name = program.file_name().unwrap_or_default();
            // It is too late for a stub, since the setup may have started the wrong program itself.
            if let Some(found) = self.find(name)
                && !found.starts_with(&self.root)
                && found.real_path().ok() != program.real_path().ok()
            {
                return Some(format!(
                    "a setup creates {}, but the peer has its own earlier in PATH; if tests need yours, \
                     move its directory to the start of PATH",
                    name.display()
                ));
            }
        }
        None
    }
}

fn write_script(dir: &Path, place: &Path, script: &str) -> io::Result<()> {
    let dir = WriteRoot::open(dir)?;
    let mut draft = dir.draft(place, 0o755)?;
    writeln!(draft.file, "#!/bin/sh\n{script}")?;
    draft.replace()
}

fn join_all(root: &Path, paths: impl IntoIterator<Item: AsRef<Path>>) -> Vec<PathBuf> {
    paths.into_iter().map(|path| root.join(path)).collect()
}

fn programs_in(dirs: &[PathBuf]) -> BTreeSet<PathBuf> {
    let entries = dirs.iter().flat_map(std::fs::read_dir).flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| has_execute_bit(path))
        .collect()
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

fn quoted(word: &Path) -> String {
    String::from_utf8_lossy_owned(shell_words::words([word]))
}
