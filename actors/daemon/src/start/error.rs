//! Daemon startup errors.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use flotilla_net::link::TlsError;
use flotilla_net::trust::identity::HomeError;

/// The reason why a daemon cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The files in the home directory cannot be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The identity cannot be used for TLS.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A port is in use, or the address does not belong to this machine.
    #[error("cannot listen on {address} ({port} port): {source}\nhelp: {}", port_help(&port.to_lowercase(), source))]
    Port {
        /// The port's name: Work or Status.
        port: &'static str,
        /// The port's address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The Local port's socket cannot be created.
    #[error("cannot listen on {} (Local port): {source}; the home (--home) must support sockets", path.display())]
    Socket {
        /// The socket's path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Discovery cannot start.
    #[error("cannot open UDP sockets: {0}")]
    Discovery(#[source] io::Error),
}

/// Returns advice for a port that cannot be opened. `section` is the port's section in peerd.toml.
pub fn port_help(section: &str, error: &io::Error) -> String {
    let setting = format!("set {section}.address in peerd.toml to another address or port");
    if error.kind() == io::ErrorKind::AddrInUse {
        format!(
            "stop the program that uses the port, which may be a peerd with another home, or {setting}"
        )
    } else {
        setting
    }
}
