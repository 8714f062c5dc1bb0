//! The three ways in which a proxy reaches its peer.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use flotilla_messages::Fingerprint;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_net::link::Link;
use flotilla_runtime::shell::CoreActor;
use tokio::sync::mpsc::unbounded_channel;

use super::{PeerProxy, Troubled};
use crate::launch::{LaunchError, WorkerStart};
use crate::proxy::core::Input;
use crate::proxy::event::ProxyEvent;
use crate::proxy::gateway::{GatewayEvent, GatewayJob};
use crate::proxy::target::Reach;
use crate::proxy::transfer;

#[derive(Message)]
#[rtype(result = "()")]
struct FromGateway(GatewayEvent);

impl PeerProxy {
    pub(super) fn open(&mut self, context: &mut Context<Self>) {
        match self.target.reach.clone() {
            Reach::Port(address) => self.dial(address, context),
            Reach::Worker(start) => self.start_worker(start, context),
            Reach::Gateway => self.start_gateway(context),
        }
    }

    /// Tells the user where Slurm has put a pilot.
    pub(super) fn name_node(&self, name: &str) {
        if matches!(self.target.reach, Reach::Worker(WorkerStart::Pilot(_))) {
            let text = format!("runs on {}", untrusted_text(name, NAME));
            self.job.owner.do_send(ProxyEvent::Notice {
                executor: self.executor,
                text,
            });
        }
    }

    fn dial(&mut self, address: SocketAddr, context: &mut Context<Self>) {
        let owner = context.address().recipient();
        match self
            .job
            .dialler
            .dial(self.executor.0.into(), address, self.target.key, owner)
        {
            Ok(link) => self.link = Some(link),
            Err(error) => context.notify(Troubled(error.to_string())),
        }
    }

    fn start_worker(&mut self, start: WorkerStart, context: &mut Context<Self>) {
        let job = Rc::clone(&self.job);
        let executor = self.executor;
        let opened = async move {
            job.launchers
                .open(&start, &|text| {
                    job.owner.do_send(ProxyEvent::Notice { executor, text })
                })
                .await
        };
        self.launch = Some(
            context.spawn(opened.into_actor(self).map(|opened, this, context| {
                this.launch = None;
                match opened {
                    Ok(stream) => {
                        // The time in a queue is not that of a transfer.
                        this.begun = tokio::time::Instant::now();
                        let settings = Rc::clone(&this.job.dialler.settings);
                        let owner = context.address().recipient();
                        this.link =
                            Some(Link::over(this.executor.0.into(), stream, settings, owner));
                    }
                    Err(LaunchError { reason, again }) => {
                        this.input(Input::Unreachable { reason, again }, context);
                    }
                }
            })),
        );
    }

    fn start_gateway(&mut self, context: &mut Context<Self>) {
        let Some(gateway) = &self.job.gateway else {
            return context.notify(Troubled("there is no gateway".into()));
        };
        let (to_gateway, orders) = unbounded_channel();
        let (events, mut incoming) = unbounded_channel();
        let tree = Arc::clone(&self.job.tree);
        let packet = self.packet((Fingerprint([0; 32]), [0; 32]));
        Arc::clone(gateway).serve(GatewayJob {
            tree,
            packet,
            orders,
            events,
        });
        self.orders = Some(to_gateway);
        // The end of the run waits for it, as for a link.
        let proxy = context.address();
        let open = self.job.dialler.settings.open.enter();
        actix_rt::spawn(async move {
            while let Some(event) = incoming.recv().await {
                proxy.do_send(FromGateway(event));
            }
            proxy.do_send(Troubled("internal error: the gateway has stopped".into()));
            drop(open);
        });
    }
}

impl Handler<FromGateway> for PeerProxy {
    type Result = ();

    fn handle(&mut self, FromGateway(event): FromGateway, context: &mut Self::Context) {
        match event {
            _ if self.core.is_over() => {}
            GatewayEvent::Up { slots } => {
                self.slots = slots;
                self.input(Input::Up, context);
            }
            GatewayEvent::Said(message) => self.input(Input::Said(message), context),
            GatewayEvent::Lacks(bytes) => {
                self.transfer(transfer::Input::Asked, context);
                self.transfer(
                    transfer::Input::Queue {
                        digests: Vec::new(),
                        bytes,
                    },
                    context,
                );
            }
            GatewayEvent::Sent { packed, unpacked } => {
                self.transfer(transfer::Input::PackSent { packed, unpacked }, context);
                self.input(Input::Took(unpacked), context);
            }
            GatewayEvent::Notice(text) => {
                self.job.owner.do_send(ProxyEvent::Notice {
                    executor: self.executor,
                    text,
                });
            }
            GatewayEvent::Outdated(reason) => {
                self.job.owner.do_send(ProxyEvent::Outdated {
                    executor: self.executor,
                });
                self.input(Input::Trouble(reason), context);
            }
            GatewayEvent::Failed { reason, again } => {
                self.input(Input::Unreachable { reason, again }, context);
            }
        }
    }
}
