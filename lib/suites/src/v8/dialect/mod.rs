//! The differences between versions of V8's runner, as data: one [`Dialect`] for each version that
//! changed a rule.
//!
//! Each of these files covers a range of versions, and lists the versions at which the rules
//! changed: `classic` (V8 5.0 to 6.5), `older` (6.6 to 9.1), `versions` (9.2, the base of all
//! others) and `recent` (9.3 to 13.8). For later trees, `newer` detects the rules from the source
//! of their runner. No other module compares versions.
//!
//! Whatever a tree defines as data is read from the tree ([`crate::v8::tables`],
//! [`crate::v8::runner_source`]). This module contains the rules that trees implement in code, and
//! the defaults for trees that lack the data.

mod builtin;

mod classic;
mod detect;
mod newer;
mod older;
mod recent;
mod rules;
mod suite_rules;

mod versions;

pub use detect::{Detected, Since, Version, detect};
pub use rules::{
    BuildRules, ConfigKey, ConfigKeys, Contradictions, Dchecks, Dialect, FileCheckExit,
    FileCheckRules, Layout, NoSimd, Predictable, Property, SANITIZED, Simulator, Templates,
    Test262Rules, Timeouts,
};
pub use suite_rules::{
    Directives, Judging, LINES_SUFFIX, Listing, NamedBy, Part, SuiteRules, SuiteVariants, Suites,
    TEMPLATE_SUFFIX,
};
#[cfg(test)]
pub use versions::V9_2;

#[cfg(test)]
pub use classic::V5_4;
#[cfg(test)]
pub use older::{V7_0, V8_4};
#[cfg(test)]
pub use recent::NEWEST_NUMBERED_DIALECT;
