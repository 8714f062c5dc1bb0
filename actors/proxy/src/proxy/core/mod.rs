//! The client side of the Work protocol, as a pure state machine without a clock, a socket or an
//! actor.
//!
//! ```text
//!  Dialing ──Up──▶ Queued ──Queue { 0 }──▶ Preparing ──Ready──▶ Serving
//!      │               │                        │                  │
//!      └───────────────┴────────────────────────┴──────────────────┴──▶ Stopped or Failed
//! ```
//!
//! The peer is trusted to run tests, but not to follow the protocol: whatever it sends, each lease
//! is completed exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use actix::Message;
use flotilla_messages::inputs::Digest;
use flotilla_messages::judge::MAX_DIFFERENCE;
use flotilla_messages::output::MAX_LEFT_BEHIND;
use flotilla_messages::port::work::{
    JudgedRun, LeaseUpdate, MAX_LEASES, RemoteLease, RemoteLeaseResult, SlotShare,
    SystemDifference, WorkMessage,
};
use flotilla_messages::untrusted::{LONG, NAME, untrusted_lines, untrusted_text};
use flotilla_messages::wire::CloseReason;
use flotilla_messages::{Outcome, TestCase};
use flotilla_net::link::LinkEnd;
use flotilla_pool::executor::{
    ExecutorEventKind, JudgedResult, Lease, LeaseId, LeaseResult, UnjudgedFailure,
};

use super::cases::wire_size;
use super::stall::{AwaitedResponse, StallDetector};

/// Maximum number of messages about leases that the peer does not hold. A few are legitimate,
/// because a withdrawal can race with a result.
const MAX_STRAY: usize = 1000;
/// Maximum number of outstanding leases per peer, even if it requests more.
const MAX_CREDIT: u32 = 16_384;
/// Maximum size in bytes of the cases in one message, unless a single case is larger. This is well
/// below the frame size limit.
const ASSIGN_BYTES: usize = 512 << 10;
/// Cases larger than this many bytes are not sent, because they might not fit in a frame. No OS
/// could spawn a command that long anyway.
const MAX_CASE_BYTES: usize = 3 << 20;

/// Maximum number of different caveats that are shown for a peer.
const MAX_CAVEATS: usize = 32;
/// Minimum number of ticks between notices about our share of a peer, which changes whenever a
/// client connects or leaves.
const QUIET_TICKS: u32 = 10;

/// The limits applied to a peer.
#[derive(Clone, Copy, Debug)]
pub struct PeerLimits {
    /// How many bytes of each output stream of a test are kept.
    pub output_cap: usize,
    /// How long the peer may go without progress, in addition to the timeouts of its work.
    pub timeout: Duration,
    /// The time that a failed test may spend in a debugger before its result is sent.
    pub debugger_time: Duration,
    /// Whether the run depends on peers. Otherwise a peer's owner may keep it busy for any time.
    pub is_needed: bool,
}

/// The inputs of a proxy.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// The link is up: both sides have sent Hello.
    Up,
    /// The peer sent a message.
    Received(WorkMessage),
    /// Whether the peer has been silent for several seconds. `false` means that it has recovered.
    Suspected(bool),
    /// The run could go on without the peer, if that is still suspected.
    DropIfSilent,
    /// The link was closed, or could not be established.
    Ended(LinkEnd),
    /// A worker cannot be started, or the service behind a gateway cannot be used.
    Unreachable {
        /// The error message.
        reason: String,
        /// Whether it is worth trying again.
        is_retryable: bool,
    },
    /// The peer is no longer trusted here, for this reason.
    Distrusted(String),
    /// The peer cannot be used, for a reason that this machine has found.
    LocalError(String),
    /// The peer is used despite a difference, which this message describes.
    Caveat(String),
    /// A file that the peer needs has changed since the scan. The message identifies the file.
    Outdated(String),
    /// A second has passed.
    Tick,
    /// This many bytes of inputs were passed to the link.
    Transferred(u64),
    /// The scheduler leases tests to the peer.
    Assign(Vec<Lease>),
    /// The cases for some leases have been built, in lease order.
    Made(Vec<(LeaseId, CaseResult)>),
    /// Answer this lease with the given result instead of sending its case to the peer. Precedes
    /// [`Input::Made`].
    Unsent(LeaseId, LeaseResult),
    /// Whether all of a gateway's work is waiting in its service's queue.
    Queued(bool),
    /// The scheduler withdraws these leases.
    Withdraw(Vec<LeaseId>),
    /// The scheduler has dismissed this peer, or the run is over.
    Stop,
}

/// A test case, or the error from building it, which becomes the test's verdict.
pub type CaseResult = Result<Box<TestCase>, Box<UnjudgedFailure>>;

/// The effects that the actor performs.
#[derive(Debug)]
pub enum Effect {
    /// Sign the work packet and send it.
    SendPacket,
    /// Send these blobs.
    SendBlobs(Vec<Digest>),
    /// Answer [`WorkMessage::WantAll`].
    SendAll,
    /// The peer has these bases for delta transfers.
    Bases(Vec<Digest>),
    /// Build the cases for these leases.
    Make(Vec<Lease>),
    /// Send this to the peer.
    Send(WorkMessage),
    /// Offer the peer to the scheduler as an executor.
    Join {
        /// Maximum number of outstanding leases.
        credit: usize,
    },
    /// The peer is busy with other clients, or with its owner's run.
    Waits {
        /// What it is doing, as a phrase that follows "is".
        reason: String,
    },
    /// Show this message to the user, after the peer's name.
    Notice(String),
    /// Show this difference from this machine, unless it was shown for another peer.
    Caveat(String),
    /// The peer's system differs in this way. Answer with [`Input::Caveat`] or [`Input::LocalError`].
    Differs(SystemDifference),
    /// The peer has stopped starting tests for now.
    Draining,
    /// The peer has sent its first result.
    Worked,
    /// Report to the scheduler. Only after [`Effect::Join`].
    ToScheduler(ExecutorEventKind),
    /// The proxy has ended. This is the last effect.
    Over(ProxyEnd),
}

/// How a proxy ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyEnd {
    /// Whether the peer had joined the run.
    pub joined: bool,
    /// Why it ended; `None` if the scheduler stopped it.
    pub failure: Option<ProxyFailure>,
}

impl ProxyEnd {
    /// Returns the reason with which the link to the peer is closed.
    pub fn close_reason(&self) -> CloseReason {
        match &self.failure {
            Some(failure) => CloseReason::Other(failure.reason.clone()),
            None => CloseReason::RunOver,
        }
    }
}

/// Why a peer cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyFailure {
    /// The message for users.
    pub reason: String,
    /// Whether another attempt may succeed.
    pub retry: RetryDecision,
}

/// Whether a peer is worth another attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryDecision {
    /// The same failure would happen again.
    Never,
    /// The connection dropped, or the peer is restarting.
    Later,
    /// The peer is healthy, but has drained, and may take work again later.
    AfterDrain,
    /// The peer lacks a file that has changed since the scan.
    AfterRescan,
}

impl RetryDecision {
    fn later_if(is_temporary: bool) -> Self {
        if is_temporary {
            Self::Later
        } else {
            Self::Never
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ProxyState {
    #[default]
    Dialing,
    Queued,
    Preparing,
    Serving,
    /// The scheduler stopped the proxy. Outstanding leases are completed as withdrawn.
    Stopped,
    /// The peer has left, or it or the link failed. If it had joined, the scheduler was told.
    Failed,
}

/// The state of an outstanding lease.
#[derive(Debug)]
enum LeaseState {
    /// The case is being built.
    Making,
    /// The case has been sent to the peer.
    Sent {
        case: Box<TestCase>,
        withdrawn: bool,
    },
}

/// The state machine of a proxy.
#[derive(Debug, Default)]
pub struct ProxyCore {
    state: ProxyState,
    /// Whether it has been reported that the peer is busy with other clients.
    reported_busy: bool,
    /// Whether it has been reported that the peer is draining.
    reported_draining: bool,
    /// Whether the peer has joined, and has been silent for several seconds.
    is_suspected: bool,
    share: KnownShare,
    keep_output: bool,
    /// The number of the peer's Work port.
    port: u16,
    leases: BTreeMap<LeaseId, LeaseState>,
    /// Number of blobs that the peer may still request.
    blob_requests_left: usize,
    /// Whether the peer has requested any blobs.
    has_asked: bool,
    stray_updates: usize,
    /// The caveats that have been reported.
    caveats: BTreeSet<String>,
    output_cap: usize,
    stall: StallDetector,
    /// See [`PeerLimits::is_needed`].
    is_needed: bool,
    /// Whether the peer currently accepts tests.
    has_credit: bool,
    /// Whether the peer has sent a result.
    worked: bool,
}

impl ProxyCore {
    /// Creates a core for a tree with `blob_count` blobs and a peer at `port`. If `keep_output` is
    /// true, the peer also sends the output of tests with expected results.
    pub fn new(blob_count: usize, keep_output: bool, port: u16, limits: PeerLimits) -> Self {
        // Allow two requests per blob, since a blob that was lost on the peer may be requested
        // again.
        let blob_requests_left = blob_count.saturating_mul(2);
        Self {
            keep_output,
            port,
            blob_requests_left,
            output_cap: limits.output_cap,
            is_needed: limits.is_needed,
            stall: StallDetector::new(limits.timeout, limits.debugger_time),
            ..Self::default()
        }
    }

    /// Handles one input and appends the resulting effects to `effects`, which must be performed in
    /// that order.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Assign(leases) => self.assign(leases, effects),
            _ if self.is_over() => {}
            Input::Up if self.state == ProxyState::Dialing => self.state = ProxyState::Queued,
            Input::Up => {}
            Input::Received(message) => self.on_message(message, effects),
            Input::Ended(end) => {
                let retry = if end == LinkEnd::ByeByPeer(CloseReason::Drained) {
                    RetryDecision::AfterDrain
                } else {
                    RetryDecision::later_if(may_come_back(&end))
                };
                let hint = if end == LinkEnd::PortClosed {
                    format!(
                        "; is peerd running there, with Work on TCP port {}?",
                        self.port
                    )
                } else if end.is_no_answer() {
                    format!("; a firewall may be blocking TCP port {}", self.port)
                } else {
                    String::new()
                };
                self.end(format!("{end}{hint}"), retry, effects);
            }
            Input::Unreachable {
                reason,
                is_retryable,
            } => self.end(reason, RetryDecision::later_if(is_retryable), effects),
            Input::LocalError(reason) => self.give_up(reason, effects),
            Input::Caveat(text) => self.report_caveat(text, effects),
            Input::Outdated(reason) => self.end(reason, RetryDecision::AfterRescan, effects),
            Input::Distrusted(reason) => {
                effects.push(Effect::Send(WorkMessage::Done));
                self.give_up(reason, effects);
            }
            Input::Suspected(suspected) if self.state == ProxyState::Serving => {
                self.is_suspected = suspected;
                effects.push(Effect::ToScheduler(if suspected {
                    ExecutorEventKind::Suspected
                } else {
                    ExecutorEventKind::Recovered
                }));
            }
            Input::DropIfSilent if self.is_suspected => {
                self.end(
                    "it stopped responding".into(),
                    RetryDecision::Later,
                    effects,
                );
            }
            Input::Suspected(_) | Input::DropIfSilent => {}
            Input::Queued(is_queued) => self.stall.is_queued = is_queued,
            Input::Tick => self.tick(effects),
            Input::Transferred(bytes) => self.stall.credit_transfer(bytes),
            Input::Made(made) => self.made(made, effects),
            Input::Unsent(lease, ending) => {
                if self.leases.remove(&lease).is_some() {
                    log::debug!("{lease:?} is not sent: {ending:?}");
                    effects.push(answer(lease, ending));
                }
            }
            Input::Withdraw(leases) => self.withdraw(leases, effects),
            Input::Stop => self.stop(effects),
        }
    }

    /// Returns how many of the peer's `total` slots its owner leaves to clients.
    pub fn offered_slots(&self, total: usize) -> usize {
        self.share
            .current
            .map_or(total.max(1), |share| share.slots.into())
    }

    /// Whether the proxy has ended.
    pub fn is_over(&self) -> bool {
        matches!(self.state, ProxyState::Stopped | ProxyState::Failed)
    }

    /// Whether the peer will only prepare this run's job once its owner leaves a slot free.
    fn is_deferred(&self) -> bool {
        self.share.is_empty() && !self.is_needed && !self.has_asked
    }

    /// Abandons the peer if it has stalled for too long.
    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.share.tick(effects);
        let mut has_tests = false;
        for state in self.leases.values() {
            if let LeaseState::Sent { case, .. } = state {
                self.stall.allow_for_test(case);
                has_tests = true;
            }
        }
        let awaited = match self.state {
            ProxyState::Queued if self.reported_draining => AwaitedResponse::Drain,
            ProxyState::Queued if self.reported_busy => AwaitedResponse::Turn,
            ProxyState::Preparing if self.is_deferred() => return,
            ProxyState::Queued | ProxyState::Preparing => AwaitedResponse::Ready,
            ProxyState::Serving if self.share.is_empty() && self.is_needed => {
                AwaitedResponse::Owner
            }
            ProxyState::Serving if has_tests && self.share.is_partial() => AwaitedResponse::Slot,
            ProxyState::Serving if has_tests => AwaitedResponse::Result,
            ProxyState::Serving if !self.has_credit => AwaitedResponse::Ready,
            // Nothing is expected from an idle peer, and the link enforces its own dial timeout.
            ProxyState::Serving
            | ProxyState::Dialing
            | ProxyState::Stopped
            | ProxyState::Failed => {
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
            (WorkMessage::Queue { ahead }, ProxyState::Queued) if !self.reported_busy => {
                self.reported_busy = true;
                let reason = format!("busy with other clients: {ahead} ahead of this run");
                effects.push(Effect::Waits { reason });
            }
            // The queue position changes as other clients connect and leave, so only the first one
            // is reported.
            (WorkMessage::Queue { .. }, _) => {}
            (WorkMessage::Share(share), ProxyState::Preparing) => {
                self.share.set(share);
                if self.is_deferred() && self.share.reported != self.share.current {
                    self.share.reported = self.share.current;
                    let reason = "busy with its owner's run".into();
                    effects.push(Effect::Waits { reason });
                }
            }
            (WorkMessage::Share(share), ProxyState::Serving) => {
                effects.push(Effect::ToScheduler(ExecutorEventKind::Slots(
                    share.slots.into(),
                )));
                self.share.set(share);
                self.share.report_if_due(effects);
            }
            (WorkMessage::Caveat(difference), ProxyState::Preparing) => {
                effects.push(Effect::Differs(difference));
            }
            (WorkMessage::Draining, _) => {
                if !self.reported_draining {
                    self.reported_draining = true;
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
                match self.blob_requests_left.checked_sub(digests.len()) {
                    Some(left) => {
                        self.blob_requests_left = left;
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
                self.share.report_if_due(effects);
            }
            (WorkMessage::Ready { credit }, ProxyState::Serving) => {
                self.has_credit = credit > 0;
                effects.push(Effect::ToScheduler(ExecutorEventKind::Ready {
                    credit: bounded(credit),
                }));
            }
            (WorkMessage::Updates(updates), ProxyState::Serving) => {
                for update in updates {
                    self.on_lease_update(update, effects);
                    if self.is_over() {
                        return;
                    }
                }
            }
            (WorkMessage::JobDied { reason }, ProxyState::Preparing | ProxyState::Serving) => {
                self.end(untrusted_text(reason, LONG), RetryDecision::Later, effects);
            }
            (WorkMessage::Refused { reason }, _) => {
                // The reason may quote the engine's output. Indented lines cannot pass for ours.
                let text = untrusted_lines(reason.about_sender("it says"), LONG);
                self.give_up(text.replace('\n', "\n    "), effects);
            }
            (message, state) => {
                let what = kind(&message);
                self.violated(&format!("unexpected {what} ({state:?})"), effects);
            }
        }
    }

    fn report_caveat(&mut self, text: String, effects: &mut Vec<Effect>) {
        if self.caveats.len() < MAX_CAVEATS && self.caveats.insert(text.clone()) {
            effects.push(Effect::Caveat(text));
        }
    }

    fn on_lease_update(&mut self, update: LeaseUpdate, effects: &mut Vec<Effect>) {
        match update {
            LeaseUpdate::Started { lease, .. } => match self.leases.get(&LeaseId(lease)) {
                // Take the name from our copy of the case, so that a peer cannot inject text into
                // the display.
                Some(LeaseState::Sent { case, .. }) => {
                    let started = ExecutorEventKind::started(LeaseId(lease), case);
                    effects.push(Effect::ToScheduler(started));
                }
                _ => self.count_stray_update(effects),
            },
            LeaseUpdate::Finished {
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
        ending: RemoteLeaseResult,
        queued: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let (case, was_withdrawn) = match self.leases.remove(&lease) {
            Some(LeaseState::Sent { case, withdrawn }) => (case, withdrawn),
            // The peer never received this lease, or has already completed it. If it guessed the id
            // of a lease whose case is still being built, that lease must stay open.
            other => {
                if let Some(making) = other {
                    self.leases.insert(lease, making);
                }
                self.count_stray_update(effects);
                return;
            }
        };
        effects.push(Effect::ToScheduler(ExecutorEventKind::Queued {
            lease,
            queued,
        }));
        // A peer without credit will not be given the test again, so it is allowed to return it.
        let is_withdrawn =
            was_withdrawn || (!self.has_credit && ending == RemoteLeaseResult::Withdrawn);
        let ending = lease_result(case, ending, is_withdrawn, self.output_cap);
        if let LeaseResult::Unsent { reason } = &ending {
            // This peer will not get the test again.
            self.stall.progressed();
            self.report_caveat(reason.clone(), effects);
        }
        // Withdrawn or returned tests are leased again, so they don't count as progress. Otherwise
        // a peer could stall the run forever by returning them.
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
                    .extend(leases.iter().map(|lease| (lease.id, LeaseState::Making)));
                effects.push(Effect::Make(leases));
            }
            // The scheduler has been told that the peer is gone, which covers these leases too.
            ProxyState::Failed => {}
            _ => effects.extend(leases.iter().map(|lease| withdrawn(lease.id))),
        }
    }

    /// Sends the built cases in as few messages as the size limits allow.
    fn made(&mut self, made: Vec<(LeaseId, CaseResult)>, effects: &mut Vec<Effect>) {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        for (lease, made) in made {
            // The lease was withdrawn in the meantime.
            if !matches!(self.leases.get(&lease), Some(LeaseState::Making)) {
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
            // Keep a copy to combine with the result: names and expectations are never taken from
            // the peer.
            self.leases.insert(
                lease,
                LeaseState::Sent {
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
        let mut sent_leases = Vec::new();
        for lease in leases {
            match self.leases.get_mut(&lease) {
                Some(LeaseState::Making) => {
                    self.leases.remove(&lease);
                    effects.push(withdrawn(lease));
                }
                Some(LeaseState::Sent { withdrawn, .. }) if !*withdrawn => {
                    *withdrawn = true;
                    sent_leases.push(lease.0);
                }
                // Already completed or withdrawn.
                _ => {}
            }
        }
        for leases in sent_leases.chunks(MAX_LEASES) {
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
            joined,
            failure: None,
        }));
    }

    fn give_up(&mut self, reason: String, effects: &mut Vec<Effect>) {
        self.end(reason, RetryDecision::Never, effects);
    }

    fn end(&mut self, reason: String, retry: RetryDecision, effects: &mut Vec<Effect>) {
        log::debug!(
            "proxy ended in state {:?} with {} leases: {reason}",
            self.state,
            self.leases.len()
        );
        let joined = self.state == ProxyState::Serving;
        self.state = ProxyState::Failed;
        self.leases.clear();
        if joined && retry == RetryDecision::AfterDrain {
            effects.push(Effect::ToScheduler(ExecutorEventKind::Drained));
        } else if joined {
            effects.push(Effect::ToScheduler(ExecutorEventKind::Lost {
                reason: reason.clone(),
            }));
        }
        effects.push(Effect::Over(ProxyEnd {
            joined,
            failure: Some(ProxyFailure { reason, retry }),
        }));
    }

    /// Counts an update for a lease that the peer does not hold. Too many end the proxy.
    fn count_stray_update(&mut self, effects: &mut Vec<Effect>) {
        log::debug!("a peer reports on a lease that it does not have");
        self.stray_updates += 1;
        if self.stray_updates > MAX_STRAY {
            self.violated("it reports results of tests that it was not given", effects);
        }
    }

    fn violated(&mut self, how: &str, effects: &mut Vec<Effect>) {
        self.give_up(format!("it violated the protocol: {how}"), effects);
    }
}

fn answer(lease: LeaseId, ending: LeaseResult) -> Effect {
    Effect::ToScheduler(ExecutorEventKind::Finished { lease, ending })
}

fn withdrawn(lease: LeaseId) -> Effect {
    answer(lease, LeaseResult::Withdrawn)
}

/// Returns a case and its wire size, or the lease's result if the case cannot be sent.
fn sendable(made: CaseResult) -> Result<(Box<TestCase>, usize), LeaseResult> {
    let case = made.map_err(LeaseResult::Failed)?;
    let size = wire_size(&case);
    if size > MAX_CASE_BYTES {
        let reason = format!("its command of {size} bytes is too long to be sent");
        return Err(LeaseResult::ExecutorError { reason });
    }
    Ok((case, size))
}

/// Truncates a peer's result for a test, and makes it safe to display.
fn sanitize(run: &mut JudgedRun, output_cap: usize) {
    run.output.stdout.cut_to(output_cap);
    run.output.stderr.cut_to(output_cap);
    // The judge's messages also come from the peer, so they are untrusted.
    if let Some(why) = &mut run.judgement.why {
        why.message = untrusted_lines(&why.message, LONG);
        if let Some(place) = &mut why.place {
            place.file = untrusted_text(&place.file, LONG);
        }
    }
    if let Some(diff) = &mut run.difference {
        diff.file = untrusted_text(&diff.file, LONG);
        diff.hunks = untrusted_lines(&diff.hunks, MAX_DIFFERENCE + LONG);
    }
    if let Some(diagnosis) = &mut run.output.diagnosis {
        diagnosis.sanitize_from_peer();
    }
    if let Some(warm) = &mut run.persistent_attempt {
        warm.persistent_attempt = None;
        sanitize(warm, output_cap);
    }
    run.output.left_behind.truncate(MAX_LEFT_BEHIND);
    for left in &mut run.output.left_behind {
        left.name = untrusted_text(&left.name, NAME);
    }
}

/// Converts a peer's response for a test to a lease result.
fn lease_result(
    case: Box<TestCase>,
    ending: RemoteLeaseResult,
    withdrawn: bool,
    output_cap: usize,
) -> LeaseResult {
    match ending {
        RemoteLeaseResult::Judged(mut run) => {
            sanitize(&mut run, output_cap);
            LeaseResult::Judged(Box::new(JudgedResult::new(*case, run)))
        }
        RemoteLeaseResult::Failed { outcome, reason } => {
            let outcome = if outcome == Outcome::Crash {
                Outcome::Crash
            } else {
                Outcome::Fail
            };
            LeaseResult::Failed(Box::new(UnjudgedFailure {
                outcome,
                ..UnjudgedFailure::new(*case, untrusted_lines(reason, LONG))
            }))
        }
        RemoteLeaseResult::Withdrawn if withdrawn => LeaseResult::Withdrawn,
        // Not `Withdrawn`, or the test would be leased to this peer again and again.
        RemoteLeaseResult::Withdrawn => LeaseResult::ExecutorError {
            reason: "it returned the test".into(),
        },
        RemoteLeaseResult::ExecutorError { .. } | RemoteLeaseResult::Unsent { .. } if withdrawn => {
            LeaseResult::Withdrawn
        }
        RemoteLeaseResult::Unsent { reason } => LeaseResult::Unsent {
            reason: untrusted_text(reason, LONG),
        },
        RemoteLeaseResult::ExecutorError { reason } => LeaseResult::ExecutorError {
            reason: untrusted_text(reason, LONG),
        },
    }
}

/// Whether the peer may be reachable again soon after a link ended with `end`. A peer that rejected
/// us, has a different key or violated the protocol would only do so again.
fn may_come_back(end: &LinkEnd) -> bool {
    match end {
        LinkEnd::Unreachable(_)
        | LinkEnd::PortClosed
        | LinkEnd::PortProbe
        | LinkEnd::TlsFailed(_)
        | LinkEnd::TimedOut(_)
        | LinkEnd::Cut(_)
        | LinkEnd::Silent(_)
        | LinkEnd::SendQueueFull(_)
        | LinkEnd::ByeByPeer(_) => true,
        LinkEnd::OtherKey { .. }
        | LinkEnd::OtherProtocol(_)
        | LinkEnd::RefusedByUs { .. }
        | LinkEnd::RefusedByPeer { .. }
        | LinkEnd::Closed(_)
        | LinkEnd::Violated(_) => false,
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
        WorkMessage::Updates(_) => "Updates",
        WorkMessage::Done => "Done",
        WorkMessage::JobDied { .. } => "JobDied",
        WorkMessage::Share(_) => "Share",
        WorkMessage::Caveat(_) => "Caveat",
        WorkMessage::Draining => "Draining",
        WorkMessage::Refused { .. } => "Refused",
    }
}

/// This run's share of a peer's slots. `None` means that the peer is not shared.
#[derive(Debug, Default)]
struct KnownShare {
    current: Option<SlotShare>,
    reported: Option<SlotShare>,
    ticks_until_notice: u32,
}

impl KnownShare {
    /// Whether this run's tests may have to wait for those of other runs.
    fn is_partial(&self) -> bool {
        self.current.is_some()
    }

    /// Whether the peer's owner is using all of its slots.
    fn is_empty(&self) -> bool {
        self.current.is_some_and(|share| share.slots == 0)
    }

    /// Records the share that the peer reported.
    fn set(&mut self, mut share: SlotShare) {
        if share.slots == 0 {
            // The number of clients makes no difference then, and should not repeat the notice.
            share.clients = 1;
        }
        self.current = (share.clients > 1 || share.local_run).then_some(share);
    }

    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.ticks_until_notice = self.ticks_until_notice.saturating_sub(1);
        self.report_if_due(effects);
    }

    fn report_if_due(&mut self, effects: &mut Vec<Effect>) {
        if self.ticks_until_notice == 0 && self.reported != self.current {
            self.reported = self.current;
            self.ticks_until_notice = QUIET_TICKS;
            effects.push(Effect::Notice(self.text()));
        }
    }

    fn text(&self) -> String {
        let Some(SlotShare {
            clients,
            slots,
            local_run,
        }) = self.current
        else {
            return "is no longer shared".into();
        };
        if slots == 0 {
            return "is busy with its owner's run: waiting for a free job slot there".into();
        }
        let with = if local_run { " with a local run" } else { "" };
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
