//! The thread that owns the UDP sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use actix::Recipient;
use ed25519_dalek::VerifyingKey;
use flotilla_messages::datagram::MAX_DATAGRAM_BYTES;
use flotilla_messages::{Datagram, DatagramError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::sockets::{InterfaceAddress, InterfaceSockets, Network, UnicastSockets, choose};
use crate::membership::{DeliveryMode, Destination};

/// Maximum number of datagrams queued for sending.
const QUEUE: usize = 256;
/// Maximum number of datagrams read from one socket before moving on to the next.
const MAX_READS_PER_SOCKET: usize = 32;
/// How often the list of interfaces is read.
const INTERFACE_REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// Announcements are also broadcast on an interface that has received no multicast from another
/// machine for this long.
const MULTICAST_SILENCE: Duration = Duration::from_secs(900);

/// A received datagram with a valid signature.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    pub(super) datagram: Datagram,
    pub(super) from: SocketAddr,
    pub(super) mode: DeliveryMode,
}

/// A datagram to be sent.
struct OutgoingDatagram {
    to: Destination,
    bytes: Vec<u8>,
}

/// Counters of received datagrams, since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatagramCounters {
    /// Datagrams with a valid signature.
    pub good: u64,
    /// Echoes of this peer's datagrams, recognized by their key and boot number without
    /// verification.
    pub own: u64,
    /// Datagrams from another program or version, truncated, or with invalid fields.
    pub malformed: u64,
    /// Datagrams with an invalid signature.
    pub forged: u64,
    /// Valid datagrams that were dropped because the actor's mailbox was full.
    pub dropped: u64,
}

/// The counters, which the thread changes and the actor reads. Clones share them.
#[derive(Clone, Default)]
pub(super) struct SharedCounters(Arc<Mutex<DatagramCounters>>);

impl SharedCounters {
    pub(super) fn lock(&self) -> MutexGuard<'_, DatagramCounters> {
        flotilla_os::lock(&self.0)
    }
}

/// A handle to the thread. Dropping it flushes the send queue, then stops and joins the thread.
pub(super) struct UdpThread {
    /// The UDP port that only this peer uses.
    pub(super) unicast_port: u16,
    outgoing: SyncSender<OutgoingDatagram>,
    wake: Option<PipeWriter>,
    thread: Option<JoinHandle<()>>,
}

/// The thread has exited.
#[derive(Debug)]
pub(super) struct ThreadEnded;

impl UdpThread {
    /// Opens this peer's private sockets and spawns the thread, which opens the interfaces'
    /// sockets. Valid datagrams go to `actor`, unless its mailbox is full.
    ///
    /// # Errors
    /// Fails if a socket, pipe or thread cannot be created.
    pub(super) fn start(
        network: Network,
        own_key: VerifyingKey,
        own_boot: u64,
        counters: SharedCounters,
        actor: Recipient<Received>,
    ) -> io::Result<Self> {
        let unicast = UnicastSockets::open()?;
        let unicast_port = unicast.port;
        let (wake_reader, wake_writer) = io::pipe()?;
        let (outgoing, queue) = sync_channel(QUEUE);

        let receiving = Receiving {
            own_key,
            own_boot,
            counters,
            actor,
        };
        let mut thread = UdpLoop {
            unicast,
            interfaces: Vec::new(),
            addresses: BTreeSet::new(),
            group_heard: BTreeMap::new(),
            last: None,
            warned: BTreeMap::new(),
            network,
            queue,
            wake_reader,
            receiving,
        };
        let thread = std::thread::Builder::new()
            .name("discovery".into())
            .spawn(move || thread.run())?;
        Ok(Self {
            unicast_port,
            outgoing,
            wake: Some(wake_writer),
            thread: Some(thread),
        })
    }

    /// Queues a datagram. It is dropped if the queue is full: the next announcement repeats it.
    ///
    /// # Errors
    /// Returns [`ThreadEnded`] if the thread has exited, which it normally never does.
    pub(super) fn send(&self, to: Destination, bytes: Vec<u8>) -> Result<(), ThreadEnded> {
        let mut wake = self.wake.as_ref().ok_or(ThreadEnded)?;
        match self.outgoing.try_send(OutgoingDatagram { to, bytes }) {
            // This cannot block: the pipe holds far more bytes than the queue holds datagrams.
            Ok(()) => wake.write_all(&[0]).map_err(|_| ThreadEnded),
            Err(TrySendError::Full(_)) => Ok(()),
            Err(TrySendError::Disconnected(_)) => Err(ThreadEnded),
        }
    }
}

impl Drop for UdpThread {
    fn drop(&mut self) {
        self.wake = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            log::error!("the discovery thread panicked");
        }
    }
}

/// The handling of received datagrams.
struct Receiving {
    own_key: VerifyingKey,
    own_boot: u64,
    counters: SharedCounters,
    actor: Recipient<Received>,
}

impl Receiving {
    /// Reads up to [`MAX_READS_PER_SOCKET`] datagrams. Calls `on_valid` with the sender of each
    /// valid one.
    fn read(&self, socket: &UdpSocket, mode: DeliveryMode, mut on_valid: impl FnMut(IpAddr)) {
        // One byte more than the largest datagram, so that a longer one is recognized.
        let mut buffer = [0; MAX_DATAGRAM_BYTES + 1];
        for _ in 0..MAX_READS_PER_SOCKET {
            // Errors from earlier sends, for example to a closed port, surface here and can be
            // ignored.
            let Ok((length, from)) = socket.recv_from(&mut buffer) else {
                return;
            };
            let bytes = &buffer[..length];
            if Datagram::claims_key_and_boot(bytes, &self.own_key, self.own_boot) {
                self.counters.lock().own += 1;
                continue;
            }
            match Datagram::open(bytes) {
                Ok(datagram) => {
                    self.counters.lock().good += 1;
                    on_valid(from.ip());
                    let received = Received {
                        datagram,
                        from,
                        mode,
                    };
                    if self.actor.try_send(received).is_err() {
                        self.counters.lock().dropped += 1;
                    }
                }
                Err(DatagramError::Signature | DatagramError::Key(_)) => {
                    self.counters.lock().forged += 1;
                }
                Err(_) => self.counters.lock().malformed += 1,
            }
        }
    }
}

struct UdpLoop {
    unicast: UnicastSockets,
    interfaces: Vec<InterfaceSockets>,
    /// All addresses of this machine that discovery uses. A datagram from one of them did not cross
    /// a network.
    addresses: BTreeSet<IpAddr>,
    /// When the last multicast from another machine arrived, by interface index.
    group_heard: BTreeMap<u32, Instant>,
    /// The last datagram sent to everyone. It is repeated on new interfaces, since the next
    /// announcement may be minutes away.
    last: Option<Vec<u8>>,
    /// The last error logged for each subject, such as multicast on one interface, so that it is
    /// logged only once.
    warned: BTreeMap<String, String>,
    network: Network,
    queue: Receiver<OutgoingDatagram>,
    wake_reader: PipeReader,
    receiving: Receiving,
}

impl UdpLoop {
    fn run(&mut self) {
        self.refresh_interfaces();
        let mut next_refresh = Instant::now() + INTERFACE_REFRESH_INTERVAL;
        loop {
            let (keep_running, readable) = self.wait(next_refresh);
            // Send first, so that a flood cannot keep this peer from announcing itself.
            while let Ok(datagram) = self.queue.try_recv() {
                self.send(&datagram);
            }
            if !keep_running {
                return;
            }
            self.read(&readable);
            if Instant::now() >= next_refresh {
                self.refresh_interfaces();
                next_refresh = Instant::now() + INTERFACE_REFRESH_INTERVAL;
            }
        }
    }

    /// Waits until there is something to do. Returns whether to keep running, and which sockets are
    /// readable, in the order that [`Self::read`] expects.
    fn wait(&mut self, until: Instant) -> (bool, Vec<bool>) {
        let left = until.saturating_duration_since(Instant::now());
        let timeout = Timespec::try_from(left).ok();
        let receivers = self
            .interfaces
            .iter()
            .flat_map(|interface| &interface.receivers)
            .map(|receiver| &receiver.socket);
        let sockets = [&self.unicast.v4]
            .into_iter()
            .chain(&self.unicast.v6)
            .chain(receivers);
        let mut polled = vec![PollFd::new(&self.wake_reader, PollFlags::IN)];
        polled
            .extend(sockets.map(|socket| PollFd::from_borrowed_fd(socket.as_fd(), PollFlags::IN)));
        if let Err(error) = poll(&mut polled, timeout.as_ref()) {
            // Treat an interrupted poll as having nothing to read.
            log::debug!("cannot poll the UDP sockets: {error}");
        }
        let mut events = polled.iter().map(|fd| !fd.revents().is_empty());
        let woken = events.next().unwrap_or(false);
        let readable = events.collect();
        let keep_running = !woken || matches!(self.wake_reader.read(&mut [0; QUEUE]), Ok(1..));
        (keep_running, readable)
    }

    fn read(&mut self, readable: &[bool]) {
        let mut readable = readable.iter().copied();
        let mut ready = || readable.next().unwrap_or(false);
        for socket in [&self.unicast.v4].into_iter().chain(&self.unicast.v6) {
            if ready() {
                self.receiving.read(socket, DeliveryMode::Direct, |_| ());
            }
        }
        for interface in &self.interfaces {
            for receiver in &interface.receivers {
                if ready() {
                    self.receiving
                        .read(&receiver.socket, receiver.mode, |from| {
                            if receiver.mode == DeliveryMode::Group
                                && !self.addresses.contains(&from)
                            {
                                self.group_heard.insert(interface.nic.index, Instant::now());
                            }
                        });
                }
            }
        }
    }

    fn send(&mut self, OutgoingDatagram { to, bytes }: &OutgoingDatagram) {
        match *to {
            Destination::One(to) => {
                if let Err(error) = self.unicast.send(bytes, to) {
                    log::debug!("cannot send to {to}: {error}");
                }
            }
            Destination::Everyone {
                ipv6_too,
                broadcast_too,
            } => {
                self.send_to_all(0, bytes, ipv6_too, broadcast_too);
                self.last = Some(bytes.clone());
            }
        }
    }

    /// Sends a datagram to everyone, from the sockets in `self.interfaces[first..]`.
    fn send_to_all(&mut self, first: usize, bytes: &[u8], ipv6_too: bool, broadcast_too: bool) {
        let mut results = Vec::new();
        let with_v4: BTreeSet<u32> = self
            .interfaces
            .iter()
            .filter(|interface| interface.nic.address.is_ipv4() && interface.group.is_some())
            .map(|interface| interface.nic.index)
            .collect();
        for (position, interface) in self.interfaces.iter().enumerate().skip(first) {
            let InterfaceAddress { index, address, .. } = interface.nic;
            let family_is_used = address.is_ipv4() || ipv6_too || !with_v4.contains(&index);
            // Send from the global address first, because a peer dials the address that it sees
            // first.
            if family_is_used {
                for group in interface.group_from_here.iter().chain(&interface.group) {
                    results.push((position, "multicast", group.send(bytes)));
                }
            }
            let group_is_silent = self
                .group_heard
                .get(&index)
                .is_none_or(|at| at.elapsed() > MULTICAST_SILENCE);
            if let Some(broadcast) = &interface.broadcast
                && (broadcast_too || group_is_silent)
            {
                results.push((position, "broadcast", broadcast.send(bytes)));
            }
        }
        for (position, what, result) in results {
            let Some(interface) = self.interfaces.get_mut(position) else {
                continue;
            };
            let subject = subject(&interface.nic, what);
            match result {
                Ok(()) => {
                    self.warned.remove(&subject);
                }
                Err(error) => {
                    // The sockets are opened again the next time that the interfaces are listed.
                    interface.is_healthy = false;
                    warn(&mut self.warned, subject, &error);
                }
            }
        }
    }

    /// Opens sockets for addresses that are new or had missing sockets, and closes those of
    /// addresses that no longer exist.
    fn refresh_interfaces(&mut self) {
        let nics = match if_addrs::get_if_addrs() {
            Ok(all) => choose(all, &self.network.interfaces),
            Err(error) => {
                warn(&mut self.warned, "the list of interfaces".into(), &error);
                return;
            }
        };
        if nics.is_empty() {
            let error = io::Error::other("none is up");
            warn(&mut self.warned, "network interfaces".into(), &error);
        }
        self.interfaces
            .retain(|interface| interface.is_healthy && nics.contains(&interface.nic));
        // New addresses come last, so that the last announcement is repeated only on them.
        let (known, new): (Vec<&InterfaceAddress>, _) = nics
            .iter()
            .partition(|nic| self.addresses.contains(&nic.address));
        let mut first_new = self.interfaces.len();
        for nic in known.iter().chain(&new).copied() {
            if self
                .interfaces
                .iter()
                .any(|interface| interface.nic == *nic)
            {
                continue;
            }
            let warned = &mut self.warned;
            let interface = InterfaceSockets::open(nic.clone(), &self.network, |what, error| {
                warn(warned, subject(nic, what), error);
            });
            if interface.is_healthy {
                log::info!("discovery uses {} ({})", nic.name, nic.address);
            }
            self.interfaces.push(interface);
            first_new += usize::from(known.contains(&nic));
        }
        let indexes: BTreeSet<u32> = nics.iter().map(|nic| nic.index).collect();
        self.group_heard.retain(|index, _| indexes.contains(index));
        self.addresses = nics.iter().map(|nic| nic.address).collect();
        if let Some(last) = self.last.take() {
            self.send_to_all(first_new, &last, false, true);
            self.last = Some(last);
        }
    }
}

fn subject(nic: &InterfaceAddress, what: &str) -> String {
    format!("{what} on {} ({})", nic.name, nic.address)
}

/// Logs a failure once, until its error changes.
fn warn(warned: &mut BTreeMap<String, String>, subject: String, error: &io::Error) {
    /// The maximum number of warnings remembered, which is more than any host should need. It is
    /// reached only if a machine's addresses keep changing, and warnings are then repeated.
    const MAX_WARNINGS: usize = 1024;
    // A new IPv6 address is unusable until duplicate address detection has finished, so this error
    // is expected and logged at info level only.
    let is_tentative = error.kind() == io::ErrorKind::AddrNotAvailable;
    let error = error.to_string();
    if warned.get(&subject) != Some(&error) {
        let level = if is_tentative {
            log::Level::Info
        } else {
            log::Level::Warn
        };
        log::log!(level, "cannot use {subject}: {error}");
        if warned.len() >= MAX_WARNINGS {
            warned.clear();
        }
        warned.insert(subject, error);
    }
}
