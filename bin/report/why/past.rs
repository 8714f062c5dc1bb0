//! A test in earlier runs: what changed, since when, and whether it took unusually long.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;

use super::sheet::{machine, time};

/// The word for a test that both failed and passed in one run.
pub const FLAKY: &str = "FLAKY";
/// A test is unusually slow from this factor on.
const SLOWER: f64 = 2.0;
/// Differences of fewer seconds are noise.
const NOISE: f64 = 0.05;

/// How a test did in one run.
#[derive(Clone, Debug, Serialize)]
pub struct Showing {
    /// The run, as it is named on the command line.
    pub run: String,
    /// The commit that was checked out.
    pub commit: Option<String>,
    /// The word of the verdict, [`FLAKY`], `SKIPPED` or `NO VERDICT`.
    pub verdict: &'static str,
    /// The peer that it ran on.
    pub peer: Option<String>,
    /// The run time of its process.
    pub duration: Option<f64>,
    /// The options of the run that can change an outcome, each with its value.
    #[serde(skip)]
    pub options: Arc<BTreeSet<String>>,
    /// Whether its outcome is one of several that the rules allow.
    #[serde(skip)]
    pub may_vary: bool,
    /// Whether the run repeated it, and so could find flakiness that a single attempt misses.
    #[serde(skip)]
    pub is_repeated: bool,
}

/// Since when a test does something.
#[derive(Clone, Debug, Serialize)]
pub struct TurningPoint {
    /// The last run before that, if one is recorded.
    before: Option<Showing>,
    since: Showing,
}

/// A test in the runs before one.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TestPast {
    /// Oldest first.
    earlier: Vec<Showing>,
    /// The last change of its verdict.
    changed: Option<TurningPoint>,
    /// The first run in which it was flaky.
    flaky: Option<TurningPoint>,
    /// What is known if it took much longer than before.
    pub slow: Option<String>,
}

impl TestPast {
    /// Compares a run with those before it, oldest first.
    pub fn of(earlier: Vec<Showing>, now: &Showing) -> Self {
        let point = |at: usize| TurningPoint {
            before: at.checked_sub(1).and_then(|at| earlier.get(at)).cloned(),
            since: earlier.get(at).unwrap_or(now).clone(),
        };
        // A flaky test goes back and forth, which is no change.
        let differs = |one: &Showing| {
            one.verdict != now.verdict && ![one.verdict, now.verdict].contains(&FLAKY)
        };
        let same_after = |at| {
            (at..earlier.len())
                .find(|at| earlier[*at].verdict == now.verdict)
                .unwrap_or(earlier.len())
        };
        let changed = earlier
            .iter()
            .rposition(differs)
            .map(|at| point(same_after(at)));
        let flaky = earlier
            .iter()
            .chain([now])
            .position(|one| one.verdict == FLAKY)
            .map(point);
        Self {
            changed,
            flaky,
            slow: slow(&earlier, now),
            earlier,
        }
    }

    /// Returns the lines about changes.
    pub fn changes(&self) -> Vec<String> {
        let points = self
            .changed
            .iter()
            .chain(&self.flaky)
            .filter(|_| !self.earlier.is_empty());
        points.map(TurningPoint::text).collect()
    }

    /// Returns `PASS in runs 1 to 7, FAIL in run 8; median 40 ms`.
    pub fn overview(&self) -> Option<String> {
        let streaks = self
            .earlier
            .chunk_by(|a, b| a.verdict == b.verdict)
            .filter_map(|streak| match streak {
                [] => None,
                [one] => Some(format!("{} in run {}", one.verdict, one.run)),
                [first, .., last] => Some(format!(
                    "{} in {} runs ({} to {})",
                    first.verdict,
                    streak.len(),
                    first.run,
                    last.run
                )),
            });
        let usual =
            median(&self.earlier, &|_| true).map(|usual| format!("; median {}", time(usual)));
        (!self.earlier.is_empty())
            .then(|| streaks.collect::<Vec<_>>().join(", ") + &usual.unwrap_or_default())
    }
}

impl TurningPoint {
    fn text(&self) -> String {
        let Self { before, since } = self;
        let Some(before) = before else {
            return format!("{} at least since run {}", since.verdict, since.run);
        };
        let only_in = |(one, other): (&Showing, &Showing)| {
            let own: Vec<&str> = one
                .options
                .difference(&other.options)
                .map(String::as_str)
                .collect();
            (!own.is_empty()).then(|| format!("; only run {} had {}", one.run, own.join(" ")))
        };
        let options: String = [(since, before), (before, since)]
            .into_iter()
            .filter_map(only_in)
            .collect();
        let cause = match (&before.commit, &since.commit) {
            _ if before.may_vary && since.may_vary => "; the rules allow both".into(),
            _ if !options.is_empty() => options,
            _ if since.verdict == FLAKY && since.is_repeated && !before.is_repeated => {
                ", which ran it only once".into()
            }
            (Some(old), Some(new)) if old == new => format!(", both at commit {old:.10}"),
            (Some(old), Some(new)) => format!(": commits {old:.10}..{new:.10}"),
            _ => String::new(),
        };
        format!(
            "{} since run {}, {} in run {}{cause}",
            since.verdict, since.run, before.verdict, before.run
        )
    }
}

fn median(runs: &[Showing], counts: &dyn Fn(&Showing) -> bool) -> Option<f64> {
    let mut times: Vec<f64> = runs
        .iter()
        .filter(|one| counts(one))
        .filter_map(|one| one.duration)
        .collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len().checked_sub(1)? / 2).copied()
}

/// Compares with the same machine first: if the test was faster there too, the machine is not the explanation.
fn slow(earlier: &[Showing], now: &Showing) -> Option<String> {
    let took = now.duration?;
    let place = machine(now.peer.as_ref());
    [(true, "before"), (false, "on other machines")]
        .into_iter()
        .find_map(|(same, than)| {
            let usual = median(earlier, &|one| {
                one.verdict == now.verdict && (one.peer == now.peer) == same
            })?;
            (usual > 0.0 && took >= SLOWER * usual && took - usual >= NOISE).then(|| {
                format!(
                    "{:.1} times as long on {place} as {than} ({})",
                    took / usual,
                    time(usual)
                )
            })
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn past(runs: &[(&'static str, Option<&str>, f64)]) -> TestPast {
        let showing = |(run, &(verdict, peer, duration)): (u32, &(_, Option<&str>, _))| Showing {
            run: run.to_string(),
            commit: Some(format!("c{}", run / 2)),
            verdict,
            peer: peer.map(String::from),
            duration: Some(duration),
            options: Arc::default(),
            may_vary: false,
            is_repeated: false,
        };
        let mut all: Vec<Showing> = (1..).zip(runs).map(showing).collect();
        let now = all.pop().unwrap();
        TestPast::of(all, &now)
    }

    #[test]
    fn the_last_change_and_the_first_flaky_run_are_named() {
        let changes = |verdicts: &'static str| {
            past(
                &verdicts
                    .split(' ')
                    .map(|verdict| (verdict, None, 1.0))
                    .collect::<Vec<_>>(),
            )
            .changes()
            .join("; ")
        };
        assert_eq!(changes("PASS PASS"), "");
        assert_eq!(changes("FLAKY"), "");
        assert_eq!(
            changes("FAIL PASS FAIL FAIL"),
            "FAIL since run 3, PASS in run 2, both at commit c1"
        );
        assert_eq!(
            changes("PASS FLAKY PASS FLAKY PASS"),
            "FLAKY since run 2, PASS in run 1: commits c0..c1"
        );
        assert_eq!(changes("FLAKY PASS"), "FLAKY at least since run 1");
    }

    #[test]
    fn a_peer_is_not_blamed_for_a_test_that_was_fast_there_before() {
        let here = |secs| ("PASS", None, secs);
        let bob = |secs| ("PASS", Some("bob"), secs);
        let slow = |runs: &[_]| past(runs).slow.unwrap_or_default();
        assert_eq!(
            slow(&[here(1.0), bob(3.0), bob(3.0)]),
            "3.0 times as long on bob as on other machines (1.00 s)"
        );
        assert_eq!(
            slow(&[here(1.0), bob(1.0), bob(3.0)]),
            "3.0 times as long on bob as before (1.00 s)"
        );
        assert_eq!(slow(&[here(0.001), bob(0.02)]), "", "noise");
        assert_eq!(
            slow(&[("CRASH", None, 0.1), bob(3.0)]),
            "",
            "it did not get as far"
        );
    }
}
