//! Errors from the server or from a single action, and the policy for retrying them.

use std::error::Error;
use std::time::Duration;

use bazel_remote_apis::google::{protobuf, rpc};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_store::inputs::SendError;
use prost::Message;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

/// How long a request is retried while the server is unavailable. After that, the server's tests
/// run elsewhere.
const RETRY_PERIOD: Duration = Duration::from_secs(5);
/// The delay before the first retry. It doubles with each retry.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
/// How long the delays that a server asks for may add up to, for one request.
const MAX_REQUESTED_DELAY: Duration = Duration::from_mins(1);
/// The timeout for a request of up to a few MiB.
pub const REQUEST_TIMEOUT: Duration = Duration::from_mins(2);

/// Why the server, or one action, failed. Each message reads well after the server's name and a
/// colon.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum RemoteError {
    /// The server is not responding, but may recover.
    Unavailable(String),
    /// Like `Unavailable`, but the server has said how long to wait.
    Throttled(String, Duration),
    /// The server is permanently unusable for this client.
    Refused(String),
    /// The server lacks a blob or an operation.
    Missing(String),
    /// This request has failed; others may succeed.
    Failed(String),
    /// The server executed the action, but its program failed to start on the worker.
    Unstarted(String),
    /// The action started a program of the client's that the worker lacks.
    Unsent(String),
    /// An input has changed since the scan.
    Outdated(String),
}

impl From<Status> for RemoteError {
    fn from(status: Status) -> Self {
        // A status with a source error is a connection failure, regardless of its code.
        if let Some(first) = status.source() {
            return Self::Unavailable(format!("connection lost: {}", root_cause(first)));
        }
        let (code, text) = error_page(&status).unwrap_or_else(|| {
            let message = untrusted_text(status.message(), LONG);
            (status.code(), format!("{:?}: {message}", status.code()))
        });
        let text = text.trim_end_matches(": ");
        match code {
            Code::Internal
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unavailable
            | Code::ResourceExhausted
            | Code::Aborted
            | Code::Cancelled => match requested_delay(&status) {
                Some(delay) => Self::Throttled(format!("it returned {text}"), delay),
                None => Self::Unavailable(format!("it returned {text}")),
            },
            Code::Unauthenticated | Code::PermissionDenied => Self::Refused(format!(
                "it rejected the credentials (remote.headers, remote.certificate): {text}"
            )),
            Code::NotFound | Code::FailedPrecondition => {
                Self::Missing(format!("it returned {text}"))
            }
            _ => Self::Failed(format!("it returned {text}")),
        }
    }
}

/// `google.rpc.RetryInfo`, which the generated API lacks.
#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    retry_delay: Option<protobuf::Duration>,
}

/// Returns the delay in the [`RetryInfo`] among a status's details.
fn requested_delay(status: &Status) -> Option<Duration> {
    let details = rpc::Status::decode(status.details()).ok()?.details;
    let info = details
        .iter()
        .find(|any| any.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let delay = RetryInfo::decode(&*info.value).ok()?.retry_delay?;
    let seconds = Duration::from_secs(delay.seconds.try_into().ok()?);
    Some(seconds.saturating_add(Duration::from_nanos(delay.nanos.try_into().ok()?)))
}

/// Returns the meaning and the HTTP status of a proxy's error page. tonic tries to decode the page,
/// and only mentions the status in the text of the resulting error.
fn error_page(status: &Status) -> Option<(Code, String)> {
    let (_, http_status) = status
        .message()
        .split_once("while receiving response with status: ")?;
    let code = match http_status.get(..3)?.parse().ok()? {
        401 | 403 => Code::Unauthenticated,
        408 | 429 | 500.. => Code::Unavailable,
        _ => Code::InvalidArgument,
    };
    Some((code, format!("HTTP {}", untrusted_text(http_status, LONG))))
}

impl From<SendError> for RemoteError {
    fn from(error: SendError) -> Self {
        Self::Outdated(error.to_string())
    }
}

/// Returns the message of the innermost cause, since the outer ones are just "transport error".
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let last = std::iter::successors(Some(error), |&error| error.source())
        .last()
        .unwrap_or(error);
    let cause = untrusted_text(last.to_string(), LONG);
    // rustls's error is hidden in an I/O error, and an alert is about our own certificate.
    if !cause.to_lowercase().contains("certificate") && !cause.contains("UnknownCA") {
        cause
    } else if cause.contains("not valid for name") {
        format!("{cause} (check the host in remote.url)")
    } else if cause.contains("alert") {
        format!("{cause} (check remote.certificate)")
    } else {
        format!("{cause} (check remote.ca, which must have signed the server's certificate)")
    }
}

/// Converts a status embedded in a response into a result.
pub fn check(status: Option<rpc::Status>) -> Result<(), RemoteError> {
    match status {
        None | Some(rpc::Status { code: 0, .. }) => Ok(()),
        Some(status) => {
            let details = status.encode_to_vec().into();
            Err(Status::with_details(status.code.into(), status.message, details).into())
        }
    }
}

/// Exponential backoff for retries while the server is unavailable, or longer delays if it asks for those.
#[derive(Default)]
pub struct Backoff {
    /// When the retries began, and the next pause.
    next: Option<(Instant, Duration)>,
    /// The sum of the delays that the server has asked for.
    requested: Duration,
}

impl Backoff {
    /// Sleeps if `error` is worth retrying, and returns it otherwise.
    pub async fn wait_or_fail(&mut self, error: RemoteError) -> Result<(), RemoteError> {
        let (since, pause) = self.next.get_or_insert((Instant::now(), INITIAL_BACKOFF));
        let delay = match &error {
            RemoteError::Unavailable(_) if since.elapsed() <= RETRY_PERIOD + self.requested => {
                *pause
            }
            RemoteError::Throttled(_, delay) => {
                let delay = (*delay).max(INITIAL_BACKOFF);
                self.requested = self.requested.saturating_add(delay);
                if self.requested > MAX_REQUESTED_DELAY {
                    return Err(error);
                }
                delay
            }
            _ => return Err(error),
        };
        log::debug!("trying again in {delay:?}: {error}");
        sleep(delay).await;
        if matches!(error, RemoteError::Unavailable(_)) {
            *pause *= 2;
        }
        Ok(())
    }
}

/// Makes a request, retrying with backoff while the server is unavailable. Each attempt times out
/// after `limit`.
pub async fn with_retries<T, F: Future<Output = Result<T, RemoteError>>>(
    limit: Duration,
    mut request: impl FnMut() -> F,
) -> Result<T, RemoteError> {
    let mut backoff = Backoff::default();
    loop {
        match timeout(limit, request()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => backoff.wait_or_fail(error).await?,
            Err(_) => {
                return Err(RemoteError::Unavailable(format!(
                    "no response within {} s",
                    limit.as_secs()
                )));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Returns how long a request takes if the server twice asks for this delay, and whether it succeeds.
    async fn time_with_delay(seconds: i64) -> (Duration, bool) {
        let info = RetryInfo {
            retry_delay: Some(protobuf::Duration { seconds, nanos: 0 }),
        };
        let busy = rpc::Status {
            code: Code::ResourceExhausted as i32,
            message: "busy".into(),
            details: vec![protobuf::Any {
                type_url: "type.googleapis.com/google.rpc.RetryInfo".into(),
                value: info.encode_to_vec(),
            }],
        };
        let requests = Cell::new(0);
        let begun = Instant::now();
        let result = with_retries(REQUEST_TIMEOUT, || {
            requests.set(requests.get() + 1);
            std::future::ready(check((requests.get() <= 2).then(|| busy.clone())))
        });
        let is_ok = result.await.is_ok();
        (begun.elapsed(), is_ok)
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_never_retried_sooner_than_the_server_asks() {
        assert_eq!(time_with_delay(8).await, (Duration::from_secs(16), true));
        assert_eq!(time_with_delay(3600).await, (Duration::ZERO, false));
    }
}
