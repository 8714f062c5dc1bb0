//! Opens the tree as the options ask for. [`locate`] finds it.

pub mod change;
pub mod environment;
pub mod git;
pub mod left_out;
pub mod locate;
pub mod root;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_execution::listing::ListProcesses;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{
    ListCommand, ListOutput, ListRunner, StartError, System, shell_words, with_bytes_shown,
};
use flotilla_os::process::Launcher;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_suites::{
    Description, Filter, Framework, Listings, NodeOptions, Options, Products, Repeats, Shard,
    Shell, Tree,
};
use locate::locate;
use root::TreeRoot;

use crate::helper_process::reaper_command;
use crate::runner::cli::builds::{self, Choice};
use crate::runner::cli::{Cli, SUBCOMMANDS, node};
use crate::runner::config::settings::{self, Order, Settings};
use crate::runner::config::{self, BUILTIN};
use crate::runner::error::AppError;
use crate::runner::linux::SandboxedCommands;
use crate::runner::session::history;

/// The time that the tree's own runner has for `runner verify`. It lists about a thousand tests a second.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3600);

/// Finds the tree of a command line, and returns it with its settings. `tell` gets what the user should know about these.
pub fn enter(cli: &mut Cli, tell: &dyn Fn(String)) -> Result<(TreeRoot, Settings), AppError> {
    let root = locate(cli)?;
    let settings = config::resolve(cli, &root, tell)?;
    Ok((tree_root(&root, cli, &settings)?, settings))
}

/// Opens the root with the rule that the command line and the settings ask for.
pub fn tree_root(path: &Path, cli: &Cli, settings: &Settings) -> Result<TreeRoot, AppError> {
    TreeRoot::new(path, settings, cli.untrusted_tree, cli.home.clone()).map_err(|source| {
        AppError::Root {
            path: path.to_owned(),
            source,
        }
    })
}

/// Returns an option for which `--warm` is ignored, since a warm pass may be wrong: it would hide a known failure, or be
/// written to a file that others rely on.
pub fn needs_cold_verdicts(cli: &Cli, settings: &Settings) -> Option<&'static str> {
    let options = [
        (cli.control.rerun_failed.is_some(), "--rerun-failed"),
        (
            settings.write_expectations.is_some(),
            "--write-expectations",
        ),
        (!cli.test262.conformance.is_empty(), "--conformance"),
    ];
    options
        .into_iter()
        .find_map(|(is_given, option)| is_given.then_some(option))
}

/// The options of the tree, for a run.
///
/// # Errors
/// An invalid shard, or a coverage directory that does not exist.
pub fn options_of_run(
    cli: &Cli,
    settings: &Settings,
    root: &TreeRoot,
) -> Result<Options, AppError> {
    let options = options(root, settings, texts("TESTS", &cli.tests)?);
    let by_module = !cli.test262.conformance.is_empty();
    Ok(Options {
        node: NodeOptions {
            skip_tests: cli.node.skip_tests(),
            by_module,
            ..options.node.clone()
        },
        listings: listings(cli, settings, root),
        untrusted: cli.untrusted_tree && !cli.asks_for_sandbox,
        lists: cli.lists(),
        features: cli.test262.features.clone(),
        warm: match needs_cold_verdicts(cli, settings) {
            Some(_) => None,
            None => cli.test262.warming(),
        },
        framework: match cli.framework {
            None | Some(settings::Framework::Default | settings::Framework::StandardRunner) => {
                Framework::Standard
            }
            Some(settings::Framework::NumFuzzer) => Framework::NumFuzzer,
        },
        build_with: cli.made.variables(),
        novfp3: cli.made.novfp3,
        slow_simulator_tests: cli.made.dont_skip_slow_simulator_tests,
        shard: shard(cli.shard_run.zip(cli.shard_count))?
            .or(cli.shard)
            .or(cli.node.node_shard),
        may_be_part: may_be_part(cli),
        coverage_dir: cli.special.coverage_dir()?,
        exclude: texts("--exclude", &cli.choosing.exclude)?,
        ..options
    })
}

/// Whether TESTS may be a part of names. A list of tests is strict, and so is a subcommand in the wrong place.
pub fn may_be_part(cli: &Cli) -> bool {
    let is_subcommand = |word: &OsString| SUBCOMMANDS.iter().any(|name| word == name);
    cli.choosing.test_list.is_none() && !cli.verifies && !cli.tests.iter().any(is_subcommand)
}

/// How commands that list tests are run: in the sandbox, or else in the environment of tests and with a reaper.
fn listings(cli: &Cli, settings: &Settings, root: &TreeRoot) -> Listings {
    let processes: Box<dyn ListRunner> = if settings.sandbox {
        Box::new(SandboxedCommands::new(root, settings))
    } else {
        let launcher = Launcher::new(ReadRoot::clone(root), environment::for_tests(true));
        // Without it, a warning says what may happen.
        let reaper = std::env::current_exe()
            .map(|program| reaper_command(&program))
            .unwrap_or_default();
        Box::new(ListProcesses::new(launcher, reaper))
    };
    let runs_no_test = cli.lists() || cli.shows_peers;
    let refused = cli.untrusted_tree && runs_no_test && !cli.asks_for_sandbox;
    let commands = ListCommands {
        processes,
        announced: cli.verbose,
        refused,
    };
    let runner = Some(Arc::new(commands) as Arc<dyn ListRunner>);
    let seconds = settings
        .list_timeout
        .map(|seconds| Duration::from_secs(seconds.into()));
    let default = if cli.verifies {
        VERIFY_TIMEOUT
    } else {
        Listings::default().timeout
    };
    Listings {
        runner,
        timeout: seconds.unwrap_or(default),
        end: None,
    }
}

/// TESTS, or the values of `--exclude`, as they were typed, but with `/` between components.
///
/// # Errors
/// One that is empty or not UTF-8; `option` names where it stands.
pub fn texts(option: &'static str, words: &[OsString]) -> Result<Vec<String>, AppError> {
    let text = |test: &OsString| match test.to_str() {
        Some("") => Err(AppError::EmptyName(option)),
        // A name in quotes is meant exactly as it is.
        Some(text) if text.starts_with('"') => Ok(text.to_owned()),
        Some(text) => {
            let text = System::HOST.with_slashes(text);
            Ok(text.strip_prefix("./").unwrap_or(&text).to_owned())
        }
        None => Err(AppError::NotText(
            with_bytes_shown(test.as_encoded_bytes()).into_owned(),
        )),
    };
    words.iter().map(text).collect()
}

/// The options of the tree that follow from the settings alone, for a run or for another command.
pub fn options(root: &ReadRoot, settings: &Settings, tests: Vec<String>) -> Options {
    let filter = |filter: Option<settings::Filter>| match filter {
        None | Some(settings::Filter::DontCare) => Filter::DontCare,
        Some(settings::Filter::Run) => Filter::Run,
        Some(settings::Filter::Skip) => Filter::Skip,
    };
    Options {
        root: root.clone(),
        test_root: settings.test_root.clone(),
        test262: settings.test262.clone(),
        gtest: settings.gtest.clone(),
        skip_lists: settings.skip_list.clone(),
        outdir: settings.outdir.clone().unwrap_or_else(|| "out".into()),
        arch: settings.arch.clone(),
        mode: settings.mode.clone(),
        here: std::env::current_dir()
            .ok()
            .and_then(|here| here.real_path().ok()),
        tests,
        variants: settings.chosen_variants(),
        expectations: settings.expectations.clone(),
        extra_flags: settings.extra_flags.clone(),
        command_prefix: settings.command_prefix.clone().unwrap_or_default(),
        random_seed: match settings.random_seed {
            None | Some(0) => i64::from(random_seed()),
            Some(seed) => i64::from(seed),
        },
        timeout: settings.timeout,
        slow_tests: filter(settings.slow_tests),
        pass_fail_tests: filter(settings.pass_fail_tests),
        run_skipped: settings.run_skipped,
        no_sorting: settings.order() == Order::Listed,
        no_harness: settings.no_harness,
        isolates: settings.isolates,
        gc_stress: settings.gc_stress,
        random_gc_stress: settings.random_gc_stress,
        sanitizer_options: sanitizer_options(),
        lang: std::env::var("LANG").ok(),
        shell: match settings.shell.as_deref() {
            None => Shell::FromTree,
            Some(BUILTIN) => Shell::Builtin,
            Some(path) => Shell::Path(path.into()),
        },
        shell_dir: settings.shell_dir.clone(),
        host: settings.host.clone(),
        cache: settings.cache_directory(),
        node: node::options(settings, root),
        ..Options::default()
    }
}

/// The sanitizers' options in the environment.
fn sanitizer_options() -> BTreeMap<String, String> {
    let variables = environment::SANITIZER_OPTIONS;
    let value = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    variables
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), value(name)?)))
        .collect()
}

/// A seed for the whole run, never 0. The standard library's hasher is seeded by the system.
pub fn random_seed() -> i32 {
    use std::hash::{BuildHasher, Hasher};
    let random = std::hash::RandomState::new().build_hasher().finish();
    match (random >> 32) as i32 {
        0 => 1,
        seed => seed,
    }
}

/// Describes each build, without reading any suite.
pub fn describe(choices: &[Choice], options: &Options) -> Result<Vec<Description>, AppError> {
    choices
        .iter()
        .map(|choice| Ok(Description::read(choice.apply(options))?))
        .collect()
}

/// Returns the history's file for the chosen builds, without opening any suite.
pub fn history_file(
    builds: &builds::Builds,
    settings: &Settings,
    root: &ReadRoot,
) -> Result<Option<PathBuf>, AppError> {
    let descriptions = describe(
        &builds.choose(settings, root)?,
        &options(root, settings, Vec::new()),
    )?;
    Ok(history::place(&descriptions, root))
}

/// Opens the tree for each build.
pub fn open(choices: &[Choice], options: &Options, repeats: Repeats) -> Result<Products, AppError> {
    let mut trees = Vec::with_capacity(choices.len());
    for choice in choices {
        let options = choice.apply(options);
        let tree = Tree::open(options.clone());
        if choices.len() == 1 {
            trees.push(tree?);
            continue;
        }
        let tree = tree.map_err(|source| AppError::Product {
            product: choice.label(),
            source: Box::new(source),
        })?;
        builds::check(choice, &tree, &options)?;
        trees.push(tree);
    }
    Ok(Products::new(trees, repeats)?)
}

/// The shard that GoogleTest's variables ask for, which sharded bots set.
///
/// # Errors
/// There is no such shard.
pub fn shard_of_environment() -> Result<Option<Shard>, AppError> {
    let variable = |name: &str| std::env::var(name).ok();
    let Some((count, index)) = variable("GTEST_TOTAL_SHARDS").zip(variable("GTEST_SHARD_INDEX"))
    else {
        return Ok(None);
    };
    let parsed = count.parse().ok().zip(
        index
            .parse::<u32>()
            .ok()
            .and_then(|index| index.checked_add(1)),
    );
    let shard = parsed.and_then(|(count, run)| Shard::new(run, count));
    let from = "GTEST_SHARD_INDEX, from 0, and GTEST_TOTAL_SHARDS";
    shard.map(Some).ok_or(AppError::Shard {
        run: index,
        count,
        from,
    })
}

/// The shard to run. GoogleTest's variables override the options, as in V8.
fn shard(options: Option<(u32, u32)>) -> Result<Option<Shard>, AppError> {
    if let Some(shard) = shard_of_environment()? {
        return Ok(Some(shard));
    }
    let Some((run, count)) = options else {
        return Ok(None);
    };
    let from = "--shard-run, from 1, and --shard-count";
    let none = || AppError::Shard {
        run: run.to_string(),
        count: count.to_string(),
        from,
    };
    Shard::new(run, count).map(Some).ok_or_else(none)
}

/// Runs, announces or refuses commands that list tests.
#[derive(Debug)]
pub struct ListCommands {
    /// What runs them.
    pub processes: Box<dyn ListRunner>,
    /// Whether each is printed before it runs.
    pub announced: bool,
    /// Whether none may run.
    pub refused: bool,
}

impl ListRunner for ListCommands {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, StartError> {
        let shown = || untrusted_text(shell_words::words(&command.argv), LONG);
        if self.refused {
            return Err(format!(
                "--untrusted-tree refuses to run {}; --sandbox would confine it",
                shown()
            )
            .into());
        }
        if self.announced {
            notice!("runner: running a command to list tests: {}", shown());
        }
        self.processes.run(command)
    }
}
