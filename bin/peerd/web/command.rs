//! `peerd web`: a login for a browser.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use flotilla_net::trust::identity::Home;
use flotilla_report::format::span;
use flotilla_report::terminal::is_capable;

use super::access::{LOGIN_TIME, new_login};
use super::page;
use crate::peerd::cli::WebArgs;
use crate::peerd::config;
use crate::peerd::error::CommandError;
use crate::peerd::online::{Online, OnlineError};
use crate::peerd::out::print;

/// Prints the URL of a new login, and opens it if there is a desktop.
pub fn open_page(home: &Home, args: &WebArgs) -> Result<(), CommandError> {
    let daemon = Online::of(home)?.ok_or(CommandError::NotRunning)?;
    // Fails if the daemon is too old to have a page.
    daemon.ask(async |client| client.activities().await.map_err(OnlineError::from))?;
    let server = home.ports()?.and_then(|ports| ports.web);
    let mut server = server.ok_or_else(|| CommandError::NoPage(home.path().join(config::NAME)))?;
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
    // It may last as long as the browser.
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}
