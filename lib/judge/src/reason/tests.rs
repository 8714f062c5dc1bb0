//! The outputs are shortened samples in the formats of the real programs. Some were written by
//! hand.

use flotilla_messages::{CapturedStream, CommandArg, ProcessExit, StackTraces};
use proptest::prelude::*;

use super::*;

/// A failure of the test `/r/test/a.js`.
struct Failed {
    case: TestCase,
    output: ProcessOutput,
    why: FailureReason,
    source: &'static str,
    expected: &'static str,
    root: &'static str,
}

impl Failed {
    fn new(printed: &str) -> Self {
        Self {
            case: TestCase::for_tests("a"),
            output: ProcessOutput::for_tests(printed, ProcessExit::Code(1)),
            why: ProcessExit::Code(1).reason(),
            source: "",
            expected: "",
            root: "/r",
        }
    }

    /// A test that has ended well, but printed other lines than `expected`.
    fn differing(printed: &str, expected: &'static str, judge: Judge) -> Self {
        let mut failed = Self::new(printed);
        failed.output.exit = ProcessExit::Code(0);
        failed.why = crate::judge(&judge, &failed.output, Some(expected.as_bytes()))
            .why
            .unwrap();
        failed.case.judge = judge;
        failed.case.expected_file = Some(CommandArg::Path("test/a.out".into()));
        Self { expected, ..failed }
    }

    fn crashed(printed: &str) -> Self {
        let mut failed = Self::new(printed);
        failed.output.exit = ProcessExit::Signal(11);
        failed.why = failed.output.exit.reason();
        failed
    }

    fn reason(&self) -> String {
        let Self {
            case,
            output,
            why,
            source,
            ..
        } = self;
        let expected = self.expected.as_bytes();
        let difference = crate::difference(&case.judge, output, Some(expected), "test/a.out");
        let difference = difference.as_ref();
        let failure = FailedAttempt {
            case,
            output,
            why,
            difference,
            expected,
            source,
            root: self.root,
        };
        failure.reason().to_string()
    }
}

fn assert_reasons(cases: &[(&str, &str)]) {
    for (printed, reason) in cases {
        assert_eq!(Failed::new(printed).reason(), *reason);
    }
}

#[test]
fn an_assertion_of_javascript_has_the_line_of_the_test_and_not_of_the_harness() {
    assert_reasons(&[
        (
            "/r/test/mjsunit.js:402: Failure: expected <[1,2]> found <[2,1]>\n\nStack: MjsUnitAssertionError\n    \
             at assertEquals /r/test/mjsunit.js:530:7\n    at              /r/test/a.js:115:1\n    throw new\n    ^\n",
            "test/a.js:115: expected <[1,2]> found <[2,1]>",
        ),
        (
            "/r/test/mjsunit.js:402: Failure (sum):\nexpected:\n1\nfound:\n2\n\nStack: MjsUnitAssertionError\n    \
             at f /r/test/a.js 7:3\n",
            "test/a.js:7: Failure (sum): expected: 1 found: 2",
        ),
        (
            "/r/test/assert.js:105: Error: Failure: expected <a>, found <b>.\n  throw new Error(message);\n  ^\n\
             Error: Failure\n    at fail (/r/test/assert.js:105:9)\n    at /r/test/a.js:31:1\n",
            "test/a.js:31: Error: Failure: expected <a>, found <b>.",
        ),
        (
            "Error: caught\n    at /r/test/a.js:1:1\nnode:assert:125\n  throw new AssertionError(obj);\n  ^\n\n\
             AssertionError [ERR_ASSERTION]: Expected values to be strictly equal:\n\n1 !== 2\n\n    \
             at Object.<anonymous> (/r/test/a.js:4:8)\n",
            "test/a.js:4: AssertionError [ERR_ASSERTION]: Expected values to be strictly equal: 1 !== 2",
        ),
        (
            "Mismatched noop function calls. Expected exactly 1, actual 0.\n    at mustCall (/r/test/common.js:4:1)\n    \
             at /r/test/a.js:9:8\n",
            "test/a.js:9: Mismatched noop function calls. Expected exactly 1, actual 0.",
        ),
        (
            "/r/test/mjsunit.js:402: Did not throw exception\n\nStack: E\n    at f /r/test/a.js 60:3\n",
            "test/a.js:60: Did not throw exception",
        ),
        (
            "not ok 1 - t\n  error: |-\n    falsy:\n\n      ok(0)\n  code: 'E'\n  stack: |-\n    (/r/test/a.js:2:42)\n",
            "test/a.js:2: falsy: ok(0)",
        ),
        (
            "Error: see /r/test/a.js:1\n    at eval (eval at f (/r/test/a.js:6:1), <anonymous>:3:6)\n    \
             at anonymous (file:///r/test/a.js:9:5)\n    at /r/test/a.js:5:1\n",
            "test/a.js:5: Error: see /r/test/a.js:1",
        ),
        ("all is well\n", "exited with code 1"),
        ("#1 check (first)\n", "exited with code 1"),
    ]);
}

#[test]
fn the_reason_is_the_error_that_ended_the_test_and_not_one_that_it_caught() {
    let fatal = "test/a.js:7: RangeError: fatal";
    for earlier in [
        "TypeError: caught\n    at f (/r/test/a.js:2:9)\n",
        "TypeError: caught, without a stack\n",
        "  ^\n\nTypeError: of a child\n    at /r/test/a.js:2:9\n\nNode.js v20.0.0\n",
        "src/t.c:3:12: runtime error: overflow\n",
    ] {
        assert_reasons(&[(
            &format!("{earlier}RangeError: fatal\n    at /r/test/a.js:7:1\n"),
            fatal,
        )]);
    }
    let caught = "TypeError: caught\n    at f (lib.js:2:9)\n";
    assert_reasons(&[(&format!("{caught}the sum is 5\n"), "exited with code 1")]);

    let mut failed = Failed::new("/r/test/a.js:7: RangeError: fatal\nf();\n^\n");
    failed.output.stderr = CapturedStream::whole(caught);
    assert_eq!(failed.reason(), fatal);

    let mut test262 = Failed::new(&format!(
        "{caught}RangeError: fatal\n    at /r/test/a.js:7:1\n"
    ));
    test262.why = FailureReason::new(FailureReasonKind::Uncaught, "TypeError: caught".into());
    assert_eq!(test262.reason(), fatal);
}

#[test]
fn a_reason_does_not_name_the_temporary_directory_of_its_run() {
    for dir in [
        "/tmp/flo-0a1b2c3d/compiled-3",
        "$TMPDIR/flo/12",
        "$TMPDIR/flo/t12",
        r"C:\T\flo-0a1b2c3d\0",
    ] {
        let printed = format!("Error: cannot open '{dir}/x'\n    at f (lib.js:2:9)\n");
        assert_reasons(&[(&printed, "Error: cannot open '$TMPDIR/x'")]);
    }
}

#[test]
fn a_native_check_has_its_own_file() {
    assert_reasons(&[
        (
            "\n#\n# Fatal error in ../../src/base/vector.h, line 61\n# Debug check failed: index < length_ (5 vs. 3).\n#\n\
             at /r/test/a.js:3\n",
            "src/base/vector.h:61: Debug check failed: index < length_ (5 vs. 3).",
        ),
        (
            "#\n# Fatal error in , line 0\n# Check failed: ok.\n#\n",
            "Check failed: ok.",
        ),
        ("abort: boom\n\n==== JS stack trace ===\n", "abort: boom"),
        (
            "abort: CSA_DCHECK failed: IsSmi(x) [../../src/builtins/a.cc:70]\n",
            "src/builtins/a.cc:70: CSA_DCHECK failed: IsSmi(x)",
        ),
        (
            "  #  node[7]: void node::Read() at ../src/node_file.cc:2\n  #  Assertion failed: args[0]->IsInt32()\n",
            "src/node_file.cc:2: Assertion failed: args[0]->IsInt32()",
        ),
        (
            "t: /r/src/t.c:5: main: Assertion `n > 1' failed.\n",
            "src/t.c:5: Assertion `n > 1' failed",
        ),
        (
            "[ RUN      ] A.B\nsrc/t.cc:4: Failure\nExpected equality of these values:\n  1\n  two\n    Which is: 2\n\
             [  FAILED  ] A.B (0 ms)\n",
            "src/t.cc:4: Expected equality of these values: 1 two Which is: 2",
        ),
        (
            "==7==ERROR: AddressSanitizer: heap-buffer-overflow on address 0x60 at pc 0x7f\nWRITE of size 8\n    \
             #0 0x7f in __interceptor_memcpy ../../../../src/libsanitizer/common.inc:827\n    \
             #1 0x55 in copy /r/src/t.c:6\n    #2 0x55 in main /r/src/t.c:9\n",
            "src/t.c:6: AddressSanitizer: heap-buffer-overflow",
        ),
        (
            "==7==ERROR: LeakSanitizer: detected memory leaks\n\nDirect leak\n    #0 0x55 in f (/r/t+0x11)\n",
            "LeakSanitizer: detected memory leaks",
        ),
        (
            "src/t.c:3:12: runtime error: division by zero\n",
            "src/t.c:3: runtime error: division by zero",
        ),
    ]);
}

#[test]
fn output_on_windows_has_drives_backslashes_and_cr_lf() {
    for (printed, reason) in [
        (
            "# Fatal error in ..\\..\\src\\a.cc, line 7\r\n# Check failed: x.\r\n",
            "src/a.cc:7: Check failed: x.",
        ),
        (
            "C:\\r\\src\\a.cc:7:2: runtime error: overflow\r\n",
            "src/a.cc:7: runtime error: overflow",
        ),
        (
            "  ^\r\n\r\nTypeError: x\r\n    at f (C:\\r\\test\\a.js:3:1)\r\n",
            "test/a.js:3: TypeError: x",
        ),
    ] {
        let mut failed = Failed::new(printed);
        failed.root = r"C:\r";
        assert_eq!(failed.reason(), reason);
    }
}

#[test]
fn a_crash_is_named_after_its_top_frames() {
    let debugged = |text: &str| {
        let mut failed = Failed::crashed("Error: handled\n    at /r/test/other.js:1\n");
        failed.output.diagnosis_mut().stacks = Some(StackTraces {
            text: text.into(),
            has_frames: true,
        });
        failed.reason()
    };
    let gdb = "#0  __pthread_kill_implementation (tid=...) at ./nptl/pthread_kill.c:44\n\
               #1  0x00007f in __GI_abort () at ./stdlib/abort.c:79\n#2  0x000055 in store (p=...) at /r/t.c:3\n\
               #3  0x000055 in main () at /r/t.c:8\n#4  0x000055 in _start ()";
    let lldb = "  * frame #0: 0x000055555555513f t`store(p=0x0000000000000000) at t.c:3:6\n    \
                frame #1: 0x0000555555555160 t`main at t.c:8:3";
    for text in [gdb, lldb] {
        assert_eq!(
            debugged(text),
            "t.c:3: killed by signal 11 (SIGSEGV) in store, called by main"
        );
    }
    let library = Failed::crashed(
        "==== C stack trace ===\n\n./libv8_libbase.so(v8::base::debug::StackTrace::StackTrace()+0x13) [0x7f]\n\
         /lib/libc.so.6(+0x3c050) [0x7f]\n./libv8.so(v8::internal::Heap::Sweep(int)+0x2a) [0x7f]\n",
    );
    assert_eq!(
        library.reason(),
        "killed by signal 11 (SIGSEGV) in v8::internal::Heap::Sweep"
    );
    assert!(has_native_stack(&library.output));
    let v8 = Failed::crashed(
        "==== C stack trace ===\n\n    d8(v8::base::debug::StackTrace::StackTrace()+0x1d) [0x55dce44c29ef]\n    \
         d8(+0x2eb2c) [0x55dce44b9b2c]\n    d8(V8_Dcheck(char const*, int, char const*)+0x2d) [0x557cdeb6a560]\n    \
         d8(main+0x155) [0x55dce44b9cea]\n",
    );
    assert_eq!(v8.reason(), "killed by signal 11 (SIGSEGV) in main");
    assert!(has_native_stack(&v8.output));
    let base = Failed::crashed(
        "==== C stack trace ===\n\n    d8(v8::base::OS::Abort()+0x1d) [0x55]\n    \
         d8(v8::base::RegionAllocator::TrimRegion(unsigned long)+0xe) [0x55]\n",
    );
    assert_eq!(
        base.reason(),
        "killed by signal 11 (SIGSEGV) in v8::base::RegionAllocator::TrimRegion"
    );
    let node = Failed::crashed(
        "  0: 0x1b <null>\n 1: 0xb9 node::Abort() [node]\n 2: 0xc4 node::fs::Read(int) [node]\n",
    );
    assert_eq!(
        node.reason(),
        "killed by signal 11 (SIGSEGV) in node::fs::Read"
    );
    assert!(!has_native_stack(
        &Failed::crashed("Received signal 11\n [0x55]\n").output
    ));
}

#[test]
fn a_message_without_a_stack_is_found_in_the_source_if_only_one_line_has_it() {
    let mut failed = Failed::new("");
    failed.why = FailureReason::new(
        FailureReasonKind::Uncaught,
        "Test262Error: the year after Expected SameValue(«1», «2») to be true".into(),
    );
    failed.source = "same(a, 1, 'the year');\nsame(b, 2, \"the year after\");\n";
    assert_eq!(failed.reason(), format!("test/a.js:2: {}", failed.why));
    failed.source = "same(a, 1, 'the year');\nsame(b, 2, 'the year');\n";
    assert_eq!(failed.reason(), failed.why.to_string());
}

#[test]
fn of_compared_output_only_the_lines_that_differ_count() {
    let webkit = Judge::Lines(LineComparisonRules {
        comments: true,
        exit_code_counts: true,
        skip_linker_warnings: false,
        skip_triple_hash_lines: false,
        blank_passes: false,
        skip_unknown_flags: false,
        skip_banners: false,
        every_block: false,
    });
    let expected = "# license\n\nFAIL known should be 1.\nPASS a.length is 2\nPASS a.length is 2\n";
    let printed =
        "FAIL known should be 1.\nPASS a.length is 2\nFAIL a.length should be 2. Was 3.\n";
    let mut failed = Failed::differing(printed, expected, webkit);
    assert_eq!(
        failed.reason(),
        "test/a.out:5: a.length should be 2. Was 3."
    );
    failed.source = "shouldBe('known', '1');\nshouldBe('a.length', '2');\n";
    assert_eq!(failed.reason(), "test/a.js:2: a.length should be 2. Was 3.");
}

#[test]
fn the_patterns_of_a_suite_come_first() {
    let mut failed = Failed::new("not ok (lib/x.c, 7) too big\nsrc/t.c:3:1: runtime error: x\n");
    failed.case.reason_patterns =
        vec![r"^not ok \((?<file>\S+), (?<line>\d+)\) (?<message>.*)".into()];
    assert_eq!(failed.reason(), "lib/x.c:7: too big");
}

proptest! {
    #[test]
    fn any_output_gives_a_short_reason_of_one_line(
        start in prop::sample::select(&["FAIL ", "a.c:1: Failure\n", "# Fatal error\n# ", "^\n\nError"][..]),
        rest in prop::collection::vec(any::<u8>(), 0..600),
    ) {
        let mut failed = Failed::new("");
        failed.output.stderr = CapturedStream::whole([start.as_bytes(), &rest, b"\n\n    at x"].concat());
        let reason = failed.reason();
        prop_assert!(!reason.contains(char::is_control) && reason.chars().count() <= 2 * MAX_MESSAGE);
    }
}

#[test]
fn the_errors_of_deno_bun_njs_and_compilers_are_reasons() {
    assert_reasons(&[
        (
            "\x1b[0m\x1b[1m\x1b[31merror\x1b[0m: Uncaught (in promise) TypeError: k.boil is not a function\n\
             k.boil();\n\x1b[31m  ^\x1b[0m\n    at f (file:///r/test/a.js:3:29)\n",
            "test/a.js:3: TypeError: k.boil is not a function",
        ),
        (
            "error: Uncaught AssertionError: Unequal:\n\n1 !== 2\n\nassert(1, 2)\n^\n    at file:///r/test/a.js:4:1\n",
            "test/a.js:4: AssertionError: Unequal: 1 !== 2",
        ),
        (
            "1 | throw new Error('plain')\n              ^\nerror: plain\n      at /r/test/a.js:1:11\n\nBun v1.5.0 (Linux x64)\n",
            "test/a.js:1: plain",
        ),
        (
            "2 | assert(1, 2)\n    ^\nAssertionError: Unequal:\n\n1 !== 2\n\n generatedMessage: true,\n     actual: 1,\n\n      \
             at <anonymous> (/r/test/a.js:2:19)\n\nBun v1.5.0 (Linux x64)\n",
            "test/a.js:2: AssertionError: Unequal: 1 !== 2",
        ),
        (
            "/r/x.c:3: warning: unused\n/r/x.c:16: error: lvalue expected\n/r/x.c:17:2: error: another\n",
            "x.c:16: error: lvalue expected",
        ),
    ]);
    let mut njs = Failed::new("");
    njs.why = FailureReason::new(
        FailureReasonKind::Uncaught,
        "SyntaxError: Invalid flags in /r/harness/helpers.js:10".into(),
    );
    assert_eq!(
        njs.reason(),
        "harness/helpers.js:10: uncaught SyntaxError: Invalid flags"
    );
}

#[test]
fn an_error_among_the_added_lines_is_the_reason() {
    let mut checks = flotilla_messages::OutputChecks::default();
    checks.inline.stdout = Some("RangeError: wanted\na\nb\nis a TypeError: true\n".into());
    let reason =
        |printed: &str| Failed::differing(printed, "", Judge::Checks(checks.clone())).reason();
    for (added, error) in [
        ("\nTypeError: no f", "TypeError: no f"),
        ("case 3 TypeError: no f\nError: later", "TypeError: no f"),
        ("lib/x.c:3: error: no f", "error: no f"),
        (
            "Fatal error: Uncaught Error: no f",
            "Fatal error: Uncaught Error: no f",
        ),
        ("TypeError", "TypeError"),
    ] {
        assert_eq!(reason(&format!("RangeError: wanted\n{added}\n")), error);
    }
    for printed in [
        "a\nb\nRangeError: wanted\n",
        "0 failed, no error: fine\n",
        "is a TypeError: false\n",
    ] {
        assert!(reason(printed).starts_with("line 1 "), "{printed}");
    }
}

#[test]
fn the_wording_of_the_judge_does_not_affect_what_is_found() {
    let mut failed = Failed::new("TypeError: no\n    at /r/test/a.js:2:1\n");
    failed.why.message = "reworded".into();
    assert_eq!(failed.reason(), "test/a.js:2: TypeError: no");
}
