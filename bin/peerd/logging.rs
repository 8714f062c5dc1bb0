//! The daemon's logger. Writes to the log file and, in the foreground, also to stderr.
//!
//! A line looks like `2026-11-22T21:03:35.123Z warn  link: ...`. Control characters are escaped,
//! because much of the text comes from other machines. Write failures are not fatal: lost lines are
//! counted, and the count is logged with the next successful write. A full file is rotated to
//! `FILE.1`.

use std::fmt::Write as _;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_messages::untrusted_text;
use flotilla_os::files::is_same_file;
use log::{LevelFilter, Record};

use crate::peerd::config;

/// The prefix of the crates whose modules make up the daemon.
const CRATE_PREFIX: &str = "flotilla_";
/// Modules that log under their own component name, with parents listed before their children. Any
/// other module logs under the name of its crate.
const COMPONENTS: &[&str] = &[
    "daemon::local",
    "daemon::registry",
    "daemon::status",
    "daemon::work",
    "execution::pool",
    "net::discovery",
    "net::link",
    "net::trust",
    "net::trust::identity",
    "os::process",
    "os::process::orphans",
    "os::process::reaper",
    "sandbox::confine",
    "store::blobs",
    "store::engine",
    "store::inputs",
    "store::workspace",
];
/// The module of this program.
const PEERD: &str = "flotilla::peerd";
/// The log file's mode: other users may not read fingerprints and addresses.
const MODE: u32 = 0o640;

/// Why logging cannot start.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file cannot be written.
    #[error("cannot write the log {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A logger is already installed.
    #[error("cannot start logging: {0}")]
    AlreadyStarted(#[from] log::SetLoggerError),
}

/// Which log lines also go to stderr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StderrFilter {
    /// The same lines as the file, or those at the level in FLOTILLA_LOG.
    All,
    /// Warnings and errors, for `peerd start`, until [`Logs::detach`].
    Warnings,
}

/// A handle to the installed logger.
#[derive(Debug)]
pub struct Logs {
    file: Arc<LogFile>,
    stderr_enabled: Arc<AtomicBool>,
}

impl Logs {
    /// Opens the file, creating its directory if necessary, and installs the logger.
    ///
    /// # Errors
    /// [`LogError`].
    pub fn start(
        path: PathBuf,
        settings: &config::Log,
        stderr_filter: StderrFilter,
    ) -> Result<Self, LogError> {
        let file = Arc::new(LogFile::open(path, u64::from(settings.limit.get()) << 20)?);
        let on = Arc::new(AtomicBool::new(true));
        let fixed_level = match stderr_filter {
            StderrFilter::All => level_from_environment(),
            StderrFilter::Warnings => Some(LevelFilter::Warn),
        };
        let to_terminal = match fixed_level {
            Some(level) => fern::Dispatch::new().level(level),
            None => dispatch(settings),
        };
        let to_file = dispatch(settings).chain({
            let file = Arc::clone(&file);
            fern::Output::call(move |record| file.write(&record.args().to_string()))
        });
        let to_terminal = to_terminal.chain({
            let on = Arc::clone(&on);
            fern::Output::call(move |record| {
                if on.load(Ordering::Relaxed) {
                    // Best-effort: the line is also in the file.
                    let _ = io::stderr().write_all(record.args().to_string().as_bytes());
                }
            })
        });
        serialized(fern::Dispatch::new().chain(to_file).chain(to_terminal))
            .format(|out, _, record| out.finish(format_args!("{}", line(record))))
            .apply()?;
        std::panic::set_hook(Box::new(|panic| log::error!("panic: {panic}")));
        Ok(Self {
            file,
            stderr_enabled: on,
        })
    }

    /// Reopens the file by path after it has been renamed. Keeps the old file if that fails.
    pub fn reopen(&self) {
        match self.file.reopen() {
            Ok(()) => log::info!("log reopened"),
            Err(error) => log::error!("{error}; still logging to the old file"),
        }
    }

    /// Stops writing to standard error.
    pub fn detach(&self) {
        self.stderr_enabled.store(false, Ordering::Relaxed);
    }
}

/// An append-only log file with rotation.
#[derive(Debug)]
struct LogFile {
    path: PathBuf,
    /// The maximum file size, in bytes.
    limit: u64,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    file: File,
    /// The number of lines lost since the last successful write.
    lost: u64,
    /// Whether the last line was only partially written.
    torn: bool,
}

impl LogFile {
    fn open(path: PathBuf, limit: u64) -> Result<Self, LogError> {
        let file = open_for_append(&path)?;
        Ok(Self {
            path,
            limit,
            state: Mutex::new(State {
                file,
                lost: 0,
                torn: false,
            }),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        flotilla_os::lock(&self.state)
    }

    fn reopen(&self) -> Result<(), LogError> {
        let file = open_for_append(&self.path)?;
        let mut state = self.state();
        state.file = file;
        state.torn = false;
        Ok(())
    }

    fn write(&self, line: &str) {
        let mut state = self.state();
        if let Err(error) = self.rotate_if_full(&mut state, line.len() as u64) {
            // Losing old lines is better than losing new ones or filling the disk.
            if state.file.set_len(0).is_ok() {
                state.write(&format!(
                    "{} error peerd: cannot rotate the log, so it was emptied: {error}\n",
                    now()
                ));
            }
        }
        state.write(line);
    }

    /// Starts a new file if the current one has no room for `more` bytes.
    fn rotate_if_full(&self, state: &mut State, more: u64) -> io::Result<()> {
        // Query the size instead of tracking it, since another process may truncate the file.
        let is_full = |open: &Metadata| open.is_file() && open.len() + more > self.limit;
        let Some(open) = state.file.metadata().ok().filter(is_full) else {
            return Ok(());
        };
        match std::fs::symlink_metadata(&self.path) {
            // A symlink such as /dev/stdout: its target is not ours to rotate.
            Ok(named) if named.is_symlink() => return Ok(()),
            Ok(named) if is_same_file(&named, &open) => {
                let mut old = self.path.clone().into_os_string();
                old.push(".1");
                std::fs::rename(&self.path, old)?;
            }
            // The file has already been renamed.
            _ => {}
        }
        // If this fails, the next line tries again.
        if let Ok(file) = open_for_append(&self.path) {
            state.file = file;
            state.torn = false;
        }
        Ok(())
    }
}

impl State {
    fn write(&mut self, line: &str) {
        let mut text = String::new();
        if self.torn {
            text.push('\n');
        }
        if self.lost > 0 {
            let _ = writeln!(
                text,
                "{} error peerd: {} lines before this one were lost",
                now(),
                self.lost
            );
        }
        text.push_str(line);
        let mut rest = text.as_bytes();
        while !rest.is_empty() {
            match self.file.write(rest) {
                Ok(0) => break,
                Ok(written) => rest = &rest[written..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // For example a full disk. There is no other place to report it.
                Err(_) => break,
            }
        }
        if rest.is_empty() {
            self.lost = 0;
            self.torn = false;
        } else {
            self.torn |= rest.len() < text.len();
            self.lost += 1;
        }
    }
}

fn open_for_append(path: &Path) -> Result<File, LogError> {
    let opened = path
        .parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| {
            OpenOptions::new()
                .append(true)
                .create(true)
                .mode(MODE)
                .open(path)
        });
    opened.map_err(|source| LogError::File {
        path: path.to_owned(),
        source,
    })
}

/// Reads the level from FLOTILLA_LOG, as `runner` does. Warns if it is invalid.
fn level_from_environment() -> Option<LevelFilter> {
    let level = std::env::var("FLOTILLA_LOG").ok()?.parse();
    if level.is_err() {
        notice!(
            "peerd: warning: FLOTILLA_LOG is ignored; expected off, error, warn, info, debug or trace"
        );
    }
    level.ok()
}

/// Serializes access to `outputs`, so that they all see lines from different threads in the same
/// order.
fn serialized(outputs: fern::Dispatch) -> fern::Dispatch {
    let (level, outputs) = outputs.into_log();
    let outputs = Mutex::new(outputs);
    fern::Dispatch::new()
        .level(level)
        .chain(fern::Output::call(move |record| {
            flotilla_os::lock(&outputs).log(record);
        }))
}

/// A dispatch that filters by the configured levels.
fn dispatch(settings: &config::Log) -> fern::Dispatch {
    let default = settings.level.filter();
    let mut all = fern::Dispatch::new().level(default);
    // Silence actix_http, or any local user could fill the log by sending malformed requests to the
    // web server.
    all = all.level_for("actix_http", LevelFilter::Off);
    all = all.level_for("actix_server", default.min(LevelFilter::Warn));
    // A crate's level does not apply to the separately named components inside it.
    for path in COMPONENTS {
        if !settings.levels.contains_key(last(path)) {
            all = all.level_for(format!("{CRATE_PREFIX}{path}"), default);
        }
    }
    for (name, level) in &settings.levels {
        let level = level.filter();
        let module = match COMPONENTS.iter().find(|path| last(path) == name.as_str()) {
            Some(path) => format!("{CRATE_PREFIX}{path}"),
            None if name == last(PEERD) => PEERD.to_owned(),
            None => format!("{CRATE_PREFIX}{name}"),
        };
        // The name may also be a third-party library, whose log targets have no prefix.
        all = all.level_for(name.clone(), level).level_for(module, level);
    }
    all
}

fn last(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or(path)
}

/// Returns the name of the daemon component or library that logs with this target.
fn component(target: &str) -> &str {
    let below = |path: &str, module: &str| {
        path.strip_prefix(module)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    if below(target, PEERD) {
        return last(PEERD);
    }
    let path = target.strip_prefix(CRATE_PREFIX).unwrap_or(target);
    match COMPONENTS.iter().rfind(|component| below(path, component)) {
        Some(component) => last(component),
        None => path.split("::").next().unwrap_or(path),
    }
}

/// The time in UTC, with milliseconds.
fn now() -> String {
    chrono::Utc::now()
        .format("%Y-%m-%dT%H:%M:%S%.3fZ")
        .to_string()
}

fn line(record: &Record<'_>) -> String {
    let level = record.level().as_str().to_ascii_lowercase();
    // Defence in depth: a file name in an error message may have come from a peer.
    let text = untrusted_text(record.args().to_string(), usize::MAX);
    format!(
        "{} {level:5} {}: {text}\n",
        now(),
        component(record.target())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line_of(target: &str, text: &str) -> String {
        line(
            &Record::builder()
                .level(log::Level::Warn)
                .target(target)
                .args(format_args!("{text}"))
                .build(),
        )
    }

    #[test]
    fn a_line_has_time_level_and_part_and_is_one_line() {
        let line = line_of("flotilla_net::link::gate", "a\nb\u{1b}[31mc é");
        let (time, rest) = line.split_once(' ').unwrap();
        assert!(
            time.ends_with('Z') && time.len() == "2026-11-22T21:03:35.123Z".len(),
            "{time}"
        );
        assert_eq!(rest, "warn  link: a\\nb\\x1b[31mc é\n");
        assert!(line_of("rustls::server", "x").contains(" rustls: x"));
        for (target, component) in [
            ("flotilla::peerd::serve", "peerd"),
            ("flotilla_daemon::start", "daemon"),
            ("flotilla_daemon::work::session", "work"),
            ("flotilla_net::trust::store", "trust"),
            ("flotilla_net::trust::identity", "identity"),
        ] {
            assert!(
                line_of(target, "x").contains(&format!(" {component}: x")),
                "{target}"
            );
        }
    }

    #[test]
    fn lines_of_two_threads_do_not_swap_places_between_outputs() {
        let seen = [(); 2].map(|()| Arc::new(Mutex::new(Vec::new())));
        let outputs = seen
            .clone()
            .into_iter()
            .fold(fern::Dispatch::new(), |outputs, seen| {
                outputs.chain(fern::Output::call(move |record| {
                    seen.lock().unwrap().push(record.args().to_string());
                    std::thread::yield_now();
                }))
            });
        let (_, logger) = serialized(outputs).into_log();
        std::thread::scope(|scope| {
            for thread in 0..4 {
                let logger = &logger;
                scope.spawn(move || {
                    (0..200).for_each(|n| {
                        logger.log(&Record::builder().args(format_args!("{thread} {n}")).build());
                    });
                });
            }
        });
        let [file, terminal] = seen.map(|seen| seen.lock().unwrap().clone());
        assert_eq!(file.len(), 800);
        assert_eq!(file, terminal);
    }

    #[test]
    fn lines_lost_to_a_full_disk_are_counted_in_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let mut state = State {
            file: full,
            lost: 0,
            torn: false,
        };
        state.write("one\n");
        state.write("two\n");
        state.file = open_for_append(&path).unwrap();
        state.write("three\n");
        state.write("four\n");
        let text = std::fs::read_to_string(&path).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert!(
            lines[0].ends_with("error peerd: 2 lines before this one were lost"),
            "{text}"
        );
        assert_eq!(lines[1..], ["three", "four"]);
    }

    #[test]
    fn a_renamed_file_is_left_when_it_is_reopened() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log/peerd.log");
        let old = dir.path().join("log/peerd.log.1");
        let file = LogFile::open(path.clone(), 1000).unwrap();
        file.write("one\n");
        std::fs::rename(&path, &old).unwrap();
        file.write("two\n");
        file.reopen().unwrap();
        file.write("three\n");
        assert_eq!(std::fs::read_to_string(old).unwrap(), "one\ntwo\n");
        assert_eq!(std::fs::read_to_string(path).unwrap(), "three\n");
    }

    #[test]
    fn a_full_log_replaces_the_previous_one_or_else_is_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let old = dir.path().join("log.1");
        let read = |path| std::fs::read_to_string(path).unwrap();
        let file = LogFile::open(path.clone(), 4).unwrap();
        (1..=6).for_each(|number| file.write(&format!("{number}\n")));
        assert_eq!([read(&old), read(&path)], ["3\n4\n", "5\n6\n"]);
        std::fs::remove_file(&old).unwrap();
        std::fs::create_dir(&old).unwrap();
        file.write("7\n");
        let text = read(&path);
        assert!(
            text.lines().next().unwrap().contains("emptied") && text.ends_with("\n7\n"),
            "{text}"
        );
    }

    proptest::proptest! {
        #[test]
        fn any_message_is_one_line(text in "(?s).*") {
            let line = line_of("flotilla_net::link", &text);
            proptest::prop_assert_eq!(line.lines().count(), 1);
            proptest::prop_assert!(!line.trim_end_matches('\n').contains(char::is_control));
        }
    }
}
