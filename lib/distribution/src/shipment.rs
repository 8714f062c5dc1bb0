//! Selects the files and libraries for the suites that run on peers.
//!
//! A packaged engine may be a small program that loads a system library, which isn't sent. To
//! detect a different library on a peer, the `--version` output of a native `--shell` is compared
//! between the machines, as for a wrapper script. This requires that, locally, `--version` exits
//! with code 0 and prints the same text on two calls, without the engine's own path.
//!
//! A command's program is also compared by `--version` if its `PATH` directory is outside both the
//! project and the system, because a version manager's shim may start another version on a peer.
//! `jsc` has no `--version`, so only the file name of its library is compared.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::packet::{COMMON_LIBRARIES, EngineSpec, NativeEngine};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_store::engine::LibraryResolver;
use flotilla_store::exclusion::ExclusionPattern;
use flotilla_store::inputs::{InputSelection, MappedPath, ProgramNeedsRule};
use flotilla_suites::PeerInputs;

use crate::contents::{SendScope, ShipmentContents};
use crate::decision::{DistributionError, DistributionPlan};
use crate::listing::ProjectFileLister;
use crate::notice::UserNotice;
use crate::omitted_paths::OmittedPaths;
use crate::outside_files::{outside_files, outside_notice};
use crate::path_programs::PathPrograms;
use crate::personal::PersonalRule;
use crate::platforms::PlatformContents;
use crate::private_libraries::PrivateLibraries;
use crate::project::{CheckoutQueries, ProjectSettings};
use crate::project_path::project_path;
use crate::relative_paths::follow_links;

/// What peers get of a run, and what they don't.
pub struct RunShipments {
    /// For each architecture among the builds, the inputs of the builds that run on it.
    pub shipments: Vec<Shipment>,
    /// The paths that are not sent.
    pub omitted: OmittedPaths,
    /// The relative paths of the sent files that git ignores. A wholly ignored directory stands for
    /// its files.
    pub sent_although_ignored: BTreeSet<PathBuf>,
    /// The untracked files and directories that would be sent if they weren't hidden or private.
    pub withheld: BTreeSet<PathBuf>,
    /// Whether a query of git has failed, so that the selection relies on the ignore files.
    pub has_git_failed: bool,
    /// What the user should know if the files are sent.
    pub notices: BTreeSet<UserNotice>,
}

/// What the peers of one architecture get.
pub struct Shipment {
    /// What the programs require of a peer, except for their fingerprints.
    pub engine: EngineSpec,
    /// The builds that these peers cannot run.
    pub lacks: Vec<u32>,
    /// The merged needs of the suites.
    pub inputs: PeerInputs,
    /// The files to scan.
    pub selection: InputSelection,
}

impl DistributionPlan {
    /// Selects the files of the suites that run on peers, as they are now. This may walk the whole
    /// project.
    ///
    /// # Errors
    /// [`DistributionError`].
    pub fn shipments(
        &self,
        checkout: &dyn CheckoutQueries,
    ) -> Result<RunShipments, DistributionError> {
        let project = &self.project;
        let resolver = LibraryResolver::new(&project.library_path, project.included.clone());
        let lister = ProjectFileLister {
            project,
            checkout,
            exclusions: &self.exclusions,
        };
        let mut all = RunShipments {
            shipments: Vec::new(),
            omitted: OmittedPaths {
                root: project.root.clone(),
                rule: PersonalRule::new(project, &PeerInputs::default()),
                rel_paths: BTreeSet::new(),
                sent: Vec::new(),
                excluded: Vec::from_iter(
                    project
                        .excluded
                        .iter()
                        .map(|exclusion| exclusion.pattern.clone()),
                ),
            },
            sent_although_ignored: BTreeSet::new(),
            withheld: BTreeSet::new(),
            has_git_failed: false,
            notices: BTreeSet::from_iter(
                project
                    .has_unreadable_exclusions
                    .then_some(UserNotice::UnreadableExclusions),
            ),
        };
        for PlatformContents {
            arch,
            lacks,
            mut contents,
        } in self.platforms.clone()
        {
            let report = lister.list(&mut contents);
            all.omitted.rel_paths.extend(report.omitted);
            all.sent_although_ignored
                .extend(report.sent_although_ignored);
            all.withheld.extend(report.withheld);
            all.has_git_failed |= report.has_git_failed;
            all.notices.extend(report.notices);
            let (engine, libraries) = engine(lister, &resolver, &mut contents, arch)?;
            let inputs = contents.inputs.clone();
            let excluded = self.exclusions.clone();
            let selection = selection(project, contents, libraries, excluded, &mut all.notices)?;
            all.omitted.sent.extend(selection.admitted.clone());
            all.shipments.push(Shipment {
                engine,
                lacks,
                inputs,
                selection,
            });
        }
        Ok(all)
    }
}

/// The libraries that peers get.
#[derive(Default)]
struct SentLibraries {
    /// Those in the directory that all programs search.
    common: Vec<MappedPath>,
    /// The rule that finds the libraries of the other programs. It needs a walk of the project, so
    /// the scan applies it.
    private: Option<Arc<dyn ProgramNeedsRule>>,
}

/// Returns what the engines require of a peer with this architecture, and the libraries to send
/// with them. Adds what the programs in `PATH` need to `contents`.
fn engine(
    lister: ProjectFileLister<'_>,
    resolver: &LibraryResolver,
    contents: &mut ShipmentContents,
    arch: &'static str,
) -> Result<(EngineSpec, SentLibraries), DistributionError> {
    let ProjectFileLister {
        project,
        exclusions,
        ..
    } = lister;
    if !contents.inputs.native {
        return Ok((EngineSpec::Builtin, SentLibraries::default()));
    }
    let mut required = resolver.requirements(&contents.inputs.program_paths())?;
    let mut path = project_path(project);
    let mut others = PathPrograms {
        project,
        arch,
        resolver,
        exclusions,
        contents,
        required: &mut required,
    };
    for (program, portability) in &mut path.programs {
        *portability = others.add(program.as_ref());
    }
    let inputs = &contents.inputs;
    let mut libraries = SentLibraries::default();
    if contents.extent == SendScope::Whole {
        libraries.private = Some(Arc::new(PrivateLibraries {
            root: project.root.clone(),
            exclusions: exclusions.to_vec(),
            resolver: resolver.clone(),
            common: required.libraries.clone(),
            arch,
            of_suites: inputs
                .programs
                .keys()
                .flat_map(|path| path.real_path())
                .collect(),
        }));
    }
    for (name, source) in required.libraries {
        let rel_path = Path::new(COMMON_LIBRARIES).join(name);
        libraries.common.push(MappedPath {
            source,
            place: rel_path,
        });
    }
    let native = NativeEngine {
        arch: arch.into(),
        versions: required.versions,
        loaders: required.loaders,
        system_libraries: required.system_libraries,
        level: required.level,
        probes: inputs.probes(&project.root),
        libraries: if libraries.common.is_empty() {
            Vec::new()
        } else {
            vec![COMMON_LIBRARIES.into()]
        },
        elsewhere: inputs.external_dirs(),
        path,
        ..NativeEngine::here()
    };
    Ok((EngineSpec::Native(native), libraries))
}

/// Selects the files to send to peers, and notes those that are outside the tree.
fn selection(
    project: &ProjectSettings,
    contents: ShipmentContents,
    libraries: SentLibraries,
    excluded: Vec<ExclusionPattern>,
    notices: &mut BTreeSet<UserNotice>,
) -> Result<InputSelection, DistributionError> {
    let root = &project.root;
    let sources: Vec<PathBuf> = libraries
        .common
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let allowed = outside_files(project, &contents, &sources)?;
    notices.extend(outside_notice(&allowed, project));
    let ShipmentContents {
        inputs,
        extent,
        named,
        linked,
        listed,
        mut files,
        ..
    } = contents;
    let optional = &listed - &named;
    let mut chosen = Vec::from_iter(&named | &listed);
    // An engine looks for its files beside its real path, so links to it must remain links.
    let mut programs = inputs.programs.values();
    let keeps_links =
        extent == SendScope::Whole || programs.any(|program| !program.companions.is_empty());
    let mut placed = libraries.common;
    for (path, program) in &inputs.programs {
        let mut rel_path_of = |file: &Path| match inputs.place_of(file, root) {
            rel_path if keeps_links && !program.is_external => {
                follow_links(root, &rel_path, &mut chosen)
            }
            rel_path => rel_path,
        };
        for source in program.files.iter().cloned() {
            let rel_path = rel_path_of(&source);
            placed.push(MappedPath {
                source,
                place: rel_path,
            });
        }
        for source in program.companions.iter().cloned() {
            let rel_path = rel_path_of(path).with_file_name(source.file_name().unwrap_or_default());
            placed.push(MappedPath {
                source,
                place: rel_path,
            });
        }
    }
    // Programs in one directory share their libraries, which may be large, so remove the
    // duplicates.
    placed.sort();
    placed.dedup();
    // Admit the ancestors of each chosen path, since the scan may pass through a directory that is
    // otherwise omitted.
    for rel_path in &chosen {
        files.extend(rel_path.ancestors().skip(1).map(PathBuf::from));
    }
    Ok(InputSelection {
        admitted: Some(Arc::new(files)),
        root: ReadRoot::restricted(root, allowed).map_err(DistributionError::Tree)?,
        chosen,
        optional,
        linked: linked.into_iter().collect(),
        withheld: [&project.withheld, project.key_dir.as_slice()].concat(),
        excluded,
        placed,
        program_rule: libraries.private,
    })
}
