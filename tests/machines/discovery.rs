//! Machines on a network find and trust each other, also without IPv4. Needs root and iproute2.
//! With `--nocapture` the tests print how long each step takes.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::process::Command;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use ed25519_dalek::SigningKey;
use flotilla_messages::MachineName;
use flotilla_net::discovery::{
    Announced, Discovery, DiscoverySetup, GetPeerList, Network, Notice, OwnState, PeerList,
    StopDiscovery,
};
use flotilla_net::membership::Peer;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use support::bridge::{Bridge, Host, inside, ip, usable};
use support::machine::failed;
use support::{Fixture, Ran, runner_path};
use tokio::sync::Barrier;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout_at};

#[test]
#[ignore = "needs root, namespaces"]
fn three_machines_on_a_network_trust_over_a_chain_until_it_is_withdrawn() {
    let bridge = Bridge::build(&["a", "b", "c"]);
    let [a, b, c] = ["a", "b", "c"].map(|name| Host::new(&bridge, name));
    for host in [&a, &b, &c] {
        host.start();
    }
    a.approve(&b);
    b.approve(&a);
    b.approve(&c);
    c.approve(&b);
    let seen = a.until_sees("C can be used through B", &c, usable);
    assert_eq!(
        seen["chain"],
        serde_json::json!([b.machine.name(), c.machine.name()])
    );
    assert_eq!(
        (&seen["address"], &seen["link"]),
        (&"10.78.0.3:9992".into(), &"up".into())
    );
    assert!(a.done(&["status"]).contains("2 of 2 peers ready"));

    b.done(&["revoke", &c.machine.name()]);
    let seen = a.until_sees("C is revoked on B", &c, |peer| {
        peer["i_trust"] == false && peer["link"] != "up"
    });
    assert!(seen["reason"].as_str().unwrap().starts_with("revoked by"));
    b.done(&["approve", "--force", &c.machine.pem()]);
    a.until_sees("C is approved again", &c, usable);

    c.machine.send(rustix::process::Signal::KILL);
    a.until_sees("C is killed, its link is down", &c, |peer| !usable(peer));
    a.until_sees("and it is gone", &c, |peer| peer["present"] == false);

    // Another machine at C's address, with its own key.
    let thief = Host::new(&bridge, "c");
    thief.start();
    let seen = a.until_sees("another key at C's address", &thief, |peer| {
        peer["present"] == true
    });
    assert_eq!(
        (&seen["address"], &seen["usable"]),
        (&"10.78.0.3:9992".into(), &false.into())
    );
    assert!(seen["reason"].as_str().unwrap().contains("not trusted"));
    assert_eq!(a.sees(&c)["usable"], false);
    thief.done(&["stop"]);

    c.start_again();
    a.until_sees("C is back", &c, usable);
    for host in [&a, &b, &c] {
        host.done(&["stop"]);
        failed(
            host.command(&["status"]).output().unwrap(),
            1,
            &["peerd is not running"],
        );
    }
}

/// Gives the machines IPv6 addresses instead of those of IPv4, without the usual wait for
/// duplicates.
fn only_ipv6(bridge: &Bridge, global: bool) {
    for name in bridge.hosts() {
        let host = bridge.host(name);
        let number = bridge.number(name);
        ip(&format!("-n {host} address flush dev eth0")).unwrap();
        ip(&format!(
            "-n {host} address add fe80::{number}/64 dev eth0 nodad"
        ))
        .unwrap();
        if global {
            ip(&format!(
                "-n {host} address add fd91::{number}/64 dev eth0 nodad"
            ))
            .unwrap();
        }
    }
}

fn runs_there(host: &Host, tree: &Fixture, options: &[&str], place: &str) {
    let mut runner = Command::new(runner_path());
    runner.arg("--root").arg(tree.root()).args([
        "--no-config",
        "--no-history",
        "--variants=default",
        "-j1",
    ]);
    runner
        .args(options)
        .env("FLOTILLA_HOME", host.machine.path(""))
        .env_remove("LD_LIBRARY_PATH");
    let ran = Ran(inside(&host.namespace, &runner).output().unwrap());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    assert!(
        ran.stdout().contains(&format!(" on {place} (")),
        "{}",
        ran.all()
    );
}

/// Regression: the peer was known by its link-local address without the interface, and no test ever
/// ran there.
#[test]
#[ignore = "needs root, namespaces"]
fn tests_run_on_a_peer_without_ipv4() {
    for global in [false, true] {
        let bridge = Bridge::build(&["a", "b"]);
        only_ipv6(&bridge, global);
        let [a, b] = ["a", "b"].map(|name| Host::new(&bridge, name));
        a.approve(&b);
        b.approve(&a);
        a.start();
        b.start();
        let seen = a.until_sees("the peer can be used", &b, usable);
        let address = seen["address"].as_str().unwrap();
        assert!(
            address.starts_with(if global { "[fd91::2]:" } else { "[fe80::2%" }),
            "{address}"
        );
        let tree = Fixture::new();
        for number in 0..10 {
            tree.test(&format!("a{number}"), "sleep 0.2");
        }
        runs_there(&a, &tree, &["--network-min-seconds=0"], "b");
        let named: &[&str] = if global {
            &["fd91::2", "[fd91::2]:9992"]
        } else {
            &["fe80::2%eth0"]
        };
        for peer in named {
            runs_there(&a, &tree, &["--peer", peer], peer);
        }
    }
}

const HOSTS: u8 = 3;
/// The maximum time for each wait of a host.
const PATIENCE: Duration = Duration::from_secs(20);

/// Forwards each notice to the host that waits for a change.
struct Registry(UnboundedSender<Notice>);

impl Actor for Registry {
    type Context = Context<Self>;
}

impl Handler<Notice> for Registry {
    type Result = ();

    fn handle(&mut self, notice: Notice, _: &mut Self::Context) {
        let _ = self.0.send(notice);
    }
}

/// Runs a peer in this namespace until it has seen all others. Then the first peer leaves, and the
/// others notice.
fn host(namespace: String, n: u8, all_are_seen: Arc<Barrier>) -> JoinHandle<PeerList> {
    std::thread::spawn(move || {
        let file = File::open(format!("/var/run/netns/{namespace}")).unwrap();
        // Affects only this thread and those it starts.
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        actix_rt::System::new().block_on(async {
            let (sender, mut notices) = unbounded_channel();
            let setup = DiscoverySetup {
                key: SigningKey::from_bytes(&[n; 32]),
                announced: Announced {
                    boot: 1,
                    protocol: (1, 1),
                    work_port: 9992,
                    status_port: 9994,
                    name: MachineName::default(),
                },
                state: OwnState {
                    slots: 1,
                    ..OwnState::default()
                },
                network: Network::default(),
                static_peers: Vec::new(),
                capacity: 64,
                seed: n.into(),
                notices: Registry(sender).start().recipient(),
            };
            let discovery = Discovery::start(setup).unwrap();
            // Every arrival and departure causes a notice, so there is no need to look before the
            // next one.
            let mut until = async |count: usize| {
                let end = Instant::now() + PATIENCE;
                loop {
                    let peer_list = discovery.send(GetPeerList).await.unwrap();
                    if peer_list.peers.len() == count {
                        return peer_list;
                    }
                    let notice = timeout_at(end, notices.recv()).await;
                    assert!(
                        notice.is_ok(),
                        "host {n} does not see {count} peers: {peer_list:?}"
                    );
                }
            };
            let peer_list = until(usize::from(HOSTS) - 1).await;
            let others = timeout_at(Instant::now() + PATIENCE, all_are_seen.wait()).await;
            assert!(others.is_ok(), "host {n} waits for the others");
            if n == 1 {
                discovery.send(StopDiscovery).await.unwrap();
            } else {
                until(usize::from(HOSTS) - 2).await;
            }
            peer_list
        })
    })
}

#[test]
#[ignore = "needs root, namespaces"]
fn three_hosts_on_a_bridge_without_a_default_route_find_each_other() {
    let bridge = Bridge::build(&["1", "2", "3"]);
    let all_are_seen = Arc::new(Barrier::new(HOSTS.into()));
    let hosts: Vec<_> = (1..=HOSTS)
        .map(|n| host(bridge.host(&n.to_string()), n, all_are_seen.clone()))
        .collect();
    for (n, host) in (1_u8..).zip(hosts) {
        let peer_list = host.join().unwrap();
        let mut seen: Vec<SocketAddr> = peer_list
            .peers
            .iter()
            .flat_map(Peer::status_addresses)
            .collect();
        seen.retain(SocketAddr::is_ipv4);
        seen.sort();
        let others = (1..=HOSTS).filter(|other| *other != n);
        let expected: Vec<SocketAddr> = others
            .map(|other| (Ipv4Addr::new(10, 78, 0, other), 9994).into())
            .collect();
        assert_eq!(seen, expected, "host {n}");
        assert!(peer_list.heard.good > 0 && peer_list.heard.forged == 0);
    }
}
