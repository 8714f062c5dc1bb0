//! First-time cluster setup, as described in the README and docs/tutorials/cluster.md: two commands
//! on each machine, and one confirmation per pair. Needs root and iproute2.

use std::process::{Child, Command};
use std::time::Duration;

use support::bridge::{Bridge, Host, inside, ip, usable};
use support::machine::{Machine, failed, until};
use support::terminal::Terminal;
use support::{Fixture, Ran, runner_path};

/// A person at the terminal of a machine, where one command runs.
struct Person {
    terminal: Terminal,
    child: Child,
    /// The part of the screen that was answered already, in bytes.
    answered: usize,
}

impl Person {
    /// Types a command.
    fn types(host: &Host, words: &[&str]) -> Self {
        let terminal = Terminal::new(120);
        let child = terminal.start(&[], r#"exec "$@""#, &host.command(words));
        Self {
            terminal,
            child,
            answered: 0,
        }
    }

    fn screen(&mut self) -> String {
        while self.terminal.show(Duration::ZERO) {}
        self.terminal.text()
    }

    /// Returns the code that waits for an answer.
    fn code(&mut self) -> Option<String> {
        let screen = self.screen();
        let (_, code) = screen.get(self.answered..)?.rsplit_once("Code: ")?;
        code.contains("[y/n]")
            .then(|| code.lines().next().unwrap().trim().to_owned())
    }

    fn answers(&mut self, answer: &str) {
        self.answered = self.screen().len();
        self.terminal.type_keys(format!("{answer}\n").as_bytes());
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.child
            .try_wait()
            .unwrap()
            .map(|status| status.code().unwrap())
    }
}

impl Drop for Person {
    fn drop(&mut self) {
        // Does nothing if the command has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Lets people confirm equal codes until all commands have ended. Returns the number of pairs.
fn confirm(people: &mut [Person]) -> usize {
    let mut pairs = 0;
    until("all machines are paired", || {
        let codes: Vec<Option<String>> = people.iter_mut().map(Person::code).collect();
        for one in 0..people.len() {
            let same =
                |other: &usize| *other > one && codes[one].is_some() && codes[*other] == codes[one];
            if let Some(other) = (0..people.len()).find(same) {
                people[one].answers("y");
                people[other].answers("y");
                pairs += 1;
            }
        }
        people.iter_mut().all(|person| person.exit_code().is_some())
    });
    for person in people {
        assert_eq!(person.exit_code(), Some(0), "{}", person.screen());
    }
    pairs
}

/// The machines of a new network. Nothing was done on them yet.
fn new_machines(bridge: &Bridge) -> Vec<Host> {
    bridge
        .hosts()
        .map(|name| Host::with(bridge, name, Machine::bare()))
        .collect()
}

#[test]
#[ignore = "needs root, namespaces"]
fn three_new_machines_need_two_commands_each_and_one_confirmation_a_pair() {
    let bridge = Bridge::build(&["a", "b", "c"]);
    let hosts = new_machines(&bridge);
    for host in &hosts {
        // Without root, this is `peerd start`.
        host.start_new();
    }
    let mut people: Vec<Person> = hosts
        .iter()
        .map(|host| Person::types(host, &["pair"]))
        .collect();
    assert_eq!(
        confirm(&mut people),
        2,
        "the third pair trusts each other through the first two"
    );
    let screens: String = people.iter_mut().map(Person::screen).collect();
    for (words, times) in [
        ("Paired with 1 machine: ", 2),
        ("Paired with 2 machines: ", 1),
        ("Also trusted now, through them: ", 2),
    ] {
        assert_eq!(screens.matches(words).count(), times, "{words}: {screens}");
    }
    for one in &hosts {
        for other in hosts.iter().filter(|other| other.name != one.name) {
            one.until_sees("both can use each other", other, usable);
        }
        assert!(one.done(&["status"]).contains("2 of 2 peers ready"));
    }
    let mut again = Person::types(&hosts[0], &["pair"]);
    until("it says that nobody is left", || {
        again.screen().contains("Waiting for a new machine")
    });
    assert!(
        again.screen().contains("Already paired: "),
        "{}",
        again.screen()
    );
    drop(again);
    let tree = Fixture::new();
    for number in 0..30 {
        tree.test(&format!("a{number}"), "sleep 0.2");
    }
    let mut runner = Command::new(runner_path());
    runner.arg("--root").arg(tree.root()).args([
        "--no-config",
        "--no-history",
        "--variants=default",
    ]);
    runner.args(["--network-min-seconds=0", "-j1", "--network"]);
    runner
        .env("FLOTILLA_HOME", hosts[0].machine.path(""))
        .env_remove("LD_LIBRARY_PATH");
    let ran = Ran(inside(&hosts[0].namespace, &runner).output().unwrap());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    for peer in &hosts[1..] {
        assert!(
            ran.stdout().contains(&format!(" on {} (", peer.name)),
            "{}",
            ran.all()
        );
    }
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_person_who_sees_another_code_says_no_and_nothing_is_approved() {
    let bridge = Bridge::build(&["a", "b"]);
    let hosts = new_machines(&bridge);
    for host in &hosts {
        host.start_new();
    }
    let [mut a, mut b] = [0, 1].map(|host| Person::types(&hosts[host], &["pair"]));
    until("both show a code", || {
        a.code().is_some() && a.code() == b.code()
    });
    b.answers("n");
    until("it is told", || {
        a.screen().contains("the code was rejected there")
    });
    for person in [&mut a, &mut b] {
        until("there is nobody else", || person.exit_code() == Some(1));
        assert!(
            person.screen().contains(" no machine was paired"),
            "{}",
            person.screen()
        );
    }
    for host in &hosts {
        assert!(host.done(&["status"]).contains("0 of 1 peers ready"));
    }
    // The next ones are approved by what the other machine prints, as scripts do.
    for (one, other) in [(0, 1), (1, 0)] {
        let fingerprint = hosts[other].done(&["fingerprint"]);
        let approved = hosts[one].done(&["approve", &fingerprint[..16]]);
        assert_eq!(
            approved,
            format!(
                "approved: {} ({})\n",
                fingerprint.trim_end(),
                hosts[other].name
            )
        );
    }
    hosts[0].until_sees("they trust each other", &hosts[1], usable);
}

/// Regression: the name that `peerd status` shows was no argument of `revoke`; the third machine
/// was lost without a word about how to keep it; and the revoked one went on as if it were paired.
#[test]
#[ignore = "needs root, namespaces"]
fn revoking_a_machine_by_name_tells_both_sides_what_has_changed() {
    let bridge = Bridge::build(&["alpha", "beta", "gamma"]);
    let hosts = new_machines(&bridge);
    hosts.iter().for_each(Host::start_new);
    let [alpha, beta, gamma] = &hosts[..] else {
        unreachable!()
    };
    for (one, other) in [(alpha, beta), (beta, alpha), (beta, gamma), (gamma, beta)] {
        one.approve(other);
    }
    alpha.until_sees("gamma can be used through beta", gamma, usable);
    gamma.until_sees("and the other way", alpha, usable);
    // Gamma may have refused beta before it approved it, which `pair` would report as well.
    beta.until_sees("beta knows of gamma's trust", gamma, usable);
    failed(
        alpha.command(&["approve", "gamma"]).output().unwrap(),
        1,
        &["any machine can call itself gamma"],
    );
    let said = alpha.done(&["revoke", "beta"]);
    assert!(
        said.starts_with(&format!("revoked: {} (beta)\n", beta.machine.name())),
        "{said}"
    );
    let command = format!("peerd approve {}", &gamma.machine.name()[..16]);
    assert!(
        said.contains("no longer trusted: gamma (") && said.contains(&command),
        "{said}"
    );
    beta.until_sees("alpha has withdrawn its trust", alpha, |peer| {
        peer["reason"] == "no longer trusts this machine" && peer["trusts_me"] == false
    });
    let mut person = Person::types(beta, &["pair"]);
    let said = ["does not trust this machine: ", "Already paired"];
    until("it is told", || {
        said.iter().any(|text| person.screen().contains(text))
    });
    // Any of its addresses will do.
    assert!(
        person
            .screen()
            .contains("does not trust this machine: alpha ("),
        "{}",
        person.screen()
    );
    assert!(
        !person.screen().contains("Already paired"),
        "{}",
        person.screen()
    );
    alpha.done(&command.split(' ').skip(1).collect::<Vec<_>>());
    alpha.until_sees("gamma is kept", gamma, usable);
}

#[test]
fn without_a_terminal_pairing_suggests_approving() {
    let machine = Machine::new();
    machine.refused(&["pair"], 1, &["peerd is not running", "peerd start"]);
    machine.start(&[]);
    machine.refused(
        &["pair"],
        1,
        &["terminal", "peerd approve", "peerd fingerprint"],
    );
}

/// Two networks with a router between them, which neither multicast nor broadcast crosses.
#[test]
#[ignore = "needs root, namespaces"]
fn machines_that_discovery_does_not_reach_are_paired_by_address_and_find_each_other_after_a_restart()
 {
    let bridge = Bridge::build(&["a", "b"]);
    let hub = bridge.hub();
    for (number, name) in [(1, "a"), (2, "b")] {
        let host = bridge.host(name);
        ip(&format!("-n {hub} link set port{number} nomaster")).unwrap();
        ip(&format!(
            "-n {hub} address add 10.79.{number}.254/24 dev port{number}"
        ))
        .unwrap();
        ip(&format!("-n {host} address flush dev eth0")).unwrap();
        ip(&format!(
            "-n {host} address add 10.79.{number}.1/24 broadcast + dev eth0"
        ))
        .unwrap();
        ip(&format!(
            "-n {host} route add default via 10.79.{number}.254"
        ))
        .unwrap();
    }
    let mut forward = Command::new("sh");
    forward.args(["-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
    assert!(inside(&hub, &forward).status().unwrap().success());
    let hosts = new_machines(&bridge);
    for host in &hosts {
        host.start_new();
    }
    let mut a = Person::types(&hosts[0], &["pair", "10.79.2.1"]);
    until("it is told where to type", || {
        a.screen().contains("`peerd pair` is not running there")
    });
    let b = Person::types(&hosts[1], &["pair"]);
    assert_eq!(confirm(&mut [a, b]), 1);
    hosts[0].until_sees("both can use each other", &hosts[1], usable);
    hosts[0].done(&["restart", "--allow-root"]);
    hosts[0].until_sees("and after a restart", &hosts[1], usable);
    hosts[1].until_sees("in both directions", &hosts[0], usable);
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_blocked_port_is_named() {
    let bridge = Bridge::build(&["a", "b"]);
    let hosts = new_machines(&bridge);
    let [a, b] = &hosts[..] else { unreachable!() };
    a.start_new();
    // This machine's datagrams arrive, but nobody can connect to one of its ports.
    b.done(&[
        "start",
        "--allow-root",
        "--set",
        "work.address=127.0.0.1:9992",
    ]);
    for (one, other) in [(a, b), (b, a)] {
        let fingerprint = other.done(&["fingerprint"]);
        until("it is heard", || one.sees(other) != serde_json::Value::Null);
        one.done(&["approve", fingerprint.trim_end()]);
    }
    let refused = |peer: &serde_json::Value| {
        peer["reason"]
            .as_str()
            .unwrap_or_default()
            .contains("TCP port 9992")
    };
    a.until_sees("the port does not answer", b, refused);
    assert!(
        a.done(&["status"])
            .contains("a firewall may be blocking it")
    );
    b.until_sees("the other way there is no obstacle", a, usable);
    failed(
        a.command(&["approve", "0123456789abcdef"])
            .output()
            .unwrap(),
        1,
        &["no machine with that fingerprint"],
    );
}

/// Pairs two machines as "Add a machine on another network" says.
fn pair_by_address(one: &Host, other: &Host) {
    let mut people = [
        Person::types(one, &["pair", &other.address]),
        Person::types(other, &["pair"]),
    ];
    assert_eq!(confirm(&mut people), 1);
}

#[test]
#[ignore = "needs root, namespaces, nft"]
fn one_pairing_is_enough_without_datagrams_behind_a_firewall_or_nat_and_after_a_move() {
    let mut bridge = Bridge::build(&["server", "cloud", "laptop"]);
    let mut hosts = new_machines(&bridge);
    hosts[2].namespace = bridge.hide("laptop");
    bridge.drop_datagrams("server");
    // A cloud's security group with the two TCP ports.
    bridge.filter(
        "cloud",
        "table inet group { chain in { type filter hook input priority 0; policy drop; \
         iifname lo accept; ct state established accept; tcp dport { 9992, 9994 } accept; }; }",
    );
    hosts.iter().for_each(Host::start_new);
    let [server, cloud, laptop] = &hosts[..] else {
        unreachable!()
    };
    pair_by_address(cloud, server);
    pair_by_address(laptop, server);
    for (one, other) in [
        (server, cloud),
        (cloud, server),
        (laptop, server),
        (laptop, cloud),
    ] {
        one.until_sees("it can be used", other, usable);
    }
    server.until_sees("the direction is named", laptop, |peer| {
        let reason = peer["reason"].as_str().unwrap_or_default();
        reason.starts_with("reaches this machine, but its TCP port 9992 does not answer")
    });

    // Only the server hears of the new address, since nobody can dial the laptop.
    cloud.done(&["stop"]);
    for change in ["flush", "add 10.78.0.99/24"] {
        ip(&format!("-n {} address {change} dev eth0", cloud.namespace)).unwrap();
    }
    cloud.start();
    support::until("the laptop has found the new address", || {
        let peer = laptop.sees(cloud);
        usable(&peer) && peer["address"] == "10.78.0.99:9992"
    });

    laptop.done(&["restart", "--allow-root", "--set=discovery.name=stolen"]);
    server.until_sees("the new name is known", laptop, |peer| {
        peer["name"] == "stolen"
    });
    hosts.iter().for_each(|host| drop(host.done(&["stop"])));
    server.start();
    assert!(
        server
            .done(&["revoke", "laptop"])
            .contains(&laptop.machine.name())
    );
    assert!(
        laptop
            .done(&["revoke", "cloud"])
            .contains(&cloud.machine.name()),
        "without a daemon"
    );
}
