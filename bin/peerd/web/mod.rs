//! The web server for the cluster page and `/metrics`. It is read-only and listens on loopback.
//!
//! The page is rendered once for all readers, and each reader is sent the parts that have changed.

mod access;
mod connections;
mod metrics;
mod page;

use std::borrow::Cow;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use access::{WebSecrets, is_local_host};
use actix_rt::Arbiter;
use connections::{HttpConnection, MAX_HEADER_BYTES, MAX_STREAMS, ResponseBody};
use flotilla_daemon::ReadOnlyHandle;
use flotilla_net::trust::identity::HomeDir;
use flotilla_os::unix_seconds;
use futures_util::stream::{self, Stream, StreamExt, TryStreamExt};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{HeaderMap, Method, Request, Response, StatusCode, header, http};
use tokio::sync::{Notify, watch};

use crate::peerd::cluster::ClusterSnapshot;
use crate::peerd::config;
use crate::peerd::error::{CommandError, ServeError};

pub use access::ensure_metrics_token;
pub use access::open_page;
#[cfg(test)]
pub use metrics::table_of_metrics;

const HTML: &str = "text/html; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const STYLE: &str = concat!(
    include_str!("../../../lib/report/assets/base.css"),
    include_str!("page.css")
);
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const NO_TOKEN: &str = "Bearer token missing or wrong. It is in data/metrics.token in peerd's home, \
                        unless web.metrics-token specifies another file.\n";
/// The entire event stream for a reader over the limit. An error status would stop the browser from
/// retrying.
const TOO_MANY_READERS: &str = "event: full\ndata:\n\n";

/// A server that has bound its port and loaded its secrets, but is not serving yet.
pub struct WebServer {
    listener: TcpListener,
    address: SocketAddr,
    access: WebSecrets,
}

/// State shared by all requests.
struct Site {
    access: WebSecrets,
    feed: Feed,
}

impl WebServer {
    /// Binds the port.
    pub fn bind(home: &HomeDir, settings: &config::Web) -> Result<Self, CommandError> {
        let access = WebSecrets::new(home, &settings.metrics_token)?;
        let failed = |source| ServeError::Listen {
            section: "web",
            address: settings.address,
            source,
        };
        let listener = TcpListener::bind(settings.address).map_err(failed)?;
        Ok(Self {
            address: listener.local_addr().map_err(failed)?,
            listener,
            access,
        })
    }

    /// Returns the address, with the port that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts serving on a dedicated thread, so that no client can delay the daemon. Must be called
    /// within an actix `System`.
    pub fn start(self, observer: ReadOnlyHandle) -> Arbiter {
        let site = Arc::new(Site {
            access: self.access,
            feed: Feed::new(observer),
        });
        let shared = Arc::clone(&site);
        let respond = move |request, connection| route(request, connection, Arc::clone(&shared));
        let thread = Arbiter::new();
        thread.spawn(async move {
            let Err(error) = connections::serve(self.listener, respond).await;
            log::error!("the web server failed: {error}");
        });
        actix_rt::spawn(async move { site.feed.run().await });
        log::info!("cluster page and metrics: {}", self.address);
        thread
    }
}

async fn route(
    request: Request<Incoming>,
    connection: HttpConnection,
    site: Arc<Site>,
) -> http::Result<Response<ResponseBody>> {
    if let Some(status) = refusal(request.headers()) {
        return answer(status, TEXT).body(full(""));
    }
    if !is_local_host(&value(&request, header::HOST)) {
        return answer(StatusCode::MISDIRECTED_REQUEST, TEXT)
            .body(full("Host must be 127.0.0.1, localhost or [::1].\n"));
    }
    if request.method() != Method::GET {
        return answer(StatusCode::METHOD_NOT_ALLOWED, TEXT)
            .header(header::ALLOW, "GET")
            .body(full("This server is read-only.\n"));
    }
    let is_reader = |scope| {
        site.access
            .admits_reader(scope, &value(&request, header::COOKIE))
    };
    let ok = |kind| answer(StatusCode::OK, kind);
    let ending =
        || answer(StatusCode::SERVICE_UNAVAILABLE, TEXT).body(full("peerd is shutting down.\n"));
    let login_required = || answer(StatusCode::FORBIDDEN, HTML).body(full(page::login_required()));
    match request.uri().path().split('/').skip(1).collect::<Vec<_>>()[..] {
        ["page.css"] => ok("text/css; charset=utf-8").body(full(STYLE)),
        ["page.js"] => ok("text/javascript; charset=utf-8").body(full(include_str!("page.js"))),
        ["icon.svg"] => ok("image/svg+xml").body(full(include_str!("icon.svg"))),
        ["metrics"]
            if site
                .access
                .admits_scraper(&value(&request, header::AUTHORIZATION)) =>
        {
            connection.mark_authenticated();
            site.feed.cluster().await.map_or_else(ending, |cluster| {
                ok(metrics::CONTENT_TYPE).body(full(metrics::text(&cluster)))
            })
        }
        ["metrics"] => answer(StatusCode::UNAUTHORIZED, TEXT)
            .header(header::WWW_AUTHENTICATE, "Bearer")
            .body(full(NO_TOKEN)),
        [scope, "events"] if is_reader(scope) => {
            connection.mark_authenticated();
            let Some(events) = site.feed.events(&site.access.proof(scope)) else {
                return ok("text/event-stream").body(full(TOO_MANY_READERS));
            };
            // This header stops nginx from buffering events.
            ok("text/event-stream")
                .header("x-accel-buffering", "no")
                .body(StreamBody::new(events.map_ok(Frame::data)).boxed_unsync())
        }
        [scope, ""] if is_reader(scope) => {
            connection.mark_authenticated();
            site.feed.cluster().await.map_or_else(ending, |cluster| {
                ok(HTML).body(full(page::whole(&cluster, &site.access.proof(scope))))
            })
        }
        // Don't redirect: browsers withhold a strict cookie after a redirect that started on
        // another site or in a file.
        [scope, ""] => site
            .access
            .log_in(scope, request.uri().query().unwrap_or_default())
            .map_or_else(login_required, |cookie| {
                ok(HTML)
                    .header(header::SET_COOKIE, cookie)
                    .body(full(page::after_login()))
            }),
        [""] | [_, "events"] => login_required(),
        _ => answer(StatusCode::NOT_FOUND, TEXT).body(full("Page not found.\n")),
    }
}

/// Returns the status for headers that hyper tolerates, but this server does not.
fn refusal(headers: &HeaderMap) -> Option<StatusCode> {
    // A proxy might disagree about the host of such a request, or about where its body ends.
    if headers.get_all(header::HOST).iter().count() != 1
        || headers.contains_key(header::TRANSFER_ENCODING)
    {
        return Some(StatusCode::BAD_REQUEST);
    }
    // The last read may fill hyper's buffer beyond its limit.
    let sizes = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len());
    if sizes.sum::<usize>() > MAX_HEADER_BYTES {
        return Some(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
    }
    None
}

/// The value of a header; empty if it is missing.
fn value(request: &Request<Incoming>, name: header::HeaderName) -> Cow<'_, str> {
    request
        .headers()
        .get(name)
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .unwrap_or_default()
}

fn answer(status: StatusCode, content_type: &'static str) -> http::response::Builder {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        .header(header::CONTENT_SECURITY_POLICY, POLICY)
        .header(header::REFERRER_POLICY, "no-referrer")
        .header(header::CACHE_CONTROL, "no-store")
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header("cross-origin-resource-policy", "same-origin")
}

fn full(content: impl Into<Bytes>) -> ResponseBody {
    Full::new(content.into()).boxed_unsync()
}

/// The minimum time between updates.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The sampling interval for the charts of the last hour while there are no readers. Also the
/// maximum time between updates.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// Produces the page updates for all readers.
struct Feed {
    observer: ReadOnlyHandle,
    /// One server-sent event for each part of the page. A slow reader skips versions, so nothing
    /// piles up.
    parts: watch::Sender<Vec<Bytes>>,
    first_reader: Notify,
}

impl Feed {
    /// Creates a feed without readers.
    pub fn new(observer: ReadOnlyHandle) -> Self {
        Self {
            observer,
            parts: watch::Sender::default(),
            first_reader: Notify::new(),
        }
    }

    /// Returns a snapshot of the cluster; `None` once the daemon shuts down.
    pub async fn cluster(&self) -> Option<ClusterSnapshot> {
        let (overview, peers) = self.observer.status().await?;
        Some(ClusterSnapshot::new(
            unix_seconds(),
            overview,
            peers,
            self.observer.sample_activities().await?,
        ))
    }

    /// Updates the readers and samples data for the charts until the daemon shuts down.
    pub async fn run(&self) {
        while let Some(pause) = self.update().await {
            let _ = tokio::time::timeout(pause, self.first_reader.notified()).await;
        }
    }

    /// Performs one update and returns the delay until the next.
    async fn update(&self) -> Option<Duration> {
        if self.parts.is_closed() {
            return self
                .observer
                .sample_activities()
                .await
                .map(|_| SAMPLE_INTERVAL);
        }
        let start = Instant::now();
        self.parts.send_replace(
            page::parts(&self.cluster().await?)
                .map(|part| server_sent_event(&part.into_string()))
                .into(),
        );
        // With hundreds of machines, update less often to limit the rendering cost.
        Some((start.elapsed() * 20).clamp(UPDATE_INTERVAL, SAMPLE_INTERVAL))
    }

    /// Returns a reader's event stream: `proof`, then all parts, then each part that changes.
    /// `None` if there are too many readers.
    pub fn events(&self, proof: &str) -> Option<impl Stream<Item = Result<Bytes, !>> + use<>> {
        if self.parts.receiver_count() >= MAX_STREAMS {
            return None;
        }
        let parts = self.parts.subscribe();
        if self.parts.receiver_count() == 1 {
            self.first_reader.notify_one();
        }
        let updates = stream::unfold((parts, Vec::new()), |(mut parts, sent)| async move {
            parts.changed().await.ok()?;
            let latest = parts.borrow_and_update().clone();
            let changed: Vec<_> = latest
                .iter()
                .filter(|part| !sent.contains(*part))
                .cloned()
                .collect();
            Some((Ok(changed.concat().into()), (parts, latest)))
        });
        Some(stream::iter([Ok(server_sent_event(proof))]).chain(updates))
    }
}

fn server_sent_event(data: &str) -> Bytes {
    format!("data: {}\n\n", data.replace(['\r', '\n'], " ")).into()
}
