//! Describes a planned run, for its reporters and its record.

use std::path::Path;

use flotilla_plan::plan::TestPlan;
use flotilla_plan::request::RunRequest;
use flotilla_plan::tree::omitted;
use flotilla_plan::{helper_commands, history};
use flotilla_report::RerunCommand;
use flotilla_report::record::{RunInfo, ShardForm, text_of};
use flotilla_suites::{ScoringMethod, TreeLayout, has_suite, is_test262};

use crate::outputs::{proposed_features, run_info};

/// Describes a run with this many local `slots`. `program` is the current executable.
pub(super) fn planned_run_info(
    request: &RunRequest,
    plan: &TestPlan,
    program: &Path,
    slots: usize,
) -> RunInfo {
    let target = &request.test_target;
    let build_matrix = &plan.build_matrix;
    let names = history::configuration_names(&build_matrix.descriptions(), request);
    // People read this command, so use the short form unless `shell` is also the name of a suite.
    let shell = if has_suite(&omitted::test_root(target), "shell") {
        helper_commands::SHELL
    } else {
        "shell"
    };
    let has_own_suites = target.layout == TreeLayout::Plain && !is_test262(&target.root);
    let directory_name = target.root.file_name().unwrap_or_default();
    let compiled_dir = request.outputs.live.keep_compiled.as_ref();
    let lists = build_matrix.plain_lists();
    let scoring = build_matrix.scoring();
    let selects_part = plan.selects_part(request);
    RunInfo {
        root: text_of(plan.root.as_os_str()),
        configuration: names.shared,
        suite_configurations: names.by_suite,
        submodules: plan.for_run.submodules.clone(),
        jobs: slots,
        selection: request
            .selection
            .describe(&plan.selectors, &request.invocation),
        project: has_own_suites.then(|| directory_name.display().to_string()),
        shard: shard(request, plan),
        builtin_argv: vec![text_of(program), shell.into()],
        again_argv: request
            .reproduce_args(program)
            .iter()
            .map(text_of)
            .collect(),
        again_env: request.result_affecting_variables(),
        test_command: request.test_command(&[]),
        update_commands: request.update_commands(&lists),
        lists,
        all_variants: build_matrix.all_variants(),
        rerun: rerun_command(request, plan),
        compiled_dir: compiled_dir
            .map(|dir| text_of(std::path::absolute(dir).unwrap_or_else(|_| dir.clone()))),
        proposed_features: (scoring == Some(ScoringMethod::ByFeature))
            .then(|| proposed_features(&plan.root, target)),
        by_module: scoring == Some(ScoringMethod::ByModule),
        by_subtest: scoring == Some(ScoringMethod::BySubtest),
        versions: plan.versions(request),
        selects_part,
        // `is_sparse` only serves to mark the score as partial, which `selects_part` does already.
        // Skipping it saves a run of few tests a call to git.
        is_sparse: !selects_part && plan.is_sparse(request),
        ..run_info(request, &plan.selectors)
    }
}

/// Returns the run's shard, if there are several.
fn shard(request: &RunRequest, plan: &TestPlan) -> Option<ShardForm> {
    let (index, count) = request.selection.shard?.id_and_count();
    (count > 1).then(|| ShardForm {
        number: index + 1,
        count,
        // In a rerun, each shard runs its own failures, so there is no common list to compare.
        divided: plan
            .rerun
            .is_none()
            .then(|| plan.build_matrix.divided_tests_digest()),
    })
}

/// Returns the command that reruns the failed tests. It requires the history, which records which
/// tests failed.
fn rerun_command(request: &RunRequest, plan: &TestPlan) -> Option<RerunCommand> {
    if plan.for_run.history.is_none() || !request.outputs.history {
        return None;
    }
    let mut rerun = request.rerun_command();
    if !plan.build_matrix.limits_failures() && request.policy.max_fail.is_none() {
        rerun.limit = None;
    }
    Some(rerun)
}
