//! Helpers for printing and for creating files.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use flotilla_report::printable::for_stdout;

use super::error::CommandError;

/// Prints text that may contain untrusted names.
pub fn print(text: &str) -> io::Result<()> {
    io::stdout().lock().write_all(for_stdout(text).as_bytes())
}

/// Writes a file that must not exist yet.
pub fn create(path: &Path, text: &str) -> Result<(), CommandError> {
    let file = File::create_new(path).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CommandError::Exists(path.to_owned()),
        _ => CommandError::Create(path.to_owned(), error),
    })?;
    flotilla_os::files::write_checked(&file, text.as_bytes()).map_err(|error| {
        // A partial file would make the next attempt fail with "already exists".
        let _ = fs::remove_file(path);
        CommandError::Create(path.to_owned(), error)
    })
}
