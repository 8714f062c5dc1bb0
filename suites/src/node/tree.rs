//! Recognises a Node.js checkout, and finds its version and its binary.

use std::path::{Path, PathBuf};

use flotilla_os::ReadRoot;

use super::script::OwnRunner;
use crate::expectations::Vocabulary;
use crate::kit::error::OpenError;
use crate::kit::options::{Options, Shell};
use crate::kit::shard::Sharding;
use crate::v8::build::Build;
use crate::v8::dialect::{BARE_TEST262, Detected, Dialect, Layout, Suites, Timeouts, Version};
use crate::v8::facts::TreeFacts;
use crate::v8::tables::{DEFAULT, Tables};

/// The file that makes a directory of tests a suite.
pub const TESTCFG: &str = "testcfg.py";
/// The module with the kinds of suites, relative to the root.
pub const TESTPY: &str = "test/testpy/__init__.py";
const HEADER: &str = "src/node_version.h";
const NODE: &str = "node";

/// The rules that Node's trees share with others: one variant, no flags of the runner, no seed.
const DIALECT: Dialect = Dialect {
    name: "Node.js",
    shell: NODE,
    layout: Layout::Node,
    // The factors depend on the host, not on the build: see `case`.
    timeouts: Timeouts {
        default: 120.0,
        debug: 1.0,
        slow_archs: &[],
        builds: &[],
        ..BARE_TEST262.timeouts
    },
    suites: &Suites::new(&[]),
    vocabulary: Vocabulary::Classic,
    sharding: Sharding::Files,
    ..BARE_TEST262
};

/// Whether a directory is a checkout of Node.js, or a copy of its tests such as denoland/node_test.
pub fn is_tree(root: &Path) -> bool {
    root.join(TESTPY).is_file() || root.join(HEADER).is_file() && root.join("test/testpy").is_dir()
}

/// Returns the version that the tree states, such as `18.20.4`.
pub fn version(root: &ReadRoot) -> Option<String> {
    let of_header = |header: String| {
        let number = |part: &str| {
            let name = format!("NODE_{part}_VERSION");
            header.lines().find_map(
                |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
                    ["#define", defined, value] if defined == name => value.parse::<u32>().ok(),
                    _ => None,
                },
            )
        };
        Some(format!(
            "{}.{}.{}",
            number("MAJOR")?,
            number("MINOR")?,
            number("PATCH")?
        ))
    };
    let of_copy = || {
        Some(
            root.text("node_version.ts")?
                .split_once("version = \"")?
                .1
                .split_once('"')?
                .0
                .to_owned(),
        )
    };
    root.text(HEADER).and_then(of_header).or_else(of_copy)
}

/// Returns the directories in which the options let the binary be, in the order in which they are tried, each with the
/// mode of a build there.
pub fn build_dirs(options: &Options) -> Vec<(PathBuf, &str)> {
    let outdir = options.root.join(&options.outdir);
    let modes = options
        .mode
        .as_deref()
        .map_or(vec!["release", "debug"], |mode| vec![mode]);
    let name = |mode| match arch(options) {
        Some(arch) => format!("{arch}.{mode}"),
        None => if mode == "debug" { "Debug" } else { "Release" }.into(),
    };
    let mut dirs: Vec<_> = modes
        .iter()
        .map(|&mode| (outdir.join(name(mode)), mode))
        .collect();
    if options.outdir != Options::default().outdir {
        let is_debug = options.mode.is_none() && outdir.ends_with("Debug");
        dirs.extend(
            modes
                .first()
                .map(|mode| (outdir, if is_debug { "debug" } else { mode })),
        );
    }
    dirs
}

/// Returns `--arch`, whose default in `tools/test.py` is `none`.
fn arch(options: &Options) -> Option<&str> {
    options.arch.as_deref().filter(|arch| *arch != "none")
}

/// Reads the facts about a checkout. A missing binary is no error yet: tests can be listed without it.
///
/// # Errors
/// An unknown `--mode`, or a file of the tree that cannot be read.
pub fn ground(options: &Options) -> Result<TreeFacts, OpenError> {
    let root = &options.root;
    let numbers = |text: String| {
        let mut numbers = text.split('.').map(str::parse);
        Some(Version::new(numbers.next()?.ok()?, numbers.next()?.ok()?))
    };
    let version = version(root).and_then(numbers);
    let detected = Detected {
        dialect: DIALECT,
        version,
        newer: false,
        assumed: false,
        doubts: Vec::new(),
    };
    let dirs = build_dirs(options);
    let is_own = options.shell == Shell::FromTree && options.shell_dir.is_none();
    let built = dirs.iter().find(|(dir, _)| dir.join(NODE).exists());
    let found = built.filter(|_| is_own).or(dirs.first());
    let chosen = Options {
        arch: arch(options).map(String::from),
        mode: found.map(|(_, mode)| (*mode).to_owned()),
        ..options.clone()
    };
    let mut build = Build::read(&chosen, &DIALECT, false)?;
    // A build keeps the history and the records of all runs in the tree, also of those on another runtime.
    build.dir = if is_own { found } else { built }.map(|(dir, _)| dir.clone());
    let mut tables = Tables::read(root, &DIALECT, options.framework)?;
    let ignored = OwnRunner::read(root)?.ignored_suites;
    let test_root = root.join(options.test_root.as_deref().unwrap_or(Path::new("test")));
    let default = suites(&test_root)
        .into_iter()
        .filter(|suite| !ignored.contains(suite))
        .collect();
    tables.groups = Some(vec![(DEFAULT.to_owned(), default)]);
    Ok(TreeFacts {
        detected,
        build,
        tables,
        has_runner: false,
    })
}

/// Returns the names of the suites in a directory, sorted. Those with a `suite.toml` count too.
pub fn suites(test_root: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(test_root).into_iter().flatten().flatten();
    let is_suite = |dir: PathBuf| {
        [TESTCFG, crate::custom::FILE]
            .iter()
            .any(|file| dir.join(file).exists())
    };
    let mut names: Vec<String> = entries
        .filter(|entry| is_suite(entry.path()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort_unstable();
    names
}
