//! The rules of V8 9.2, the base of all others.

use super::builtin::VARIANTS_9_2;
use super::{
    AllowedDirectives, BuildConfigKey, BuildConfigKeys, BuildDirLayout, BuildProperty, BuildRules,
    CommandPart, DcheckRule, DialectSinceVersion, FileCheckExit, FileCheckRules,
    FlagContradictionRules, FuzzerShellNaming, JudgingMethod, ListingMethod, MessageTestRules,
    NoSimdRule, PredictableBuildRules, SANITIZED, SimulatorDetection, SuiteRuleSet, SuiteVariants,
    Test262Rules, TimeoutRules, V8Dialect, V8SuiteRules,
};
use crate::common::options::ShardingMethod;
use crate::expectations::KeywordVocabulary;
use crate::files::binary::ListingFormat;

/// The default rules for all suites. Each suite specifies only its differences from them.
pub(super) const SUITE: V8SuiteRules = V8SuiteRules {
    name: "",
    shell: "d8",
    shell_flags: &["--test"],
    test_dirs: &[""],
    extensions: &[".js", ".mjs"],
    excluded_files: &[],
    excluded_dirs: &[],
    excluded_dirs_without_i18n: &[],
    excluded_suffixes: &[],
    before: &[],
    after: &[],
    harness_optional: false,
    files_first: true,
    directives: NO_DIRECTIVES,
    flags: &[],
    removed_flags: &[],
    isolates: true,
    judging: JudgingMethod::ExitCode,
    env: &[],
    unset_env: &[],
    order: &[],
    listing: ListingMethod::Files,
    variants: SuiteVariants::All,
    top_dirs: &[],
    per_directory_script: None,
    source_flags: &[],
    proposals: false,
};

const NO_DIRECTIVES: AllowedDirectives = AllowedDirectives {
    flags: false,
    files: false,
    env: false,
    file_name: false,
    module: false,
    meta: false,
    quoted: false,
};

/// Only the `// Flags:` directive is supported.
pub(super) const ONLY_FLAGS: AllowedDirectives = AllowedDirectives {
    flags: true,
    ..NO_DIRECTIVES
};

pub(super) const MJSUNIT: V8SuiteRules = V8SuiteRules {
    name: "mjsunit",
    excluded_files: &["mjsunit.js", "mjsunit_numfuzz.js"],
    before: &["mjsunit.js"],
    harness_optional: true,
    directives: AllowedDirectives {
        files: true,
        env: true,
        file_name: true,
        ..ONLY_FLAGS
    },
    ..SUITE
};

pub(super) const MESSAGE: V8SuiteRules = V8SuiteRules {
    name: "message",
    directives: ONLY_FLAGS,
    removed_flags: &["--enable-slow-asserts"],
    isolates: false,
    judging: JudgingMethod::Template,
    ..SUITE
};

pub(super) const WEBKIT: V8SuiteRules = V8SuiteRules {
    name: "webkit",
    excluded_dirs: &["resources"],
    before: &["resources/standalone-pre.js"],
    after: &["resources/standalone-post.js"],
    directives: AllowedDirectives {
        files: true,
        file_name: true,
        ..ONLY_FLAGS
    },
    judging: JudgingMethod::Lines { comments: true },
    ..SUITE
};

pub(super) const INTL: V8SuiteRules = V8SuiteRules {
    name: "intl",
    excluded_files: &["assert.js", "utils.js"],
    before: &["assert.js", "utils.js"],
    directives: AllowedDirectives {
        env: true,
        ..ONLY_FLAGS
    },
    flags: &["--allow-natives-syntax"],
    // V8's runner deletes this variable from its environment (https://crbug.com/v8/8845).
    unset_env: &["LC_ALL"],
    ..SUITE
};

pub(super) const DEBUGGER: V8SuiteRules = V8SuiteRules {
    name: "debugger",
    excluded_files: &["test-api.js"],
    before: &["../mjsunit/mjsunit.js", "test-api.js"],
    files_first: false,
    directives: AllowedDirectives {
        files: true,
        ..ONLY_FLAGS
    },
    flags: &["--enable-inspector", "--allow-natives-syntax"],
    ..SUITE
};

pub(super) const INSPECTOR: V8SuiteRules = V8SuiteRules {
    name: "inspector",
    shell: "inspector-test",
    shell_flags: &[],
    excluded_files: &["protocol-test.js", "wasm-inspector-test.js"],
    excluded_dirs: &["resources"],
    before: &["protocol-test.js"],
    directives: ONLY_FLAGS,
    isolates: false,
    judging: JudgingMethod::Lines { comments: false },
    ..SUITE
};

pub(super) const TEST262: V8SuiteRules = V8SuiteRules {
    name: "test262",
    test_dirs: &["data/test", "local-tests/test"],
    excluded_dirs_without_i18n: &["intl402"],
    excluded_suffixes: &["_FIXTURE.js"],
    before: &[
        "data/harness/sta.js",
        "data/harness/assert.js",
        "harness-adapt.js",
    ],
    isolates: false,
    judging: JudgingMethod::Test262,
    ..SUITE
};

/// The command-line parts for tests that run without the mode's or the variant's flags.
const PLAIN: &[CommandPart] = &[CommandPart::Files, CommandPart::Seed, CommandPart::Extra];

pub(super) const MOZILLA: V8SuiteRules = V8SuiteRules {
    name: "mozilla",
    test_dirs: &["data"],
    top_dirs: &[
        "ecma", "ecma_2", "ecma_3", "js1_1", "js1_2", "js1_3", "js1_4", "js1_5",
    ],
    excluded_files: &["browser.js", "shell.js", "jsref.js", "template.js"],
    excluded_dirs: &["CVS", ".svn"],
    before: &["mozilla-shell-emulation.js"],
    per_directory_script: Some("shell.js"),
    flags: &["--expose-gc"],
    isolates: false,
    judging: JudgingMethod::Mozilla,
    ..SUITE
};

pub(super) const CCTEST: V8SuiteRules = V8SuiteRules {
    name: "cctest",
    shell: "cctest",
    shell_flags: &[],
    listing: ListingMethod::Binary(ListingFormat::Words),
    ..SUITE
};

pub(super) const UNITTESTS: V8SuiteRules = V8SuiteRules {
    name: "unittests",
    shell: "unittests",
    shell_flags: &[],
    listing: ListingMethod::Binary(ListingFormat::GoogleTest),
    variants: SuiteVariants::Default,
    ..SUITE
};

pub(super) const FUZZER: V8SuiteRules = V8SuiteRules {
    name: "fuzzer",
    shell: "",
    shell_flags: &[],
    order: PLAIN,
    listing: ListingMethod::Fuzzer {
        dirs: FUZZERS,
        naming: FuzzerShellNaming::First,
    },
    variants: SuiteVariants::Default,
    ..SUITE
};

/// The fuzzer directories of all versions until 13.2. A given tree may contain only some of them.
const FUZZERS: &[&str] = &[
    "inspector",
    "json",
    "multi_return",
    "parser",
    "regexp",
    "regexp_builtins",
    "wasm",
    "wasm_async",
    "wasm_call",
    "wasm_code",
    "wasm_compile",
    "wasm_data_section",
    "wasm_function_sigs_section",
    "wasm_globals_section",
    "wasm_imports_section",
    "wasm_memory_section",
    "wasm_names_section",
    "wasm_types_section",
];

pub(super) const BENCHMARKS: V8SuiteRules = V8SuiteRules {
    name: "benchmarks",
    listing: ListingMethod::Benchmarks {
        loads_gbemu_part2: true,
    },
    ..SUITE
};

pub(super) const MKGROKDUMP: V8SuiteRules = V8SuiteRules {
    name: "mkgrokdump",
    shell: "mkgrokdump",
    shell_flags: &[],
    order: PLAIN,
    listing: ListingMethod::ShellItself,
    judging: JudgingMethod::GrokDump,
    ..SUITE
};

pub(super) const DEBUGGING: V8SuiteRules = V8SuiteRules {
    name: "debugging",
    shell_flags: &[],
    order: &[CommandPart::Files],
    listing: ListingMethod::Python,
    excluded_files: &[
        "gdb_rsp.py",
        "testcfg.py",
        "__init__.py",
        "test_basic.py",
        "test_float.py",
        "test_memory.py",
        "test_trap.py",
    ],
    ..SUITE
};

pub(super) const WASM_JS: V8SuiteRules = V8SuiteRules {
    name: "wasm-js",
    extensions: &[".any.js"],
    test_dirs: &["tests"],
    before: &[
        "../mjsunit/mjsunit.js",
        "third_party/testharness.js",
        "testharness-additions.js",
        "report.js",
    ],
    after: &["after.js"],
    directives: AllowedDirectives {
        meta: true,
        ..NO_DIRECTIVES
    },
    source_flags: &["--wasm-staging"],
    proposals: true,
    isolates: false,
    ..SUITE
};

pub(super) const WASM_SPEC_TESTS: V8SuiteRules = V8SuiteRules {
    name: "wasm-spec-tests",
    test_dirs: &["tests"],
    source_flags: &["--experimental-wasm-reftypes"],
    proposals: true,
    isolates: false,
    ..SUITE
};

pub(super) const WASM_API_TESTS: V8SuiteRules = V8SuiteRules {
    name: "wasm-api-tests",
    shell: "wasm_api_tests",
    ..UNITTESTS
};

pub(super) const SUITES_9_2: SuiteRuleSet = SuiteRuleSet::new(&[
    MJSUNIT,
    MESSAGE,
    WEBKIT,
    INTL,
    DEBUGGER,
    INSPECTOR,
    TEST262,
    MOZILLA,
    CCTEST,
    UNITTESTS,
    FUZZER,
    BENCHMARKS,
    MKGROKDUMP,
    DEBUGGING,
    WASM_JS,
    WASM_SPEC_TESTS,
    WASM_API_TESTS,
]);

/// Creates a key whose variable is listed by name under "Autodetected".
pub(super) const fn key(key: &'static str, variable: &'static str) -> BuildConfigKey {
    BuildConfigKey {
        key,
        variable,
        inverted: false,
        shown: Some(variable),
        unbuilt: false,
    }
}

/// Creates a key whose variable is not listed under "Autodetected".
pub(super) const fn hidden_key(
    name: &'static str,
    variable: &'static str,
    unbuilt: bool,
) -> BuildConfigKey {
    BuildConfigKey {
        shown: None,
        unbuilt,
        ..key(name, variable)
    }
}

/// Creates a key whose variable is its negation.
pub(super) const fn inverted(name: &'static str, variable: &'static str) -> BuildConfigKey {
    BuildConfigKey {
        inverted: true,
        ..key(name, variable)
    }
}

// In the order in which V8's runners print what they detected.
const CONFIG_9_2: &[BuildConfigKey] = &[
    key("is_asan", "asan"),
    key("is_cfi", "cfi_vptr"),
    key("v8_control_flow_integrity", "control_flow_integrity"),
    hidden_key("v8_enable_concurrent_marking", "concurrent_marking", true),
    hidden_key("v8_enable_single_generation", "single_generation", false),
    key("dcheck_always_on", "dcheck_always_on"),
    key("is_gcov_coverage", "gcov_coverage"),
    hidden_key("is_android", "is_android", false),
    hidden_key("is_clang", "is_clang", false),
    hidden_key("is_debug", "is_debug", false),
    hidden_key("is_full_debug", "is_full_debug", false),
    key("is_msan", "msan"),
    inverted("v8_enable_i18n_support", "no_i18n"),
    key("v8_enable_verify_predictable", "predictable"),
    key("is_tsan", "tsan"),
    key("is_ubsan_vptr", "ubsan_vptr"),
    key("v8_enable_verify_csa", "verify_csa"),
    key("v8_enable_lite_mode", "lite_mode"),
    key("v8_enable_pointer_compression", "pointer_compression"),
    key(
        "v8_enable_pointer_compression_shared_cage",
        "pointer_compression_shared_cage",
    ),
    key("v8_enable_third_party_heap", "third_party_heap"),
    BuildConfigKey {
        shown: Some("webassembly"),
        unbuilt: true,
        ..key("v8_enable_webassembly", "has_webassembly")
    },
];

const CONSTANTS: &[&str] = &[
    "debug",
    "release",
    "big",
    "little",
    "android",
    "arm",
    "arm64",
    "ia32",
    "mips",
    "mipsel",
    "mips64",
    "mips64el",
    "x64",
    "ppc",
    "ppc64",
    "s390",
    "s390x",
    "macos",
    "windows",
    "linux",
    "aix",
    "r1",
    "r2",
    "r3",
    "r5",
    "r6",
    "riscv64",
    // Constants from other versions. Unused constants have no effect.
    "android_arm",
    "android_arm64",
    "android_ia32",
    "android_x64",
    "riscv32",
    "loong64",
    "zos",
    "bullhead",
    "panther",
    "fuchsia",
    "ios",
    "tvos",
    "x87",
    "x32",
    "nacl_ia32",
    "nacl_x64",
    "a64",
];

pub(super) const TIMEOUTS_9_2: TimeoutRules = TimeoutRules {
    default: 60.0,
    debug_factor: 4.0,
    slow_arch_factor: 4.5,
    slow_archs: &[
        "arm", "arm64", "mips", "mipsel", "mips64", "mips64el", "s390", "s390x", "riscv64",
    ],
    // ThreadSanitizer builds get two factors: one for `tsan`, and one for any sanitizer.
    build_factors: &[
        ("lite_mode", 2.0),
        ("predictable", 4.0),
        ("tsan", 1.5),
        (SANITIZED, 1.5),
        ("is_full_debug", 4.0),
    ],
    arg_factors: &[
        ("--stress-opt", 4.0),
        ("--jitless", 2.0),
        ("--no-opt", 2.0),
        ("--noenable-vfp3", 2.0),
    ],
    counts_source_flags: true,
    slow_factor: 4.0,
    overall_factor: 1.0,
};

const MODE_BEFORE_EXTRA: &[CommandPart] = &[
    CommandPart::Files,
    CommandPart::Seed,
    CommandPart::Mode,
    CommandPart::Extra,
    CommandPart::Variant,
    CommandPart::Source,
    CommandPart::Suite,
    CommandPart::Status,
];

/// The properties that the runner uses, for builds of V8 6.6 to 11.4, and of earlier versions with
/// `tools/run-tests.py`.
const PROPERTIES: &[(BuildProperty, &str)] = &[
    (BuildProperty::Android, "is_android"),
    (BuildProperty::Asan, "asan"),
    (BuildProperty::Cfi, "cfi_vptr"),
    (BuildProperty::ComponentBuild, "component_build"),
    (BuildProperty::Dchecks, "dcheck_always_on"),
    (BuildProperty::Debug, "is_debug"),
    (BuildProperty::Msan, "msan"),
    (BuildProperty::NoI18n, "no_i18n"),
    (BuildProperty::NoSnapshot, "no_snap"),
    (BuildProperty::Predictable, "predictable"),
    (BuildProperty::SlowDchecks, "slow_dchecks"),
    (BuildProperty::Tsan, "tsan"),
    (BuildProperty::Ubsan, "ubsan_vptr"),
    (BuildProperty::VerifyHeap, "verify_heap"),
];

/// The version from which these rules apply.
pub(super) const VERSIONS: &[DialectSinceVersion] = &[DialectSinceVersion::new(9, 2, &V9_2)];

/// The rules of V8 9.2, the base of all others.
pub const V9_2: V8Dialect = V8Dialect {
    name: "V8 9.2",
    order: MODE_BEFORE_EXTRA,
    debug_flags: &["--nohard-abort", "--enable-slow-asserts", "--verify-heap"],
    debug_flags_by_property: &[],
    release_flags: &["--nohard-abort"],
    runner_flags: &["--testing-d8-test-runner"],
    gc_stress_flags: &[
        "--gc-interval=500",
        "--stress-compaction",
        "--concurrent-recompilation-queue-length=64",
        "--concurrent-recompilation-delay=500",
        "--concurrent-recompilation",
        "--stress-flush-bytecode",
        "--wasm-code-gc",
        "--stress-wasm-code-gc",
    ],
    asan_flags: &["--invoke-weak-callbacks"],
    asan_flags_for_d8: false,
    predictable: PredictableBuildRules::PositiveOnD8,
    predictable_flags: &["--predictable", "--verify-predictable", "--no-inline-new"],
    no_snapshot_flags: &[],
    build: BuildRules {
        keys: BuildConfigKeys::Named(CONFIG_9_2),
        arch_key: "v8_target_cpu",
        properties: PROPERTIES,
        renamed: &[],
        dchecks: DcheckRule::Mode,
        simulator: SimulatorDetection::Configured,
        no_simd: NoSimdRule {
            // V8's list lacks a comma between two of its flags. Python joins them into a string
            // that matches nothing, so they are omitted here.
            flags: &[
                "--noenable-sse3",
                "--no-enable-ssse3",
                "--noenable-sse4-1",
                "--no-enable-sse4_1",
            ],
            archs: &[],
            without_lsx: false,
            archs_needing_msa: &["mips64el", "mipsel"],
        },
    },
    asan_options_of_components: &[],
    corruption_api_disables_lsan: false,
    hardware_sandbox_env: &[],
    flag_variables: &[("optimize_for_size", "--optimize-for-size")],
    seeds_fuzz_tests: false,
    relative_paths: false,
    arm64_symbolizer: None,
    timeouts: TIMEOUTS_9_2,
    term_grace: None,
    constants: CONSTANTS,
    false_variables: &[],
    none_variables: &[],
    suites: &SUITES_9_2,
    variants: VARIANTS_9_2,
    slow_variants: &["stress", "stress_snapshot", "nooptimization"],
    aliases: &[
        ("dev", &["default"]),
        (
            "more",
            &[
                "jitless",
                "stress",
                "stress_js_bg_compile_wasm_code_gc",
                "stress_incremental_marking",
            ],
        ),
        (
            "exhaustive",
            &[
                "jitless",
                "stress",
                "stress_js_bg_compile_wasm_code_gc",
                "stress_incremental_marking",
                "default",
            ],
        ),
        (
            "extra",
            &[
                "nooptimization",
                "future",
                "no_wasm_traps",
                "turboprop",
                "instruction_scheduling",
                "always_sparkplug",
            ],
        ),
    ],
    contradictions: FlagContradictionRules {
        negations: false,
        same_flag_agrees: false,
        whole_command: false,
        values_lack_negation: false,
        fuzzing_covers_all: false,
        honors_no_abort_flag: true,
        processing_mode_switch: false,
        overwriting_switch: true,
    },
    heavy_is_slow: false,
    heavy_first: false,
    filters_before_variants: true,
    message_basename_is_js: false,
    message_rules: MessageTestRules {
        addresses: false,
        negative_numbers: false,
        ignored_lines: &[],
        ignored_prefixes: &[],
    },
    blank_webkit_passes: false,
    lines_exit_code_counts: true,
    skip_linker_warnings: true,
    lines_skip_hashes: true,
    lines_skip_unknown_flags: false,
    lines_skip_banners: false,
    lines_every_block: false,
    filecheck: FileCheckRules {
        exit: FileCheckExit::Any,
        with_stderr: false,
    },
    template_exit_code_counts: true,
    test262: Test262Rules {
        raw_has_no_harness: false,
        async_file: None,
        module_source_file: None,
        splits_feature_flags: false,
        async_must_complete: false,
        local_staging_once: false,
        no_can_block: false,
    },
    layout: BuildDirLayout::Configured,
    vocabulary: KeywordVocabulary::Modern,
    quoted_flags: true,
    keeps_extra_flags: false,
    sharding: ShardingMethod::Hash,
    feature_flags: &[
        (
            "Intl.DateTimeFormat-dayPeriod",
            "--harmony-intl-dateformat-day-period",
        ),
        ("Intl.Locale-info", "--harmony_intl_locale_info"),
        (
            "Symbol.prototype.description",
            "--harmony-symbol-description",
        ),
        (
            "FinalizationRegistry",
            "--harmony-weak-refs-with-cleanup-some",
        ),
        ("WeakRef", "--harmony-weak-refs-with-cleanup-some"),
        ("host-gc-required", "--expose-gc-as=v8GC"),
        ("IsHTMLDDA", "--allow-natives-syntax"),
        ("top-level-await", "--harmony-top-level-await"),
        ("regexp-match-indices", "--harmony-regexp-match-indices"),
        ("regexp-named-groups", "--harmony-regexp-match-indices"),
        ("error-cause", "--harmony-error-cause"),
        ("import-assertions", "--harmony-import-assertions"),
    ],
    flaky_fails: false,
};
