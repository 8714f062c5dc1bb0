//! From a test case to what its action needs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_execution::environment::guest_environment;
use flotilla_execution::pool::{COMPILED_NAME, ClientPaths, read_tree_file};
use flotilla_messages::packet::{Engine, WorkPacket};
use flotilla_messages::recipe::harness_path;
use flotilla_messages::{Program, Streams, Supplied, TestCase};
use flotilla_os::ReadRoot;
use flotilla_wrapper::{MADE, Plan, ROOT, Report, Step, StepStreams, TEST_DIR, TMP};

use crate::action::{ActionSpec, SHELL, TREE};

/// What all actions of a job share.
pub struct Planner {
    pub packet: WorkPacket,
    /// The root of the tree on this machine.
    pub root: ReadRoot,
    /// The root of the tree, as plans name it.
    tree: PathBuf,
    /// The command of the built-in shell there.
    builtin: Vec<OsString>,
    env: BTreeMap<String, String>,
}

fn text(word: impl Into<OsString>) -> String {
    word.into().to_string_lossy().into_owned()
}

impl Planner {
    /// `builtin` is the command of the built-in shell on this machine.
    pub fn new(packet: WorkPacket, root: ReadRoot, builtin: &[OsString]) -> Self {
        let tree = Path::new(ROOT).join(TREE);
        let libraries = match &packet.engine {
            Engine::Native(native) if !native.libraries.is_empty() => {
                std::env::join_paths(native.libraries.iter().map(|dir| tree.join(dir))).ok()
            }
            _ => None,
        };
        let (env, _) = guest_environment(Path::new(TMP), libraries, &packet.env, &[]);
        let env = env
            .into_iter()
            .map(|(name, value)| (text(name), text(value)))
            .collect();
        let builtin = [Path::new(ROOT).join(SHELL).into()]
            .into_iter()
            .chain(builtin.iter().skip(1).cloned())
            .collect();
        Self {
            packet,
            root,
            tree,
            builtin,
            env,
        }
    }

    /// Returns the commands that show whether the engines run there at all, each with whether it is the built-in shell.
    pub fn probes(&self) -> Vec<(Vec<String>, bool)> {
        let Engine::Native(native) = &self.packet.engine else {
            return vec![(
                vec![text(Path::new(ROOT).join(SHELL)), "--version".into()],
                true,
            )];
        };
        let resolved = |(program, args): (&String, &[String])| {
            ([&[text(self.tree.join(program))], args].concat(), false)
        };
        native
            .probes
            .iter()
            .filter_map(|words| words.split_first())
            .map(resolved)
            .collect()
    }

    pub fn command(&self, step: Step, needs_shell: bool) -> ActionSpec {
        let step = Step {
            env: self.env(&BTreeMap::new(), &[]),
            ..step
        };
        let plan = Plan {
            directory: text(&self.tree),
            links: Vec::new(),
            steps: vec![step],
        };
        ActionSpec {
            plan,
            made: BTreeMap::new(),
            needs_shell,
        }
    }

    /// Returns the action of a test. Its setup command is the first step: no action sees what another one has done.
    ///
    /// # Errors
    /// A part of its file cannot be read.
    pub fn test(&self, case: &TestCase) -> Result<ActionSpec, String> {
        let mut made = BTreeMap::new();
        let mut links = Vec::new();
        if let Some(recipe) = &case.recipe {
            let here = |path: &Path| {
                path.strip_prefix(&self.tree)
                    .map_or_else(|_| path.into(), |it| self.root.join(it))
            };
            let assembled =
                recipe.assemble(&self.tree, |path| read_tree_file(&self.root, &here(path)));
            let assembled = assembled.map_err(|error| {
                format!(
                    "cannot assemble the test: cannot read {}: {}",
                    here(&error.path).display(),
                    error.source
                )
            })?;
            made.insert(COMPILED_NAME.into(), assembled.file);
            made.extend(
                assembled
                    .harness
                    .map(|bytes| (text(harness_path(Path::new(COMPILED_NAME))), bytes)),
            );
            links.extend(recipe.beside.iter().map(|path| text(self.tree.join(path))));
        }
        let setup = case.setup.as_deref().map(|setup| Step {
            argv: setup
                .argv(&self.tree, &self.builtin)
                .into_iter()
                .map(text)
                .collect(),
            env: self.env(&setup.env, &setup.unset_env),
            timeout: setup.timeout,
            ..Step::default()
        });
        let needs_shell = case.program == Program::Builtin
            || case
                .setup
                .as_ref()
                .is_some_and(|it| it.program == Program::Builtin);
        let steps = setup.into_iter().chain([self.step(case)]).collect();
        Ok(ActionSpec {
            plan: Plan {
                directory: text(&self.tree),
                links,
                steps,
            },
            made,
            needs_shell,
        })
    }

    fn step(&self, case: &TestCase) -> Step {
        let process = case.process.as_deref().cloned().unwrap_or_default();
        // Each action has a directory to itself, and a number that varies would defeat the action cache.
        let supplied = process.supplied.into_iter().map(|(name, what)| match what {
            Supplied::LeaseNumber | Supplied::SlotNumber => (name, "0".into()),
            Supplied::Directory => (name, format!("{TMP}/{TEST_DIR}")),
        });
        let compiled = case.recipe.as_ref().map(|_| compiled(TMP));
        Step {
            argv: case
                .argv(&self.tree, &self.builtin, compiled.as_deref())
                .into_iter()
                .map(text)
                .collect(),
            env: self.env(
                &case.env.clone().into_iter().chain(supplied).collect(),
                &case.unset_env,
            ),
            timeout: case.timeout,
            grace: case.term_grace,
            abort: process.abort_on_timeout,
            streams: match process.streams {
                Streams::Pipes => StepStreams::Pipes,
                Streams::Files => StepStreams::Files,
                Streams::Terminal { input } => StepStreams::Terminal(text(
                    input.map(|it| it.resolve(&self.tree)).unwrap_or_default(),
                )),
            },
            umask: process.umask,
            address_space: process.address_space,
        }
    }

    fn env(&self, own: &BTreeMap<String, String>, unset: &[String]) -> Vec<(String, String)> {
        let mut env = self.env.clone();
        env.retain(|name, _| !unset.contains(name));
        env.extend(own.clone());
        env.into_iter().collect()
    }

    /// Returns which paths of an action become which of this machine, as on a peer.
    pub fn paths(&self, report: &Report) -> ClientPaths {
        let elsewhere = match &self.packet.engine {
            Engine::Native(native) => &native.elsewhere[..],
            Engine::Builtin => &[],
        };
        ClientPaths::new(
            &Path::new(&report.root).join(TREE),
            Path::new(&report.tmp),
            &self.packet.client_root,
            elsewhere,
        )
    }
}

/// Returns the path of the file that was made for a test, below this directory for temporary files.
pub fn compiled(tmp: &str) -> PathBuf {
    Path::new(tmp).join(MADE).join(COMPILED_NAME)
}
