//! Accepts HTTP connections, and limits what any local user can make the daemon hold.
//!
//! Unauthenticated connections are evicted first, so that they cannot lock a reader out.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::{HttpService, service_fn};
use hyper::{Request, Response, http};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// The maximum number of connections.
const MAX_CONNECTIONS: usize = 32;
/// How many connections may be event streams. The rest stay free for `/metrics` and logins.
pub const MAX_STREAMS: usize = 24;
const MAX_HEADERS: usize = 96;
/// The maximum size of a request's headers.
pub const MAX_HEADER_BYTES: usize = 128 * 1024;
/// The time in which a client must send all of its headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after `accept` has failed, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);
const TIMED_OUT: &[u8] =
    b"HTTP/1.1 408 Request Timeout\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";

/// The body of a response.
pub type ResponseBody = UnsyncBoxBody<Bytes, !>;

/// A handle to an open connection.
#[derive(Clone, Default)]
pub struct HttpConnection {
    is_authenticated: Arc<AtomicBool>,
}

impl HttpConnection {
    /// Protects the connection from eviction.
    pub fn mark_authenticated(&self) {
        self.is_authenticated.store(true, Ordering::Relaxed);
    }

    fn is_authenticated(&self) -> bool {
        self.is_authenticated.load(Ordering::Relaxed)
    }
}

/// Answers one request on each connection with `respond`. Must run on an arbiter.
///
/// # Errors
/// Fails if the listener cannot be registered with the runtime.
pub async fn serve<F>(
    listener: std::net::TcpListener,
    respond: impl Fn(Request<Incoming>, HttpConnection) -> F + Clone + 'static,
) -> io::Result<!>
where
    F: Future<Output = http::Result<Response<ResponseBody>>> + 'static,
{
    listener.set_nonblocking(true)?;
    let listener = TcpListener::from_std(listener)?;
    let mut open = Vec::new();
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                let connection = HttpConnection::default();
                let (respond, handle) = (respond.clone(), connection.clone());
                let service = service_fn(move |request| respond(request, handle.clone()));
                open.push((
                    connection,
                    actix_rt::spawn(serve_connection(socket, service)),
                ));
                evict_excess(&mut open);
            }
            Err(error) => {
                log::debug!("cannot accept a connection: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
        // In a flood, a reader must get to authenticate before its connection is the oldest.
        tokio::task::yield_now().await;
    }
}

/// Closes the oldest unauthenticated connection if there are too many.
fn evict_excess(open: &mut Vec<(HttpConnection, JoinHandle<()>)>) {
    open.retain(|(_, task)| !task.is_finished());
    if open.len() > MAX_CONNECTIONS
        && let Some(oldest) = open
            .iter()
            .position(|(connection, _)| !connection.is_authenticated())
    {
        let (_, task) = open.remove(oldest);
        task.abort();
    }
}

async fn serve_connection(
    mut socket: TcpStream,
    service: impl HttpService<Incoming, ResBody = ResponseBody>,
) {
    let served = http1::Builder::new()
        // Idle connections must not count against the limit, and requests must not queue up.
        .keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEADER_BYTES)
        .serve_connection(TokioIo::new(&mut socket), service)
        .await;
    // hyper answers the other bad requests itself. None is logged, or any local user could fill the log.
    if served.is_err_and(|error| error.is_timeout()) {
        // This fails only if the client has already disconnected.
        let _ = socket.try_write(TIMED_OUT);
    }
}
