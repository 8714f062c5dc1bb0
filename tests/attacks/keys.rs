//! Key-based attacks on real daemons: copied keys, and
//! revoked keys that request approval again.

use std::fs;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::process::Command;
use std::rc::Rc;

use actix::{Actor, Context, Handler};
use ed25519_dalek::SigningKey;
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::wire::Hello;
use flotilla_messages::wire::ProtocolVersion;
use flotilla_messages::{DatagramKind, Fingerprint, SenderPresence};
use flotilla_net::link::{
    KeyAdmissionRule, Link, LinkEvent, LinkEventEnvelope, LinkSettings, TlsConfig,
};
use flotilla_net::trust::TrustedKeys;
use serde_json::Value;
use support::client::Client;
use support::machine::{Lan, Machine, befriend, until};
use support::terminal::Terminal;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

fn key(machine: &Machine) -> Fingerprint {
    machine.home().identity().unwrap().fingerprint()
}

/// Returns a machine with a copy of the home.
fn stolen_from(victim: &Machine) -> Machine {
    let thief = Machine::unprivileged();
    fs::remove_dir_all(thief.path("")).unwrap();
    assert!(
        Command::new("cp")
            .arg("-aT")
            .args([victim.path(""), thief.path("")])
            .status()
            .unwrap()
            .success()
    );
    thief
}

fn status(machine: &Machine) -> Value {
    serde_json::from_str(&machine.done(&["status", "--json"])).unwrap()
}

fn until_usable(who: &Machine, whom: &Machine) {
    until("the peer is usable", || {
        who.peer(&key(whom).to_string())["usable"] == true
    });
}

fn until_logged(machine: &Machine, words: &str) {
    until(words, || machine.log().contains(words));
}

fn until_warned(machine: &Machine, words: &str) {
    until_logged(machine, words);
    let text = machine.done(&["status"]);
    assert!(text.contains(words), "{text}");
}

async fn connect(from: &Machine, to: &Machine) -> Option<Client> {
    let address = (Ipv4Addr::LOCALHOST, to.ports().unwrap().work.port()).into();
    Client::connect(from.home().identity().unwrap(), key(to), address)
        .await
        .ok()
}

/// Whether the Work port lets this machine in.
async fn admits(peer: &Machine, client: &Machine) -> bool {
    let Some(client) = connect(client, peer).await else {
        return false;
    };
    client.done().await;
    true
}

/// Sends `to` a datagram with the key of `of` that gives the port of `service` for both Work and
/// Status.
fn announce(of: &Machine, service: &TcpListener, to: &Machine) {
    let port = service.local_addr().unwrap().port();
    let presence = SenderPresence {
        boot: 1,
        sequence: 1,
        interval: 300,
        // With a protocol in common, the Status handler would dial the address by itself.
        protocol: ProtocolVersion(99),
        work_port: port,
        status_port: port,
        unicast_port: 9,
        jobs: 1,
        serial: 0,
        label: Default::default(),
    };
    let datagram = presence.sign(
        DatagramKind::Reply,
        of.home().identity().unwrap().signing_key(),
    );
    let target = format!("127.0.0.1:{}", status(to)["discovery"]["own_port"]);
    UdpSocket::bind("127.0.0.1:0")
        .unwrap()
        .send_to(&datagram, target)
        .unwrap();
}

fn service() -> TcpListener {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    service.set_nonblocking(true).unwrap();
    service
}

#[test]
fn a_key_in_two_places_costs_no_link() {
    let lan = Lan::new();
    let peer = Machine::unprivileged();
    let owner = Machine::unprivileged();
    befriend(&peer, &owner);
    let thief = stolen_from(&owner);
    [&peer, &owner, &thief]
        .into_iter()
        .for_each(|machine| lan.start(machine));
    for duplicate in [&owner, &thief] {
        until_warned(duplicate, "also used at 127.0.0.1");
        until_usable(duplicate, &peer);
    }
}

#[test]
fn duplicates_notice_each_other_but_a_replayed_datagram_raises_no_alarm() {
    let lan = Lan::new();
    let owner = Machine::unprivileged();
    let service = service();
    let thief = stolen_from(&owner);
    lan.start(&owner);
    announce(&owner, &service, &owner);
    until("the sender is asked for proof", || service.accept().is_ok());
    assert!(!owner.done(&["status"]).contains("also used"));
    lan.start(&thief);
    for duplicate in [&owner, &thief] {
        until_warned(duplicate, "this machine's key was also used at 127.0.0.1;");
        assert_eq!(status(duplicate)["peers"], serde_json::json!([]));
    }
}

/// Runs `peerd pair` on both machines, and confirms the codes.
fn pair(one: &Machine, other: &Machine) {
    let mut sides = [one, other].map(|machine| {
        let terminal = Terminal::new(120);
        let child = terminal.start(&[], r#"exec "$@""#, &machine.command(&["pair"]));
        (terminal, child)
    });
    for (terminal, _) in &mut sides {
        terminal.until("it asks", |terminal| terminal.text().contains("[y/n]"));
        terminal.type_keys(b"y\n");
    }
    for (terminal, child) in &mut sides {
        assert_eq!(terminal.wait(child), Some(0), "{}", terminal.text());
    }
}

/// Follows "Replace a stolen key" in docs/design/trust.md, while the thief's daemon
/// runs.
#[actix_rt::test]
async fn revoking_and_pairing_again_keeps_the_owner_in_and_shuts_the_thief_out_everywhere() {
    let lan = Lan::new();
    let [owner, peer, distant] = [(); 3].map(|()| Machine::unprivileged());
    befriend(&owner, &peer);
    befriend(&peer, &distant);
    let thief = stolen_from(&owner);
    for machine in [&peer, &distant, &thief] {
        lan.start(machine);
    }
    until_usable(&distant, &thief);
    assert!(admits(&peer, &thief).await && admits(&distant, &thief).await);

    let stolen = thief.name();
    peer.done(&["revoke", &stolen]);
    fs::remove_file(owner.home().key_file()).unwrap();
    owner.done(&["setup"]);
    lan.start(&owner);
    assert_ne!(owner.name(), stolen);
    assert!(
        !admits(&peer, &owner).await,
        "the new key is trusted before pairing"
    );
    pair(&owner, &peer);

    for other in [&peer, &distant] {
        until_usable(other, &owner);
        until_usable(&owner, other);
        assert!(admits(other, &owner).await && admits(&owner, other).await);
    }
    for machine in [&owner, &peer, &distant] {
        assert!(!admits(machine, &thief).await);
    }
}

/// Holds a link without a word, and reports whether it came up.
struct Squatter(UnboundedSender<bool>);

impl Actor for Squatter {
    type Context = Context<Self>;
}

impl Handler<LinkEventEnvelope<StatusMessage>> for Squatter {
    type Result = ();

    fn handle(&mut self, news: LinkEventEnvelope<StatusMessage>, _: &mut Self::Context) {
        // Only the first event is awaited.
        let _ = self.0.send(matches!(news.what, LinkEvent::Up(_)));
    }
}

#[actix_rt::test]
async fn silent_strangers_do_not_keep_a_new_machine_from_being_heard() {
    let lan = Lan::new();
    let peer = Machine::unprivileged();
    let newcomer = Machine::unprivileged();
    newcomer.done(&["approve", &peer.pem()]);
    lan.start(&peer);
    let port = peer.ports().unwrap().status;
    let settings = Rc::new(LinkSettings::new(Hello::for_this_build(0)));
    for seed in 0..36 {
        let admission = KeyAdmissionRule::AnyKey(TrustedKeys::from_iter([key(&peer)]));
        let tls = TlsConfig::new(&SigningKey::from_bytes(&[seed; 32]), admission).unwrap();
        let (sender, mut is_up) = unbounded_channel();
        Link::dial(
            0,
            port,
            None,
            &tls,
            Rc::clone(&settings),
            Squatter(sender).start().recipient(),
        );
        assert_eq!(is_up.recv().await, Some(true));
    }
    lan.start(&newcomer);
    until("its statement arrives", || {
        reason(&peer, &newcomer) == "not trusted, but trusts this machine"
    });
}

/// Returns anna, bob and carl. Carl has trusted bob through anna, until she revoked him.
fn after_a_revocation(lan: &Lan) -> [Machine; 3] {
    let [anna, bob, carl] = [(); 3].map(|()| Machine::unprivileged());
    befriend(&anna, &bob);
    befriend(&anna, &carl);
    for machine in [&anna, &bob, &carl] {
        lan.start(machine);
    }
    for (who, whom) in [(&carl, &bob), (&carl, &anna), (&bob, &carl), (&bob, &anna)] {
        until("all are ready", || who.peer(&whom.name())["usable"] == true);
    }
    anna.done(&["revoke", &bob.name()]);
    until("carl has heard of it", || {
        carl.peer(&bob.name())["i_trust"] == false
    });
    [anna, bob, carl]
}

fn reason(who: &Machine, whom: &Machine) -> String {
    who.peer(&whom.name())["reason"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

#[test]
fn every_machine_says_who_revoked_a_key_and_none_advises_approving_it() {
    let lan = Lan::new();
    let [anna, bob, carl] = after_a_revocation(&lan);
    let name = carl.peer(&anna.name())["name"].as_str().unwrap().to_owned();
    let told = reason(&carl, &bob);
    assert!(
        told.starts_with(&format!("revoked by {name} ({}) on 2", &anna.name()[..16])),
        "{told}"
    );
    let date = told.rsplit_once(" on ").unwrap().1;
    assert_eq!(reason(&anna, &bob), format!("revoked here on {date}"));
    for other in [&anna, &carl] {
        until("bob is refused", || {
            reason(&bob, other) == "no longer trusts this machine"
        });
    }
    for machine in [&anna, &bob, &carl] {
        let said = machine.done(&["status"]) + &machine.done(&["peers"]);
        assert!(!said.contains("peerd approve"), "{said}");
    }

    // The revocation outlives a restart, and reaches a machine that never trusted bob.
    anna.done(&["stop"]);
    let dora = Machine::unprivileged();
    befriend(&anna, &dora);
    lan.start(&anna);
    lan.start(&dora);
    let expected = format!("({}) on {date}", &anna.name()[..16]);
    until("dora is told", || reason(&dora, &bob).ends_with(&expected));

    anna.done(&["approve", "--force", &bob.pem()]);
    until("the revocation is taken back", || {
        dora.peer(&bob.name())["i_trust"] == true
    });
    dora.done(&["approve", &bob.pem()]);
}

#[test]
fn approving_a_revoked_key_needs_a_yes_or_force() {
    let [anna, bob, carl] = after_a_revocation(&Lan::new());
    anna.done(&["stop"]);
    for (machine, words) in [(&anna, "revoked here on"), (&carl, "revoked by")] {
        for key in [bob.name(), bob.pem()] {
            machine.refused(&["approve", &key], 1, &[words, "--force"]);
        }
    }
    for (answer, code) in [("\n", 1), ("y\n", 0)] {
        let mut terminal = Terminal::new(200);
        let mut child = terminal.start(
            &[],
            r#"exec "$@""#,
            &carl.command(&["approve", &bob.name()]),
        );
        terminal.until("it asks", |terminal| terminal.text().contains("[y/N]"));
        assert!(
            terminal.text().contains("revoked by"),
            "{}",
            terminal.text()
        );
        terminal.type_keys(answer.as_bytes());
        assert_eq!(terminal.wait(&mut child), Some(code));
        assert_eq!(carl.peer(&bob.name())["i_trust"], code == 0);
    }
    assert!(
        carl.done(&["peers"]).contains("revoked by"),
        "it is still told"
    );
    anna.done(&["approve", "--force", &bob.name()]);
    assert_eq!(anna.peer(&bob.name())["i_trust"], true);
}
