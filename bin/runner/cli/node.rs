//! The options of Node's `tools/test.py` that only the command line has, and what a Node.js checkout makes of all.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use flotilla_os::process::RunId;
use flotilla_os::process::preparation::check_isolation;
use flotilla_os::process::scratch::short_temp_dir;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::refuse_links;
use flotilla_suites::{FlakyTests, NodeOptions, Shard, TreeFeatures};

use super::given;
use crate::runner::config::settings::{OnFlaky, Progress, Settings};

options! {
    /// The options.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "Node.js")]
    pub struct Node {
        /// Skip tests whose file's absolute path contains one of these texts, separated by commas.
        [harmless] #[arg(long, value_name = "LIST")]
        skip_tests: Option<String>,
        /// Run the Nth of M shards, counted from 0.
        [harmless] #[arg(short = 'r', long = "run", value_name = "N,M", value_parser = shard, conflicts_with = "shard_count")]
        pub node_shard: Option<Shard>,
        /// Not supported: link the directory into test/, or use --test-root.
        [harmless] #[arg(short, long, value_name = "DIR")]
        suite: Vec<PathBuf>,
        /// No effect: use --retries, or --rerun-failed with --stress.
        [harmless] #[arg(long, value_name = "N")]
        measure_flakiness: Option<u32>,
        [harmless] #[arg(short = 'J', hide = true)]
        all_cores: bool,
        [harmless] #[arg(long, hide = true)]
        error_reporter: bool,
        [harmless] #[arg(long, hide = true)]
        snapshot: bool,
        [harmless] #[arg(long, hide = true, alias = "no-suppress-dialogs")]
        suppress_dialogs: bool,
        [harmless] #[arg(long, hide = true, alias = "no-store-unexpected-output")]
        store_unexpected_output: bool,
    }
}

/// Why an option cannot be followed.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// `--suite` was settings.
    #[error("--suite is not supported: link {} into test/, or name its parent with --test-root", .0.display())]
    Suite(PathBuf),
    /// The directory for temporary files cannot be used.
    #[error("cannot write temporary files to {} (--temp-dir, NODE_TEST_DIR or TMPDIR): {source}", .path.display())]
    TempDir {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

fn shard(text: &str) -> Result<Shard, &'static str> {
    let numbers = text
        .split_once(',')
        .and_then(|(n, m)| Some((n.parse::<u32>().ok()?, m.parse().ok()?)));
    numbers
        .and_then(|(n, m)| Shard::new(n.checked_add(1)?, m))
        .ok_or("expected N,M with N less than M, such as 0,4")
}

impl Node {
    /// Returns a line for each option that has no effect. `settings` are those of the command line alone.
    ///
    /// # Errors
    /// [`NodeError::Suite`]: without those suites, the run would be smaller than requested.
    pub fn notes(&self, settings: &Settings, root: &Path) -> Result<Vec<String>, NodeError> {
        if let Some(dir) = self.suite.first() {
            return Err(NodeError::Suite(dir.clone()));
        }
        let mut notes = vec![
            (
                self.all_cores,
                "-J has no effect: all processors are used unless -j is given",
            ),
            (self.snapshot, "--snapshot has no effect"),
            (
                self.suppress_dialogs,
                "--suppress-dialogs has no effect: it is for Windows",
            ),
            (
                self.store_unexpected_output,
                "--store-unexpected-output has no effect: use --show-output",
            ),
            (
                self.error_reporter,
                "--error-reporter has no effect: it is on wherever the tree's runner has it",
            ),
            (
                self.measure_flakiness.is_some(),
                "--measure-flakiness has no effect: use --retries=N, or afterwards --rerun-failed --stress=N",
            ),
        ];
        let of_node = [
            (!settings.node_args.is_empty(), "--node-args"),
            (settings.special_command.is_some(), "--special-command"),
            (settings.expect_fail, "--expect-fail"),
            (settings.worker, "--worker"),
            (settings.check_deopts, "--check-deopts"),
            (settings.abort_on_timeout, "--abort-on-timeout"),
            (settings.build_type.is_some(), "--build-type"),
            (settings.flaky_from_history, "--flaky-from-history"),
            (settings.isolate_network, "--isolate-network"),
            (self.skip_tests.is_some(), "--skip-tests"),
        ];
        let elsewhere = !TreeFeatures::at(root).takes_node_options;
        notes.push((
            elsewhere && settings.flaky_tests.is_some(),
            "--flaky-tests has no effect: use --pass-fail-tests",
        ));
        let mut notes = given(notes);
        if elsewhere {
            for option in given(of_node) {
                notes.push(format!(
                    "{option} has no effect: it is for a checkout of Node.js"
                ));
            }
        }
        Ok(notes)
    }

    /// Returns the texts of `--skip-tests`.
    pub fn skip_tests(&self) -> Vec<String> {
        let parts = self.skip_tests.iter().flat_map(|list| list.split(','));
        parts
            .filter(|part| !part.is_empty())
            .map(String::from)
            .collect()
    }
}

/// Completes the settings for a Node.js checkout from the variables that its own runner reads.
pub fn complete(settings: &mut Settings, root: &Path) {
    if TreeFeatures::at(root).takes_node_options {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let jobs = || variable("JOBS")?.to_str()?.parse().ok();
        settings.jobs = settings.jobs.filter(|jobs| *jobs > 0).or_else(jobs);
        let dir = || std::path::absolute(variable("NODE_TEST_DIR")?).ok();
        settings.temp_dir = settings.temp_dir.take().or_else(dir);
        settings.check_deopts |= settings.progress == Some(Progress::Deopts);
    } else {
        settings.isolate_network = false;
    }
    settings.temp_dir = settings.temp_dir.take().map(|dir| root.join(dir));
}

/// Returns the options of the tree that follow from the settings; the defaults unless it is a Node.js checkout.
pub fn options(settings: &Settings, root: &Path) -> NodeOptions {
    if !TreeFeatures::at(root).takes_node_options {
        return NodeOptions::default();
    }
    NodeOptions {
        args: settings.node_args.clone(),
        special_command: settings.special_command.clone(),
        expect_fail: settings.expect_fail,
        worker: settings.worker,
        check_deopts: settings.check_deopts,
        abort_on_timeout: settings.abort_on_timeout,
        build_type: settings.build_type.clone(),
        flaky_tests: match settings.flaky_tests {
            // Without a mode, the mark would change nothing.
            None if settings.flaky_from_history => FlakyTests::KeepRetrying,
            None | Some(OnFlaky::Run) => FlakyTests::Run,
            Some(OnFlaky::Skip) => FlakyTests::Skip,
            Some(OnFlaky::DontCare) => FlakyTests::DontCare,
            Some(OnFlaky::KeepRetrying) => FlakyTests::KeepRetrying,
        },
        has_asan_variable: std::env::var_os("ASAN").is_some_and(|value| !value.is_empty()),
        temp_dir: settings.temp_dir.clone(),
        ..NodeOptions::default()
    }
}

/// Creates the directory for temporary files if it was named, and checks it if all tests will need it. Links in its path
/// are resolved: tests compare paths with what `realpath` returns.
///
/// # Errors
/// [`NodeError::TempDir`]
pub fn prepare_temp_dir(settings: &mut Settings, root: &ReadRoot) -> Result<(), NodeError> {
    let Some(path) = settings.temp_dir.clone().or_else(|| {
        TreeFeatures::at(root)
            .supplies_temp_dirs
            .then(short_temp_dir)
    }) else {
        return Ok(());
    };
    let check = || {
        refuse_links(root, &path)?;
        std::fs::create_dir_all(&path)?;
        // Permissions do not tell: root has them all, even in /proc.
        let trial = path.join(format!("flotilla-trial-{}", RunId::random()));
        let written = std::fs::File::create_new(&trial)?.write_all(b"x");
        std::fs::remove_file(&trial).and(written)?;
        path.real_path()
    };
    settings.temp_dir = Some(check().map_err(|source| NodeError::TempDir {
        path: path.clone(),
        source,
    })?);
    Ok(())
}

/// Whether serial tests get network namespaces. If they were asked for and cannot be had, a warning says so.
pub fn isolates_serial(settings: &Settings, program: &Path) -> bool {
    if !settings.isolate_network {
        return false;
    }
    let reason = if settings.sandbox {
        "the sandbox allows no further namespaces".to_owned()
    } else if let Err(error) = check_isolation(program.as_os_str()) {
        error.to_string()
    } else {
        return true;
    };
    notice!("runner: warning: serial tests run one at a time (--isolate-network): {reason}");
    false
}
