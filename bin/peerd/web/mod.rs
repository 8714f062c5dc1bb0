//! The cluster page and `/metrics`, on loopback. Both are read-only.
//!
//! The page is rendered once for all readers, each of whom is sent the parts that have changed. The number of connections is
//! limited, and those that have shown no secret give way, so that they cannot keep a reader out.

mod access;
mod metrics;
mod page;

use std::borrow::Cow;
use std::convert::Infallible;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use access::{Access, is_local_host};
use actix_web::dev::ServerHandle;
use actix_web::http::{KeepAlive, Method, StatusCode, header};
use actix_web::web::{self, Bytes, Data};
use actix_web::{App, HttpRequest, HttpResponse, HttpResponseBuilder, HttpServer};
use flotilla_daemon::Observer;
use flotilla_net::trust::identity::Home;
use flotilla_os::unix_seconds;
use futures_util::stream::{self, Stream, StreamExt};
use tokio::sync::{Notify, watch};

use crate::peerd::cluster::Cluster;
use crate::peerd::config;
use crate::peerd::error::{CommandError, ServeError};

pub use access::metrics_token;
pub use access::open_page;
#[cfg(test)]
pub use metrics::table_of_metrics;

const HTML: &str = "text/html; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const STYLE: &str = concat!(
    include_str!("../../assets/base.css"),
    include_str!("page.css")
);
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const NO_TOKEN: &str = "Bearer token missing or wrong. It is in data/metrics.token in peerd's home, \
                        unless web.metrics-token names another file.\n";
/// The whole stream of one reader too many. An error status would keep the browser from trying again.
const FULL: &str = "event: full\ndata:\n\n";

/// A server that has its port and its secrets, and does not answer yet.
pub struct WebServer {
    listener: TcpListener,
    address: SocketAddr,
    access: Access,
}

/// What all requests share.
struct Site {
    access: Access,
    feed: Feed,
}

impl WebServer {
    /// Opens the port.
    pub fn bind(home: &Home, settings: &config::Web) -> Result<Self, CommandError> {
        let access = Access::new(home, &settings.metrics_token)?;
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

    /// Begins to answer, on threads of its own. Must be called in an actix `System`.
    pub fn start(self, observer: Observer) -> Result<ServerHandle, ServeError> {
        let address = self.address;
        let site = Data::new(Site {
            access: self.access,
            feed: Feed::new(observer),
        });
        let shared = site.clone();
        let seats = Seats::default();
        let server = HttpServer::new(move || {
            App::new()
                .app_data(shared.clone())
                .default_service(web::to(route))
        })
        .workers(1)
        .disable_signals()
        // A connection must be accepted before another one can give way to it.
        .max_connections(MAX_CONNECTIONS + 1)
        // Neither idle connections nor readers that have left keep their seats.
        .keep_alive(KeepAlive::Disabled)
        .h1_allow_half_closed(false)
        .on_connect(move |socket, data| {
            if let Some(Ok(seat)) = socket
                .downcast_ref::<actix_rt::net::TcpStream>()
                .map(|socket| seats.take(socket.as_fd()))
            {
                data.insert(seat);
            }
        })
        .listen(self.listener)
        .map_err(|source| ServeError::Listen {
            section: "web",
            address,
            source,
        })?
        .run();
        let handle = server.handle();
        actix_rt::spawn(async {
            server
                .await
                .inspect_err(|error| log::error!("the web server failed: {error}"))
        });
        actix_rt::spawn(async move { site.feed.run().await });
        log::info!("cluster page and metrics: {address}");
        Ok(handle)
    }
}

async fn route(request: HttpRequest, site: Data<Site>) -> HttpResponse {
    let Some(seat) = request.conn_data::<Arc<Seat>>() else {
        return answer(StatusCode::SERVICE_UNAVAILABLE, TEXT)
            .body("peerd has too many open files.\n");
    };
    seat.ask();
    if !is_local_host(&value(&request, header::HOST)) {
        return answer(StatusCode::MISDIRECTED_REQUEST, TEXT)
            .body("Host must be 127.0.0.1, localhost or [::1].\n");
    }
    if request.method() != Method::GET {
        return answer(StatusCode::METHOD_NOT_ALLOWED, TEXT)
            .insert_header((header::ALLOW, "GET"))
            .body("This server is read-only.\n");
    }
    let is_reader = |place| {
        site.access
            .admits_reader(place, &value(&request, header::COOKIE))
    };
    let ok = |kind| answer(StatusCode::OK, kind);
    let ending = || answer(StatusCode::SERVICE_UNAVAILABLE, TEXT).body("peerd is shutting down.\n");
    let locked = || answer(StatusCode::FORBIDDEN, HTML).body(page::locked());
    match request.path().split('/').skip(1).collect::<Vec<_>>()[..] {
        ["page.css"] => ok("text/css; charset=utf-8").body(STYLE),
        ["page.js"] => ok("text/javascript; charset=utf-8").body(include_str!("page.js")),
        ["icon.svg"] => ok("image/svg+xml").body(include_str!("icon.svg")),
        ["metrics"]
            if site
                .access
                .admits_scraper(&value(&request, header::AUTHORIZATION)) =>
        {
            seat.keep();
            site.feed.cluster().await.map_or_else(ending, |cluster| {
                ok(metrics::CONTENT_TYPE).body(metrics::text(&cluster))
            })
        }
        ["metrics"] => answer(StatusCode::UNAUTHORIZED, TEXT)
            .insert_header((header::WWW_AUTHENTICATE, "Bearer"))
            .body(NO_TOKEN),
        [place, "events"] if is_reader(place) => {
            seat.keep();
            let Some(events) = site.feed.events(&site.access.proof(place)) else {
                return ok("text/event-stream").body(FULL);
            };
            // The header keeps nginx from holding events back.
            ok("text/event-stream")
                .insert_header(("x-accel-buffering", "no"))
                .streaming(events)
        }
        [place, ""] if is_reader(place) => {
            seat.keep();
            site.feed.cluster().await.map_or_else(ending, |cluster| {
                ok(HTML).body(page::whole(&cluster, &site.access.proof(place)))
            })
        }
        // No redirect: after one that began on another site or in a file, browsers withhold a strict cookie.
        [place, ""] => site
            .access
            .log_in(place, request.query_string())
            .map_or_else(locked, |cookie| {
                ok(HTML)
                    .insert_header((header::SET_COOKIE, cookie))
                    .body(page::entering())
            }),
        [""] | [_, "events"] => locked(),
        _ => answer(StatusCode::NOT_FOUND, TEXT).body("Page not found.\n"),
    }
}

/// The value of a header; empty if it is missing.
fn value(request: &HttpRequest, name: header::HeaderName) -> Cow<'_, str> {
    request
        .headers()
        .get(name)
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .unwrap_or_default()
}

fn answer(status: StatusCode, content_type: &'static str) -> HttpResponseBuilder {
    let mut answer = HttpResponse::build(status);
    for header in [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CROSS_ORIGIN_RESOURCE_POLICY, "same-origin"),
    ] {
        answer.insert_header(header);
    }
    answer
}

/// The time between updates.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The time between samples for the last hour while nobody reads.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The source of the page.
struct Feed {
    observer: Observer,
    /// One server-sent event for each part of the page. A slow reader skips versions, so nothing piles up.
    parts: watch::Sender<Vec<Bytes>>,
    first_reader: Notify,
}

impl Feed {
    /// Creates a feed without readers.
    pub fn new(observer: Observer) -> Self {
        Self {
            observer,
            parts: watch::Sender::default(),
            first_reader: Notify::new(),
        }
    }

    /// Returns the cluster at this moment; `None` once the daemon shuts down.
    pub async fn cluster(&self) -> Option<Cluster> {
        let (own, peers) = self.observer.status().await?;
        Some(Cluster::new(
            unix_seconds(),
            own,
            peers,
            self.observer.activities().await?,
        ))
    }

    /// Updates the readers and the last hour until the daemon shuts down.
    pub async fn run(&self) {
        while let Some(pause) = self.update().await {
            let _ = tokio::time::timeout(pause, self.first_reader.notified()).await;
        }
    }

    /// Returns the time until the next update.
    async fn update(&self) -> Option<Duration> {
        if self.parts.is_closed() {
            return self.observer.activities().await.map(|_| SAMPLE_INTERVAL);
        }
        let start = Instant::now();
        self.parts.send_replace(
            page::parts(&self.cluster().await?)
                .map(|part| server_sent_event(&part.0))
                .into(),
        );
        // Among thousands of machines, updates become rarer rather than a burden.
        Some((start.elapsed() * 20).clamp(UPDATE_INTERVAL, SAMPLE_INTERVAL))
    }

    /// Returns the events of one reader: `proof`, all parts, then those that change. `None` if there are too many readers.
    pub fn events(
        &self,
        proof: &str,
    ) -> Option<impl Stream<Item = Result<Bytes, Infallible>> + use<>> {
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

fn server_sent_event(html: &str) -> Bytes {
    format!("data: {}\n\n", html.replace(['\r', '\n'], " ")).into()
}

/// The maximum number of connections.
const MAX_CONNECTIONS: usize = 32;
/// How many of them may be streams of events. The rest stay free for `/metrics` and logins.
const MAX_STREAMS: usize = 24;

/// The connections, oldest first.
#[derive(Default)]
struct Seats(Mutex<Vec<Weak<Seat>>>);

/// The place of one connection, until this is dropped.
pub struct Seat {
    /// A second descriptor, because the server has no way to close a connection.
    socket: TcpStream,
    is_kept: AtomicBool,
    has_asked: AtomicBool,
}

impl Seats {
    /// Seats a connection. If that is one too many, the oldest one that is not kept is closed, which may be this one.
    pub fn take(&self, socket: BorrowedFd<'_>) -> io::Result<Arc<Seat>> {
        let seat = Arc::new(Seat {
            socket: socket.try_clone_to_owned()?.into(),
            is_kept: false.into(),
            has_asked: false.into(),
        });
        let mut seats = flotilla_os::lock(&self.0);
        let mut taken: Vec<_> = seats
            .iter()
            .filter_map(Weak::upgrade)
            .chain([Arc::clone(&seat)])
            .collect();
        if taken.len() > MAX_CONNECTIONS
            && let Some(at) = taken
                .iter()
                .position(|seat| !seat.is_kept.load(Ordering::Relaxed))
        {
            taken.remove(at).close();
        }
        *seats = taken.iter().map(Arc::downgrade).collect();
        Ok(seat)
    }
}

impl Seat {
    /// Notes a request. A second one closes the connection: the server would queue megabytes of them for a client that
    /// does not read.
    pub fn ask(&self) {
        if self.has_asked.swap(true, Ordering::Relaxed) {
            self.close();
        }
    }

    fn close(&self) {
        // This fails only if the other side has left already.
        let _ = self.socket.shutdown(Shutdown::Both);
    }

    /// From now on, the connection does not give way.
    pub fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }
}
