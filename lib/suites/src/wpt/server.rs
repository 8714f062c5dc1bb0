//! How to start the checkout's server, `wpt serve`, on the loopback interface.

use std::path::Path;
use std::time::Duration;

use flotilla_messages::service::{CERTIFICATE, KEY_SUFFIX, port_placeholder};
use flotilla_messages::{CommandArg, SetupCommand, TestProgram, TestService};
use flotilla_os::ReadRoot;

use crate::common::text_arg;

/// The server's source file, if the checkout includes it.
const SERVER: &str = "tools/serve/serve.py";
/// The code that `wpt serve` runs. It is called directly because the `wpt` script may install
/// packages into the checkout.
const MAIN: &str = "import sys; sys.path.insert(0, sys.argv.pop(1)); from tools.serve import serve; sys.exit(serve.main())";
/// The timeout for the server's startup.
const START_TIMEOUT: Duration = Duration::from_mins(1);
/// The request that checks whether a port still responds. The file does not have to exist.
const REQUEST: &str = "GET /common/blank.html HTTP/1.0\r\nHost: localhost\r\n\r\n";
/// The port numbers that replace the actual ones in subtest names: two for `http`, two for `https`,
/// then `ws` and `wss`. They match WPT's upstream runner (`wptrunner/environment.py`).
const USUAL_PORTS: [u16; 6] = [8000, 8001, 8443, 8444, 8888, 8889];
/// The value of `no_proxy` for tests that use the server. Not every runtime supports `*`.
pub const NO_PROXY: &str = "localhost,127.0.0.1,*";

/// The server of a checkout.
#[derive(Debug)]
pub struct WptServer {
    /// How to start the server.
    pub service: TestService,
    /// Whether the server supports `https`, and `wss` if it supports `ws`.
    pub has_tls: bool,
    /// Whether the server supports `ws`.
    pub has_websockets: bool,
}

impl WptServer {
    /// Returns a checkout's server, if it has one. `root` is the project's root.
    pub fn find(root: &Path, checkout: &ReadRoot) -> Option<Self> {
        let code = checkout.text(SERVER)?;
        let has_websockets = code.contains("def start_ws_server");
        let [http, other_http, https, other_https, ws, wss] =
            [0, 1, 2, 3, 4, 5].map(port_placeholder);
        // Shared templates refer to the ports of all protocols, so each protocol needs one, even
        // HTTP/2.
        let mut ports = format!(
            r#""http": [{http}, {other_http}], "https": [{https}, {other_https}], "h2": ["auto"]"#
        );
        if has_websockets {
            ports.push_str(&format!(r#", "ws": [{ws}], "wss": [{wss}]"#));
        }
        // With `localhost` as the host, get-host-info.sub.js uses 127.0.0.1 as the other origin.
        let config = format!(
            r#"{{"browser_host": "localhost", "server_host": "127.0.0.1", "alternate_hosts": {{"alt": "127.0.0.1"}},
"check_subdomains": false, "ports": {{{ports}}}, "ssl": {{"type": "pregenerated",
"pregenerated": {{"host_cert_path": "{CERTIFICATE}", "host_key_path": "{CERTIFICATE}{KEY_SUFFIX}"}}}}}}"#
        );
        let args = [
            text_arg("-c"),
            text_arg(MAIN),
            CommandArg::below(root, checkout),
            text_arg("--config"),
            CommandArg::Compiled,
        ];
        let service = TestService {
            command: SetupCommand {
                program: TestProgram::Shell(text_arg(crate::common::python())),
                args: args.into(),
                env: [("PYTHONDONTWRITEBYTECODE".into(), "1".into())].into(),
                unset_env: Vec::new(),
                timeout: START_TIMEOUT,
            },
            ports: if has_websockets { 6 } else { 4 },
            file: Some(config),
            has_certificate: true,
            request: Some(REQUEST.into()),
        };
        Some(Self {
            service,
            has_tls: code.contains("def start_https_server"),
            has_websockets,
        })
    }

    /// Returns the ports for `https` and `wss`, as the elements of a JavaScript array.
    pub fn tls_ports(&self) -> String {
        let indices = [2, 3, 5]
            .into_iter()
            .filter(|index| *index < self.service.ports);
        Vec::from_iter(indices.map(port_placeholder)).join(", ")
    }

    /// Returns each port paired with its usual number, as the elements of a JavaScript array.
    pub fn port_pairs(&self) -> String {
        let mut pairs = String::new();
        for (index, usual) in USUAL_PORTS.iter().enumerate().take(self.service.ports) {
            pairs.push_str(&format!("[{}, {usual}], ", port_placeholder(index)));
        }
        pairs
    }
}

/// Returns the origin of the server's pages.
pub fn origin(is_https: bool) -> String {
    if is_https {
        format!("https://localhost:{}", port_placeholder(2))
    } else {
        format!("http://localhost:{}", port_placeholder(0))
    }
}
