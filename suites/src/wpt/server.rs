//! Which tests need the checkout's own server, `wpt serve`, and how that is started on loopback.

use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use flotilla_messages::service::port_placeholder;
use flotilla_messages::{Arg, Program, Service, SetupCommand};
use regex::bytes::Regex;

use crate::kit::text_arg;

/// The server's own code, in a checkout that has it.
pub const SERVER: &str = "tools/serve/serve.py";
/// What `wpt serve` runs. The script `wpt` itself may install packages into the checkout.
const MAIN: &str = "import sys; sys.path.insert(0, sys.argv.pop(1)); from tools.serve import serve; sys.exit(serve.main())";
/// The time that the server has to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The directories whose tests look at real responses, whatever files they ask for.
const ABOUT_NETWORK: [&str; 5] = ["cors/", "eventsource/", "fetch/", "websockets/", "xhr/"];
/// The script that tells tests all hosts and ports, whether or not they use them.
const HOST_INFO: &str = "common/get-host-info.sub.js";

/// What a test needs besides the files of the checkout. A later one includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Nothing.
    Files,
    /// The server, for its handlers in Python or its templates.
    Server,
    /// The server with TLS. Its certificate is not for localhost.
    Tls,
    /// Subdomains of the server's host.
    Subdomains,
}

/// The signs of each need in a script. That of [`Need::Files`] counts only in tests about the network.
static SIGNS: LazyLock<[(Need, Regex); 4]> = LazyLock::new(|| {
    let signs = [
        (
            Need::Subdomains,
            r"\{\{(?:domains|hosts)\[|\b(?:OTHER_HOST|(?:UN)?AUTHENTICATED_ORIGIN)\b",
        ),
        (
            Need::Tls,
            r"\{\{ports\[(?:https|wss|h2)\]|\bHTTPS_(?:[A-Z_]*ORIGIN|PORT)",
        ),
        (Need::Server, r#"\w\.py["'`?]|[?&]pipe="#),
        (
            Need::Files,
            r"\b(?:fetch|XMLHttpRequest|WebSocket|EventSource)\(",
        ),
    ];
    #[expect(
        clippy::expect_used,
        reason = "the patterns are constant, and a test compiles them"
    )]
    signs.map(|(need, pattern)| (need, Regex::new(pattern).expect("a valid pattern")))
});

/// Whether the server fills in the templates of the script with this URL.
pub fn is_template(url: &str) -> bool {
    url.contains(".sub.") || url.contains("pipe=sub")
}

/// Returns what a test needs because of one of its scripts. Both are paths below the checkout.
pub fn need(test: &str, script: &str, source: &[u8]) -> Need {
    if script == HOST_INFO {
        return Need::Server;
    }
    if script.contains(".h2.") {
        return Need::Tls;
    }
    // The helpers of all tests, such as idlharness.js, fetch only files.
    let is_own = !script.starts_with("resources/");
    let is_about_network = ABOUT_NETWORK.iter().any(|dir| test.starts_with(dir));
    match SIGNS
        .iter()
        .find(|(_, sign)| is_own && sign.is_match(source))
    {
        Some((Need::Files, _)) if is_about_network => Need::Server,
        Some((need, _)) => *need,
        None => Need::Files,
    }
}

/// Returns the origin of the server.
pub fn origin() -> String {
    format!("http://localhost:{}", port_placeholder(0))
}

/// Returns the server of the checkout in `place`, relative to `root`.
pub fn service(root: &Path, place: &Path) -> Service {
    let [http, other_http, https, other_https] = [0, 1, 2, 3].map(port_placeholder);
    // With `localhost` for a host, get-host-info.sub.js takes 127.0.0.1 for the other origin. It also needs ports for HTTPS.
    let config = format!(
        r#"{{"browser_host": "localhost", "server_host": "127.0.0.1", "alternate_hosts": {{"alt": "127.0.0.1"}},
"check_subdomains": false, "ports": {{"http": [{http}, {other_http}], "https": [{https}, {other_https}]}}}}"#
    );
    let checkout = Arg::below(root, &root.join(place));
    let args = [
        text_arg("-c"),
        text_arg(MAIN),
        checkout,
        text_arg("--no-h2"),
        text_arg("--config"),
        Arg::Compiled,
    ];
    Service {
        command: SetupCommand {
            program: Program::Shell(text_arg("python3")),
            args: args.into(),
            env: [("PYTHONDONTWRITEBYTECODE".into(), "1".into())].into(),
            unset_env: Vec::new(),
            timeout: START_TIMEOUT,
        },
        ports: 4,
        file: Some(config),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greatest_need_of_a_script_counts() {
        for (test, source, expected) in [
            (
                "url/a.any.js",
                "fetch('data.json') // made by make.py",
                Need::Files,
            ),
            ("fetch/a.any.js", "new Headers()", Need::Files),
            ("fetch/a.any.js", "fetch('top.txt')", Need::Server),
            ("url/a.any.js", "fetch('echo.py?x')", Need::Server),
            (
                "url/a.any.js",
                "fetch(info.HTTPS_REMOTE_ORIGIN + 'echo.py')",
                Need::Tls,
            ),
            (
                "url/a.any.js",
                "'{{domains[www]}}:{{ports[https][0]}}'",
                Need::Subdomains,
            ),
        ] {
            assert_eq!(need(test, test, source.as_bytes()), expected, "{source}");
        }
    }
}
