//! The rules of V8 5.0 to 6.5, whose runner has no test processors.
//!
//! V8's classic runner has bugs that are not reproduced. In `runner`:
//!
//! - `--slow-tests=run` and `--pass-fail-tests=run` select the matching tests instead of nothing.
//! - A test that is selected both by a prefix and by its name runs only once.
//! - An expectation that has only a marker, such as `[SLOW]`, implies PASS. Upstream, it can never
//!   be met.
//! - Each build has its own timeout factor. Upstream, the factors of several architectures
//!   accumulate.
//! - In V8 5.6 to 5.9, inspector tests don't get a variant's flags, so they don't get its longer
//!   timeout either.
//! - In V8 5.0, the engine receives each file of the preparser suite once rather than twice. In
//!   templates, longer names are substituted first.
//! - A missing expected file fails only its test, and a program that can't list its tests causes
//!   exit code 5.

use super::v6_6::{DEBUGGER_7_6, INSPECTOR_7_6, INTL_7_1, MESSAGE_7_6, PREPARSER, V6_9};
use super::v9_2::{
    BENCHMARKS, CCTEST, FUZZER, INSPECTOR, MJSUNIT, MKGROKDUMP, MOZILLA, ONLY_FLAGS, SUITE,
    TEST262, UNITTESTS, WASM_SPEC_TESTS, WEBKIT, hidden_key, inverted, key,
};
use super::{
    AllowedDirectives, BuildConfigKey, BuildConfigKeys, BuildDirLayout, BuildRules, CommandPart,
    DcheckRule, DialectSinceVersion, FuzzerShellNaming, JudgingMethod, ListingMethod,
    PredictableBuildRules, SimulatorDetection, SuiteRuleSet, SuiteVariants, TimeoutRules,
    V8Dialect, V8SuiteRules,
};
use crate::common::options::ShardingMethod;
use crate::expectations::KeywordVocabulary;

/// The argument order for most suites: flags from the status file, the variant, the suite, the mode
/// and the source, then the files. Extra flags come last.
const ORDER: &[CommandPart] = &[
    CommandPart::Seed,
    CommandPart::Status,
    CommandPart::Variant,
    CommandPart::Suite,
    CommandPart::Mode,
    CommandPart::Source,
    CommandPart::Files,
    CommandPart::Extra,
];

/// The order for message tests, in which the source's flags precede the mode's.
const SOURCE_BEFORE_MODE: &[CommandPart] = &[
    CommandPart::Seed,
    CommandPart::Status,
    CommandPart::Variant,
    CommandPart::Source,
    CommandPart::Mode,
    CommandPart::Files,
    CommandPart::Extra,
];

/// The order for generated tests, which run without the mode's flags.
const NO_MODE: &[CommandPart] = &[
    CommandPart::Seed,
    CommandPart::Files,
    CommandPart::Status,
    CommandPart::Variant,
    CommandPart::Extra,
];

const JS: &[&str] = &[".js"];

const CLASSIC: V8SuiteRules = V8SuiteRules {
    extensions: JS,
    order: ORDER,
    ..SUITE
};

const MJSUNIT_5: V8SuiteRules = V8SuiteRules {
    excluded_files: &["mjsunit.js"],
    directives: AllowedDirectives {
        module: true,
        ..MJSUNIT.directives
    },
    extensions: JS,
    order: ORDER,
    ..MJSUNIT
};

const MESSAGE_5: V8SuiteRules = V8SuiteRules {
    order: SOURCE_BEFORE_MODE,
    variants: SuiteVariants::And("preparser"),
    ..MESSAGE_7_6
};

const PREPARSER_5: V8SuiteRules = V8SuiteRules {
    extensions: JS,
    order: NO_MODE,
    ..PREPARSER
};

const FUZZER_5: V8SuiteRules = V8SuiteRules {
    order: &[CommandPart::Seed, CommandPart::Files, CommandPart::Extra],
    listing: ListingMethod::Fuzzer {
        dirs: &["json", "parser", "regexp", "wasm", "wasm_asmjs"],
        naming: FuzzerShellNaming::First,
    },
    ..FUZZER
};

const BENCHMARKS_5: V8SuiteRules = V8SuiteRules {
    order: ORDER,
    variants: SuiteVariants::Fast,
    ..BENCHMARKS
};

/// The order in which the suite's flags come after the mode's.
const MODE_BEFORE_SUITE: &[CommandPart] = &[
    CommandPart::Seed,
    CommandPart::Status,
    CommandPart::Variant,
    CommandPart::Mode,
    CommandPart::Suite,
    CommandPart::Files,
    CommandPart::Extra,
];

const CCTEST_5: V8SuiteRules = V8SuiteRules {
    order: &[
        CommandPart::Seed,
        CommandPart::Status,
        CommandPart::Variant,
        CommandPart::Files,
        CommandPart::Mode,
        CommandPart::Extra,
    ],
    ..CCTEST
};

const UNITTESTS_5: V8SuiteRules = V8SuiteRules {
    order: &[
        CommandPart::Seed,
        CommandPart::Status,
        CommandPart::Variant,
        CommandPart::Suite,
        CommandPart::Mode,
        CommandPart::Extra,
    ],
    ..UNITTESTS
};

const PROMISES_5: V8SuiteRules = V8SuiteRules {
    name: "promises-aplus",
    order: MODE_BEFORE_SUITE,
    test_dirs: &["promises-tests/lib/tests"],
    before: &[
        "lib/global.js",
        "lib/require.js",
        "lib/mocha.js",
        "lib/adapter.js",
    ],
    after: &["lib/run-tests.js"],
    flags: &["--allow-natives-syntax"],
    isolates: false,
    judging: JudgingMethod::Promises,
    ..CLASSIC
};

/// The test262 suite, which places its flags among its files.
const TEST262_5: V8SuiteRules = V8SuiteRules {
    extensions: JS,
    order: MODE_BEFORE_SUITE,
    test_dirs: &["data/test"],
    excluded_suffixes: &[],
    ..TEST262
};

const SIMDJS_5: V8SuiteRules = V8SuiteRules {
    name: "simdjs",
    order: MODE_BEFORE_SUITE,
    listing: ListingMethod::SimdJs,
    judging: JudgingMethod::Mozilla,
    ..CLASSIC
};

const INTL_5: V8SuiteRules = V8SuiteRules {
    order: ORDER,
    directives: ONLY_FLAGS,
    ..INTL_7_1
};

/// The intl suite until early V8 5.1.
const INTL_5_0: V8SuiteRules = V8SuiteRules {
    before: &["assert.js", "utils.js"],
    after: &[],
    ..INTL_5
};

/// In V8 6.5, the files come first.
const FILES_FIRST: &[CommandPart] = &[
    CommandPart::Seed,
    CommandPart::Files,
    CommandPart::Extra,
    CommandPart::Variant,
    CommandPart::Status,
    CommandPart::Suite,
    CommandPart::Mode,
    CommandPart::Source,
];

const fn files_first(rules: V8SuiteRules) -> V8SuiteRules {
    V8SuiteRules {
        order: FILES_FIRST,
        ..rules
    }
}

const SUITES_6_5: SuiteRuleSet = SuiteRuleSet::new(&[
    files_first(MJSUNIT_5),
    files_first(MESSAGE_5),
    files_first(WEBKIT_5),
    files_first(INTL_5),
    files_first(DEBUGGER_5_7),
    files_first(INSPECTOR_5_6),
    PREPARSER_5,
    FUZZER_5,
    BENCHMARKS_5,
    CCTEST_5,
    UNITTESTS_5,
    MKGROKDUMP_6,
]);

const SUITES_5_4: SuiteRuleSet = SuiteRuleSet::new(&[
    MJSUNIT_5,
    MESSAGE_5,
    WEBKIT_5,
    INTL_5,
    PREPARSER_5,
    FUZZER_5,
    BENCHMARKS_5,
    V8SuiteRules {
        order: MODE_BEFORE_SUITE,
        extensions: JS,
        ..MOZILLA
    },
    CCTEST_5,
    UNITTESTS_5,
    V8SuiteRules {
        name: "inspector_protocol_parser_test",
        shell: "inspector_protocol_parser_test",
        ..UNITTESTS_5
    },
    PROMISES_5,
    SIMDJS_5,
    TEST262_5,
    DEBUGGER_5_7,
    INSPECTOR_5,
    MKGROKDUMP_6,
    V8SuiteRules {
        extensions: JS,
        order: ORDER,
        source_flags: &[],
        proposals: false,
        test_dirs: SUITE.test_dirs,
        ..WASM_SPEC_TESTS
    },
]);

const SUITES_6_0: SuiteRuleSet = SuiteRuleSet::with(&SUITES_5_4, &[INSPECTOR_5_6]);
const SUITES_5_0: SuiteRuleSet = SuiteRuleSet::with(&SUITES_5_4, &[INTL_5_0]);

const WEBKIT_5: V8SuiteRules = V8SuiteRules {
    extensions: JS,
    order: ORDER,
    ..WEBKIT
};

const MKGROKDUMP_6: V8SuiteRules = V8SuiteRules {
    order: FUZZER_5.order,
    ..MKGROKDUMP
};

/// The debugger suite from V8 5.7 on.
const DEBUGGER_5_7: V8SuiteRules = V8SuiteRules {
    order: ORDER,
    ..DEBUGGER_7_6
};

/// The inspector suite from V8 5.6 on.
const INSPECTOR_5_6: V8SuiteRules = V8SuiteRules {
    order: ORDER,
    directives: AllowedDirectives {
        quoted: true,
        ..INSPECTOR.directives
    },
    ..INSPECTOR_7_6
};

/// The original inspector suite, which passes only the flags from the source, after the files.
const INSPECTOR_5: V8SuiteRules = V8SuiteRules {
    order: &[
        CommandPart::Seed,
        CommandPart::Files,
        CommandPart::Source,
        CommandPart::Extra,
    ],
    directives: INSPECTOR.directives,
    ..INSPECTOR_5_6
};

const CONFIG_5_4: &[BuildConfigKey] = &[
    key("is_asan", "asan"),
    key("dcheck_always_on", "dcheck_always_on"),
    hidden_key("is_debug", "is_debug", false),
    key("is_msan", "msan"),
    inverted("v8_enable_i18n_support", "no_i18n"),
    inverted("v8_use_snapshot", "no_snap"),
    key("is_tsan", "tsan"),
];

/// The versions at which the rules changed.
pub(super) const VERSIONS: &[DialectSinceVersion] = &[
    DialectSinceVersion::new(5, 0, &V5_0),
    DialectSinceVersion::new(5, 1, &V5_1),
    DialectSinceVersion::new(5, 4, &V5_4),
    DialectSinceVersion::new(6, 0, &V6_0),
    DialectSinceVersion::new(6, 5, &V6_5),
];

/// V8 5.4 to 5.9, and the base for the other versions without test processors.
pub const V5_4: V8Dialect = V8Dialect {
    name: "V8 5.4",
    order: ORDER,
    debug_flags: &[
        "--nohard-abort",
        "--nodead-code-elimination",
        "--nofold-constants",
        "--enable-slow-asserts",
        "--debug-code",
        "--verify-heap",
    ],
    release_flags: &[
        "--nohard-abort",
        "--nodead-code-elimination",
        "--nofold-constants",
    ],
    no_snapshot_flags: &[],
    predictable: PredictableBuildRules::All,
    build: BuildRules {
        keys: BuildConfigKeys::Named(CONFIG_5_4),
        dchecks: DcheckRule::Ignored,
        simulator: SimulatorDetection::Foreign(&[
            "arm64", "arm", "mipsel", "mips", "mips64", "mips64el", "ppc", "ppc64",
        ]),
        ..V6_9.build
    },
    timeouts: TimeoutRules {
        slow_archs: &[
            "android_arm",
            "android_arm64",
            "android_ia32",
            "android_x64",
            "arm",
            "mips",
            "mipsel",
            "mips64",
            "mips64el",
            "s390",
            "s390x",
            "x87",
            "arm64",
        ],
        counts_source_flags: false,
        slow_factor: 2.0,
        overall_factor: 1.0,
        ..V6_9.timeouts
    },
    suites: &SUITES_5_4,
    slow_variants: &["stress"],
    variants: &[
        ("default", &[]),
        ("stress", &["--stress-opt", "--always-opt"]),
        ("turbofan", &["--turbo"]),
        ("turbofan_opt", &["--turbo", "--always-opt"]),
        ("nocrankshaft", &["--nocrankshaft"]),
        ("ignition", &["--ignition"]),
        ("ignition_staging", &["--ignition-staging"]),
        ("ignition_turbofan", &["--ignition-staging", "--turbo"]),
        ("preparser", &["--min-preparse-length=0"]),
    ],
    aliases: &[
        ("dev", &["default", "turbofan", "ignition_staging"]),
        ("more", &["ignition", "stress", "turbofan_opt"]),
        ("extra", &["nocrankshaft"]),
        (
            "exhaustive",
            &[
                "default",
                "turbofan",
                "ignition_staging",
                "ignition",
                "stress",
                "turbofan_opt",
            ],
        ),
    ],
    feature_flags: &[],
    layout: BuildDirLayout::PerMode,
    vocabulary: KeywordVocabulary::Classic,
    quoted_flags: false,
    keeps_extra_flags: true,
    sharding: ShardingMethod::Instances,
    template_exit_code_counts: false,
    lines_exit_code_counts: false,
    lines_skip_hashes: false,
    ..V6_9
};

/// V8 6.0 to 6.4.
pub const V6_0: V8Dialect = V8Dialect {
    name: "V8 6.3",
    suites: &SUITES_6_0,
    ..V5_4
};

/// V8 6.5, in the transition from one runner to the next.
pub const V6_5: V8Dialect = V8Dialect {
    name: "V8 6.5",
    suites: &SUITES_6_5,
    timeouts: TimeoutRules {
        slow_factor: 1.0,
        overall_factor: 2.0,
        ..V5_4.timeouts
    },
    ..V6_0
};

/// V8 5.1 to early 5.4. In conditions, the names of the Ignition variants refer to options of the
/// runner.
pub const V5_1: V8Dialect = V8Dialect {
    name: "V8 5.3",
    false_variables: &["ignition", "ignition_turbofan"],
    ..V5_4
};

/// V8 5.0 and early 5.1.
pub const V5_0: V8Dialect = V8Dialect {
    name: "V8 5.0",
    suites: &SUITES_5_0,
    ..V5_1
};
