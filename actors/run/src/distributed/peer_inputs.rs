//! Connects a request to [`flotilla_distribution`], which decides what peers get.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_distribution::{
    CandidateSuite, CheckoutQueries, DistributionPlan, ExcludedPattern, GitFailure, OmittedPaths,
    PeerEnvironment, PeerPolicy, ProjectSettings, RunShipments, UserNotice,
};
use flotilla_messages::packet::EngineSpec;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::trust::identity::HomeDir;
use flotilla_options::{Origin, key};
use flotilla_os::PathExt;
use flotilla_os::git::GitFile;
use flotilla_plan::plan::GitClient;
use flotilla_plan::request::{MachineOptions, RunRequest};
use flotilla_plan::tree::environment;
use flotilla_proxy::peers::{LazyInputs, SelectedInputs};
use flotilla_proxy::proxy::{InputSelector, PlatformBuilds};
use flotilla_store::inputs::InputSelection;
use flotilla_suites::{BuildMatrix, SuiteInputs, v8_data_dirs};

use super::executors::credential_files;
use super::fingerprint::query_fingerprints;
use super::no_peers::PeersError;
use crate::machines::PeerSearchContext;

/// Decides which of the tests' variables are sent.
pub fn peer_environment(
    PeerSearchContext {
        request,
        build_matrix,
        ..
    }: &PeerSearchContext<'_>,
) -> PeerEnvironment {
    let variables = environment::for_tests(request, build_matrix.environment_rules());
    PeerEnvironment::new(
        variables,
        &request.machines.env,
        &build_matrix.main_engine(),
        &request.test_target.root,
        build_matrix.has_only_v8_suites(),
    )
}

/// Decides which suites run on peers.
pub fn decide_distribution(
    search_context: &PeerSearchContext<'_>,
    variables: &PeerEnvironment,
    policy: PeerPolicy,
) -> Result<Arc<DistributionPlan>, PeersError> {
    let mut suites = Vec::new();
    for (build, tree) in (0..).zip(search_context.build_matrix.trees()) {
        for (number, SuiteInputs { name, inputs }) in (0..).zip(tree.inputs()?) {
            suites.push(CandidateSuite {
                id: (build, number),
                name: name.into(),
                inputs,
            });
        }
    }
    let project = project(search_context.request, policy);
    let checkout = RunCheckout::new(search_context);
    let distribution = DistributionPlan::new(project, suites, variables, &checkout)?;
    Ok(Arc::new(distribution))
}

/// Returns the files to send to peers, which are selected lazily on first use.
pub fn lazy_inputs(
    search_context: &PeerSearchContext<'_>,
    distribution: &Arc<DistributionPlan>,
) -> Arc<LazyInputs> {
    let checkout = RunCheckout::new(search_context);
    let distribution = Arc::clone(distribution);
    Arc::new(LazyInputs::new(Box::new(move || {
        match distribution.shipments(&checkout) {
            Ok(shipments) => Ok(checkout.with_fingerprints(distribution, shipments)),
            Err(error) => Err(Arc::new(error)),
        }
    })))
}

/// Repeats the selection of a run's input files, and remembers the paths that the original
/// selection omitted.
struct RunSelector {
    distribution: Arc<DistributionPlan>,
    checkout: RunCheckout,
    omitted: OmittedPaths,
}

impl InputSelector for RunSelector {
    fn select_again(&self) -> Option<Vec<InputSelection>> {
        let all = self.distribution.shipments(&self.checkout);
        let all = all.inspect_err(|error| log::info!("cannot select the inputs again: {error}"));
        let shipments = all.ok().filter(|all| !all.has_git_failed)?.shipments;
        Some(
            shipments
                .into_iter()
                .map(|shipment| shipment.selection)
                .collect(),
        )
    }

    fn omission_hint(&self, output: &str) -> Option<String> {
        self.omitted.hint(output)
    }
}

impl fmt::Debug for RunSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunSelector").finish_non_exhaustive()
    }
}

/// The checkout of a run, in a form that another thread can query.
struct RunCheckout {
    request: RunRequest,
    build_matrix: Arc<BuildMatrix>,
}

impl RunCheckout {
    fn new(search_context: &PeerSearchContext<'_>) -> Self {
        Self {
            request: search_context.request.clone(),
            build_matrix: Arc::clone(search_context.build_matrix),
        }
    }

    /// Converts `all` to the [`SelectedInputs`] that proxies use. Runs each shipment's engine to
    /// get its version fingerprint.
    fn with_fingerprints(
        self,
        distribution: Arc<DistributionPlan>,
        all: RunShipments,
    ) -> SelectedInputs {
        let mut selected = SelectedInputs {
            sent_although_ignored: all.sent_although_ignored,
            withheld: all.withheld,
            ..SelectedInputs::default()
        };
        for notice in all.notices {
            let messages = match notice {
                UserNotice::OutsideFiles(_) | UserNotice::HiddenDirectory(_) => {
                    &mut selected.transfer_notices
                }
                _ => &mut selected.warnings,
            };
            messages.push(notice.to_string());
        }
        for mut shipment in all.shipments {
            if let EngineSpec::Native(native) = &mut shipment.engine
                && let Some(runner) = self.build_matrix.command_runner()
            {
                native.fingerprints = query_fingerprints(
                    &self.request,
                    &shipment.inputs,
                    runner,
                    &mut selected.warnings,
                );
            }
            let platform = PlatformBuilds {
                engine: shipment.engine,
                lacks: shipment.lacks,
                smoke_tests: shipment.inputs.smoke_tests,
            };
            selected.platforms.push((platform, shipment.selection));
        }
        selected.selector = Some(Arc::new(RunSelector {
            distribution,
            checkout: self,
            omitted: all.omitted,
        }));
        selected
    }
}

fn project(request: &RunRequest, policy: PeerPolicy) -> ProjectSettings {
    let root = &request.test_target.root;
    let machines = &request.machines;
    let here = request.environment.here.as_ref().unwrap_or(root);
    let excluded = request.excluded_inputs().map(|pattern| ExcludedPattern {
        pattern: pattern.value.into(),
        typed_in: (pattern.origin == Origin::CommandLine).then(|| here.clone()),
    });
    let mut withheld = credential_files(machines, root);
    // These may be in the project, and change in every run, so that an action cache would never hit.
    withheld.extend(["/dev/stdout", "/dev/stderr"].map(PathBuf::from));
    withheld.extend(request.environment.cache_directory.clone());
    withheld.extend(request.outputs.files().cloned());
    let has_unreadable_exclusions = request.test_target.has_unreadable_exclusions;
    let is_request_typed = machines.executors.specifies_machines()
        || [
            key!(MachineOptions.network),
            key!(MachineOptions.peer),
            key!(MachineOptions.local_jobs),
        ]
        .into_iter()
        .any(|key| request.origins.is_typed(key));
    let may_consent = is_request_typed || !has_unreadable_exclusions;
    ProjectSettings {
        root: root.clone(),
        is_root_named: request.test_target.is_root_named,
        asks_for_machines: policy.asks_for_machines && may_consent,
        distribute: machines.distribute,
        included: machines.included().map(|path| root.join(path)).collect(),
        excluded: excluded.collect(),
        has_unreadable_exclusions,
        named_paths: request.named_paths(),
        data_dirs: v8_data_dirs()
            .map(|dir| root.join("test").join(dir))
            .collect(),
        withheld,
        key_dir: home_with_key(machines.home.clone(), root),
        user_home: std::env::home_dir().and_then(|home| home.real_path().ok()),
        umask: flotilla_os::machine::umask().unwrap_or_default(),
        search_path: request.environment.variable("PATH").map(Into::into),
        library_path: environment::library_path(request),
    }
}

impl CheckoutQueries for RunCheckout {
    fn files(&self, dir: &Path) -> Result<Option<Vec<GitFile>>, GitFailure> {
        let git = GitClient::new(&self.request);
        let files = match git.manages(dir) {
            Ok(true) => git.files(dir).map(Some),
            other => other.map(|_| None),
        };
        files.map_err(|error| GitFailure(untrusted_text(error.to_string().as_bytes(), LONG)))
    }

    fn test_files(
        &self,
        build: u32,
        suite: &str,
        is_wanted: &dyn Fn(&Path) -> bool,
    ) -> Vec<PathBuf> {
        let tree = self.build_matrix.trees().nth(build as usize);
        tree.map_or_default(|tree| tree.test_files(suite, is_wanted))
    }
}

/// Returns the canonical path of the directory to protect because it contains this machine's key.
/// This is `peerd`'s home (`named`, if given), or only the key's directory if the tree at `root` is
/// inside the home.
fn home_with_key(named: Option<PathBuf>, root: &Path) -> Option<PathBuf> {
    // A home that does not exist has no key to protect.
    let home = HomeDir::find(named)?;
    let whole = home.path().real_path().ok()?;
    if root.starts_with(&whole) {
        home.key_file().parent()?.real_path().ok()
    } else {
        Some(whole)
    }
}
