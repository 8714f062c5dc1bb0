//! The lobby: where workers that have connected to the runner wait until the run takes them.
//!
//! Workers of `--listen` and the pilots of Slurm arrive in the same way, each kind in a lobby with a secret of its own. A
//! worker that has lost its link comes back with the same id.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use std::{fmt, io};

use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::Farewell;
use flotilla_net::Endpoint;
use flotilla_net::join::{CONNECT_TIMEOUT, JoinKeys};
use flotilla_net::link::{ByteStream, SecureListener, Securing, WORKER, find_line, send_away};
use tokio::io::BufReader;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The pause after the system could not accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The maximum time to tell a worker that it may leave.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(1);

/// What happens in a lobby.
#[derive(Debug)]
pub enum JoinEvent {
    /// A worker has arrived, perhaps not for the first time.
    Arrived {
        /// The word by which it is known.
        id: String,
        /// What its machine calls itself; safe to print.
        name: String,
    },
    /// A connection from this host had other keys.
    Refused(String),
}

/// A port for workers, and those that wait there.
pub struct JoinListener {
    address: SocketAddr,
    /// `None` once connections are being accepted, or the lobby is closed.
    listener: RefCell<Option<SecureListener>>,
    /// The workers that have greeted, by id.
    waiting: RefCell<BTreeMap<String, Box<dyn ByteStream>>>,
    /// The workers that are sent away whenever they come, each with the reason.
    released: RefCell<BTreeMap<String, String>>,
    /// Whether the lobby is closed. Also signals each arrival.
    closed: watch::Sender<bool>,
}

impl JoinListener {
    /// Opens the port, by default any port of all addresses. Connections wait until the run begins.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn open(keys: &JoinKeys, address: Option<SocketAddr>) -> io::Result<Rc<Self>> {
        let listener = keys.listen(address)?;
        Ok(Rc::new(Self {
            address: listener.address()?,
            listener: RefCell::new(Some(listener)),
            waiting: RefCell::default(),
            released: RefCell::default(),
            closed: watch::Sender::new(false),
        }))
    }

    /// Returns the address that the port is bound to.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes connections until the lobby is closed.
    pub(crate) async fn serve(self: Rc<Self>, tell: Rc<dyn Fn(JoinEvent)>) {
        let Some(listener) = self.listener.take() else {
            return;
        };
        let mut closed = self.closed.subscribe();
        loop {
            let accepted = tokio::select! {
                accepted = listener.next() => accepted,
                _ = closed.wait_for(|is_closed| *is_closed) => return,
            };
            match accepted {
                Ok((from, securing)) => {
                    let admitting = Rc::clone(&self).admit(from, securing, Rc::clone(&tell));
                    actix_rt::spawn(timeout(CONNECT_TIMEOUT, admitting));
                }
                Err(error) => {
                    log::debug!("cannot accept a worker: {error}");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Lets a connection wait, if it is that of a worker of this run.
    async fn admit(
        self: Rc<Self>,
        from: Endpoint,
        securing: Securing,
        tell: Rc<dyn Fn(JoinEvent)>,
    ) {
        let mut stream = match securing.await {
            Ok(secured) => BufReader::new(secured.stream),
            Err(end) => {
                log::debug!("refused {from} as a worker: {end}");
                if end.is_unknown_key() {
                    tell(JoinEvent::Refused(from.address().ip().to_string()));
                }
                return;
            }
        };
        let Ok((_, words)) = find_line(&mut stream, &[WORKER]).await else {
            log::debug!("refused {from} as a worker: it did not greet");
            return;
        };
        let (id, name) = words.split_once(' ').unwrap_or((&words, ""));
        if let Some(reason) = self.reason_to_leave(id) {
            farewell(Box::new(stream), reason).await;
            return;
        }
        self.waiting
            .borrow_mut()
            .insert(id.into(), Box::new(stream));
        self.closed.send_modify(|_| {});
        tell(JoinEvent::Arrived {
            id: id.into(),
            name: untrusted_text(name, NAME),
        });
    }

    fn reason_to_leave(&self, id: &str) -> Option<String> {
        if *self.closed.borrow() {
            return Some(Farewell::RunOver.to_string());
        }
        self.released.borrow().get(id).cloned()
    }

    /// Waits for the worker with this id, however long it takes. Returns its connection.
    pub(super) async fn take(&self, id: &str) -> Box<dyn ByteStream> {
        let mut arrivals = self.closed.subscribe();
        loop {
            if let Some(stream) = self.waiting.borrow_mut().remove(id) {
                return stream;
            }
            // The sender lives as long as the lobby does.
            let _ = arrivals.changed().await;
        }
    }

    /// Tells a worker that the run has no use for it, now or when it comes back.
    pub(crate) fn release(&self, id: &str, reason: String) {
        if let Some(stream) = self.waiting.borrow_mut().remove(id) {
            actix_rt::spawn(farewell(stream, reason.clone()));
        }
        self.released.borrow_mut().insert(id.into(), reason);
    }

    /// Closes the port, and tells those that wait that the run is over.
    pub async fn close(&self) {
        self.closed.send_replace(true);
        self.listener.take();
        let mut farewells = Vec::new();
        for stream in self.waiting.take().into_values() {
            farewells.push(actix_rt::spawn(farewell(
                stream,
                Farewell::RunOver.to_string(),
            )));
        }
        for farewell in farewells {
            // A worker that hears nothing leaves when its time is up.
            let _ = farewell.await;
        }
    }
}

impl fmt::Debug for JoinListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Lobby({})", self.address)
    }
}

async fn farewell(mut stream: Box<dyn ByteStream>, reason: String) {
    let sent = timeout(FAREWELL_TIMEOUT, send_away(&mut *stream, &reason)).await;
    log::debug!("a worker was sent away ({reason}): {sent:?}");
}
