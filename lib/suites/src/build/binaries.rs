//! The GoogleTest binaries that the `gtest` setting specifies.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_messages::case::normalize;
use flotilla_options::{SourcedValue, key};

use super::placement::PathSetting;
use crate::common::option_groups::SuiteOptions;
use crate::common::options::TreeOptions;

/// A GoogleTest binary that is used as a suite.
#[derive(Debug, PartialEq)]
pub struct GoogleTestSuite {
    /// The suite's name: the file name without `.exe`.
    pub name: String,
    /// The binary's absolute path.
    pub path: PathBuf,
}

impl GoogleTestSuite {
    /// Creates the suite for a binary, whose path may be relative to the root. On Windows, `.exe`
    /// may be omitted.
    pub fn new(root: &Path, path: &Path) -> Self {
        let path = normalize(&root.join(path));
        let path = OperatingSystem::HOST.program(&path).into_owned();
        let name = OperatingSystem::HOST
            .portable_program(&path)
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Self { name, path }
    }
}

/// Returns the values of `gtest` from all sources of settings, in increasing precedence.
pub(super) fn named(options: &TreeOptions) -> Vec<SourcedValue<GoogleTestSuite>> {
    let binaries = options
        .origins
        .values(key!(SuiteOptions.gtest))
        .filter_map(|path| {
            Some(SourcedValue {
                value: GoogleTestSuite::new(&options.root, path.value.as_str()?.as_ref()),
                origin: path.origin,
            })
        });
    binaries.collect()
}

/// Returns the binaries to test. If several have the same file name, the source of settings with
/// the highest precedence wins, so that `--gtest` can replace a configured binary with another
/// build of it.
pub(super) fn chosen(options: &TreeOptions) -> Vec<PathSetting> {
    let binaries = named(options);
    let strongest = BTreeMap::from_iter(
        binaries
            .iter()
            .map(|binary| (&binary.value.name, binary.origin)),
    );
    let chosen = binaries
        .iter()
        .filter(|binary| strongest[&binary.value.name] == binary.origin);
    let setting = |binary: &SourcedValue<GoogleTestSuite>| {
        let written = SourcedValue {
            value: &*binary.value.path,
            origin: binary.origin,
        };
        PathSetting::new(
            &options.root,
            key!(SuiteOptions.gtest),
            &written,
            written.value,
        )
    };
    chosen.map(setting).collect()
}
