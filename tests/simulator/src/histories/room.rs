//! State shared by all simulated processes: time, clocks, randomness, machines and pending steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use fastrand::Rng;
use flotilla_messages::statement::SignedStatement;
use flotilla_net::trust::identity::AddressBook;

use super::ledger::Ledger;
use super::network::{Endpoint, Listener};
use super::office::Timing;
use super::plan::{Lie, Micros, Plan, SECOND};
use super::step::Step;

/// How often things happened, by heading and name.
pub type Tally = BTreeMap<(&'static str, &'static str), u64>;

/// The number of a process. A daemon gets a new one at each start.
pub type Pid = usize;
/// The process that starts all others, and causes faults.
pub const WORLD: Pid = 0;

/// The date at which each history begins, in seconds since 1970.
const FIRST_DATE: u64 = 1_800_000_000;

#[derive(Clone, Copy, Default)]
pub struct Process {
    pub machine: usize,
    /// `None` for a daemon.
    pub run: Option<usize>,
    pub dead: bool,
    /// When its last message between actors arrives.
    mailbox: Micros,
}

/// What outlives the daemon of a machine. Each time is the end of a fault.
#[derive(Default)]
pub struct Machine {
    pub listener: Option<Listener>,
    pub ledger: Ledger,
    pub book: AddressBook,
    /// The machines whose inputs it has.
    pub inputs: BTreeSet<usize>,
    pub damaged: bool,
    /// How many seconds its date is ahead.
    pub skew: i64,
    /// How long its daemon stays away after its next exit.
    pub downtime: Micros,
    pub lie: Option<(Lie, Micros)>,
    pub frozen: Micros,
    pub full: Micros,
    pub slow: Micros,
    pub lossy: Micros,
    /// For the way to each machine.
    pub blocked: Vec<Micros>,
}

struct Planned {
    pid: Pid,
    step: Step,
    /// Actors empty their mailboxes before their machine freezes.
    is_mail: bool,
}

/// When a core will be called, as with the timer of its actor.
#[derive(Default)]
pub struct Timer(Option<Instant>);

impl Timer {
    /// Returns the deadline if a call must be planned for it. One that comes too early is harmless.
    pub fn set(&mut self, deadline: Option<Instant>) -> Option<Instant> {
        let due = deadline.filter(|due| self.0.is_none_or(|planned| *due < planned))?;
        self.0 = Some(due);
        self.0
    }

    /// Whether a call is the one that was planned last.
    pub fn rings(&mut self, now: Instant) -> bool {
        self.0.take_if(|due| *due <= now).is_some()
    }
}

pub struct Room {
    pub plan: Plan,
    pub dice: Rng,
    pub time: Micros,
    /// The process of the current step, its machine, and the clock there.
    pub pid: Pid,
    pub here: usize,
    pub now: Instant,
    pub machines: Vec<Machine>,
    pub processes: Vec<Process>,
    /// By socket; `None` before it is accepted.
    pub endpoints: Vec<Option<Endpoint>>,
    /// All that were signed, so that only forged ones have to be verified.
    pub statements: Vec<SignedStatement>,
    pub tally: Tally,
    /// The runs that have ended, by their numbers.
    pub timings: BTreeMap<usize, Timing>,
    /// The number of steps that were planned.
    pub steps: u64,
    /// Sorted by time and number, the next one last: most steps are planned for very soon.
    agenda: Vec<(Micros, u64, Box<Planned>)>,
    epoch: Instant,
}

impl Room {
    pub fn new(plan: Plan) -> Self {
        let mut dice = Rng::with_seed(plan.seed);
        let epoch = Instant::now();
        let machines = plan.machines.iter().map(|machine| Machine {
            ledger: Ledger::approving(&machine.approves),
            skew: dice.i64(-600..600),
            blocked: vec![0; plan.machines.len()],
            ..Machine::default()
        });
        Self {
            machines: machines.collect(),
            plan,
            dice,
            time: 0,
            pid: WORLD,
            here: 0,
            now: epoch,
            processes: vec![Process::default()],
            endpoints: Vec::new(),
            statements: Vec::new(),
            timings: BTreeMap::new(),
            tally: Tally::new(),
            steps: 0,
            agenda: Vec::new(),
            epoch,
        }
    }

    /// Creates a process, and acts as it.
    pub fn spawn(&mut self, machine: usize, run: Option<usize>) {
        self.processes.push(Process {
            machine,
            run,
            ..Process::default()
        });
        self.enter(self.processes.len() - 1);
    }

    /// Acts as this process.
    pub fn enter(&mut self, pid: Pid) {
        self.pid = pid;
        self.here = self.processes[pid].machine;
        self.now =
            self.epoch + Duration::from_nanos(self.time * self.plan.machines[self.here].rate);
    }

    pub fn machine(&mut self) -> &mut Machine {
        &mut self.machines[self.here]
    }

    /// Returns this machine's date, in seconds since 1970.
    pub fn date(&self) -> u64 {
        (FIRST_DATE + self.time / SECOND).saturating_add_signed(self.machines[self.here].skew)
    }

    pub fn is_disk_full(&self) -> bool {
        self.time < self.machines[self.here].full
    }

    pub fn count(&mut self, heading: &'static str, what: &'static str) {
        *self.tally.entry((heading, what)).or_default() += 1;
    }

    pub fn at(&mut self, time: Micros, pid: Pid, step: Step) {
        self.steps += 1;
        self.insert(
            time,
            self.steps,
            Box::new(Planned {
                pid,
                step,
                is_mail: false,
            }),
        );
    }

    pub fn after(&mut self, delay: Micros, step: Step) {
        self.at(self.time + delay, self.pid, step);
    }

    /// Plans a step after a random time of up to `longest`.
    pub fn within(&mut self, longest: Micros, step: Step) {
        let delay = self.dice.u64(..=longest);
        self.after(delay, step);
    }

    /// Plans a step by this machine's clock.
    pub fn wake(&mut self, due: Option<Instant>, step: Step) {
        if let Some(due) = due {
            let nanos = due.saturating_duration_since(self.now).as_nanos() as u64;
            self.after(nanos.div_ceil(self.plan.machines[self.here].rate), step);
        }
    }

    /// Sends a message to another actor of this process. Messages keep their order.
    pub fn post(&mut self, step: Step) {
        let time = self.processes[self.pid]
            .mailbox
            .max(self.time + self.dice.u64(..=self.plan.jitter));
        self.processes[self.pid].mailbox = time;
        self.steps += 1;
        self.insert(
            time,
            self.steps,
            Box::new(Planned {
                pid: self.pid,
                step,
                is_mail: true,
            }),
        );
    }

    fn insert(&mut self, time: Micros, number: u64, planned: Box<Planned>) {
        let place = self
            .agenda
            .partition_point(|other| other.0 > time || (other.0 == time && other.1 > number));
        self.agenda.insert(place, (time, number, planned));
    }

    /// Goes on to the next step of a living process, and acts as that process.
    pub fn next_step(&mut self) -> Step {
        loop {
            let (time, number, planned) = self.agenda.pop().expect("the next review");
            let process = self.processes[planned.pid];
            let thaw = self.machines[process.machine].frozen;
            if time < thaw && planned.pid != WORLD && !planned.is_mail {
                self.insert(thaw, number, planned);
            } else if !process.dead {
                self.time = time;
                self.enter(planned.pid);
                return planned.step;
            }
        }
    }
}

/// Returns the effects of one call of a core.
pub fn effects<E>(handle: impl FnOnce(&mut Vec<E>)) -> Vec<E> {
    let mut effects = Vec::new();
    handle(&mut effects);
    effects
}
