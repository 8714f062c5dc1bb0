//! Each test compares the output of a new build, `/r/out/engine`, with that of an old one,
//! `/old/engine.1`.

use std::path::Path;

use flotilla_messages::FailureMatch::{self, Different, Same, Unknown};
use flotilla_messages::{
    CommandArg, ComparisonMethod, CrashRule, ExitRule, OutputChecks, OutputComparison,
    OutputPatterns, SelfSkipRule, StackTraces,
};
use proptest::prelude::*;

use super::*;
use crate::FailedAttempt;

const SEGV: ProcessExit = ProcessExit::Signal(11);
const ABORT: ProcessExit = ProcessExit::Signal(6);
const FAILED: ProcessExit = ProcessExit::Code(1);

static MASKS: LazyLock<MessageMasks> = LazyLock::new(|| {
    let engines = ["out/engine".into(), "/old/engine.1".into()];
    MessageMasks::new(Path::new("/r"), &engines, Path::new("/scratch"))
});

pub(super) fn output(exit: ProcessExit, stderr: &str, stdout: &str) -> ProcessOutput {
    ProcessOutput {
        stderr: CapturedStream::whole(stderr),
        ..ProcessOutput::for_tests(stdout, exit)
    }
}

/// Judges an output and explains it, as an executor does.
pub(super) fn failure(case: &TestCase, output: ProcessOutput, expected: &str) -> FailureSignature {
    let expected = expected.as_bytes();
    let mut judgement = crate::judge(&case.judge, &output, Some(expected));
    let difference = crate::difference(&case.judge, &output, Some(expected), "test/a.out");
    let attempt = FailedAttempt {
        case,
        output: &output,
        why: judgement.why.as_ref().unwrap(),
        difference: difference.as_ref(),
        expected,
        source: "",
        root: "/r",
    };
    judgement.why = Some(attempt.reason());
    let run = JudgedRun {
        output,
        judgement,
        difference,
        persistent_attempt: None,
    };
    identify_run(case, &run, &MASKS)
}

/// Compares two outputs of the test `/r/test/a.js`.
fn compare(new: ProcessOutput, old: ProcessOutput) -> FailureMatch {
    let case = TestCase::for_tests("a");
    failure(&case, new, "").compare(&failure(&case, old, ""))
}

/// Checks texts in which `{new|old}` stands for what the two builds print differently.
#[track_caller]
fn assert_likeness(exit: ProcessExit, expected: FailureMatch, texts: &[&str]) {
    for text in texts {
        let [new, old] = versions(text);
        let found = compare(output(exit, &new, ""), output(exit, &old, ""));
        assert_eq!(found, expected, "{text}");
    }
}

fn versions(text: &str) -> [String; 2] {
    let choice = constant_regex(r"\{([^{|}]*)\|([^{|}]*)\}");
    ["$1", "$2"].map(|side| choice.replace_all(text, side).into_owned())
}

#[test]
fn output_that_was_not_judged_is_not_compared() {
    let mut case = TestCase::for_tests("a");
    case.judge = Judge::Checks(OutputChecks {
        crashes: CrashRule::Strict,
        ..OutputChecks::default()
    });
    let mut long = output(FAILED, &"noise\n".repeat(100), "");
    long.stderr.cut_to(100);
    let failure = failure(&case, long, "");
    assert_eq!(failure.compare(&failure), Unknown);
}

#[test]
fn what_changes_with_each_run_or_build_is_masked() {
    let texts = [
        "",
        "bad cell {0x7ffd12345678|0x55d0c0de1234}, fault at {0x10|0x4011a6}",
        "worker (pid {12|4711}) died\n=={12|4711}== x\n(node:{12|4711}) Warning",
        "not ok after {12 ms|1.5s} ({3|40}ms)",
        "cannot open {/tmp/tmp.a1/x|/tmp/tmp.b2/y} or '/scratch/flo-{1|2}/0/a'",
        "{/r/out/engine|/old/engine.1}: cannot load {/r/out|/old}/lib.js:{3|9}",
        "{engine[12]|engine.1[4711]}: no",
        "thread 'main' panicked at {src/vm.rs:10:5|/b/src/vm.rs:12:9}:\nno",
        "Error: no\n    at {f (node:fs:1:2)|g (node:fs:7:1)}\n    at /r/test/a.js:3:{1|5}\n\nNode.js v{20|22}",
    ];
    assert_likeness(FAILED, Same, &texts);
}

#[test]
fn values_and_the_lines_of_the_test_are_not_masked() {
    let long = format!("Error: {}{{1|2}}\n    at f (a.js:1:1)", "x".repeat(400));
    let texts = [
        "{|no}",
        "not ok: {addition|regular expressions}",
        "expected 4, got {5|6}",
        "expected 0x10, got {0xdeadbeef|0xcafebabe}",
        "expected 0x1, got {0x100000000|0x200000000}",
        "bits: {0x3ff0000000000000|0x4000000000000000}",
        "expected '1s', got '{2s|3s}'",
        "Expected: 1s\nReceived: {3s|7s}",
        "cannot reach example.org:{80|81}",
        "Error: no\n    at /r/test/a.js:{3|4}:1",
        "Error: no\n    at check (/r/test/a.js:1:9)\n    at /r/test/a.js:{3|4}:1",
        "Error: no\n    at f (a.js:{3|4}:1)",
        "Error: no\nsecond line {1|2}\n    at /r/test/a.js:3:1",
        "  ^\n\nAssertionError: no\n    at /r/test/a.js:3:1 {\n  actual: {1|2}\n}",
        &long,
    ];
    assert_likeness(FAILED, Different, &texts);
    let in_other_files = [
        "Error: no\n    at f (/r/test/helper.js:{3|4}:1)\n    at /r/test/a.js:3:1",
        "Error: no\n    at f (bundle.js:{3|4}:1)",
    ];
    assert_likeness(FAILED, Unknown, &in_other_files);
    let like_addresses_and_temporary_paths = [
        "expected 0x1, got {0x7ffd12345678|0x7ffd12345679}",
        "Expected: '/tmp/a'\nReceived: '/tmp/{b|c}'",
    ];
    assert_likeness(FAILED, Unknown, &like_addresses_and_temporary_paths);
    let [first, second] = [1, 2].map(|code| output(ProcessExit::Code(code), "", ""));
    assert_eq!(compare(first, second), Different);
}

#[test]
fn only_the_error_that_ended_the_test_counts() {
    let caught = "TypeError: caught\n    at /r/test/a.js:1:1\n";
    let texts = [
        &*format!("{caught}RangeError: {{a|b}}\n    at /r/test/a.js:2:1\n"),
        &*format!("{caught}the sum is {{5|6}}\n"),
    ];
    assert_likeness(FAILED, Different, &texts);
    let text =
        "TypeError: {a|b}\n    at /r/test/a.js:{1|2}:1\nRangeError: x\n    at /r/test/a.js:5:1\n";
    assert_likeness(FAILED, Same, &[text]);

    // The order of lines on two streams is not known.
    let uncaught = "  ^\n\nTypeError: x\n    at /r/test/a.js:1:1\n";
    for (stderr, stdout, expected) in [
        (caught, "/r/test/a.js:2: Error: {a|b}\nf()\n^\n", Different),
        (
            "Error: {a|b}\n    at a.js:1",
            "a.js:2: Error: x\nf()\n^\n",
            Same,
        ),
        (caught, "not ok: {a|b}", Different),
        (caught, "{a|b}", Unknown),
        (uncaught, "{a|b}", Same),
    ] {
        let [new, old] =
            [0, 1].map(|side| output(FAILED, &versions(stderr)[side], &versions(stdout)[side]));
        assert_eq!(compare(new, old), expected, "{stderr}{stdout}");
    }
}

#[test]
fn each_assertion_counts_if_the_test_goes_on() {
    let filler = "ok\n".repeat(LAST_LINES);
    let second = "t.cc:4: Failure\nx is 1\n\nt.cc:9: Failure\ny is {1|2}\n\n";
    assert_likeness(FAILED, Different, &[&format!("{second}{filler}")]);
    assert_likeness(FAILED, Unknown, &[&format!("not ok {{3|7}}\n{filler}")]);
    assert_likeness(FAILED, Same, &[&format!("seed {{3|7}}\n{filler}")]);
}

#[test]
fn another_line_of_a_compiled_test_may_be_another_assertion() {
    let mut case = TestCase::for_tests("a");
    case.args.clear();
    for (lines, expected) in [("4", Same), ("{4|9}", Unknown)] {
        let text = format!("t.cc:{lines}: Failure\nno\n[  FAILED  ] A.B ({{0|12}} ms)\n");
        let [new, old] = versions(&text).map(|text| failure(&case, output(FAILED, "", &text), ""));
        assert_eq!(new.compare(&old), expected, "{text}");
    }
}

#[test]
fn a_native_assertion_needs_no_stack() {
    let same = [
        "{engine: ../src/a.c:10|engine.1: /tmp/b/old.c:12}: f: Assertion `n > 1' failed.\n",
        "# Fatal error in ../../src/a.cc, line {5|7}\n# Check failed: x.\n#\n#Object: {1|2}\n",
    ];
    assert_likeness(ABORT, Same, &same);
    let different = [
        "engine: a.c:10: f: Assertion `n > {1|2}' failed.\n",
        "engine: a.c:10: {f|g}: Assertion `0' failed.\n",
        "# Fatal error in ../../src/{a|b}.cc, line 5\n# unreachable code\n",
    ];
    assert_likeness(ABORT, Different, &different);
}

#[test]
fn a_fatal_error_without_a_place_is_known_only_by_its_named_frames() {
    let fatal = |frames: &[&str]| {
        let frames = frames
            .iter()
            .map(|name| format!("    d8({name}+0x{{1|2}}) [0x55]\n"));
        format!(
            "# Fatal error in , line 0\n# unreachable code\n#\n{}",
            String::from_iter(frames)
        )
    };
    assert_likeness(
        ABORT,
        Same,
        &[&fatal(&["V8_Fatal()", "Parse(int)", "", "Run(int)"])],
    );
    let other_function = fatal(&["V8_Fatal()", "Parse(int)", "", "{Run|Sweep}(int)"]);
    assert_likeness(ABORT, Different, &[&other_function]);
    let fewer_symbols = fatal(&["V8_Fatal()", "Parse(int)", "{Run(int)|}"]);
    assert_likeness(
        ABORT,
        Unknown,
        &[&fatal(&[]), &fatal(&["V8_Fatal()", ""]), &fewer_symbols],
    );
}

#[test]
fn a_sanitizers_report_is_known_by_its_frames() {
    let report = |frame: &str| {
        format!(
            "=={{1|2}}==ERROR: AddressSanitizer: heap-use-after-free on address 0x6{{1|2}}\n    \
             #0 0x7f in __interceptor_memcpy a.inc:8\n    #1 0x5{{1|2}} {frame}\n    \
             #2 0x55 in main /r/t.c:9\n  0x0c04: {{fa|fd}} fa\n"
        )
    };
    assert_likeness(FAILED, Same, &[&report("in copy /r/t.c:{6|7}")]);
    assert_likeness(FAILED, Different, &[&report("in {copy|move} /r/t.c:6")]);
    assert_likeness(FAILED, Unknown, &[&report(" (/r/t+0x11)")]);
    for functions in [
        "in void {copy|move}<int>(int*) /r/t.cc:6",
        "in v8::(anonymous namespace)::{Copy|Move}(int*) /r/t.cc:6",
    ] {
        assert_likeness(FAILED, Different, &[&report(functions)]);
    }
}

#[test]
fn aborts_for_lack_of_memory_differ_by_their_callers() {
    let report = |caller: &str| {
        let mut text = "#\n# Fatal JavaScript out of memory: Reached heap limit\n#\n".to_owned();
        for function in [
            "FatalProcessOutOfMemory",
            "CollectGarbage",
            "Allocate",
            caller,
        ] {
            text += &format!("    /r/d8(v8::internal::{function}()+0x8a) [0x7fa4eceb2]\n");
        }
        text
    };
    assert_likeness(ABORT, Same, &[&report("NewArray")]);
    assert_likeness(ABORT, Unknown, &[&report("{NewArray|NewString}")]);
}

#[test]
fn crashes_are_the_same_only_by_their_frames() {
    for exit in [SEGV, ABORT, ProcessExit::Code(139)] {
        assert_likeness(exit, Unknown, &["", "starting"]);
        assert_likeness(exit, Different, &["in the {parser|collector}"]);
    }
    let debugged = |functions: &[&str]| {
        let mut output = output(SEGV, "", "");
        let frames = functions.iter().map(|name| format!("#0  {name} ()\n"));
        output.diagnosis_mut().stacks = Some(StackTraces {
            text: frames.collect(),
            has_frames: true,
        });
        output
    };
    let stripped = ["strlen", "??", "run", "main"];
    let cases: [(&[&str], &[&str], _); 5] = [
        (&["store", "main"], &["store", "main", "??"], Same),
        (&["??", "raise", "f", "main"], &["f", "main"], Same),
        (&["store", "main"], &["load", "main"], Different),
        (&["store", "main"], &[], Unknown),
        (&stripped, &stripped, Unknown),
    ];
    for (new, old, expected) in cases {
        assert_eq!(compare(debugged(new), debugged(old)), expected, "{new:?}");
    }
}

#[test]
fn a_stack_that_the_engine_prints_begins_below_its_signal_handler() {
    let trace = |top: &str| {
        format!(
            "d8(v8::base::debug::StackTrace::StackTrace()+0x1d) [0x5{{1|2}}]\nd8(+0x2eb2c) [0x55]\n\
             /lib/libc.so.6(+0x3c050) [0x7f]\nd8({top}+0x{{1|2}}) [0x55]\nd8(main+0x155) [0x55]\n"
        )
    };
    assert_likeness(SEGV, Same, &[&trace("Sweep(int)")]);
    assert_likeness(SEGV, Different, &[&trace("{Sweep|Parse}(int)")]);
    assert_likeness(SEGV, Unknown, &[&trace("")]);
}

#[test]
fn two_timeouts_cannot_be_told_apart() {
    let hung = |exit, printed| ProcessOutput {
        timed_out: true,
        ..output(exit, printed, "")
    };
    let killed = hung(ProcessExit::Signal(9), "a");
    assert_eq!(
        compare(killed.clone(), hung(ProcessExit::Signal(15), "b")),
        Unknown
    );
    assert_eq!(compare(killed, output(FAILED, "a", "")), Different);
}

#[test]
fn a_golden_test_is_known_by_all_that_differs_from_its_file() {
    let mut case = TestCase::for_tests("a");
    case.expected_file = Some(CommandArg::Path("test/a.out".into()));
    case.judge = Judge::Checks(OutputChecks {
        inline: Default::default(),
        replacements: Vec::new(),
        crashes: CrashRule::Strict,
        exit: ExitRule::Code(0),
        compare: Some(OutputComparison {
            stream: OutputStream::Stdout,
            by: ComparisonMethod::Lines,
        }),
        stdout: OutputPatterns::default(),
        stderr: OutputPatterns::default(),
        error: None,
        skip: SelfSkipRule::default(),
        leaks_fail: false,
        google_test: None,
        tap: None,
        alternatives: Vec::new(),
    });
    let filler = "ok\n".repeat(2 * LAST_LINES);
    let expected_file = format!("1\n{filler}2\n{filler}");
    let long = format!("{}{{a|b}}", "x".repeat(500));
    for (second, cap, expected) in [
        ("at {0x10|0x20}", usize::MAX, Same),
        ("{2|3}", usize::MAX, Different),
        (&*long, usize::MAX, Unknown),
        ("{2|3}", 80, Unknown),
    ] {
        let [new, old] = versions(&format!("0\n{filler}{second}\n{filler}")).map(|stdout| {
            let mut output = output(ProcessExit::Code(0), "", &stdout);
            output.stdout.cut_to(cap);
            failure(&case, output, &expected_file)
        });
        assert_eq!(new.compare(&old), expected, "{second} {cap}");
    }
}

#[test]
fn of_an_output_that_was_cut_the_end_counts_if_it_says_enough() {
    let filler = "ok\n".repeat(100);
    for (text, expected) in [
        (format!("pid {{1|1000}}\n{filler}not ok"), Same),
        (format!("{filler}not ok {{1|2}}"), Different),
        (format!("not ok 1\n{filler}"), Unknown),
        ("x".repeat(300), Unknown),
    ] {
        let [new, old] = versions(&text).map(|stderr| {
            let mut output = output(FAILED, &stderr, "");
            output.stderr.cut_to(100);
            output
        });
        assert_eq!(compare(new, old), expected, "{text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn no_output_differs_from_itself(
        start in prop::sample::select(&["", "FAIL ", "# Fatal error\n# ", "^\n\nError", "Error"][..]),
        rest in prop::collection::vec(any::<u8>(), 0..200),
        cap in 0..400_usize,
    ) {
        let mut output = output(FAILED, "", "");
        output.stderr = CapturedStream::whole([start.as_bytes(), &rest, b"\n    at x"].concat());
        output.stderr.cut_to(cap);
        prop_assert_ne!(compare(output.clone(), output), Different);
    }

    #[test]
    fn two_values_are_two_failures(
        text in prop::sample::select(&["got @", "Error: <@>\n    at a.js:1", "FAIL x was @.", "abort: @"][..]),
        new: u32,
        old: u32,
    ) {
        let [first, second] = [new, old].map(|value| output(FAILED, &text.replace('@', &value.to_string()), ""));
        prop_assert_eq!(compare(first, second), if new == old { Same } else { Different });
    }
}
