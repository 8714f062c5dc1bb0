//! Trust and peer commands while the daemon is running, which query it over its Local port.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Stdio;

use flotilla_messages::statement::SignedStatement;
use serde_json::Value;
use support::machine::{Machine, until};

#[test]
fn approvals_and_revocations_by_the_daemon_are_saved() {
    let machine = Machine::running();
    let other = Machine::new();
    let name = other.name();
    assert_eq!(
        machine.done(&["approve", &other.pem()]),
        format!("approved: {name}\n")
    );
    assert_eq!(
        machine.done(&["trust", &other.pem()]),
        format!("already approved: {name}\n")
    );
    let file = machine.path(&format!("trusted/{name}.pem"));
    assert!(file.exists());
    let seen = machine.peer(&name);
    assert_eq!(
        (&seen["i_trust"], &seen["chain"]),
        (&true.into(), &serde_json::json!([name]))
    );
    assert_eq!(
        (&seen["usable"], &seen["link"]),
        (&false.into(), &"none".into())
    );

    assert_eq!(
        machine.done(&["revoke", &name[..12]]),
        format!("revoked: {name}\n")
    );
    assert!(!file.exists());
    assert_eq!(machine.peer(&name)["barred"], true);
    assert_eq!(
        machine.done(&["approve", "--force", &name[..16]]),
        format!("approved: {name}\n")
    );

    machine.done(&["stop"]);
    let seen = machine.peer(&name);
    assert_eq!(
        (&seen["i_trust"], &seen["barred"]),
        (&true.into(), &false.into())
    );
    assert_eq!(
        machine.done(&["approve", &other.pem()]),
        format!("already approved: {name}\n")
    );
    machine.start(&[]);
    assert_eq!(machine.peer(&name)["i_trust"], true);
}

#[test]
fn approving_an_invalid_key_at_the_daemon_is_an_error() {
    let machine = Machine::running();
    let other = Machine::new();
    machine.refused(&["approve", &machine.pem()], 1, &["own key"]);
    machine.refused(&["revoke", &machine.name()], 1, &["own key"]);
    machine.refused(
        &["approve", &other.name()],
        1,
        &["no machine with that fingerprint was found"],
    );
    machine.refused(&["approve", "/no/such/file"], 1, &["/no/such/file"]);
    let secret = other.path("data/identity.key");
    machine.refused(&["approve", secret.to_str().unwrap()], 1, &["private key"]);
    machine.refused(&["revoke", "abcdef"], 1, &["no known fingerprint"]);
    machine.done(&["approve", &other.pem()]);
    machine.refused(&["approve", &other.name()[..8]], 1, &["16 digits"]);
}

#[test]
fn commands_at_the_same_time_lose_nothing() {
    let machine = Machine::running();
    let others: Vec<_> = (0..6).map(|_| Machine::new()).collect();
    std::thread::scope(|scope| {
        for other in &others {
            scope.spawn(|| machine.done(&["approve", &other.pem()]));
        }
        scope.spawn(|| machine.done(&["setup"]));
    });
    let statement =
        fs::read(machine.path(&format!("trusted/{}.statement", machine.name()))).unwrap();
    let statement = SignedStatement::open(&statement).unwrap();
    assert!(
        others
            .iter()
            .all(|other| statement.approves(&other.name().parse().unwrap()))
    );
}

#[test]
fn status_shows_peers_ports_and_refused_connections() {
    let machine = Machine::running();
    let ports = machine.ports().unwrap();
    let mut stranger = TcpStream::connect(ports.status).unwrap();
    stranger.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
    let status = || {
        serde_json::from_str::<Value>(&machine.done(&["status", "--json"]))
            .expect("one object of JSON")
    };
    until("the stranger is told", || {
        status()["ports"][2]["refused"] == 1 || status()["ports"][1]["refused"] == 1
    });
    let seen = status();
    assert_eq!(seen["fingerprint"], machine.name());
    assert_eq!(seen["pid"], machine.pid().unwrap());
    let addresses: Vec<_> = seen["ports"]
        .as_array()
        .unwrap()
        .iter()
        .map(|port| &port["address"])
        .collect();
    for address in [ports.work, ports.status] {
        assert!(
            addresses.contains(&&address.to_string().into()),
            "{address} is not in {seen}"
        );
    }
    let text = machine.done(&["status", "-v"]);
    let words = [
        &machine.name(),
        "recently refused",
        "Discovery  off",
        &ports.work.to_string(),
    ]
    .map(str::to_owned);
    assert!(words.iter().all(|word| text.contains(word)), "{text}");
}

#[test]
fn watching_continues_until_the_reader_leaves() {
    let machine = Machine::running();
    let mut child = machine
        .command(&["status", "--json", "--watch"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    for line in lines
        .map(Result::unwrap)
        .filter(|line| !line.is_empty())
        .take(2)
    {
        assert_eq!(
            serde_json::from_str::<Value>(&line).unwrap()["pid"],
            machine.pid().unwrap()
        );
    }
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn a_daemon_with_another_identity_is_detected() {
    let machine = Machine::running();
    let other = Machine::running();
    fs::rename(other.home().socket(), machine.home().socket()).unwrap();
    for command in ["peers", "status"] {
        machine.refused(&[command], 1, &["a different identity", "data/peerd.sock"]);
    }
    assert!(!machine.done(&["fingerprint"]).is_empty());
    let output = machine.run(&["stop"]);
    assert!(output.status.success(), "it is stopped by a signal");
    assert!(machine.pid().is_none() && other.pid().is_some());
}

#[test]
fn a_port_that_does_not_answer_is_named() {
    let machine = Machine::running();
    fs::remove_file(machine.home().socket()).unwrap();
    machine.refused(
        &["peers"],
        1,
        &["peerd is not responding", "data/peerd.sock"],
    );
    machine.refused(
        &["revoke", &"7".repeat(64)],
        1,
        &["peerd is not responding"],
    );
}
