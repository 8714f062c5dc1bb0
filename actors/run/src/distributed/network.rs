//! Finds the peers that can run tests for this run, or the reason why none can.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use flotilla_distribution::{
    DistributionError, DistributionPlan, LocalCapacity, LocalSuite, MachineSettings,
    PeerEnvironment, PeerOptOut, PeerPolicy, PeerRequirement, explain,
};
use flotilla_messages::{PeerRole, PeerRoleChange, SuiteId};
use flotilla_net::link::LinkTimeouts;
use flotilla_options::{Seconds, key};
use flotilla_os::machine::raise_open_file_limit;
use flotilla_plan::plan::TestPlan;
use flotilla_plan::request::{ActionCacheMode, MachineOptions};
use flotilla_plan::slots::descriptors_for;
use flotilla_pool::pool::DaemonPermits;
use flotilla_proxy::daemon_client::ProgressReporter;
use flotilla_proxy::peers::PeersOptions;
use flotilla_proxy::proxy::DifferencePolicy;
use flotilla_sandbox::conditions;
use flotilla_scheduler::ASSUMED_SLOTS;
use flotilla_scheduler::peers::PeerSource;

use super::daemons::{DaemonSearch, FoundPeers, is_paired};
use super::executors::{DaemonlessExecutors, ExecutorsError};
use super::explanation::{
    ExplanationContext, ExplanationTime, PeerInterest, PeerObstacle, explanation_time,
};
use super::foreign::{ForeignBuild, foreign_builds};
use super::no_peers::{NoPeers, NoPeersReason, PeersError};
use super::omitted_paths::OmittedPathsReporter;
use super::peer_inputs::{decide_distribution, lazy_inputs, peer_environment};
use crate::machines::PeerSearchContext;
use crate::outputs::{FinalEventStage, ReporterSet};

/// The default for `--network-min-seconds`. A shorter run would end before its inputs were sent.
const DEFAULT_NETWORK_MIN_SECONDS: Seconds = Seconds::new(1);
/// After a run that takes at least this long, `runner` suggests how to use peers.
const LONG_RUN: Seconds = Seconds::new(5);
/// The default for `peer-timeout`, in seconds.
const DEFAULT_PEER_TIMEOUT: Seconds = Seconds::new(120);
/// The default for `--infra-wait`, in seconds.
const DEFAULT_INFRA_WAIT: Seconds = Seconds::new(60);
/// The default for `--infra-wait` with `--listen`, in seconds. CI jobs can start minutes apart.
const DEFAULT_WAIT_FOR_WORKERS: Seconds = Seconds::new(300);
/// The number of file descriptors to request when any number of workers may join.
const DESCRIPTORS_FOR_WORKERS: u64 = 4096;

/// Tests cannot run on this machine, and there are no peers for them.
#[derive(Debug, thiserror::Error)]
pub enum NoExecutorsError {
    /// This machine has no slots.
    #[error("cannot run tests with --local-jobs=0: {0}")]
    NoSlots(#[source] NoPeers),
    /// A build targets another CPU architecture.
    #[error(
        "{0}, which this machine cannot run, and no peer is used: {1}\n    \
        to run it in an emulator: --command-prefix"
    )]
    Foreign(ForeignBuild, #[source] NoPeers),
    /// Failures must be compared with a baseline, which can only run on this machine.
    #[error("--baseline cannot be used, since {0}: the baseline runs on this machine")]
    Baseline(ForeignBuild),
    /// An exclusion in `inputs` is invalid.
    #[error(transparent)]
    Exclusion(NoPeers),
}

/// What a run needs from other machines, before any of them is contacted.
pub struct PeerSearchSetup {
    /// The builds that this machine cannot run.
    pub(super) foreign: Vec<ForeignBuild>,
    /// The executors that the run launches or calls directly.
    executors: DaemonlessExecutors,
    pub(super) environment: PeerEnvironment,
    pub(super) policy: PeerPolicy,
}

impl PeerSearchSetup {
    /// Prepares the configured executors, without starting or contacting any of them.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn new(search_context: &PeerSearchContext<'_>) -> Result<Self, ExecutorsError> {
        let executors = DaemonlessExecutors::new(search_context.request, search_context.program)?;
        // With no local slots, none of the tree's programs may run here, not even to check that
        // they start.
        let foreign = match search_context.slots {
            0 => Vec::new(),
            _ => foreign_builds(search_context.build_matrix, search_context.request),
        };
        let machines = &search_context.request.machines;
        let is_network_typed = search_context
            .request
            .origins
            .is_typed(key!(MachineOptions.network));
        let requirement = if !machines.peer.is_empty() {
            PeerRequirement::Named
        } else if machines.network && (is_network_typed || machines.home.is_some()) {
            PeerRequirement::Required
        } else if machines.network {
            PeerRequirement::Configured
        } else if machines.home.is_some() {
            PeerRequirement::OnHome
        } else {
            PeerRequirement::Optional
        };
        let capacity = match foreign.len() {
            _ if search_context.slots == 0 => LocalCapacity::NoSlots,
            0 => LocalCapacity::AllBuilds,
            count if count < search_context.build_matrix.trees().count() => {
                LocalCapacity::SomeBuilds
            }
            _ => LocalCapacity::NoBuild,
        };
        Ok(Self {
            policy: PeerPolicy::new(MachineSettings {
                requirement,
                has_workers: !executors.is_empty(),
                capacity,
            }),
            foreign,
            executors,
            environment: peer_environment(search_context),
        })
    }

    /// Opens the port on which workers join, if the run has one. Must be called inside an actix
    /// `System`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn listen(&mut self) -> Result<(), ExecutorsError> {
        self.executors.open_join_listener()
    }

    /// Whether results may come from an action cache.
    pub fn uses_cache(&self, machines: &MachineOptions) -> bool {
        let cache = machines.remote.cache;
        self.executors.gateway.is_some() && cache.is_some_and(|cache| cache != ActionCacheMode::Off)
    }

    /// Finds the run's peers. If there are none and the user is relying on them, prints why.
    ///
    /// # Errors
    /// Fails if some tests cannot run anywhere.
    pub async fn connect(
        self,
        search_context: &PeerSearchContext<'_>,
    ) -> Result<AvailablePeers, NoExecutorsError> {
        if let Some(build) = self.foreign.first()
            && search_context.request.policy.command.baseline.is_some()
        {
            return Err(NoExecutorsError::Baseline(build.clone()));
        }
        let network = self.find(search_context, true).await;
        if let Some(why) = &network.why_no_daemons
            && !why.is_expected
        {
            search_context
                .request
                .environment
                .warnings
                .warn(format!("peers are not used: {why}"));
        }
        let machines = &search_context.request.machines;
        for notice in network.explanations(machines, &[ExplanationTime::BeforeRun]) {
            notice!("runner: {notice}");
        }
        let setup = &network.setup;
        match network.peers {
            // Without local slots, the scheduler reports their tests as not run.
            Err(ref why)
                if matches!(*why.reason, NoPeersReason::Declined(PeerOptOut::AllLocal)) => {}
            Err(why)
                if matches!(
                    *why.reason,
                    NoPeersReason::Failed(PeersError::Distribution(DistributionError::Exclusion(
                        _
                    )))
                ) =>
            {
                return Err(NoExecutorsError::Exclusion(why));
            }
            Err(why) if !why.is_expected && search_context.slots == 0 => {
                return Err(NoExecutorsError::NoSlots(why));
            }
            Err(why) if setup.policy.capacity == LocalCapacity::NoBuild => {
                return Err(NoExecutorsError::Foreign(setup.foreign[0].clone(), why));
            }
            Err(ref why) if !setup.foreign.is_empty() => {
                for build in &setup.foreign {
                    search_context
                        .request
                        .warn(format!("{build}, so its tests need peers, but: {why}"));
                }
            }
            Err(ref why) if why.is_expected => log::debug!("no peers are used: {why}"),
            Err(ref why) => search_context
                .request
                .environment
                .warnings
                .warn(format!("all tests run on this machine: {why}")),
            Ok(_) => {}
        }
        Ok(network)
    }

    /// Looks for peers, and claims slots from the local daemon. With `keeps_trying`, the run keeps
    /// trying to reach a daemon that doesn't answer, so that peers can join later.
    pub(super) async fn find(
        self,
        search_context: &PeerSearchContext<'_>,
        keeps_trying: bool,
    ) -> AvailablePeers {
        let mut network = AvailablePeers {
            peers: Err(NoPeers::new(PeerOptOut::Off, self.policy.requirement)),
            why_no_daemons: None,
            distribution: None,
            is_wanted: self.policy.asks_for_machines,
            search: DaemonSearch::default(),
            setup: self,
        };
        if !search_context.request.machines.no_network {
            network.peers = network.choose(search_context, keeps_trying).await;
        }
        // If paired machines are ruled out and the local daemon has not answered either, report the
        // unreachable daemon as the reason.
        let lost = match &mut network.peers {
            Err(why) if network.setup.executors.is_empty() => Some(why),
            _ => network.why_no_daemons.as_mut(),
        };
        if let Some(why) = lost
            && let Some(absence) = network.search.absence.take()
        {
            *why = NoPeers::new(absence, network.setup.policy.requirement);
            if network.setup.executors.is_empty() {
                network.distribution = None;
            }
        }
        network
    }

    fn difference_policy(&self, search_context: &PeerSearchContext<'_>) -> DifferencePolicy {
        if self.policy.accepts_differences {
            return DifferencePolicy::Warn;
        }
        if self.foreign.is_empty() {
            return DifferencePolicy::KeepOut;
        }
        let builds = (0..)
            .zip(search_context.build_matrix.trees())
            .map(|(number, _)| number);
        let is_native = |number: &u32| self.foreign.iter().all(|build| build.number != *number);
        DifferencePolicy::KeepBuildsOff(builds.filter(is_native).collect())
    }

    /// Returns how long a run lasts before it uses other machines.
    fn delay(&self, machines: &MachineOptions) -> Duration {
        match machines.network_min_seconds {
            Some(seconds) => seconds.0,
            None if self.policy.starts_at_once => Duration::ZERO,
            None => DEFAULT_NETWORK_MIN_SECONDS.0,
        }
    }

    /// Builds the options for a run on these peers, and raises the open file limit for them.
    fn options(
        &self,
        search_context: &PeerSearchContext<'_>,
        mut found: FoundPeers,
        search: &DaemonSearch,
        distribution: &Arc<DistributionPlan>,
    ) -> Result<PeersOptions, PeersError> {
        let machines = &search_context.request.machines;
        let DaemonlessExecutors {
            targets,
            launch,
            listen,
            gateway,
        } = &self.executors;
        found.targets.splice(..0, targets.iter().cloned());
        let mut infra_wait = DEFAULT_INFRA_WAIT;
        if listen.is_some() {
            raise_open_file_limit(descriptors_for(search_context.slots) + DESCRIPTORS_FOR_WORKERS);
            infra_wait = DEFAULT_WAIT_FOR_WORKERS;
        }
        // A worker needs three pipes instead of one socket, so count each worker twice.
        raise_file_limit_for_peers(search_context.slots, found.targets.len() + targets.len())?;
        let (env, notice) = self
            .environment
            .with_time_zone(search_context.build_matrix.uses_system_time_zone());
        let mut warnings = Vec::from_iter(self.environment.warnings().chain(notice));
        if search.absence.is_some() && self.executors.is_empty() {
            warnings.extend(distribution.unused_inputs.iter().cloned());
        }
        let warnings = warnings.iter().map(ToString::to_string).collect();
        let request = search_context.request;
        Ok(PeersOptions {
            identity: found.identity,
            peers: found.targets,
            launch: launch.clone(),
            gateway: gateway.clone(),
            others_join: found.others_join,
            difference_policy: self.difference_policy(search_context),
            trusted: found.trusted,
            after: self.delay(machines),
            skips_delay_if_long: machines.network_min_seconds.is_none(),
            inputs: lazy_inputs(search_context, distribution),
            has_several_platforms: distribution.platform_count() > 1,
            stat_cache_file: found.cache,
            bases_dir: request
                .environment
                .cache_directory
                .as_ref()
                .map(|dir| dir.join("bases")),
            logical_root: (request.environment)
                .logical_path(&request.test_target.root)
                .and_then(|path| path.into_os_string().into_string().ok()),
            conditions: conditions::current(
                env.iter()
                    .chain(&distribution.suite_env)
                    .chain(&search_context.build_matrix.restored_zones()),
                distribution.suite_locales.values().flatten(),
            ),
            suite_locales: distribution.suite_locales.clone(),
            omission_hint: Arc::default(),
            env,
            warnings,
            is_verbose: request.outputs.is_verbose(),
            timeout: machines.peer_timeout.unwrap_or(DEFAULT_PEER_TIMEOUT).0,
            infra_wait: machines.infra_wait.unwrap_or(infra_wait).0,
            timeouts: LinkTimeouts::default(),
            daemon: search.daemon.as_ref().map(|daemon| daemon.session.clone()),
        })
    }
}

/// The other machines that a run can use.
pub struct AvailablePeers {
    pub(super) setup: PeerSearchSetup,
    pub(super) peers: Result<PeersOptions, NoPeers>,
    /// Why peers with daemons are not used, when the run still has workers or a gateway.
    pub(super) why_no_daemons: Option<NoPeers>,
    /// The local daemon, and the machines that the run cannot use.
    pub(super) search: DaemonSearch,
    /// Which suites may run on peers. Only computed if the run may have peers.
    pub(super) distribution: Option<Arc<DistributionPlan>>,
    /// Whether the user asked for other machines, or some are usable.
    pub(super) is_wanted: bool,
}

impl AvailablePeers {
    /// Chooses the peers, and decides which suites to run on them.
    async fn choose(
        &mut self,
        search_context: &PeerSearchContext<'_>,
        keeps_trying: bool,
    ) -> Result<PeersOptions, NoPeers> {
        let Self { setup, search, .. } = self;
        let request = search_context.request;
        let policy = setup.policy;
        // If paired machines are unusable, a run with workers records the reason and continues with
        // the workers.
        let mut without_daemons = |reason: NoPeersReason| {
            let why = NoPeers::new(reason, policy.requirement);
            if setup.executors.is_empty() {
                return Err(why);
            }
            self.why_no_daemons = Some(why);
            Ok(FoundPeers::none(request))
        };
        let can_start_alone = policy.capacity == LocalCapacity::AllBuilds;
        let found = search.find(
            search_context,
            policy.requirement,
            can_start_alone,
            keeps_trying,
        );
        let mut found = found.await.or_else(|error| without_daemons(error.into()))?;
        self.is_wanted |= !found.targets.is_empty();
        if request.outputs.updates_expected {
            return Err(NoPeers::new(PeerOptOut::WritesExpected, policy.requirement));
        }

        let failed = |error: PeersError| NoPeers {
            reason: Box::new(error.into()),
            is_expected: !self.is_wanted,
        };
        let decided = decide_distribution(search_context, &setup.environment, policy);
        let distribution = self.distribution.insert(decided.map_err(failed)?);
        // Warn about ineffective `inputs` entries. If the run is waiting for the daemon, it may
        // never use peers, so `options` defers these warnings until a peer is contacted.
        if search.absence.is_none() || !setup.executors.is_empty() {
            for notice in &distribution.unused_inputs {
                request.warn(notice);
            }
        }
        let opt_out = policy.opt_out(&setup.environment, distribution.needs_request);
        match opt_out {
            // No suite can run on peers, which is reported below.
            _ if distribution.platform_count() == 0 => {}
            Some(reason) if !found.targets.is_empty() => found = without_daemons(reason.into())?,
            // No peer is online, so the opt-out isn't worth reporting, but peers must not join
            // later either.
            Some(_) if found.others_join => {
                found = without_daemons(PeersError::NoneOnline.into())?;
            }
            _ => {}
        }
        if distribution.platform_count() == 0 {
            for target in found.targets {
                let reason = PeerOptOut::AllLocal.to_string();
                search.unusable.push(PeerRoleChange {
                    peer: target.name,
                    role: PeerRole::Idle { reason },
                });
            }
            return Err(NoPeers {
                reason: Box::new(PeerOptOut::AllLocal.into()),
                is_expected: !policy.asks_for_machines,
            });
        }
        let options = setup.options(search_context, found, search, distribution);
        options.map_err(failed)
    }

    /// Takes the machines that were discovered or specified but that the run cannot use, with the reasons.
    pub fn take_unusable(&mut self) -> Vec<PeerRoleChange> {
        std::mem::take(&mut self.search.unusable)
    }

    /// Returns the messages that explain why tests don't run on peers, for the obstacles due at one
    /// of `times`.
    fn explanations(&self, machines: &MachineOptions, times: &[ExplanationTime]) -> Vec<String> {
        use NoPeersReason::{Declined, Failed};
        use PeerOptOut::{LocalVariable, UnsentVariables};

        let policy = self.setup.policy;
        let relies_on_daemons = policy.requirement.is_relied_on();
        let is_immediate =
            policy.starts_at_once || relies_on_daemons || self.setup.delay(machines).is_zero();
        let interest = match (self.is_wanted, is_immediate) {
            _ if policy.capacity != LocalCapacity::AllBuilds => PeerInterest::Essential,
            (false, _) => PeerInterest::Indifferent,
            (true, false) => PeerInterest::Eventual,
            (true, true) => PeerInterest::Immediate,
        };
        let run = ExplanationContext {
            interest,
            relies_on_daemons,
        };
        let is_due = |obstacle| times.contains(&explanation_time(obstacle, run));

        let mut messages = Vec::new();
        let has_answered = self
            .search
            .daemon
            .as_ref()
            .is_some_and(|daemon| daemon.session.has_answered());
        let mut absence = if has_answered {
            None
        } else {
            self.search.absence.as_ref()
        };
        let is_waiting = absence.is_some() && self.setup.executors.is_empty();
        // Only handle expected reasons, because `connect` has already warned about the others.
        if let Some(why) = self
            .why_no_daemons
            .as_ref()
            .or(self.why_no_peers())
            .filter(|why| why.is_expected)
        {
            match &*why.reason {
                Declined(LocalVariable(_) | UnsentVariables(_))
                    if is_due(PeerObstacle::Variable) =>
                {
                    messages.push(format!("paired machines are not used: {why}"));
                }
                Failed(error @ PeersError::NotRunning(_)) => absence = Some(error),
                _ => {}
            }
        }
        if let Some(error) = absence {
            let is_stopped = matches!(error, PeersError::NotRunning(_));
            if is_due(if is_stopped {
                PeerObstacle::DaemonStopped
            } else {
                PeerObstacle::DaemonSilent
            }) {
                messages.extend(absence_message(error, relies_on_daemons, machines));
            }
        }
        if is_due(PeerObstacle::PeersUnusable) {
            messages.extend(self.search.waiting_notice.clone());
        }
        // While the run has neither a daemon nor workers, all suites run locally, so don't explain
        // which ones must.
        messages.extend(explain(self.local_suites(), |reason| {
            !is_waiting && is_due(reason.into())
        }));
        messages
    }

    /// Returns the delay after which peers would have joined, and the notice to print then about
    /// why they did not.
    pub fn delayed_notice(&self, machines: &MachineOptions) -> Option<(Duration, String)> {
        let notices = self.explanations(machines, &[ExplanationTime::AtJoinTime]);
        (!notices.is_empty()).then(|| (self.setup.delay(machines), notices.join("\n")))
    }

    /// Returns why no peers can be used, if so.
    pub fn why_no_peers(&self) -> Option<&NoPeers> {
        self.peers.as_ref().err()
    }

    /// Returns the numbers of the builds that this machine cannot run.
    pub fn foreign_build_numbers(&self) -> Vec<u32> {
        self.setup
            .foreign
            .iter()
            .map(|build| build.number)
            .collect()
    }

    fn local_suites(&self) -> &[LocalSuite] {
        self.distribution
            .as_ref()
            .map_or(&[], |distribution| &distribution.local_suites)
    }

    /// Returns the suites that must not run on peers.
    pub fn local_suite_ids(&self) -> BTreeSet<SuiteId> {
        self.local_suites().iter().map(|suite| suite.id).collect()
    }

    /// Returns the scheduler's source of peers, if any may be used.
    pub fn peer_source(&self) -> Option<Box<dyn PeerSource>> {
        Some(Box::new(self.peers.as_ref().ok()?.clone()))
    }

    /// Returns the permits for HEAVY tests and groups, if the local daemon is reachable.
    pub fn permits(&self, max_heavy: usize) -> Option<Arc<DaemonPermits>> {
        self.search
            .daemon
            .as_ref()
            .map(|daemon| daemon.session.permits(max_heavy))
    }

    /// Adds the reporter that sends the run's progress to the local daemon, if it is reachable.
    pub(crate) fn report_progress(&self, reporters: &ReporterSet<'_>, plan: &TestPlan) {
        if let Some(daemon) = &self.search.daemon {
            let session = daemon.session.clone();
            let reporter =
                ProgressReporter::new(session, &plan.root, plan.build_matrix.suite_names());
            reporters.add(FinalEventStage::Live, reporter);
        }
    }

    /// Adds the reporter that lists the paths that were not sent to peers, if the run uses peers.
    pub(crate) fn report_omitted_paths(&self, reporters: &ReporterSet<'_>) {
        if let Ok(peers) = &self.peers {
            let hint = Arc::clone(&peers.omission_hint);
            reporters.add(FinalEventStage::Live, OmittedPathsReporter::new(hint));
        }
    }

    /// Prints why paired machines were not used, if the run was long enough to benefit from them.
    pub fn explain_unused_peers(&self, machines: &MachineOptions, elapsed: Duration) {
        let mut times = vec![ExplanationTime::AfterRun];
        if elapsed >= self.setup.delay(machines) {
            times.push(ExplanationTime::AfterJoinTime);
        }
        if elapsed >= machines.network_min_seconds.unwrap_or(LONG_RUN).0 {
            times.push(ExplanationTime::AfterLongRun);
        }
        for message in self.explanations(machines, &times) {
            notice!("runner: {message}");
        }
    }

    /// Estimates the number of slots that peers will add to the run.
    pub fn expected_slots(&self) -> usize {
        self.peers
            .as_ref()
            .map_or(0, |peers| peers.peers.len() * ASSUMED_SLOTS)
    }

    /// Releases the claimed slots.
    pub async fn close(self) {
        // Drop the last handles to the session so that it closes. The rest of the run has already
        // dropped its handles.
        drop(self.peers);
        if let Some(daemon) = self.search.daemon {
            daemon.close().await;
        }
    }
}

/// Returns what to say about a local daemon that has not answered, if anything.
fn absence_message(
    error: &PeersError,
    is_relied_on: bool,
    machines: &MachineOptions,
) -> Option<String> {
    match error {
        _ if is_relied_on => Some(format!("no peers until your peerd answers: {error}")),
        // People stop their daemon on purpose, so this is only a reminder for an interactive user.
        PeersError::NotRunning(_) => (io::stderr().is_terminal()
            && is_paired(machines.home.clone()))
        .then(|| "to use your paired machines, run `peerd start`".into()),
        _ => Some(format!("paired machines were not used: {error}")),
    }
}

/// Raises the open file limit, so that it suffices for these local slots and peers.
fn raise_file_limit_for_peers(slots: usize, peers: usize) -> Result<(), PeersError> {
    // Each peer needs one descriptor for its connection and one for the file being sent.
    const PER_PEER: u64 = 2;
    // The descriptors reserved for the rest of the process already cover this many peers.
    const FREE_PEERS: usize = 8;
    let needed = descriptors_for(slots) + PER_PEER * peers.saturating_sub(FREE_PEERS) as u64;
    let limit = raise_open_file_limit(needed);
    if limit < needed {
        return Err(PeersError::OpenFileLimit { limit, peers });
    }
    Ok(())
}
