//! Distributed runs produce the same results as local runs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::packet::{EngineSpec, NativeEngine};
use flotilla_messages::{
    Event, EventKind, ExecSettings, Reporter, RunEnd, RunSummary, TestCase, TestReport,
    VerdictCounts,
};
use flotilla_net::link::LinkTimeouts;
use flotilla_net::trust::identity::ListenAddresses;
use flotilla_proxy::peers::{LazyInputs, PeersOptions, SelectedInputs};
use flotilla_proxy::proxy::{DifferencePolicy, PeerTarget, PeerTransport, PlatformBuilds};
use flotilla_run::drive::{DriveError, RunOptions, StopSource, drive};
use flotilla_scheduler::{CrossCheckPolicy, StopRequest};
use flotilla_store::inputs::{InputSelection, MappedPath};
use flotilla_suites::{SelectOptions, TestTree, TreeOptions};
use support::Fixture;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::harness::{Cluster, Polls};

/// Creates a tree with tests that pass, fail, crash, hang and flood.
pub fn tree() -> Fixture {
    let fixture = Fixture::with(&[
        ("fail", "echo to stdout; echo to stderr >&2; exit 3"),
        ("crash", "kill -SEGV $$"),
        ("hang", "sleep 1000 & sleep 1000"),
        ("flood", "head -c 300000 /dev/zero | tr '\\0' x; exit 1"),
        ("where", "pwd; echo \"$1 $2\"; exit 1"),
        ("known", "exit 1"),
        ("leaves", "setsid sleep 1000 &\nexit 0"),
    ]);
    for number in 0..20 {
        fixture.test(&format!("pass{number}"), "exit 0");
    }
    fixture.status("[[ALWAYS, {'known': [FAIL]}]]");
    fixture
}

pub fn open(fixture: &Fixture, timeout: u32) -> Arc<TestTree> {
    let options = TreeOptions {
        root: fixture.root().into(),
        random_seed: 42,
        timeout: Some(timeout.into()),
        select: SelectOptions {
            variants: Some("default".into()),
            ..SelectOptions::default()
        },
        ..TreeOptions::default()
    };
    Arc::new(TestTree::open(options).unwrap())
}

pub fn options(root: &Path, jobs: usize, peers: Option<PeersOptions>) -> RunOptions {
    let marker = ("FIXTURE".into(), root.into());
    RunOptions {
        root: root.into(),
        jobs,
        env: vec![("PATH".into(), std::env::var_os("PATH").unwrap()), marker],
        exec: ExecSettings {
            output_cap: 10_000,
            ..ExecSettings::default()
        },
        check_policy: CrossCheckPolicy::Off,
        peers: peers.map(|peers| Box::new(peers) as _),
        ..RunOptions::default()
    }
}

pub fn peers(cluster: &Cluster, tree: &TestTree, of: &[usize]) -> PeersOptions {
    let mut inputs = flotilla_suites::PeerInputs::default();
    for suite in tree.inputs().unwrap() {
        inputs.merge(suite.inputs.unwrap());
    }
    let home = cluster.peers[0].home();
    let root = tree_root(tree);
    let placed = |source: &PathBuf| MappedPath {
        source: source.clone(),
        place: inputs.place_of(source, &root),
    };
    let files = inputs.programs.values().flat_map(|program| &program.files);
    let target = |&number: &usize| {
        let address: SocketAddr = cluster.daemon(number).addresses().work;
        let name = format!("peer{number}");
        PeerTarget {
            name,
            transport: PeerTransport::Port(address),
            key: Some(cluster.peers[number].fingerprint),
        }
    };
    // Like a real run, send the files in the root unless they are hidden.
    let mut chosen = Vec::from_iter(inputs.named.clone());
    for entry in root.read_dir().unwrap().flatten() {
        if entry.path().is_file() && !entry.file_name().to_string_lossy().starts_with('.') {
            chosen.push(entry.file_name().into());
        }
    }
    let selection = InputSelection {
        admitted: None,
        optional: BTreeSet::new(),
        linked: Vec::new(),
        withheld: Vec::new(),
        excluded: Vec::new(),
        root: root.clone().into(),
        chosen,
        placed: files.map(placed).collect(),
        program_rule: None,
    };
    let engine = EngineSpec::Native(NativeEngine {
        probes: inputs.probes(&root),
        ..NativeEngine::here()
    });
    let platform = PlatformBuilds {
        engine,
        smoke_tests: inputs.smoke_tests,
        lacks: Vec::new(),
    };
    let selected = SelectedInputs {
        platforms: vec![(platform, selection)],
        ..SelectedInputs::default()
    };
    PeersOptions {
        logical_root: None,
        warnings: Vec::new(),
        is_verbose: false,
        identity: Arc::new(home.identity().unwrap()),
        peers: of.iter().map(target).collect(),
        launch: Default::default(),
        gateway: None,
        others_join: false,
        difference_policy: DifferencePolicy::Warn,
        suite_locales: Default::default(),
        omission_hint: Arc::default(),
        trusted: Vec::new(),
        after: Duration::ZERO,
        skips_delay_if_long: false,
        inputs: Arc::new(LazyInputs::new(Box::new(|| Ok(selected)))),
        has_several_platforms: false,
        stat_cache_file: home.path().join("data/inputs"),
        conditions: Default::default(),
        bases_dir: Some(home.path().join("bases")),
        env: vec![
            ("LANG".into(), "C".into()),
            ("FIXTURE".into(), root.to_string_lossy().into()),
        ],
        timeout: Duration::from_mins(2),
        infra_wait: Duration::from_mins(1),
        timeouts: LinkTimeouts::default(),
        daemon: None,
    }
}

fn tree_root(tree: &TestTree) -> PathBuf {
    let build = tree.description().build_dir.unwrap();
    build.parent().unwrap().to_owned()
}

type Seen = Rc<RefCell<Vec<EventKind>>>;

/// A reporter that keeps all events and calls `at` for each.
struct Watcher {
    seen: Seen,
    at: Box<dyn FnMut(&EventKind)>,
}

impl Reporter for Watcher {
    fn event(&mut self, event: &Event) {
        // Like the relay of a real run, ignore what happens while the peers are disconnected.
        if matches!(self.seen.borrow().last(), Some(EventKind::RunFinished(_))) {
            return;
        }
        (self.at)(&event.kind);
        self.seen.borrow_mut().push(event.kind.clone());
    }
}

/// Whether the event assigns a second attempt to this machine, as a cross-check does.
pub fn is_local_check(event: &EventKind) -> bool {
    matches!(event, EventKind::Placed(placed) if placed.place.peer().is_none() && placed.attempt > 1)
}

/// The results of a run.
pub struct Ran {
    result: Result<RunEnd, DriveError>,
    events: Vec<EventKind>,
}

impl Ran {
    pub async fn of(options: RunOptions, tree: &Arc<TestTree>) -> Self {
        Self::watched(options, tree, |_, _| {}).await
    }

    pub async fn watched(
        options: RunOptions,
        tree: &Arc<TestTree>,
        mut at: impl FnMut(&EventKind, &UnboundedSender<StopRequest>) + 'static,
    ) -> Self {
        let seen = Seen::default();
        let (stop, stops) = unbounded_channel();
        let at = Box::new(move |event: &EventKind| at(event, &stop));
        let watcher = Watcher {
            seen: Rc::clone(&seen),
            at,
        };
        let cases = Arc::clone(tree) as Arc<dyn flotilla_messages::TestCaseProvider>;
        let result = drive(
            options,
            cases,
            Box::new(watcher),
            StopSource::Channel(stops),
        )
        .await;
        let events = seen.borrow().clone();
        Self { result, events }
    }

    pub fn summary(&self) -> &RunSummary {
        &self.end().summary
    }

    pub fn exit_code(&self) -> u8 {
        self.end().conclusion().exit_code.into()
    }

    fn end(&self) -> &RunEnd {
        self.result
            .as_ref()
            .unwrap_or_else(|error| panic!("{error}: {:#?}", self.notices()))
    }

    pub fn reports(&self) -> impl Iterator<Item = &TestReport> {
        self.events.iter().filter_map(|event| match event {
            EventKind::Finished(report) => Some(&**report),
            _ => None,
        })
    }

    /// Returns the events in order.
    pub fn events(&self) -> impl Iterator<Item = &EventKind> {
        self.events.iter()
    }

    pub fn notices(&self) -> Vec<&str> {
        let mut notices = Vec::new();
        for event in &self.events {
            if let EventKind::Notice(text) = event {
                notices.push(text.as_str());
            }
        }
        notices
    }

    /// Returns the outcome of each test with its details, except place and time.
    pub fn verdicts(&self) -> BTreeMap<String, String> {
        let told = |report: &TestReport| {
            let output = report.output.as_ref().map(|output| {
                // The output of tests that ended as expected stays where they ran.
                let kept = !report.as_expected;
                (
                    output.exit,
                    output.timed_out,
                    kept.then(|| (output.stdout.clone(), output.stderr.clone())),
                )
            });
            // A check is a further attempt.
            let case = report.case.clone().map(|case| TestCase {
                earlier_attempts: 0,
                ..case
            });
            let told = (
                report.outcome,
                report.as_expected,
                &report.why,
                case,
                output,
            );
            (report.name.to_string(), format!("{told:?}"))
        };
        let verdicts: BTreeMap<_, _> = self.reports().map(told).collect();
        assert_eq!(
            verdicts.len(),
            self.reports().count(),
            "a test has two verdicts"
        );
        verdicts
    }

    pub fn places(&self) -> BTreeMap<String, u64> {
        let mut places = BTreeMap::new();
        for report in self.reports() {
            let name = report.place.peer().unwrap_or("here").to_owned();
            *places.entry(name).or_default() += 1;
        }
        places
    }
}

/// Starts daemons. The others trust the first, whose identity runs tests, and are trusted by it.
pub async fn cluster(peers: usize) -> Cluster {
    let mut cluster = Cluster::new(peers);
    for number in 0..peers {
        cluster.up(number).await;
    }
    for other in 1..peers {
        cluster.approve(0, other).await;
        cluster.approve(other, 0).await;
    }
    cluster
}

#[actix_rt::test]
async fn verdicts_and_exit_code_are_the_same_on_one_machine_on_one_peer_and_on_three() {
    let fixture = tree();
    let tree = open(&fixture, 3);
    let root = fixture.root();
    let here = Ran::of(options(&root, 2, None), &tree).await;
    assert_eq!(here.exit_code(), 1);
    assert_eq!(here.reports().count(), 27);
    let cluster = cluster(4).await;
    for of in [&[1][..], &[1, 2, 3]] {
        let there = Ran::of(options(&root, 0, Some(peers(&cluster, &tree, of))), &tree).await;
        // Daemons of other tests in this process may end a process that was left behind before it
        // is counted.
        let counts = |ran: &Ran| VerdictCounts {
            leaked: 0,
            ..ran.summary().counts
        };
        assert_eq!(counts(&there), counts(&here), "{:?}", there.notices());
        for (name, verdict) in here.verdicts() {
            assert_eq!(there.verdicts()[&name], verdict, "{name} on {of:?}");
        }
        assert_eq!(there.places().values().sum::<u64>(), 27);
        assert!(!there.places().contains_key("here"));
    }
    let mixed = Ran::of(
        options(&root, 1, Some(peers(&cluster, &tree, &[1, 2]))),
        &tree,
    )
    .await;
    assert_eq!(mixed.verdicts(), here.verdicts());
    cluster.end().await;
    assert!(fixture.processes().is_empty());
}

/// Creates a tree with this many tests of 50 ms.
pub fn slow_tree(tests: usize) -> Fixture {
    let fixture = Fixture::new();
    for number in 0..tests {
        fixture.test(&format!("pass{number}"), "sleep 0.05");
    }
    fixture
}

/// A tree as [`slow_tree`] makes it, whose tests wait on this host, but not on peers, until the
/// gate opens. A run lasts until what a test is about has happened, however busy the machine is.
pub fn gated_tree(tests: usize) -> (Fixture, Gate) {
    let fixture = Fixture::new();
    for number in 0..tests {
        let script = r#"case $PWD in "$FIXTURE"*) until [ -e "$FIXTURE/gate" ]; do sleep 0.05; done; esac; sleep 0.05"#;
        fixture.test(&format!("pass{number}"), script);
    }
    let gate = Gate(fixture.root().join("gate"));
    (fixture, gate)
}

/// What the tests of a [`gated_tree`] wait for.
pub struct Gate(PathBuf);

impl Gate {
    /// Lets the tests on this host go on if the event is a notice that contains `says`.
    pub fn open_at(&self, event: &EventKind, says: &str) {
        if matches!(event, EventKind::Notice(text) if text.contains(says)) {
            std::fs::write(&self.0, "").unwrap();
        }
    }
}

#[actix_rt::test]
async fn a_peer_that_leaves_amid_a_run_costs_no_verdict() {
    let fixture = slow_tree(60);
    let tree = open(&fixture, 60);
    let mut cluster = cluster(3).await;
    let options = options(&fixture.root(), 1, Some(peers(&cluster, &tree, &[1, 2])));
    let mut leaving = cluster.peers[1].daemon.take();
    let ran = Ran::watched(options, &tree, move |event, _| {
        if let EventKind::Finished(report) = event
            && report.place.peer() == Some("peer1")
            && let Some(daemon) = leaving.take()
        {
            actix_rt::spawn(async move { daemon.stop("the test says so").await });
        }
    })
    .await;
    assert_eq!(ran.exit_code(), 0);
    assert_eq!(ran.verdicts().len(), 60);
    let said = ran
        .notices()
        .into_iter()
        .find(|notice| notice.starts_with("lost peer1: "));
    assert!(said.unwrap().contains("the test says so"), "{said:?}");
    cluster.end().await;
    assert!(fixture.processes().is_empty());
}

#[actix_rt::test]
async fn a_run_without_local_jobs_ends_when_its_last_peer_has_left() {
    let fixture = slow_tree(60);
    let tree = open(&fixture, 60);
    let mut cluster = cluster(2).await;
    let peers = PeersOptions {
        infra_wait: Duration::from_secs(1),
        ..peers(&cluster, &tree, &[1])
    };
    let options = options(&fixture.root(), 0, Some(peers));
    let mut leaving = cluster.peers[1].daemon.take();
    let ran = Ran::watched(options, &tree, move |event, _| {
        if let EventKind::Finished(_) = event
            && let Some(daemon) = leaving.take()
        {
            actix_rt::spawn(async move { daemon.stop("the test says so").await });
        }
    })
    .await;
    let error = ran.result.unwrap_err().to_string();
    assert!(
        error.contains("no usable peers") && error.contains("the test says so"),
        "{error}"
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn a_peer_that_does_not_trust_this_machine_is_named_and_the_run_continues_without_it() {
    let fixture = slow_tree(40);
    let tree = open(&fixture, 60);
    let mut cluster = Cluster::start(2).await;
    cluster.approve(0, 1).await;
    let options = options(&fixture.root(), 1, Some(peers(&cluster, &tree, &[1])));
    let ran = Ran::of(options, &tree).await;
    assert_eq!(ran.exit_code(), 0);
    let said = ran
        .notices()
        .into_iter()
        .find(|notice| notice.starts_with("peer1 is not used: "));
    assert!(
        said.unwrap().contains("the peer does not trust our key"),
        "{said:?}"
    );
    cluster.down(1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn an_interrupted_run_leaves_nothing_on_its_peers() {
    let fixture = Fixture::with(&[
        ("a", "sleep 1000"),
        ("b", "sleep 1000"),
        ("c", "sleep 1000"),
    ]);
    let tree = open(&fixture, 1000);
    let cluster = cluster(2).await;
    let options = options(&fixture.root(), 0, Some(peers(&cluster, &tree, &[1])));
    let ran = Ran::watched(options, &tree, |event, stop| {
        if let EventKind::Started { .. } = event {
            stop.send(StopRequest::Interrupt).unwrap();
        }
    })
    .await;
    assert_eq!((ran.exit_code(), ran.summary().not_run), (3, 3));
    let mut polls = Polls::new();
    while !fixture.processes().is_empty() {
        assert!(polls.next().await, "processes are left on the peer");
    }
    cluster.end().await;
}

#[actix_rt::test]
async fn two_runs_at_once_both_get_through_one_peer() {
    let one = slow_tree(20);
    let other = slow_tree(20);
    let trees = [open(&one, 60), open(&other, 60)];
    let cluster = cluster(2).await;
    let [one, other] = &trees;
    let options = |tree| options(&tree_root(tree), 0, Some(peers(&cluster, tree, &[1])));
    let (one, other) = tokio::join!(Ran::of(options(one), one), Ran::of(options(other), other));
    for ran in [one, other] {
        assert_eq!((ran.exit_code(), ran.verdicts().len()), (0, 20));
    }
    cluster.end().await;
}

#[actix_rt::test]
async fn the_runner_itself_uses_a_peer_that_is_named() {
    let fixture = Arc::new(tree());
    let cluster = cluster(2).await;
    let peer = cluster.daemon(1).addresses().work.to_string();
    let home = cluster.peers[0].home();
    let run = |args: &[&str]| {
        let mut command = fixture.command(args);
        command.env("FLOTILLA_HOME", home.path());
        async move {
            support::Ran(
                actix_rt::task::spawn_blocking(move || command.output())
                    .await
                    .unwrap()
                    .unwrap(),
            )
        }
    };
    let there = run(&[
        "-t3",
        "--variants=default",
        "--local-jobs=0",
        "--peer",
        &peer,
    ])
    .await;
    assert_eq!(there.code(), Some(1), "{}", there.all());
    let out = there.stdout();
    for part in [
        &format!("{peer} joined"),
        &format!("Ran on {peer}."),
        "27 tests: ",
        &format!("27 on {peer}"),
    ] {
        assert!(out.contains(part), "{part:?} is not in {}", there.all());
    }
    let bound = run(&["--command-prefix=env", "--peer", &peer, "mjsunit/pass1"]).await;
    assert!(
        bound
            .stderr()
            .contains("all tests run on this machine: --command-prefix"),
        "{}",
        bound.all()
    );
    assert_eq!(bound.code(), Some(0));
    cluster.end().await;
}

#[actix_rt::test]
async fn the_runner_asks_its_own_daemon_for_peers() {
    let fixture = Arc::new(slow_tree(40));
    let cluster = cluster(3).await;
    for peer in [1, 2] {
        cluster.until_usable(0, peer).await;
    }
    let _claim = publish_ports(&cluster);
    let ran = run_from_first_home(
        &cluster,
        &fixture,
        &["-j1", "--network", "--network-min-seconds=0"],
    )
    .await;
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    for peer in [1, 2] {
        let part = format!("{} joined", cluster.daemon(peer).addresses().work);
        assert!(
            ran.stdout().contains(&part),
            "{part:?} is not in {}",
            ran.all()
        );
    }
    cluster.end().await;
}

/// Lets the real `runner` find the first daemon, for as long as the returned value lives.
fn publish_ports(cluster: &Cluster) -> impl Sized + use<> {
    let home = cluster.peers[0].home();
    let claim = home.claim().unwrap();
    let flotilla_daemon::BoundAddresses {
        work,
        status,
        discovery,
    } = cluster.daemon(0).addresses();
    claim
        .publish(&ListenAddresses {
            work,
            status,
            discovery,
            web: None,
        })
        .unwrap();
    claim
}

async fn run_from_first_home(cluster: &Cluster, fixture: &Fixture, args: &[&str]) -> support::Ran {
    let mut command = fixture.command(args);
    command
        .arg("--variants=default")
        .env("FLOTILLA_HOME", cluster.peers[0].home().path());
    let output = actix_rt::task::spawn_blocking(move || command.output());
    support::Ran(output.await.unwrap().unwrap())
}

/// Regression: `--peer` followed chains of trust whatever the daemon's settings were.
#[actix_rt::test]
async fn a_named_peer_is_only_trusted_through_a_chain_if_the_daemon_says_so() {
    // Both runs wait for the redials of a peer that is not trusted, so they wait together.
    tokio::join!(
        use_a_peer_through_a_chain(true),
        use_a_peer_through_a_chain(false)
    );
}

async fn use_a_peer_through_a_chain(transitive: bool) {
    let fixture = Fixture::with(&[("a", "true")]);
    let mut cluster = Cluster::start_with(3, |number, settings: &mut flotilla_daemon::Settings| {
        settings.trust.transitive = transitive || number != 0;
    })
    .await;
    cluster.befriend(0, 1).await;
    cluster.befriend(1, 2).await;
    if transitive {
        cluster.until_friends(0, 2).await;
    } else {
        cluster
            .until_obstacle(
                0,
                2,
                "approved only by a trusted key, and trust.transitive is off",
            )
            .await;
    }
    let peer = format!("--peer={}", cluster.daemon(2).addresses().work);
    let args = ["--local-jobs=0", &peer];
    let _claim = publish_ports(&cluster);
    let ran = run_from_first_home(&cluster, &fixture, &args).await;
    support::assert_output(&ran, if transitive { 0 } else { 5 }, &[]);

    if transitive {
        cluster.down(0).await;
        let ran = run_from_first_home(&cluster, &fixture, &args).await;
        support::assert_output(&ran, 5, &["no usable peers", "trust"]);
    }
    cluster.end().await;
}

/// Returns the bytes sent to each peer, from the notice that it has joined.
fn sent(ran: &Ran) -> BTreeMap<String, f64> {
    let joined = |notice: &&str| -> Option<(String, f64)> {
        let (name, rest) = notice.split_once(" joined (")?;
        if rest == "nothing to send)" {
            return Some((name.to_owned(), 0.0));
        }
        let mut words = rest.split(' ');
        let number: f64 = words.next()?.parse().ok()?;
        let unit = match words.next()? {
            "MB" => 1e6,
            "kB" => 1e3,
            _ => 1.0,
        };
        Some((name.to_owned(), number * unit))
    };
    ran.notices().iter().filter_map(joined).collect()
}

#[actix_rt::test]
async fn a_large_file_is_sent_once_to_each_peer() {
    let (fixture, gate) = gated_tree(200);
    fixture.test("size", "test $(wc -c <large) = 5000000");
    fixture.file("large", crate::blobs::noise(5_000_000));
    let tree = open(&fixture, 60);
    let cluster = cluster(4).await;
    let options = options(&fixture.root(), 1, Some(peers(&cluster, &tree, &[1, 2, 3])));
    let mut joined = 0;
    let ran = Ran::watched(options, &tree, move |event, _| {
        if matches!(event, EventKind::Notice(text) if text.contains(" joined (")) {
            joined += 1;
        }
        if joined == 3 {
            gate.open_at(event, " joined (");
        }
    })
    .await;
    assert_eq!(ran.exit_code(), 0, "{:?}", ran.notices());
    let sent = sent(&ran);
    assert_eq!(sent.len(), 3, "{:?}", ran.notices());
    for bytes in sent.values() {
        assert!((5e6..6e6).contains(bytes), "{sent:?}");
    }
    cluster.end().await;
}

#[actix_rt::test]
async fn a_file_that_changes_after_the_inputs_were_signed_is_named() {
    let fixture = slow_tree(100);
    // Too large to be kept in memory when the inputs are signed; small files are sent as they were
    // then.
    fixture.file("data", "before".repeat(20_000));
    let tree = open(&fixture, 60);
    let cluster = Cluster::start_with(4, crate::harness::serial).await;
    cluster.befriend(0, 1).await;
    cluster.approve(1, 2).await;
    cluster.approve(1, 3).await;
    let connect = |who: usize| {
        let address = cluster.daemon(1).addresses().work;
        let identity = cluster.peers[who].identity();
        support::client::Client::connect(identity, cluster.peers[1].fingerprint, address)
    };
    // Another client is served first, so that the inputs of this one wait.
    let mut first = connect(2).await.unwrap();
    first.turn().await;
    let options = options(&fixture.root(), 1, Some(peers(&cluster, &tree, &[1])));
    let change = async {
        let mut polls = Polls::new();
        loop {
            let mut watcher = connect(3).await.unwrap();
            let place = watcher.message().await;
            watcher.say(flotilla_messages::port::work::WorkMessage::Done);
            watcher.end().await;
            if place == (flotilla_messages::port::work::WorkMessage::Queue { ahead: 2 }) {
                break;
            }
            assert!(polls.next().await, "the run does not queue");
        }
        // The run has scanned its inputs, and will sign what it found.
        fixture.file("data", "AFTER!".repeat(20_000));
        first.done().await;
    };
    let (ran, ()) = tokio::join!(Ran::of(options, &tree), change);
    assert_eq!(ran.exit_code(), 0);
    let said = ran
        .notices()
        .into_iter()
        .find(|notice| notice.starts_with("peer1 will use the updated inputs: "));
    assert!(
        said.unwrap()
            .contains("data: it has changed since the run began"),
        "{said:?}"
    );
    cluster.end().await;
}
