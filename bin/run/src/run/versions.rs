//! The versions of the engine and of the suite that belong to a run's scores.

use std::path::Path;

use flotilla_report::record::Versions;
use flotilla_suites::{Scoring, is_test262};

use crate::engine_version::{ask, version_args};
use crate::plan::Plan;
use crate::request::Request;
use crate::tree::repository::checked_out;

/// Returns the versions that belong to the scores of a run, as far as they are known.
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
    // The commit of a repository that merely contains a copy of the suite is not that of the suite.
    if let Some(checkout) = checkout.map(|dir| root.join(dir))
        && checkout.join(".git").exists()
    {
        versions.suite = checked_out(&checkout);
    }
    // Shards are scored once they are merged.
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
    match ask(runner, path.as_ref(), &args) {
        Ok(answer) if answer.exit.success() => answer.text.lines().next().map(String::from),
        other => {
            log::debug!("the engine has no version: {other:?}");
            None
        }
    }
}
