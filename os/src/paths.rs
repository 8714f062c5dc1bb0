//! Paths in the forms that all systems share.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::System;

/// What [`Path`] lacks for code that also runs on Windows.
pub trait PathExt {
    /// Returns the absolute path without links. Unlike [`Path::canonicalize`], this gives `C:\dir` on
    /// Windows and not `\\?\C:\dir`, which few engines understand.
    ///
    /// # Errors
    /// Nothing has this path, or it cannot be followed.
    fn real_path(&self) -> io::Result<PathBuf>;

    /// Returns the path with `/` between its components, as in the names of tests; `None` if it is not
    /// Unicode.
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
