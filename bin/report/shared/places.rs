//! Where the tests of a run ran.

use std::collections::BTreeMap;

use flotilla_messages::{PeerShare, RunEnd};

use crate::format::bytes;

/// More peers than this with the same fate share a line.
const NAMED: usize = 3;

/// Formats `12 tests ran on this machine, 30 on 10.0.0.7 (4.0 MB sent).`, and a line for each peer that was not used,
/// or not to the end. `None` if no peer was dialled.
pub fn places(end: &RunEnd) -> Option<String> {
    let anywhere = |peer: &PeerShare| peer.tests > 0 || peer.sent.is_some();
    if !end.peers.values().any(|peer| peer.asked || anywhere(peer)) {
        return None;
    }
    let there = end.peers.values().map(|peer| peer.tests).sum();
    let here = end.summary.counts.finished().saturating_sub(there);
    let mut text = match here {
        1 => "1 test ran on this machine".to_owned(),
        _ => format!("{here} tests ran on this machine"),
    };
    for (name, peer) in end.peers.iter().filter(|(_, peer)| anywhere(peer)) {
        let sent = match peer.sent {
            Some(0) => " (nothing sent)".to_owned(),
            Some(sent) => format!(" ({} sent)", bytes(sent)),
            None => String::new(),
        };
        text.push_str(&format!(", {} on {name}{sent}", peer.tests));
    }
    text.push('.');
    let fate = |peer: &PeerShare| match (
        anywhere(peer),
        peer.out.as_deref().map(|it| it.trim_end_matches('.')),
    ) {
        (false, reason) => Some(format!(
            "not used: {}",
            reason.unwrap_or("the run ended before it was ready")
        )),
        (true, reason) => Some(format!("used for only part of the run: {}", reason?)),
    };
    // The error that ends the run has said it.
    let is_cause = |peer: &PeerShare| {
        end.cause
            .as_ref()
            .zip(peer.out.as_ref())
            .is_some_and(|(cause, out)| cause.contains(out))
    };
    let others = end.peers.iter().filter(|(_, peer)| !is_cause(peer));
    let fates: Vec<_> = others
        .filter_map(|(name, peer)| Some((name, fate(peer)?)))
        .collect();
    let mut counts = BTreeMap::<&str, usize>::new();
    fates
        .iter()
        .for_each(|(_, fate)| *counts.entry(fate).or_default() += 1);
    for (name, fate) in &fates {
        let stop = if fate.ends_with('?') { "" } else { "." };
        match counts.get(fate.as_str()).copied() {
            Some(..=NAMED) => text.push_str(&format!("\n{name} was {fate}{stop}")),
            Some(count) => {
                text.push_str(&format!(
                    "\n{name} and {} others were {fate}{stop}",
                    count - 1
                ));
                counts.remove(fate.as_str());
            }
            None => {}
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::{Counts, Summary};

    use super::*;

    fn end() -> RunEnd {
        RunEnd::of(Summary {
            counts: Counts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::ZERO,
            flaky_fails: false,
            timeout_fails: false,
        })
    }

    #[test]
    fn peers_are_summed_up_with_what_they_were_sent_and_why_not() {
        let mut end = end();
        assert_eq!(places(&end), None);
        let out = |reason: &str| Some(reason.to_owned());
        for (peer, asked, sent, out) in [
            ("anna", true, Some(4_000_000), None),
            ("bob", true, Some(0), out("its link is cut.")),
            ("carl", true, None, out("it is full")),
            ("dora", false, None, out("it does not trust this machine")),
            ("emil", true, None, None),
        ] {
            end.peers.insert(
                peer.into(),
                PeerShare {
                    tests: 0,
                    asked,
                    sent,
                    out,
                },
            );
        }
        assert_eq!(
            places(&end).unwrap(),
            "0 tests ran on this machine, 0 on anna (4.0 MB sent), 0 on bob (nothing sent).\n\
             bob was used for only part of the run: its link is cut.\n\
             carl was not used: it is full.\n\
             dora was not used: it does not trust this machine.\n\
             emil was not used: the run ended before it was ready."
        );
    }

    #[test]
    fn many_peers_with_one_fate_share_a_line() {
        let mut end = end();
        let share = PeerShare {
            asked: true,
            out: Some("no queue".into()),
            ..PeerShare::default()
        };
        end.peers
            .extend((1..=8).map(|number| (format!("slurm-{number}"), share.clone())));
        assert_eq!(
            places(&end).unwrap(),
            "0 tests ran on this machine.\nslurm-1 and 7 others were not used: no queue."
        );
    }

    #[test]
    fn a_run_too_short_for_peers_does_not_mention_them() {
        let mut end = end();
        end.peers.insert(
            "bob".into(),
            PeerShare {
                out: Some("it is gone".into()),
                ..PeerShare::default()
            },
        );
        assert_eq!(places(&end), None);
    }
}
