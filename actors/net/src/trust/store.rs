//! The actor that owns the trust state. It runs on a dedicated arbiter, so that disk I/O and
//! signature checks do not delay links.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use actix::{Actor, ActorContext, Context, Handler, Message, MessageResult, Recipient};
use ed25519_dalek::VerifyingKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::key_from_bytes;
use flotilla_messages::port::local::TrustSideEffect;
use flotilla_messages::port::status::{IssuerSerial, MAX_ISSUERS};
use flotilla_messages::statement::SignedStatement;
use flotilla_os::unix_seconds;
use flotilla_runtime::rate_limit::{PerSourceRateLimit, RateLimit};
use flotilla_runtime::{AnyDeathWatch, HasDeadline, Timer, reactor_now, run_later};
use serde_bytes::ByteBuf;

use super::core::{Input, MAX_TRUSTED};
use super::effect::{Effect, TrustOrder, TrustRefusal};
use super::identity::HomeError;
use super::persistent::{PersistentTrust, TrustInputResult};
use super::status::{DistrustReason, ExpiringStatement, TrustStatus};
use crate::trust::TrustedKeys;

/// Maximum time between two checks of the system clock, which may have been adjusted.
const CLOCK_CHECK: Duration = Duration::from_mins(10);
/// The burst of statements accepted from one issuer, after which the limit is one per second. An
/// issuer that approves many keys one by one publishes a statement for each.
const STATEMENT_BURST: u32 = 64;
/// The delay before requesting an issuer's latest statement, after the rate limit caused one of its
/// statements to be skipped.
const REQUEST_DELAY: Duration = Duration::from_secs(2);
/// Delay before records that could not be written to disk are retried.
const SAVE_RETRY: Duration = Duration::from_secs(10);

/// The actor that owns a daemon's trust: handles inputs and commands, and reports the decisions.
pub struct TrustStore {
    trust: PersistentTrust,
    /// The set of keys that links check.
    trusted: TrustedKeys,
    orders: Recipient<TrustOrder>,
    decision_recipients: Vec<Recipient<TrustDecision>>,
    /// Rate-limits the log lines that other machines cause, per key.
    log: PerSourceRateLimit<Option<Fingerprint>>,
    /// The rate limit for each issuer's statements, needed because each one is written to disk.
    rate_limits: BTreeMap<Fingerprint, RateLimit>,
    /// Issuers whose statements will be requested again.
    pending_requests: BTreeSet<Fingerprint>,
    timer: Timer,
    /// Why a record is not on disk.
    unsaved_reason: Option<String>,
    _watched: AnyDeathWatch,
}

/// A decision, sent to the actors that look for peers or serve them.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum TrustDecision {
    /// This key is trusted from now on.
    Trusted(Fingerprint),
    /// This key is no longer trusted.
    Distrusted(Fingerprint),
    /// This machine's statement has this serial now.
    Issued(u64),
}

/// A user's command to change approvals.
#[derive(Message)]
#[rtype(result = "Result<TrustCommandOutcome, TrustCommandError>")]
pub enum TrustCommand {
    /// Approve this public key, even if it is barred.
    Approve([u8; 32]),
    /// Approve the key with this fingerprint, which must be known already, even if it is barred.
    ApproveKnown(Fingerprint),
    /// Withdraw the approval of this key, if any, and bar the key.
    Revoke(Fingerprint),
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustCommandOutcome {
    /// Whether anything has changed.
    pub changed: bool,
    /// The key that the command was about.
    pub key: Fingerprint,
    /// The consequences for other keys.
    pub follows: Vec<TrustSideEffect>,
}

/// Why a command failed, wholly or in part.
#[derive(Debug, thiserror::Error)]
pub enum TrustCommandError {
    /// The given bytes are not a valid key.
    #[error(transparent)]
    Key(#[from] flotilla_messages::fingerprint::KeyError),
    /// No key with this fingerprint is known.
    #[error("no machine with that fingerprint was found; `peerd status` lists the known ones")]
    Unknown,
    /// The core rejected the command.
    #[error(transparent)]
    Refused(#[from] TrustRefusal),
    /// The command took effect in memory, but the change is not on disk.
    #[error("the change is lost if peerd stops now, because it is not on disk yet ({0}); retrying")]
    Unsaved(String),
}

/// Trust-related input from links. Answered once the resulting changes are on disk.
#[derive(Clone, Debug, PartialEq, Message)]
#[rtype(result = "()")]
pub enum TrustInput {
    /// A statement was received. It has not been verified yet.
    Statement {
        /// The key of the link that it arrived on.
        from: Fingerprint,
        /// The bytes as received.
        bytes: ByteBuf,
    },
    /// A peer lists the statements it has.
    Listed {
        /// The peer that sent the list.
        from: Fingerprint,
        /// The issuers, each with the serial of its statement.
        serials: Vec<IssuerSerial>,
    },
    /// An unverified claim that this key's current statement has this serial.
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

/// Requests the trust status of every known key.
#[derive(Message)]
#[rtype(result = "TrustSnapshot")]
pub struct GetTrustSnapshot;

/// A snapshot of the trust state, for display.
#[derive(Clone, Debug, Default)]
pub struct TrustSnapshot {
    /// The status of each known key, in order of fingerprint.
    pub keys: Vec<TrustStatus>,
    /// The statements that expire soon, by issuer.
    pub expiring: BTreeMap<Fingerprint, ExpiringStatement>,
    /// The number of trusted keys.
    pub trusted_count: usize,
    /// The serial of this machine's statement, and when it expires in seconds since 1970.
    pub statement: Option<(u64, u64)>,
    /// The write error, while a change is not on disk.
    pub unsaved_reason: Option<String>,
}

/// Stops the actor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct StopTrustStore;

impl TrustStore {
    /// Creates the actor. `trusted` must initially hold the keys that `trust` trusts. `orders` and
    /// `decision_recipients` receive their first messages when the actor starts.
    pub fn new(
        trust: PersistentTrust,
        trusted: TrustedKeys,
        orders: Recipient<TrustOrder>,
        decision_recipients: Vec<Recipient<TrustDecision>>,
        watched: AnyDeathWatch,
    ) -> Self {
        Self {
            trust,
            trusted,
            orders,
            decision_recipients,
            log: PerSourceRateLimit::default(),
            rate_limits: BTreeMap::new(),
            pending_requests: BTreeSet::new(),
            timer: Timer::default(),
            unsaved_reason: None,
            _watched: watched,
        }
    }

    /// Handles an input and dispatches its effects. Also returns the reason if the input was
    /// rejected.
    fn input(
        &mut self,
        input: Input,
        context: &mut Context<Self>,
    ) -> (TrustInputResult, Option<TrustRefusal>) {
        let mut handled = self.trust.handle(unix_seconds(), input);
        if let Some(statement) = handled.published.take() {
            self.announce_own_statement(&statement);
        }
        let mut refusal = None;
        for effect in &handled.effects {
            match effect {
                Effect::Refused(refused) => refusal = Some(refused.clone()),
                other => self.perform(other),
            }
        }
        if let Some(error) = &handled.save_error {
            self.set_unsaved_reason(error);
        } else if !self.trust.has_unsaved() {
            // A later record of the same file has replaced the one that could not be written.
            self.unsaved_reason = None;
        }
        self.set_timer(context);
        (handled, refusal)
    }

    /// Handles an input that no user is waiting for. A rejection is logged and attributed to
    /// `from`.
    fn input_from(&mut self, from: Option<Fingerprint>, input: Input, context: &mut Context<Self>) {
        let (_, refusal) = self.input(input, context);
        if let Some(refusal) = refusal {
            self.log_refusal(from, &refusal);
        }
    }

    /// Verifies and handles a statement that arrived on the link to `from`.
    fn handle_statement(&mut self, from: Fingerprint, bytes: &[u8], context: &mut Context<Self>) {
        // Every neighbor sends a copy, and copies must not use up the issuer's rate limit.
        if self.trust.core().holds(bytes) {
            return;
        }
        match SignedStatement::open(bytes) {
            Ok(statement) if self.try_pass_rate_limit(statement.issuer()) => {
                let from = Some(from);
                self.input_from(from, Input::Statement { from, statement }, context);
            }
            Ok(statement) => self.ask_later(from, statement.issuer(), context),
            Err(error) => self.log_refusal(Some(from), &error),
        }
    }

    /// Performs an effect with the unbounded `do_send`. That is safe because the recipients belong
    /// to this daemon, and links wait for the answer to every input that a peer causes.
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
                log::info!("now trusted: {key}, {how}");
                self.trusted.insert(*key);
                self.broadcast_decision(TrustDecision::Trusted(*key));
            }
            Effect::Distrust { key, reason } => {
                log::info!("no longer trusted: {key} ({reason})");
                self.trusted.remove(*key);
                self.broadcast_decision(TrustDecision::Distrusted(*key));
            }
            Effect::TrustedBy(key) => {
                if let Some(suppressed) = self.log.pass(Instant::now(), Some(*key)) {
                    log::info!(
                        "{key} trusts this machine, but is not trusted here; run `peerd approve {key}`{suppressed}"
                    );
                }
            }
            other => {
                if let Some(order) = TrustOrder::from_effect(other, self.trust.core()) {
                    self.orders.do_send(order);
                }
            }
        }
    }

    fn announce_own_statement(&self, statement: &SignedStatement) {
        let serial = statement.content().serial;
        let approval_count = statement.content().approvals.len();
        log::info!("published statement {serial}, approved keys: {approval_count}");
        self.orders
            .do_send(TrustOrder::Own(ByteBuf::from(statement.bytes())));
        self.broadcast_decision(TrustDecision::Issued(serial));
    }

    fn broadcast_decision(&self, decision: TrustDecision) {
        for recipient in &self.decision_recipients {
            recipient.do_send(decision.clone());
        }
    }

    fn set_unsaved_reason(&mut self, error: &HomeError) {
        let why = error.to_string();
        if self.unsaved_reason.as_ref() != Some(&why) {
            log::error!("{why}; the change is lost if peerd stops before it is saved");
        }
        self.unsaved_reason = Some(why);
    }

    fn log_refusal(&mut self, from: Option<Fingerprint>, why: &dyn std::fmt::Display) {
        let Some(suppressed) = self.log.pass(Instant::now(), from) else {
            return;
        };
        match from {
            Some(from) => {
                log::warn!("rejected a message from {from}: {why}{suppressed}");
            }
            None => log::warn!("rejected: {why}{suppressed}"),
        }
    }

    /// Counts a statement against its issuer's rate limit. Returns whether it is within the limit.
    fn try_pass_rate_limit(&mut self, issuer: Fingerprint) -> bool {
        if self.rate_limits.len() >= MAX_TRUSTED && !self.rate_limits.contains_key(&issuer) {
            self.rate_limits.clear();
        }
        let limit = self
            .rate_limits
            .entry(issuer)
            .or_insert_with(|| RateLimit::with_burst(STATEMENT_BURST));
        limit.pass(Instant::now()).is_some()
    }

    /// Skips a statement, and requests the issuer's current statement a little later.
    fn ask_later(&mut self, from: Fingerprint, issuer: Fingerprint, context: &mut Context<Self>) {
        if !self.pending_requests.insert(issuer) {
            return;
        }
        let why = format!(
            "{issuer} publishes statements too fast; its latest one will be requested later"
        );
        self.log_refusal(Some(from), &why);
        run_later(context, REQUEST_DELAY, move |this, _| {
            this.pending_requests.remove(&issuer);
            this.orders.do_send(TrustOrder::Ask {
                issuer,
                from: Some(from),
            });
        });
    }
}

impl HasDeadline for TrustStore {
    fn timer(&mut self) -> &mut Timer {
        &mut self.timer
    }

    fn due(&self) -> Option<Instant> {
        let now = unix_seconds();
        let due = self.trust.core().deadline(now);

        let max_wait = if self.trust.has_unsaved() {
            SAVE_RETRY
        } else {
            CLOCK_CHECK
        };
        let wait = due.map_or(max_wait, |due| Duration::from_secs(due.saturating_sub(now)));
        Some(reactor_now() + wait.min(max_wait))
    }

    fn on_time(&mut self, context: &mut Context<Self>) {
        if self.trust.has_unsaved() {
            let handled = self.trust.save();
            if let Some(statement) = &handled.published {
                self.announce_own_statement(statement);
            }
            match &handled.save_error {
                Some(error) => self.set_unsaved_reason(error),
                None => log::info!("saved the pending changes"),
            }
        }
        self.input_from(None, Input::Tick, context);
    }
}

impl Actor for TrustStore {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // Send the stored statement first, because the tick may replace it with a new one.
        if let Some(statement) = self.trust.published().cloned() {
            self.announce_own_statement(&statement);
        }
        self.on_time(context);
    }
}

impl Handler<TrustCommand> for TrustStore {
    type Result = Result<TrustCommandOutcome, TrustCommandError>;

    fn handle(&mut self, command: TrustCommand, context: &mut Self::Context) -> Self::Result {
        let (key, input) = match command {
            TrustCommand::Approve(bytes) => approving(key_from_bytes(&bytes)?),
            TrustCommand::ApproveKnown(fingerprint) => approving(
                self.trust
                    .key(&fingerprint)
                    .ok_or(TrustCommandError::Unknown)?,
            ),
            TrustCommand::Revoke(fingerprint) => (fingerprint, Input::Revoke(fingerprint)),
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
            log::info!("{what} {key}");
        }
        if let Some(error) = handled.save_error {
            return Err(TrustCommandError::Unsaved(error.to_string()));
        }
        Ok(TrustCommandOutcome {
            changed: handled.changed,
            key,
            follows: consequences(&handled.effects, &key),
        })
    }
}

/// Returns what these effects mean for keys other than `except`.
pub fn consequences(effects: &[Effect], except: &Fingerprint) -> Vec<TrustSideEffect> {
    let consequence = |effect: &Effect| match effect {
        Effect::Trust { key, .. } if key != except => Some(TrustSideEffect {
            key: *key,
            lost: None,
            suspect: false,
        }),
        Effect::Distrust { key, reason } if key != except => {
            let suspect = matches!(reason, DistrustReason::RevokedBy(_));
            Some(TrustSideEffect {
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
            TrustInput::Statement { from, bytes } => self.handle_statement(from, &bytes, context),
            TrustInput::Listed { from, serials } => {
                let serials = serials
                    .into_iter()
                    .map(|IssuerSerial { issuer, serial }| (issuer, serial))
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
    type Result = Vec<ByteBuf>;

    fn handle(
        &mut self,
        GetStatements(issuers): GetStatements,
        _: &mut Self::Context,
    ) -> Self::Result {
        let held = issuers
            .iter()
            .take(MAX_ISSUERS)
            .filter_map(|issuer| self.trust.statement(issuer));
        held.map(|statement| ByteBuf::from(statement.bytes()))
            .collect()
    }
}

impl Handler<GetTrustSnapshot> for TrustStore {
    type Result = MessageResult<GetTrustSnapshot>;

    fn handle(&mut self, _: GetTrustSnapshot, _: &mut Self::Context) -> Self::Result {
        let core = self.trust.core();
        MessageResult(TrustSnapshot {
            keys: core.trust_statuses(unix_seconds()),
            expiring: core.expiring_statements(unix_seconds()),
            trusted_count: core.trusted().count(),
            statement: self
                .trust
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
