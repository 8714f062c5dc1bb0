//! The GoogleTest binaries of a request, by where they were named.

use flotilla_options::Origin;
use flotilla_suites::GoogleTestSuite;

use super::RunRequest;

impl RunRequest {
    /// Returns the suites that are GoogleTest binaries. One on the command line hides a configured
    /// one of the same name, so that another build of it can be tested.
    pub fn binaries(&self) -> Vec<GoogleTestSuite> {
        let typed = self.typed_binaries();
        let mut all = self.binaries_from(|origin| origin < Origin::CommandLine);
        all.retain(|binary| typed.iter().all(|other| other.name != binary.name));
        all.extend(typed);
        all
    }

    /// Returns the binaries on the command line, whether in TESTS or after `--gtest`.
    pub fn typed_binaries(&self) -> Vec<GoogleTestSuite> {
        self.binaries_from(|origin| origin == Origin::CommandLine)
    }

    /// Returns the configured binaries, unless the profile or a variable has chosen any. Like a
    /// `suite.toml`, they are then the same in every run of the project.
    pub fn project_binaries(&self) -> Vec<GoogleTestSuite> {
        let is_chosen = |origin| matches!(origin, Origin::Profile | Origin::Environment);
        if !self.binaries_from(is_chosen).is_empty() {
            return Vec::new();
        }
        self.binaries_from(|origin| origin < Origin::Profile)
    }

    fn binaries_from(&self, is_wanted: impl Fn(Origin) -> bool) -> Vec<GoogleTestSuite> {
        let paths = self.origins.values("gtest");
        paths
            .filter(|path| is_wanted(path.origin))
            .filter_map(|path| path.value.as_str())
            .map(|path| GoogleTestSuite::new(&self.test_target.root, path.as_ref()))
            .collect()
    }
}
