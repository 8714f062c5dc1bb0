//! A host's `[warm]` section: which tests can share a process, and how their files are assembled
//! for it.

use serde::Deserialize;

use super::case::Test262SourceInfo;
use super::host::{GoalInvocation, RawGoalInvocation};
use super::selection::is_below;
use super::template::HostTemplateError;

/// Tests that mention any of these never run warm: they make hosts start threads or set engine
/// flags, compare the main realm with a new one, or keep running after their promise jobs.
pub const COLD_ONLY_WORDS: [&str; 9] = [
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

/// The section as written in the host file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct RawWarmConfig {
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
pub struct WarmHostConfig {
    script: GoalInvocation,
    /// `None` if the engine cannot load modules.
    module: Option<GoalInvocation>,
    /// Whether each test gets a new runtime, and not only a new realm, so that tests share no heap.
    pub has_new_runtime: bool,
    /// The directories and tests that are known to have a different outcome in a warm engine.
    cold: Vec<String>,
}

impl WarmHostConfig {
    pub(super) fn read(section: &RawWarmConfig) -> Result<Self, HostTemplateError> {
        let goal = |file: &String| {
            GoalInvocation::read_warm(&RawGoalInvocation {
                args: section.args.clone(),
                harness: section.harness.clone(),
                omit_unneeded_harness: false,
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

    pub(super) fn goals_mut(&mut self) -> impl Iterator<Item = &mut GoalInvocation> {
        self.module.iter_mut().chain([&mut self.script])
    }

    /// Whether the host requires the test with this name to run cold.
    pub fn requires_cold(&self, name: &str) -> bool {
        is_below(name, &self.cold)
    }

    /// Returns how to run a test warm, or `None` if it needs a separate process.
    pub fn goal(&self, test: &Test262SourceInfo, has_modules: bool) -> Option<&GoalInvocation> {
        if test.needs_own_process || test.matter.has_flag("raw") {
            return None;
        }
        if test.matter.has_flag("module") {
            return self.module.as_ref();
        }
        // A script that imports needs a warm engine that can load modules. The exception is a host
        // with no module support at all, where imports would not work in a separate process either.
        (!test.may_import || self.module.is_some() || !has_modules).then_some(&self.script)
    }
}
