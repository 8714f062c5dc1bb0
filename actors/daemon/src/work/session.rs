//! The conversation with one client, from its turn to its end: a state machine without clock, thread or actor.
//!
//! ```text
//! Asked ──Packet──▶ Surveying ◀─────────▶ Receiving ──▶ Preparing ──▶ Working ──▶ Over
//!                       │   all blobs of a round came       ▲
//!                       └───────── nothing is missing ──────┘
//! ```
//!
//! A message that the client may not send in the current state is answered by a refusal that names it, and the session
//! ends.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::{Duration, Instant};

use actix::Message;
use flotilla_execution::executor::LeaseResult;
use flotilla_messages::inputs::{DifferencePiece, Digest, Pack};
use flotilla_messages::packet::WorkPacket;
use flotilla_messages::port::activity::{JobStage, TestTally};
use flotilla_messages::port::local::Exclusion;
use flotilla_messages::port::work::{
    MAX_NEWS, MAX_WANTED, NEWS_BYTES, NEWS_WAIT, RemoteEnding, RemoteLease, RemoteNews, Share,
    WorkMessage,
};
use flotilla_messages::ticket::Ticket;
use flotilla_messages::wire::Farewell;
use flotilla_messages::{Fingerprint, Outcome, TestCase, TestName};

use super::NO_TICKET;
use super::admission::{AdmissionPolicy, admit, confined};
use super::fetch::{Referral, Referrals};
use super::pace::Pace;
use super::settings::Patience;
use super::sharing::{Allotment, Demand};

/// The maximum number of rounds of surveys and blobs. A tree has at most 64 levels, and damaged blobs are requested
/// again.
const MAX_ROUNDS: u32 = 200;

/// An input of a session, and a message to its actor.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum Input {
    /// The client sent a message, and is still trusted.
    Said(WorkMessage),
    /// The blobs that the survey found missing; empty: all are present.
    Surveyed(Vec<Digest>),
    /// The survey has found an empty store.
    LacksAll,
    /// These large files must be requested: the tree has them after [`Self::LacksAll`], or a difference has failed.
    AlsoLacks(Vec<Digest>),
    /// A pack, or a piece of a difference, is stored.
    Stored {
        /// Number of wanted blobs still to come.
        left: usize,
    },
    /// A fetch from another peer has ended.
    Fetched {
        /// Number of wanted blobs still to come, including `missing`.
        left: usize,
        /// Blobs that the other peer was to send and did not.
        missing: Vec<Digest>,
    },
    /// The workspace is laid out, the pool is running, and the probe has succeeded.
    Prepared,
    /// The workspace cannot be laid out, because blobs have disappeared from the store or are damaged.
    Lacking,
    /// Something necessary does not work. Reads well after "cannot work for you: ".
    Broken(String),
    /// The job process died while it had tests, for this reason.
    JobDied(String),
    /// A test's process is about to start.
    Started {
        /// The client's number of the lease.
        lease: u64,
        /// The test's suite, name and variant.
        name: TestName,
    },
    /// The pool has finished a lease.
    Finished {
        /// The client's number of the lease.
        lease: u64,
        /// How the lease ended.
        ending: LeaseResult,
    },
    /// The pool has given back a lease that it had not begun.
    SelectionSnapshot {
        /// The client's number of the lease.
        lease: u64,
        /// The test of the lease.
        case: Box<TestCase>,
    },
    /// Whether this machine drains.
    Drain(bool),
    /// A decision about this job's part of the machine.
    Allotted(Allotment),
    /// Whether other clients wait.
    Others(bool),
    /// Time has passed, see [`Session::deadline`].
    Time,
    /// The client may no longer be served, for this reason.
    Refuse(Farewell),
    /// This daemon ends, or has no room at present, for this reason. The client may come back.
    Stop(Farewell),
    /// The link has ended, for this reason.
    LinkEnded(String),
}

/// An action for the actor.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a message to the client.
    Send(WorkMessage),
    /// The packet is accepted: it describes the job. A survey of the inputs follows.
    Admitted(Box<WorkPacket>),
    /// Find out which inputs are missing.
    Survey,
    /// Store this pack, provided that all its blobs were requested.
    Store(Pack),
    /// Store this piece of a difference, provided that its blob was requested.
    Patch(DifferencePiece),
    /// Fetch blobs from another peer.
    Fetch {
        /// The digests of the blobs.
        blobs: Vec<Digest>,
        /// The key of the peer that has the blobs.
        holder: Fingerprint,
        /// The client's permission, to be shown there.
        ticket: Ticket,
    },
    /// Prepare everything for the first lease.
    Prepare,
    /// Report to those who share the slots.
    Demand(Demand),
    /// Run this lease.
    Run(Box<RemoteLease>),
    /// End these leases, unless they have already ended.
    Withdraw(Vec<u64>),
    /// Take back from the pool the leases that it has not begun.
    Reclaim,
    /// Close the link in order.
    Close(Farewell),
    /// The session has ended. The reason reads well after "ended: ". Nothing follows.
    Over(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionState {
    Asked,
    Surveying,
    Receiving,
    Preparing,
    Working,
    Over,
}

/// A lease that has not been answered.
#[derive(Debug)]
struct LeasedOut {
    arrived: Instant,
    /// The time from the lease's arrival to the start of its process; `None` before the start.
    queued: Option<Duration>,
    keep_output: bool,
    /// Whether the client withdrew it while the pool had it.
    withdrawn: bool,
    /// Whether it has less time than it asked for.
    is_cut: bool,
}

/// Counts of the leases of a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkDone {
    /// Tests that ran to their end.
    pub ran: u64,
    /// Of these, tests with an unexpected outcome.
    pub unexpected: u64,
    /// Leases that ended in any other way.
    pub others: u64,
}

/// The session of one client.
#[derive(Debug)]
pub struct Session {
    policy: AdmissionPolicy,
    patience: Patience,
    state: SessionState,
    rounds: u32,
    /// Number of packs that are being stored.
    storing: u32,
    referrals: Referrals,
    /// Who uses this machine, as far as the client knows.
    share: Share,
    /// As in the work packet.
    tests: u64,
    max_heavy: u16,
    /// The credit that was sent last, and the highest that was ever sent.
    credit: u32,
    max_credit: u32,
    /// All leases that have not been answered, by the client's numbers.
    out: BTreeMap<u64, LeasedOut>,
    /// Those of them that the pool does not have yet.
    queue: VecDeque<RemoteLease>,
    /// Number of those whose process is running.
    running: u16,
    pace: Pace,
    batch: Batch,
    others: bool,
    draining: bool,
    /// The time by which the client must do something.
    until: Option<Instant>,
    done: WorkDone,
}

/// News that are collected for one message.
#[derive(Debug, Default)]
struct Batch {
    news: Vec<RemoteNews>,
    bytes: usize,
    finished: usize,
    closes: Option<Instant>,
}

impl Session {
    /// Creates the session of the client that is served next. `slots` is the number of slots for all clients.
    pub fn new(now: Instant, policy: AdmissionPolicy, patience: Patience, slots: u16) -> Self {
        Self {
            policy,
            patience,
            state: SessionState::Asked,
            rounds: 0,
            storing: 0,
            referrals: Referrals::default(),
            share: Share {
                clients: 1,
                slots,
                local_run: false,
            },
            tests: 0,
            max_heavy: 1,
            credit: 0,
            max_credit: 0,
            out: BTreeMap::new(),
            queue: VecDeque::new(),
            running: 0,
            pace: Pace::default(),
            batch: Batch::default(),
            others: false,
            draining: false,
            until: Some(now + patience.packet),
            done: WorkDone::default(),
        }
    }

    /// Returns the counts so far.
    pub fn done(&self) -> WorkDone {
        self.done
    }

    /// Returns the numbers of tests that wait, run and have run.
    pub fn tally(&self) -> TestTally {
        let WorkDone {
            ran, unexpected, ..
        } = self.done;
        let queued = self.waiting().try_into().unwrap_or(u32::MAX);
        TestTally {
            queued,
            running: self.running.into(),
            ran,
            unexpected,
        }
    }

    /// Returns how far the job is.
    pub fn stage(&self) -> JobStage {
        match self.state {
            SessionState::Asked | SessionState::Surveying | SessionState::Receiving => {
                JobStage::Receiving
            }
            SessionState::Preparing => JobStage::Preparing,
            SessionState::Working => JobStage::Working,
            SessionState::Over => JobStage::Ending,
        }
    }

    /// True if the session has ended.
    pub fn is_over(&self) -> bool {
        self.state == SessionState::Over
    }

    /// Returns when [`Input::Time`] is due.
    pub fn deadline(&self) -> Option<Instant> {
        [self.until, self.batch.closes].into_iter().flatten().min()
    }

    /// Handles one input and appends the resulting effects to `effects`.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        if self.is_over() {
            return;
        }
        match (input, self.state) {
            (Input::Said(message), _) => self.message(now, message, effects),
            (Input::Surveyed(missing), SessionState::Surveying) => {
                self.surveyed(now, missing, effects);
            }
            (Input::LacksAll, SessionState::Surveying) => {
                self.state = SessionState::Receiving;
                self.until = Some(now + self.patience.pack);
                effects.push(Effect::Send(WorkMessage::WantAll));
            }
            (Input::AlsoLacks(large), SessionState::Receiving) => self.want(&large, effects),
            (Input::Stored { left }, state) => {
                self.storing = self.storing.saturating_sub(1);
                if state == SessionState::Receiving {
                    self.received(now, left, effects);
                }
            }
            (Input::Fetched { left, missing }, state) => {
                self.referrals.ended(missing.is_empty());
                if state == SessionState::Receiving {
                    if !missing.is_empty() {
                        effects.push(Effect::Send(WorkMessage::Want(missing)));
                    }
                    self.received(now, left, effects);
                }
            }
            (Input::Prepared, SessionState::Preparing) => {
                self.state = SessionState::Working;
                effects.push(Effect::Demand(Demand::Ready(self.tests)));
                self.tell_credit(0, effects);
            }
            (Input::Lacking, SessionState::Preparing) => self.survey(effects),
            (Input::Broken(reason), _) => {
                let reason = format!("cannot run your tests: {reason}");
                self.refuse(Farewell::Unfit(reason), effects);
            }
            (Input::JobDied(reason), _) => {
                self.flush(effects);
                effects.push(Effect::Send(WorkMessage::JobDied {
                    reason: reason.clone(),
                }));
                self.close(reason.into(), effects);
            }
            (Input::Refuse(reason), _) => self.refuse(reason, effects),
            (Input::Stop(reason), _) => {
                self.flush(effects);
                self.close(reason, effects);
            }
            (Input::LinkEnded(reason), _) => self.over(reason, effects),
            (Input::Allotted(allotment), SessionState::Working) => {
                self.allotted(allotment, effects);
            }
            (Input::Others(others), _) => self.others = others,
            (Input::Drain(on), _) => self.drain(on, effects),
            (Input::SelectionSnapshot { lease, case }, _) => {
                self.reclaimed(now, lease, *case, effects)
            }
            (Input::Time, _) => self.time(now, effects),
            (Input::Started { lease, name }, SessionState::Working) => {
                self.started(now, lease, name, effects);
            }
            (Input::Finished { lease, ending }, SessionState::Working) => {
                self.finished(now, lease, ending, effects);
            }
            // A late answer, which is no longer needed.
            _ => {}
        }
        self.return_leases(now, effects);
        self.watch_idleness(now);
    }

    fn message(&mut self, now: Instant, message: WorkMessage, effects: &mut Vec<Effect>) {
        if !message.is_within_limits() {
            self.refuse("a message with too many entries".into(), effects);
            return;
        }
        match (message, self.state) {
            (WorkMessage::Packet(bytes), SessionState::Asked) => {
                match admit(&bytes, &self.policy) {
                    Ok(packet) => {
                        self.tests = packet.tests;
                        self.max_heavy = packet.exec.max_heavy;
                        effects.push(Effect::Admitted(Box::new(packet)));
                        self.survey(effects);
                    }
                    Err(error) => self.refuse(Farewell::Unfit(error.to_string()), effects),
                }
            }
            (WorkMessage::Packet(_), _) => self.refuse("a second work packet".into(), effects),
            (WorkMessage::Pack(pack), SessionState::Receiving) => {
                self.storing += 1;
                self.until = None;
                effects.push(Effect::Store(pack));
            }
            (WorkMessage::Difference(piece), SessionState::Receiving) => {
                self.storing += 1;
                self.until = None;
                effects.push(Effect::Patch(piece));
            }
            (
                WorkMessage::Elsewhere {
                    blobs,
                    holder,
                    ticket,
                },
                SessionState::Receiving,
            ) => match self.referrals.refer(&blobs) {
                Referral::Followed => {
                    log::debug!("fetching {} blobs from {holder}", blobs.len());
                    self.until = None;
                    effects.push(Effect::Fetch {
                        blobs,
                        holder,
                        ticket,
                    });
                }
                Referral::Declined => {
                    log::debug!("not fetching from {holder}: the job has used up its fetches");
                    effects.push(Effect::Send(WorkMessage::Want(blobs)));
                }
                Referral::Refused(reason) => self.refuse(reason.into(), effects),
            },
            (WorkMessage::Elsewhere { .. }, _) => {
                self.refuse("a source of blobs that were not requested".into(), effects);
            }
            // A peer that fetches says so in its first message, which the handler answers.
            (WorkMessage::Fetch { .. }, _) => self.refuse(NO_TICKET.into(), effects),
            (WorkMessage::Pack(_) | WorkMessage::Difference(_), _) => {
                self.refuse("blobs that were not requested".into(), effects);
            }
            (WorkMessage::Assign(leases), SessionState::Working) => {
                self.assign(now, leases, effects);
            }
            (WorkMessage::Withdraw(leases), SessionState::Working) => {
                self.withdraw(now, &leases, effects);
            }
            (WorkMessage::Assign(_) | WorkMessage::Withdraw(_), _) => {
                self.refuse("leases before this machine was ready".into(), effects);
            }
            (WorkMessage::Done, _) => self.close(Farewell::RunOver, effects),
            (
                WorkMessage::Queue { .. }
                | WorkMessage::Want(_)
                | WorkMessage::WantAll
                | WorkMessage::Bases(_)
                | WorkMessage::Ready { .. }
                | WorkMessage::News(_)
                | WorkMessage::JobDied { .. }
                | WorkMessage::Draining
                | WorkMessage::Share(_)
                | WorkMessage::Refused { .. },
                _,
            ) => self.refuse("a message that clients may not send".into(), effects),
        }
    }

    /// Reacts to blobs that were stored, or that another peer did not send.
    fn received(&mut self, now: Instant, left: usize, effects: &mut Vec<Effect>) {
        if left == 0 {
            self.survey(effects);
        } else if self.storing == 0 && !self.referrals.is_fetching() {
            self.until = Some(now + self.patience.pack);
        }
    }

    fn survey(&mut self, effects: &mut Vec<Effect>) {
        self.rounds += 1;
        self.until = None;
        if self.rounds > MAX_ROUNDS {
            self.refuse("the inputs are still incomplete".into(), effects);
            return;
        }
        self.state = SessionState::Surveying;
        effects.push(Effect::Survey);
    }

    fn surveyed(&mut self, now: Instant, missing: Vec<Digest>, effects: &mut Vec<Effect>) {
        if missing.is_empty() {
            self.state = SessionState::Preparing;
            effects.push(Effect::Prepare);
            return;
        }
        self.state = SessionState::Receiving;
        self.until = Some(now + self.patience.pack);
        self.want(&missing, effects);
    }

    fn want(&mut self, missing: &[Digest], effects: &mut Vec<Effect>) {
        self.referrals.wanted(missing);
        let wants = missing
            .chunks(MAX_WANTED)
            .map(|some| Effect::Send(WorkMessage::Want(some.to_vec())));
        effects.extend(wants);
    }

    /// Returns the most slots that this client can have: it gets those that others do not use.
    fn slots(&self) -> u16 {
        self.share.slots
    }

    /// Sends the credit if it has changed. Small changes from `before` are ignored.
    fn tell_credit(&mut self, before: u32, effects: &mut Vec<Effect>) {
        let credit = if self.draining {
            0
        } else {
            self.pace.credit(self.slots(), before)
        };
        if credit != self.credit {
            log::debug!("{} may have {credit} leases", self.policy.client);
            self.credit = credit;
            self.max_credit = self.max_credit.max(credit);
            effects.push(Effect::Send(WorkMessage::Ready { credit }));
        }
    }

    fn assign(&mut self, now: Instant, leases: Vec<RemoteLease>, effects: &mut Vec<Effect>) {
        // The client may have assigned leases before it received a lower credit.
        if self.out.len() + leases.len() > self.max_credit as usize {
            self.refuse(
                format!("more than {} leases at a time", self.max_credit).into(),
                effects,
            );
            return;
        }
        // Leases that find a slot idle came too late, so the credit was too small. That does not hold for
        // the first ones.
        if self.done.ran > 0 && self.waiting() == 0 && self.running < self.slots() {
            self.pace.starved();
        }
        // Every lease is entered into `out`, even one that is refused, so that it gets exactly one answer.
        // A lease starts only when `Sharing` allots it a slot, and waits in `queue` until then.
        for mut lease in leases {
            let number = lease.lease;
            if self.out.contains_key(&number) {
                self.refuse(format!("lease {number} twice").into(), effects);
                return;
            }
            let is_cut = self.patience.cut(&mut lease.case);
            let out = LeasedOut {
                arrived: now,
                queued: None,
                keep_output: lease.keep_output,
                withdrawn: false,
                is_cut,
            };
            self.out.insert(number, out);
            match confined(&lease.case) {
                Ok(()) => {
                    effects.push(Effect::Demand(Demand::Waits(
                        number,
                        Exclusion::from_case(&lease.case, self.max_heavy, false),
                    )));
                    self.queue.push_back(lease);
                }
                Err(error) => {
                    log::debug!("refusing lease {number}: {error}");
                    let reason = error.to_string();
                    let ending = RemoteEnding::Failed {
                        outcome: Outcome::Fail,
                        reason,
                    };
                    self.answer(now, number, ending, effects);
                }
            }
        }
    }

    fn withdraw(&mut self, now: Instant, leases: &[u64], effects: &mut Vec<Effect>) {
        let mut begun = Vec::new();
        for &number in leases {
            // A lease that is not out was answered in the meantime.
            let Some(out) = self.out.get_mut(&number) else {
                continue;
            };
            out.withdrawn = true;
            let before = self.queue.len();
            self.queue.retain(|lease| lease.lease != number);
            if self.queue.len() < before {
                self.answer(now, number, RemoteEnding::Withdrawn, effects);
            } else {
                begun.push(number);
            }
        }
        if !begun.is_empty() {
            effects.push(Effect::Withdraw(begun));
        }
    }

    /// Returns the number of leases whose process is not running yet.
    fn waiting(&self) -> usize {
        self.out.len() - usize::from(self.running)
    }

    fn allotted(&mut self, allotment: Allotment, effects: &mut Vec<Effect>) {
        match allotment {
            Allotment::Start(number) => {
                // A lease that is not there was answered in the meantime, which frees its slot.
                let at = self.queue.iter().position(|lease| lease.lease == number);
                if let Some(lease) = at.and_then(|at| self.queue.remove(at)) {
                    effects.push(Effect::Run(Box::new(lease)));
                }
            }
            Allotment::Reclaim => effects.push(Effect::Reclaim),
            Allotment::Share(share) => {
                if mem::replace(&mut self.share, share) != share {
                    self.tell_credit(0, effects);
                    effects.push(Effect::Send(WorkMessage::Share(share)));
                }
            }
        }
    }

    fn started(&mut self, now: Instant, lease: u64, name: TestName, effects: &mut Vec<Effect>) {
        let Some(out) = self.out.get_mut(&lease) else {
            return;
        };
        if out
            .queued
            .replace(now.saturating_duration_since(out.arrived))
            .is_none()
        {
            self.running += 1;
            self.news(now, RemoteNews::Started { lease, name }, 0, effects);
        }
    }

    fn finished(
        &mut self,
        now: Instant,
        lease: u64,
        ending: LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        let Some(out) = self.out.get_mut(&lease) else {
            return;
        };
        if let LeaseResult::Judged(judged) = &ending {
            // With all of its time it might have passed, so this is no TIMEOUT.
            if out.is_cut && judged.run.output.timed_out {
                let seconds = self.patience.test.as_secs();
                let reason = format!("the test took more than {seconds} s (work.max-test-seconds)");
                self.answer(now, lease, RemoteEnding::ExecutorError { reason }, effects);
                return;
            }
            // The job process reports a start a little late.
            let latest = now
                .saturating_duration_since(out.arrived)
                .checked_sub(judged.run.output.duration);
            out.queued = out
                .queued
                .map(|queued| queued.min(latest.unwrap_or(queued)));
            self.done.ran += 1;
            self.pace.took(judged.run.output.duration);
            self.done.unexpected += u64::from(ending.as_expected() == Some(false));
        }
        let ending = ending.into_ending(out.keep_output);
        self.answer(now, lease, ending, effects);
    }

    /// Sends the one answer to a lease.
    fn answer(
        &mut self,
        now: Instant,
        lease: u64,
        ending: RemoteEnding,
        effects: &mut Vec<Effect>,
    ) {
        let Some(out) = self.out.remove(&lease) else {
            return;
        };
        effects.push(Effect::Demand(Demand::Ended(lease)));
        self.running -= u16::from(out.queued.is_some());
        let text = match &ending {
            RemoteEnding::Judged(run) => run.size(),
            RemoteEnding::Failed { reason, .. } | RemoteEnding::ExecutorError { reason } => {
                self.done.others += 1;
                reason.len()
            }
            RemoteEnding::Withdrawn => {
                self.done.others += 1;
                0
            }
        };
        let queued = out
            .queued
            .unwrap_or_else(|| now.saturating_duration_since(out.arrived));
        self.news(
            now,
            RemoteNews::Finished {
                lease,
                ending,
                queued,
            },
            text,
            effects,
        );
    }

    fn news(&mut self, now: Instant, news: RemoteNews, bytes: usize, effects: &mut Vec<Effect>) {
        // A frame has room for the largest output alone, but not for others before it.
        if self.batch.bytes + bytes > NEWS_BYTES {
            self.flush(effects);
        }
        let batch = &mut self.batch;
        batch.closes.get_or_insert(now + NEWS_WAIT);
        batch.finished += usize::from(matches!(news, RemoteNews::Finished { .. }));
        batch.news.push(news);
        batch.bytes += bytes;
        let full = batch.news.len() >= MAX_NEWS || batch.bytes >= NEWS_BYTES;
        // If too much credit were held back, this machine would run out of tests.
        let returns = batch.finished * 4 >= self.credit as usize;
        // If hardly any leases wait, the client has no more of them, or does not know that they are needed.
        let starving = batch.finished > 0 && self.waiting() < usize::from(self.slots());
        if full || returns || starving {
            self.flush(effects);
        }
    }

    fn flush(&mut self, effects: &mut Vec<Effect>) {
        let batch = mem::take(&mut self.batch);
        if !batch.news.is_empty() {
            // Credit comes first, so that the client already uses it when it reacts to the news.
            if self.state == SessionState::Working {
                self.tell_credit(self.credit, effects);
            }
            effects.push(Effect::Send(WorkMessage::News(batch.news)));
        }
    }

    fn time(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.batch.closes.is_some_and(|closes| closes <= now) {
            self.flush(effects);
        }
        if self.until.is_some_and(|until| until <= now) {
            let what = match self.state {
                SessionState::Asked => "no work packet was received",
                SessionState::Receiving => "no blobs were received",
                // No refusal: the client may need this machine later, so it should queue again.
                _ => {
                    self.close("nothing was assigned while others waited".into(), effects);
                    return;
                }
            };
            self.refuse(format!("{what} in time").into(), effects);
        }
    }

    /// Limits how long an idle client may keep others waiting.
    fn watch_idleness(&mut self, now: Instant) {
        if self.state == SessionState::Working {
            let idle = self.out.is_empty() && self.others;
            self.until = if idle {
                self.until.or(Some(now + self.patience.idle))
            } else {
                None
            };
        }
    }

    fn refuse(&mut self, reason: Farewell, effects: &mut Vec<Effect>) {
        self.flush(effects);
        effects.push(Effect::Send(WorkMessage::Refused {
            reason: reason.clone(),
        }));
        self.close(reason, effects);
    }

    /// Ends the session from this side.
    fn close(&mut self, reason: Farewell, effects: &mut Vec<Effect>) {
        let text = reason.to_string();
        effects.push(Effect::Close(reason));
        self.over(text, effects);
    }

    fn over(&mut self, reason: String, effects: &mut Vec<Effect>) {
        self.state = SessionState::Over;
        self.until = None;
        self.batch = Batch::default();
        self.out.clear();
        self.queue.clear();
        self.running = 0;
        effects.push(Effect::Over(reason));
    }
}

// On a machine that drains, running tests end as usual, and the client gets all others back.
impl Session {
    /// Begins or ends draining.
    fn drain(&mut self, on: bool, effects: &mut Vec<Effect>) {
        if mem::replace(&mut self.draining, on) == on || self.state != SessionState::Working {
            return;
        }
        if on {
            effects.extend([Effect::Reclaim, Effect::Send(WorkMessage::Draining)]);
        }
        self.tell_credit(0, effects);
    }

    /// Lets a lease that the pool has given back wait here again.
    fn reclaimed(&mut self, now: Instant, lease: u64, case: TestCase, effects: &mut Vec<Effect>) {
        let Some(out) = self.out.get(&lease) else {
            return;
        };
        if out.withdrawn {
            self.answer(now, lease, RemoteEnding::Withdrawn, effects);
            return;
        }
        self.queue.push_front(RemoteLease {
            lease,
            case,
            keep_output: out.keep_output,
        });
        effects.push(Effect::Demand(Demand::SelectionSnapshot(lease)));
    }

    /// While draining, returns the leases that wait, and ends the session after the last result.
    fn return_leases(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.draining || self.is_over() {
            return;
        }
        for lease in mem::take(&mut self.queue) {
            self.answer(now, lease.lease, RemoteEnding::Withdrawn, effects);
        }
        // A client accepts returned leases only while its credit is 0.
        self.flush(effects);
        if self.out.is_empty() {
            self.close(Farewell::Drained, effects);
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
