//! A worker that connects to its runner, and does so again for as long as the run may need it.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::wire::Farewell;
use flotilla_net::join::{JoinError, JoinKeys};
use flotilla_net::link::{Reception, greet};
use flotilla_os::host_name;
use tokio::time::{Instant, sleep, timeout};

use super::{WorkPort, WorkerError};

/// The pause between two attempts to reach the runner.
const PAUSE: Duration = Duration::from_millis(500);
/// How long a worker waits for the answer to its greeting before it connects again. Nothing is sent meanwhile, so it
/// would not notice that a router has dropped the connection.
const GREETING_TIMEOUT: Duration = Duration::from_secs(30);

/// How a worker joins a run.
pub struct Joining {
    /// The addresses of the runner, each `HOST:PORT`; all are tried at once.
    pub addresses: Vec<String>,
    /// The keys of the run.
    pub keys: JoinKeys,
    /// Whether another run may hold the runner's port for a while: the keys are made with the id of a run.
    pub outwaits_other_runs: bool,
    /// A word that no other worker of the run has. By it the runner knows a worker that comes back. `None`: the one that
    /// the store has.
    pub id: Option<String>,
    /// The file that the keys were made from, if any.
    pub secret_file: Option<PathBuf>,
    /// How long the worker looks for the runner: at first, and after each lost connection.
    pub wait: Duration,
    /// Shows a line to the user.
    pub tell: fn(&str),
}

impl Joining {
    /// Works for the runner until it has no more use for this worker, or cannot be found.
    pub(super) async fn serve(self, id: &str, port: &mut WorkPort) -> Result<(), WorkerError> {
        let greeting = format!("{id} {}", host_name());
        let mut has_met = false;
        let mut is_told = false;
        let mut was_refused = false;
        let mut since = Instant::now();
        let reason = loop {
            let (address, mut stream) = match self.keys.connect(&self.addresses).await {
                Ok(connected) => connected,
                // The next run has taken the address.
                Err(JoinError::OtherRun(_)) if has_met => break Farewell::RunOver.to_string(),
                Err(error @ JoinError::OtherRun(_))
                    if !self.outwaits_other_runs || since.elapsed() >= self.wait =>
                {
                    return Err(error.into());
                }
                Err(error @ JoinError::OtherRun(_)) => {
                    if !std::mem::replace(&mut was_refused, true) {
                        let seconds = self.wait.as_secs();
                        (self.tell)(&format!(
                            "{error}; waiting {seconds} s for this worker's run"
                        ));
                    }
                    sleep(PAUSE).await;
                    continue;
                }
                Err(_) if was_refused && !has_met && since.elapsed() >= self.wait => {
                    break "found only a run with another secret or --join-id, which is over"
                        .to_owned();
                }
                Err(error) if since.elapsed() >= self.wait => {
                    let seconds = self.wait.as_secs();
                    break format!(
                        "found no runner in {seconds} s, so the run may be over: {error}"
                    );
                }
                Err(error) => {
                    if !std::mem::replace(&mut is_told, true) {
                        let seconds = self.wait.as_secs();
                        (self.tell)(&format!("{error}; trying for {seconds} s (--join-wait)"));
                    }
                    sleep(PAUSE).await;
                    continue;
                }
            };
            has_met = true;
            match timeout(GREETING_TIMEOUT, greet(&mut *stream, &greeting)).await {
                Ok(Ok(Reception::Leave(reason))) => break reason,
                Ok(Ok(Reception::Begin)) => {
                    (self.tell)(&format!("working for the runner at {address}"));
                    match port.serve(stream).await? {
                        // Either end may be the first to say so.
                        Some(end) if end.farewell() == Some(&Farewell::RunOver) => {
                            break Farewell::RunOver.to_string();
                        }
                        Some(end) => (self.tell)(&format!("{end}; connecting again")),
                        None => {}
                    }
                }
                Ok(Err(error)) => log::debug!("the greeting has failed: {error}"),
                Err(_) => log::debug!("the runner does not need this worker yet"),
            }
            is_told = false;
            since = Instant::now();
            sleep(PAUSE).await;
        };
        (self.tell)(&reason);
        Ok(())
    }
}
