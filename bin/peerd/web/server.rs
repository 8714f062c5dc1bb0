//! The routes, and the headers of all answers.

use std::borrow::Cow;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::sync::Arc;

use actix_rt::net::TcpStream;
use actix_web::dev::ServerHandle;
use actix_web::http::{KeepAlive, Method, StatusCode, header};
use actix_web::web::{self, Data};
use actix_web::{App, HttpRequest, HttpResponse, HttpResponseBuilder, HttpServer};
use flotilla_daemon::Observer;
use flotilla_net::trust::identity::Home;

use super::access::{Access, is_local_host};
use super::feed::Feed;
use super::seats::{SEATS, Seat, Seats};
use super::{metrics, page};
use crate::peerd::config;
use crate::peerd::error::{CommandError, ServeError};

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
    /// Opens the port, if the page is enabled.
    pub fn bind(home: &Home, settings: &config::Web) -> Result<Option<Self>, CommandError> {
        if !settings.enabled {
            return Ok(None);
        }
        let access = Access::new(home, &settings.metrics_token)?;
        let failed = |source| ServeError::Listen {
            section: "web",
            address: settings.address,
            source,
        };
        let listener = TcpListener::bind(settings.address).map_err(failed)?;
        Ok(Some(Self {
            address: listener.local_addr().map_err(failed)?,
            listener,
            access,
        }))
    }

    /// Returns the address, with the port that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Begins to answer, on threads of its own. Must be called in an actix `System`.
    pub fn start(self, observer: Observer) -> Result<ServerHandle, ServeError> {
        let Self {
            listener,
            address,
            access,
        } = self;
        let site = Data::new(Site {
            access,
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
        .max_connections(SEATS + 1)
        // Neither idle connections nor readers that have left keep their seats.
        .keep_alive(KeepAlive::Disabled)
        .h1_allow_half_closed(false)
        .on_connect(move |socket, data| {
            if let Some(Ok(seat)) = socket
                .downcast_ref::<TcpStream>()
                .map(|socket| seats.take(socket.as_fd()))
            {
                data.insert(seat);
            }
        })
        .listen(listener)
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
