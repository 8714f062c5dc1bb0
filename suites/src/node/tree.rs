//! Recognises a Node.js checkout, and finds its version and its binary.

use std::path::{Path, PathBuf};

use flotilla_os::ReadRoot;

use super::script::OwnRunner;
use crate::expectations::Vocabulary;
use crate::kind::{DEFAULT, RunFacts, TreeRules};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::kit::shard::Sharding;
use crate::v8::foreign_build;

/// The file that makes a directory of tests a suite.
pub const TESTCFG: &str = "testcfg.py";
/// The module with the kinds of suites, relative to the root.
pub const TESTPY: &str = "test/testpy/__init__.py";
const HEADER: &str = "src/node_version.h";
const NODE: &str = "node";

/// The time limit in seconds. Its factors depend on the machine and the suite.
const TIMEOUT: f64 = 120.0;

/// Whether a directory is a checkout of Node.js, or a copy of its tests such as denoland/node_test.
pub fn is_root(root: &Path) -> bool {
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
/// An invalid option, or a file of the tree that cannot be read.
pub fn facts(options: Options) -> Result<RunFacts, OpenError> {
    let dirs = build_dirs(&options);
    let built = dirs.iter().find(|(dir, _)| dir.join(NODE).exists());
    let chosen = match built {
        Some(built) if options.uses_own_engine() => Some(built),
        _ => dirs.first(),
    };
    let mut build = foreign_build(&Options {
        arch: arch(&options).map(String::from),
        mode: chosen.map(|(_, mode)| (*mode).to_owned()),
        ..options.clone()
    })?;
    // A build keeps the history and the records of all runs in the tree, also of those on another runtime.
    let dir = if options.uses_own_engine() {
        chosen
    } else {
        built
    };
    build.dir = dir.map(|(dir, _)| dir.clone());

    let ignored = OwnRunner::read(&options.root)?.ignored_suites;
    let mut by_default = suites(&options.test_root());
    by_default.retain(|suite| !ignored.contains(suite));

    let release = version(&options.root).and_then(|version| {
        let mut numbers = version.split('.').map(str::parse::<u32>);
        Some(format!(
            "Node.js {}.{}",
            numbers.next()?.ok()?,
            numbers.next()?.ok()?
        ))
    });
    let rules = TreeRules {
        vocabulary: Vocabulary::Classic,
        sharding: Sharding::Files,
        has_product: release.is_some(),
        ..TreeRules::new(NODE, TIMEOUT)
    };
    Ok(RunFacts {
        groups: vec![(DEFAULT.into(), by_default)],
        ..RunFacts::new(options, release.unwrap_or("Node.js".into()), rules, build)?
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

/// Whether a directory has the file of one of Node's suites.
pub fn is_suite(dir: &Path) -> bool {
    dir.join(TESTCFG).symlink_metadata().is_ok()
}
