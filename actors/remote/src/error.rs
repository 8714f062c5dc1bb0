//! Why the server, or one action, has failed, and which failures are worth another attempt.

use std::error::Error;
use std::time::Duration;

use bazel_remote_apis::google::rpc;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_store::inputs::SendError;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

/// How long a request is repeated while the server is unavailable. After that, its tests run elsewhere.
const PATIENCE: Duration = Duration::from_secs(5);
/// The first pause between two attempts; each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The maximum time for a request with at most a few MiB.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Why the server, or one action, has failed. Each text reads well after the server's name and a colon.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum RemoteError {
    /// The server does not answer, and may come back.
    Unavailable(String),
    /// The server will not work for this client.
    Refused(String),
    /// The server lacks a blob or an operation.
    Missing(String),
    /// This request has failed; others may succeed.
    Failed(String),
    /// The server has done its part, but the program of an action does not start on its worker.
    Unstarted(String),
    /// An input has changed since the scan.
    Outdated(String),
}

impl From<Status> for RemoteError {
    fn from(status: Status) -> Self {
        // An error with a cause is one of the connection, whatever its code is.
        if let Some(first) = status.source() {
            return Self::Unavailable(format!("connection lost: {}", root_cause(first)));
        }
        let text = format!(
            "{:?}: {}",
            status.code(),
            untrusted_text(status.message(), LONG)
        );
        let text = text.trim_end_matches(": ");
        match status.code() {
            Code::Unavailable | Code::ResourceExhausted | Code::Aborted | Code::Cancelled => {
                Self::Unavailable(format!("it says {text}"))
            }
            Code::Unauthenticated | Code::PermissionDenied => Self::Refused(format!(
                "it refuses the credentials (remote.headers, remote.certificate): {text}"
            )),
            Code::NotFound | Code::FailedPrecondition => Self::Missing(format!("it says {text}")),
            _ => Self::Failed(format!("it says {text}")),
        }
    }
}

impl From<SendError> for RemoteError {
    fn from(error: SendError) -> Self {
        Self::Outdated(error.to_string())
    }
}

/// Returns the text of the innermost cause: the outer ones only say "transport error".
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let last = std::iter::successors(Some(error), |&error| error.source())
        .last()
        .unwrap_or(error);
    untrusted_text(last.to_string(), LONG)
}

/// Checks a status within a message.
pub fn check(status: Option<rpc::Status>) -> Result<(), RemoteError> {
    match status {
        None | Some(rpc::Status { code: 0, .. }) => Ok(()),
        Some(status) => Err(Status::new(status.code.into(), status.message).into()),
    }
}

/// The pauses while the server is unavailable.
#[derive(Default)]
pub struct Backoff(Option<(Instant, Duration)>);

impl Backoff {
    /// Pauses if another attempt is worthwhile after this error, and otherwise returns it.
    pub async fn after(&mut self, error: RemoteError) -> Result<(), RemoteError> {
        let (since, pause) = self.0.get_or_insert((Instant::now(), FIRST_PAUSE));
        if !matches!(error, RemoteError::Unavailable(_)) || since.elapsed() > PATIENCE {
            return Err(error);
        }
        log::debug!("trying again in {pause:?}: {error}");
        sleep(*pause).await;
        *pause *= 2;
        Ok(())
    }
}

/// Makes a request, again and again while the server is unavailable. Each attempt has the time `limit`.
pub async fn patiently<T, F: Future<Output = Result<T, RemoteError>>>(
    limit: Duration,
    mut request: impl FnMut() -> F,
) -> Result<T, RemoteError> {
    let mut backoff = Backoff::default();
    loop {
        match timeout(limit, request()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => backoff.after(error).await?,
            Err(_) => {
                return Err(RemoteError::Unavailable(format!(
                    "no answer in {} s",
                    limit.as_secs()
                )));
            }
        }
    }
}
