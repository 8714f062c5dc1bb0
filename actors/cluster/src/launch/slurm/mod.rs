//! Pilots: workers that Slurm starts as the tasks of one job array, and that connect back to the runner.
//!
//! [`Pilots`] submits the job, takes the connections that arrive, and asks the queue about the pilots that do not.

mod job;
mod queue;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use flotilla_net::link::{ByteStream, SecureListener, WORKER, find_line};
use flotilla_net::pilot::{CONNECT_TIMEOUT, PilotFile};
use tokio::io::BufReader;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use self::job::SlurmJob;
pub(super) use self::job::check;
use self::queue::TaskStates;
use super::LaunchError;
use super::binaries::Binaries;
use super::options::SlurmOptions;
use super::process::last_lines;

/// The first pause between two calls of `squeue`.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two calls. Sites ask users not to call it often.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// After this time the user is told that pilots still wait.
const SILENT: Duration = Duration::from_secs(3);

/// The pilots of one run.
#[derive(Default)]
pub(super) struct Pilots {
    state: RefCell<PilotsState>,
    /// Signals any change of the state.
    changed: watch::Sender<()>,
    /// Signals that another pilot is awaited.
    wanted: Notify,
    job: RefCell<Option<SlurmJob>>,
}

#[derive(Default)]
struct PilotsState {
    /// Pilots that have greeted, and wait for the answer.
    arrived: BTreeMap<u32, Box<dyn ByteStream>>,
    awaited: BTreeSet<u32>,
    /// Why a pilot will not come.
    ended: BTreeMap<u32, String>,
    /// Why none will.
    failure: Option<String>,
    is_closed: bool,
}

impl Pilots {
    /// Submits the job, and takes connections until [`close`](Self::close).
    pub(super) async fn run(
        self: &Rc<Self>,
        options: &SlurmOptions,
        program: &Path,
        binaries: &Binaries,
        tell: &dyn Fn(String),
    ) {
        let mut changed = self.changed.subscribe();
        let closed =
            async { while !self.state.borrow().is_closed && changed.changed().await.is_ok() {} };
        tokio::select! {
            () = closed => {}
            Err(error) = self.serve(options, program, binaries, tell) => {
                self.change(|state| state.failure = Some(error.to_string()));
            }
        }
    }

    /// Waits for a pilot. Returns its connection, or why it will not come.
    pub(super) async fn take(&self, number: u32) -> Result<Box<dyn ByteStream>, LaunchError> {
        let mut changed = self.changed.subscribe();
        self.state.borrow_mut().awaited.insert(number);
        self.wanted.notify_one();
        loop {
            if let Some(result) = self.state.borrow_mut().settle(number) {
                return result;
            }
            changed.changed().await.map_err(std::io::Error::other)?;
        }
    }

    /// Closes the port, and cancels the job.
    pub(super) async fn close(&self) {
        self.change(|state| {
            *state = PilotsState {
                is_closed: true,
                ..PilotsState::default()
            }
        });
        let job = self.job.take();
        if let Some(job) = job {
            job.cancel().await;
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut PilotsState) -> T) {
        change(&mut self.state.borrow_mut());
        self.changed.send_replace(());
    }

    async fn serve(
        self: &Rc<Self>,
        options: &SlurmOptions,
        program: &Path,
        binaries: &Binaries,
        tell: &dyn Fn(String),
    ) -> Result<(), LaunchError> {
        let (listener, mut file) =
            PilotFile::listen(options.listen).map_err(LaunchError::Listen)?;
        if let Some(address) = &options.connect {
            file.addresses = vec![address.clone()];
        }
        let job = SlurmJob::submit(options, program, binaries, &file).await?;
        let id = job.id.clone();
        let dir = job.dir.clone();
        self.job.replace(Some(job));
        tell(format!(
            "submitted Slurm job {id}; its pilots connect to {}",
            file.addresses.join(" or ")
        ));
        tokio::join!(
            self.accept(&listener, options.pilots),
            self.watch_queue(program, &id, &dir, tell)
        );
        Ok(())
    }

    async fn accept(self: &Rc<Self>, listener: &SecureListener, pilots: u32) {
        loop {
            let (from, securing) = match listener.next().await {
                Ok(connection) => connection,
                Err(error) => {
                    log::debug!("cannot accept a pilot: {error}");
                    sleep(MIN_PAUSE).await;
                    continue;
                }
            };
            let greeted = async {
                let mut stream =
                    BufReader::new(securing.await.map_err(|end| end.to_string())?.stream);
                let (_, number) = find_line(&mut stream, &[WORKER])
                    .await
                    .map_err(|_| "it did not greet")?;
                Ok::<_, String>((number.parse().unwrap_or(0), stream))
            };
            let this = Rc::clone(self);
            actix_rt::spawn(async move {
                match timeout(CONNECT_TIMEOUT, greeted).await {
                    Ok(Ok((number, stream))) if (1..=pilots).contains(&number) => {
                        this.change(|state| state.arrived.insert(number, Box::new(stream)));
                    }
                    Ok(Err(reason)) => log::debug!("refused {from} as a pilot: {reason}"),
                    _ => log::debug!("refused {from} as a pilot"),
                }
            });
        }
    }

    /// Finds out which of the awaited pilots have ended.
    async fn watch_queue(&self, program: &Path, id: &str, dir: &Path, tell: &dyn Fn(String)) {
        let begun = Instant::now();
        let mut told = false;
        let mut pause = MIN_PAUSE;
        let mut states = TaskStates::default();
        loop {
            tokio::select! {
                () = self.wanted.notified() => pause = MIN_PAUSE,
                () = sleep(pause) => pause = pause.mul_f32(1.5).min(MAX_PAUSE),
            }
            sleep(MIN_PAUSE).await;
            if self.state.borrow().awaited.is_empty() {
                continue;
            }
            let news = match states.ask(program, id).await {
                Ok(()) => states
                    .pending()
                    .filter(|(_, why)| *why != "None")
                    .map(|(count, why)| format!("{count} of its pilots still wait ({why})")),
                Err(reason) => Some(format!("cannot ask for its state: {reason}")),
            };
            if let Some(news) = news
                && !told
                && begun.elapsed() > SILENT
            {
                told = true;
                tell(format!("Slurm job {id}: {news}"));
            }
            self.change(|state| {
                let ended = state
                    .awaited
                    .iter()
                    .filter_map(|&it| Some((it, explained(states.end_of(it)?, it, dir))));
                state.ended.extend(ended);
            });
        }
    }
}

impl PilotsState {
    fn settle(&mut self, number: u32) -> Option<Result<Box<dyn ByteStream>, LaunchError>> {
        let failure = self
            .failure
            .clone()
            .or_else(|| self.ended.get(&number).cloned());
        let result = failure
            .map(|reason| Err(LaunchError::Failed(reason)))
            .or_else(|| self.arrived.remove(&number).map(Ok))?;
        self.awaited.remove(&number);
        Some(result)
    }
}

/// Adds the last words of a pilot to the end of its job.
fn explained(end: &str, number: u32, dir: &Path) -> String {
    match flotilla_os::read(&dir.join(format!("{number}.log"))).map(|log| last_lines(&log)) {
        Ok(Some(words)) => format!("its job {end}: {words}"),
        Err(_) if end == "has failed" => {
            let dir = dir.ancestors().nth(2).unwrap_or(dir).display();
            format!(
                "its job {end} without a log: do the nodes share {dir}? (launch.slurm.directory)"
            )
        }
        _ => format!("its job {end}"),
    }
}
