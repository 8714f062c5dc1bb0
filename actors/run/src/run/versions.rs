//! Determines the engine and suite versions to report with a run's conformance scores.

use std::path::Path;

use flotilla_report::record::Versions;
use flotilla_suites::{Scoring, is_test262};

use crate::engine_version::{query_version, version_args};
use crate::plan::Plan;
use crate::request::Request;
use crate::tree::repository::head_commit;

/// Returns the versions to report with a run's scores, as far as they are known.
pub(super) fn versions(request: &Request, plan: &Plan) -> Versions {
    let Some(scoring) = plan.products.scoring() else {
        return Versions::default();
    };
    let root = &request.subject.root;
    let suites = &request.subject.suites;
    let checkout = match scoring {
        Scoring::BySubtest => suites.wpt.as_deref(),
        Scoring::ByFeature if !is_test262(root) => suites.test262.as_deref(),
        Scoring::ByFeature | Scoring::ByModule => Some(Path::new("")),
    };
    let mut versions = Versions::default();
    // If the suite is only a copy inside another repository, that repository's commit is not the
    // suite's.
    if let Some(checkout) = checkout.map(|dir| root.join(dir))
        && flotilla_os::is_repository(&checkout)
    {
        versions.suite = head_commit(&checkout);
    }
    // Shards are scored once they are merged, so each must record the engine's version.
    if !request.outputs.reports.conformance.is_empty() || request.selection.shard.is_some() {
        versions.engine = engine_version(request, plan);
    }
    versions
}

fn engine_version(request: &Request, plan: &Plan) -> Option<String> {
    let args = version_args(request);
    if args.is_empty() {
        return None;
    }
    let program = plan.products.programs().into_iter().next()?;
    let path = program.clone().into_path()?.resolve(&plan.root);
    let runner = plan.options.listings.runner.as_deref()?;
    match query_version(runner, path.as_ref(), &args) {
        Ok(answer) if answer.exit.success() => answer.text.lines().next().map(String::from),
        other => {
            log::debug!("the engine has no version: {other:?}");
            None
        }
    }
}
