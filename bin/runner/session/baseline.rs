//! `--baseline`: checks the earlier build that the user has named.

use std::io;
use std::path::{Path, PathBuf};

use flotilla_execution::pool::BUILTIN_ENGINE;
use flotilla_messages::Baseline;
use flotilla_os::files::has_execute_bit;
use flotilla_suites::Products;

use crate::runner::cli::Cli;
use crate::runner::config::settings::Settings;
use crate::runner::session::history::BUILTIN;

/// Why there is no baseline to compare with.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    #[error("invalid --baseline: {}: {source}", path.display())]
    Missing { path: PathBuf, source: io::Error },
    #[error("invalid --baseline: {} is not a program", .0.display())]
    NoProgram(PathBuf),
    #[error("invalid --baseline: {} has none of the programs of these tests: {}", .0.display(), .1)]
    NoEngine(PathBuf, String),
    #[error("invalid --baseline: {} is not UTF-8", .0.display())]
    NotText(PathBuf),
    #[error("--baseline cannot be used with {0}: the baseline runs unconfined, on this machine")]
    Conflict(&'static str),
    #[error(
        "--baseline-ok cannot be used with --update or --write-expectations, which would miss the excused failures"
    )]
    Writes,
}

/// Checks that the other options allow `--baseline` and `--baseline-ok`, if these are given.
///
/// # Errors
/// [`BaselineError`]
pub fn check_options(cli: &Cli, settings: &Settings) -> Result<(), BaselineError> {
    if cli.control.baseline.is_some() && settings.sandbox {
        return Err(BaselineError::Conflict("--sandbox"));
    }
    if cli.control.baseline.is_some() && settings.local_jobs == Some(0) {
        return Err(BaselineError::Conflict("--local-jobs=0"));
    }
    if cli.control.baseline_ok && (settings.write_expectations.is_some() || cli.special.update) {
        return Err(BaselineError::Writes);
    }
    Ok(())
}

/// Returns the baseline at `path`, an engine or a directory with programs, for the tests of `tree`.
///
/// # Errors
/// [`BaselineError`]
pub fn find(path: &Path, excuses: bool, tree: &Products) -> Result<Baseline, BaselineError> {
    let missing = |source| BaselineError::Missing {
        path: path.into(),
        source,
    };
    // Links stay, as an engine may look for its snapshot beside the name by which it was started.
    let path = std::path::absolute(path).map_err(missing)?;
    let is_dir = path.metadata().map_err(missing)?.is_dir();
    let text = path
        .to_str()
        .ok_or_else(|| BaselineError::NotText(path.clone()))?;
    let descriptions = tree.descriptions();
    let paths = Vec::from_iter(descriptions.iter().flat_map(|one| one.engine.split(", ")));
    let programs: Vec<&str> = paths.iter().copied().map(file_name).collect();
    if is_dir {
        if !programs.iter().any(|name| path.join(name).is_file()) {
            return Err(BaselineError::NoEngine(path, programs.join(", ")));
        }
        return Ok(Baseline {
            dir: text.into(),
            engine: None,
            excuses,
        });
    }
    if !has_execute_bit(&path) {
        return Err(BaselineError::NoProgram(path));
    }
    // Tests with only one program, such as a GoogleTest binary, need not call it their engine.
    // A program outside the tree, such as `sh`, is no part of the build.
    let engine = match (&paths[..], descriptions.first()) {
        ([only], _) if Path::new(only).is_relative() => file_name(only),
        (_, first) => first.map_or("", |first| file_name(&first.main_engine)),
    };
    let engine = if engine == BUILTIN {
        BUILTIN_ENGINE
    } else {
        engine
    };
    Ok(Baseline {
        dir: path.parent().unwrap_or(&path).display().to_string(),
        engine: Some((engine.into(), file_name(text).into())),
        excuses,
    })
}

fn file_name(path: &str) -> &str {
    Path::new(path)
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or(path)
}
