//! Options that only the command line has, and that choose the tree and its builds.

use std::path::PathBuf;

use clap::Args;
use flotilla_options::{heading, options, paths};
use serde::{Deserialize, Serialize};

options! {
    /// Options that choose the tree, and which of its settings count.
    #[derive(Clone, Debug, Default, Args, Deserialize, Serialize)]
    #[serde(rename_all = "kebab-case", default)]
    pub struct TreeArgs {
        /// Root of the tree [default: this directory or the nearest one above that looks like a test tree].
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")]
        pub root: Option<PathBuf>,

        /// Do not read runner.toml: neither the tree's nor your own.
        #[arg(long, help_heading = heading::TREE)]
        pub no_config: bool,

        /// Apply [profile.NAME] in runner.toml, which overrides the file's other settings [env:
        /// FLOTILLA_RUNNER__PROFILE].
        #[arg(long, value_name = "NAME", conflicts_with = "no_config", help_heading = heading::TREE)]
        pub profile: Option<String>,
    }
}

/// The options of the sandbox, for the subcommands that do not take those of a run. Only the outer process reads them.
#[derive(Clone, Debug, Default, Args)]
pub struct SandboxArgs {
    /// Run inside the sandbox, for a checkout that you do not trust. Sandboxed runs have their own records.
    #[arg(long, global = true)]
    sandbox: bool,

    /// With --sandbox, also show this file or directory. Can be repeated.
    #[arg(long, value_name = "PATH", global = true)]
    inputs: Vec<PathBuf>,
}

options! {
    /// Options that choose builds, besides `--outdir`, `--arch` and `--mode`.
    #[derive(Clone, Debug, Default, Args, Deserialize, Serialize)]
    #[serde(rename_all = "kebab-case", default)]
    #[command(next_help_heading = heading::TREE)]
    pub struct BuildArgs {
        /// Architectures with modes, separated by commas, such as x64.release,ia32.debug.
        #[arg(long, value_name = "ARCH.MODE", conflicts_with_all = ["arch", "mode"])]
        pub arch_and_mode: Option<String>,
        /// Use the latest build in out.gn.
        #[arg(long, conflicts_with_all = ["outdir", "buildbot"])]
        pub gn: bool,
        /// Look for builds in OUTDIR/MODE, with MODE as given (Release), as on V8's bots.
        #[arg(long)]
        pub buildbot: bool,
    }
}

options! {
    /// The options, each spelled as in V8.
    #[derive(Clone, Debug, Default, Args, Deserialize, Serialize)]
    #[serde(rename_all = "kebab-case", default)]
    #[command(next_help_heading = "Build flags, if there is no v8_build_config.json")]
    pub struct BuildFlags {
        /// The build has AddressSanitizer.
        #[arg(long)]
        asan: bool,
        /// The build has MemorySanitizer.
        #[arg(long)]
        msan: bool,
        /// The build has ThreadSanitizer.
        #[arg(long)]
        tsan: bool,
        /// The build has UndefinedBehaviorSanitizer's vptr checks.
        #[arg(long)]
        ubsan_vptr: bool,
        /// The build has control-flow integrity checks.
        #[arg(long)]
        cfi_vptr: bool,
        /// The build has no internationalization support.
        #[arg(long, alias = "noi18n")]
        no_i18n: bool,
        /// The build has no startup snapshot.
        #[arg(long, alias = "nosnap")]
        no_snap: bool,
        /// The build has DCHECKs in release mode.
        #[arg(long)]
        dcheck_always_on: bool,
        /// The build verifies that runs are predictable.
        #[arg(long)]
        predictable: bool,
        /// The build measures coverage with gcov. This only selects rules in status files; it does not turn coverage
        /// on.
        #[arg(long)]
        gcov_coverage: bool,
        /// The build is for ARM without VFP3. Also applies to builds with v8_build_config.json.
        #[arg(long)]
        pub novfp3: bool,
        /// Also run the tests that status files skip on simulators of other processors, because they are slow there.
        #[arg(long, help_heading = heading::SELECTION)]
        pub dont_skip_slow_simulator_tests: bool,
    }
}

impl BuildFlags {
    /// Returns the names of those that were given, as far as they say how the build was made.
    pub fn made_with(&self) -> Vec<&'static str> {
        let mut given = Vec::new();
        for (is_given, name) in [
            (self.asan, "asan"),
            (self.msan, "msan"),
            (self.tsan, "tsan"),
            (self.ubsan_vptr, "ubsan-vptr"),
            (self.cfi_vptr, "cfi-vptr"),
            (self.no_i18n, "no-i18n"),
            (self.no_snap, "no-snap"),
            (self.dcheck_always_on, "dcheck-always-on"),
            (self.predictable, "predictable"),
            (self.gcov_coverage, "gcov-coverage"),
        ] {
            if is_given {
                given.push(name);
            }
        }
        given
    }
}
