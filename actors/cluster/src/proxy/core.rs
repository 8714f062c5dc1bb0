//! The conversation with a peer, decided without a clock, a socket or an actor.
//!
//! ```text
//!  Dialling ──Up──▶ Queued ──Queue { 0 }──▶ Preparing ──Ready──▶ Serving
//!      │               │                        │                  │
//!      └───────────────┴────────────────────────┴──────────────────┴──▶ Over: nothing after it
//! ```
//!
//! The peer is trusted to run tests, but not to follow the protocol: whatever it sends, each lease is answered once.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use flotilla_execution::executor::{
    Death, ExecutorEventKind, Failed, Judged, Lease, LeaseId, LeaseResult,
};
use flotilla_messages::inputs::Digest;
use flotilla_messages::judge::MAX_DIFFERENCE;
use flotilla_messages::output::MAX_LEFT_BEHIND;
use flotilla_messages::port::work::{
    JudgedRun, MAX_LEASES, RemoteEnding, RemoteLease, RemoteNews, Share, WorkMessage,
};
use flotilla_messages::untrusted::{LONG, NAME, untrusted_lines, untrusted_text};
use flotilla_messages::wire::Farewell;
use flotilla_messages::{Outcome, TestCase};
use flotilla_net::link::End;

use super::cases::wire_size;
use super::stall::{Awaited, StallWatch};

/// Maximum number of answers from a peer about leases that it does not have. Some are honest: a withdrawal may cross a
/// result.
const MAX_STRAY: usize = 1000;
/// Maximum number of leases that a peer gets at a time, even if it requests more.
const MAX_CREDIT: u32 = 16_384;
/// Maximum size of the cases in one message in bytes, unless a single case is larger. It is small compared with what a
/// frame may hold.
const ASSIGN_BYTES: usize = 512 << 10;
/// A case larger than this, in bytes, is not sent: it might not fit in a frame. No system starts a command of that
/// length.
const MAX_CASE: usize = 3 << 20;

/// A peer that has offered credit for this many ticks, and has never got a lease, was not needed.
const UNNEEDED_TICKS: u32 = 5;

/// The number of ticks from one notice about a share to the next: clients come and go all the time.
const QUIET_TICKS: u32 = 10;

/// What a run accepts from a peer.
#[derive(Clone, Copy, Debug)]
pub struct PeerLimits {
    /// Number of bytes that are kept of each stream of a test.
    pub output_cap: usize,
    /// How long it may make no progress, on top of the time that its work may take.
    pub timeout: Duration,
    /// The time that a failed test may spend in a debugger before its result is sent.
    pub debugger_time: Duration,
}

/// The inputs of a proxy.
#[derive(Debug)]
pub enum Input {
    /// The link is up: both sides have sent Hello.
    Up,
    /// The peer sent a message.
    Said(WorkMessage),
    /// True: the peer has been silent for some seconds. False: it is no longer silent.
    Suspected(bool),
    /// The link has ended, or was never made.
    Ended(End),
    /// A worker cannot be started, or the service behind a gateway cannot be used.
    Unreachable {
        /// Why not.
        reason: String,
        /// Whether it is worth trying again.
        again: bool,
    },
    /// The peer is no longer trusted here, for this reason.
    Distrusted(String),
    /// Something has failed on this machine, for this reason.
    Trouble(String),
    /// A file that the peer lacks no longer has its scanned content; the reason names it.
    Outdated(String),
    /// A second has passed.
    Tick,
    /// The link has taken this many bytes of inputs.
    Took(u64),
    /// The peer was told to get this many bytes of inputs from another one.
    Fetches(u64),
    /// The scheduler leases tests to the peer.
    Assign(Vec<Lease>),
    /// The cases of some leases are made, in the order of the leases.
    Made(Vec<(LeaseId, Made)>),
    /// The case of this lease must not be sent, for this reason. Comes before [`Input::Made`].
    Unsent(LeaseId, String),
    /// The scheduler withdraws these leases.
    Withdraw(Vec<LeaseId>),
    /// The scheduler gives this peer up, or the run is over.
    Stop,
}

/// A test case, or the reason that it cannot be made, which becomes the test's verdict.
pub type Made = Result<Box<TestCase>, Box<Failed>>;

/// The effects that the actor performs.
#[derive(Debug)]
pub enum Effect {
    /// Sign the work packet and send it.
    SendPacket,
    /// Send these blobs.
    SendBlobs(Vec<Digest>),
    /// Answer [`WorkMessage::WantAll`].
    SendAll,
    /// The peer has these bases for differences.
    Bases(Vec<Digest>),
    /// Make the cases of these leases.
    Make(Vec<Lease>),
    /// Send this to the peer.
    Send(WorkMessage),
    /// Offer the peer to the scheduler as an executor.
    Join {
        /// Number of leases that it takes at a time.
        credit: usize,
    },
    /// The peer serves other clients first.
    Waits {
        /// Number of clients ahead of this run.
        ahead: u16,
    },
    /// Tell the user this; it reads well after the peer's name.
    Notice(String),
    /// The peer starts no more tests for now.
    Draining,
    /// The peer has sent its first result.
    Worked,
    /// Report to the scheduler. Only after [`Effect::Join`].
    News(ExecutorEventKind),
    /// The proxy is over; no effect follows.
    Over(ProxyEnd),
}

/// How a proxy ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyEnd {
    /// Why it ended; `None` if the scheduler stopped it.
    pub reason: Option<String>,
    /// Whether the peer had joined the run.
    pub joined: bool,
    /// Whether the peer may return: its link was cut, or it is restarting.
    pub again: bool,
    /// Why this end must not be held against the peer, if it must not.
    pub blameless: Option<Blameless>,
}

/// Why a peer is not to blame that its proxy has ended without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blameless {
    /// The job has died, perhaps through one of its tests.
    JobDied,
    /// The run had no test for the peer.
    Unneeded,
    /// The peer lacks a file that has changed since the scan.
    Outdated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProxyState {
    Dialling,
    Queued,
    Preparing,
    Serving,
    /// The scheduler ended the proxy: leases still assigned are answered as withdrawn.
    Stopped,
    /// The peer or the link ended the proxy: the scheduler has the `Lost` event.
    Over,
}

/// A lease without an answer.
#[derive(Debug)]
enum Out {
    /// The case is being made.
    Making,
    /// The peer has the case.
    There {
        case: Box<TestCase>,
        withdrawn: bool,
    },
}

/// The state machine of a proxy.
#[derive(Debug)]
pub struct ProxyCore {
    state: ProxyState,
    /// True once it was reported that the peer serves other clients first.
    waits: bool,
    /// True once it was reported that the peer drains.
    drains: bool,
    /// True if the peer has left in order, after its last test.
    has_drained: bool,
    share: KnownShare,
    keep_output: bool,
    /// The number of the peer's Work port.
    port: u16,
    leases: BTreeMap<LeaseId, Out>,
    /// Number of blobs that the peer may still request.
    blobs_left: usize,
    /// Whether it has requested any.
    has_asked: bool,
    stray: usize,
    output_cap: usize,
    stall: StallWatch,
    /// Whether the peer takes any tests at present.
    has_credit: bool,
    /// Whether the peer has sent a result.
    worked: bool,
    /// Whether a file that the peer lacks has changed since the scan.
    is_outdated: bool,
    /// For how many ticks it has offered credit; `None` once it has got a lease.
    unused_ticks: Option<u32>,
}

impl ProxyCore {
    /// Creates a core for a tree of this many blobs and the peer at this port. If `keep_output` is true, the peer sends the
    /// output of tests that end as expected.
    pub fn new(blobs: usize, keep_output: bool, port: u16, limits: PeerLimits) -> Self {
        // A blob that was lost on the peer may be requested again.
        let blobs_left = blobs.saturating_mul(2);
        Self {
            state: ProxyState::Dialling,
            waits: false,
            drains: false,
            has_drained: false,
            share: KnownShare::default(),
            keep_output,
            port,
            leases: BTreeMap::new(),
            blobs_left,
            has_asked: false,
            stray: 0,
            output_cap: limits.output_cap,
            stall: StallWatch::new(limits.timeout, limits.debugger_time),
            has_credit: false,
            worked: false,
            is_outdated: false,
            unused_ticks: Some(0),
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, which must be performed in that order.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Assign(leases) => self.assign(leases, effects),
            _ if self.is_over() => {}
            Input::Up if self.state == ProxyState::Dialling => self.state = ProxyState::Queued,
            Input::Up => {}
            Input::Said(message) => self.on_message(message, effects),
            Input::Ended(end) => {
                self.has_drained = end == End::ByeByPeer(Farewell::Drained);
                let hint = if end == End::PortClosed {
                    format!(
                        "; is peerd running there, with Work on TCP port {}?",
                        self.port
                    )
                } else if end.is_no_answer() {
                    format!("; a firewall may be blocking TCP port {}", self.port)
                } else {
                    String::new()
                };
                let death = matches!(end, End::Cut(_)).then_some(Death::Daemon);
                self.end(death, format!("{end}{hint}"), may_come_back(&end), effects);
            }
            Input::Unreachable { reason, again } => self.end(None, reason, again, effects),
            Input::Trouble(reason) => self.give_up(reason, effects),
            Input::Outdated(reason) => {
                self.is_outdated = true;
                self.give_up(reason, effects);
            }
            Input::Distrusted(reason) => {
                effects.push(Effect::Send(WorkMessage::Done));
                self.give_up(reason, effects);
            }
            Input::Suspected(suspected) if self.state == ProxyState::Serving => {
                effects.push(Effect::News(if suspected {
                    ExecutorEventKind::Suspected
                } else {
                    ExecutorEventKind::Recovered
                }));
            }
            Input::Suspected(_) => {}
            Input::Tick => self.tick(effects),
            Input::Took(bytes) => self.stall.took(bytes),
            Input::Fetches(bytes) => self.stall.fetches(bytes),
            Input::Made(made) => self.made(made, effects),
            Input::Unsent(lease, reason) => {
                if self.leases.remove(&lease).is_some() {
                    log::debug!("{lease:?} is not sent: {reason}");
                    effects.push(answer(lease, LeaseResult::Unsent { reason }));
                }
            }
            Input::Withdraw(leases) => self.withdraw(leases, effects),
            Input::Stop => self.stop(effects),
        }
    }

    /// Returns true if the proxy has ended.
    pub fn is_over(&self) -> bool {
        matches!(self.state, ProxyState::Stopped | ProxyState::Over)
    }

    /// Gives the peer up if it has kept the run waiting for too long.
    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.share.tick(effects);
        if self.has_credit
            && let Some(ticks) = &mut self.unused_ticks
        {
            *ticks += 1;
        }
        let mut has_tests = false;
        for out in self.leases.values() {
            if let Out::There { case, .. } = out {
                self.stall.has(case);
                has_tests = true;
            }
        }
        let awaited = match self.state {
            ProxyState::Queued if self.drains => Awaited::Drain,
            ProxyState::Queued if self.waits => Awaited::Turn,
            ProxyState::Queued | ProxyState::Preparing => Awaited::Ready,
            ProxyState::Serving if has_tests && self.share.is_partial() => Awaited::Slot,
            ProxyState::Serving if has_tests => Awaited::Result,
            ProxyState::Serving if !self.has_credit => Awaited::Ready,
            // An idle peer owes nothing, and the link has its own limits for dialling.
            ProxyState::Serving | ProxyState::Dialling | ProxyState::Stopped | ProxyState::Over => {
                return;
            }
        };
        if let Some(reason) = self.stall.tick(awaited) {
            self.give_up(reason, effects);
        }
    }

    fn on_message(&mut self, message: WorkMessage, effects: &mut Vec<Effect>) {
        if !message.is_within_limits() {
            self.violated("too many entries in a message", effects);
            return;
        }
        match (message, self.state) {
            (WorkMessage::Queue { ahead: 0 }, ProxyState::Queued) => {
                self.state = ProxyState::Preparing;
                self.stall.progressed();
                effects.push(Effect::SendPacket);
            }
            (WorkMessage::Queue { ahead }, ProxyState::Queued) if !self.waits => {
                self.waits = true;
                effects.push(Effect::Waits { ahead });
            }
            // The number changes as other clients come and go.
            (WorkMessage::Queue { .. }, _) => {}
            (WorkMessage::Share(share), ProxyState::Serving) => self.share.set(share, effects),
            (WorkMessage::Draining, _) => {
                if !self.drains {
                    self.drains = true;
                    effects.push(Effect::Draining);
                }
            }
            (WorkMessage::WantAll, ProxyState::Preparing) if !self.has_asked => {
                self.has_asked = true;
                effects.push(Effect::SendAll);
            }
            (WorkMessage::Bases(bases), ProxyState::Preparing) if !self.has_asked => {
                effects.push(Effect::Bases(bases));
            }
            (WorkMessage::Want(digests), ProxyState::Preparing) => {
                self.has_asked = true;
                match self.blobs_left.checked_sub(digests.len()) {
                    Some(left) => {
                        self.blobs_left = left;
                        effects.push(Effect::SendBlobs(digests));
                    }
                    None => self.violated("too many requests for blobs", effects),
                }
            }
            (WorkMessage::Ready { credit }, ProxyState::Preparing) => {
                self.state = ProxyState::Serving;
                self.stall.progressed();
                self.has_credit = credit > 0;
                effects.push(Effect::Join {
                    credit: bounded(credit),
                });
            }
            (WorkMessage::Ready { credit }, ProxyState::Serving) => {
                self.has_credit = credit > 0;
                effects.push(Effect::News(ExecutorEventKind::Ready {
                    credit: bounded(credit),
                }));
            }
            (WorkMessage::News(news), ProxyState::Serving) => {
                for news in news {
                    self.news(news, effects);
                    if self.is_over() {
                        return;
                    }
                }
            }
            (WorkMessage::JobDied { reason }, ProxyState::Serving) => {
                self.end(
                    Some(Death::JobProcess),
                    untrusted_text(reason, LONG),
                    true,
                    effects,
                );
            }
            (WorkMessage::Refused { reason }, _) => {
                self.give_up(reason.sanitized(LONG).about_sender("it says"), effects);
            }
            (message, state) => {
                let what = kind(&message);
                self.violated(&format!("unexpected {what} ({state:?})"), effects);
            }
        }
    }

    fn news(&mut self, news: RemoteNews, effects: &mut Vec<Effect>) {
        match news {
            RemoteNews::Started { lease, .. } => match self.leases.get(&LeaseId(lease)) {
                // The name comes from the own case: a peer must not put text on the screen.
                Some(Out::There { case, .. }) => {
                    let name = case.name.clone();
                    let timeout = case.timeout;
                    let lease = LeaseId(lease);
                    effects.push(Effect::News(ExecutorEventKind::Started {
                        lease,
                        name,
                        timeout,
                    }));
                }
                _ => self.strayed(effects),
            },
            RemoteNews::Finished {
                lease,
                ending,
                queued,
            } => {
                self.finished(LeaseId(lease), ending, queued, effects);
            }
        }
    }

    fn finished(
        &mut self,
        lease: LeaseId,
        ending: RemoteEnding,
        queued: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let (case, was_withdrawn) = match self.leases.remove(&lease) {
            Some(Out::There { case, withdrawn }) => (case, withdrawn),
            // The peer was never given this lease, or has answered it already. If it has guessed the number of one whose
            // case is being made, that lease must stay open.
            other => {
                if let Some(making) = other {
                    self.leases.insert(lease, making);
                }
                self.strayed(effects);
                return;
            }
        };
        effects.push(Effect::News(ExecutorEventKind::Queued { lease, queued }));
        // A peer without credit does not get the test again, so it may return it.
        let is_withdrawn = was_withdrawn || (!self.has_credit && ending == RemoteEnding::Withdrawn);
        let ending = lease_result(case, ending, is_withdrawn, self.output_cap);
        // Tests that were withdrawn or returned are leased again, so they are no progress. Otherwise a peer could keep the
        // run waiting for ever by returning them.
        if !is_withdrawn && ending.as_expected().is_some() {
            self.stall.progressed();
            if !self.worked {
                self.worked = true;
                effects.push(Effect::Worked);
            }
        }
        effects.push(answer(lease, ending));
    }

    fn assign(&mut self, leases: Vec<Lease>, effects: &mut Vec<Effect>) {
        match self.state {
            ProxyState::Serving => {
                self.leases
                    .extend(leases.iter().map(|lease| (lease.id, Out::Making)));
                self.unused_ticks = None;
                effects.push(Effect::Make(leases));
            }
            // The scheduler has the `Lost` event, or will read it soon.
            ProxyState::Over => {}
            _ => effects.extend(leases.iter().map(|lease| withdrawn(lease.id))),
        }
    }

    /// Sends the cases that were made, in as few messages as their limits allow.
    fn made(&mut self, made: Vec<(LeaseId, Made)>, effects: &mut Vec<Effect>) {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        for (lease, made) in made {
            // A missing lease was withdrawn meanwhile.
            if !matches!(self.leases.get(&lease), Some(Out::Making)) {
                continue;
            }
            let (case, size) = match sendable(made) {
                Ok(sendable) => sendable,
                Err(ending) => {
                    self.leases.remove(&lease);
                    effects.push(answer(lease, ending));
                    continue;
                }
            };
            if batch.len() >= MAX_LEASES || (batch_bytes + size > ASSIGN_BYTES && !batch.is_empty())
            {
                effects.push(Effect::Send(WorkMessage::Assign(mem::take(&mut batch))));
                batch_bytes = 0;
            }
            batch_bytes += size;
            batch.push(RemoteLease {
                lease: lease.0,
                case: (*case).clone(),
                keep_output: self.keep_output,
            });
            // The result will be joined with this copy: names and expectations never come from the peer.
            self.leases.insert(
                lease,
                Out::There {
                    case,
                    withdrawn: false,
                },
            );
        }
        if !batch.is_empty() {
            effects.push(Effect::Send(WorkMessage::Assign(batch)));
        }
    }

    fn withdraw(&mut self, leases: Vec<LeaseId>, effects: &mut Vec<Effect>) {
        let mut there = Vec::new();
        for lease in leases {
            match self.leases.get_mut(&lease) {
                Some(Out::Making) => {
                    self.leases.remove(&lease);
                    effects.push(withdrawn(lease));
                }
                Some(Out::There { withdrawn, .. }) if !*withdrawn => {
                    *withdrawn = true;
                    there.push(lease.0);
                }
                // Answered already.
                _ => {}
            }
        }
        for leases in there.chunks(MAX_LEASES) {
            effects.push(Effect::Send(WorkMessage::Withdraw(leases.to_vec())));
        }
    }

    fn stop(&mut self, effects: &mut Vec<Effect>) {
        let joined = self.state == ProxyState::Serving;
        if matches!(self.state, ProxyState::Preparing | ProxyState::Serving) {
            effects.push(Effect::Send(WorkMessage::Done));
        }
        self.state = ProxyState::Stopped;
        effects.extend(mem::take(&mut self.leases).into_keys().map(withdrawn));
        effects.push(Effect::Over(ProxyEnd {
            reason: None,
            joined,
            again: false,
            blameless: None,
        }));
    }

    fn give_up(&mut self, reason: String, effects: &mut Vec<Effect>) {
        self.end(None, reason, false, effects);
    }

    fn end(
        &mut self,
        death: Option<Death>,
        reason: String,
        again: bool,
        effects: &mut Vec<Effect>,
    ) {
        log::debug!(
            "a proxy ends in the state {:?} with {} leases: {reason}",
            self.state,
            self.leases.len()
        );
        let blameless = if death == Some(Death::JobProcess) {
            Some(Blameless::JobDied)
        } else if self.unused_ticks >= Some(UNNEEDED_TICKS) {
            Some(Blameless::Unneeded)
        } else if self.is_outdated {
            Some(Blameless::Outdated)
        } else {
            None
        };
        let joined = self.state == ProxyState::Serving;
        self.state = ProxyState::Over;
        self.leases.clear();
        if joined && self.has_drained {
            effects.push(Effect::News(ExecutorEventKind::Drained));
        } else if joined {
            effects.push(Effect::News(ExecutorEventKind::end(death, reason.clone())));
        }
        effects.push(Effect::Over(ProxyEnd {
            reason: Some(reason),
            joined,
            again,
            blameless,
        }));
    }

    fn strayed(&mut self, effects: &mut Vec<Effect>) {
        log::debug!("a peer reports on a lease that it does not have");
        self.stray += 1;
        if self.stray > MAX_STRAY {
            self.violated("it reports results of tests that it was not given", effects);
        }
    }

    fn violated(&mut self, how: &str, effects: &mut Vec<Effect>) {
        self.give_up(format!("it violated the protocol: {how}"), effects);
    }
}

fn answer(lease: LeaseId, ending: LeaseResult) -> Effect {
    Effect::News(ExecutorEventKind::Finished { lease, ending })
}

fn withdrawn(lease: LeaseId) -> Effect {
    answer(lease, LeaseResult::Withdrawn)
}

/// Returns a case with its size on the wire, or the result of its lease if it cannot be sent.
fn sendable(made: Made) -> Result<(Box<TestCase>, usize), LeaseResult> {
    let case = made.map_err(LeaseResult::Failed)?;
    let size = wire_size(&case);
    if size > MAX_CASE {
        let reason = format!("its command of {size} bytes is too long to be sent");
        return Err(LeaseResult::ExecutorError { reason });
    }
    Ok((case, size))
}

/// Bounds what a peer has sent about a test, and makes it safe to show.
fn sanitize(run: &mut JudgedRun, output_cap: usize) {
    run.output.stdout.cut_to(output_cap);
    run.output.stderr.cut_to(output_cap);
    // The judge's texts come from the peer, too.
    run.judgement.why = run
        .judgement
        .why
        .take()
        .map(|why| untrusted_lines(why, LONG));
    run.difference = run
        .difference
        .take()
        .map(|text| untrusted_lines(text, MAX_DIFFERENCE + LONG));
    if let Some(diagnosis) = &mut run.output.diagnosis {
        diagnosis.distrust();
    }
    if let Some(warm) = &mut run.warm_attempt {
        warm.warm_attempt = None;
        sanitize(warm, output_cap);
    }
    run.output.left_behind.truncate(MAX_LEFT_BEHIND);
    for left in &mut run.output.left_behind {
        left.name = untrusted_text(&left.name, NAME);
    }
}

/// Converts a peer's answer about a test to a lease result.
fn lease_result(
    case: Box<TestCase>,
    ending: RemoteEnding,
    withdrawn: bool,
    output_cap: usize,
) -> LeaseResult {
    match ending {
        RemoteEnding::Judged(mut run) => {
            sanitize(&mut run, output_cap);
            LeaseResult::Judged(Box::new(Judged::new(*case, run)))
        }
        RemoteEnding::Failed { outcome, reason } => {
            let outcome = if outcome == Outcome::Crash {
                Outcome::Crash
            } else {
                Outcome::Fail
            };
            LeaseResult::Failed(Box::new(Failed {
                outcome,
                ..Failed::new(*case, untrusted_lines(reason, LONG))
            }))
        }
        RemoteEnding::Withdrawn if withdrawn => LeaseResult::Withdrawn,
        // Not `Withdrawn`: otherwise the peer would get the test again and again.
        RemoteEnding::Withdrawn => LeaseResult::ExecutorError {
            reason: "it returned the test".into(),
        },
        RemoteEnding::ExecutorError { .. } if withdrawn => LeaseResult::Withdrawn,
        RemoteEnding::ExecutorError { reason } => LeaseResult::ExecutorError {
            reason: untrusted_text(reason, LONG),
        },
    }
}

/// Returns true if the peer may soon be reachable again after a link that ended with `end`. A peer that refuses us, has
/// another key or breaks the protocol would do so again.
fn may_come_back(end: &End) -> bool {
    match end {
        End::Unreachable(_)
        | End::PortClosed
        | End::Checked
        | End::Insecure(_)
        | End::Late(_)
        | End::Cut(_)
        | End::Silent(_)
        | End::Crowded(_)
        | End::ByeByPeer(_) => true,
        End::OtherKey { .. }
        | End::RefusedByUs { .. }
        | End::RefusedByPeer { .. }
        | End::Closed(_)
        | End::Violated(_) => false,
    }
}

fn bounded(credit: u32) -> usize {
    credit.min(MAX_CREDIT) as usize
}

fn kind(message: &WorkMessage) -> &'static str {
    match message {
        WorkMessage::Queue { .. } => "Queue",
        WorkMessage::Packet(_) => "Packet",
        WorkMessage::Want(_) | WorkMessage::WantAll => "Want",
        WorkMessage::Pack(_) => "Pack",
        WorkMessage::Bases(_) => "Bases",
        WorkMessage::Difference(_) => "Difference",
        WorkMessage::Ready { .. } => "Ready",
        WorkMessage::Assign(_) => "Assign",
        WorkMessage::Withdraw(_) => "Withdraw",
        WorkMessage::News(_) => "News",
        WorkMessage::Elsewhere { .. } => "Elsewhere",
        WorkMessage::Fetch { .. } => "Fetch",
        WorkMessage::Done => "Done",
        WorkMessage::JobDied { .. } => "JobDied",
        WorkMessage::Share(_) => "Share",
        WorkMessage::Draining => "Draining",
        WorkMessage::Refused { .. } => "Refused",
    }
}

/// This run's share of a peer. `None` stands for all of it.
#[derive(Debug, Default)]
struct KnownShare {
    current: Option<Share>,
    told: Option<Share>,
    quiet: u32,
}

impl KnownShare {
    /// Whether tests of this run may have to wait for those of others.
    fn is_partial(&self) -> bool {
        self.current.is_some()
    }

    /// Records what the peer says.
    fn set(&mut self, share: Share, effects: &mut Vec<Effect>) {
        self.current = (share.clients > 1 || share.local_run).then_some(share);
        self.tell_if_due(effects);
    }

    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.quiet = self.quiet.saturating_sub(1);
        self.tell_if_due(effects);
    }

    fn tell_if_due(&mut self, effects: &mut Vec<Effect>) {
        if self.quiet == 0 && self.told != self.current {
            self.told = self.current;
            self.quiet = QUIET_TICKS;
            effects.push(Effect::Notice(self.text()));
        }
    }

    fn text(&self) -> String {
        let Some(Share {
            clients,
            slots,
            local_run,
        }) = self.current
        else {
            return "is no longer shared".into();
        };
        let with = if local_run {
            " with a run of its own"
        } else {
            ""
        };
        let part = if clients > 1 {
            format!("1/{clients} of ")
        } else {
            String::new()
        };
        let plural = if slots == 1 { "" } else { "s" };
        format!("is shared{with}: this run has {part}{slots} job slot{plural}")
    }
}

#[cfg(test)]
mod tests;
