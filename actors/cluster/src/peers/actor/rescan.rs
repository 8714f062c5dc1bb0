//! Peers that lack a file whose scanned content is gone. They get the inputs as they are now, like this machine, and
//! their verdicts name the changed files. To leave the file out would fail the tests that load it.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use actix::Context;
use flotilla_messages::packet::WorkPacket;

use super::{Peers, Rescans, ScannedInputs};
use crate::peers::core::Input;
use crate::proxy::JobTerms;

impl Peers {
    /// Offers this peer a later scan than its last one.
    pub(super) fn rescan(&mut self, peer: usize, context: &mut Context<Self>) {
        let Rescans {
            latest,
            offered,
            waiting,
        } = &mut self.rescans;
        let is_new = |latest: &Rc<JobTerms>| {
            offered
                .get(&peer)
                .is_none_or(|had| !Rc::ptr_eq(had, latest))
        };
        if latest.as_ref().is_some_and(is_new) {
            return self.offer_latest(peer, context);
        }
        waiting.push(peer);
        if waiting.len() == 1 {
            self.scan(context);
        }
    }

    /// Dials the peers that waited for this scan. If it has failed, they soon ask for another.
    pub(super) fn rescanned(
        &mut self,
        scanned: Result<ScannedInputs, String>,
        context: &mut Context<Self>,
    ) {
        match scanned {
            Ok(ScannedInputs { tree, changed }) => {
                self.rescans.latest = self.job.as_deref().map(|first| {
                    Rc::new(JobTerms {
                        packet: WorkPacket {
                            root: tree.root,
                            ..first.packet.clone()
                        },
                        tree: Arc::new(tree),
                        changed,
                        exchange: RefCell::default(),
                        askers: RefCell::default(),
                        dialler: first.dialler.clone(),
                        gateway: first.gateway.clone(),
                        launchers: Rc::clone(&first.launchers),
                        cases: first.cases.clone(),
                        joins: first.joins.clone(),
                        news: first.news.clone(),
                        owner: first.owner.clone(),
                        ..*first
                    })
                });
            }
            Err(error) => log::info!("cannot scan the inputs again: {error}"),
        }
        for peer in std::mem::take(&mut self.rescans.waiting) {
            self.offer_latest(peer, context);
        }
    }

    fn offer_latest(&mut self, peer: usize, context: &mut Context<Self>) {
        self.rescans
            .offered
            .extend(self.rescans.latest.clone().map(|job| (peer, job)));
        self.handle(Input::PauseOver(peer), context);
    }
}
