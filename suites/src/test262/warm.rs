//! The section `[warm]` of a host: which tests can share a process, and the files that they get there.

use serde::Deserialize;

use super::case::TestSource;
use super::choice::is_below;
use super::host::{Goal, GoalFile};
use super::template::GoalError;

/// Tests that mention any of these never run warm: hosts start threads or set flags of the engine for them, they
/// compare the main realm with a new one, or they go on after their promise jobs.
pub const OF_PROCESS: [&str; 9] = [
    "waitAsync",
    "createRealm",
    "$262.agent",
    "atomicsHelper",
    "CanBlockIsFalse",
    "$262.gc",
    "host-gc-required",
    "async-gc",
    "IsHTMLDDA",
];

/// The section as it is written.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct WarmFile {
    args: Vec<String>,
    harness: Option<String>,
    file: String,
    module: Option<String>,
    #[serde(default)]
    new_runtime: bool,
    #[serde(default)]
    cold: Vec<String>,
}

/// How tests run in a warm engine.
#[derive(Clone, Debug)]
pub struct WarmHost {
    script: Goal,
    /// `None` if the engine cannot load modules.
    module: Option<Goal>,
    /// Whether each test gets a new runtime, and not only a new realm, so that tests share no heap.
    pub has_new_runtime: bool,
    /// The directories and tests that are known to end otherwise in a warm engine.
    cold: Vec<String>,
}

impl WarmHost {
    pub(super) fn read(section: &WarmFile) -> Result<Self, GoalError> {
        let goal = |file: &String| {
            Goal::read_warm(&GoalFile {
                args: section.args.clone(),
                harness: section.harness.clone(),
                file: file.clone(),
            })
        };
        Ok(Self {
            script: goal(&section.file)?,
            module: section.module.as_ref().map(goal).transpose()?,
            has_new_runtime: section.new_runtime,
            cold: section.cold.clone(),
        })
    }

    /// Whether the host says that the test with this name must run cold.
    pub fn keeps_cold(&self, name: &str) -> bool {
        is_below(name, &self.cold)
    }

    /// Returns how a test runs warm, or `None` if it needs a process of its own.
    pub fn goal(&self, test: &TestSource, has_modules: bool) -> Option<&Goal> {
        if test.needs_process || test.matter.has_flag("raw") {
            return None;
        }
        if test.matter.has_flag("module") {
            return self.module.as_ref();
        }
        // A shell without any modules loads none in a process of its own either.
        (!test.imports || self.module.is_some() || !has_modules).then_some(&self.script)
    }
}
