//! Portable path conversions.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::System;

/// Extensions to [`Path`] for code that also runs on Windows.
pub trait PathExt {
    /// Returns the absolute path without links. Unlike [`Path::canonicalize`], this gives `C:\dir`
    /// on Windows and not `\\?\C:\dir`, which few engines understand.
    ///
    /// # Errors
    /// The path does not exist or cannot be resolved.
    fn real_path(&self) -> io::Result<PathBuf>;

    /// Returns the path with `/` between its components, as in the names of tests; `None` if it is
    /// not Unicode.
    fn to_slashed(&self) -> Option<Cow<'_, str>>;
}

impl PathExt for Path {
    fn real_path(&self) -> io::Result<PathBuf> {
        dunce::canonicalize(self)
    }

    fn to_slashed(&self) -> Option<Cow<'_, str>> {
        self.to_str().map(|text| System::HOST.with_slashes(text))
    }
}
