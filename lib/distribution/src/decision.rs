//! Decides which suites run on peers. Local tests wait for this, so it avoids listing the project.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_os::PathExt;
use flotilla_store::engine::{LibraryResolver, RequirementsError, arch_of, runs_on};
use flotilla_store::exclusion::{ExclusionError, ExclusionPattern, is_excluded};

use crate::contents::ShipmentContents;
use crate::environment::PeerEnvironment;
use crate::listing::ProjectFileLister;
use crate::local_suites::{LocalSuite, LocalSuiteReason, check_sendable, needs_request};
use crate::notice::UserNotice;
use crate::outside_files::OutsideFileError;
use crate::platforms::{PlatformContents, merge_by_platform};
use crate::project::{CandidateSuite, CheckoutQueries, ExcludedPattern, ProjectSettings};

/// Which suites of a run may run on other machines. [`shipments`](Self::shipments) selects their
/// files.
#[derive(Default)]
pub struct DistributionPlan {
    /// The suites that stay here.
    pub local_suites: Vec<LocalSuite>,
    /// Whether any suite is distributed only because the user explicitly requested other machines.
    pub needs_request: bool,
    /// The entries of `inputs` that have no effect.
    pub unused_inputs: BTreeSet<UserNotice>,
    /// The environment variables that the distributed suites set.
    pub suite_env: Vec<(String, String)>,
    /// The names of the distributed suites, each with the locales that it cannot do without.
    pub suite_locales: BTreeMap<String, BTreeSet<String>>,
    pub(crate) project: ProjectSettings,
    pub(crate) exclusions: Vec<ExclusionPattern>,
    pub(crate) platforms: Vec<PlatformContents>,
}

/// Why nothing can be sent.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum DistributionError {
    #[error("cannot {0}")]
    Requirements(#[from] RequirementsError),
    #[error(transparent)]
    Exclusion(#[from] ExclusionError),
    #[error(transparent)]
    OutsideFile(#[from] OutsideFileError),
    #[error("cannot open the checkout: {0}")]
    Tree(#[source] std::io::Error),
}

/// A suite that may run on peers.
struct SentSuite {
    id: SuiteId,
    name: String,
    contents: ShipmentContents,
}

impl DistributionPlan {
    /// Decides which suites run on peers.
    ///
    /// # Errors
    /// [`DistributionError`].
    pub fn new(
        settings: ProjectSettings,
        suites: Vec<CandidateSuite>,
        variables: &PeerEnvironment,
        checkout: &dyn CheckoutQueries,
    ) -> Result<Self, DistributionError> {
        let project = &settings;
        let mut distribution = Self::default();
        let exclusions = distribution.exclusions(project)?;
        let mut sent = Vec::new();
        for CandidateSuite { id, name, inputs } in suites {
            match inputs {
                Ok(mut inputs) => {
                    variables.add_suppressions(&mut inputs, &project.root);
                    let mut contents = ShipmentContents::of_suite(project, inputs, &exclusions);
                    contents.suites.push((id.0, name.clone()));
                    sent.push(SentSuite { id, name, contents });
                }
                Err(reason) => distribution.local_suites.push(LocalSuite {
                    id,
                    name,
                    reason: reason.into(),
                }),
            }
        }
        let resolver = LibraryResolver::new(&project.library_path, project.included.clone());
        distribution.keep_here(&mut sent, |suite| {
            let checked = check_sendable(project, &suite.contents, &resolver, &exclusions);
            checked.err().or_else(|| {
                let test = excluded_test(suite, &exclusions, checkout)?;
                Some(LocalSuiteReason::Excluded(
                    test.trim_prefix(&project.root).into(),
                ))
            })
        });
        distribution.keep_conflicting_suites_here(&mut sent, &resolver)?;
        let lister = ProjectFileLister {
            project,
            checkout,
            exclusions: &exclusions,
        };
        distribution.keep_incomplete_suites_here(lister, &mut sent);
        distribution.platforms = platforms_of(&sent);
        for SentSuite { name, contents, .. } in sent {
            distribution.needs_request |= needs_request(project, &contents);
            let inputs = contents.inputs;
            distribution.suite_env.extend(inputs.env);
            distribution.suite_locales.insert(name, inputs.locales);
        }
        for path in &project.included {
            // An input outside the tree is not sent directly. Listing it only allows the tree to
            // refer to it, so the scan would not notice that it is missing.
            if path.path_in(&project.root).is_none() && !path.exists() {
                let notice = UserNotice::MissingInput(path.clone());
                distribution.unused_inputs.insert(notice);
            }
        }
        Ok(Self {
            project: settings,
            exclusions,
            ..distribution
        })
    }

    /// Returns the number of architectures that get their own set of files, or zero if no suite is
    /// distributed.
    pub fn platform_count(&self) -> usize {
        self.platforms.len()
    }

    /// Removes the suites for which there is a reason to stay here.
    fn keep_here(
        &mut self,
        suites: &mut Vec<SentSuite>,
        reason_for: impl Fn(&SentSuite) -> Option<LocalSuiteReason>,
    ) {
        for suite in std::mem::take(suites) {
            match reason_for(&suite) {
                Some(reason) => self.local_suites.push(LocalSuite {
                    id: suite.id,
                    name: suite.name,
                    reason,
                }),
                None => suites.push(suite),
            }
        }
    }

    /// Moves the suites that refer to a withheld path from `suites` to `local_suites`. We can't
    /// simply send that path: it may be a secret, or a script that loads other unsent files.
    ///
    /// Listing the project is slow, so it is skipped unless a suite refers to a hidden or private
    /// path.
    fn keep_incomplete_suites_here(
        &mut self,
        lister: ProjectFileLister<'_>,
        suites: &mut Vec<SentSuite>,
    ) {
        let is_in_doubt = |suite: &SentSuite| !suite.contents.doubtful.is_empty();
        while suites.iter().any(is_in_doubt) {
            let count = suites.len();
            for mut platform in platforms_of(suites) {
                lister.list(&mut platform.contents);
                self.keep_here(suites, |suite| {
                    let (path, (part, kind)) =
                        suite.contents.doubtful.iter().find(|(path, _)| {
                            !platform.contents.files.contains(*path)
                                && !is_excluded(&lister.project.root.join(path), lister.exclusions)
                        })?;
                    let reason = LocalSuiteReason::PersonalFile {
                        path: path.clone(),
                        part: part.clone(),
                        kind: *kind,
                    };
                    (!platform.lacks.contains(&suite.id.0)).then_some(reason)
                });
            }
            // Dropping a suite drops its inputs, which another suite may have relied on, so check
            // again.
            if suites.len() == count {
                break;
            }
        }
    }

    /// Removes the suites whose programs would load another program's library. Peers have a single
    /// directory for the libraries of all programs.
    fn keep_conflicting_suites_here(
        &mut self,
        suites: &mut Vec<SentSuite>,
        resolver: &LibraryResolver,
    ) -> Result<(), DistributionError> {
        let mut programs = Vec::new();
        for program in BTreeSet::from_iter(
            suites
                .iter()
                .flat_map(|suite| suite.contents.inputs.program_paths()),
        ) {
            if let Some(arch) = arch_of(&program) {
                let required = resolver.requirements(std::slice::from_ref(&program))?;
                programs.push((program, arch, required));
            }
        }
        let mut conflicts = BTreeMap::new();
        for (program, arch, required) in &programs {
            for (_, other_arch, other_required) in &programs {
                let share_peers = runs_on(arch, other_arch) || runs_on(other_arch, arch);
                if share_peers
                    && let Some(library) = required.wrong_library(&other_required.libraries)
                {
                    conflicts.insert(program, library);
                }
            }
        }
        self.keep_here(suites, |suite| {
            let mut programs = suite.contents.inputs.programs.keys();
            let &library = programs.find_map(|program| conflicts.get(program))?;
            Some(LocalSuiteReason::LibraryConflict(library.into()))
        });
        Ok(())
    }

    /// Compiles the user's exclusions, and adds those from the command line that match no file to
    /// `unused_inputs`.
    fn exclusions(
        &mut self,
        project: &ProjectSettings,
    ) -> Result<Vec<ExclusionPattern>, ExclusionError> {
        let root = &project.root;
        let mut exclusions = Vec::new();
        for ExcludedPattern { pattern, typed_in } in &project.excluded {
            let mut exclusion = ExclusionPattern::new(pattern, root, root)?;
            // The whole project is sent from any directory, so changing it must not withhold less.
            if let Some(here) = typed_in
                && here.starts_with(root)
                && here != root
            {
                exclusion.extend(ExclusionPattern::new(pattern, here, root)?);
            }
            // A configured exclusion may be for a file that only some checkouts have.
            if typed_in.is_some() && !exclusion.matches_any_file() {
                self.unused_inputs
                    .insert(UserNotice::UnusedExclusion(pattern.clone(), root.clone()));
            }
            exclusions.push(exclusion);
        }
        Ok(exclusions)
    }
}

/// Returns the absolute path of a suite's first test that an exclusion matches.
fn excluded_test(
    suite: &SentSuite,
    exclusions: &[ExclusionPattern],
    checkout: &dyn CheckoutQueries,
) -> Option<PathBuf> {
    exclusions.iter().find_map(|exclusion| {
        let is_excluded = |test: &Path| exclusion.matches(test, false);
        let tests = checkout.test_files(suite.id.0, &suite.name, &is_excluded);
        tests.into_iter().next()
    })
}

fn platforms_of(suites: &[SentSuite]) -> Vec<PlatformContents> {
    merge_by_platform(suites.iter().map(|suite| (suite.id.0, &suite.contents)))
}
