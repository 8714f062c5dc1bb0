//! The layout of a plain project, which is neither a checkout of V8 nor one of Node.js.
//!
//! It has one variant, no groups and no flags of its own. Its build is only what `--arch` and `--mode` say about it.

use std::collections::BTreeMap;

use flotilla_messages::System;

use crate::expectations::Variables;
use crate::kind::{Build, DEFAULT, Layout, Mode, RunFacts, TreeRules};
use crate::kit::error::OpenError;
use crate::kit::host_arch;
use crate::kit::options::{Options, split_option};

/// The engine in the directory of `--shell-dir`, unless `--shell` names one.
const SHELL: &str = "d8";
/// The time limit in seconds, for suites that have none of their own.
const TIMEOUT: f64 = 60.0;
/// The factor for the time limits of `--mode=debug`.
const DEBUG_FACTOR: f64 = 4.0;

/// The names that stand for themselves in conditions, as in `arch == x64`. docs/reference/layouts.md lists them.
const CONSTANTS: [&str; 18] = [
    "arm", "arm64", "ia32", "loong64", "ppc64", "riscv32", "riscv64", "s390x", "x64", "android",
    "linux", "macos", "windows", "big", "little", "debug", "release", DEFAULT,
];

/// Returns the facts of a run in a plain project.
///
/// # Errors
/// An option is invalid.
pub fn facts(options: Options) -> Result<RunFacts, OpenError> {
    let build = build(&options, options.arch.as_deref(), options.mode.as_deref())?;
    RunFacts::new(
        options,
        TreeRules::new(Layout::Plain, SHELL, TIMEOUT),
        build,
    )
}

/// Returns a build of which only the architecture and the mode are known. By default, it is a release for this machine.
///
/// # Errors
/// An unknown mode, or an open quote in `--extra-flags`.
pub fn build(
    options: &Options,
    arch: Option<&str>,
    mode: Option<&str>,
) -> Result<Build, OpenError> {
    let arch = arch.unwrap_or(host_arch());
    let (mode, timeout_factor) = match mode {
        None | Some("release") => (Mode::Release, 1.0),
        Some("debug") => (Mode::Debug, DEBUG_FACTOR),
        Some(other) => return Err(Mode::unknown(other)),
    };
    let mut variables = Variables::default();
    variables.constants(CONSTANTS);
    variables.set("ALWAYS", true);
    variables.set("arch", arch);
    variables.set("mode", mode.label());
    variables.set("system", System::HOST.v8_name());
    let is_big_endian = cfg!(target_endian = "big");
    variables.set("byteorder", if is_big_endian { "big" } else { "little" });
    variables.explain_unknown(
        "outside a checkout of V8, conditions can use only arch, byteorder, mode, system and variant",
    );
    let mut extra_flags = Vec::new();
    for value in &options.extra_flags {
        extra_flags.extend(split_option("--extra-flags", value)?);
    }
    Ok(Build {
        dir: None,
        arch: arch.to_owned(),
        mode,
        detected: Vec::new(),
        variables,
        extra_flags,
        env: BTreeMap::new(),
        symbolizer: None,
        timeout_factor,
        is_predictable: false,
        runs_default_only: false,
    })
}
