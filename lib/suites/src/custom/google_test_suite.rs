//! Suites that consist of a single GoogleTest binary and need no `suite.toml` (`--gtest`).

use std::collections::BTreeSet;
use std::path::Path;

use flotilla_os::ReadRoot;
use flotilla_os::files::has_execute_bit;

use super::config::CustomSuiteConfig;
use crate::build::GoogleTestSuite;
use crate::common::error::OpenError;

/// Option names that appear in GoogleTest's help text, and therefore in every program that contains it.
const OPTIONS: [&str; 2] = ["gtest_list_tests", "gtest_filter"];
/// Functions of which a program needs at least one from a shared GoogleTest.
const FUNCTIONS: [&str; 2] = ["InitGoogleTest", "MakeAndRegisterTestInfo"];
/// The maximum size of a program that is searched for [`OPTIONS`], in MiB.
const MAX_MEBIBYTES: u64 = 16 << 10;

/// Returns whether a file is an executable that contains GoogleTest, or refers to it.
///
/// The file is scanned rather than run, because running an arbitrary program could do harm.
pub fn is_google_test(path: &Path) -> bool {
    if !path.is_file() || !has_execute_bit(path) {
        return false;
    }
    let mut found = BTreeSet::new();
    let mut window = Vec::new();
    let search = |piece: &[u8]| {
        // Keep the tail of the previous chunk, since a name may span two chunks.
        window.drain(..window.len().saturating_sub(FUNCTIONS[1].len()));
        window.extend_from_slice(piece);
        let names = OPTIONS.into_iter().chain(FUNCTIONS);
        found.extend(names.filter(|name| memchr::memmem::find(&window, name.as_bytes()).is_some()));
    };
    let files = ReadRoot::default().with_limit(MAX_MEBIBYTES);
    if let Err(error) = files.read_in_pieces(path, <[u8]>::len, search) {
        log::debug!("cannot read {}: {error}", path.display());
    }
    OPTIONS.iter().all(|name| found.contains(name))
        || FUNCTIONS.iter().any(|name| found.contains(name))
}

impl GoogleTestSuite {
    /// Returns the binary's directory.
    pub(super) fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    /// Generates an equivalent `suite.toml` for the binary's directory, and returns it both parsed
    /// and as text.
    ///
    /// # Errors
    /// The binary has not been built, or is not a GoogleTest binary.
    pub(super) fn config(&self, root: &Path) -> Result<(CustomSuiteConfig, String), OpenError> {
        let file = self.path.trim_prefix(root);
        if !self.path.exists() {
            return Err(OpenError::NoBinary(file.to_owned()));
        }
        if !is_google_test(&self.path) {
            return Err(OpenError::option(
                "TESTS or --gtest",
                file.display().to_string(),
                "it is not a GoogleTest binary: it neither contains nor links that library\n\
                 help: see 'runner help suites' for how to run other programs",
            ));
        }
        let name = self.name.replace('{', "{{").replace('}', "}}");
        let program = toml::Value::from(format!("{{dir}}/{name}"));
        let text = format!("kind = \"gtest\"\nprogram = {program}\n");
        Ok((CustomSuiteConfig::read(file, &text)?, text))
    }
}
