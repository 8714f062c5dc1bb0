//! Why a run has no result for a test. A log does not name the tests that were not selected, so this is inferred from
//! its command line.

use std::ffi::OsString;

use clap::Parser;
use flotilla_messages::shell_words;

use super::today::TodaysTree;
use crate::record::{RunReader, RunState, os_string};
use crate::report::why::finding::AskedTest;
use crate::runner::cli::Cli;

/// Returns the cause, or the possible ones; `None` if the run gives no hint.
pub fn cause(
    run: &RunReader,
    state: RunState,
    test: &AskedTest,
    tree: Option<&TodaysTree>,
) -> Option<String> {
    let info = run.info();
    let builds = run.header().builds;
    let Some(build) = builds.first() else {
        return Some("the run ended before any test started".into());
    };
    if let Some(variant) = test
        .variation
        .as_ref()
        .and_then(|variation| variation.split(',').next())
        && !builds
            .iter()
            .flat_map(|build| &build.variants)
            .any(|selected| selected == variant)
    {
        return Some(format!(
            "the run did not select this variant, only {}",
            build.variants.join(", ")
        ));
    }
    // The tree's part of the answer explains a test that no run would have.
    let tree = tree.filter(|tree| {
        tree.answers(test)
            .iter()
            .any(|one| !one.test.instances.is_empty())
    })?;
    // A merged run has only the command line of its first part.
    let cli = Cli::try_parse_from(info.argv.iter().map(|word| os_string(word)))
        .ok()
        .filter(|_| info.merged == 0)?;
    let selects = |texts: &[OsString]| tree.selects(texts, os_string(&info.cwd).into(), &test.path);
    if selects(&cli.tests) == Some(false) {
        return Some("the run selected other tests".into());
    }
    if let Some(text) = cli
        .choosing
        .exclude
        .chunks(1)
        .find(|text| selects(text) == Some(true))
    {
        return Some(format!(
            "it was left out by --exclude {}",
            String::from_utf8_lossy(&shell_words::words(text))
        ));
    }
    let possible = [
        info.shard
            .as_ref()
            .map(|shard| format!("it is not in shard {} of {}", shard.number, shard.count)),
        (!cli.choosing.filter.is_empty()).then(|| "--filter did not select it".into()),
        cli.control
            .rerun_failed
            .map(|_| "--rerun-failed did not select it".into()),
        (state == RunState::Running).then(|| "the run has not reached it yet".into()),
        (state == RunState::Cut).then(|| "the log ends before the run reached it".into()),
    ];
    possible
        .into_iter()
        .flatten()
        .reduce(|all, one| format!("{all}, or {one}"))
}
