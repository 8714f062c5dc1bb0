//! Small tests of a host, one for each part of test262's host interface (INTERPRETING.md).

/// A small test that checks one aspect of a host.
#[derive(Clone, Copy, Debug)]
pub struct HostCheck {
    /// What the check verifies.
    pub title: &'static str,
    /// The test's frontmatter.
    pub matter: &'static str,
    /// The test's code, in ES5 unless it checks a newer feature.
    pub code: &'static str,
    /// Whether a correct host must fail this test.
    pub must_fail: bool,
}

/// The result of one check of `runner host check`.
#[derive(Debug)]
pub struct HostCheckResult {
    /// What the check verifies.
    pub title: &'static str,
    /// Why the check failed, if it did. An additional line may suggest a fix.
    pub problem: Option<String>,
    /// Whether no verdict can be trusted if the check fails.
    pub is_essential: bool,
    /// Whether the host skips the tests that need what the check verifies.
    pub is_skipped: bool,
}

impl HostCheck {
    /// Returns a test262 name for this check, so that the host's skip rules for directories can be
    /// applied to it.
    pub fn test_name(&self) -> &'static str {
        if self.title == INTL.title {
            "intl402/check"
        } else {
            "check"
        }
    }

    /// Whether the check verifies a host's `error-type`.
    pub fn verifies_error_type(&self) -> bool {
        ERROR_TYPE_CHECKS
            .iter()
            .any(|check| check.title == self.title)
    }

    /// Whether no verdict can be trusted if the check fails.
    pub fn is_essential(&self) -> bool {
        // The check for the parse phase is not essential: if a test that must not parse does parse,
        // it throws a different error and fails anyway.
        (self.must_fail && self.matter != PARSE)
            || self.verifies_error_type()
            || [SCRIPT.title, SCRIPT_END.title].contains(&self.title)
            || WARM.iter().any(|(check, _)| check.title == self.title)
    }
}

const fn passes(title: &'static str, matter: &'static str, code: &'static str) -> HostCheck {
    HostCheck {
        title,
        matter,
        code,
        must_fail: false,
    }
}

const fn fails(title: &'static str, matter: &'static str, code: &'static str) -> HostCheck {
    HostCheck {
        title,
        matter,
        code,
        must_fail: true,
    }
}

/// The files that stand in for a checkout during the checks.
pub const FILES: [(&str, &str); 6] = [
    (
        "harness/assert.js",
        "function assert(holds) { if (holds !== true) throw new Test262Error('an assertion failed'); }",
    ),
    (
        "harness/sta.js",
        "function Test262Error(message) { this.message = message; }\n\
         Test262Error.prototype.toString = function () { return 'Test262Error: ' + this.message; };",
    ),
    (
        "harness/doneprintHandle.js",
        "function $DONE(error) { print(error ? 'Test262:AsyncTestFailure:' + error : 'Test262:AsyncTestComplete'); }",
    ),
    ("harness/lexical_FIXTURE.js", "let shared = 1;"),
    ("harness/throws_FIXTURE.js", "null.property;"),
    ("test/one_FIXTURE.js", "export var one = 1, state = {};"),
];

const PARSE: &str = "negative: {phase: parse, type: SyntaxError}";
const MODULE: &str = "flags: [module]";

pub const SCRIPT: HostCheck = passes("scripts, and print()", "flags: [async]", "$DONE();");
pub const SCRIPT_END: HostCheck = passes(
    "a script proves that it ran to completion",
    "",
    "assert(true);",
);
pub const FAILURE: HostCheck = fails("a failed assertion fails its test", "", "assert(false);");
// Some shells print the offending source line. The comments in these checks trip up a pattern that
// would take the error name from that line. An error without a message has no colon after its name.
pub const HARNESS_ERROR: HostCheck = passes(
    "the output names an uncaught Test262Error",
    "negative: {phase: runtime, type: Test262Error}",
    "throw new Test262Error(); // no RangeError: here",
);
pub const ENGINE_ERROR: HostCheck = passes(
    "the output names an uncaught TypeError",
    "negative: {phase: runtime, type: TypeError}",
    "null.property; // no RangeError: here",
);
pub const SYNTAX_ERROR: HostCheck = passes(
    "the output names a syntax error",
    PARSE,
    "var = ; // no RangeError: here",
);
const THROWN_STRING: HostCheck = fails(
    "the output tells a thrown string from a TypeError",
    ENGINE_ERROR.matter,
    "throw 'TypeError: no error';",
);
const RENAMED_ERROR: HostCheck = fails(
    "the output tells a renamed error from a TypeError",
    ENGINE_ERROR.matter,
    "var error = new RangeError('other');\nerror.name = 'TypeError';\nthrow error;",
);
/// The checks that verify a host's `error-type`.
pub const ERROR_TYPE_CHECKS: [HostCheck; 4] =
    [HARNESS_ERROR, ENGINE_ERROR, THROWN_STRING, RENAMED_ERROR];
/// Reported instead of [`ERROR_TYPE_CHECKS`] for a host without `error-type`.
pub const NO_ERROR_TYPE: HostCheck = passes(
    "tests that expect an error at run time",
    ENGINE_ERROR.matter,
    "",
);
pub const REJECTION: HostCheck = passes(
    "a test passes despite an unhandled promise rejection",
    "",
    "Promise.reject(1);",
);
pub const IMPORT: HostCheck = passes(
    "modules",
    "flags: [module, async]",
    "import { one } from './one_FIXTURE.js';\nassert(one === 1 && this === undefined);\n$DONE();",
);
pub const MODULE_FAILURE: HostCheck = fails(
    "a failed assertion fails a module",
    MODULE,
    "assert(false);",
);

pub const MODULE_END: HostCheck = passes(
    "a module proves that it ran to completion",
    MODULE,
    "assert(true);",
);

pub const DYNAMIC_IMPORT: HostCheck = passes(
    "import()",
    "flags: [async]\nfeatures: [dynamic-import]",
    "import('./one_FIXTURE.js').then(function () { $DONE(); }, $DONE);",
);

const INTL: HostCheck = passes("Intl", "", "assert(typeof Intl === 'object');");
const GLOBAL_SCRIPT: HostCheck = passes(
    "tests are global scripts",
    "",
    "var own = 1;\nassert(Function('return typeof own')() === 'number');",
);
const STRICT_MODE: HostCheck = passes(
    "strict mode",
    "flags: [onlyStrict]",
    "assert((function () { return this; })() === undefined);",
);
const PROMISE_JOBS: HostCheck = passes(
    "promise jobs run",
    "flags: [async]",
    "Promise.resolve().then($DONE);",
);
const LINK_ERROR: HostCheck = passes(
    "the output names a module link error",
    "flags: [module]\nnegative: {phase: resolution, type: SyntaxError}",
    "import { none } from './one_FIXTURE.js';",
);

/// The checks that a shell may fail although its engine is correct, so that healthy tests fail too.
pub const SHELL_LIMITS: [HostCheck; 4] = [GLOBAL_SCRIPT, STRICT_MODE, SYNTAX_ERROR, LINK_ERROR];
/// More of these, for an engine that [has promises](HAS_PROMISE).
pub const PROMISE_LIMITS: [HostCheck; 2] = [PROMISE_JOBS, REJECTION];
pub const HAS_PROMISE: HostCheck = passes("Promise", "", "Promise.resolve();");

/// The checks whose results must not get worse if the harness and the test are separate files.
pub const SEPARATE_HARNESS: &[HostCheck] = &[
    SCRIPT,
    FAILURE,
    SYNTAX_ERROR,
    HARNESS_ERROR,
    ENGINE_ERROR,
    THROWN_STRING,
    RENAMED_ERROR,
    GLOBAL_SCRIPT,
    STRICT_MODE,
    PROMISE_JOBS,
    REJECTION,
    DYNAMIC_IMPORT,
    passes(
        "sloppy mode",
        "flags: [noStrict]",
        "assert((function () { return this; })() === this);",
    ),
    passes(
        "tests see the harness's lexical declarations",
        "includes: [lexical_FIXTURE.js]",
        "assert(shared === 1);",
    ),
    fails(
        "an error in the harness fails its test",
        "includes: [throws_FIXTURE.js]",
        "assert(true);",
    ),
    passes("raw tests", "flags: [raw]", "var own = 1;"),
];

/// All checks except those of a [warm engine](WARM), the basic ones first.
pub const ALL: &[HostCheck] = &[
    SCRIPT,
    SCRIPT_END,
    FAILURE,
    fails("a syntax error fails its test", "", "var = ;"),
    HARNESS_ERROR,
    ENGINE_ERROR,
    SYNTAX_ERROR,
    fails(
        "the output tells a thrown SyntaxError from a parse error",
        PARSE,
        "throw new SyntaxError('late');",
    ),
    THROWN_STRING,
    RENAMED_ERROR,
    GLOBAL_SCRIPT,
    STRICT_MODE,
    PROMISE_JOBS,
    REJECTION,
    IMPORT,
    MODULE_FAILURE,
    MODULE_END,
    LINK_ERROR,
    DYNAMIC_IMPORT,
    passes(
        "$262.global",
        "",
        "assert($262.global === Function('return this')());",
    ),
    passes(
        "$262.evalScript",
        "",
        "$262.evalScript('var seen = 1;');\nassert(seen === 1);",
    ),
    passes(
        "$262.createRealm",
        "",
        "assert($262.createRealm().global.Array !== Array);",
    ),
    passes(
        "$262.detachArrayBuffer",
        "",
        "var buffer = new ArrayBuffer(8);\n$262.detachArrayBuffer(buffer);\nassert(buffer.byteLength === 0);",
    ),
    passes("$262.gc", "features: [host-gc-required]", "$262.gc();"),
    passes(
        "$262.agent",
        "",
        "$262.agent.start('$262.agent.report(1); $262.agent.leaving();');\n\
         while ($262.agent.getReport() === null) $262.agent.sleep(10);",
    ),
    passes(
        "$262.IsHTMLDDA",
        "features: [IsHTMLDDA]",
        "assert($262.IsHTMLDDA !== undefined && $262.IsHTMLDDA == null);",
    ),
    passes(
        "$262.AbstractModuleSource",
        "",
        "assert(typeof $262.AbstractModuleSource === 'function');",
    ),
    INTL,
];

/// The checks of a warm engine. Each runs several tests in one process, where they must have the
/// same outcomes as in separate processes.
pub const WARM: [(HostCheck, &[HostCheck]); 3] = [
    (
        passes(
            "--warm: the engine reports each test and exits at end of input",
            "",
            "",
        ),
        &[SCRIPT_END, FAILURE, SCRIPT_END],
    ),
    (
        passes(
            "--warm: tests have the same outcomes as when run cold",
            "",
            "",
        ),
        ALL,
    ),
    (
        passes("--warm: no state passes from one test to the next", "", ""),
        &ISOLATION_CHECKS,
    ),
];

/// The number of checks that share a warm engine. Some shells can create only a few realms.
pub const WARM_GROUP_SIZE: usize = 4;

/// Tests that leave state behind, each followed within the same [group](WARM_GROUP_SIZE) by tests
/// that would observe it.
const ISOLATION_CHECKS: [HostCheck; 10] = [
    passes(
        "a test modifies everything that it can reach",
        "",
        "var trace = Object.prototype.inherited = Math.trace = print.trace = $262.trace = 1;",
    ),
    passes(
        "globals are new",
        "",
        "assert(typeof trace === 'undefined');",
    ),
    passes(
        "built-in objects are new",
        "",
        "assert([].inherited === undefined && Math.trace === undefined);",
    ),
    passes(
        "print and $262 are new",
        "",
        "assert(print.trace === undefined && $262.trace === undefined);",
    ),
    passes("a test declares a constant", "", "const trace = 1;"),
    passes("constants are forgotten", "", "const trace = 2;"),
    fails(
        "a test fails with a job in the queue",
        "flags: [async]",
        "Promise.resolve().then(function () { $DONE(); });\nassert(false);",
    ),
    fails(
        "a test without $DONE() follows one that left a job",
        "flags: [async]",
        "",
    ),
    passes(
        "a test changes a module",
        MODULE,
        "import { state } from './one_FIXTURE.js';\nstate.trace = 1;",
    ),
    passes(
        "modules are reloaded",
        MODULE,
        "import { state } from './one_FIXTURE.js';\nassert(state.trace === undefined);",
    ),
];
