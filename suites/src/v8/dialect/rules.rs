//! The rules of one version, also about how a build's configuration becomes properties for the
//! runner and variables for status files.

use std::time::Duration;

use flotilla_messages::Arg;

use super::suite_rules::{Part, Suites};
use crate::expectations::{Syntax, Vocabulary};
use crate::kit::options::Sharding;

/// The rules of one version.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// The version whose rules these are, such as `V8 9.2`.
    pub name: &'static str,
    /// The order of a command line's parts.
    pub order: &'static [Part],
    /// The mode's flags in debug builds.
    pub debug_flags: &'static [&'static str],
    /// Further flags of debug builds that have a property (V8 11.1 `_custom_debug_mode`).
    pub debug_flags_by_property: &'static [(Property, &'static str)],
    /// The mode's flags in release builds.
    pub release_flags: &'static [&'static str],
    /// Flags of the runner itself, after the mode's.
    pub runner_flags: &'static [&'static str],
    /// Flags of the runner itself when the number fuzzer runs the tests.
    pub number_fuzzer_flags: &'static [&'static str],
    /// The flags of `--gc-stress`.
    pub gc_stress_flags: &'static [&'static str],
    /// Extra flags of builds with AddressSanitizer.
    pub asan_flags: &'static [&'static str],
    /// Whether only tests that d8 runs get [`Self::asan_flags`], after all other extra flags (V8 12.2).
    pub asan_flags_for_d8: bool,
    /// The tests that predictable builds run.
    pub predictable: Predictable,
    /// Extra flags of predictable builds.
    pub predictable_flags: &'static [&'static str],
    /// Extra flags of builds without a snapshot.
    pub no_snapshot_flags: &'static [&'static str],
    /// How a build's configuration is read.
    pub build: BuildRules,
    /// Further words of `ASAN_OPTIONS` in builds whose parts are shared libraries.
    pub asan_options_of_components: &'static [&'static str],
    /// Whether builds with `memory_corruption_api` run without LeakSanitizer (V8 15.6).
    pub corruption_api_leaks: bool,
    /// The environment variables of builds with `sandbox_hardware_support` (V8 15.6).
    pub hardware_sandbox_env: &'static [(&'static str, &'static str)],
    /// Status variables, each with the extra flag that makes it true.
    pub flag_variables: &'static [(&'static str, &'static str)],
    /// Whether FUZZTEST_PRNG_SEED, in suites that set it, is the test's random seed in Base64 (after V8 13.8).
    pub seeds_fuzz_tests: bool,
    /// Whether tests get their files by paths relative to the root (V8 15.6).
    pub relative_paths: bool,
    /// The path of the tree's symbolizer, relative to the root, in arm64 builds that run on arm64. `None` if they use
    /// the same symbolizer as other builds (V8 13.8).
    pub arm64_symbolizer: Option<&'static str>,
    /// Time limits of tests.
    pub timeouts: Timeouts,
    /// Time between SIGTERM and SIGKILL when a test times out (V8 10.6: [`TERM_GRACE`]). `None` means SIGKILL at once.
    pub term_grace: Option<Duration>,
    /// Constants of conditions besides the variants' names, for trees whose `statusfile.py` does not list them.
    pub constants: &'static [&'static str],
    /// Variables that are false even if a variant has the same name.
    pub variables: &'static [&'static str],
    /// Variables with the value `None`, which is unequal to everything else.
    pub none_variables: &'static [&'static str],
    /// The suites.
    pub suites: &'static Suites,
    /// The variants with their flags, for trees that have no table of them.
    pub variants: &'static [(&'static str, &'static [&'static str])],
    /// The variants that run first.
    pub slow_variants: &'static [&'static str],
    /// Aliases of variants, for trees that have no table of them. `dev` is the default of `--variants`.
    pub aliases: &'static [(&'static str, &'static [&'static str])],
    /// How flags that contradict each other are recognised.
    pub contradictions: Contradictions,
    /// Whether a test marked HEAVY also counts as marked SLOW (V8 9.3 to 12.0).
    pub heavy_is_slow: bool,
    /// Whether HEAVY tests run before SLOW ones (V8 12.1).
    pub heavy_first: bool,
    /// Whether outcomes of status files filter tests before variants are applied as well as after (until V8 10.4).
    pub filters_before_variants: bool,
    /// Whether the base name of a message test ends in `.js` whatever its file's extension is.
    pub message_basename_is_js: bool,
    /// The placeholders of message test templates, and the output lines that are ignored.
    pub templates: Templates,
    /// Whether a webkit test passes if it prints nothing and its exit code is 0 (V8 10.4).
    pub blank_webkit_passes: bool,
    /// Whether the judge of inspector checks the exit code. The judge of webkit always does.
    pub lines_exit_code_counts: bool,
    /// Whether the judges of webkit, inspector and message ignore lines that start with `WARNING: linker:`.
    pub skip_linker_warnings: bool,
    /// Whether the judges of webkit and inspector ignore lines that start with `###`.
    pub lines_skip_hashes: bool,
    /// Whether the judges of webkit and inspector ignore the warnings about all unknown flags (V8 15.6).
    pub lines_skip_unknown_flags: bool,
    /// Whether the judges of webkit and inspector compare every block between `==` lines (V8 15.6).
    pub lines_every_block: bool,
    /// The rules of the suite filecheck.
    pub filecheck: FileCheckRules,
    /// Whether the judge of message checks the exit code.
    pub template_exit_code_counts: bool,
    /// The rules of V8's own suite test262.
    pub test262: Test262Rules,
    /// Where builds are, and whether they have a configuration.
    pub layout: Layout,
    /// The words of status files, for trees whose `statusfile.py` does not list them.
    pub vocabulary: Vocabulary,
    /// The syntax of status files.
    pub status_syntax: Syntax,
    /// Whether SLOW tests are skipped.
    pub skips_slow: bool,
    /// Whether flags in sources can be quoted as for a shell.
    pub quoted_flags: bool,
    /// Whether flags from `--extra-flags` are kept even if they are in [`SuiteRules::removed_flags`].
    pub keeps_extra_flags: bool,
    /// How tests are divided among shards.
    pub sharding: Sharding,
    /// Whether tests get `--random-seed=`.
    pub passes_seed: bool,
    /// Whether the tests of suites that only run in the variant `default` run even if it is not selected.
    pub default_suites_always: bool,
    /// test262: flags by feature, for trees whose `testcfg.py` has no such table.
    pub feature_flags: &'static [(&'static str, &'static str)],
    /// Whether a flaky test, which fails and passes in a rerun, makes the run fail (V8 12.0 testproc/progress.py),
    /// unless `--flaky` overrides it.
    pub flaky_fails: bool,
    /// Whether `test_schedule.log` and `memory_stats.log` are written beside `--json-report` (V8 12.0
    /// base_runner.py).
    pub writes_logs: bool,
}

/// The tests that predictable builds run, and how they are judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Predictable {
    /// All tests. Runs that print no hash of their allocations count as equal (until V8 6.5).
    All,
    /// Tests that are not expected to fail (V8 6.6 to 7.0).
    Positive,
    /// Tests that are not expected to fail and that d8 runs (V8 7.1).
    PositiveOnD8,
}

/// How flags that contradict each other are recognised (V8 `objects/testcase.py`, `expected_outcomes`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contradictions {
    /// Whether words that do not start with `--` are ignored, and whether a flag contradicts its own negation (V8 9.3).
    pub negations: bool,
    /// Whether a test's flag does not contradict an extra flag that is the very same flag (V8 12.7).
    pub same_flag_agrees: bool,
    /// Whether all flags of the command line count rather than only those of the file, and whether V8's flags that
    /// switch off its own check are respected (V8 13.2).
    pub whole_command: bool,
    /// Whether a flag with a value, such as `--size=1`, has no negation (V8 15.6 `variants.py`, `negate_flag`).
    pub values_lack_negation: bool,
    /// Whether `--fuzzing` switches the check off for all flags, not only for those after it (V8 15.6).
    pub fuzzing_covers_all: bool,
    /// Whether `--no-abort-on-contradictory-flags` switches the check off for the flags after it (until V8 13.8).
    pub no_abort_switch: bool,
    /// Whether `--flag-processing-mode=ignore-contradictions` does (V8 15.6).
    pub processing_mode_switch: bool,
    /// Whether `--allow-overwriting-for-next-flag` switches the check off for one flag (until V8 13.8).
    pub overwriting_switch: bool,
}

/// What the suite filecheck checks besides stdout (V8 `outproc/filecheck.py`, `test/filecheck/testcfg.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileCheckRules {
    /// The exit codes that tests must have.
    pub exit: FileCheckExit,
    /// Whether stderr is checked after stdout (V8 15.6).
    pub with_stderr: bool,
}

/// The exit codes that tests of the suite filecheck must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileCheckExit {
    /// Any (until V8 13.8).
    Any,
    /// 0 for all tests.
    Zero,
    /// Not 0 for tests whose names begin with `crash`, and 0 for the others (V8 14.3).
    ByName,
    /// Some tests must not exit with 0, but the suite's `testcfg.py` chooses them by a rule that is not known.
    Unknown,
}

/// The placeholders of message test templates, and the output lines that are ignored (V8 `outproc/message.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Templates {
    /// Whether `{ADDRESS}` stands for an address (V8 11.6).
    pub addresses: bool,
    /// Whether `{NUMBER}` may be negative (V8 13.5).
    pub negative_numbers: bool,
    /// Lines of output that are ignored.
    pub ignored_lines: &'static [&'static str],
    /// Beginnings of further lines that are ignored (V8 15.6).
    pub ignored_prefixes: &'static [&'static str],
}

/// The rules of V8's own suite test262 (`test/test262/testcfg.py`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Test262Rules {
    /// Whether a test with the flag `raw` gets no harness (V8 10.9).
    pub raw_has_no_harness: bool,
    /// The harness file of tests with the flag `async` (V8 11.3).
    pub async_file: Option<&'static str>,
    /// The harness file of tests with the feature `source-phase-imports` (V8 12.9).
    pub module_source_file: Option<&'static str>,
    /// Whether an entry of FEATURE_FLAGS can have several flags (V8 11.4).
    pub splits_feature_flags: bool,
    /// Whether an asynchronous test must print that it is complete (V8 11.8).
    pub async_must_complete: bool,
    /// Whether a test of `staging` is listed once if V8 has its own version of it (V8 12.7).
    pub local_staging_once: bool,
    /// Whether a test with the flag `CanBlockIsFalse` gets `--no-can-block` (after V8 13.8).
    pub no_can_block: bool,
}

/// Time limits of tests: the default in seconds, and factors.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The time limit in seconds before all factors, unless `--timeout` sets it.
    pub default: f64,
    /// The factor of debug builds.
    pub debug: f64,
    /// The factor of slow architectures.
    pub slow_arch: f64,
    /// The slow architectures, for trees that have no SLOW_ARCHS.
    pub slow_archs: &'static [&'static str],
    /// Factors of builds by the status variable that is true for them, for trees that have no such table. [`SANITIZED`]
    /// stands for any sanitizer.
    pub builds: &'static [(&'static str, f64)],
    /// Factors of words on the command line. A word that occurs several times counts once.
    pub words: &'static [(&'static str, f64)],
    /// Whether [`Self::words`] also count if only the test's source has them.
    pub words_in_source: bool,
    /// The factor of tests marked SLOW.
    pub slow: f64,
    /// A factor of all tests.
    pub always: f64,
}

impl Timeouts {
    /// Returns the product of the factors of the words in a command line. `source` has the flags from the test's source.
    pub fn factor_of_words(&self, args: &[Arg], source: &[String]) -> f64 {
        let mut product = 1.0;
        for (word, factor) in self.words {
            let is_word = |arg: &&Arg| matches!(arg, Arg::Text(text) if text == word);
            // `args` includes the source's flags. Where these do not count, the word must occur once more.
            let ignored = !self.words_in_source && source.iter().any(|flag| flag == word);
            if args.iter().filter(is_word).count() > usize::from(ignored) {
                product *= factor;
            }
        }
        product
    }
}

/// V8's name, among its factors for time limits, for builds with any sanitizer.
pub const SANITIZED: &str = "use_sanitizer";

/// Where builds are, and whether they have a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// In `--outdir` or its `build`, with a `v8_build_config.json`.
    Configured,
    /// As [`Self::Configured`], or in `OUTDIR/ARCH.MODE`.
    PerMode,
}

/// The rules of one version about builds.
#[derive(Clone, Copy, Debug)]
pub struct BuildRules {
    /// The keys of `v8_build_config.json`, unless the tree's own runner lists them.
    pub keys: ConfigKeys,
    /// The key of the architecture.
    pub arch_key: &'static str,
    /// The properties that the runner itself uses, with the status variable that holds each. `!` before a variable
    /// negates it. A property that is not listed never holds.
    pub properties: &'static [(Property, &'static str)],
    /// Names that variables had in earlier versions, with their present names; `!` negates as above. Conditions of
    /// trees with no known version may use both.
    pub renamed: &'static [(&'static str, &'static str)],
    /// The meaning of `dcheck_always_on` in a build without `is_debug`.
    pub dchecks: Dchecks,
    /// When a run counts as one on a simulator.
    pub simulator: Simulator,
    /// When a build counts as one without SIMD (`no_simd_hardware`).
    pub no_simd: NoSimd,
}

/// The keys of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub enum ConfigKeys {
    /// These keys, each of which gives a status variable.
    Named(&'static [ConfigKey]),
    /// All keys of the configuration; each is a status variable of the same name (V8 11.5 `build_config.py`).
    Every {
        /// The keys without which V8's runner does not start.
        required: &'static [&'static str],
        /// The variables that are assumed if there is no build, with their values.
        unbuilt: &'static [(&'static str, bool)],
    },
}

/// A key of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    /// The key.
    pub key: &'static str,
    /// The status variable that the key gives.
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
pub enum Property {
    /// The build is for Android.
    Android,
    /// The build has AddressSanitizer.
    Asan,
    /// The build has control flow integrity checks.
    Cfi,
    /// The build's parts are shared libraries.
    ComponentBuild,
    /// The build checks assertions, whatever its mode.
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
    /// The build's slow assertions can be switched on.
    SlowDchecks,
    /// The build has ThreadSanitizer.
    Tsan,
    /// The build has UndefinedBehaviorSanitizer.
    Ubsan,
    /// The build's heap verifier can be switched on.
    VerifyHeap,
}

impl Property {
    /// The properties that stand for sanitizers.
    pub const SANITIZERS: [Self; 5] = [Self::Asan, Self::Cfi, Self::Msan, Self::Tsan, Self::Ubsan];
}

/// The meaning of `dcheck_always_on` in builds that are not debug builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dchecks {
    /// No effect.
    Ignored,
    /// Status files see `mode == debug`.
    StatusOnly,
    /// Status files see `mode == debug`, and the build has a mode of its own, `release+dchecks`, with the time limits
    /// of a debug build.
    Mode,
}

/// When a run counts as one on a simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Simulator {
    /// If the build's `target_cpu` is not its `v8_target_cpu`.
    Configured,
    /// If this key of the build's configuration is true (V8 11.5).
    Key(&'static str),
    /// If the architecture is one of these and not this machine's.
    Foreign(&'static [&'static str]),
}

/// When a build counts as one without SIMD.
#[derive(Clone, Copy, Debug)]
pub struct NoSimd {
    /// One of these is among the extra flags.
    pub flags: &'static [&'static str],
    /// The build's architecture is one of these.
    pub archs: &'static [&'static str],
    /// The build is for loong64, and runs on a simulator or on a processor without LSX (V8 15.6).
    pub without_lsx: bool,
    /// The build's architecture is one of these and it does not use MSA on revision 6. For these architectures, nothing
    /// else counts.
    pub archs_without_msa: &'static [&'static str],
}
