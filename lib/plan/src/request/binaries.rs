//! The GoogleTest binaries of a request, by where they were named.

use std::path::PathBuf;

use flotilla_suites::GoogleTestSuite;

use super::RunRequest;

impl RunRequest {
    /// Returns the suites that are GoogleTest binaries. One on the command line hides a configured
    /// one of the same name, so that another build of it can be tested.
    pub fn binaries(&self) -> Vec<GoogleTestSuite> {
        let typed = self.typed_binaries();
        let mut all = self.suites_of(self.configured_binary_paths());
        all.retain(|binary| typed.iter().all(|other| other.name != binary.name));
        all.extend(typed);
        all
    }

    /// Returns the binaries on the command line, whether in TESTS or after `--gtest`.
    pub fn typed_binaries(&self) -> Vec<GoogleTestSuite> {
        // The command line's values follow those of the settings.
        let paths = &self.test_target.suites.gtest;
        self.suites_of(
            paths
                .get(self.configured_binary_paths().len()..)
                .unwrap_or_default(),
        )
    }

    /// Returns the configured binaries, unless the profile or a variable has chosen any. Like a
    /// `suite.toml`, they are then the same in every run of the project.
    pub fn project_binaries(&self) -> Vec<GoogleTestSuite> {
        if self
            .variable_keys
            .iter()
            .chain(&self.profile_keys)
            .any(|key| key == "gtest")
        {
            return Vec::new();
        }
        self.suites_of(self.configured_binary_paths())
    }

    fn configured_binary_paths(&self) -> &[PathBuf] {
        self.configured
            .as_ref()
            .map_or(&[], |configured| &configured.test_target.suites.gtest)
    }

    fn suites_of(&self, paths: &[PathBuf]) -> Vec<GoogleTestSuite> {
        let root = &self.test_target.root;
        paths
            .iter()
            .map(|path| GoogleTestSuite::new(root, path))
            .collect()
    }
}
