//! Decides from a run's settings whether other machines may receive the project, and whether
//! discovered peers are used.
//!
//! A peer whose libraries or locales differ from this machine's only runs the builds that this
//! machine cannot run. A machine that lacks a required library altogether is never used.

use crate::environment::PeerEnvironment;

/// The settings that determine which machines a run uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct MachineSettings {
    /// How much the user relies on peers with daemons, if this machine can run all tests.
    pub requirement: PeerRequirement,
    /// Whether the run has workers or a Remote Execution server.
    pub has_workers: bool,
    /// What this machine can run.
    pub capacity: LocalCapacity,
}

/// Which of a run's tests this machine can run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LocalCapacity {
    /// All of them.
    #[default]
    AllBuilds,
    /// Some builds are for another architecture.
    SomeBuilds,
    /// All builds are for another architecture.
    NoBuild,
    /// None, because of `--local-jobs 0`.
    NoSlots,
}

/// How much the user relies on peers with daemons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerRequirement {
    /// Peers are used if available.
    #[default]
    Optional,
    /// Like `Optional`, but the user specified a home directory, which must contain an identity.
    OnHome,
    /// The settings have `network = true`. This doesn't require peers, because the same settings
    /// are also used on machines without a daemon, such as in CI.
    Configured,
    /// `--network` is on the command line, or some tests can only run on peers.
    Required,
    /// The peers are listed with `--peer`.
    Named,
}

impl PeerRequirement {
    /// Whether the user asked for peers, or cannot do without them.
    pub fn is_requested(self) -> bool {
        self >= Self::Configured
    }

    /// Whether this run expects peers, so that their absence needs an explanation.
    pub fn is_relied_on(self) -> bool {
        self >= Self::Required
    }
}

/// How a run uses other machines, as derived from the [`MachineSettings`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerPolicy {
    /// How much the run relies on peers with daemons.
    pub requirement: PeerRequirement,
    /// What this machine can run.
    pub capacity: LocalCapacity,
    /// Whether the user requested other machines or the run depends on them, as opposed to using
    /// peers that happen to be available. This implies consent to sending them the project.
    pub asks_for_machines: bool,
    /// Whether other machines are contacted immediately, instead of only once the run turns out to
    /// be long.
    pub starts_at_once: bool,
    /// Whether a peer may run all tests even if its system differs from this machine's. That is the
    /// case if the user listed it with `--peer`, or if this machine can run no tests.
    pub accepts_differences: bool,
}

impl PeerPolicy {
    /// Derives the policy from the settings.
    pub fn new(settings: MachineSettings) -> Self {
        let MachineSettings {
            mut requirement,
            has_workers,
            capacity,
        } = settings;
        let needs_others = capacity != LocalCapacity::AllBuilds;
        if needs_others && !has_workers {
            requirement = requirement.max(PeerRequirement::Required);
        }
        let is_named = requirement == PeerRequirement::Named;
        Self {
            requirement,
            capacity,
            asks_for_machines: requirement.is_requested() || has_workers,
            starts_at_once: is_named || has_workers || needs_others,
            accepts_differences: is_named
                || matches!(capacity, LocalCapacity::NoBuild | LocalCapacity::NoSlots),
        }
    }

    /// Returns the reason not to use the peers that the daemon has discovered, if there is one.
    ///
    /// `needs_request` is whether any suite is distributed only because the user requested other
    /// machines.
    pub fn opt_out(self, variables: &PeerEnvironment, needs_request: bool) -> Option<PeerOptOut> {
        if !self.requirement.is_requested() {
            if self.capacity == LocalCapacity::NoSlots {
                return Some(PeerOptOut::OnlyWorkers);
            }
            if let Some(name) = variables.local_only.first() {
                return Some(PeerOptOut::LocalVariable(name.clone()));
            }
            // The user only requested workers. All machines of a run get the same files, so
            // discovered peers would receive the project without consent.
            if needs_request {
                return Some(PeerOptOut::OnlyWorkersAsked);
            }
        }
        let can_do_without = self.capacity == LocalCapacity::AllBuilds && !self.accepts_differences;
        (can_do_without && !variables.unsent.is_empty())
            .then(|| PeerOptOut::UnsentVariables(variables.unsent.clone()))
    }
}

/// A normal condition under which a run leaves paired machines alone.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum PeerOptOut {
    #[error("--no-network or `network = false` is set, or implied by another option")]
    Off,
    #[error("expected files are updated from the output on this machine")]
    WritesExpected,
    #[error("{0} refers to files on this machine; to use peers anyway, pass --network")]
    LocalVariable(String),
    #[error(
        "other machines would lack {}, which the engine may read\n\
         help: pass --env {}, or unset what the tests don't need",
        .0.join(", "),
        .0.join(" --env ")
    )]
    UnsentVariables(Vec<String>),
    #[error("all selected suites stay on this machine")]
    AllLocal,
    #[error("--local-jobs=0 with workers only uses those; to add paired machines, pass --network")]
    OnlyWorkers,
    #[error(
        "you only asked for workers to get the project's files; to add paired machines, pass --network"
    )]
    OnlyWorkersAsked,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the policy that results from `words`, each of which stands for one setting.
    fn consequences(words: &str) -> String {
        let mut settings = MachineSettings::default();
        let mut variables = PeerEnvironment::default();
        let mut needs_request = false;
        for word in words.split_whitespace() {
            match word {
                "--home" => settings.requirement = PeerRequirement::OnHome,
                "network=true" => settings.requirement = PeerRequirement::Configured,
                "--network" => settings.requirement = PeerRequirement::Required,
                "--peer" => settings.requirement = PeerRequirement::Named,
                "--ssh" => settings.has_workers = true,
                "--local-jobs=0" => settings.capacity = LocalCapacity::NoSlots,
                "one-foreign-build" => settings.capacity = LocalCapacity::SomeBuilds,
                "only-foreign-builds" => settings.capacity = LocalCapacity::NoBuild,
                "own-suite" => needs_request = true,
                "LD_PRELOAD" => variables.local_only.push(word.into()),
                "MYJS_GC" => variables.unsent.push(word.into()),
                _ => panic!("{word}"),
            }
        }
        let policy = PeerPolicy::new(settings);
        let flags = [
            (policy.asks_for_machines, "consents"),
            (policy.starts_at_once, "at-once"),
            (policy.accepts_differences, "accepts"),
        ];
        let set = flags.iter().filter(|(is_set, _)| *is_set);
        let mut found = Vec::from_iter(set.map(|(_, name)| name.to_string()));
        let opt_out = policy.opt_out(&variables, needs_request);
        found.extend(opt_out.map(|reason| format!("{reason:?}")));
        found.join(" ")
    }

    #[test]
    fn the_settings_decide_who_gets_the_project() {
        for (settings, expected) in [
            ("", ""),
            ("--home", ""),
            ("--network own-suite", "consents"),
            ("network=true own-suite", "consents"),
            ("--peer own-suite", "consents at-once accepts"),
            ("--local-jobs=0 own-suite", "consents at-once accepts"),
            ("one-foreign-build own-suite", "consents at-once"),
            ("only-foreign-builds own-suite", "consents at-once accepts"),
            // Specifying a worker is not consent to sending the project to discovered peers.
            ("--ssh", "consents at-once"),
            ("--ssh own-suite", "consents at-once OnlyWorkersAsked"),
            (
                "--ssh one-foreign-build own-suite",
                "consents at-once OnlyWorkersAsked",
            ),
            ("--ssh --network own-suite", "consents at-once"),
            (
                "--ssh --local-jobs=0",
                "consents at-once accepts OnlyWorkers",
            ),
            ("--ssh --local-jobs=0 --network", "consents at-once accepts"),
            // `--network` uses peers despite a machine-specific variable, but not despite an unsent
            // engine variable.
            ("LD_PRELOAD", r#"LocalVariable("LD_PRELOAD")"#),
            ("LD_PRELOAD --network", "consents"),
            ("MYJS_GC", r#"UnsentVariables(["MYJS_GC"])"#),
            (
                "MYJS_GC --network",
                r#"consents UnsentVariables(["MYJS_GC"])"#,
            ),
            ("MYJS_GC --peer", "consents at-once accepts"),
            ("MYJS_GC --local-jobs=0", "consents at-once accepts"),
            ("MYJS_GC one-foreign-build", "consents at-once"),
        ] {
            assert_eq!(consequences(settings), expected, "{settings}");
        }
    }
}
