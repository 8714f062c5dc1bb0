//! A revoked key may be a thief's, so no machine leads its user to approve it again.

use support::machine::{Lan, Machine, befriend, until};
use support::terminal::Terminal;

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

    // The revocation outlives the key that made it, and reaches a machine that never trusted bob.
    anna.done(&["stop"]);
    anna.done(&["rotate"]);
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
