//! Distributed runs with injected faults: machines are killed, frozen or disconnected, or run out
//! of disk space. Uses the real binaries, with a network namespace for each machine. Needs root and
//! iproute2.
//!
//! Whatever happens, the exit code must be correct, every test must have exactly one verdict, no
//! process may be left behind, and the next run must work. [`chaos`] performs many such runs in a
//! row.

mod chaos;
mod fleet;
mod losses;
mod networks;
mod run;
mod wire;

use rustix::process::Signal;
use support::until;

use fleet::{Fleet, freeze};
use run::{Known, Run, WRITES};
use wire::Lossy;

/// Number of tests that take some seconds.
const TESTS: usize = 140;
/// Number of verdicts after which a run is under way.
const UNDER_WAY: usize = 20;

/// Each of these scenes waits until a silence is noticed, on its own network. In parallel they take
/// no longer than one of them.
#[test]
#[ignore = "needs root, namespaces"]
fn silence_of_any_machine_costs_nothing() {
    const SCENES: [(&str, fn()); 4] = [
        (
            "a peer stands still",
            a_paused_peer_costs_nothing_and_continues_later,
        ),
        (
            "a peer's cable",
            a_peer_whose_cable_is_pulled_out_costs_nothing_and_is_back_with_it,
        ),
        (
            "the runner's cable",
            a_runner_whose_own_cable_is_pulled_out_does_the_rest_alone,
        ),
        (
            "the runner sleeps",
            a_runner_that_sleeps_until_its_peers_have_given_it_up_gets_all_its_verdicts,
        ),
    ];
    // A panic names its thread, and so the scene that failed. The scope waits for all of them and
    // panics if one did.
    std::thread::scope(|scope| {
        for (name, scene) in SCENES {
            std::thread::Builder::new()
                .name(name.into())
                .spawn_scoped(scope, scene)
                .unwrap();
        }
    });
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_peer_that_is_killed_costs_nothing() {
    let fleet = Fleet::start();
    let known = Known::mixed(TESTS);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY);
    let victim = &fleet.peers[0];
    victim.machine.send(Signal::KILL);
    let ended = run.end();
    ended.is_right(&known);
    ended.said(&[&format!("lost {}: ", victim.name)]);
    victim.start_again();
    fleet.is_well(&known);
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_runner_that_is_killed_leaves_nothing_on_any_machine_and_the_peers_are_free() {
    let fleet = Fleet::start();
    // None of these tests ends by itself.
    let endless = Known::of(30, "setsid sleep 1000 & sleep 1000");
    let mut run = fleet.run(&endless);
    run.amid(&fleet.all(), 0);
    // Nine at a time, with three processes each.
    until("tests run everywhere", || {
        endless.tree.processes().len() > 20
    });
    run.kill();
    assert_eq!(run.end().status.code(), None);
    fleet.is_well(&endless);
    let known = Known::mixed(TESTS / 2);
    fleet.run(&known).end().is_right(&known);
}

fn a_paused_peer_costs_nothing_and_continues_later() {
    let fleet = Fleet::start();
    let known = Known::mixed(TESTS);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY);
    let victim = &fleet.peers[1];
    freeze(victim, true);
    run.end().is_right(&known);
    freeze(victim, false);
    fleet.is_well(&known);
}

fn a_peer_whose_cable_is_pulled_out_costs_nothing_and_is_back_with_it() {
    let fleet = Fleet::start();
    let known = Known::mixed(TESTS);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY);
    let victim = &fleet.peers[2];
    let other = &fleet.peers[3];
    fleet.bridge.plug(&victim.name, false);
    // The cable of another peer is unplugged only until the peer is suspected.
    fleet.bridge.plug(&other.name, false);
    until("it is suspected", || fleet.own.sees(other)["link"] != "up");
    fleet.bridge.plug(&other.name, true);
    run.end().is_right(&known);
    fleet.bridge.plug(&victim.name, true);
    fleet.is_well(&known);
}

fn a_runner_whose_own_cable_is_pulled_out_does_the_rest_alone() {
    let fleet = Fleet::start();
    let known = Known::mixed(TESTS / 2);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY / 2);
    fleet.bridge.plug(&fleet.own.name, false);
    run.end().is_right(&known);
    fleet.bridge.plug(&fleet.own.name, true);
    fleet.is_well(&known);
}

/// As with a laptop whose lid is closed.
fn a_runner_that_sleeps_until_its_peers_have_given_it_up_gets_all_its_verdicts() {
    let fleet = Fleet::start();
    let known = Known::mixed(TESTS / 2);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY / 2);
    run.freeze(true);
    fleet.until_free();
    run.freeze(false);
    run.end().is_right(&known);
    fleet.is_well(&known);
}

#[test]
#[ignore = "needs root, namespaces, python3"]
fn delay_and_loss_cost_nothing() {
    let fleet = Fleet::start();
    let slow = Lossy::new(&fleet.bridge, &fleet.all(), 100, 1.0, 1).unwrap();
    // Some peers may have been silent while the cables were changed.
    for peer in &fleet.peers {
        fleet.until_usable(peer);
    }
    let known = Known::mixed(TESTS);
    let mut run = fleet.run(&known);
    run.amid(&fleet.all(), UNDER_WAY);
    let ended = run.end();
    ended.is_right(&known);
    assert!(ended.places.len() >= 4, "{ended:#?}");
    drop(slow);
    fleet.is_well(&known);
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_full_disk_does_not_fail_a_test() {
    // The first peer's disk has no room for the inputs; the second one's fills up while tests run.
    let fleet = Fleet::with_disks(&[Some(6), Some(40), None, None]);
    let known = Known::of(TESTS, &format!("{WRITES} && sleep 0.1"));
    known.tree.file("test/mjsunit/large.bin", vec![7; 9 << 20]);
    let mut run = fleet.run(&known);
    run.amid(
        &[&fleet.peers[1], &fleet.peers[2], &fleet.peers[3]],
        UNDER_WAY,
    );
    fleet.disks[1].fill();
    let ended = run.end();
    ended.is_right(&known);
    ended.said(&[&format!("{} is not used: ", fleet.peers[0].name), "space"]);
    fleet.disks[1].clear();
    // The first peer has room for smaller inputs.
    known.tree.file("test/mjsunit/large.bin", "");
    fleet.is_well(&known);
}

#[test]
#[ignore = "needs root, namespaces"]
fn two_runners_at_once_both_get_all_their_verdicts() {
    let fleet = Fleet::start();
    let one = Known::mixed(TESTS / 2);
    let other = Known::mixed(TESTS / 3);
    let runs = [fleet.run(&one), fleet.run(&other)];
    let known = [&one, &other];
    for (run, known) in runs.into_iter().zip(known) {
        run.end().is_right(known);
    }
    fleet.until_clean(&one);
    fleet.until_clean(&other);
    // Both on the same single peer, which they share.
    let args = ["--local-jobs=0", "--peer", &fleet.peers[0].address];
    let runs = known.map(|known| Run::start(&fleet.own, known, &args));
    for (run, known) in runs.into_iter().zip(known) {
        let ended = run.end();
        ended.is_right(known);
        assert_eq!(ended.places[&fleet.peers[0].address], known.verdicts.len());
    }
}
