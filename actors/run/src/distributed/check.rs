//! Checks whether the machines in a request are usable, for `runner peers`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use flotilla_distribution::{LocalCapacity, explain};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::{counted, short_list};
use flotilla_messages::{PeerRole, PeerRoleChange};
use flotilla_plan::request::RunRequest;
use flotilla_proxy::launch::{WorkerLaunchMethod, WorkerLaunchers};
use flotilla_proxy::peers::PeersOptions;
use flotilla_proxy::proxy::{PeerTarget, PeerTransport, check_port};
use flotilla_store::inputs::{StatCache, scan};

use super::daemons::{FoundPeers, expiring_trust};
use super::executors::ExecutorsError;
use super::network::{AvailablePeers, PeerSearchSetup};
use super::peer_inputs::{decide_distribution, lazy_inputs};
use crate::machines::{ExecutorRow, MachineReport, PeerSearchContext};

/// The number of ignored paths, and of withheld ones, that are listed without `--verbose`.
const MAX_LISTED_PATHS: usize = 20;

impl ExecutorRow {
    /// Creates a row from the executor's description of itself, or from the reason why it is not
    /// used.
    fn new(name: &str, by: &'static str, answer: Result<String, impl Display>) -> Self {
        Self {
            name: name.to_owned(),
            by,
            is_used: answer.is_ok(),
            details: answer.unwrap_or_else(|reason| reason.to_string()),
        }
    }
}

/// Checks all executors concurrently, without sending inputs or running tests.
///
/// # Errors
/// Fails if the settings are invalid.
pub fn check_machines(
    search_context: &PeerSearchContext<'_>,
) -> Result<MachineReport, ExecutorsError> {
    let setup = PeerSearchSetup::new(search_context)?;
    Ok(actix_rt::System::new().block_on(check_network(setup, search_context)))
}

async fn check_network(
    setup: PeerSearchSetup,
    search_context: &PeerSearchContext<'_>,
) -> MachineReport {
    let jobs = counted(search_context.slots, "job");
    let jobs = match setup.foreign.as_slice() {
        _ if search_context.slots == 0 => Err("--local-jobs=0".to_owned()),
        [] => Ok(jobs),
        [first, ..] if setup.policy.capacity == LocalCapacity::NoBuild => Err(first.to_string()),
        [first, ..] => Ok(format!("{jobs}, but not for all builds: {first}")),
    };
    let mut rows = vec![ExecutorRow::new("this machine", "", jobs)];
    let mut network = setup.find(search_context, false).await;
    let peer_rows = match &network.peers {
        Ok(peers) => check_all(peers.clone()).await,
        Err(_) => Vec::new(),
    };
    let has_unusable = peer_rows.iter().any(|row| !row.is_used)
        || network.why_no_peers().is_some_and(|why| !why.is_expected);
    rows.extend(peer_rows);
    if let Some(address) = &search_context.request.machines.launch.join.listen {
        let details = format!("those that join at {} during a run", address.text);
        rows.push(ExecutorRow::new(
            "workers",
            "listen",
            Ok::<_, String>(details),
        ));
    }
    for PeerRoleChange { peer, role } in network.take_unusable() {
        if let PeerRole::Idle { reason } | PeerRole::Out { reason } = role {
            rows.push(ExecutorRow::new(&peer, "peerd", Err(reason)));
        }
    }
    let why_no_peers = network.why_no_peers().map(ToString::to_string);
    if let Some(why) = &network.why_no_daemons
        && why_no_peers.is_none()
        && !why.is_expected
    {
        rows.push(ExecutorRow::new("paired machines", "peerd", Err(why)));
    }
    let mut report = MachineReport {
        rows,
        why_no_peers,
        has_unusable,
        sent: BTreeMap::new(),
        notes: Vec::new(),
    };
    if let Err(error) = describe_inputs(&mut network, search_context, &mut report) {
        let note = error.to_string();
        if network.peers.is_ok() && network.is_wanted {
            // A run could not use any of the machines that have just answered.
            report.why_no_peers = Some(note);
            report.has_unusable = true;
        } else if report.why_no_peers.as_ref() != Some(&note) {
            report.notes.push(note);
        }
    }
    if network.search.daemon.is_some()
        && let Some(warnings) = expiring_trust(search_context.request.machines.home.clone()).await
    {
        report.notes.extend(warnings);
    }
    network.close().await;
    report
}

/// Adds what peers would get to the report, even if there are none.
fn describe_inputs(
    network: &mut AvailablePeers,
    search_context: &PeerSearchContext<'_>,
    report: &mut MachineReport,
) -> Result<(), Box<dyn Error>> {
    let setup = &network.setup;
    let distribution = match network.distribution.take() {
        Some(distribution) => distribution,
        None => {
            let decided = decide_distribution(search_context, &setup.environment, setup.policy)?;
            for notice in &decided.unused_inputs {
                search_context.request.warn(notice);
            }
            decided
        }
    };
    report.notes = explain(&distribution.local_suites, |_| true);
    let inputs = match &network.peers {
        Ok(peers) => Arc::clone(&peers.inputs),
        Err(_) => lazy_inputs(search_context, &distribution),
    };
    let selected = inputs.as_ref().as_ref().map_err(Arc::clone)?;
    report.notes.extend_from_slice(&selected.warnings);
    report.notes.extend_from_slice(&selected.transfer_notices);
    let mut cache = StatCache::load(FoundPeers::none(search_context.request).cache);
    let mut ignored = BTreeSet::new();
    for (_, selection) in &selected.platforms {
        let tree = scan(selection, &mut cache)?;
        // The user's exclusions are only applied by the scan, so list just the git-ignored files
        // that it kept.
        for file in &tree.scanned {
            let parts = file.path.trim_prefix(&selection.root).ancestors();
            let listed = parts.filter(|part| selected.sent_although_ignored.contains(*part));
            ignored.extend(listed.last().map(Path::to_owned));
        }
        report.notes.extend(tree.unsent.notice());
        for place in tree.programs.stubs.keys() {
            report.notes.push(format!("tests that start {} run here: it would not load the same libraries on other machines", place.display()));
        }
        let sizes = if search_context.request.outputs.is_verbose() {
            tree.file_sizes()
        } else {
            tree.part_sizes()
        };
        for (path, size) in sizes {
            let name = path.trim_prefix(&selection.root);
            let largest = report.sent.entry(name.into()).or_default();
            *largest = size.max(*largest);
        }
    }
    let request = search_context.request;
    if !ignored.is_empty() {
        report.notes.push(format!(
            "git ignores these paths, but other machines would get them: {}\n\
             help: withhold any secrets with --inputs '!PATTERN'",
            path_list(&ignored, request)
        ));
    }
    if !selected.withheld.is_empty() {
        report.notes.push(format!(
            "these untracked paths stay here, because they or their directories are hidden or private: {}\n\
             help: if tests need any of them, add those to git or to `inputs`",
            path_list(&selected.withheld, request)
        ));
    }
    Ok(())
}

/// Lists paths that are relative to the root. Directories come first, so that the object files of a
/// build in the source tree don't crowd them out.
fn path_list(paths: &BTreeSet<PathBuf>, request: &RunRequest) -> String {
    let mut names = Vec::new();
    for path in paths {
        let is_dir = request.test_target.root.join(path).is_dir();
        let name = untrusted_text(path.as_os_str().as_encoded_bytes(), LONG);
        names.push(if is_dir { name + "/" } else { name });
    }
    names.sort_by_key(|name| !name.ends_with('/'));
    if request.outputs.is_verbose() || names.len() <= MAX_LISTED_PATHS {
        names.join(", ")
    } else {
        short_list(names, MAX_LISTED_PATHS) + " (-v lists all)"
    }
}

async fn check_all(peers: PeersOptions) -> Vec<ExecutorRow> {
    let launchers = Rc::new(WorkerLaunchers::new(peers.launch.clone(), peers.timeout));
    let peers = Rc::new(peers);
    let is_additional_pilot = |target: &&PeerTarget| {
        matches!(
            target.transport,
            PeerTransport::Worker(WorkerLaunchMethod::Pilot(2..))
        )
    };
    let check_target = |target: &PeerTarget| {
        actix_rt::spawn(check_target(
            target.clone(),
            Rc::clone(&peers),
            Rc::clone(&launchers),
        ))
    };
    let checks: Vec<_> = peers
        .peers
        .iter()
        .filter(|target| !is_additional_pilot(target))
        .map(check_target)
        .collect();
    let mut rows = Vec::new();
    for check in checks {
        rows.extend(check.await);
    }
    rows
}

async fn check_target(
    target: PeerTarget,
    peers: Rc<PeersOptions>,
    launchers: Rc<WorkerLaunchers>,
) -> ExecutorRow {
    let PeerTarget {
        mut name,
        transport,
        key,
    } = target;
    // An error in selecting the inputs is reported in its own row, so ignore it for this peer.
    let inputs = peers.inputs.as_ref().as_ref().ok();
    let fits = |arch: &str| inputs.is_none_or(|inputs| inputs.has_build_for(arch));
    match transport {
        PeerTransport::Port(address) => {
            let keys = key.map_or_else(|| peers.trusted.clone(), |key| vec![key]);
            let with_join_note = |text: String| match peers.after.as_secs() {
                0 => text,
                seconds => format!("{text}; joins after {seconds} s (--network-min-seconds)"),
            };
            let checked = check_port(address, &peers.identity, keys, fits).await;
            ExecutorRow::new(&name, "peerd", checked.map(with_join_note))
        }
        PeerTransport::Worker(start) => {
            let by = match start {
                WorkerLaunchMethod::Ssh(_) => "ssh",
                WorkerLaunchMethod::Command(_) => "launch",
                WorkerLaunchMethod::Pilot(_) => "slurm",
                WorkerLaunchMethod::Joins(_) => "listen",
            };
            if let Some(slurm) = peers
                .launch
                .slurm
                .as_ref()
                .filter(|slurm| by == "slurm" && slurm.pilots > 1)
            {
                name = format!("{name} to {}", slurm.pilots);
            }
            ExecutorRow::new(&name, by, launchers.check(&start, fits).await)
        }
        PeerTransport::Gateway => {
            let gateway = peers.gateway.as_ref().map(Arc::clone);
            let check = move || gateway.ok_or("there is no gateway")?.check();
            let checked = actix_rt::task::spawn_blocking(check).await;
            let checked = checked.unwrap_or_else(|panic| Err(panic.into()));
            ExecutorRow::new(&name, "remote", checked)
        }
    }
}
