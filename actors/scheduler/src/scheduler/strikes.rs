//! Tests that were running when their executors died.
//!
//! Each death gives strikes to the tests that were running. A test with enough strikes is a *suspect*: a peer runs it
//! only while it runs nothing else for this run. Only a death during such an *isolated* attempt is the test's own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use flotilla_execution::executor::Death;
use flotilla_messages::Place;

use super::policy::INFRA_RETRIES;
use super::table::Index;

/// The strikes that make a test a suspect: two deaths of job processes, or six of daemons, which people kill far more often
/// than tests do.
const SUSPECT: u32 = 6;
const JOB_PROCESS: u32 = 3;
const DAEMON: u32 = 1;
/// Connections that break within this time of one another may have a common cause.
const TOGETHER: Duration = Duration::from_secs(3);
/// The pause after the first isolated attempt that died. It doubles each time, up to 32 s.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The evidence against tests.
pub(super) struct Strikes {
    /// The number of isolated attempts that a suspect gets.
    retries: u32,
    tests: BTreeMap<Index, StrikeRecord>,
    last_break: Option<Break>,
    /// Tests that no longer go to peers while tests run on this machine.
    kept_local: BTreeSet<Index>,
}

#[derive(Default)]
struct StrikeRecord {
    strikes: u32,
    /// Where isolated attempts died.
    isolated: Vec<Place>,
    not_before: Option<Instant>,
    /// The place and the reason of the last death.
    last: String,
}

/// A connection that broke.
struct Break {
    at: Instant,
    running: Vec<Index>,
    /// Whether `running` got strikes for it.
    counted: bool,
}

/// The death of an executor.
pub(super) struct Incident<'a> {
    pub(super) death: Death,
    pub(super) place: &'a Place,
    pub(super) reason: &'a str,
    pub(super) running: Vec<Index>,
    /// Whether the executor ran a suspect, and nothing else.
    pub(super) isolated: bool,
}

impl Default for Strikes {
    fn default() -> Self {
        Self::new(INFRA_RETRIES)
    }
}

impl Strikes {
    pub(super) fn new(retries: u32) -> Self {
        Self {
            retries,
            tests: BTreeMap::new(),
            last_break: None,
            kept_local: BTreeSet::new(),
        }
    }

    /// Records a death.
    pub(super) fn add(&mut self, now: Instant, incident: Incident<'_>) {
        let Incident {
            death,
            place,
            reason,
            running,
            isolated,
        } = incident;
        if death == Death::Daemon && !isolated && self.broke_together(now, &running) {
            return;
        }
        for index in running {
            let record = self.tests.entry(index).or_default();
            record.strikes += if death == Death::JobProcess {
                JOB_PROCESS
            } else {
                DAEMON
            };
            record.last = format!("{}: {reason}", place.peer().unwrap_or("this machine"));
            if isolated {
                record.not_before = Some(now + FIRST_PAUSE * (1 << record.isolated.len().min(5)));
                record.isolated.push(place.clone());
            }
        }
    }

    /// Records a broken connection. If another one has just broken with other tests, no test explains both: takes the
    /// strikes for that one back, and returns true.
    fn broke_together(&mut self, now: Instant, running: &[Index]) -> bool {
        let other = self.last_break.take().filter(|last| {
            now.saturating_duration_since(last.at) < TOGETHER
                && !last.running.iter().any(|index| running.contains(index))
        });
        for index in other
            .iter()
            .filter(|other| other.counted)
            .flat_map(|other| &other.running)
        {
            self.tests
                .entry(*index)
                .and_modify(|record| record.strikes -= DAEMON);
        }
        self.last_break = Some(Break {
            at: now,
            running: running.to_vec(),
            counted: other.is_none(),
        });
        other.is_some()
    }

    fn suspect(&self, index: Index) -> Option<&StrikeRecord> {
        self.tests
            .get(&index)
            .filter(|record| record.strikes >= SUSPECT)
    }

    pub(super) fn is_suspect(&self, index: Index) -> bool {
        self.suspect(index).is_some()
    }

    /// Whether a suspect may have another isolated attempt now.
    pub(super) fn is_due(&self, now: Instant, index: Index) -> bool {
        self.suspect(index).is_some_and(|record| {
            record.isolated.len() < self.retries as usize
                && record.not_before.is_none_or(|due| due <= now)
        })
    }

    /// Whether an isolated attempt at this test died at this place.
    pub(super) fn died_on(&self, index: Index, place: &Place) -> bool {
        self.suspect(index)
            .is_some_and(|record| record.isolated.contains(place))
    }

    /// Returns what was seen of a suspect, once it has had all its isolated attempts.
    pub(super) fn exhausted(&self, index: Index) -> Option<String> {
        let record = self
            .suspect(index)
            .filter(|record| record.isolated.len() >= self.retries as usize)?;
        let when = match record.isolated.len() {
            0 => "repeatedly while it ran".to_owned(),
            1 => "once while it ran alone".to_owned(),
            times => format!("{times} times while it ran alone"),
        };
        Some(format!("its executor died {when}, last on {}", record.last))
    }

    /// Keeps the test off peers from now on.
    pub(super) fn keep_local(&mut self, index: Index) {
        self.kept_local.insert(index);
    }

    pub(super) fn is_kept_local(&self, index: Index) -> bool {
        self.kept_local.contains(&index)
    }
}
