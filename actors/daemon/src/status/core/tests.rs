//! Single situations, each by name.

use std::assert_matches;

use flotilla_messages::port::local::{LinkFailure, LinkView};
use flotilla_messages::port::status::{
    IssuerSerial, MAX_BYTES_TO_STRANGERS, MAX_ISSUERS, MachineLoad, StatusMessage,
};
use flotilla_messages::wire::Hello;
use flotilla_net::link::{LinkEnd, LinkId, MessageAllowance};
use flotilla_net::trust::{TrustInput, TrustOrder};

use crate::status::core::{Effect, Input, LinkChange, StatusCore};
use crate::status::simulation::{address, close_order, closed, key, statement};

/// A core, with the effects of its last input.
struct One {
    core: StatusCore,
    effects: Vec<Effect>,
}

impl One {
    /// Creates the core with the lower or the higher of two keys.
    fn new(lower: bool) -> Self {
        let mut one = Self {
            core: StatusCore::new(key(if lower { 0 } else { 2 }), Some(1)),
            effects: Vec::new(),
        };
        one.input(Input::Order(TrustOrder::Own(statement(200))));
        one
    }

    fn input(&mut self, input: Input) -> Vec<Effect> {
        self.effects.clear();
        self.core.handle(input, &mut self.effects);
        self.effects.clone()
    }

    fn up(&mut self, link: LinkId, allowance: MessageAllowance) -> Vec<Effect> {
        let hello = Hello::for_this_build(1);
        self.input(Input::Up {
            link,
            key: key(1),
            address: address(1, true),
            hello,
            allowance,
        })
    }

    fn up_as(
        &mut self,
        link: LinkId,
        who: usize,
        boot: u8,
        allowance: MessageAllowance,
    ) -> Vec<Effect> {
        let hello = Hello {
            boot: Some(boot.into()),
            ..Hello::for_this_build(1)
        };
        self.input(Input::Up {
            link,
            key: key(who),
            address: ([10, 0, 0, boot], 1).into(),
            hello,
            allowance,
        })
    }

    fn says(&mut self, link: LinkId, message: StatusMessage) -> Vec<Effect> {
        self.input(Input::Message { link, message })
    }

    fn mutual(&mut self, link: LinkId) -> Vec<Effect> {
        self.up(link, MessageAllowance::Full);
        self.says(link, StatusMessage::TrustYouNow(statement(200)))
    }

    fn dial(&mut self) -> Vec<Effect> {
        self.input(Input::Dial {
            key: key(1),
            addresses: vec![address(1, true)],
        })
    }

    fn ended(&mut self, link: LinkId, end: LinkEnd) -> Vec<Effect> {
        self.input(Input::Ended { link, end })
    }
}

fn closes(effects: &[Effect]) -> Vec<LinkId> {
    let closed = |effect: &Effect| match effect {
        Effect::Close { link, .. } => Some(*link),
        _ => None,
    };
    effects.iter().filter_map(closed).collect()
}

const FIRST: LinkId = LinkId::Dialed(1);
const THEIRS: LinkId = LinkId::Accepted(1);

#[test]
fn of_two_links_both_keep_the_one_that_the_lower_key_dialed() {
    for (lower, dropped) in [(true, THEIRS), (false, FIRST)] {
        for order in [[FIRST, THEIRS], [THEIRS, FIRST]] {
            let mut one = One::new(lower);
            one.dial();
            assert!(closes(&one.mutual(order[0])).is_empty());
            assert_eq!(
                closes(&one.mutual(order[1])),
                [dropped],
                "lower {lower}, {order:?}"
            );
        }
    }
}

#[test]
fn the_later_of_two_links_from_one_side_is_kept_in_any_order() {
    for lower in [true, false] {
        let mut one = One::new(lower);
        let second = LinkId::Accepted(2);
        one.up(THEIRS, MessageAllowance::Full);
        one.mutual(second);
        let late = one.says(THEIRS, StatusMessage::Load(MachineLoad::default()));
        assert_eq!(
            closes(&late),
            [THEIRS],
            "the newest word came over the older link"
        );
    }
}

#[test]
fn a_link_that_came_up_after_trust_was_withdrawn_answers_its_dial_all_the_same() {
    let mut one = One::new(true);
    one.dial();
    // The key was trusted when it was dialed, but not any more during the handshake.
    assert_eq!(
        closes(&one.up(FIRST, MessageAllowance::OneMessage)),
        [FIRST]
    );
    let effects = one.ended(FIRST, closed("not trusted"));
    assert!(
        effects.contains(&Effect::Report(LinkChange::Failed(key(1)))),
        "{effects:?}"
    );
    assert_matches!(
        one.dial()[..],
        [Effect::Connect { .. }, ..],
        "the old dial is left behind"
    );
}

/// Regression: each failed dial of a run cancelled the dial that would have found the peer at its
/// new address.
#[test]
fn a_doubt_does_not_cancel_a_dial() {
    let mut one = One::new(true);
    one.dial();
    assert_eq!(closes(&one.input(Input::Unresponsive(key(1)))), []);
}

#[test]
fn a_link_that_comes_up_while_another_closes_is_reported_as_new() {
    let mut one = One::new(true);
    one.dial();
    one.mutual(FIRST);
    let doubted = one.input(Input::Unresponsive(key(1)));
    assert_eq!(closes(&doubted), [FIRST]);
    assert!(
        doubted.ends_with(&[
            Effect::Trust(TrustInput::LinkDown(key(1))),
            Effect::Report(LinkChange::Lost(key(1)))
        ]),
        "{doubted:?}"
    );
    // Otherwise trust would not introduce this machine over the new link.
    assert!(
        one.up(THEIRS, MessageAllowance::Full)
            .contains(&Effect::Trust(TrustInput::LinkUp(key(1))))
    );
    let ended = one.ended(FIRST, closed("doubt"));
    let news = |effect: &&Effect| {
        matches!(
            effect,
            Effect::Trust(TrustInput::LinkUp(_)) | Effect::Trust(TrustInput::LinkDown(_))
        )
    };
    assert_ne!(
        ended.iter().rfind(news),
        Some(&Effect::Trust(TrustInput::LinkDown(key(1))))
    );
}

#[test]
fn messages_on_a_replaced_link_are_sent_again() {
    let mut one = One::new(false);
    one.dial();
    one.mutual(FIRST);
    one.mutual(THEIRS);
    let ended = one.ended(FIRST, LinkEnd::ByeByPeer("another link is in use".into()));
    assert_eq!(
        ended[..2],
        [
            Effect::Trust(TrustInput::LinkDown(key(1))),
            Effect::Trust(TrustInput::LinkUp(key(1)))
        ]
    );
    let serials = vec![IssuerSerial {
        issuer: key(1),
        serial: 7,
    }];
    let order = TrustOrder::Introduce {
        to: key(1),
        serials: serials.clone(),
    };
    let message = StatusMessage::Serials(serials);
    assert_eq!(
        one.input(Input::Order(order)),
        [Effect::Send {
            link: THEIRS,
            message
        }]
    );
}

#[test]
fn nothing_is_sent_over_a_link_that_is_already_closing() {
    let mut one = One::new(true);
    one.dial();
    assert_eq!(closes(&one.input(close_order(1))), [FIRST]);
    assert_eq!(one.input(close_order(1)), [], "once is enough");
    assert_eq!(one.up(FIRST, MessageAllowance::Full), []);
    let ended = one.ended(FIRST, closed("not trusted"));
    assert_eq!(ended[0], Effect::Report(LinkChange::Failed(key(1))));
}

#[test]
fn a_stranger_may_send_only_one_statement() {
    let mut one = One::new(true);
    assert_eq!(
        one.up(THEIRS, MessageAllowance::OneMessage),
        [],
        "a stranger is told nothing"
    );
    let effects = one.says(THEIRS, StatusMessage::TrustYouNow(statement(10)));
    assert_eq!(
        effects[0],
        Effect::Trust(TrustInput::Statement {
            from: key(1),
            bytes: statement(10)
        })
    );
    assert_eq!(closes(&effects), [THEIRS]);
    assert_eq!(
        one.says(THEIRS, StatusMessage::TrustYouNow(statement(10))),
        []
    );
    let second = LinkId::Accepted(2);
    one.up(second, MessageAllowance::OneMessage);
    let effects = one.says(second, StatusMessage::Want(vec![key(0)]));
    assert_eq!(
        (effects.len(), closes(&effects)),
        (1, vec![second]),
        "a stranger wants what it may not"
    );
}

#[test]
fn a_message_beyond_the_limits_ends_the_link() {
    let mut one = One::new(true);
    one.mutual(THEIRS);
    let effects = one.says(THEIRS, StatusMessage::Want(vec![key(0); MAX_ISSUERS + 1]));
    assert_eq!(closes(&effects), [THEIRS]);
    assert!(
        !effects
            .iter()
            .any(|effect| matches!(effect, Effect::Wanted { .. }))
    );
}

#[test]
fn a_large_statement_waits_until_the_peer_is_known_to_trust_this_machine() {
    let mut one = One::new(true);
    let large = statement(MAX_BYTES_TO_STRANGERS + 1);
    one.input(Input::Order(TrustOrder::Own(large.clone())));
    let up = one.up(THEIRS, MessageAllowance::Full);
    // Something must be sent: if both sides had large statements, they would wait for each other.
    let load = StatusMessage::Load(MachineLoad::default());
    assert_eq!(
        up[0],
        Effect::Send {
            link: THEIRS,
            message: load.clone()
        }
    );
    let effects = one.says(THEIRS, load);
    assert_eq!(
        effects[0],
        Effect::Send {
            link: THEIRS,
            message: StatusMessage::TrustYouNow(large)
        }
    );
}

#[test]
fn a_dial_tries_each_address_and_a_bye_without_a_word_means_no_trust() {
    let mut one = One::new(true);
    let addresses = vec![address(1, false), address(1, true)];
    one.input(Input::Dial {
        key: key(1),
        addresses,
    });
    let second = one.ended(FIRST, LinkEnd::Unreachable("no route".to_owned()));
    let connect = Effect::Connect {
        number: 2,
        address: address(1, true),
        expected: key(1),
    };
    assert_eq!(second, [connect]);
    one.up(LinkId::Dialed(2), MessageAllowance::Full);
    let refused = one.ended(LinkId::Dialed(2), LinkEnd::ByeByPeer("who are you".into()));
    assert_eq!(
        refused[..2],
        [
            Effect::Trust(TrustInput::LinkDown(key(1))),
            Effect::Report(LinkChange::Failed(key(1)))
        ]
    );
    let Some(Effect::Report(LinkChange::Shown {
        view:
            LinkView::Down {
                reason,
                cause: LinkFailure::Distrust,
            },
        ..
    })) = refused.last()
    else {
        panic!("{refused:?}")
    };
    assert!(reason.contains("does not trust this machine"), "{reason}");
    // A handshake that the network interrupted does not show whether the peer trusts this machine.
    one.dial();
    let cut = one.ended(
        LinkId::Dialed(3),
        LinkEnd::Cut("in the TLS handshake".to_owned()),
    );
    assert_eq!(cut[0], Effect::Report(LinkChange::Failed(key(1))));
}

#[test]
fn statements_go_to_those_who_are_named_and_questions_to_all_who_may_answer() {
    let mut one = One::new(true);
    let order = TrustOrder::Tell {
        to: vec![key(1)],
        statement: statement(5),
    };
    assert_eq!(one.input(Input::Order(order.clone())), []);
    one.up(THEIRS, MessageAllowance::Full);
    assert_eq!(
        one.input(Input::Order(order.clone())),
        [],
        "it may not trust us"
    );
    one.says(THEIRS, StatusMessage::TrustYouNow(statement(200)));
    let said = |message| {
        [Effect::Send {
            link: THEIRS,
            message,
        }]
    };
    assert_eq!(
        one.input(Input::Order(order)),
        said(StatusMessage::Statement(statement(5)))
    );
    for from in [None, Some(key(1))] {
        let ask = TrustOrder::Ask {
            issuer: key(2),
            from,
        };
        assert_eq!(
            one.input(Input::Order(ask)),
            said(StatusMessage::Want(vec![key(2)]))
        );
    }
    let ask = TrustOrder::Ask {
        issuer: key(2),
        from: Some(key(2)),
    };
    assert_eq!(one.input(Input::Order(ask)), []);
    let load = MachineLoad {
        running: 1,
        ..MachineLoad::default()
    };
    assert_eq!(
        one.input(Input::OwnLoad(load)),
        said(StatusMessage::Load(load))
    );
    assert_eq!(one.input(Input::OwnLoad(load)), [], "said already");
}

/// Regression: a peer that had restarted was still listed as draining, and so no run used it.
#[test]
fn a_load_does_not_outlast_its_link() {
    let mut one = One::new(true);
    for (link, boot, draining) in [(LinkId::Accepted(2), 2, false), (THEIRS, 1, true)] {
        one.up_as(link, 1, boot, MessageAllowance::Full);
        one.says(
            link,
            StatusMessage::Load(MachineLoad {
                draining,
                ..MachineLoad::default()
            }),
        );
    }
    let effects = one.input(Input::Ended {
        link: THEIRS,
        end: LinkEnd::Cut("reset".into()),
    });
    assert!(effects.iter().any(
        |effect| matches!(effect, Effect::Report(LinkChange::Load{ load, .. }) if !load.draining)
    ));
}

#[test]
fn silence_is_shown_while_it_lasts() {
    let mut one = One::new(true);
    one.mutual(THEIRS);
    for suspected in [true, false] {
        let view = LinkView::Up { suspected };
        let shown = [Effect::Report(LinkChange::Shown { key: key(1), view })];
        assert_eq!(
            one.input(Input::Silence {
                link: THEIRS,
                suspected
            }),
            shown
        );
    }
}

#[test]
fn two_daemons_with_one_key_keep_their_links() {
    let mut one = One::new(true);
    let second = LinkId::Accepted(2);
    for (link, boot) in [(THEIRS, 1), (second, 2)] {
        one.up_as(link, 1, boot, MessageAllowance::Full);
        assert_eq!(
            closes(&one.says(link, StatusMessage::Load(MachineLoad::default()))),
            []
        );
    }
    let news = TrustOrder::Tell {
        to: vec![key(1)],
        statement: statement(9),
    };
    assert_eq!(
        one.input(Input::Order(news)).len(),
        2,
        "both learn of revocations"
    );
    let left = one.ended(second, LinkEnd::ByeByPeer("".into()));
    assert!(left.iter().any(
        |effect| matches!(effect, Effect::Report(LinkChange::Linked{ address, .. }) if address.ip().to_string() == "10.0.0.1")
    ));
}

#[test]
fn a_daemon_that_reaches_itself_is_not_its_own_duplicate() {
    let mut one = One::new(true);
    assert_eq!(one.up_as(THEIRS, 0, 1, MessageAllowance::OneMessage), []);
    let duplicate = [10, 0, 0, 2].into();
    assert_eq!(
        one.up_as(LinkId::Accepted(2), 0, 2, MessageAllowance::OneMessage),
        [Effect::Report(LinkChange::DuplicateKey(duplicate))]
    );
}
