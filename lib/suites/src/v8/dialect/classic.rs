//! The rules of V8 5.0 to 6.5, whose runner has no test processors.

use super::older::{DEBUGGER_7_6, INSPECTOR_7_6, INTL_7_1, MESSAGE_7_6, PREPARSER, V7_0};
use super::versions::{
    BENCHMARKS, CCTEST, FUZZER, INSPECTOR, MJSUNIT, MKGROKDUMP, MOZILLA, ONLY_FLAGS, SUITE,
    TEST262, UNITTESTS, WASM_SPEC_TESTS, WEBKIT, hidden_key, inverted, key,
};
use super::{
    BuildRules, ConfigKey, ConfigKeys, Dchecks, Dialect, Directives, Judging, Layout, Listing,
    NamedBy, Part, Predictable, Simulator, Since, SuiteRules, SuiteVariants, Suites, Timeouts,
};
use crate::expectations::Vocabulary;
use crate::kit::options::Sharding;

/// The argument order for most suites: flags from the status file, the variant, the suite, the mode
/// and the source, then the files. Extra flags come last.
const ORDER: &[Part] = &[
    Part::Seed,
    Part::Status,
    Part::Variant,
    Part::Suite,
    Part::Mode,
    Part::Source,
    Part::Files,
    Part::Extra,
];

/// The order for message tests, in which the source's flags precede the mode's.
const SOURCE_BEFORE_MODE: &[Part] = &[
    Part::Seed,
    Part::Status,
    Part::Variant,
    Part::Source,
    Part::Mode,
    Part::Files,
    Part::Extra,
];

/// The order for generated tests, which run without the mode's flags.
const NO_MODE: &[Part] = &[
    Part::Seed,
    Part::Files,
    Part::Status,
    Part::Variant,
    Part::Extra,
];

const JS: &[&str] = &[".js"];

const CLASSIC: SuiteRules = SuiteRules {
    extensions: JS,
    order: ORDER,
    ..SUITE
};

const MJSUNIT_5: SuiteRules = SuiteRules {
    excluded_files: &["mjsunit.js"],
    directives: Directives {
        module: true,
        ..MJSUNIT.directives
    },
    extensions: JS,
    order: ORDER,
    ..MJSUNIT
};

const MESSAGE_5: SuiteRules = SuiteRules {
    order: SOURCE_BEFORE_MODE,
    variants: SuiteVariants::And("preparser"),
    ..MESSAGE_7_6
};

const PREPARSER_5: SuiteRules = SuiteRules {
    extensions: JS,
    order: NO_MODE,
    ..PREPARSER
};

const FUZZER_5: SuiteRules = SuiteRules {
    order: &[Part::Seed, Part::Files, Part::Extra],
    listing: Listing::Fuzzer {
        dirs: &["json", "parser", "regexp", "wasm", "wasm_asmjs"],
        named_by: NamedBy::First,
    },
    ..FUZZER
};

const BENCHMARKS_5: SuiteRules = SuiteRules {
    order: ORDER,
    variants: SuiteVariants::Fast,
    ..BENCHMARKS
};

/// The order in which the suite's flags come after the mode's.
const MODE_BEFORE_SUITE: &[Part] = &[
    Part::Seed,
    Part::Status,
    Part::Variant,
    Part::Mode,
    Part::Suite,
    Part::Files,
    Part::Extra,
];

const CCTEST_5: SuiteRules = SuiteRules {
    order: &[
        Part::Seed,
        Part::Status,
        Part::Variant,
        Part::Files,
        Part::Mode,
        Part::Extra,
    ],
    ..CCTEST
};

const UNITTESTS_5: SuiteRules = SuiteRules {
    order: &[
        Part::Seed,
        Part::Status,
        Part::Variant,
        Part::Suite,
        Part::Mode,
        Part::Extra,
    ],
    ..UNITTESTS
};

const PROMISES_5: SuiteRules = SuiteRules {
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
    judging: Judging::Promises,
    ..CLASSIC
};

/// The test262 suite, which places its flags among its files.
const TEST262_5: SuiteRules = SuiteRules {
    extensions: JS,
    order: MODE_BEFORE_SUITE,
    test_dirs: &["data/test"],
    excluded_suffixes: &[],
    ..TEST262
};

const SIMDJS_5: SuiteRules = SuiteRules {
    name: "simdjs",
    order: MODE_BEFORE_SUITE,
    listing: Listing::SimdJs,
    judging: Judging::Mozilla,
    ..CLASSIC
};

const INTL_5: SuiteRules = SuiteRules {
    order: ORDER,
    directives: ONLY_FLAGS,
    ..INTL_7_1
};

/// The intl suite until early V8 5.1.
const INTL_5_0: SuiteRules = SuiteRules {
    before: &["assert.js", "utils.js"],
    after: &[],
    ..INTL_5
};

/// In V8 6.5, the files come first.
const FILES_FIRST: &[Part] = &[
    Part::Seed,
    Part::Files,
    Part::Extra,
    Part::Variant,
    Part::Status,
    Part::Suite,
    Part::Mode,
    Part::Source,
];

const fn files_first(rules: SuiteRules) -> SuiteRules {
    SuiteRules {
        order: FILES_FIRST,
        ..rules
    }
}

const SUITES_6_5: Suites = Suites::new(&[
    files_first(MJSUNIT_5),
    files_first(MESSAGE_5),
    files_first(WEBKIT_5),
    files_first(INTL_5),
    files_first(DEBUGGER_5),
    files_first(INSPECTOR_6),
    PREPARSER_5,
    FUZZER_5,
    BENCHMARKS_5,
    CCTEST_5,
    UNITTESTS_5,
    MKGROKDUMP_6,
]);

const SUITES_5_4: Suites = Suites::new(&[
    MJSUNIT_5,
    MESSAGE_5,
    WEBKIT_5,
    INTL_5,
    PREPARSER_5,
    FUZZER_5,
    BENCHMARKS_5,
    SuiteRules {
        order: MODE_BEFORE_SUITE,
        extensions: JS,
        ..MOZILLA
    },
    CCTEST_5,
    UNITTESTS_5,
    SuiteRules {
        name: "inspector_protocol_parser_test",
        shell: "inspector_protocol_parser_test",
        ..UNITTESTS_5
    },
    PROMISES_5,
    SIMDJS_5,
    TEST262_5,
    DEBUGGER_5,
    INSPECTOR_5,
    MKGROKDUMP_6,
    SuiteRules {
        extensions: JS,
        order: ORDER,
        source_flags: &[],
        proposals: false,
        test_dirs: SUITE.test_dirs,
        ..WASM_SPEC_TESTS
    },
]);

const SUITES_6: Suites = Suites::with(&SUITES_5_4, &[INSPECTOR_6]);
const SUITES_5_0: Suites = Suites::with(&SUITES_5_4, &[INTL_5_0]);

const WEBKIT_5: SuiteRules = SuiteRules {
    extensions: JS,
    order: ORDER,
    ..WEBKIT
};

const MKGROKDUMP_6: SuiteRules = SuiteRules {
    order: FUZZER_5.order,
    ..MKGROKDUMP
};

/// The debugger suite from V8 5.7 on.
const DEBUGGER_5: SuiteRules = SuiteRules {
    order: ORDER,
    ..DEBUGGER_7_6
};

/// The inspector suite from V8 5.6 on.
const INSPECTOR_6: SuiteRules = SuiteRules {
    order: ORDER,
    directives: Directives {
        quoted: true,
        ..INSPECTOR.directives
    },
    ..INSPECTOR_7_6
};

/// The original inspector suite, which passes only the flags from the source, after the files.
const INSPECTOR_5: SuiteRules = SuiteRules {
    order: &[Part::Seed, Part::Files, Part::Source, Part::Extra],
    directives: INSPECTOR.directives,
    ..INSPECTOR_6
};

const CONFIG_5_4: &[ConfigKey] = &[
    key("is_asan", "asan"),
    key("dcheck_always_on", "dcheck_always_on"),
    hidden_key("is_debug", "is_debug", false),
    key("is_msan", "msan"),
    inverted("v8_enable_i18n_support", "no_i18n"),
    inverted("v8_use_snapshot", "no_snap"),
    key("is_tsan", "tsan"),
];

/// The versions at which the rules changed.
pub(super) const VERSIONS: &[Since] = &[
    Since::new(5, 0, &V5_0),
    Since::new(5, 1, &V5_3),
    Since::new(5, 4, &V5_4),
    Since::new(6, 0, &V6_3),
    Since::new(6, 5, &V6_5),
];

/// V8 5.4 to 5.9, and the base for the other versions without test processors.
pub const V5_4: Dialect = Dialect {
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
    predictable: Predictable::All,
    build: BuildRules {
        keys: ConfigKeys::Named(CONFIG_5_4),
        dchecks: Dchecks::Ignored,
        simulator: Simulator::Foreign(&[
            "arm64", "arm", "mipsel", "mips", "mips64", "mips64el", "ppc", "ppc64",
        ]),
        ..V7_0.build
    },
    timeouts: Timeouts {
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
        ..V7_0.timeouts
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
    layout: Layout::PerMode,
    vocabulary: Vocabulary::Classic,
    quoted_flags: false,
    keeps_extra_flags: true,
    sharding: Sharding::Instances,
    template_exit_code_counts: false,
    lines_exit_code_counts: false,
    lines_skip_hashes: false,
    ..V7_0
};

/// V8 6.0 to 6.4.
pub const V6_3: Dialect = Dialect {
    name: "V8 6.3",
    suites: &SUITES_6,
    ..V5_4
};

/// V8 6.5, in the transition from one runner to the next.
pub const V6_5: Dialect = Dialect {
    name: "V8 6.5",
    suites: &SUITES_6_5,
    timeouts: Timeouts {
        slow_factor: 1.0,
        overall_factor: 2.0,
        ..V5_4.timeouts
    },
    ..V6_3
};

/// V8 5.1 to early 5.4. In conditions, the names of the Ignition variants refer to options of the
/// runner.
pub const V5_3: Dialect = Dialect {
    name: "V8 5.3",
    false_variables: &["ignition", "ignition_turbofan"],
    ..V5_4
};

/// V8 5.0 and early 5.1.
pub const V5_0: Dialect = Dialect {
    name: "V8 5.0",
    suites: &SUITES_5_0,
    ..V5_3
};
