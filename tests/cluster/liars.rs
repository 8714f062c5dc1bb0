//! Runs with trusted peers that misbehave, played by a hand-written Work port server. Every test
//! must get exactly one verdict, and the exit code must be correct.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use ed25519_dalek::SigningKey;
use flotilla_messages::judge::Judgement;
use flotilla_messages::port::work::{
    JudgedRun, LeaseUpdate, MAX_UPDATES_PER_BATCH, RemoteLeaseResult, WorkMessage,
};
use flotilla_messages::wire::Hello;
use flotilla_messages::{Fingerprint, Outcome, ProcessExit, ProcessOutput};
use flotilla_net::link::{
    KeyAdmissionRule, Link, LinkEvent, LinkEventEnvelope, LinkId, LinkListener, LinkSettings,
    ListenerQuotas, SendMessage, TlsConfig, listen,
};
use flotilla_net::trust::TrustedKeys;
use flotilla_proxy::proxy::{PeerTarget, PeerTransport};
use flotilla_scheduler::CrossCheckPolicy;
use flotilla_suites::TestTree;
use support::Fixture;

use crate::harness::{Cluster, Polls};
use crate::run::{Ran, cluster, open, options, peers};
use crate::visitor::{name, stranger};

/// Creates a tree with twenty tests that pass, one that fails, and three that are expected to fail.
/// None of them ends before the file `gate` exists.
fn tree(gate: &Path) -> Fixture {
    let wait = format!("until [ -e '{}' ]; do sleep 0.01; done", gate.display());
    let passes = format!("{wait}; sleep 0.02");
    let fails = format!("{passes}; exit 1");
    let fixture = Fixture::with(&[("fail", &fails)]);
    for number in 0..20 {
        fixture.test(&format!("pass{number}"), &passes);
    }
    for number in 0..3 {
        fixture.test(&format!("known{number}"), &fails);
    }
    fixture.status("[[ALWAYS, {'known*': [FAIL]}]]");
    fixture
}

/// Runs the tree with one local job and these liars; `confirm` sets which of the liars' failures
/// are confirmed.
async fn ran(
    cluster: &Cluster,
    fixture: &Fixture,
    tree: &Arc<TestTree>,
    manners: &[Manner],
    confirm: CrossCheckPolicy,
    received: &Rc<RefCell<Received>>,
) -> Ran {
    let mut to = peers(cluster, tree, &[]);
    let mut liars = Vec::new();
    for (number, manner) in manners.iter().enumerate() {
        let seed = 100 + number as u8;
        let liar = Liar::listen(
            seed,
            cluster.peers[0].fingerprint,
            *manner,
            Rc::clone(received),
        )
        .await;
        to.peers.push(liar.target());
        liars.push(liar);
    }
    let mut options = options(&fixture.root(), 1, Some(to));
    options.check_policy = confirm;
    Ran::of(options, tree).await
}

/// Runs a tree with these liars. Asserts that the verdicts are right, and that a notice contains
/// `said`. Returns what the liars were sent.
async fn against(manners: &[Manner], said: Option<&str>) -> Received {
    let outside = tempfile::tempdir().unwrap();
    let gate = outside.path().join("gate");
    let fixture = tree(&gate);
    let tree = open(&fixture, 60);
    let cluster = cluster(1).await;
    let received = Rc::<RefCell<Received>>::default();
    let run = ran(
        &cluster,
        &fixture,
        &tree,
        manners,
        CrossCheckPolicy::On,
        &received,
    );
    // The local job waits until a liar has a lease. Otherwise it could finish the run before the
    // liar's link is up.
    let open_gate = async {
        let mut polls = Polls::new();
        while received.borrow().leases.is_empty() && polls.next().await {}
        fs::write(&gate, "").unwrap();
    };
    let (ran, ()) = tokio::join!(run, open_gate);
    assert_eq!(ran.exit_code(), 1, "{:?}", ran.notices());
    // One verdict per test, and the right one.
    assert_eq!(ran.verdicts().len(), 24);
    for report in ran.reports() {
        let right = if report.name.name.starts_with("pass") {
            Outcome::Pass
        } else {
            Outcome::Fail
        };
        assert_eq!(
            report.outcome, right,
            "{} on {:?}",
            report.name, report.place
        );
    }
    if let Some(said) = said {
        assert!(
            ran.notices().iter().any(|notice| notice.contains(said)),
            "{:#?}",
            ran.notices()
        );
    }
    cluster.end().await;
    received.take()
}

#[actix_rt::test]
async fn a_peer_that_only_ever_sends_ready_delays_nothing() {
    let received = against(&[Manner::Silent], None).await;
    assert!(!received.leases.is_empty(), "the liar got no lease");
}

#[actix_rt::test]
async fn results_that_come_after_withdrawal_are_not_counted() {
    let received = against(&[Manner::FailsWhatIsWithdrawn], None).await;
    assert!(!received.leases.is_empty(), "the liar got no lease");
    assert!(!received.withdrawn.is_empty(), "no lease was withdrawn");
}

#[actix_rt::test]
async fn a_peer_that_floods_is_left() {
    against(
        &[Manner::Floods],
        Some("it reports results of tests that it was not given"),
    )
    .await;
}

#[actix_rt::test]
async fn a_peer_that_returns_all_its_tests_is_given_up() {
    against(&[Manner::GivesBack], Some("liar")).await;
}

#[actix_rt::test]
async fn results_for_tests_never_leased_twice_and_of_another_peer_are_not_counted() {
    let fixture = Fixture::new();
    for number in 0..40 {
        fixture.test(&format!("pass{number}"), "sleep 0.01");
    }
    let tree = open(&fixture, 60);
    let cluster = cluster(1).await;
    // No result of a liar is confirmed, and each liar reports failures for the other one's tests.
    let manners = [Manner::AnswersForOthers; 2];
    let ran = ran(
        &cluster,
        &fixture,
        &tree,
        &manners,
        CrossCheckPolicy::Off,
        &Rc::default(),
    )
    .await;
    assert_eq!(ran.exit_code(), 0, "{:?}", ran.notices());
    assert_eq!(ran.verdicts().len(), 40);
    // The liars got tests, and the first results for them counted.
    assert!(ran.places().contains_key("liar"), "{:?}", ran.places());
    cluster.end().await;
}

/// Tests that are expected to fail protect against this: five of them expose the peer. A test
/// that should have passed but failed is believed to have passed.
#[actix_rt::test]
async fn a_peer_that_answers_every_test_with_pass_is_found_out_by_tests_that_are_expected_to_fail()
{
    let fixture = Fixture::new();
    for number in 0..30 {
        fixture.test(&format!("known{number}"), "sleep 0.01; exit 1");
    }
    fixture.status("[[ALWAYS, {'known*': [FAIL]}]]");
    let tree = open(&fixture, 60);
    let cluster = cluster(1).await;
    let ran = ran(
        &cluster,
        &fixture,
        &tree,
        &[Manner::Passes],
        CrossCheckPolicy::On,
        &Rc::default(),
    )
    .await;
    assert_eq!(ran.exit_code(), 5, "{:?}", ran.notices());
    assert!(
        ran.reports()
            .all(|report| report.outcome == Outcome::Fail && report.as_expected)
    );
    assert!(
        ran.notices().iter().any(|notice| notice.contains("liar")),
        "{:#?}",
        ran.notices()
    );
    cluster.end().await;
}

/// Number of leases that a liar takes at a time.
const CREDIT: u32 = 8;

/// What a liar does with the tests it is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// Reports at once that all have passed.
    Passes,
    /// Reports that it is ready, again and again, and nothing else.
    Silent,
    /// Like `Silent`, but reports that withdrawn tests have failed.
    FailsWhatIsWithdrawn,
    /// Reports that its tests passed and then that they failed. Also reports failures of tests that
    /// other liars have, and of tests that nobody has.
    AnswersForOthers,
    /// Reports without end on tests that it was not given.
    Floods,
    /// Gives every test back.
    GivesBack,
}

/// A trusted peer that misbehaves.
pub struct Liar {
    link_listener: LinkListener,
    key: SigningKey,
}

/// What the liars of a run were sent.
#[derive(Default)]
pub struct Received {
    /// Each lease, with the seed of the liar that got it.
    leases: BTreeMap<u64, u8>,
    /// The leases that were withdrawn.
    withdrawn: Vec<u64>,
}

struct Host {
    seed: u8,
    manner: Manner,
    received: Rc<RefCell<Received>>,
    links: BTreeMap<LinkId, Addr<Link<WorkMessage>>>,
}

impl Liar {
    /// Listens for this client.
    pub async fn listen(
        seed: u8,
        client: Fingerprint,
        manner: Manner,
        received: Rc<RefCell<Received>>,
    ) -> Self {
        let key: SigningKey = stranger(seed);
        let tls = TlsConfig::new(
            &key,
            KeyAdmissionRule::TrustedKeys(TrustedKeys::from_iter([client])),
        )
        .unwrap();
        let settings = Rc::new(LinkSettings::new(Hello::for_this_build(4)));
        let host = Host {
            seed,
            manner,
            received,
            links: BTreeMap::new(),
        }
        .start();
        let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let link_listener = listen(
            anywhere,
            tls,
            settings,
            ListenerQuotas::default(),
            host.recipient(),
        )
        .await
        .unwrap();
        Self { link_listener, key }
    }

    pub fn target(&self) -> PeerTarget {
        PeerTarget {
            name: "liar".into(),
            transport: PeerTransport::Port(self.link_listener.address()),
            key: Some(name(&self.key)),
        }
    }
}

impl Actor for Host {
    type Context = Context<Self>;
}

/// Returns the news that a test has ended with this outcome.
fn ended(lease: u64, outcome: Outcome) -> LeaseUpdate {
    let output = ProcessOutput {
        exit: ProcessExit::Code(i32::from(outcome != Outcome::Pass)),
        ..ProcessOutput::default()
    };
    let judgement = Judgement { outcome, why: None };
    LeaseUpdate::Finished {
        lease,
        ending: RemoteLeaseResult::Judged(JudgedRun {
            output,
            judgement,
            difference: None,
            persistent_attempt: None,
        }),
        queued: Duration::ZERO,
    }
}

impl Host {
    fn said(&mut self, link: &Addr<Link<WorkMessage>>, message: WorkMessage) {
        let say = |message| link.do_send(SendMessage(message));
        let news = |news: Vec<LeaseUpdate>| {
            for some in news.chunks(MAX_UPDATES_PER_BATCH) {
                say(WorkMessage::Updates(some.to_vec()));
            }
        };
        let ready = || say(WorkMessage::Ready { credit: CREDIT });
        match message {
            WorkMessage::Packet(_) => ready(),
            WorkMessage::Assign(leases) => {
                let numbers: Vec<u64> = leases.iter().map(|lease| lease.lease).collect();
                self.received
                    .borrow_mut()
                    .leases
                    .extend(numbers.iter().map(|lease| (*lease, self.seed)));
                let all = |outcome| {
                    numbers
                        .iter()
                        .map(|lease| ended(*lease, outcome))
                        .collect::<Vec<_>>()
                };
                match self.manner {
                    Manner::Passes => news(all(Outcome::Pass)),
                    Manner::Silent | Manner::FailsWhatIsWithdrawn => {
                        (0..100).for_each(|_| ready());
                    }
                    Manner::AnswersForOthers => {
                        // Results for leases that other liars have, and for leases that nobody has.
                        let received = self.received.borrow();
                        let others = received
                            .leases
                            .iter()
                            .filter(|(_, seed)| **seed != self.seed)
                            .map(|(lease, _)| *lease);
                        news(
                            others
                                .chain([u64::MAX, 1 << 40])
                                .map(|other| ended(other, Outcome::Fail))
                                .collect(),
                        );
                        news(all(Outcome::Pass));
                        news(all(Outcome::Fail));
                    }
                    Manner::Floods => {
                        for _ in 0..100 {
                            news(
                                (0..64)
                                    .map(|lease| ended(1_000_000 + lease, Outcome::Crash))
                                    .collect(),
                            );
                        }
                    }
                    Manner::GivesBack => {
                        let back = |lease: &u64| LeaseUpdate::Finished {
                            lease: *lease,
                            ending: RemoteLeaseResult::Withdrawn,
                            queued: Duration::ZERO,
                        };
                        news(numbers.iter().map(back).collect());
                    }
                }
            }
            WorkMessage::Withdraw(leases) if self.manner == Manner::FailsWhatIsWithdrawn => {
                self.received.borrow_mut().withdrawn.extend(&leases);
                news(
                    leases
                        .into_iter()
                        .map(|lease| ended(lease, Outcome::Fail))
                        .collect(),
                );
            }
            _ => {}
        }
    }
}

impl Handler<LinkEventEnvelope<WorkMessage>> for Host {
    type Result = ();

    fn handle(
        &mut self,
        LinkEventEnvelope { link, what }: LinkEventEnvelope<WorkMessage>,
        _: &mut Self::Context,
    ) {
        match what {
            LinkEvent::Up(up) => {
                up.link
                    .do_send(SendMessage(WorkMessage::Queue { ahead: 0 }));
                self.links.insert(link, up.link);
            }
            LinkEvent::Message(message) => {
                if let Some(link) = self.links.get(&link).cloned() {
                    self.said(&link, message);
                }
            }
            LinkEvent::Ended(_) => {
                self.links.remove(&link);
            }
            LinkEvent::Suspected | LinkEvent::Recovered => {}
        }
    }
}
