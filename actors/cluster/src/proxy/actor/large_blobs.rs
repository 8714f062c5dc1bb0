//! A proxy's part in the exchange of large blobs.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::work::{MAX_FETCHED, WorkMessage};
use flotilla_messages::ticket::Ticket;
use flotilla_net::link::IsOverdue;
use flotilla_runtime::shell::{CoreActor, run_later};

use super::{Granted, PeerProxy};
use crate::proxy::core::Input;
use crate::proxy::exchange::{Grant, Grants, Holder};

/// Maximum time that a peer waits for other peers to have a large blob before this machine sends it.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval at which a peer that receives large blobs is checked for silence.
const LISTEN_EVERY: Duration = Duration::from_millis(100);

impl PeerProxy {
    /// Requests the sources of large blobs from the exchange.
    pub(super) fn exchange_large(&mut self, digests: &[Digest], context: &mut Context<Self>) {
        let Some((key, job)) = self.peer else { return };
        let own = context.address().recipient();
        if self
            .job
            .askers
            .borrow_mut()
            .insert(self.executor, own)
            .is_none()
        {
            run_later(context, LISTEN_EVERY, Self::listen);
        }
        let holder = Holder { key, job };
        let grants = self
            .job
            .exchange
            .borrow_mut()
            .asks(self.executor, holder, digests);
        self.grant(grants);
        context.run_later(EXCHANGE_TIMEOUT, |this, _| {
            let grant = this.job.exchange.borrow_mut().impatient(this.executor);
            this.grant(
                grant
                    .map(|grant| (this.executor, grant))
                    .into_iter()
                    .collect(),
            );
        });
    }

    /// Passes grants to their proxies; this proxy may be among them.
    pub(super) fn grant(&self, grants: Grants) {
        let askers = self.job.askers.borrow();
        for (executor, grant) in grants {
            if let Some(asker) = askers.get(&executor) {
                asker.do_send(Granted(grant));
            }
        }
    }

    /// Watches the peer's heartbeat while others may wait for it. A false alarm costs only one more transfer, so this
    /// does not wait until the link suspects the peer.
    fn listen(&mut self, context: &mut Context<Self>) {
        let Some(link) = &self.link else { return };
        context.spawn(
            link.send(IsOverdue)
                .into_actor(self)
                .map(|overdue, this, context| {
                    if this.job.exchange.borrow().is_receiving(this.executor) {
                        this.set_silent(overdue.unwrap_or(true));
                        run_later(context, LISTEN_EVERY, Self::listen);
                    }
                }),
        );
    }

    pub(super) fn set_silent(&self, silent: bool) {
        let grants = self.job.exchange.borrow_mut().silent(self.executor, silent);
        self.grant(grants);
    }
}

impl Handler<Granted> for PeerProxy {
    type Result = ();

    fn handle(&mut self, Granted(grant): Granted, context: &mut Self::Context) {
        match grant {
            _ if self.core.is_over() => {}
            Grant::Own(digests) => self.send_own(digests, context),
            Grant::Elsewhere(digests, Holder { key, job }) => {
                let Some(fetcher) = self.key() else { return };
                let ticket = Ticket::issue(self.job.dialler.identity.signing_key(), &job, fetcher);
                let bytes = digests
                    .iter()
                    .map(|digest| self.job.tree.size(digest))
                    .sum();
                self.input(Input::Fetches(bytes), context);
                for blobs in digests.chunks(MAX_FETCHED) {
                    let blobs = blobs.to_vec();
                    self.send(WorkMessage::Elsewhere {
                        blobs,
                        holder: key,
                        ticket: ticket.clone(),
                    });
                }
            }
        }
    }
}
