//! Broken connections, peers that leave, vanish and return, and peers that take over another peer's
//! address. A "cable" is a TCP proxy that can be cut, with one for each dialing direction.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use flotilla_daemon::{AddressRedirect, Settings};
use flotilla_messages::port::local::LinkView;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::harness::{Cluster, linked, usable};

async fn two_friends() -> Cluster {
    two_friends_with(|_, _| {}).await
}

/// Keeps links and dials from timing out. Otherwise a busy machine could pause a test for the whole
/// time that a state lasts.
fn make_patient(settings: &mut Settings) {
    let hour = Duration::from_hours(1);
    settings.timeouts.handshake = hour;
    settings.timeouts.lost = hour;
}

async fn two_friends_with(change: impl Fn(usize, &mut Settings)) -> Cluster {
    let cluster = Cluster::start_with(2, change).await;
    cluster.befriend(0, 1).await;
    cluster.until_friends(0, 1).await;
    cluster
}

#[actix_rt::test]
async fn a_cut_cable_is_shown_and_the_link_comes_back_by_itself() {
    let cluster = two_friends().await;
    cluster.cable(0, 1, Cable::Cut);
    for (who, whom) in [(0, 1), (1, 0)] {
        let cut = cluster.until_obstacle(who, whom, "not connected").await;
        assert!(!usable(&cut) && !linked(&cut));
        assert_eq!(cut.load, None, "what it said of itself is not so any more");
        assert!(cut.platform.is_some(), "what it is does not change");
    }
    cluster.cable(0, 1, Cable::Whole);
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

/// Regression: a link that broke in the handshake counted as hopeless, and the peer was not dialed
/// for five minutes.
#[actix_rt::test]
async fn a_cable_that_stays_cut_over_some_dials_heals_all_the_same() {
    let cluster = two_friends().await;
    cluster.cable(0, 1, Cable::Cut);
    let failed = |reason: &str| reason.contains("handshake") || reason.contains("cannot connect");
    for (who, whom) in [(0, 1), (1, 0)] {
        cluster
            .until(
                "dialed in vain",
                who,
                whom,
                |view| matches!(&view.link, LinkView::Down { reason, .. } if failed(reason)),
            )
            .await;
    }
    cluster.cable(0, 1, Cable::Whole);
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_silent_cable_is_suspected_and_recovers() {
    let cluster = two_friends_with(|_, settings| make_patient(settings)).await;
    cluster.cable(0, 1, Cable::Silent);
    let suspected = cluster.until_obstacle(0, 1, "not responding").await;
    assert_eq!(suspected.link, LinkView::Up { suspected: true });
    cluster.cable(0, 1, Cable::Whole);
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_cable_that_stays_silent_is_lost_and_comes_back() {
    let cluster = two_friends().await;
    cluster.cable(0, 1, Cable::Silent);
    for (who, whom) in [(0, 1), (1, 0)] {
        cluster
            .until("lost", who, whom, |view| {
                !matches!(view.link, LinkView::Up { .. })
            })
            .await;
    }
    cluster.cable(0, 1, Cable::Whole);
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_stopped_peer_says_goodbye_and_returns_with_other_ports_and_job_slots() {
    // If both peers dialed, their spare link could close last, and its reason would be shown.
    let never_accepts = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let dead_end = never_accepts.local_addr().unwrap();
    let mut cluster = two_friends_with(|number, settings| {
        make_patient(settings);
        if number == 1 {
            settings.route = AddressRedirect::through(move |_| dead_end);
        }
    })
    .await;
    let old_work = cluster.daemon(1).addresses().work;
    let before = cluster.view(0, 1).await.unwrap();
    // A lost peer is dialed again at once, and that dial's failure would replace the peer's reason.
    cluster.cable(0, 1, Cable::HoldsDials);
    cluster.down(1).await;
    let gone = cluster.until_obstacle(0, 1, "left the network").await;
    assert!(!gone.present);
    let LinkView::Down { reason, .. } = &gone.link else {
        panic!("{gone:#?}")
    };
    assert!(reason.contains("the test says so"), "{reason}");
    cluster.cable(0, 1, Cable::Whole);
    // The kernel may hand out the old port again. If this fails, another socket has taken it.
    let _occupant = TcpListener::bind(old_work).await;
    cluster.peers[1].settings.route = AddressRedirect::default();
    cluster.peers[1].settings.slots = 7;
    cluster.up(1).await;
    let back = cluster.until_usable(0, 1).await;
    assert_eq!((back.jobs, back.present), (Some(7), true));
    let work = cluster.daemon(1).addresses().work;
    assert_eq!(back.address, Some(work.to_string()));
    assert_ne!(back.address, before.address);
    cluster.until_usable(1, 0).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_vanished_peer_is_unusable_immediately_and_an_impostor_at_its_address_is_refused() {
    let mut cluster = Cluster::new(3);
    cluster.up(0).await;
    cluster.up(1).await;
    cluster.befriend(0, 1).await;
    cluster.down(1).await;
    let elsewhere = cluster.up_elsewhere(1).await;
    let usable_there = cluster.until_usable(0, 1).await;
    assert_eq!(
        usable_there.address,
        Some(elsewhere.addresses.work.to_string())
    );
    let status = elsewhere.addresses.status;
    elsewhere.kill();
    // There was no Goodbye: the peer counts as present until its announcements are missed, but it
    // is not usable.
    let cut = cluster
        .until("not linked", 0, 1, |view| !linked(view))
        .await;
    assert!(cut.present && !usable(&cut), "{cut:#?}");
    cluster.peers[2].settings.status = status;
    cluster.up(2).await;
    let other = format!("key {} answered", cluster.peers[2].fingerprint);
    cluster.until_obstacle(0, 1, &other).await;
    assert!(
        !usable(&cluster.view(0, 2).await.unwrap()),
        "the address lends no trust"
    );
    // The real peer starts again, at another address.
    cluster.up(1).await;
    cluster.until_friends(0, 1).await;
    cluster.end().await;
}

/// The state of a cable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cable {
    #[default]
    Whole,
    /// Connections end at once, and no new one gets through.
    Cut,
    /// Connections end at once, and one dial is refused. Then the cable is whole.
    RefusesOne,
    /// Open connections carry bytes, but new ones wait until the state changes.
    HoldsDials,
    /// Connections stay open, but carry no bytes.
    Silent,
}

/// All cables of a cluster. A cable exists once a connection was dialed over it or its state was
/// set.
#[derive(Default)]
pub struct Cables {
    inside: RefCell<Inside>,
}

#[derive(Default)]
struct Inside {
    /// The peer that listens at each port.
    ports: BTreeMap<u16, usize>,
    /// The state of the cable between two peers, the lower number first.
    states: BTreeMap<(usize, usize), watch::Sender<Cable>>,
    /// The proxy from a dialler to a port.
    proxies: BTreeMap<(usize, u16), SocketAddr>,
}

impl Inside {
    fn state(&mut self, one: usize, other: usize) -> &watch::Sender<Cable> {
        self.states
            .entry((one.min(other), one.max(other)))
            .or_default()
    }
}

impl Cables {
    /// Records the Status port of this peer.
    pub fn status_port(&self, peer: usize, port: u16) {
        self.inside.borrow_mut().ports.insert(port, peer);
    }

    pub fn set(&self, one: usize, other: usize, cable: Cable) {
        self.inside
            .borrow_mut()
            .state(one, other)
            .send_replace(cable);
    }

    /// Returns the address that a dial from this peer to an address goes to.
    pub fn lead(&self, from: usize, address: SocketAddr) -> SocketAddr {
        let mut inside = self.inside.borrow_mut();
        let Some(to) = inside.ports.get(&address.port()).copied() else {
            return address;
        };
        if let Some(proxy) = inside.proxies.get(&(from, address.port())) {
            return *proxy;
        }
        let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let proxy = listener.local_addr().unwrap();
        let state = inside.state(from, to).clone();
        inside.proxies.insert((from, address.port()), proxy);
        actix_rt::spawn(serve(
            TcpListener::from_std(listener).unwrap(),
            address,
            state,
        ));
        proxy
    }
}

async fn serve(listener: TcpListener, to: SocketAddr, state: watch::Sender<Cable>) {
    loop {
        let Ok((near, _)) = listener.accept().await else {
            return;
        };
        let now = *state.borrow();
        if now == Cable::RefusesOne {
            state.send_replace(Cable::Whole);
        }
        if matches!(now, Cable::Cut | Cable::RefusesOne) {
            continue;
        }
        let mut state = state.subscribe();
        actix_rt::spawn(async move {
            let is_released = |cable: &Cable| *cable != Cable::HoldsDials;
            if state.wait_for(is_released).await.is_err() {
                return;
            }
            let Ok(far) = TcpStream::connect(to).await else {
                return;
            };
            let (near_in, near_out) = near.into_split();
            let (far_in, far_out) = far.into_split();
            // Whichever direction ends first ends the other one, as with a real cable.
            tokio::select! {
                () = carry(near_in, far_out, state.clone()) => {}
                () = carry(far_in, near_out, state.clone()) => {}
            }
        });
    }
}

/// Carries bytes while the cable is whole. Returns when it is cut or either end has closed.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut state: watch::Receiver<Cable>) {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let now = *state.borrow_and_update();
        match now {
            Cable::Whole | Cable::HoldsDials => {}
            Cable::Cut | Cable::RefusesOne => return,
            Cable::Silent => {
                if state.changed().await.is_err() {
                    return;
                }
                continue;
            }
        }
        tokio::select! {
            read = from.read(&mut buffer) => match read {
                Ok(0) => {
                    // The other direction may still have data to send.
                    let _ = to.shutdown().await;
                    std::future::pending::<()>().await;
                }
                Ok(size) => {
                    if to.write_all(&buffer[..size]).await.is_err() {
                        return;
                    }
                }
                Err(_) => return,
            },
            changed = state.changed() => if changed.is_err() { return },
        }
    }
}
