//! Small tests of a host, one for each part of test262's host interface (INTERPRETING.md).

/// A test of a host.
#[derive(Clone, Copy, Debug)]
pub struct HostCheck {
    /// What works if it ends as it should.
    pub title: &'static str,
    /// The test's frontmatter.
    pub matter: &'static str,
    /// The test's code, in ES5 unless it is about something newer.
    pub code: &'static str,
    /// True if a host is wrong to let it pass.
    pub must_fail: bool,
}

/// The result of one check of `runner host check`.
#[derive(Debug)]
pub struct CheckResult {
    /// What works if the check passes.
    pub title: &'static str,
    /// Why it has failed, if it has. A further line may say how to fix that.
    pub problem: Option<String>,
    /// Whether no verdict can be trusted if the check fails.
    pub is_essential: bool,
}

impl HostCheck {
    /// Whether the check shows that a host's `error-type` is right.
    pub fn is_of_error_type(&self) -> bool {
        OF_ERROR_TYPE.iter().any(|check| check.title == self.title)
    }

    /// Whether no verdict can be trusted if the check fails.
    pub fn is_essential(&self) -> bool {
        // A test that must not parse throws something else if it does, so the phase of its error is a refinement.
        (self.must_fail && self.matter != PARSE)
            || self.is_of_error_type()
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

/// The files that the checks have instead of a checkout.
pub const FILES: [(&str, &str); 4] = [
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
    ("test/one_FIXTURE.js", "export var one = 1, state = {};"),
];

const PARSE: &str = "negative: {phase: parse, type: SyntaxError}";
const MODULE: &str = "flags: [module]";

pub const SCRIPT: HostCheck = passes("scripts, and print()", "flags: [async]", "$DONE();");
pub const SCRIPT_END: HostCheck = passes(
    "a script proves that it has reached its end",
    "",
    "assert(true);",
);
pub const FAILURE: HostCheck = fails("a failed assertion fails its test", "", "assert(false);");
// Some shells print the line of an error. The comments mislead a pattern that takes the name from there.
// An error without a message has no colon after its name.
pub const OWN_ERROR: HostCheck = passes(
    "a Test262Error is named",
    "negative: {phase: runtime, type: Test262Error}",
    "throw new Test262Error(); // no RangeError: here",
);
pub const ENGINE_ERROR: HostCheck = passes(
    "the output names an uncaught TypeError",
    "negative: {phase: runtime, type: TypeError}",
    "null.property; // no RangeError: here",
);
pub const SYNTAX_ERROR: HostCheck = passes(
    "a syntax error is named",
    PARSE,
    "var = ; // no RangeError: here",
);
const THROWN_TEXT: HostCheck = fails(
    "the output tells a TypeError from a text that reads like one",
    ENGINE_ERROR.matter,
    "throw 'TypeError: no error';",
);
const RENAMED_ERROR: HostCheck = fails(
    "the output tells a TypeError from another error of that name",
    ENGINE_ERROR.matter,
    "var error = new RangeError('other');\nerror.name = 'TypeError';\nthrow error;",
);
/// The checks which show that a host's `error-type` is right.
pub const OF_ERROR_TYPE: [HostCheck; 4] = [OWN_ERROR, ENGINE_ERROR, THROWN_TEXT, RENAMED_ERROR];
/// What is shown instead of [`OF_ERROR_TYPE`] for a host without `error-type`.
pub const NO_ERROR_TYPE: HostCheck = passes("tests that expect an error at run time", "", "");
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
    "a module proves that it has reached its end",
    MODULE,
    "assert(true);",
);

/// All checks, the basic ones first.
pub const ALL: &[HostCheck] = &[
    SCRIPT,
    SCRIPT_END,
    FAILURE,
    fails("a syntax error fails its test", "", "var = ;"),
    OWN_ERROR,
    ENGINE_ERROR,
    SYNTAX_ERROR,
    fails(
        "the output tells a thrown SyntaxError from one of the parser",
        PARSE,
        "throw new SyntaxError('late');",
    ),
    THROWN_TEXT,
    RENAMED_ERROR,
    passes(
        "tests are global scripts",
        "",
        "var own = 1;\nassert(Function('return this')().own === 1);",
    ),
    passes(
        "strict mode",
        "flags: [onlyStrict]",
        "assert((function () { return this; })() === undefined);",
    ),
    passes(
        "promise jobs run",
        "flags: [async]",
        "Promise.resolve().then($DONE);",
    ),
    REJECTION,
    IMPORT,
    MODULE_FAILURE,
    MODULE_END,
    passes(
        "an error in linking modules is named",
        "flags: [module]\nnegative: {phase: resolution, type: SyntaxError}",
        "import { none } from './one_FIXTURE.js';",
    ),
    passes(
        "import()",
        "flags: [async]",
        "import('./one_FIXTURE.js').then(function () { $DONE(); }, $DONE);",
    ),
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
    passes("$262.gc", "", "$262.gc();"),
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
    passes("Intl", "", "assert(typeof Intl === 'object');"),
];

/// The checks of a warm engine. Each has tests that run in one process, and must end there as they do alone.
pub const WARM: [(HostCheck, &[HostCheck]); 3] = [
    (
        passes(
            "--warm: the engine answers each test, and ends with its input",
            "",
            "",
        ),
        &[SCRIPT_END, FAILURE, SCRIPT_END],
    ),
    (passes("--warm: tests end as they do alone", "", ""), ALL),
    (
        passes("--warm: no state passes from one test to the next", "", ""),
        &TRACES,
    ),
];

/// The number of checks that share a warm engine. Some shells can make only a few realms.
pub const WARM_GROUP: usize = 4;

/// Tests that leave traces, each followed by those that would meet them, within one [group](WARM_GROUP).
const TRACES: [HostCheck; 10] = [
    passes(
        "a test changes all that it can reach",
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
        "modules are loaded anew",
        MODULE,
        "import { state } from './one_FIXTURE.js';\nassert(state.trace === undefined);",
    ),
];
