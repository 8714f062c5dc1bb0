//! Machines on a network without IPv4, with link-local addresses only and with global ones as well. Needs root and
//! iproute2; otherwise the tests report that they are skipped.

use std::process::Command;

use support::bridge::{Bridge, Host, inside, ip, usable};
use support::{Fixture, Ran, runner_path};

/// Gives the machines IPv6 addresses instead of those of IPv4, without the usual wait for duplicates.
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

/// Regression: the peer was known by its link-local address without the interface, and no test ever ran there.
#[test]
fn tests_run_on_a_peer_without_ipv4() {
    for global in [false, true] {
        let Some(bridge) = Bridge::build(&["a", "b"]) else {
            return;
        };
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
