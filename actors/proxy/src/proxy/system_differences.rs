//! Decides what a difference between a peer's system and this one means for the run. A test may pass with
//! another library or locale although it fails here, and passes are not checked.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::amount::bytes;
use flotilla_messages::packet::EngineSpec;
use flotilla_messages::port::work::SystemDifference;
use flotilla_messages::shell_words;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_store::engine::system_library_path;

/// For each suite that peers may run, the locales that it cannot do without.
pub type SuiteLocales = BTreeMap<String, BTreeSet<String>>;

/// What a run does about a peer with a daemon whose system differs from this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DifferencePolicy {
    /// The peer is used with a warning, because the user has named it or this machine can run no test.
    Warn,
    /// The peer gets none of the tests that the difference may affect.
    KeepOut,
    /// The peer is not used for the listed builds, which are the builds that this machine can run
    /// itself.
    KeepBuildsOff(Vec<u32>),
}

impl DifferencePolicy {
    /// Returns the builds that a peer does not get, given whether it has reported a difference.
    pub(super) fn kept_builds(&self, has_difference: bool) -> &[u32] {
        match self {
            Self::KeepBuildsOff(builds) if has_difference => builds,
            _ => &[],
        }
    }
}

/// What follows from a difference. Each has a message to show after the peer's name.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DifferenceConsequence {
    /// The peer is used anyway.
    Warning(String),
    /// The peer gets no tests of these suites.
    KeepsSuitesOff(BTreeSet<String>, String),
    /// The peer gets no tests of the builds that this machine can run.
    KeepsBuildsOff(String),
    /// The peer is not used.
    KeepsPeerOut(String),
}

/// What the run asks of one peer.
pub(super) struct PeerRequirements<'a> {
    pub policy: &'a DifferencePolicy,
    pub engine: &'a EngineSpec,
    pub locales: &'a SuiteLocales,
}

impl PeerRequirements<'_> {
    pub(super) fn consequence(&self, difference: &SystemDifference) -> DifferenceConsequence {
        match difference {
            SystemDifference::StackLimit { hard_limit } => DifferenceConsequence::Warning(format!(
                "warning: its hard stack limit of {} is below your `ulimit -s`",
                bytes(*hard_limit)
            )),
            SystemDifference::MissingLocale(locale) => self.of_missing_locale(locale),
            SystemDifference::Library { name, file } => self.of_other_library(name, file),
        }
    }

    fn of_missing_locale(&self, locale: &str) -> DifferenceConsequence {
        let lack = format!("it lacks the locale {}", untrusted_text(locale, NAME));
        let affected = self
            .locales
            .iter()
            .filter(|(_, needs)| needs.contains(locale));
        let suites = BTreeSet::from_iter(affected.map(|(suite, _)| suite.clone()));
        let help =
            "help: install it there, or stop naming it in LC_ALL, --env and the suite's `env`";
        match self.policy {
            DifferencePolicy::Warn => DifferenceConsequence::Warning(format!(
                "warning: {lack}, so tests get the C locale there"
            )),
            DifferencePolicy::KeepBuildsOff(_) => keeps_builds_off(&lack, help),
            DifferencePolicy::KeepOut if suites.len() == self.locales.len() => {
                DifferenceConsequence::KeepsPeerOut(format!("{lack}\n{help}"))
            }
            DifferencePolicy::KeepOut => {
                let names = Vec::from_iter(suites.iter().map(String::as_str)).join(", ");
                let text = format!("{lack}, so it gets no tests of {names}\n{help}");
                DifferenceConsequence::KeepsSuitesOff(suites, text)
            }
        }
    }

    fn of_other_library(&self, name: &str, file: &str) -> DifferenceConsequence {
        let own_file = match self.engine {
            EngineSpec::Native(native) => native.system_libraries.get(name),
            EngineSpec::Builtin => None,
        };
        let path = own_file.and_then(|_| system_library_path(name));
        let difference = format!(
            "it has {} instead of {}",
            untrusted_text(file, NAME),
            own_file.map_or("your version", String::as_str),
        );
        let help = format!(
            "help: to send yours, pass --inputs {}",
            path.map_or("PATH".into(), |path| quoted(&path.to_string_lossy()))
        );
        match self.policy {
            DifferencePolicy::Warn => {
                DifferenceConsequence::Warning(format!("warning: {difference}\n{help}"))
            }
            DifferencePolicy::KeepOut => {
                DifferenceConsequence::KeepsPeerOut(format!("{difference}\n{help}"))
            }
            DifferencePolicy::KeepBuildsOff(_) => keeps_builds_off(&difference, &help),
        }
    }
}

fn keeps_builds_off(difference: &str, help: &str) -> DifferenceConsequence {
    DifferenceConsequence::KeepsBuildsOff(format!(
        "{difference}, so it only gets the builds that this machine cannot run\n{help}"
    ))
}

fn quoted(word: &str) -> String {
    String::from_utf8_lossy_owned(shell_words::word(word))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_missing_locale_only_keeps_off_the_suites_that_need_it() {
        let consequence = |policy, suites: &[(&str, &[&str])]| {
            let owned = |locales: &[&str]| locales.iter().map(|&locale| locale.into()).collect();
            let suites = suites
                .iter()
                .map(|(name, needs)| (name.to_string(), owned(needs)));
            let requirements = PeerRequirements {
                policy: &policy,
                engine: &EngineSpec::Builtin,
                locales: &suites.collect(),
            };
            requirements.consequence(&SystemDifference::MissingLocale("de_DE".into()))
        };
        let own: (_, &[_]) = ("own", &["de_DE"]);
        let test262: (_, &[_]) = ("test262", &[]);
        assert_matches!(
            consequence(DifferencePolicy::KeepOut, &[own]),
            DifferenceConsequence::KeepsPeerOut(_)
        );
        assert_matches!(
            consequence(DifferencePolicy::Warn, &[own]),
            DifferenceConsequence::Warning(_)
        );
        assert_matches!(
            consequence(DifferencePolicy::KeepOut, &[own, test262]),
            DifferenceConsequence::KeepsSuitesOff(suites, _) if suites == ["own".into()].into()
        );
        let mixed = DifferencePolicy::KeepBuildsOff(vec![0]);
        assert_matches!(
            consequence(mixed, &[own]),
            DifferenceConsequence::KeepsBuildsOff(_)
        );
    }
}
