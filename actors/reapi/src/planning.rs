//! Converts a test case into the plan and generated files for its action.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::ProbeCommand;
use flotilla_messages::TestCase;
use flotilla_messages::packet::{EngineSpec, EngineVersionCheck, NativeEngine, WorkPacket};
use flotilla_messages::recipe::harness_path;
use flotilla_os::ReadRoot;
use flotilla_pool::environment::guest_environment;
use flotilla_pool::pool::{COMPILED_NAME, ClientPathMap, read_tree_file};
use flotilla_sandbox::stubs::ProgramStubs;

use crate::action::{ActionSpec, RUNNER};
use crate::wrapper::{
    ActionPlan, ActionStep, GENERATED, ROOT, STUBS, TMP, TREE_PATH, WrapperReport,
};

/// The timeout for a probe.
const PROBE_TIMEOUT: Duration = Duration::from_mins(1);

/// A part of a test's file cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot assemble the test: cannot read {}: {source}", path.display())]
pub struct AssembleError {
    path: PathBuf,
    source: io::Error,
}

/// The context shared by all of a job's actions.
pub struct ActionPlanner {
    pub packet: WorkPacket,
    /// The root of the tree on this machine.
    pub root: ReadRoot,
    /// The root of the tree as it appears in plans.
    tree: PathBuf,
    /// The command of the built-in shell on the worker.
    builtin: Vec<OsString>,
    env: BTreeMap<String, String>,
    /// Whether tests receive the environment variables that identify their attempt. These become
    /// part of the action's cache key, so they are only set when the cache is off.
    pub identifies_attempts: bool,
}

fn text(word: impl Into<OsString>) -> String {
    word.into().to_string_lossy().into_owned()
}

/// Returns the client's programs, if actions need stubs for some of them.
fn needing_stubs(engine: &EngineSpec) -> Option<NativeEngine> {
    let EngineSpec::Native(native) = engine else {
        return None;
    };
    let mut native = native.clone();
    // An action's inputs may be read-only, so a stub cannot replace one of them.
    native.helpers.clear();
    ProgramStubs::are_needed(&native).then_some(native)
}

impl ActionPlanner {
    /// `builtin` is the command of the built-in shell on this machine.
    pub fn new(packet: WorkPacket, root: ReadRoot, builtin: &[OsString]) -> Self {
        let tree = PathBuf::from(TREE_PATH);
        let (env, _) = guest_environment(&tree, Path::new(TMP), &packet.engine, &packet.env, &[]);
        let mut env: BTreeMap<_, _> = env
            .into_iter()
            .map(|(name, value)| (text(name), text(value)))
            .collect();
        if needing_stubs(&packet.engine).is_some()
            && let Some(path) = env.get_mut("PATH")
        {
            *path = format!("{TMP}/{STUBS}:{path}");
        }
        let builtin = [Path::new(ROOT).join(RUNNER).into()]
            .into_iter()
            .chain(builtin.iter().skip(1).cloned())
            .collect();
        Self {
            packet,
            identifies_attempts: false,
            root,
            tree,
            builtin,
            env,
        }
    }

    /// Returns the commands that check whether the engines can run on the workers at all.
    pub fn probes(&self) -> Vec<ProbeCommand> {
        match &self.packet.engine {
            EngineSpec::Native(native) => native.probes.clone(),
            EngineSpec::Builtin => {
                let runner = text(Path::new(ROOT).join(RUNNER));
                vec![ProbeCommand::new([runner, "--version".into()])]
            }
        }
    }

    /// Returns the fingerprints that script-based engines must match.
    pub fn fingerprints(&self) -> &[EngineVersionCheck] {
        match &self.packet.engine {
            EngineSpec::Native(native) => &native.fingerprints,
            EngineSpec::Builtin => &[],
        }
    }

    /// Returns the action for a probe command.
    pub fn probe_spec(&self, probe: &ProbeCommand) -> ActionSpec {
        let step = ActionStep {
            argv: probe.argv_at(&self.tree).into_iter().map(text).collect(),
            env: self.env(&probe.env_at(&self.tree), &probe.env.unset),
            timeout: PROBE_TIMEOUT,
            ..ActionStep::default()
        };
        let plan = ActionPlan {
            directory: self.tree.clone(),
            native: needing_stubs(&self.packet.engine),
            links: Vec::new(),
            steps: vec![step],
        };
        ActionSpec {
            plan,
            generated_files: BTreeMap::new(),
        }
    }

    /// Returns the action for a test. Its setup command runs as the first step, because actions
    /// cannot see each other's effects.
    pub fn test_spec(&self, case: &TestCase) -> Result<ActionSpec, AssembleError> {
        let mut generated_files = BTreeMap::new();
        let mut links = Vec::new();
        if let Some(recipe) = &case.recipe {
            // The generated file refers to its parts by their paths in the action, but they are
            // read from this machine.
            let here = |path: &Path| match path.strip_prefix(&self.tree) {
                Ok(inside) => self.root.join(inside),
                Err(_) => path.into(),
            };
            let assembled = recipe
                .assemble(&self.tree, |path| read_tree_file(&self.root, &here(path)))
                .map_err(|error| AssembleError {
                    path: here(&error.path),
                    source: error.source,
                })?;
            generated_files.insert(COMPILED_NAME.into(), assembled.file);
            if let Some(harness) = assembled.harness {
                generated_files.insert(text(harness_path(Path::new(COMPILED_NAME))), harness);
            }
            links.extend(recipe.beside.iter().map(|path| self.tree.join(path)));
        }
        let mut steps = Vec::new();
        if let Some(setup) = &case.setup {
            let argv = setup.argv(&self.tree, &self.builtin);
            steps.push(ActionStep {
                argv: argv.into_iter().map(text).collect(),
                env: self.env(&setup.env_at(&self.tree), &setup.unset_env),
                timeout: setup.timeout,
                ..ActionStep::default()
            });
        }
        steps.push(self.step(case));
        let plan = ActionPlan {
            directory: self.tree.clone(),
            native: needing_stubs(&self.packet.engine),
            links,
            steps,
        };
        Ok(ActionSpec {
            plan,
            generated_files,
        })
    }

    fn step(&self, case: &TestCase) -> ActionStep {
        let mut env = self.env(&case.env_at(&self.tree), &case.unset_env);
        if self.identifies_attempts {
            env.extend(case.identifying_env(0));
        }
        let compiled = case.recipe.as_ref().map(|_| compiled(TMP));
        ActionStep {
            argv: case
                .argv(&self.tree, &self.builtin, compiled.as_deref())
                .into_iter()
                .map(text)
                .collect(),
            env,
            timeout: case.timeout,
            memory_limit: case.memory_limit,
            grace: case.term_grace,
            process: case.process.as_deref().cloned().unwrap_or_default(),
        }
    }

    fn env(
        &self,
        overrides: &BTreeMap<String, String>,
        unset: &[String],
    ) -> BTreeMap<String, String> {
        let mut env = self.env.clone();
        env.retain(|name, _| !unset.contains(name));
        env.extend(overrides.clone());
        env
    }

    /// Returns the mapping from an action's paths to this machine's, as a peer would apply it.
    pub fn paths(&self, report: &WrapperReport) -> ClientPathMap {
        let elsewhere = match &self.packet.engine {
            EngineSpec::Native(native) => &native.elsewhere[..],
            EngineSpec::Builtin => &[],
        };
        ClientPathMap::new(
            &report.tree,
            &report.tmp,
            &self.packet.client_root,
            elsewhere,
        )
    }
}

/// Returns the path of a test's generated file, under the temporary directory `tmp`.
pub fn compiled(tmp: &str) -> PathBuf {
    Path::new(tmp).join(GENERATED).join(COMPILED_NAME)
}
