//! TESTS arguments in the form that reports print, where `mjsunit/a (stress)` selects the test in
//! that variant only.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::name::PrintedName;
use flotilla_messages::{CaseId, TestName};
use flotilla_suites::BuildMatrix;

/// The variants and modes to which the TESTS arguments restrict some tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VariantSelectors {
    /// Maps a test name or pattern to the [variations](TestName::has_variation) that follow it in
    /// parentheses, such as `stress` in `mjsunit/a (stress)`.
    limits: BTreeMap<String, BTreeSet<String>>,
    /// The ambiguous arguments: `a (stress)` may be both a test's literal name and the test `a` in
    /// the variant `stress`. The second meaning takes precedence, so these arguments do not select
    /// the literal name.
    shadowed: BTreeSet<String>,
    /// The run's variants.
    variants: Vec<String>,
}

impl VariantSelectors {
    /// Parses the TESTS arguments.
    pub fn new(tests: &[String]) -> Self {
        let mut limits: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for printed in tests.iter().filter_map(|text| PrintedName::parse(text)) {
            let wanted = limits.entry(printed.written.to_owned()).or_default();
            wanted.insert(printed.variation.to_owned());
        }
        // A test that is also specified without a variant runs in all variants.
        for text in tests {
            limits.remove(text);
        }
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Returns the selectors to pass to the tree for TESTS. A test's real name may end in
    /// parentheses, so such an argument is tried both with and without them.
    pub fn selectors(tests: &[String]) -> Vec<String> {
        let printed = tests.iter().filter_map(|text| PrintedName::parse(text));
        let paths = printed.map(|printed| printed.written.to_owned());
        tests.iter().cloned().chain(paths).collect()
    }

    /// Removes the unmatched selectors for which the other interpretation of the same argument did
    /// match.
    pub fn retain_unmatched<T>(&self, unmatched: &mut Vec<T>, text: impl Fn(&T) -> &str) {
        let texts: BTreeSet<String> = unmatched
            .iter()
            .map(|entry| text(entry).to_owned())
            .collect();
        unmatched.retain(|entry| {
            let whole = |variation: &String| format!("{} ({variation})", text(entry));
            let variations = self.limits.get(text(entry)).into_iter().flatten();
            PrintedName::parse(text(entry)).is_none()
                && variations.map(whole).all(|whole| texts.contains(&whole))
        });
    }

    /// Whether a test may run in the variant and mode in `name`, given the `selectors` that match
    /// the test.
    pub fn allow(&self, name: &TestName, selectors: &[impl AsRef<str>]) -> bool {
        let allows = |text: &str| match self.limits.get(text) {
            Some(limits) => limits.iter().any(|wanted| self.has_variation(name, wanted)),
            None => !self.shadowed.contains(text),
        };
        selectors.is_empty() || selectors.iter().any(|text| allows(text.as_ref()))
    }

    fn has_variation(&self, name: &TestName, wanted: &str) -> bool {
        // A test that is skipped in all variants is listed without a variation, and matches any.
        name.variation().is_empty() || name.has_variation(wanted, &self.variants)
    }

    /// Like [`Self::allow`], for a test of the tree.
    pub fn allow_id(&self, build_matrix: &BuildMatrix, id: CaseId) -> bool {
        !self.restricts_variants()
            || build_matrix
                .name_of(id)
                .is_none_or(|name| self.allow(&name, &build_matrix.selected_by(&name.path())))
    }

    /// Whether any test is restricted to a variant.
    pub fn restricts_variants(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Interprets each name as a printed name where possible: `mjsunit/a (stress)` means the test
    /// `mjsunit/a` in that variant, and only means a test literally called `mjsunit/a (stress)` if
    /// there is no such variant. Returns the first name whose test exists but does not run in the
    /// given variant.
    pub fn resolve(&mut self, build_matrix: &BuildMatrix) -> Option<String> {
        if !self.restricts_variants() {
            return None;
        }
        self.variants = build_matrix
            .descriptions()
            .into_iter()
            .flat_map(|build| build.variants)
            .collect();
        // For each argument of the form `name (variation)`, whether a matching test has that
        // variation.
        let mut is_found = BTreeMap::new();
        let mut literal = BTreeSet::new();
        for name in build_matrix
            .listing()
            .filter_map(|listed| build_matrix.name_of(listed.id))
        {
            for text in build_matrix.selected_by(&name.path()) {
                literal.insert(text);
                for wanted in self.limits.get(text).into_iter().flatten() {
                    *is_found.entry(format!("{text} ({wanted})")).or_default() |=
                        self.has_variation(&name, wanted);
                }
            }
        }
        let mut unknown = None;
        for (text, is_found) in is_found {
            match (is_found, literal.contains(&*text)) {
                (true, true) if !text.contains('*') => {
                    self.shadowed.insert(text);
                }
                (false, false) => unknown = unknown.or(Some(text)),
                _ => {}
            }
        }
        unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn a_printed_name_limits_its_test_to_the_variant() {
        let tests = [
            "s/a (stress)",
            "s/a (default, strict)",
            "s/b",
            "s/b (stress)",
            "s/c* (eager)",
            "s/d* (*, stress)",
        ];
        let names = VariantSelectors {
            variants: texts(&["default", "stress"]),
            ..VariantSelectors::new(&texts(&tests))
        };
        for (selector, variant, mode, is_allowed) in [
            ("s/a", "stress", None, true),
            ("s/a", "default", Some("strict"), true),
            ("s/a", "default", None, false),
            ("s/a", "default", Some("stress"), false),
            ("s/b", "default", None, true),
            ("s/c*", "stress", Some("eager"), true),
            ("s/c*", "default", None, false),
            ("s/d*", "default", Some("stress"), true),
            ("s/d*", "stress", None, false),
        ] {
            let name = TestName {
                variant: variant.into(),
                detail: mode.map(String::from),
                ..TestName::default()
            };
            assert_eq!(
                names.allow(&name, &[selector]),
                is_allowed,
                "{selector} {name}"
            );
        }
        assert_eq!(
            VariantSelectors::selectors(&texts(&["s/a (stress)"])),
            texts(&["s/a (stress)", "s/a"])
        );
    }

    #[test]
    fn one_reading_of_a_name_is_enough() {
        let unmatched = |list: &[&str]| {
            let mut left = texts(list);
            VariantSelectors::new(&texts(&["s/a (fast)"])).retain_unmatched(&mut left, |text| text);
            left
        };
        assert_eq!(unmatched(&["s/a (fast)"]), texts(&[]), "a variant of s/a");
        assert_eq!(
            unmatched(&["s/a"]),
            texts(&[]),
            "a test whose name ends in brackets"
        );
        assert_eq!(unmatched(&["s/a (fast)", "s/a"]), texts(&["s/a"]));
        assert_eq!(unmatched(&["s/b"]), texts(&["s/b"]));
    }
}
