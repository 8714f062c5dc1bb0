//! The differences between versions of V8's runner, as data: one [`V8Dialect`] for each version that
//! changed a rule.
//!
//! Each of these files covers a range of versions, and lists the versions at which the rules
//! changed: `classic` (V8 5.0 to 6.5), `v6_6` (6.6 to 9.1), `v9_2` (9.2, the base of all
//! others) and `v9_3` (9.3 to 13.8). For later trees, `unknown` detects the rules from the source
//! of their runner. No other module compares versions. A file or constant is named after the first
//! version to which it applies.
//!
//! Whatever a tree defines as data is read from the tree ([`crate::v8::tables`],
//! [`crate::v8::runner_source`]). This module contains the rules that trees implement in code, and
//! the defaults for trees that lack the data.
//!
//! # Quirks that are kept
//!
//! V8's tests rely on these behaviors, so `runner` reproduces them:
//!
//! - In the webkit and inspector suites, only the output between the first two `==` lines is
//!   compared. If there is only one, nothing is compared.
//! - If a FAIL_PHASE_ONLY test should run in both strict and sloppy mode, it runs twice in sloppy
//!   mode, and neither run reverses the phase check.
//! - Before V8 9.9, two of the five flags that disable SIMD don't set the status file variable
//!   `no_simd_hardware`, because of a missing comma upstream.
//! - test262 frontmatter parsing matches V8's minimal YAML reader.

mod builtin;

mod classic;
mod detect;
mod rules;
mod suite_rules;
mod unknown;
mod v6_6;
mod v9_3;

mod v9_2;

pub use detect::{DetectedV8Dialect, DialectSinceVersion, V8Version, detect};
pub use rules::{
    BuildConfigKey, BuildConfigKeys, BuildDirLayout, BuildProperty, BuildRules, DcheckRule,
    FileCheckExit, FileCheckRules, FlagContradictionRules, MessageTestRules, NoSimdRule,
    PredictableBuildRules, SANITIZED, SimulatorDetection, Test262Rules, TimeoutRules, V8Dialect,
};
pub use suite_rules::{
    AllowedDirectives, CommandPart, FuzzerShellNaming, JudgingMethod, LINES_SUFFIX, ListingMethod,
    SuiteRuleSet, SuiteVariants, TEMPLATE_SUFFIX, V8SuiteRules,
};
#[cfg(test)]
pub use v9_2::V9_2;

#[cfg(test)]
pub use classic::V5_4;
#[cfg(test)]
pub use v6_6::{V6_9, V8_0};
#[cfg(test)]
pub use v9_3::NEWEST_NUMBERED_DIALECT;
