//! Matches the upstream runner's listing of a suite to the native one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use flotilla_messages::untrusted::{SHORT, untrusted_text};

use super::instance::InstanceKey;
use super::tree::SelectedSuite;
use crate::interface::{OpaqueTestKey, UpstreamTest};

/// The selected tests of one suite, as the upstream runner would run them.
#[derive(Debug, Default)]
pub struct UpstreamSuite {
    /// The instances of each test, indexed by its name and by whether it is the module sibling of
    /// another test.
    tests: BTreeMap<String, [Vec<UpstreamInstance>; 2]>,
    /// The names of the tests that our native listing did not find.
    upstream_only: Vec<String>,
}

/// One instance of a test, as the upstream runner listed it.
#[derive(Debug)]
pub struct UpstreamInstance {
    pub key: InstanceKey,
    pub upstream: UpstreamTest,
}

/// Why the runner's listing cannot be used. Each message follows the runner's name.
#[derive(Debug, thiserror::Error)]
pub enum ListingMismatch {
    #[error("runs {0} in a variant that is not selected")]
    OtherVariant(String),
    #[error("starts or judges {0} with unrecognized code")]
    Unsupported(String),
    #[error("lists {0} twice")]
    Duplicate(String),
    #[error("lists no tests, although the suite's program does")]
    NoTests,
}

impl UpstreamSuite {
    /// Returns the instances of a test. Empty if the runner would not run it.
    pub fn of(&self, name: &str, is_module_sibling: bool) -> &[UpstreamInstance] {
        self.tests.get(name).map_or(&[], |instance_lists| {
            &instance_lists[usize::from(is_module_sibling)]
        })
    }

    /// Returns the names of the tests whose key is [`OpaqueTestKey::UPSTREAM_ONLY`].
    pub fn upstream_only(&self) -> &[String] {
        &self.upstream_only
    }

    /// Returns the name of any unrecognized code that affects the outcome of a test.
    pub fn unknown_judging(&self, suite: &SelectedSuite) -> Option<String> {
        let tests = || {
            self.tests
                .values()
                .flatten()
                .flatten()
                .map(|instance| &instance.upstream)
        };
        if let Some(name) = tests().find_map(|test| test.unknown_judging.as_ref()) {
            return Some(untrusted_text(name, SHORT));
        }
        let judges: BTreeSet<&str> = tests().filter_map(|test| test.judge.as_deref()).collect();
        judges
            .into_iter()
            .find_map(|judge| suite.kind.unknown_judging(judge))
    }

    /// Returns the variables that the runner sets to the same value for all tests.
    pub fn shared_env(&self) -> BTreeMap<String, String> {
        let mut instances = self.tests.values().flatten().flatten();
        let Some(first) = instances.next() else {
            return BTreeMap::new();
        };
        let mut shared = first.upstream.env.clone();
        for instance in instances {
            shared.retain(|name, value| instance.upstream.env.get(name) == Some(value));
        }
        shared
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
    }

    /// Extracts a suite's selected tests from the runner's listing. `variants` are the run's
    /// variants.
    pub fn new(
        suite: &SelectedSuite,
        listed: Vec<UpstreamTest>,
        variants: &[&str],
    ) -> Result<Self, ListingMismatch> {
        let mut native: BTreeMap<String, Vec<OpaqueTestKey>> = BTreeMap::new();
        let enter = |dir: &str| suite.filter.may_match_below(dir);
        suite.visit(&enter, &mut |name, key| {
            native.entry(name.to_owned()).or_default().push(key);
        });
        let mut upstream_suite = Self::default();
        for upstream in listed {
            let (_, name) = upstream.name.split_once('/').unwrap_or_default();
            if !suite.filter.matches_with_ancestors(name, drop) {
                continue;
            }
            let shown = || untrusted_text(&upstream.name, SHORT);
            let Some(variant) = variants.iter().position(|name| *name == upstream.variant) else {
                return Err(ListingMismatch::OtherVariant(shown()));
            };
            if !suite.kind.supports_upstream(&upstream) {
                return Err(ListingMismatch::Unsupported(shown()));
            }
            let keys = native.get(name).map_or(&[][..], Vec::as_slice);
            let is_module_sibling = keys.iter().any(|key| is_sibling_of(suite, *key, &upstream));
            let instance_lists = upstream_suite.tests.entry(name.to_owned()).or_default();
            let instances = &mut instance_lists[usize::from(is_module_sibling)];
            let key = InstanceKey::new(variant, upstream.strict, upstream.reverse);
            match instances.iter().find(|instance| instance.key == key) {
                None => instances.push(UpstreamInstance { key, upstream }),
                Some(first)
                    if first.upstream.argv == upstream.argv
                        && is_known_to_repeat(suite, keys, &upstream) => {}
                Some(_) => return Err(ListingMismatch::Duplicate(shown())),
            }
        }
        let names = upstream_suite.tests.keys();
        upstream_suite.upstream_only = names
            .filter(|name| !native.contains_key(*name))
            .cloned()
            .collect();
        Ok(upstream_suite)
    }
}

/// Whether the test with this key is a module sibling and has the same file as the runner's test.
fn is_sibling_of(suite: &SelectedSuite, key: OpaqueTestKey, upstream: &UpstreamTest) -> bool {
    let native = suite.file(key);
    let has_file = |file: &Path| file.ends_with(native.path);
    native.detail.is_some() && upstream.file.as_deref().is_some_and(has_file)
}

/// Whether V8's runner is known to list this test twice: some suites are listed twice, some tests
/// have both a `.js` and a `.mjs` file, and a template may repeat a name. `keys` are from our
/// native listing.
fn is_known_to_repeat(
    suite: &SelectedSuite,
    keys: &[OpaqueTestKey],
    upstream: &UpstreamTest,
) -> bool {
    let has = |extension| {
        upstream
            .file
            .as_ref()
            .is_some_and(|file| file.with_extension(extension).is_file())
    };
    let has_module_siblings = keys.iter().any(|key| suite.file(*key).shares_name);
    suite.info.may_be_listed_twice
        || !has_module_siblings && (keys.len() > 1 || has("js") && has("mjs"))
}
