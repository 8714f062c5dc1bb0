//! More daemons than can all link to each other, simulated over their real cores. A tick is a
//! second.

use flotilla_daemon::registry;
use flotilla_daemon::status::FULL_MESH;
use flotilla_net::trust::{self, Policy};

use super::node::Input;
use super::world::{Setup, World, address};

const SIZE: usize = 70;
const LAST: usize = SIZE - 1;
const NO_CHAINS: Policy = Policy {
    transitive: false,
    depth: 1,
};

/// Starts a star of approvals around daemon 0, with these changes.
fn star(size: usize, change: impl Fn(usize, &mut Setup)) -> World {
    let setup = |host| {
        let mut setup = Setup {
            approves: if host == 0 {
                (1..size).collect()
            } else {
                vec![0]
            },
            ..Setup::default()
        };
        change(host, &mut setup);
        setup
    };
    let mut world = World::new(size, 1, setup).unwrap();
    world.run(4);
    world
}

/// Tells a daemon where another one is, as `peerd pair ADDRESS` does.
fn locate(world: &mut World, who: usize, whom: usize) {
    let located = registry::Input::Located(world.hosts[whom].node.name, address(whom));
    world.give(who, Input::Registry(located));
}

#[track_caller]
fn within(ticks: u32, world: &mut World, holds: impl Fn(&World) -> bool) {
    let reached = (0..ticks).any(|_| {
        world.run(1);
        holds(world)
    });
    assert!(reached, "not within {ticks} ticks");
    assert!(world.most_links() <= 32, "{} links", world.most_links());
}

#[test]
fn all_peers_are_usable_and_a_revocation_reaches_all_at_once_even_after_most_have_died() {
    let mut world = star(SIZE, |_, _| {});
    assert!((0..SIZE).all(|host| world.usable(host) == LAST));
    world.revoke(0, LAST);
    assert_eq!(world.trusting(LAST), 0);
    world.reaches = |one, other| one < 10 && other < 10;
    within(20, &mut world, |world| {
        world.hosts[..10].iter().all(|host| host.links.len() >= 7)
    });
    world.revoke(0, 1);
    assert_eq!(world.trusting(1), SIZE - 10);
}

#[test]
fn the_mesh_is_full_up_to_the_threshold_and_follows_it_both_ways() {
    let last = FULL_MESH + 1;
    let mut world = star(last + 1, |_, _| {});
    world.revoke(0, last);
    within(2, &mut world, |world| {
        world.hosts[..last]
            .iter()
            .all(|host| host.links.len() == FULL_MESH)
    });
    world.give(
        0,
        Input::Trust(trust::Input::Approve(
            world.hosts[last].node.key.verifying_key(),
        )),
    );
    within(2, &mut world, |world| {
        world.hosts.iter().all(|host| host.links.len() <= 32)
    });
    within(40, &mut world, |world| {
        (0..=last).rev().all(|host| world.usable(host) == last)
    });
}

#[test]
fn a_healed_partition_learns_the_revocation_of_a_dead_issuer() {
    let mut world = star(SIZE, |_, _| {});
    world.reaches = |one, other| one % 2 == other % 2;
    // The halves forget each other, and have all the neighbours that they want.
    world.run(90);
    world.revoke(0, 2);
    assert_eq!(world.trusting(2), SIZE / 2);
    world.reaches = |one, other| ![one, other].iter().any(|host| [0, 2].contains(host));
    within(30, &mut world, |world| world.trusting(2) == 0);
}

#[test]
fn neighbours_cannot_withhold_a_revocation() {
    let mut world = star(SIZE, |_, _| {});
    world.relays = false;
    world.revoke(0, LAST);
    assert!(world.trusting(LAST) > SIZE / 2);
    within(10, &mut world, |world| world.trusting(LAST) == 0);
}

#[test]
fn a_hub_and_leaves_that_trust_nobody_else_can_use_each_other_at_little_cost() {
    let mut world = star(SIZE, |_, setup| {
        setup.policy = NO_CHAINS;
        setup.is_new = true;
    });
    let dials = world.dials;
    world.run(40);
    assert!(world.dials - dials < 10, "{} dials", world.dials - dials);
    assert!(world.usable(0) == LAST && (1..SIZE).all(|leaf| world.usable(leaf) == 1));
    world.revoke(0, 1);
    within(10, &mut world, |world| world.usable(1) == 0);
}

#[test]
fn a_newcomer_joins_through_one_machine() {
    let mut world = star(SIZE, |host, setup| match host {
        0 => setup.approves = (1..LAST).collect(),
        LAST => {
            setup.approves = vec![1];
            setup.is_new = true;
        }
        _ => {}
    });
    assert_eq!(world.usable(LAST), 0);
    world.give(
        1,
        Input::Trust(trust::Input::Approve(
            world.hosts[LAST].node.key.verifying_key(),
        )),
    );
    within(10, &mut world, |world| {
        (0..SIZE).rev().all(|host| world.usable(host) == LAST)
    });
}

#[test]
fn a_daemon_that_only_one_peer_trusts_stays_informed_and_one_that_trusts_nobody_is_not_offered() {
    let mut world = star(SIZE, |host, setup| {
        setup.policy.depth = if host == LAST { 3 } else { 2 };
        match host {
            0 => {
                setup.approves = (1..LAST).collect();
                setup.policy = NO_CHAINS;
            }
            1 => setup.approves.push(LAST),
            2 => setup.approves.clear(),
            LAST => setup.approves = vec![1],
            _ => {}
        }
    });
    assert_eq!((world.trusting(LAST), world.usable(3)), (1, LAST - 2));
    within(30, &mut world, |world| world.usable(LAST) == 1);
    world.revoke(0, 3);
    within(200, &mut world, |world| world.trusting(3) == 0);
}

#[test]
fn a_revocation_crosses_the_only_bridge_between_two_networks() {
    let mut world = star(SIZE, |host, setup| setup.site = host % 2);
    locate(&mut world, 2, 1);
    world.revoke(0, 4);
    assert_eq!(world.trusting(4), SIZE / 2);
    within(95, &mut world, |world| world.trusting(4) == 0);
}

#[test]
fn without_multicast_one_address_each_gives_everybody_the_whole_group() {
    for (size, ticks) in [(20, 15), (SIZE, 150)] {
        let mut world = star(size, |host, setup| setup.site = host);
        assert_eq!(world.usable(1), 0);
        for host in 1..size {
            locate(&mut world, host, 0);
        }
        within(ticks, &mut world, |world| {
            (0..size).all(|host| world.usable(host) == size - 1)
        });
    }
}
