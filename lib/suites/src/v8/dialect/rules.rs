//! The rules of one V8 version, including how a build's configuration maps to properties for the
//! runner and variables for status files.

use std::time::Duration;

use flotilla_messages::CommandArg;

use super::suite_rules::{CommandPart, SuiteRuleSet};
use crate::common::options::ShardingMethod;
use crate::expectations::KeywordVocabulary;

/// The rules of one version.
#[derive(Clone, Copy, Debug)]
pub struct V8Dialect {
    /// What users see these rules called: one of the versions that have them, such as `V8 9.2`.
    pub name: &'static str,
    /// The order of a command line's parts.
    pub order: &'static [CommandPart],
    /// The mode's flags in debug builds.
    pub debug_flags: &'static [&'static str],
    /// Additional flags for debug builds with a given property (V8 11.1 `_custom_debug_mode`).
    pub debug_flags_by_property: &'static [(BuildProperty, &'static str)],
    /// The mode's flags in release builds.
    pub release_flags: &'static [&'static str],
    /// Flags that the runner adds after the mode's.
    pub runner_flags: &'static [&'static str],
    /// The flags of `--gc-stress`.
    pub gc_stress_flags: &'static [&'static str],
    /// Extra flags of builds with AddressSanitizer.
    pub asan_flags: &'static [&'static str],
    /// Whether [`Self::asan_flags`] apply only to tests that d8 runs, after all other extra flags
    /// (V8 12.2).
    pub asan_flags_for_d8: bool,
    /// The tests that predictable builds run.
    pub predictable: PredictableBuildRules,
    /// Extra flags of predictable builds.
    pub predictable_flags: &'static [&'static str],
    /// Extra flags of builds without a snapshot.
    pub no_snapshot_flags: &'static [&'static str],
    /// How a build's configuration is read.
    pub build: BuildRules,
    /// Additional `ASAN_OPTIONS` for component (shared library) builds.
    pub asan_options_of_components: &'static [&'static str],
    /// Whether builds with `memory_corruption_api` run without LeakSanitizer (V8 15.6).
    pub corruption_api_disables_lsan: bool,
    /// The environment variables of builds with `sandbox_hardware_support` (V8 15.6).
    pub hardware_sandbox_env: &'static [(&'static str, &'static str)],
    /// Status variables, each with the extra flag that makes it true.
    pub flag_variables: &'static [(&'static str, &'static str)],
    /// Whether FUZZTEST_PRNG_SEED, in suites that set it, is the test's random seed in Base64
    /// (after V8 13.8).
    pub seeds_fuzz_tests: bool,
    /// Whether test files are passed as paths relative to the root (V8 15.6).
    pub relative_paths: bool,
    /// The path of the tree's symbolizer, relative to the root, in arm64 builds that run on arm64.
    /// `None` if they use the same symbolizer as other builds (V8 13.8).
    pub arm64_symbolizer: Option<&'static str>,
    /// The test timeouts.
    pub timeouts: TimeoutRules,
    /// The grace period between SIGTERM and SIGKILL when a test times out (V8 10.6:
    /// [`TERM_GRACE`]). `None` means an immediate SIGKILL.
    pub term_grace: Option<Duration>,
    /// The constants available to conditions besides variant names, for trees whose `statusfile.py`
    /// does not list them.
    pub constants: &'static [&'static str],
    /// Variables that are false even if a variant has the same name.
    pub false_variables: &'static [&'static str],
    /// Variables with the value `None`, which is unequal to everything else.
    pub none_variables: &'static [&'static str],
    /// The suites.
    pub suites: &'static SuiteRuleSet,
    /// The variants with their flags, for trees that have no table of them.
    pub variants: &'static [(&'static str, &'static [&'static str])],
    /// The variants that run first.
    pub slow_variants: &'static [&'static str],
    /// Variant aliases, for trees that have no table of them. `dev` is the default for
    /// `--variants`.
    pub aliases: &'static [(&'static str, &'static [&'static str])],
    /// How contradictory flags are detected.
    pub contradictions: FlagContradictionRules,
    /// Whether HEAVY implies SLOW (V8 9.3 to 12.0).
    pub heavy_is_slow: bool,
    /// Whether HEAVY tests run before SLOW ones (V8 12.1).
    pub heavy_first: bool,
    /// Whether status file outcomes filter tests before variants are applied as well as after
    /// (until V8 10.4).
    pub filters_before_variants: bool,
    /// Whether the base name of a message test ends in `.js` regardless of its file's extension.
    pub message_basename_is_js: bool,
    /// The placeholders of message test templates, and the output lines that are ignored.
    pub message_rules: MessageTestRules,
    /// Whether a webkit test passes if it prints nothing and its exit code is 0 (V8 10.4).
    pub blank_webkit_passes: bool,
    /// Whether the inspector judge checks the exit code. The webkit judge always does.
    pub lines_exit_code_counts: bool,
    /// Whether the webkit, inspector and message judges ignore lines that start with `WARNING:
    /// linker:`.
    pub skip_linker_warnings: bool,
    /// Whether the webkit and inspector judges ignore lines that start with `###`.
    pub lines_skip_hashes: bool,
    /// Whether the webkit and inspector judges ignore all warnings about unknown flags (V8 15.6).
    pub lines_skip_unknown_flags: bool,
    /// Whether the webkit and inspector judges ignore lines that start with `V8 is running with`.
    pub lines_skip_banners: bool,
    /// Whether the webkit and inspector judges compare every block between `==` lines (V8 15.6).
    pub lines_every_block: bool,
    /// The rules of the filecheck suite.
    pub filecheck: FileCheckRules,
    /// Whether the message judge checks the exit code.
    pub template_exit_code_counts: bool,
    /// The rules of V8's test262 suite.
    pub test262: Test262Rules,
    /// Where builds are, and whether they have a configuration.
    pub layout: BuildDirLayout,
    /// The keywords of status files, for trees whose `statusfile.py` does not list them.
    pub vocabulary: KeywordVocabulary,
    /// Whether flags in sources support shell quoting.
    pub quoted_flags: bool,
    /// Whether flags from `--extra-flags` are kept even if they are in
    /// [`V8SuiteRules::removed_flags`].
    pub keeps_extra_flags: bool,
    /// How tests are divided among shards.
    pub sharding: ShardingMethod,
    /// test262: flags by feature, for trees whose `testcfg.py` has no such table.
    pub feature_flags: &'static [(&'static str, &'static str)],
    /// Whether a flaky test, which fails and then passes on a rerun, fails the run (V8 12.0
    /// testproc/progress.py), unless `--flaky` overrides this.
    pub flaky_fails: bool,
}

/// The tests that predictable builds run, and how they are judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PredictableBuildRules {
    /// All tests. Runs that print no allocation hash are treated as equal (until V8 6.5).
    All,
    /// Tests that are not expected to fail (V8 6.6 to 7.0).
    Positive,
    /// Tests that are not expected to fail and that d8 runs (V8 7.1).
    PositiveOnD8,
}

/// How contradictory flags are detected (V8 `objects/testcase.py`, `expected_outcomes`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlagContradictionRules {
    /// Whether arguments that do not start with `--` are ignored, and a flag contradicts its
    /// negation (V8 9.3).
    pub negations: bool,
    /// Whether a test's flag is compatible with an identical extra flag (V8 12.7).
    pub same_flag_agrees: bool,
    /// Whether all flags on the command line are checked rather than only the file's, and V8's
    /// flags that disable its check are respected (V8 13.2).
    pub whole_command: bool,
    /// Whether a flag with a value, such as `--size=1`, has no negation (V8 15.6 `variants.py`,
    /// `negate_flag`).
    pub values_lack_negation: bool,
    /// Whether `--fuzzing` disables the check for all flags, not only for those after it (V8 15.6).
    pub fuzzing_covers_all: bool,
    /// Whether `--no-abort-on-contradictory-flags` disables the check for the flags after it (until
    /// V8 13.8).
    pub honors_no_abort_flag: bool,
    /// Whether `--flag-processing-mode=ignore-contradictions` disables the check for the flags
    /// after it (V8 15.6).
    pub processing_mode_switch: bool,
    /// Whether `--allow-overwriting-for-next-flag` disables the check for one flag (until V8 13.8).
    pub overwriting_switch: bool,
}

/// What the filecheck suite checks besides stdout (V8 `outproc/filecheck.py`,
/// `test/filecheck/testcfg.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileCheckRules {
    /// The exit codes that tests must have.
    pub exit: FileCheckExit,
    /// Whether stderr is checked after stdout (V8 15.6).
    pub with_stderr: bool,
}

/// The exit codes that filecheck tests must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileCheckExit {
    /// Any (until V8 13.8).
    Any,
    /// 0 for all tests.
    Zero,
    /// Non-zero for tests whose names start with `crash`, and 0 for the others (V8 14.3).
    ByName,
    /// Some tests must exit with a non-zero code, but the suite's `testcfg.py` selects them by an
    /// unrecognized rule.
    Unknown,
}

/// The placeholders of message test templates, and the output lines that are ignored (V8
/// `outproc/message.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageTestRules {
    /// Whether the `{ADDRESS}` placeholder is supported (V8 11.6).
    pub addresses: bool,
    /// Whether `{NUMBER}` may be negative (V8 13.5).
    pub negative_numbers: bool,
    /// Lines of output that are ignored.
    pub ignored_lines: &'static [&'static str],
    /// Prefixes of additional lines that are ignored (V8 15.6).
    pub ignored_prefixes: &'static [&'static str],
}

/// The rules of V8's test262 suite (`test/test262/testcfg.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Test262Rules {
    /// Whether a test with the flag `raw` runs without the harness (V8 10.9).
    pub raw_has_no_harness: bool,
    /// The harness file of tests with the flag `async` (V8 11.3).
    pub async_file: Option<&'static str>,
    /// The harness file of tests with the feature `source-phase-imports` (V8 12.9).
    pub module_source_file: Option<&'static str>,
    /// Whether an entry of FEATURE_FLAGS can have several flags (V8 11.4).
    pub splits_feature_flags: bool,
    /// Whether an asynchronous test must print that it is complete (V8 11.8).
    pub async_must_complete: bool,
    /// Whether a test in `staging` is listed only once if V8 has a local version of it (V8 12.7).
    pub local_staging_once: bool,
    /// Whether a test with the flag `CanBlockIsFalse` runs with `--no-can-block` (after V8 13.8).
    pub no_can_block: bool,
}

/// Test timeouts: the default in seconds, and the factors that scale it.
#[derive(Clone, Copy, Debug)]
pub struct TimeoutRules {
    /// The base timeout in seconds, unless `--timeout` overrides it.
    pub default: f64,
    /// The factor for debug builds.
    pub debug_factor: f64,
    /// The factor for slow architectures.
    pub slow_arch_factor: f64,
    /// The slow architectures, for trees that have no SLOW_ARCHS.
    pub slow_archs: &'static [&'static str],
    /// The factors for builds in which a given status variable is true, for trees that have no such
    /// table. [`SANITIZED`] matches any sanitizer.
    pub build_factors: &'static [(&'static str, f64)],
    /// The factors for command-line arguments. A factor applies once, even if its argument is
    /// repeated.
    pub arg_factors: &'static [(&'static str, f64)],
    /// Whether [`Self::arg_factors`] also apply to arguments that occur only in the test's source.
    pub counts_source_flags: bool,
    /// The factor for tests marked SLOW.
    pub slow_factor: f64,
    /// A factor for all tests.
    pub overall_factor: f64,
}

impl TimeoutRules {
    /// Returns the product of the factors for a command line's arguments. `source_flags` contains
    /// the flags from the test's source.
    pub fn factor_for_args(&self, args: &[CommandArg], source_flags: &[String]) -> f64 {
        let mut product = 1.0;
        for (word, factor) in self.arg_factors {
            let is_word = |arg: &&CommandArg| matches!(arg, CommandArg::Text(text) if text == word);
            // `args` includes the source's flags. If those are to be ignored, the factor applies
            // only if the argument also occurs elsewhere.
            let ignored = !self.counts_source_flags && source_flags.iter().any(|flag| flag == word);
            if args.iter().filter(is_word).count() > usize::from(ignored) {
                product *= factor;
            }
        }
        product
    }
}

/// The name for builds with any sanitizer in V8's table of timeout factors.
pub const SANITIZED: &str = "use_sanitizer";

/// Where builds are, and whether they have a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildDirLayout {
    /// In `--outdir` or its `build` subdirectory, with a `v8_build_config.json`.
    Configured,
    /// As [`Self::Configured`], or in `OUTDIR/ARCH.MODE`.
    PerMode,
}

/// One version's rules for builds.
#[derive(Clone, Copy, Debug)]
pub struct BuildRules {
    /// The keys of `v8_build_config.json`, unless the upstream runner lists them.
    pub keys: BuildConfigKeys,
    /// The key of the architecture.
    pub arch_key: &'static str,
    /// The properties that the runner itself uses, each with its status variable. A leading `!`
    /// negates the variable. A property that is not listed is always false.
    pub properties: &'static [(BuildProperty, &'static str)],
    /// Former variable names, each with its current name; `!` negates as above. Conditions in trees
    /// of unknown version may use both.
    pub renamed: &'static [(&'static str, &'static str)],
    /// The meaning of `dcheck_always_on` in a build without `is_debug`.
    pub dchecks: DcheckRule,
    /// How to detect that tests run on a simulator.
    pub simulator: SimulatorDetection,
    /// How to detect a build without SIMD (`no_simd_hardware`).
    pub no_simd: NoSimdRule,
}

/// The keys of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub enum BuildConfigKeys {
    /// These keys, each of which defines a status variable.
    Named(&'static [BuildConfigKey]),
    /// All keys of the configuration; each is a status variable of the same name (V8 11.5
    /// `build_config.py`).
    Every {
        /// The keys without which V8's runner does not start.
        required: &'static [&'static str],
        /// The variables that are assumed if there is no build, with their values.
        unbuilt: &'static [(&'static str, bool)],
    },
}

/// A key of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub struct BuildConfigKey {
    /// The key.
    pub key: &'static str,
    /// The status variable that the key defines.
    pub variable: &'static str,
    /// Whether the variable is the negation of the key.
    pub inverted: bool,
    /// What V8's runner prints under "Autodetected" when the variable is true, if anything.
    pub shown: Option<&'static str>,
    /// The variable's value in trees without a build configuration.
    pub unbuilt: bool,
}

/// A property of a build that the runner itself uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildProperty {
    /// The build is for Android.
    Android,
    /// The build has AddressSanitizer.
    Asan,
    /// The build has control flow integrity checks.
    Cfi,
    /// The build consists of shared libraries.
    ComponentBuild,
    /// The build checks assertions, regardless of its mode.
    Dchecks,
    /// The build is a debug build.
    Debug,
    /// The build is for iOS.
    Ios,
    /// The build has MemorySanitizer.
    Msan,
    /// The build has no internationalization.
    NoI18n,
    /// The build has no snapshot.
    NoSnapshot,
    /// The build is for predictable runs.
    Predictable,
    /// The build supports enabling slow assertions.
    SlowDchecks,
    /// The build has ThreadSanitizer.
    Tsan,
    /// The build has UndefinedBehaviorSanitizer.
    Ubsan,
    /// The build supports enabling the heap verifier.
    VerifyHeap,
}

impl BuildProperty {
    /// The sanitizer properties.
    pub const SANITIZERS: [Self; 5] = [Self::Asan, Self::Cfi, Self::Msan, Self::Tsan, Self::Ubsan];
}

/// The meaning of `dcheck_always_on` in builds that are not debug builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DcheckRule {
    /// No effect.
    Ignored,
    /// Status files see `mode == debug`.
    StatusOnly,
    /// Status files see `mode == debug`, and the build has a separate mode, `release+dchecks`, with
    /// the timeouts of a debug build.
    Mode,
}

/// How to detect that tests run on a simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SimulatorDetection {
    /// If the build's `target_cpu` is not its `v8_target_cpu`.
    Configured,
    /// If this key of the build's configuration is true (V8 11.5).
    Key(&'static str),
    /// If the architecture is one of these and not this machine's.
    Foreign(&'static [&'static str]),
}

/// The conditions under which a build is treated as lacking SIMD.
#[derive(Clone, Copy, Debug)]
pub struct NoSimdRule {
    /// One of these is among the extra flags.
    pub flags: &'static [&'static str],
    /// The build's architecture is one of these.
    pub archs: &'static [&'static str],
    /// The build is for loong64, and runs on a simulator or on a processor without LSX (V8 15.6).
    pub without_lsx: bool,
    /// The build's architecture is one of these and it does not use MSA on revision 6. The other
    /// conditions do not apply to these architectures.
    pub archs_needing_msa: &'static [&'static str],
}
