//! What owners, thieves and revoked keys can do with handovers.

use ed25519_dalek::SigningKey;
use flotilla_messages::handover::Handover;
use flotilla_messages::statement::LIFETIME;
use proptest::prelude::*;

use crate::trust::core::{Input, Policy, TrustCore};
use crate::trust::effect::{Effect, Refusal, TrustRecord};
use crate::trust::rotation::MAX_REPLACED;
use crate::trust::simulation::{Host, NOW, name, refusals, says, secret};
use crate::trust::standing::DistrustReason;

fn relayed(from: u8, old: u8, new: u8) -> Input {
    Input::Handover {
        from: name(from),
        handover: Handover::sign(&secret(old), &secret(new)),
    }
}

/// The new key presents its handover.
fn rotate(host: &mut Host, old: u8, new: u8) -> Vec<Effect> {
    host.hear(NOW, relayed(new, old, new))
}

fn approve(host: &mut Host, key: u8) -> Vec<Effect> {
    host.hear(NOW, Input::Approve(secret(key).verifying_key()))
}

#[test]
fn a_successor_takes_the_place_of_the_old_key_without_making_chains_longer() {
    let mut host = Host::with_chain();
    rotate(&mut host, 1, 4);
    assert_eq!(
        host.trusted(),
        [4],
        "a thief may have signed what the old key approved"
    );
    host.statement(NOW, says(4, 1, NOW, &[2]));
    rotate(&mut host, 3, 5);
    assert_eq!(
        host.core.chain(&name(5)),
        Some(vec![name(4), name(2), name(5)])
    );
    assert_eq!(
        host.core.issued().unwrap().approvals,
        [name(1)],
        "others may have revoked the old key"
    );
    host.hear(
        NOW,
        Input::Policy(Policy {
            transitive: false,
            depth: 1,
        }),
    );
    assert_eq!(host.trusted(), [4]);
}

#[test]
fn no_serial_no_approval_and_no_time_brings_the_old_key_back() {
    let mut host = Host::with_chain();
    host.statement(NOW, says(1, u64::MAX - 1, NOW, &[7]));
    rotate(&mut host, 1, 4);
    let refusal = Refusal::Withdrawn {
        key: name(1),
        how: DistrustReason::Replaced(name(4)),
    };
    assert_eq!(
        refusals(&host.statement(NOW, says(1, u64::MAX, NOW, &[7]))),
        [&refusal]
    );
    assert_eq!(refusals(&approve(&mut host, 1)), [&refusal]);
    host.hear(NOW + 9 * LIFETIME, Input::Tick);
    assert_eq!(host.trusted(), [4]);
}

#[test]
fn a_thief_who_rotates_first_and_again_loses_it_all_when_the_owner_rotates() {
    let mut host = Host::with_chain();
    rotate(&mut host, 1, 6);
    rotate(&mut host, 6, 7);
    assert_eq!(host.trusted(), [7]);
    rotate(&mut host, 1, 4);
    assert!(host.trusted().is_empty() && host.core.issued().unwrap().approvals.is_empty());
    approve(&mut host, 4);
    assert_eq!(rotate(&mut host, 1, 5), []);
    assert_eq!(host.trusted(), [4]);
}

#[test]
fn all_successors_of_a_disputed_or_revoked_key_are_shown_as_such() {
    let mut host = Host::with_chain();
    for (old, new) in [(1, 6), (6, 7), (1, 4)] {
        rotate(&mut host, old, new);
    }
    let why = |host: &Host, key| {
        host.core
            .standings(NOW)
            .into_iter()
            .find(|one| one.key == name(key))?
            .trust
            .err()
    };
    for key in [4, 7] {
        assert_eq!(why(&host, key), Some(DistrustReason::Disputed(name(1))));
    }
    host.hear(NOW, Input::Revoke(name(1)));
    assert_eq!(why(&host, 7), Some(DistrustReason::SucceedsBarred(name(1))));
    assert!(why(&host, 1).unwrap().is_replacement());
}

#[test]
fn a_dispute_about_any_former_key_is_a_warning() {
    let mut state = Host::with_chain().state();
    let sign = |old, new| Handover::sign(&secret(old), &secret(new));
    state.lineage = vec![sign(4, 5), sign(5, 0)];
    state.handovers = vec![sign(4, 7)];
    let core = TrustCore::new(secret(0).verifying_key(), Policy::default(), state);
    assert!(core.takeover_warning().unwrap().contains(&name(4).short()));
}

#[test]
fn revoking_any_key_of_a_line_withdraws_the_approval() {
    for revoked in [1, 4, 5] {
        let mut host = Host::with_chain();
        rotate(&mut host, 1, 4);
        rotate(&mut host, 4, 5);
        host.hear(NOW, Input::Revoke(name(revoked)));
        assert_eq!(
            rotate(&mut host, 5, 6),
            [],
            "nothing is written for a key without trust"
        );
        assert!(host.trusted().is_empty() && host.core.issued().unwrap().approvals.is_empty());
    }
}

#[test]
fn a_machine_never_trusts_a_successor_of_its_own_key_and_warns_of_it() {
    let mut host = Host::with_chain();
    host.statement(NOW, says(1, 2, NOW, &[0]));
    host.hear(NOW, relayed(1, 0, 7));
    assert_eq!(host.trusted(), [1]);
    assert!(
        host.core
            .takeover_warning()
            .unwrap()
            .contains(&name(7).short())
    );
}

#[test]
fn made_up_handovers_do_not_crowd_out_a_real_one() {
    let mut host = Host::with_chain();
    let last = secret(7);
    for number in 0..=MAX_REPLACED {
        let mut seed = [99; 32];
        seed[..2].copy_from_slice(&(number as u16).to_be_bytes());
        let handover = Handover::sign(&SigningKey::from_bytes(&seed), &last);
        host.hear(
            NOW,
            Input::Handover {
                from: name(3),
                handover,
            },
        );
    }
    assert!(host.core.crowding_warning().is_some());
    let effects = rotate(&mut host, 3, 4);
    assert!(
        matches!(&effects[0], Effect::Store(TrustRecord::Handovers(_, none)) if none.is_empty())
    );
    assert_eq!(host.hear(NOW, relayed(1, 5, 6)), []);
    assert_eq!(
        (host.trusted(), host.state().handovers.len()),
        (vec![1, 2, 4], MAX_REPLACED)
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Two different keys are a handover, two equal ones a revocation.
    #[test]
    fn neither_order_nor_a_restart_matters_and_one_approval_never_covers_two_keys(
        steps in prop::collection::vec((2..6_u8, 2..6_u8), 0..6),
    ) {
        let after = |steps: Vec<&(u8, u8)>| {
            let mut host = Host::new(Policy::default());
            approve(&mut host, 1);
            host.statement(NOW, says(1, 1, NOW, &[2]));
            for &(old, new) in steps {
                host.hear(NOW, if old == new { Input::Revoke(name(old)) } else { relayed(1, old, new) });
            }
            host
        };
        let host = after(steps.iter().collect());
        let trusted = host.trusted();
        prop_assert_eq!(&trusted, &after(steps.iter().rev().collect()).trusted());
        let most = if steps.contains(&(2, 2)) { 1 } else { 2 };
        prop_assert!(trusted.len() <= most && steps.iter().all(|(old, _)| !trusted.contains(old)));
        let mut restarted = TrustCore::new(secret(0).verifying_key(), Policy::default(), host.state());
        restarted.compute_trusted(NOW);
        prop_assert!(restarted.trusted().eq(host.core.trusted()));
    }
}
