//! Who may read. Every local user, and every web page in their browsers, can connect.
//!
//! A login is a file in the home, named by the digest of its URL: only the owner can make one, and only one request
//! can remove it. The URL has a random *place*, the path for which the cookie is valid. Browsers send cookies to
//! all ports of a host, so a cookie for `/` would reach any other user's server.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use blake3::Hash;
use flotilla_messages::port::local::Question;
use flotilla_net::trust::identity::{Home, HomeError};
use flotilla_os::PathExt;
use flotilla_report::format::span;
use flotilla_report::terminal::is_capable;
use flotilla_sandbox::confine::is_installed;

use super::page;
use crate::peerd::cli::WebArgs;
use crate::peerd::error::{CommandError, MIN_TOKEN_CHARS, ServeError};
use crate::peerd::online::{Online, OnlineError};
use crate::peerd::{config, print};
use flotilla_net::host;

/// How long the URL of a login is valid.
const LOGIN_TIME: Duration = Duration::from_secs(5 * 60);
const LOGINS: &str = "data/logins";
const COOKIE: &str = "flotilla=";

/// The secrets of a running server. Digests are compared in constant time.
pub struct Access {
    logins: PathBuf,
    /// Signs places. It is new at each start, which ends all sessions.
    key: [u8; 32],
    metrics: Hash,
}

impl Access {
    /// Reads the token of `/metrics`, which is created if it is missing.
    pub fn new(home: &Home, token_file: &Path) -> Result<Self, CommandError> {
        Ok(Self {
            logins: home.path().join(LOGINS),
            key: random()?,
            metrics: metrics_token(home, token_file)?,
        })
    }

    /// Uses up a login. Returns the value of `Set-Cookie` if it was valid.
    pub fn log_in(&self, place: &str, query: &str) -> Option<String> {
        let file = self.logins.join(login_file(&format!("{place}/?{query}")));
        let is_valid = !has_expired(&file) && fs::remove_file(&file).is_ok();
        // Without `Path`, it is valid for the place as the browser sees it, also below the prefix of a proxy.
        is_valid.then(|| {
            format!(
                "{COOKIE}{}; HttpOnly; SameSite=Strict",
                self.signature(place)
            )
        })
    }

    /// Whether a `Cookie` header has the cookie of this place. Servers on other ports can add some of the same name.
    pub fn admits_reader(&self, place: &str, cookies: &str) -> bool {
        let signature = self.signature(place);
        let mut values = cookies
            .split(';')
            .filter_map(|cookie| cookie.trim().strip_prefix(COOKIE));
        values.any(|value| Hash::from_hex(value).is_ok_and(|value| value == signature))
    }

    /// Whether an `Authorization` header has the token of `/metrics`.
    pub fn admits_scraper(&self, authorization: &str) -> bool {
        authorization
            .split_once(' ')
            .is_some_and(|(scheme, token)| {
                scheme.eq_ignore_ascii_case("bearer")
                    && blake3::hash(token.trim().as_bytes()) == self.metrics
            })
    }

    /// The secret by which an open page recognizes this server. Unlike the cookie, the browser never sends it, so
    /// a process that takes the port later cannot learn it.
    pub fn proof(&self, place: &str) -> String {
        // No place contains a slash, so this is nobody's cookie.
        self.signature(&format!("{place}/proof")).to_string()
    }

    fn signature(&self, place: &str) -> Hash {
        blake3::keyed_hash(&self.key, place.as_bytes())
    }
}

/// Returns the digest of the token of `/metrics`. Its file is created if it is missing.
pub fn metrics_token(home: &Home, file: &Path) -> Result<Hash, CommandError> {
    let path = home.path().join(file);
    // Tests run as the daemon's user, so the file's mode does not stop them. They never see the home.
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
    let token = home.secret(file, &format!("{}\n", random_word()?))?;
    let token = token.trim();
    if token.len() < MIN_TOKEN_CHARS || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ServeError::Token(path).into());
    }
    Ok(blake3::hash(token.as_bytes()))
}

/// Makes a login at `origin`, and removes expired ones. Returns its URL and its file, whose text `content` makes
/// of the URL.
fn new_login(
    home: &Home,
    origin: &str,
    content: fn(&str) -> String,
) -> Result<(String, PathBuf), HomeError> {
    let files = fs::read_dir(home.path().join(LOGINS))
        .into_iter()
        .flatten()
        .flatten();
    for file in files
        .map(|file| file.path())
        .filter(|file| has_expired(file))
    {
        // One that stays is still not accepted.
        if let Err(error) = fs::remove_file(&file) {
            log::debug!("cannot remove {}: {error}", file.display());
        }
    }
    let login = format!("{}/?token={}", random_word()?, random_word()?);
    let url = format!("{origin}/{login}");
    let file = Path::new(LOGINS).join(login_file(&login));
    home.secret(&file, &content(&url))?;
    Ok((url, home.path().join(file)))
}

fn login_file(login: &str) -> String {
    format!("{}.html", blake3::hash(login.as_bytes()))
}

fn has_expired(file: &Path) -> bool {
    // The clock of a file server may be a little ahead.
    let age = |made: std::time::SystemTime| made.elapsed().unwrap_or_else(|ahead| ahead.duration());
    !file
        .metadata()
        .and_then(|file| file.modified())
        .is_ok_and(|made| age(made) < LOGIN_TIME)
}

/// Whether a `Host` header names loopback. Any port will do, for `ssh -L`.
pub fn is_local_host(header: &str) -> bool {
    host::split(header).is_ok_and(|(host, _)| {
        ["127.0.0.1", "localhost", "::1"]
            .iter()
            .any(|own| host.eq_ignore_ascii_case(own))
    })
}

fn random<const N: usize>() -> Result<[u8; N], HomeError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(HomeError::Random)?;
    Ok(bytes)
}

fn random_word() -> Result<String, HomeError> {
    Ok(format!("{:032x}", u128::from_le_bytes(random()?)))
}

/// Prints the URL of a new login, and opens it if there is a desktop.
pub fn open_page(home: &Home, args: &WebArgs) -> Result<(), CommandError> {
    let daemon = Online::require(home)?;
    // The question makes the neighbours report, so that the page is complete when it opens.
    daemon.ask(async |client| client.activities().await.map_err(OnlineError::from))?;
    let mut server = page_address(home, &daemon)?;
    if let Some(port) = args.port {
        server.set_port(port.get());
    }
    let (url, file) = new_login(home, &format!("http://{server}"), page::opener)?;
    print(&format!("{url}\n"))?;
    if is_capable() {
        print(&format!(
            "This URL works once and expires in {}.\n",
            span(LOGIN_TIME.as_secs())
        ))?;
    }
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let opens =
        !args.no_open && args.port.is_none() && (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY"));
    if opens && let Err(error) = browse(&file) {
        notice!("peerd: warning: cannot run xdg-open: {error}; open the URL yourself");
    }
    Ok(())
}

/// Opens the file of a login. The URL itself must not be an argument, which all users could read.
fn browse(file: &Path) -> io::Result<()> {
    let mut command = Command::new("xdg-open");
    command.arg(std::path::absolute(file)?).process_group(0);
    // The command may last as long as the browser.
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}

/// Returns the address of the cluster page, which is turned on if it is off.
fn page_address(home: &Home, daemon: &Online) -> Result<SocketAddr, CommandError> {
    const MAX_WAIT: Duration = Duration::from_secs(5);
    let published = || home.ports().map(|ports| ports?.web);
    if let Some(address) = published()? {
        return Ok(address);
    }
    daemon.ask(async |client| {
        client
            .ask(Question::ServePage)
            .await
            .map_err(OnlineError::from)
    })?;
    let asked = Instant::now();
    while asked.elapsed() < MAX_WAIT {
        if let Some(address) = published()? {
            notice!(
                "peerd: the cluster page is on until the daemon ends; to keep it on, set web.enabled in {}",
                config::NAME
            );
            return Ok(address);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Err(CommandError::NoPage)
}
