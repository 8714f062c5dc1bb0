//! The executor of a machine that runs no tests.

use actix::{Actor, Context, Handler};
use flotilla_execution::executor::{ExecutorId, Order};
use flotilla_messages::Place;
use flotilla_scheduler::scheduler::Join;

/// Stands in for this machine's pool if no test will run on it.
pub struct Nobody;

impl Nobody {
    /// Starts the executor and returns its [`Join`], which takes no leases.
    pub fn join(executor: ExecutorId) -> Join {
        let orders = Self.start().recipient();
        Join {
            executor,
            place: Place::Local,
            credit: 0,
            max_heavy: 1,
            orders,
        }
    }
}

impl Actor for Nobody {
    type Context = Context<Self>;
}

impl Handler<Order> for Nobody {
    type Result = ();

    fn handle(&mut self, _: Order, _: &mut Self::Context) {}
}
