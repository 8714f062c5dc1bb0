//! GoogleTest binaries that are suites without a `suite.toml` (`--gtest`).

use std::path::{Path, PathBuf};

use flotilla_messages::System;
use flotilla_os::ReadRoot;
use flotilla_os::files::has_execute_bit;

use super::config::Config;
use crate::kit::error::OpenError;

/// Options that GoogleTest's own help names, and so every program that is linked with it.
const OPTIONS: [&str; 2] = ["gtest_list_tests", "gtest_filter"];
/// The size of the largest program that is searched for them, in MiB.
const MAX_MEBIBYTES: u64 = 16 << 10;

/// Returns whether a file is a program that contains GoogleTest's option names. It is not run to find that out: any
/// other program may do harm when it is asked for its tests.
pub fn is_google_test(path: &Path) -> bool {
    if !path.is_file() || !has_execute_bit(path) {
        return false;
    }
    let mut found = [false; OPTIONS.len()];
    let mut window = Vec::new();
    let search = |piece: &[u8]| {
        // A name may begin in the last piece.
        window.drain(..window.len().saturating_sub(OPTIONS[0].len()));
        window.extend_from_slice(piece);
        for (found, option) in found.iter_mut().zip(OPTIONS) {
            *found |= memchr::memmem::find(&window, option.as_bytes()).is_some();
        }
    };
    let files = ReadRoot::default().with_limit(MAX_MEBIBYTES);
    if let Err(error) = files.read_in_pieces(path, <[u8]>::len, search) {
        log::debug!("cannot read {}: {error}", path.display());
    }
    found.iter().all(|found| *found)
}

/// A GoogleTest binary that is a suite.
#[derive(Debug, PartialEq)]
pub struct BinarySuite {
    /// The name of the suite: that of the file, without `.exe`.
    pub name: String,
    /// The binary's absolute path.
    pub path: PathBuf,
}

impl BinarySuite {
    /// Creates the suite of the binary at an absolute path. On Windows, `.exe` may be left out.
    pub fn new(path: &Path) -> Self {
        let path = System::HOST.program(path).into_owned();
        let name = System::HOST
            .portable_program(&path)
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Self { name, path }
    }

    /// Returns the binary's directory.
    pub fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    /// Returns the `suite.toml` that the binary would have in its directory, with its text.
    ///
    /// # Errors
    /// The binary is not built, or is no GoogleTest binary.
    pub fn config(&self, root: &Path) -> Result<(Config, String), OpenError> {
        let file = self.path.strip_prefix(root).unwrap_or(&self.path);
        if !self.path.exists() {
            return Err(OpenError::NoBinary(file.to_owned()));
        }
        if !is_google_test(&self.path) {
            return Err(OpenError::option(
                "TESTS or --gtest",
                file.display().to_string(),
                "it is no GoogleTest binary, as it lacks that library's option names; \
                 'runner help suites' says how to describe other programs",
            ));
        }
        let name = self.name.replace('{', "{{").replace('}', "}}");
        let program = toml::Value::from(format!("{{dir}}/{name}"));
        let text = format!("kind = \"gtest\"\nprogram = {program}\n");
        Ok((Config::read(file, &text)?, text))
    }
}
