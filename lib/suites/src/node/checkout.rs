//! State shared by all suites of a run in a Node.js checkout.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::{OperatingSystem, TestProgram};
use flotilla_os::ReadRoot;
use percent_encoding::percent_decode_str;

use super::runtime::{NodeRuntime, ProbeError, RuntimeBuildInfo};
use super::script::NodeRunnerRules;
use super::status::{ActiveRule, NodeStatusFile};
use super::testcfg::{NodeSuiteConfig, TestcfgError};
use super::tree;
use super::tree::TESTCFG;
use crate::common::error::OpenError;
use crate::files::read_text_if_there;
use crate::interface::ProjectConfig;

/// A checkout with its runtime, opened for one run.
#[derive(Debug)]
pub struct NodeCheckout {
    /// The facts common to all kinds of trees.
    pub run: Arc<ProjectConfig>,
    /// The version-specific rules of the upstream runner.
    pub upstream: NodeRunnerRules,
    /// The binary under test.
    pub program: TestProgram,
    /// The path of that binary.
    pub binary: PathBuf,
    /// How to invoke the binary.
    pub runtime: NodeRuntime,
    /// What the binary reports about its build.
    pub facts: RuntimeBuildInfo,
    /// The arguments to insert before and after each command (`--special-command`).
    pub special_command_parts: [Vec<String>; 2],
    /// `root.status` and the status files of all suites. Any of them may contain rules for any
    /// suite.
    status: Vec<NodeStatusFile>,
}

impl NodeCheckout {
    /// Reads the status files and probes the binary.
    ///
    /// # Errors
    /// A broken status file or host file, an invalid option, or a binary that is missing or does
    /// not work.
    pub fn open(run: &Arc<ProjectConfig>, warnings: &mut Vec<String>) -> Result<Self, OpenError> {
        let options = &run.options;
        let root = run.root();
        let program = run.engine();
        let TestProgram::Shell(path) = &program else {
            let reason = "the built-in shell cannot run Node's tests";
            return Err(OpenError::option("--shell", "builtin", reason));
        };
        let binary = PathBuf::from(path.resolve(root));
        if !options.list_only {
            run.programs.check_moved(&binary)?;
        }
        if options.uses_tree_engine() && !options.list_only && !binary.exists() {
            let shown = |(dir, _): &(PathBuf, &str)| {
                run.relative(&dir.join(run.rules.shell))
                    .display()
                    .to_string()
            };
            return Err(OpenError::NoNode {
                tried: tree::build_dirs(options).iter().map(shown).collect(),
            });
        }
        let special_command_parts = options
            .node
            .special_command
            .as_deref()
            .map(special_command)
            .transpose()?
            .unwrap_or_default();
        let runtime = NodeRuntime::choose(options.suites.host.as_deref(), &binary)?;
        let status = status_files(run)?;
        let is_wrapped = !run.prefix.is_empty() || !special_command_parts[0].is_empty();
        let facts = probe_binary(run, &binary, &runtime, is_wrapped, warnings)?;
        let version = tree::version(root);
        if runtime.is_node
            && let Some((expected, actual)) = version.zip(facts.version.as_deref())
            && actual.split('-').next() != Some(&expected)
        {
            let binary = run.relative(&binary).display();
            warnings.push(format!(
                "{binary} is Node {actual}, but the checkout is Node {expected}, so some tests may fail"
            ));
        }
        if root.join("src").is_dir() && !root.join("deps").is_dir() {
            warnings.push(
                "the checkout has no deps/: tests that read files there will fail or skip themselves"
                    .into(),
            );
        }
        Ok(Self {
            run: Arc::clone(run),
            upstream: NodeRunnerRules::read(root)?,
            program,
            binary,
            runtime,
            facts,
            special_command_parts,
            status,
        })
    }

    /// Returns the status file rules that apply to this run.
    ///
    /// # Errors
    /// A definition is recursive.
    pub fn rules(&self) -> Result<Vec<ActiveRule<'_>>, OpenError> {
        let facts = &self.facts;
        let options = &self.run.options.node;
        let switch = |is_on| if is_on { "on" } else { "off" };
        let is_fips = facts
            .openssl
            .as_ref()
            .is_some_and(|version| version.contains("fips"));
        let variables = [
            ("mode", self.run.build.mode.label()),
            ("system", OperatingSystem::HOST.node_name()),
            ("arch", &facts.arch),
            (
                "type",
                options
                    .build_type
                    .as_deref()
                    .unwrap_or(if is_fips { "fips" } else { "simple" }),
            ),
            (
                "asan",
                switch(if self.upstream.asan_from_env {
                    self.run
                        .options
                        .variables
                        .get("ASAN")
                        .is_some_and(|value| !value.is_empty())
                } else {
                    facts.asan
                }),
            ),
            ("pointer_compression", switch(facts.pointer_compression)),
        ];
        Ok(NodeStatusFile::active(&self.status, &variables)?)
    }
}

/// Reads the `testcfg.py` in the directory of a suite.
///
/// # Errors
/// The file cannot be read, or its content is not recognized.
pub fn testcfg(dir: &ReadRoot) -> Result<NodeSuiteConfig, TestcfgError> {
    NodeSuiteConfig::read(&String::from_utf8_lossy(&dir.read(TESTCFG)?))
}

fn status_files(run: &ProjectConfig) -> Result<Vec<NodeStatusFile>, OpenError> {
    let test_root = &run.test_root;
    let mut paths = vec![test_root.join("root.status")];
    for suite in tree::suites(run.root(), test_root) {
        let dir = test_root.join(&suite);
        let config =
            testcfg(&run.root().at(&dir)).unwrap_or_else(|_| NodeSuiteConfig::guess(&suite));
        if tree::has_testcfg(&dir) {
            paths.push(dir.join(config.section + ".status"));
        }
    }
    let mut files = Vec::new();
    for path in paths {
        if let Some(text) = read_text_if_there(run.root(), &path)? {
            files.push(NodeStatusFile::read(run.relative(&path), &text)?);
        }
    }
    Ok(files)
}

/// Probes the binary, if it exists. Assumes an ordinary build if the binary cannot be spawned. If
/// it runs but prints no facts, that is an error, unless tests are only being listed or the binary
/// runs through a wrapper command.
fn probe_binary(
    run: &ProjectConfig,
    binary: &Path,
    runtime: &NodeRuntime,
    is_wrapped: bool,
    warnings: &mut Vec<String>,
) -> Result<RuntimeBuildInfo, OpenError> {
    let assumed = RuntimeBuildInfo::assumed(&run.build.arch);
    if !binary.is_file() || runtime.eval.is_empty() {
        return Ok(assumed);
    }
    let file = run.relative(binary).to_owned();
    match RuntimeBuildInfo::probe(binary, runtime, &run.options.listings) {
        Ok(facts) => Ok(facts),
        Err(reason @ ProbeError::NoAnswer(_)) if !run.options.list_only && !is_wrapped => {
            Err(OpenError::Suite {
                file,
                reason: format!("cannot determine its architecture: {reason}"),
            })
        }
        Err(reason) => {
            let file = file.display();
            let arch = &assumed.arch;
            warnings.push(format!(
                "assuming that {file} is an ordinary build for {arch}: {reason}"
            ));
            Ok(assumed)
        }
    }
}

/// Splits `PREFIX@SUFFIX` (Node 18 `tools/test.py`: `GetSpecialCommandProcessor`).
fn special_command(value: &str) -> Result<[Vec<String>; 2], OpenError> {
    let Some(parts) = value.split_once('@') else {
        let reason = "expected PREFIX@SUFFIX, where @ stands for the test's command";
        return Err(OpenError::option("--special-command", value, reason));
    };
    Ok(<[&str; 2]>::from(parts).map(|part| {
        percent_decode_str(part)
            .decode_utf8_lossy()
            .split_whitespace()
            .map(String::from)
            .collect()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_special_command_is_decoded_and_split() {
        let [before, after] = special_command("nice%20-n 5%40 %é 9%@--x @").unwrap();
        assert_eq!(
            (before.join("|"), after.join("|")),
            ("nice|-n|5@|%é|9%".into(), "--x|@".into())
        );
        assert!(special_command("nice").is_err());
    }
}
