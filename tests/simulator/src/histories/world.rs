//! One history: starts processes, injects faults, and checks that everything terminates.

use std::collections::BTreeMap;

use flotilla_daemon::work::queue;
use flotilla_messages::StopReason;
use flotilla_messages::port::work::WORK_PORT;
use flotilla_messages::statement::{LIFETIME, SKEW};
use flotilla_net::trust;
use flotilla_scheduler as scheduler;

use super::audit::ENDINGS;
use super::daemon::Daemon;
use super::network::reset;
use super::office::Timing;
use super::plan::{Fault, FaultKind, KEYS, Micros, Mode, Plan, SECOND, key};
use super::room::{Pid, Process, Room, Tally, WORLD};
use super::runner::Runner;
use super::step::Step;

pub const FAULTS: &str = "faults during a run";

/// In safety mode, runs are interrupted at this time, and must end within [`STOPPING`].
const PATIENCE: Micros = 80 * SECOND;
const STOPPING: Micros = 5 * SECOND;
/// In liveness mode, runs must end by this time. A shared peer may keep one waiting for 30 times
/// `peer-timeout`.
const LAST_END: Micros = 3000 * SECOND;
/// The time for daemons to settle after the last run and the last fault. It is too short for a dial
/// that was wrongly considered hopeless.
const SETTLING: Micros = 120 * SECOND;
/// `work.drain`: shorter than the longest tests.
const DRAIN: Micros = 6 * SECOND;
/// More steps than this are a loop in which hardly any time passes.
const MAX_STEPS: u64 = 2_000_000;

pub struct World {
    room: Room,
    daemons: Vec<Option<Daemon>>,
    runners: BTreeMap<usize, Runner>,
    /// The latest time known so far at which a run goes on or, in liveness mode, a fault.
    busy_until: Micros,
    trace: bool,
}

fn interrupt() -> Step {
    Step::Scheduler(scheduler::Input::Stop {
        reason: StopReason::Interrupted,
        kill: false,
    })
}

impl World {
    pub fn new(plan: Plan, trace: bool) -> Self {
        if trace {
            plan.machines
                .iter()
                .enumerate()
                .for_each(|(number, machine)| println!("m{number}: {machine:?}"));
            plan.runs
                .iter()
                .enumerate()
                .for_each(|(number, run)| println!("run{number}: {run:?}"));
            plan.tests.iter().for_each(|test| println!("{test:?}"));
        }
        let boots = (0..plan.machines.len()).map(|machine| (0, Step::Boot(machine)));
        let starts = plan
            .runs
            .iter()
            .enumerate()
            .map(|(number, run)| (run.start, Step::Start(number)));
        let faults = plan
            .faults
            .iter()
            .map(|&(time, fault)| (time, Step::Fault(fault)));
        let steps: Vec<_> = boots
            .chain(starts)
            .chain(faults)
            .chain([(0, Step::Review)])
            .collect();
        let repairs = plan
            .faults
            .iter()
            .filter(|_| plan.mode == Mode::Liveness)
            .map(|(time, fault)| time + fault.lasts);
        let busy_until = plan
            .runs
            .iter()
            .map(|run| run.start)
            .chain(repairs)
            .max()
            .unwrap_or(0);
        let daemons = plan.machines.iter().map(|_| None).collect();
        let mut room = Room::new(plan);
        steps
            .into_iter()
            .for_each(|(time, step)| room.at(time, WORLD, step));
        Self {
            room,
            daemons,
            runners: BTreeMap::new(),
            busy_until,
            trace,
        }
    }

    /// Runs the history to its end. Panics at the first violation.
    pub fn run(mut self) -> (Tally, BTreeMap<usize, Timing>) {
        loop {
            let step = self.room.next_step();
            assert!(
                self.room.steps < MAX_STEPS,
                "progress: {MAX_STEPS} steps without an end"
            );
            if self.trace {
                self.show(&step);
            }
            match step {
                Step::Review if self.is_over() => break,
                Step::Review => self.room.at(self.room.time + SECOND, WORLD, Step::Review),
                step => self.step(step),
            }
        }
        let Room {
            mut tally,
            timings,
            plan,
            steps,
            time,
            ..
        } = self.room;
        tally.insert(("histories", plan.mode.name()), 1);
        tally.insert(
            ("histories", "with several runs"),
            (plan.runs.len() > 1).into(),
        );
        tally.insert(("totals", "steps"), steps);
        tally.insert(("totals", "simulated seconds"), time / SECOND);
        (tally, timings)
    }

    fn show(&mut self, step: &Step) {
        let Some(mut text) = step.describe() else {
            return;
        };
        if let Step::Link(socket, _) = step {
            let end = self.room.endpoint(*socket);
            let port = if end.port == WORK_PORT {
                "work"
            } else {
                "status"
            };
            text = format!("{port} link {socket} with m{}: {text}", end.remote);
        }
        for machine in 0..self.daemons.len() {
            text = text.replace(&key(machine).to_string(), &format!("m{machine}"));
        }
        let who = match self.room.processes[self.room.pid] {
            _ if self.room.pid == WORLD => "*".into(),
            Process {
                machine,
                run: Some(run),
                ..
            } => format!("m{machine} run{run}"),
            Process { machine, .. } => format!("m{machine} peerd"),
        };
        println!(
            "{:9.4} {who:8}  {text}",
            self.room.time as f64 / SECOND as f64
        );
    }

    fn step(&mut self, step: Step) {
        let room = &mut self.room;
        match step {
            Step::Boot(machine) => self.daemons[machine] = Some(Daemon::boot(room, machine)),
            Step::Start(run) => {
                let daemon = &mut self.daemons[room.plan.runs[run].machine];
                if let Some(daemon) = daemon {
                    // Until it notices a jump of the date, its trust differs from what the runner
                    // reads on disk.
                    room.enter(daemon.pid);
                    daemon.step(room, Step::Trust(trust::Input::Tick));
                }
                let daemon = if room.plan.has_network {
                    daemon.as_ref()
                } else {
                    None
                };
                self.runners.insert(run, Runner::start(room, run, daemon));
                if room.plan.mode == Mode::Safety {
                    room.at(PATIENCE, room.pid, interrupt());
                }
            }
            Step::Fault(fault) => {
                let during_run = !self.runners.is_empty();
                if self.strike(fault)
                    && during_run
                    && let Some((_, name)) =
                        FaultKind::ALL.iter().find(|(kind, _)| *kind == fault.kind)
                {
                    self.room.count(FAULTS, name);
                }
            }
            Step::Repair(fault) => self.repair(fault),
            Step::Connect(socket) => room.connect(socket),
            Step::Frame(socket, frame) => room.receive(socket, frame),
            Step::LinkTime(socket) => room.link_time(socket),
            Step::Exit => self.exit(self.room.pid),
            step => match (
                room.processes[room.pid].run,
                self.daemons[room.here].as_mut(),
            ) {
                (Some(run), daemon) => {
                    self.runners.get_mut(&run).expect("a living runner").step(
                        room,
                        step,
                        daemon.as_deref(),
                    );
                }
                (None, daemon) => daemon.expect("a living daemon").step(room, step),
            },
        }
    }

    fn exit(&mut self, pid: Pid) {
        let room = &mut self.room;
        room.enter(pid);
        room.processes[pid].dead = true;
        room.sockets(pid)
            .into_iter()
            .for_each(|socket| room.transmit(socket ^ 1, reset()));
        if let Some(run) = room.processes[pid].run {
            self.runners.remove(&run);
        } else {
            self.daemons[room.here] = None;
            room.machine().listener = None;
            room.at(
                room.time + room.machines[room.here].downtime,
                WORLD,
                Step::Boot(room.here),
            );
        }
    }

    fn runners_on(&self, machine: usize) -> Vec<Pid> {
        let all = self.runners.values().map(|runner| runner.pid);
        all.filter(|&pid| self.room.processes[pid].machine == machine)
            .collect()
    }

    /// Blocks each way, from one machine to another, that `is_cut`.
    fn block(&mut self, until: Micros, is_cut: impl Fn(usize, usize) -> bool) {
        for (from, machine) in self.room.machines.iter_mut().enumerate() {
            for (_, end) in machine
                .blocked
                .iter_mut()
                .enumerate()
                .filter(|(to, _)| is_cut(from, *to))
            {
                *end = until.max(*end);
            }
        }
    }

    /// Causes a fault. Returns false if its victim is not there.
    fn strike(&mut self, fault: Fault) -> bool {
        let Fault {
            kind,
            machine,
            other,
            lasts,
        } = fault;
        let until = self.room.time + lasts;
        let runners = self.runners_on(machine);
        let victim = &mut self.room.machines[machine];
        match kind {
            FaultKind::Delay => victim.slow = until,
            FaultKind::Loss => victim.lossy = until,
            FaultKind::FullDisk => victim.full = until,
            FaultKind::DamagedBlob => victim.damaged = true,
            FaultKind::Liar(lie) => victim.lie = Some((lie, until)),
            FaultKind::Freeze => victim.frozen = victim.frozen.max(until.min(PATIENCE)),
            FaultKind::ClockJump => {
                // Statements are refused if two dates differ by more than `SKEW`.
                let most = if self.room.plan.mode == Mode::Safety {
                    3 * LIFETIME
                } else {
                    SKEW / 3
                } as i64;
                victim.skew = self.room.dice.i64(-most..most);
            }
            FaultKind::CableOut => self.block(until, |from, to| from == machine || to == machine),
            FaultKind::Partition => {
                self.block(until, |from, to| {
                    (from <= machine.min(other)) != (to <= machine.min(other))
                });
            }
            FaultKind::OneWay => self.block(until, |from, to| (from, to) == (machine, other)),
            FaultKind::Reset => {
                for pid in runners
                    .into_iter()
                    .chain(self.daemons[machine].as_ref().map(|daemon| daemon.pid))
                {
                    for socket in self.room.sockets(pid) {
                        self.room
                            .at(self.room.time, pid, Step::Frame(socket, reset()));
                    }
                }
            }
            FaultKind::KillAll => {
                for machine in 0..self.daemons.len() {
                    self.strike(Fault {
                        kind: FaultKind::Kill,
                        machine,
                        ..fault
                    });
                }
            }
            FaultKind::PowerFailure => {
                self.strike(Fault {
                    kind: FaultKind::CableOut,
                    ..fault
                });
                for pid in runners {
                    self.room.count(ENDINGS, "killed with its machine");
                    self.exit(pid);
                }
                self.strike(Fault {
                    kind: FaultKind::Kill,
                    ..fault
                });
            }
            FaultKind::Interrupt if runners.is_empty() => return false,
            FaultKind::Interrupt => self.room.at(self.room.time, runners[0], interrupt()),
            _ => return self.strike_daemon(fault),
        }
        true
    }

    fn strike_daemon(&mut self, fault: Fault) -> bool {
        let (Some(daemon), room) = (&mut self.daemons[fault.machine], &mut self.room) else {
            return false;
        };
        room.enter(daemon.pid);
        room.machine().downtime = fault.lasts;
        if matches!(fault.kind, FaultKind::Drain | FaultKind::Revoke) {
            room.at(room.time + fault.lasts, WORLD, Step::Repair(fault));
        }
        match fault.kind {
            FaultKind::Restart => {
                room.after(0, Step::Queue(queue::Input::Leave));
                room.after(DRAIN, Step::Shutdown);
            }
            FaultKind::RestartNow => room.after(0, Step::Shutdown),
            FaultKind::Kill => self.exit(self.room.pid),
            FaultKind::KillJobProcesses => daemon.work.kill_job_processes(room),
            FaultKind::Drain => room.after(0, Step::Queue(queue::Input::Drain(true))),
            FaultKind::FalseStatements => daemon.spread_false_statements(room),
            FaultKind::Revoke => room.after(0, Step::Trust(trust::Input::Revoke(key(fault.other)))),
            other => unreachable!("{other:?} is no fault of a daemon"),
        }
        true
    }

    /// Ends a fault that does not end by itself. Half of all revocations stay.
    fn repair(&mut self, fault: Fault) {
        let Some(daemon) = &self.daemons[fault.machine] else {
            return;
        };
        let step = match fault.kind {
            FaultKind::Drain => Step::Queue(queue::Input::Drain(false)),
            _ if self.room.dice.bool() => return,
            _ => Step::Trust(trust::Input::Approve(KEYS[fault.other].0.verifying_key())),
        };
        self.room.at(self.room.time, daemon.pid, step);
    }

    /// Whether the history is over. Checks that it gets there in time.
    fn is_over(&mut self) -> bool {
        let time = self.room.time;
        let is_safety = self.room.plan.mode == Mode::Safety;
        if let Some(run) = self.runners.keys().next() {
            assert!(
                time < if is_safety {
                    PATIENCE + STOPPING
                } else {
                    LAST_END
                },
                "progress: run{run} does not end"
            );
            self.busy_until = self.busy_until.max(time);
        }
        if time <= self.busy_until || is_safety {
            return time > self.busy_until;
        }
        let Some(what) = (0..self.daemons.len()).find_map(|machine| self.unsettled(machine)) else {
            return true;
        };
        assert!(time < self.busy_until + SETTLING, "settling: {what}");
        false
    }

    /// Returns what is still amiss on a machine that is left alone.
    fn unsettled(&mut self, machine: usize) -> Option<String> {
        let Some(daemon) = &self.daemons[machine] else {
            return Some(format!("m{machine} has no daemon"));
        };
        if daemon.work.queue.client_count() > 0 {
            return Some(format!("m{machine} still has a client"));
        }
        self.room.enter(daemon.pid);
        let views = daemon.peers(&self.room);
        let ledger = |machine: usize| &self.room.machines[machine].ledger;
        let is_friend = |&other: &usize| {
            ledger(machine).approves(key(other))
                && ledger(other).approves(key(machine))
                && self.room.plan.must_find(machine, other)
        };
        (0..self.daemons.len()).filter(is_friend).find_map(|other| {
            let view = views
                .iter()
                .find(|view| view.fingerprint == key(other))
                .expect("trust: an approved key is not listed");
            let is_stale =
                ledger(machine).statement(key(other)) != ledger(other).statement(key(other));
            let what = view
                .obstacle
                .as_deref()
                .or(is_stale.then_some("its statement is not the latest"))?;
            Some(format!("m{machine} says of m{other}: {what}"))
        })
    }
}
