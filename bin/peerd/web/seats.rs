//! The limit of connections. Those that have shown no secret give way, so they cannot keep a reader out.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// The maximum number of connections.
pub const SEATS: usize = 32;
/// How many of them may be streams of events. The rest stay free for `/metrics` and logins.
pub const STREAMS: usize = 24;

/// The connections, oldest first.
#[derive(Default)]
pub struct Seats(Mutex<Vec<Weak<Seat>>>);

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
        let mut seats = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut taken: Vec<_> = seats
            .iter()
            .filter_map(Weak::upgrade)
            .chain([Arc::clone(&seat)])
            .collect();
        if taken.len() > SEATS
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
        // It fails only if the other side has left already.
        let _ = self.socket.shutdown(Shutdown::Both);
    }

    /// From now on, the connection does not give way.
    pub fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }
}
