//! Unix sockets that only their owner and root can use, at paths of any length.

#![allow(
    clippy::disallowed_methods,
    reason = "only this program names and writes these files, in a private directory"
)]

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};

use tokio::net::{UnixListener, UnixStream};

use super::end::End;

/// A listening socket of one user.
pub struct PrivateSocket {
    listener: UnixListener,
    owner: u32,
}

impl PrivateSocket {
    /// Listens at this path, replacing the file that is there. If root does so, the socket belongs to the owner of
    /// the directory.
    pub fn bind(path: &Path) -> io::Result<Self> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let (short, _directory) = shortened(path)?;
        let listener = UnixListener::bind(short)?;
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        let mut owner = rustix::process::geteuid().as_raw();
        if owner == 0 {
            owner = fs::metadata(path.with_file_name("."))?.uid();
            lchown(path, Some(owner), None)?;
        }
        Ok(Self { listener, owner })
    }

    /// Waits for a connection. The inner error refuses one of another user, whatever the modes of the files allow.
    pub async fn accept(&self) -> io::Result<Result<UnixStream, End>> {
        let (stream, _) = self.listener.accept().await?;
        let user = stream.peer_cred()?.uid();
        Ok(if user == self.owner || user == 0 {
            Ok(stream)
        } else {
            Err(End::RefusedByUs {
                reason: format!("user {user} does not own this socket"),
            })
        })
    }
}

/// Connects to the socket at this path.
pub async fn connect(path: &Path) -> io::Result<UnixStream> {
    let (short, _directory) = shortened(path)?;
    UnixStream::connect(short).await
}

/// Returns a path to the same file that fits into a socket address, which holds about 100 bytes. It may lead through
/// the returned directory, and is valid only while that is open.
fn shortened(path: &Path) -> io::Result<(PathBuf, Option<File>)> {
    match (
        SocketAddr::from_pathname(path),
        path.parent(),
        path.file_name(),
    ) {
        (Err(_), Some(parent), Some(name)) => {
            let directory = File::open(parent)?;
            let short = Path::new("/proc/self/fd")
                .join(directory.as_raw_fd().to_string())
                .join(name);
            Ok((short, Some(directory)))
        }
        _ => Ok((path.to_owned(), None)),
    }
}
