//! Sends blobs to a peer.

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use flotilla_messages::inputs::{Digest, Pack};
use flotilla_messages::port::work::WorkMessage;
use flotilla_net::link::WaitForCapacity;
use flotilla_runtime::shell::CoreActor;
use flotilla_store::inputs::SendError;
use tokio::sync::mpsc;

use super::PeerProxy;
use crate::proxy::core::Input;
use crate::proxy::event::ProxyEvent;
use crate::proxy::transfer;

/// While this many bytes wait to be sent, the next pack is not made.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// A pack that is ready to be sent.
#[derive(Message)]
#[rtype(result = "()")]
struct Packed(Pack);

impl PeerProxy {
    /// Sends the requested blobs, one pack after the other, as fast as the peer takes them.
    pub(super) fn send_blobs(&self, asked: Vec<Digest>, context: &mut Context<Self>) {
        let Some(link) = self.link.clone() else {
            return;
        };
        let (packed, mut packs) = mpsc::channel(1);
        let tree = Arc::clone(&self.job.tree);
        let packing = self.packing.clone();
        // Ends, at the latest, when the receiver of the packs is dropped.
        tokio::task::spawn_blocking(move || {
            if let Err(error) =
                packing.pack(&tree, asked, |pack| packed.blocking_send(Ok(pack)).is_ok())
            {
                let _ = packed.blocking_send(Err(error));
            }
        });
        let proxy = context.address();
        let packing = self.packing.clone();
        let sending = async move {
            while let Some(pack) = packs.recv().await {
                let pack = pack.map_err(Some)?;
                let gone = |_| None;
                packing.found_queue(
                    &pack,
                    link.send(WaitForCapacity(MAX_QUEUED_BYTES))
                        .await
                        .map_err(gone)?,
                );
                // Answered once the pack was handed to the link, so that packs do not pile up on the way.
                proxy.send(Packed(pack)).await.map_err(gone)?;
            }
            Ok(())
        };
        context.spawn(
            sending
                .into_actor(self)
                .map(|sent, this, context| match sent {
                    Ok(()) => this.transfer(transfer::Input::BatchSent, context),
                    Err(None) => this.input(Input::Trouble("its link was closed".into()), context),
                    Err(Some(error)) => {
                        if matches!(error, SendError::Changed(_) | SendError::Io { .. })
                            && !this.core.is_over()
                        {
                            this.job.owner.do_send(ProxyEvent::Outdated {
                                executor: this.executor,
                            });
                        }
                        this.input(Input::Trouble(error.to_string()), context);
                    }
                }),
        );
    }
}

impl Handler<Packed> for PeerProxy {
    type Result = ();

    fn handle(&mut self, Packed(pack): Packed, context: &mut Self::Context) {
        if !self.core.is_over() {
            let packed = pack.data.len() as u64;
            let unpacked = u64::from(pack.unpacked);
            self.transfer(transfer::Input::PackSent { packed, unpacked }, context);
            self.send(WorkMessage::Pack(pack));
            self.input(Input::Took(unpacked), context);
        }
    }
}
