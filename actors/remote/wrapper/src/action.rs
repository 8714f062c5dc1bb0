//! From the plan to the output files.

use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use crate::plan::{MADE, Plan, ROOT, TEST_DIR, TMP};
use crate::process::{self, INSIDE};
use crate::report::{Ending, OUTPUTS, Report};

/// Runs the wrapper, in the input root of an action. Fails only if it cannot write a report; standard error says why.
pub fn main() -> ExitCode {
    let words: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let result = match words.split_first() {
        Some((first, rest)) if first == INSIDE => Err(process::become_command(rest)),
        _ => in_temporary_directory(&words),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

fn in_temporary_directory(words: &[String]) -> io::Result<()> {
    let root = std::env::current_dir()?;
    // Actions in containers may share /tmp and have the same process id.
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .subsec_nanos();
    let name = format!("flo-{:x}-{now:x}", std::process::id());
    let make = |dir: PathBuf| DirBuilder::new().mode(0o700).create(&dir).map(|()| dir);
    let tmp = make(std::env::temp_dir().join(&name))
        .or_else(|_| make(root.join(&name)))?
        .canonicalize()?;
    let result = run(words, &root, &tmp);
    let _ = fs::remove_dir_all(&tmp);
    result
}

fn run(words: &[String], root: &Path, tmp: &Path) -> io::Result<()> {
    let [root_text, tmp_text] = [root, tmp].map(|path| path.to_string_lossy().into_owned());
    // In a sandbox the input root may be `/`, and a path that begins with `//` would show in the output of tests.
    let prefix = root_text.trim_end_matches('/');
    let words = words
        .iter()
        .map(|word| word.replace(ROOT, prefix).replace(TMP, &tmp_text));
    let plan = Plan::read(words)
        .ok_or_else(|| io::Error::other("this program is started by `runner --remote`"))?;
    let made = tmp.join(MADE);
    fs::create_dir(tmp.join(TEST_DIR)).and_then(|()| fs::create_dir(&made))?;
    for file in fs::read_dir(MADE).into_iter().flatten() {
        let file = file?;
        fs::write(
            made.join(file.file_name()),
            replaced(&fs::read(file.path())?, ROOT, prefix),
        )?;
    }
    for path in plan.links.iter().map(Path::new) {
        let link = made.join(path.file_name().unwrap_or_default());
        let _ = fs::remove_file(&link);
        symlink(path, &link)?;
    }
    for (number, step) in plan.steps.iter().enumerate() {
        let ended = process::run(step, Path::new(&plan.directory), tmp)?;
        if number + 1 < plan.steps.len() && ended.ending == Ending::Code(0) && !ended.timed_out {
            continue;
        }
        let [report_file, stderr_file, stdout_file] = OUTPUTS;
        for (file, stream) in [stdout_file, stderr_file].into_iter().zip(&ended.streams) {
            if stream.total > 0 {
                fs::write(file, stream.bytes())?;
            }
        }
        let report = Report {
            step: number,
            ending: ended.ending,
            timed_out: ended.timed_out,
            duration: ended.duration,
            written: ended.streams.map(|stream| stream.total),
            root: root_text,
            tmp: tmp_text,
            left_behind: ended.left_behind,
        };
        return fs::write(report_file, report.to_string());
    }
    Err(io::Error::other("there is no command"))
}

/// Replaces a text in bytes that need not be UTF-8.
fn replaced(bytes: &[u8], from: &str, to: &str) -> Vec<u8> {
    let pieces = bytes
        .utf8_chunks()
        .map(|it| [it.valid().replace(from, to).as_bytes(), it.invalid()].concat());
    pieces.collect::<Vec<_>>().concat()
}
