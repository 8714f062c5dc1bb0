//! Authentication for the web server. Any local user, and any web page in their browser, can
//! connect to it.
//!
//! A login is a file in the home directory, named after the digest of its URL: only the owner can
//! create one, and only one request can remove it. The URL contains a random path segment, the
//! *scope*, to which the cookie is tied. Browsers send cookies to every port of a host, so a
//! cookie for `/` would leak to other users' servers.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use blake3::Hash;
use flotilla_messages::port::local::DaemonRequest;
use flotilla_net::trust::identity::{HomeDir, HomeError};
use flotilla_os::PathExt;
use flotilla_os::linux::installed::is_installed;
use flotilla_report::format::span;
use flotilla_report::terminal::supports_escapes;

use super::page;
use crate::peerd::cli::WebArgs;
use crate::peerd::error::{CommandError, MIN_TOKEN_CHARS, ServeError};
use crate::peerd::running_daemon::RunningDaemon;
use crate::peerd::{config, print};
use flotilla_net::host;

/// How long a login URL is valid.
const LOGIN_LIFETIME: Duration = Duration::from_mins(5);
const LOGINS: &str = "data/logins";
const COOKIE_PREFIX: &str = "flotilla=";

/// The secrets of a running server. Digests are compared in constant time.
pub struct WebSecrets {
    logins: PathBuf,
    /// The key that signs scopes. It is regenerated on every start, which invalidates all sessions.
    key: [u8; 32],
    metrics_token_digest: Hash,
}

impl WebSecrets {
    /// Reads the `/metrics` token, creating it if it is missing.
    pub fn new(home: &HomeDir, token_file: &Path) -> Result<Self, CommandError> {
        Ok(Self {
            logins: home.path().join(LOGINS),
            key: random()?,
            metrics_token_digest: ensure_metrics_token(home, token_file)?,
        })
    }

    /// Consumes a login. Returns the `Set-Cookie` value if the login was valid.
    pub fn log_in(&self, scope: &str, query: &str) -> Option<String> {
        let file = self
            .logins
            .join(login_file_name(&format!("{scope}/?{query}")));
        let is_valid = !has_expired(&file) && fs::remove_file(&file).is_ok();
        // Without `Path`, the cookie is limited to the scope as the browser sees it, even behind a
        // proxy's prefix.
        is_valid.then(|| {
            format!(
                "{COOKIE_PREFIX}{}; HttpOnly; SameSite=Strict",
                self.signature(scope)
            )
        })
    }

    /// Whether a `Cookie` header contains the cookie for this scope. Every cookie with the right
    /// name is checked, because servers on other ports can add their own.
    pub fn admits_reader(&self, scope: &str, cookies: &str) -> bool {
        let signature = self.signature(scope);
        let mut values = cookies
            .split(';')
            .filter_map(|cookie| cookie.trim().strip_prefix(COOKIE_PREFIX));
        values.any(|value| Hash::from_hex(value).is_ok_and(|value| value == signature))
    }

    /// Whether an `Authorization` header contains the `/metrics` token.
    pub fn admits_scraper(&self, authorization: &str) -> bool {
        authorization
            .split_once(' ')
            .is_some_and(|(scheme, token)| {
                scheme.eq_ignore_ascii_case("bearer")
                    && blake3::hash(token.trim().as_bytes()) == self.metrics_token_digest
            })
    }

    /// The secret by which an open page recognizes this server. Unlike the cookie, the browser
    /// never sends it, so a process that takes the port later cannot learn it.
    pub fn proof(&self, scope: &str) -> String {
        // No scope contains a slash, so this cannot collide with a cookie.
        self.signature(&format!("{scope}/proof")).to_string()
    }

    fn signature(&self, scope: &str) -> Hash {
        blake3::keyed_hash(&self.key, scope.as_bytes())
    }
}

/// Returns the digest of the `/metrics` token, creating its file if it is missing.
pub fn ensure_metrics_token(home: &HomeDir, file: &Path) -> Result<Hash, CommandError> {
    let path = home.path().join(file);
    // Tests run as the daemon's user, so file permissions do not stop them from reading a token in
    // a system directory. The daemon's home directory is safe, because it is always hidden from
    // them.
    if let Some(real) = path
        .ancestors()
        .find_map(|existing| existing.real_path().ok())
        && is_installed(&real)
        && !home
            .path()
            .real_path()
            .is_ok_and(|home| real.starts_with(home))
    {
        return Err(ServeError::TokenExposed(path).into());
    }
    let token = home.read_or_create_secret(file, &format!("{}\n", random_token()?))?;
    let token = token.trim();
    if token.len() < MIN_TOKEN_CHARS || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ServeError::Token(path).into());
    }
    Ok(blake3::hash(token.as_bytes()))
}

/// Creates a login for `origin` and removes expired ones. Returns the login's URL and file.
fn new_login(home: &HomeDir, origin: &str) -> Result<(String, PathBuf), HomeError> {
    let files = fs::read_dir(home.path().join(LOGINS))
        .into_iter()
        .flatten()
        .flatten();
    for file in files
        .map(|file| file.path())
        .filter(|file| has_expired(file))
    {
        // An expired login is rejected even if it cannot be removed.
        if let Err(error) = fs::remove_file(&file) {
            log::debug!("cannot remove {}: {error}", file.display());
        }
    }
    let login = format!("{}/?token={}", random_token()?, random_token()?);
    let url = format!("{origin}/{login}");
    let file = Path::new(LOGINS).join(login_file_name(&login));
    home.read_or_create_secret(&file, &page::redirect_file(&url))?;
    Ok((url, home.path().join(file)))
}

fn login_file_name(login: &str) -> String {
    format!("{}.html", blake3::hash(login.as_bytes()))
}

/// Whether a login file is too old. A missing file counts as expired.
fn has_expired(file: &Path) -> bool {
    // The clock of a file server may be a little ahead, so tolerate timestamps in the future.
    let age = |made: std::time::SystemTime| made.elapsed().unwrap_or_else(|ahead| ahead.duration());
    !file
        .metadata()
        .and_then(|file| file.modified())
        .is_ok_and(|made| age(made) < LOGIN_LIFETIME)
}

/// Whether a `Host` header is a loopback host. Any port is accepted, to support `ssh -L`.
pub fn is_local_host(header: &str) -> bool {
    host::split(header).is_ok_and(|(host, _)| {
        ["127.0.0.1", "localhost", "::1"]
            .iter()
            .any(|name| host.eq_ignore_ascii_case(name))
    })
}

fn random<const N: usize>() -> Result<[u8; N], HomeError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(HomeError::Random)?;
    Ok(bytes)
}

fn random_token() -> Result<String, HomeError> {
    Ok(format!("{:032x}", u128::from_le_bytes(random()?)))
}

/// Prints a new login URL, and opens it if there is a desktop session.
pub fn open_page(home: &HomeDir, args: &WebArgs) -> Result<(), CommandError> {
    let daemon = RunningDaemon::require(home)?;
    let mut server = ensure_page_enabled(home, &daemon)?;
    if let Some(port) = args.port {
        server.set_port(port.get());
    }
    let (url, file) = new_login(home, &format!("http://{server}"))?;
    print(&format!("{url}\n"))?;
    if supports_escapes() {
        print(&format!(
            "This URL works once and expires in {}.\n",
            span(LOGIN_LIFETIME.as_secs())
        ))?;
    }
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let opens =
        !args.no_open && args.port.is_none() && (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY"));
    if opens && let Err(error) = browse(&file) {
        notice!("peerd: warning: cannot run xdg-open: {error}\nhelp: open the URL in your browser");
    }
    Ok(())
}

/// Opens a login file in the browser. The URL must not be passed as an argument, where all users
/// could read it.
fn browse(file: &Path) -> io::Result<()> {
    let mut command = Command::new("xdg-open");
    command.arg(std::path::absolute(file)?).process_group(0);
    // Don't wait: the command may run as long as the browser does.
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}

/// Returns the address of the cluster page, enabling the page if necessary.
fn ensure_page_enabled(home: &HomeDir, daemon: &RunningDaemon) -> Result<SocketAddr, CommandError> {
    const MAX_WAIT: Duration = Duration::from_secs(5);
    let published = || home.ports().map(|ports| ports?.web);
    if let Some(address) = published()? {
        return Ok(address);
    }
    daemon.ask(async |client| Ok(client.ask(DaemonRequest::ServePage).await?))?;
    let asked = Instant::now();
    while asked.elapsed() < MAX_WAIT {
        if let Some(address) = published()? {
            notice!(
                "peerd: the cluster page is on until the daemon exits; to keep it on, set web.enabled in {}",
                config::NAME
            );
            return Ok(address);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Err(CommandError::NoPage)
}
