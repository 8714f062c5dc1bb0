//! Machines on a network find and trust each other, also without IPv4. Needs root and iproute2.
//! With `--nocapture` the tests print how long each step takes.

use std::process::Command;

use support::bridge::{Bridge, Host, inside, ip, usable};
use support::machine::failed;
use support::{Fixture, Ran, runner_path};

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
        "--network",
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

#[test]
#[ignore = "needs root, namespaces"]
fn three_hosts_on_a_bridge_without_a_default_route_find_each_other() {
    let bridge = Bridge::build(&["a", "b", "c"]);
    let hosts = ["a", "b", "c"].map(|name| Host::new(&bridge, name));
    for host in &hosts {
        host.start();
    }
    for (who, whom) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let address = format!("10.78.0.{}:9992", whom + 1);
        hosts[who].until_sees("it is heard", &hosts[whom], |peer| {
            peer["address"] == address
        });
    }
    hosts[0].done(&["stop"]);
    hosts[1].until_sees("it has left", &hosts[0], |peer| peer["present"] == false);
}
