//! Makes test cases. That reads files, which no actor on an arbiter may wait for.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use actix::{Actor, Addr, Handler, Message, Recipient, SyncArbiter, SyncContext};
use flotilla_execution::executor::{Failed, Lease, LeaseId};
use flotilla_execution::pool::panic_text;
use flotilla_messages::{Cases, ChangedInputs};
use flotilla_os::starting_threads;
use flotilla_scheduler::changes::{InputWatch, SentChanges};

use super::core::Made;
use super::wire_case::size;

/// Maximum number of cases sent together, so that the first ones do not wait for the last.
const MAX_BATCH_CASES: usize = 32;
/// Maximum size of cases sent together, in bytes.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// Makes the cases of leases, for all proxies of a run, on one thread.
pub struct CaseMaker {
    cases: Arc<dyn Cases>,
    watch: Option<Arc<InputWatch>>,
}

/// A request to make the cases of these leases, in this order.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Make {
    /// The leases whose cases are wanted.
    pub leases: Vec<Lease>,
    /// What the peer has been told about changed files.
    pub sent: SentChanges,
    /// Where the cases go.
    pub to: Recipient<MadeCases>,
}

/// Some of the requested cases, and the changed files of those that have any.
#[derive(Message)]
#[rtype(result = "()")]
pub struct MadeCases(pub Vec<(LeaseId, Made)>, pub Vec<(LeaseId, ChangedInputs)>);

impl CaseMaker {
    /// Starts the thread. Must be called inside an actix `System`. Cases for peers need the `watch`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(cases: Arc<dyn Cases>, watch: Option<Arc<InputWatch>>) -> io::Result<Addr<Self>> {
        let maker = move || Self {
            cases: Arc::clone(&cases),
            watch: watch.clone(),
        };
        starting_threads(move || SyncArbiter::start(1, maker))
    }

    fn make(&self, lease: Lease) -> Made {
        let made = catch_unwind(AssertUnwindSafe(|| self.cases.case(lease.test)));
        match made {
            Ok(Ok(case)) => Ok(Box::new(case)),
            Ok(Err(unrunnable)) => Err(Box::new(Failed::unrunnable(*unrunnable))),
            Err(panic) => {
                let reason = format!("internal error: {}", panic_text(&*panic));
                Err(Box::new(Failed::nameless(lease.test, reason)))
            }
        }
    }
}

impl Actor for CaseMaker {
    type Context = SyncContext<Self>;
}

impl Handler<Make> for CaseMaker {
    type Result = ();

    fn handle(&mut self, Make { leases, sent, to }: Make, _: &mut Self::Context) {
        let mut made = Vec::new();
        let mut changed = Vec::new();
        let mut bytes = 0;
        for lease in leases {
            let case = self.make(lease);
            bytes += case.as_ref().map_or(0, |case| size(case));
            let files = self
                .watch
                .as_ref()
                .map(|watch| watch.on_peer(lease.test, case.as_deref().ok(), &sent));
            changed.extend(
                files
                    .filter(|files| !files.is_empty())
                    .map(|files| (lease.id, files)),
            );
            made.push((lease.id, case));
            if made.len() >= MAX_BATCH_CASES || bytes >= MAX_BATCH_BYTES {
                to.do_send(MadeCases(
                    std::mem::take(&mut made),
                    std::mem::take(&mut changed),
                ));
                bytes = 0;
            }
        }
        if !made.is_empty() {
            to.do_send(MadeCases(made, changed));
        }
    }
}
