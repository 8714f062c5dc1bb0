//! What users are told when inputs cannot be sent.

use std::os::unix::fs::symlink;

use rustix::fs::{CWD, Mode, mkfifoat};

use crate::run::{Ran, cluster, open, options, peers};
use support::Fixture;

/// Regression: one such file kept all tests from all peers.
#[actix_rt::test]
async fn a_link_out_of_the_tree_or_a_pipe_bars_only_the_tests_that_name_it() {
    let outside = Fixture::with(&[("far", "exit 0")]);
    let fixture = Fixture::with(&[("y", "exit 0"), ("z", "exit 0")]);
    // More in a row than a peer may be unable to run.
    for number in 0..5 {
        symlink(
            outside.path("test/mjsunit/far.js"),
            fixture.path(&format!("test/mjsunit/link{number}.js")),
        )
        .unwrap();
    }
    mkfifoat(CWD, fixture.path("test/mjsunit/pipe"), Mode::RUSR).unwrap();
    let tree = open(&fixture, 60);
    let cluster = cluster(2).await;
    let run = |jobs| {
        Ran::of(
            options(&fixture.root(), jobs, Some(peers(&cluster, &tree, &[1]))),
            &tree,
        )
    };
    let there = run(0).await;
    let notices = there.notices();
    let started = there.reports().filter(|report| report.output.is_some());
    assert_eq!(
        started.map(|report| report.as_expected).collect::<Vec<_>>(),
        [true; 2],
        "{notices:?}"
    );
    assert_eq!(
        notices
            .iter()
            .filter(|notice| notice.ends_with("for 5 more of the inputs"))
            .count(),
        1,
        "{notices:?}"
    );
    let both = run(1).await;
    assert_eq!(
        (both.exit_code(), both.reports().count()),
        (0, 7),
        "{:?}",
        both.notices()
    );
    cluster.end().await;
}
