//! The threads that read files for the scheduler, since no actor waits for a disk: one finds the tests, and one reads the
//! test cases for verdicts that no executor gives.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};
use std::{io, thread};

use actix::{Message, Recipient};
use flotilla_execution::pool::panic_text;
use flotilla_messages::{CaseId, Cases, Entry};

use crate::core::{CaseRead, ReadCase};

/// Maximum number of tests in one message.
const BATCH: usize = 1024;
/// The longest time that a found test waits for others, if no executor is idle.
const WAIT: Duration = Duration::from_millis(10);

/// A message from the lister to the scheduler.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) enum Listing {
    /// Further tests were found.
    Found(Vec<Entry>),
    /// All tests were found.
    Ended,
    /// Listing panicked with this message.
    Failed(String),
}

/// Flags by which the scheduler controls the lister without messages.
#[derive(Default)]
pub(super) struct ListingDemand {
    /// True if an executor waits for the next test.
    pub(super) wants_more: AtomicBool,
    /// True if no further tests are needed.
    pub(super) stop: AtomicBool,
}

/// Starts listing on a new thread.
///
/// # Errors
/// The system cannot start another thread.
pub(super) fn start(
    cases: Arc<dyn Cases>,
    demand: Arc<ListingDemand>,
    scheduler: Recipient<Listing>,
) -> io::Result<()> {
    let thread_body = move || {
        // An entry has 24 bytes, and the scheduler takes entries faster than they are found: they cannot pile up.
        let send = |listing| scheduler.do_send(listing);
        let listed = catch_unwind(AssertUnwindSafe(|| list(&*cases, &demand, &send)));
        match listed {
            Ok(true) => send(Listing::Ended),
            Ok(false) => {}
            Err(panic) => send(Listing::Failed(panic_text(&*panic).to_owned())),
        }
    };
    thread::Builder::new()
        .name("lister".into())
        .spawn(thread_body)?;
    Ok(())
}

/// Sends all tests to the scheduler. Returns false if it stopped early because no further tests were needed.
fn list(cases: &dyn Cases, demand: &ListingDemand, send: &dyn Fn(Listing)) -> bool {
    let mut batch = Vec::new();
    let mut flushed = Instant::now();
    for entry in cases.entries() {
        if demand.stop.load(Ordering::Relaxed) {
            return false;
        }
        batch.push(entry);
        // The flag requests one batch. The scheduler sets it again if that was not enough.
        let wants_more = demand.wants_more.swap(false, Ordering::Relaxed);
        if wants_more || batch.len() >= BATCH || flushed.elapsed() >= WAIT {
            send(Listing::Found(std::mem::take(&mut batch)));
            flushed = Instant::now();
        }
    }
    if !batch.is_empty() {
        send(Listing::Found(batch));
    }
    true
}

/// Reads test cases in the order of the requests. The thread starts with the first request, since few runs have any,
/// and ends when this is dropped.
pub(super) struct CaseReader {
    cases: Arc<dyn Cases>,
    scheduler: Recipient<CaseRead>,
    asked: Option<Sender<CaseId>>,
}

impl CaseReader {
    /// Creates a reader of these cases. The scheduler receives one answer for each request.
    pub(super) fn new(cases: Arc<dyn Cases>, scheduler: Recipient<CaseRead>) -> Self {
        Self {
            cases,
            scheduler,
            asked: None,
        }
    }

    pub(super) fn read(&mut self, test: CaseId) {
        let asked = self.asked.take().or_else(|| self.start());
        if asked.as_ref().is_none_or(|asked| asked.send(test).is_err()) {
            // The run continues without the test's name.
            self.scheduler.do_send(CaseRead {
                test,
                case: Err(None),
            });
        }
        self.asked = asked;
    }

    fn start(&self) -> Option<Sender<CaseId>> {
        let (asked, tests) = mpsc::channel();
        let cases = Arc::clone(&self.cases);
        let scheduler = self.scheduler.clone();
        let thread_body = move || {
            for test in tests {
                scheduler.do_send(CaseRead {
                    test,
                    case: read(&*cases, test),
                });
            }
        };
        let started = thread::Builder::new()
            .name("unrun".into())
            .spawn(thread_body);
        started
            .inspect_err(|error| log::warn!("cannot start a thread that reads test cases: {error}"))
            .ok()?;
        Some(asked)
    }
}

fn read(cases: &dyn Cases, test: CaseId) -> ReadCase {
    match catch_unwind(AssertUnwindSafe(|| cases.case(test))) {
        Ok(Ok(case)) => Ok(Box::new(case)),
        Ok(Err(unrunnable)) => Err(Some(unrunnable)),
        Err(panic) => {
            log::error!(
                "cannot create the case of {test:?}: {}",
                panic_text(&*panic)
            );
            Err(None)
        }
    }
}
