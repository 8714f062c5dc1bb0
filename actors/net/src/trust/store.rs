//! The actor around the trust ledger. It has an arbiter of its own, so that neither disks nor signatures delay links.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use actix::{Actor, ActorContext, Context, Handler, Message, MessageResult, Recipient};
use ed25519_dalek::VerifyingKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::key_from_bytes;
use flotilla_messages::port::local::Consequence;
use flotilla_messages::port::status::{MAX_ISSUERS, Serial};
use flotilla_messages::statement::SignedStatement;
use flotilla_os::unix_seconds;
use flotilla_runtime::rate_limit::{RateLimit, StrangerLog};
use flotilla_runtime::{Timed, Timer, Watched, reactor_now, run_later};
use serde_bytes::ByteBuf;

use super::core::{IndirectState, Input, MAX_TRUSTED};
use super::effect::{Effect, Refusal, TrustOrder};
use super::identity::HomeError;
use super::ledger::{Handled, Ledger};
use super::standing::{DistrustReason, Standing};
use crate::trust::TrustedKeys;

/// Maximum time between two checks of the clock, which may have been set.
const CLOCK_CHECK: Duration = Duration::from_secs(600);
/// Number of statements of one issuer that are taken in a row; from then on, one each second. An issuer that approves
/// many keys one by one makes a statement for each.
const STATEMENT_BURST: u32 = 64;
/// Delay before the statement of an issuer is requested after one was skipped.
const REQUEST_DELAY: Duration = Duration::from_secs(2);
/// Delay before records that could not be written to disk are retried.
const SAVE_RETRY: Duration = Duration::from_secs(10);

/// The actor that owns a daemon's trust: handles inputs and commands, and reports the decisions.
pub struct TrustStore {
    ledger: Ledger,
    /// The set of keys that links check.
    trusted: TrustedKeys,
    orders: Recipient<TrustOrder>,
    decisions: Vec<Recipient<Decision>>,
    /// Log lines that other machines cause, by the key that causes them.
    log: StrangerLog<Option<Fingerprint>>,
    /// The rate of each issuer's statements, limited because each one is written to disk.
    pace: BTreeMap<Fingerprint, RateLimit>,
    /// Issuers whose statements will be requested again.
    asking: BTreeSet<Fingerprint>,
    timer: Timer,
    /// Why a record is not on disk.
    unsaved_reason: Option<String>,
    _watched: Watched,
}

/// A decision, sent to the actors that look for peers or serve them.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum Decision {
    /// This key is trusted from now on.
    Trusted(Fingerprint),
    /// This key is no longer trusted.
    Distrusted(Fingerprint),
    /// This machine's statement has this serial now.
    Issued(u64),
}

/// A user's command to change approvals.
#[derive(Message)]
#[rtype(result = "Result<CommandOutcome, CommandError>")]
pub enum Command {
    /// Approve this public key, even if it is barred.
    Approve([u8; 32]),
    /// Approve the key with this fingerprint, which must be known already, even if it is barred.
    ApproveKnown(Fingerprint),
    /// Withdraw the approval of this key, if any, and bar the key.
    Revoke(Fingerprint),
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandOutcome {
    /// Whether anything has changed.
    pub changed: bool,
    /// The key that the command was about.
    pub key: Fingerprint,
    /// The consequences for other keys.
    pub follows: Vec<Consequence>,
}

/// Why a command was not done, or not completely.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The given bytes are not a valid key.
    #[error(transparent)]
    Key(#[from] flotilla_messages::fingerprint::KeyError),
    /// No key with this fingerprint is known.
    #[error("no machine with that fingerprint was found; `peerd status` lists the known ones")]
    Unknown(Fingerprint),
    /// The core refused the command.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The command is done, but the change is not on disk.
    #[error("the change is lost if peerd stops now, because it is not on disk yet ({0}); retrying")]
    Unsaved(String),
}

/// What links receive that concerns trust. Answered once the consequences are on disk.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "()")]
pub enum TrustInput {
    /// A statement was received from this key; nothing in it has been checked.
    Statement {
        /// The key of the link it came over.
        from: Fingerprint,
        /// The bytes as received.
        bytes: ByteBuf,
    },
    /// A peer lists the statements it has.
    Listed {
        /// The peer that sent the list.
        from: Fingerprint,
        /// The issuers, each with the serial of its statement.
        serials: Vec<Serial>,
    },
    /// Someone claims that this key's current statement has this serial.
    Announced {
        /// The key that issues the statement.
        issuer: Fingerprint,
        /// The claimed serial of that statement.
        serial: u64,
    },
    /// The first link to this key is up.
    LinkUp(Fingerprint),
    /// The last link to this key is down.
    LinkDown(Fingerprint),
}

/// Requests the statements of these issuers, for a trusted peer.
#[derive(Message)]
#[rtype(result = "Vec<ByteBuf>")]
pub struct GetStatements(pub Vec<Fingerprint>);

/// Requests what [`TrustCore::unconfirmed`](super::TrustCore::unconfirmed) says about these peers.
#[derive(Message)]
#[rtype(result = "Vec<(u32, Fingerprint)>")]
pub struct GetUnconfirmed(pub Vec<IndirectState>);

/// Requests the state of trust of every known key.
#[derive(Message)]
#[rtype(result = "Standings")]
pub struct GetStandings;

/// The state of trust of every known key.
#[derive(Clone, Debug, Default)]
pub struct Standings {
    /// The standing of each key, in order of fingerprint.
    pub keys: Vec<Standing>,
    /// The number of trusted keys.
    pub trusted: usize,
    /// The serial of this machine's statement, and when it expires in seconds since 1970.
    pub statement: Option<(u64, u64)>,
    /// Which change is not on disk, and why.
    pub unsaved_reason: Option<String>,
}

/// Stops the actor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StopTrustStore;

impl TrustStore {
    /// Creates the actor for this ledger. `trusted` must hold the keys that the ledger trusts. `orders` and `decisions` receive their first
    /// messages when the actor starts.
    pub fn new(
        ledger: Ledger,
        trusted: TrustedKeys,
        orders: Recipient<TrustOrder>,
        decisions: Vec<Recipient<Decision>>,
        watched: Watched,
    ) -> Self {
        Self {
            ledger,
            trusted,
            orders,
            decisions,
            log: StrangerLog::default(),
            pace: BTreeMap::new(),
            asking: BTreeSet::new(),
            timer: Timer::default(),
            unsaved_reason: None,
            _watched: watched,
        }
    }

    /// Handles an input and sends out what follows from it. Also returns the refusal, if the input was refused.
    fn input(&mut self, input: Input, context: &mut Context<Self>) -> (Handled, Option<Refusal>) {
        let mut handled = self.ledger.handle(unix_seconds(), input);
        if let Some(statement) = handled.published.take() {
            self.tell_own(&statement);
        }
        let mut refusal = None;
        for effect in &handled.effects {
            match effect {
                Effect::Refused(refused) => refusal = Some(refused.clone()),
                other => self.perform(other),
            }
        }
        if let Some(error) = &handled.unsaved {
            self.set_unsaved_reason(error);
        } else if !self.ledger.has_unsaved() {
            // A later record of the same file has replaced the one that could not be written.
            self.unsaved_reason = None;
        }
        self.set_timer(context);
        (handled, refusal)
    }

    /// Handles an input that no user waits for, and logs a refusal as caused by this peer.
    fn input_from(&mut self, from: Option<Fingerprint>, input: Input, context: &mut Context<Self>) {
        let (_, refusal) = self.input(input, context);
        if let Some(refusal) = refusal {
            self.refused(from, &refusal);
        }
    }

    /// Verifies a statement that came over the link of this key, and handles it.
    fn statement(&mut self, from: Fingerprint, bytes: &[u8], context: &mut Context<Self>) {
        // Each neighbour sends a copy. Copies must not use up the pace of their issuer.
        if self.ledger.core().holds(bytes) {
            return;
        }
        match SignedStatement::open(bytes) {
            Ok(statement) if self.in_pace(statement.issuer()) => {
                let from = Some(from);
                self.input_from(from, Input::Statement { from, statement }, context);
            }
            Ok(statement) => self.ask_later(from, statement.issuer(), context),
            Err(error) => self.refused(Some(from), &error),
        }
    }

    /// Carries out an effect with `do_send`, which has no limit: the recipients belong to this daemon, and links wait
    /// for the answer to every input that a peer causes.
    fn perform(&mut self, effect: &Effect) {
        match effect {
            Effect::Trust { key, chain } => {
                let how = if let [through @ .., _] = chain.as_slice()
                    && !through.is_empty()
                {
                    let names: Vec<_> = through.iter().map(ToString::to_string).collect();
                    format!("through {}", names.join(", "))
                } else {
                    "approved here".to_owned()
                };
                log::info!(target: "trust", "now trusted: {key}, {how}");
                self.trusted.insert(*key);
                self.decide(Decision::Trusted(*key));
            }
            Effect::Distrust { key, reason } => {
                log::info!(target: "trust", "no longer trusted: {key} ({reason})");
                self.trusted.remove(*key);
                self.decide(Decision::Distrusted(*key));
            }
            Effect::TrustedBy(key) => {
                if let Some(left_out) = self.log.pass(Instant::now(), Some(*key)) {
                    log::info!(
                        target: "trust",
                        "{key} trusts this machine, but is not trusted here; run `peerd approve {key}`{left_out}"
                    );
                }
            }
            other => {
                if let Some(order) = TrustOrder::from_effect(other, self.ledger.core()) {
                    self.orders.do_send(order);
                }
            }
        }
    }

    fn tell_own(&self, statement: &SignedStatement) {
        let serial = statement.content().serial;
        let approvals = statement.content().approvals.len();
        log::info!(target: "trust", "published statement {serial}, approved keys: {approvals}");
        self.orders
            .do_send(TrustOrder::Own(ByteBuf::from(statement.bytes())));
        self.decide(Decision::Issued(serial));
    }

    fn decide(&self, decision: Decision) {
        for recipient in &self.decisions {
            recipient.do_send(decision.clone());
        }
    }

    fn set_unsaved_reason(&mut self, error: &HomeError) {
        let why = error.to_string();
        if self.unsaved_reason.as_ref() != Some(&why) {
            log::error!(target: "trust", "{why}; the change is lost if peerd stops before it is saved");
        }
        self.unsaved_reason = Some(why);
    }

    fn refused(&mut self, from: Option<Fingerprint>, why: &dyn std::fmt::Display) {
        let Some(left_out) = self.log.pass(Instant::now(), from) else {
            return;
        };
        match from {
            Some(from) => {
                log::warn!(target: "trust", "rejected a message from {from}: {why}{left_out}");
            }
            None => log::warn!(target: "trust", "rejected: {why}{left_out}"),
        }
    }

    /// Whether one more statement of this issuer is within its rate limit.
    fn in_pace(&mut self, issuer: Fingerprint) -> bool {
        if self.pace.len() >= MAX_TRUSTED && !self.pace.contains_key(&issuer) {
            self.pace.clear();
        }
        let pace = self
            .pace
            .entry(issuer)
            .or_insert_with(|| RateLimit::in_a_row(STATEMENT_BURST));
        pace.pass(Instant::now()).is_some()
    }

    /// Skips a statement, and requests the issuer's current statement a little later.
    fn ask_later(&mut self, from: Fingerprint, issuer: Fingerprint, context: &mut Context<Self>) {
        if !self.asking.insert(issuer) {
            return;
        }
        let why = format!(
            "{issuer} publishes statements too fast; its latest one will be requested later"
        );
        self.refused(Some(from), &why);
        run_later(context, REQUEST_DELAY, move |this, _| {
            this.asking.remove(&issuer);
            this.orders.do_send(TrustOrder::Ask {
                issuer,
                from: Some(from),
            });
        });
    }
}

impl Timed for TrustStore {
    fn timer(&mut self) -> &mut Timer {
        &mut self.timer
    }

    fn due(&self) -> Option<Instant> {
        let now = unix_seconds();
        let due = self.ledger.core().deadline(now);

        let max_wait = if self.ledger.has_unsaved() {
            SAVE_RETRY
        } else {
            CLOCK_CHECK
        };
        let wait = due.map_or(max_wait, |due| Duration::from_secs(due.saturating_sub(now)));
        Some(reactor_now() + wait.min(max_wait))
    }

    fn on_time(&mut self, context: &mut Context<Self>) {
        if self.ledger.has_unsaved() {
            match self.ledger.save() {
                Ok(published) => {
                    log::info!(target: "trust", "saved the pending changes");
                    if let Some(statement) = published {
                        self.tell_own(&statement);
                    }
                }
                Err(error) => self.set_unsaved_reason(&error),
            }
        }
        self.input_from(None, Input::Tick, context);
    }
}

impl Actor for TrustStore {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // Sends the statement on disk first, because the tick may replace it with a new one.
        if let Some(statement) = self.ledger.published().cloned() {
            self.tell_own(&statement);
        }
        self.on_time(context);
    }
}

impl Handler<Command> for TrustStore {
    type Result = Result<CommandOutcome, CommandError>;

    fn handle(&mut self, command: Command, context: &mut Self::Context) -> Self::Result {
        let (key, input) = match command {
            Command::Approve(bytes) => approving(key_from_bytes(&bytes)?),
            Command::ApproveKnown(name) => {
                approving(self.ledger.key(&name).ok_or(CommandError::Unknown(name))?)
            }
            Command::Revoke(name) => (name, Input::Revoke(name)),
        };
        let what = if matches!(input, Input::Revoke(_)) {
            "revoked"
        } else {
            "approved"
        };
        let (handled, refusal) = self.input(input, context);
        if let Some(refusal) = refusal {
            return Err(refusal.into());
        }
        if handled.changed {
            log::info!(target: "trust", "{what} {key}");
        }
        if let Some(error) = handled.unsaved {
            return Err(CommandError::Unsaved(error.to_string()));
        }
        Ok(CommandOutcome {
            changed: handled.changed,
            key,
            follows: consequences(&handled.effects, &key),
        })
    }
}

/// Returns what these effects mean for keys other than `but`.
pub fn consequences(effects: &[Effect], but: &Fingerprint) -> Vec<Consequence> {
    let consequence = |effect: &Effect| match effect {
        Effect::Trust { key, .. } if key != but => Some(Consequence {
            key: *key,
            lost: None,
            suspect: false,
        }),
        Effect::Distrust { key, reason } if key != but => {
            let suspect = matches!(reason, DistrustReason::RevokedBy(_));
            Some(Consequence {
                key: *key,
                lost: Some(reason.to_string()),
                suspect,
            })
        }
        _ => None,
    };
    effects.iter().filter_map(consequence).collect()
}

fn approving(key: VerifyingKey) -> (Fingerprint, Input) {
    (Fingerprint::from_key(&key), Input::Approve(key))
}

impl Handler<TrustInput> for TrustStore {
    type Result = ();

    fn handle(&mut self, input: TrustInput, context: &mut Self::Context) {
        match input {
            TrustInput::Statement { from, bytes } => self.statement(from, &bytes, context),
            TrustInput::Listed { from, serials } => {
                let serials = serials
                    .into_iter()
                    .map(|Serial { issuer, serial }| (issuer, serial))
                    .collect();
                self.input_from(Some(from), Input::Listed { from, serials }, context);
            }
            TrustInput::Announced { issuer, serial } => {
                self.input_from(None, Input::Announced { issuer, serial }, context);
            }
            TrustInput::LinkUp(key) => self.input_from(None, Input::LinkUp(key), context),
            TrustInput::LinkDown(key) => self.input_from(None, Input::LinkDown(key), context),
        }
    }
}

impl Handler<GetStatements> for TrustStore {
    type Result = MessageResult<GetStatements>;

    fn handle(
        &mut self,
        GetStatements(issuers): GetStatements,
        _: &mut Self::Context,
    ) -> Self::Result {
        let held = issuers
            .iter()
            .take(MAX_ISSUERS)
            .filter_map(|issuer| self.ledger.statement(issuer));
        MessageResult(
            held.map(|statement| ByteBuf::from(statement.bytes()))
                .collect(),
        )
    }
}

impl Handler<GetUnconfirmed> for TrustStore {
    type Result = Vec<(u32, Fingerprint)>;

    fn handle(
        &mut self,
        GetUnconfirmed(peers): GetUnconfirmed,
        _: &mut Self::Context,
    ) -> Self::Result {
        self.ledger.core().unconfirmed(unix_seconds(), &peers)
    }
}

impl Handler<GetStandings> for TrustStore {
    type Result = MessageResult<GetStandings>;

    fn handle(&mut self, _: GetStandings, _: &mut Self::Context) -> Self::Result {
        let core = self.ledger.core();
        MessageResult(Standings {
            keys: core.standings(unix_seconds()),
            trusted: core.trusted().count(),
            statement: self
                .ledger
                .published()
                .map(|own| (own.content().serial, own.content().expires)),
            unsaved_reason: self.unsaved_reason.clone(),
        })
    }
}

impl Handler<StopTrustStore> for TrustStore {
    type Result = ();

    fn handle(&mut self, _: StopTrustStore, context: &mut Self::Context) {
        context.stop();
    }
}
