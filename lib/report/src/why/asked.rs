//! The test that the user asked about, and the variants that its name selects.

use flotilla_messages::TestName;
use flotilla_suites::Provenance;

use crate::text::format::clause;

/// The test that the user asked about.
#[derive(Clone, Debug)]
pub struct AskedTest {
    /// `suite/name`.
    pub path: String,
    /// The part in parentheses. `None` matches any variation.
    pub variation: Option<String>,
}

impl AskedTest {
    /// Returns the name with the variant, if one was given.
    pub fn name(&self) -> String {
        format!(
            "{}{}",
            self.path,
            clause(" (", self.variation.as_ref(), ")")
        )
    }

    /// Whether a variation matches. `default` includes `default, strict`. A test that is skipped
    /// entirely has an empty variation, which always matches.
    pub fn includes(&self, variation: &str) -> bool {
        let fits = |asked: &String| {
            variation
                .strip_prefix(asked)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(','))
        };
        variation.is_empty() || self.variation.as_ref().is_none_or(fits)
    }

    /// Removes the information about other variants. Returns `None` if the tree does not have the
    /// requested variant.
    pub fn narrow(&self, mut test: Provenance) -> Option<Provenance> {
        let Some(asked) = &self.variation else {
            return Some(test);
        };
        // A printed name may also include a build or a round, which the tree does not know about.
        let begins_it = |part: &str| {
            asked
                .strip_prefix(part)
                .is_some_and(|rest| rest.starts_with(','))
        };
        let is_known = test
            .instances
            .iter()
            .any(|instance| self.includes(&instance.variation));
        let is_meant = |part: &str| self.includes(part) || !is_known && begins_it(part);
        test.instances
            .retain(|instance| is_meant(&instance.variation));
        for lacked in &mut test.lacks {
            lacked.variants.retain(|variant| is_meant(variant));
        }
        test.lacks.retain(|lacked| !lacked.variants.is_empty());
        (!test.instances.is_empty() || !test.lacks.is_empty() || test.excluded.is_some())
            .then_some(test)
    }

    pub(super) fn is(&self, name: &TestName) -> bool {
        self.path.split_once('/') == Some((&name.suite, &name.name))
            && self.includes(&name.variation())
    }
}
