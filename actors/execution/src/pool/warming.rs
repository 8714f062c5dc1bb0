//! Tries a test in a warm engine.

use std::time::Duration;

use flotilla_judge::Judging;
use flotilla_messages::{Judgement, Outcome, Output, TestCase, WarmRun};
use flotilla_os::process::{Launch, Limits, StopSwitch, Worker};

use super::control::Control;
use super::scratch_dir::ScratchDir;
use crate::executor::LeaseId;

/// A test that prints more bytes to a stream runs in a process of its own.
const MAX_OUTPUT: usize = 64 << 10;
/// So does one that takes longer: a hang would otherwise cost its time limit twice.
const MAX_TIME: Duration = Duration::from_secs(10);

/// Returns how a test runs warm, if it may here.
pub(super) fn warm_run<'a>(case: &'a TestCase, control: &Control) -> Option<&'a WarmRun> {
    let may = control.engines.are_used()
        && control.setup.viewer.is_none()
        && case.expectation.allows(Outcome::Pass);
    case.warm.as_deref().filter(|_| may)
}

/// Returns the output of a test if it passes in a warm engine.
pub(super) fn pass(
    (worker, scratch_dir): (&mut Worker, &mut ScratchDir),
    control: &Control,
    (lease, case, warm): (LeaseId, &TestCase, &WarmRun),
    switch: &StopSwitch,
) -> Option<(Output, Judgement)> {
    let setup = &control.setup;
    let root = setup.launcher.root();
    let file = scratch_dir.put(&warm.recipe, root).ok()?;
    let argv = case.argv_with(&warm.args, root, &setup.builtin, Some(&file));
    let marker = setup.run.value(lease);
    let launch = Launch::plain(&argv, &case.env, &case.unset_env, &marker);
    let limits = Limits {
        timeout: case.timeout.min(MAX_TIME),
        grace: None,
        abort: false,
        cap: MAX_OUTPUT,
    };
    let run = |engine: &mut _| worker.run_warm(engine, &file, limits, switch);
    let mut output = control.engines.with(
        (scratch_dir.slot(), &setup.launcher, launch),
        warm.tests.get(),
        run,
    )?;
    if let Some(client) = &setup.client {
        client.rewrite(&mut output);
    }
    let judgement = Judging::new(&case.judge, None).judge(&output)?;
    (judgement.outcome == Outcome::Pass).then_some((output, judgement))
}
