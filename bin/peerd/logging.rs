//! The daemon's logger. Writes to the log file and, in the foreground, also to stderr.
//!
//! A line looks like `2026-11-22T21:03:35.123Z warn  flotilla_net::link: ...`. Control characters
//! are escaped, because much of the text comes from other machines. Write failures are not fatal. A
//! full file is rotated to `FILE.1`.

use std::fs::DirBuilder;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use flotilla_messages::untrusted_text;
use flotilla_os::lock;
use log::{Level, LevelFilter, Record};
use rolling_file::{BasicRollingFileAppender, RollingConditionBasic};

use crate::peerd::config;

/// The mode of a new log directory: other users may not read fingerprints and addresses.
const DIRECTORY_MODE: u32 = 0o750;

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
    /// Warnings and errors, as plain messages for `peerd start`, until [`LoggerHandle::detach`].
    Warnings,
}

/// A handle to the installed logger.
#[derive(Debug)]
pub struct LoggerHandle {
    path: PathBuf,
    /// The size in bytes at which the file is rotated.
    limit: u64,
    file: Arc<Mutex<BasicRollingFileAppender>>,
    stderr_enabled: Arc<AtomicBool>,
}

impl LoggerHandle {
    /// Opens the file, creating its directory if necessary, and installs the logger.
    ///
    /// # Errors
    /// [`LogError`].
    pub fn start(
        path: PathBuf,
        settings: &config::Log,
        stderr_filter: StderrFilter,
    ) -> Result<Self, LogError> {
        let limit = u64::from(settings.limit.get()) << 20;
        let file = Arc::new(Mutex::new(open(&path, limit)?));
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
            fern::Output::call(move |record| {
                // Ignore errors such as a full disk, since there is no other place to report them.
                let _ = lock(&file).write_all(record.args().to_string().as_bytes());
            })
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
        let mut lines = fern::Dispatch::new().chain(to_file);
        let mut messages = fern::Dispatch::new();
        match stderr_filter {
            StderrFilter::All => lines = lines.chain(to_terminal),
            StderrFilter::Warnings => messages = messages.chain(to_terminal),
        }
        fern::Dispatch::new()
            .chain(formatted(serialized(lines), line))
            .chain(formatted(messages, message))
            .apply()?;
        std::panic::set_hook(Box::new(|panic| log::error!("panic: {panic}")));
        Ok(Self {
            path,
            limit,
            file,
            stderr_enabled: on,
        })
    }

    /// Reopens the file by path after it has been renamed. Keeps the old file if that fails.
    pub fn reopen(&self) {
        match open(&self.path, self.limit) {
            Ok(file) => {
                *lock(&self.file) = file;
                log::info!("log reopened");
            }
            Err(error) => log::error!("{error}; still logging to the old file"),
        }
    }

    /// Stops writing to standard error.
    pub fn detach(&self) {
        self.stderr_enabled.store(false, Ordering::Relaxed);
    }
}

/// Opens the log file for appending.
fn open(path: &Path, limit: u64) -> Result<BasicRollingFileAppender, LogError> {
    let failed = |source| LogError::File {
        path: path.to_owned(),
        source,
    };
    if let Some(dir) = path.parent() {
        DirBuilder::new()
            .recursive(true)
            .mode(DIRECTORY_MODE)
            .create(dir)
            .map_err(failed)?;
    }
    // A device, or a symlink such as /dev/stdout, is not ours to rename.
    let is_special = path.symlink_metadata().is_ok_and(|found| !found.is_file());
    let condition =
        RollingConditionBasic::new().max_size(if is_special { u64::MAX } else { limit });
    // Keep one old file, and write each line immediately.
    BasicRollingFileAppender::new_with_buffer_capacity(path, condition, 1, 0).map_err(failed)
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
            lock(&outputs).log(record);
        }))
}

fn formatted(outputs: fern::Dispatch, format: fn(&Record<'_>) -> String) -> fern::Dispatch {
    outputs.format(move |out, _, record| out.finish(format_args!("{}", format(record))))
}

/// A dispatch that filters by the configured levels.
fn dispatch(settings: &config::Log) -> fern::Dispatch {
    let mut all = fern::Dispatch::new().level(settings.level.filter());
    for (module, level) in &settings.levels {
        all = all.level_for(module.clone(), level.filter());
    }
    all
}

/// The time in UTC, with milliseconds.
fn now() -> String {
    chrono::Utc::now()
        .format("%Y-%m-%dT%H:%M:%S%.3fZ")
        .to_string()
}

fn line(record: &Record<'_>) -> String {
    let level = record.level().as_str().to_ascii_lowercase();
    // Defense in depth: a file name in an error message may have come from a peer.
    let text = untrusted_text(record.args().to_string(), usize::MAX);
    format!("{} {level:5} {}: {text}\n", now(), record.target())
}

/// Formats a warning or an error for someone at a terminal. Unlike a [`line()`], it keeps its line breaks.
fn message(record: &Record<'_>) -> String {
    let level = match record.level() {
        Level::Error => "error",
        _ => "warning",
    };
    let text = record.args().to_string();
    let lines = Vec::from_iter(text.lines().map(|line| untrusted_text(line, usize::MAX)));
    format!("peerd: {level}: {}\n", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line_of(target: &str, text: &str) -> String {
        line(
            &Record::builder()
                .level(Level::Warn)
                .target(target)
                .args(format_args!("{text}"))
                .build(),
        )
    }

    #[test]
    fn a_line_has_time_level_and_module_and_is_one_line() {
        let line = line_of("flotilla_net::link::gate", "a\nb\u{1b}[31mc é");
        let (time, rest) = line.split_once(' ').unwrap();
        assert!(
            time.ends_with('Z') && time.len() == "2026-11-22T21:03:35.123Z".len(),
            "{time}"
        );
        assert_eq!(rest, "warn  flotilla_net::link::gate: a\\nb\\x1b[31mc é\n");
    }

    /// Regression: `peerd start` printed its advice as one log line, with `\n` before each `help:`.
    #[test]
    fn a_message_keeps_its_lines_but_no_other_control_character() {
        let args = format_args!("no slots\nhelp: \u{1b}");
        let record = Record::builder().level(Level::Warn).args(args).build();
        assert_eq!(message(&record), "peerd: warning: no slots\nhelp: \\x1b\n");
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
    fn a_full_log_replaces_the_previous_one_unless_it_is_a_symlink() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("target", dir.path().join("link")).unwrap();
        for name in ["log", "link"] {
            let mut file = open(&dir.path().join(name), 2).unwrap();
            for byte in b"123456" {
                file.write_all(&[*byte]).unwrap();
            }
        }
        let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(["log.1", "log", "target"].map(read), ["34", "56", "123456"]);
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
