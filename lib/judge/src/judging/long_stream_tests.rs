//! A stream that goes by gets the judgement that it would get if it were kept.

use flotilla_messages::judge::{HarnessReport, PhasePatterns};
use flotilla_messages::{
    Captured, Checks, Compare, CompareBy, CrashRule, ExitRule, Judge, LineRules, Negative,
    Patterns, Phase, SkipRule, Stream, SubtestExpectation, TemplateRules, Uncaught,
};
use proptest::prelude::*;

use super::*;

/// What tests print, and what is expected of them.
const PARTS: [&[u8]; 29] = [
    b"a",
    b"b",
    b" ",
    b"\n",
    b"\r",
    b"\r\n",
    b"a\n",
    b"b\n",
    "é".as_bytes(),
    "\u{fffd}".as_bytes(),
    b"\xff",
    b"\xe2\x82",
    b"12",
    b"x.js:3: SyntaxError: bad\n",
    b"x.js:3: TypeError\n",
    b"SyntaxError",
    b"MySyntaxErrors ",
    b"FAILED!",
    b"Uncaught TypeError: no\n",
    b"Uncaught SyntaxError",
    b"Test262:AsyncTestComplete\n",
    b"Test262:AsyncTestFailure:Error: x\n",
    b"Test262:HarnessLoaded\n",
    b"== 1\n",
    b"** noise\n",
    b"# comment\n",
    b"### Allocations = 7\n",
    b"generated from a shipping build\n",
    b"All run.",
];

fn text() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(&PARTS[..]), 0..12).prop_map(|parts| parts.concat())
}

fn patterns() -> impl Strategy<Value = Patterns> {
    let pattern = || {
        const KNOWN: &[&str] = &[
            "^a$",
            "a.*b",
            "(?s)a.*b",
            "a+|b",
            "a|a(?s:.*)b",
            "^$",
            "",
            r"\d+$",
            "[^a]b",
            r"\AFAILED",
            r"x\z",
            r"\bb\b",
            r"\Bé|b\b",
        ];
        prop::collection::vec(prop::sample::select(KNOWN).prop_map(String::from), 0..2)
    };
    (pattern(), pattern()).prop_map(|(required, forbidden)| Patterns {
        required,
        forbidden,
    })
}

fn checks() -> impl Strategy<Value = Judge> {
    let exit = prop::sample::select(vec![ExitRule::Any, ExitRule::Code(0), ExitRule::Failure]);
    let compare = prop::option::of((any::<bool>(), any::<bool>())).prop_map(|compare| {
        let stream = |stderr| {
            if stderr {
                Stream::Stderr
            } else {
                Stream::Stdout
            }
        };
        compare.map(|(stderr, by_line)| Compare {
            stream: stream(stderr),
            by: if by_line {
                CompareBy::Lines
            } else {
                CompareBy::Bytes
            },
        })
    });
    let error = prop::option::of(Just("SyntaxError".to_owned()));
    let skip = (patterns(), patterns()).prop_map(|(stdout, stderr)| SkipRule {
        exit_code: None,
        stdout: stdout.required,
        stderr: stderr.forbidden,
    });
    (exit, compare, patterns(), patterns(), error, skip).prop_map(
        |(exit, compare, stdout, stderr, error, skip)| {
            Judge::Checks(Checks {
                inline: Default::default(),
                replacements: Vec::new(),
                crashes: CrashRule::Strict,
                exit,
                compare,
                stdout,
                stderr,
                error,
                skip,
                leaks_fail: false,
                google_test: None,
                tap: None,
                alternatives: Vec::new(),
            })
        },
    )
}

fn v8s() -> impl Strategy<Value = Judge> {
    (
        any::<[bool; 3]>(),
        prop::option::of(Just("SyntaxError".to_owned())),
        0..6,
    )
        .prop_map(|([one, other, negative], expected, kind)| match kind {
            0 => Judge::Template {
                fails: one,
                basename: "x.js".into(),
                exit_code_counts: other,
                rules: TemplateRules::default(),
            },
            1 => Judge::Lines(LineRules {
                comments: one,
                exit_code_counts: other,
                skip_linker_warnings: true,
                skip_triple_hash_lines: one,
                skip_unknown_flags: one,
                every_block: one,
                blank_passes: negative,
            }),
            2 => Judge::Exception {
                expected,
                inverted: negative,
                must_complete: one,
            },
            3 => Judge::Phrases {
                required: vec!["All run.".into()],
                forbidden: vec!["FAILED!".into()],
                inverted: negative,
            },
            4 => Judge::GrokDump,
            _ => Judge::PlausibleGrokDump,
        })
}

fn test262() -> impl Strategy<Value = Judge> {
    let kind = prop::sample::select(vec!["SyntaxError", "TypeError"]);
    let negative = prop::option::of(kind).prop_map(|kind| {
        kind.map(|kind| Negative {
            phase: Phase::Parse,
            kind: kind.into(),
        })
    });
    let pattern = prop::sample::select(vec![
        r"(?m)^Uncaught (?P<type>\w+)",
        r"(?m)^(?:.*?:\d+: )(?P<type>\w+)(?:: |$)",
        r"(?m)^(?P<rejection>FAILED)|^(?P<type>\w+): |^(?P<Test262Error>a)",
    ]);
    let phases = PhasePatterns {
        runtime: Some("(?m)^a".into()),
        resolution: Some("b".into()),
        parse: None,
    };
    let phases = prop::option::of(Just(phases));
    let harness = prop::sample::select(vec![
        HarnessReport::Silent,
        HarnessReport::Apart,
        HarnessReport::Joined,
    ]);
    (negative, any::<bool>(), harness, pattern, phases).prop_map(
        |(negative, asynchronous, harness, pattern, phases)| Judge::Test262 {
            marks_end: !asynchronous,
            negative,
            asynchronous,
            uncaught: Uncaught {
                aborts: false,
                tagged: false,
                pattern: pattern.into(),
                phases,
            },
            harness,
        },
    )
}

fn ended(code: i32, stdout: Captured, stderr: Captured) -> Output {
    Output {
        exit: Exit::Code(code),
        stdout,
        stderr,
        ..Output::default()
    }
}

/// Gives the text in pieces of these lengths, and then the rest. Returns what is kept of it:
/// nothing.
fn pass(stream: &mut LongStream<'_>, text: &[u8], lengths: &[usize]) -> Captured {
    let mut rest = text;
    for length in lengths {
        let (piece, more) = rest.split_at(rest.len().min(*length));
        stream.read(piece);
        rest = more;
    }
    stream.read(rest);
    Captured {
        bytes: Vec::new(),
        total: text.len() as u64,
        tail: 0,
    }
}

proptest! {
    #[test]
    fn a_stream_that_goes_by_is_judged_as_one_that_is_kept(
        judge_ in prop_oneof![checks(), v8s(), test262()],
        expected in text(),
        same: bool,
        (stdout, stderr) in (text(), text()),
        code in 0..2,
        lengths in prop::collection::vec(0..20_usize, 0..6),
    ) {
        let stdout = if same { expected.clone() } else { stdout };
        let whole = ended(code, Captured::whole(stdout.clone()), Captured::whole(stderr.clone()));
        let kept = judge(&judge_, &whole, Some(&expected));
        let mut judging = Judging::new(&judge_, Some(&expected));
        let stdout = pass(&mut judging.stdout, &stdout, &lengths);
        let stderr = pass(&mut judging.stderr, &stderr, &lengths);
        let streamed = judging.judge(&ended(code, stdout, stderr), &RegexCache::default()).unwrap();
        prop_assert_eq!(streamed.outcome, kept.outcome);
        // A line can only be quoted from a stream that was kept.
        let (short, full) = (streamed.explanation().unwrap_or_default(), kept.explanation().unwrap_or_default());
        prop_assert!(short == full || full.starts_with(&format!("{short}: ")), "{short}\n{full}");
    }
}

fn stdout_checks(required: &str, forbidden: &str) -> Judge {
    let one = |pattern: &str| {
        Some(pattern.to_owned())
            .filter(|pattern| !pattern.is_empty())
            .into_iter()
            .collect()
    };
    Judge::Checks(Checks {
        inline: Default::default(),
        replacements: Vec::new(),
        crashes: CrashRule::Strict,
        exit: ExitRule::Any,
        compare: None,
        stdout: Patterns {
            required: one(required),
            forbidden: one(forbidden),
        },
        stderr: Patterns::default(),
        error: None,
        skip: SkipRule::default(),
        leaks_fail: false,
        google_test: None,
        tap: None,
        alternatives: Vec::new(),
    })
}

fn why(judge: &Judge, expected: &[u8], stdout: &[u8]) -> Option<String> {
    let mut judging = Judging::new(judge, Some(expected));
    let stdout = pass(&mut judging.stdout, stdout, &[1 << 20]);
    judging
        .judge(
            &ended(0, stdout, Captured::default()),
            &RegexCache::default(),
        )
        .unwrap()
        .explanation()
}

/// More bytes than a judge keeps of one line.
const MANY: usize = crate::line_splitter::MAX_LINE_SIZE * 5 / 4;

#[test]
fn what_comes_after_any_length_counts() {
    let text = [
        "START",
        &"x".repeat(MANY),
        "\nASSERTION FAILED: a < b\nall 10 checks done\n",
    ]
    .concat();
    assert_eq!(
        why(
            &stdout_checks(r"^all \d+ checks done$", ""),
            b"",
            text.as_bytes()
        ),
        None
    );
    assert_eq!(
        why(&stdout_checks("", "ASSERTION.*"), b"", text.as_bytes()).unwrap(),
        r#"stdout contains "ASSERTION FAILED: a < b", which "ASSERTION.*" forbids"#
    );
    assert_eq!(
        why(&stdout_checks("", "(?s)START.*done"), b"", text.as_bytes()).unwrap(),
        r#"stdout contains a long string, which "(?s)START.*done" forbids"#
    );
    assert_eq!(
        why(&stdout_checks("checks undone", ""), b"", text.as_bytes()).unwrap(),
        r#"stdout does not match "checks undone""#
    );
}

/// A pattern with `\b` failed on any long output that was not ASCII.
#[test]
fn word_boundaries_are_found_between_any_characters() {
    let text = ["é ".repeat(MANY).as_str(), "\nMyTypeError, TypeError: é\n"]
        .concat()
        .into_bytes();
    assert_eq!(
        why(&stdout_checks(r"\bTypeError\b", r"\bType\b"), b"", &text),
        None
    );
    assert_eq!(
        why(&stdout_checks("", r"\bTypeError.*"), b"", &text).unwrap(),
        r#"stdout contains "TypeError: é", which "\bTypeError.*" forbids"#
    );
    assert!(why(&stdout_checks(r"\bError\b", ""), b"", &text).is_some());
}

#[test]
fn a_long_output_equals_its_expected_file() {
    let text = ["x".repeat(MANY).as_str(), "\nEND\n"].concat().into_bytes();
    for by_line in [true, false] {
        let Judge::Checks(checks) = stdout_checks("", "") else {
            unreachable!()
        };
        let judge = Judge::Checks(Checks {
            compare: Some(Compare {
                stream: Stream::Stdout,
                by: if by_line {
                    CompareBy::Lines
                } else {
                    CompareBy::Bytes
                },
            }),
            ..checks
        });
        assert_eq!(why(&judge, &text, &text), None);
        let other = why(&judge, &text[1..], &text).unwrap();
        assert!(other.starts_with("line 1 of stdout is \"xxx"), "{other}");
        let blanks = [b"a", " ".repeat(MANY).as_bytes(), b"b\n"].concat();
        assert!(
            why(&judge, b"a\n", &blanks).is_some(),
            "the line does not end after the blanks"
        );
    }
}

/// What cannot be judged within bounds fails, also where a failure is wanted, and the reason names
/// the option.
#[test]
fn output_that_cannot_be_judged_fails_with_a_reason() {
    let text = ["é".repeat(MANY).as_str(), "\nError\n"]
        .concat()
        .into_bytes();
    let rules = TemplateRules::default();
    let template = Judge::Template {
        fails: false,
        basename: "a.js".into(),
        exit_code_counts: true,
        rules,
    };
    let long = why(&template, "*é\nError\n".as_bytes(), &text).unwrap();
    assert!(
        long.contains("line 1") && long.contains("--max-output"),
        "{long}"
    );
    let negative = Judge::Phrases {
        required: vec!["x".into()],
        forbidden: Vec::new(),
        inverted: true,
    };
    let cut = Captured {
        bytes: b"a".to_vec(),
        total: 9,
        tail: 0,
    };
    let judgement = judge(&negative, &ended(0, cut, Captured::default()), None);
    assert_eq!(judgement.outcome, Outcome::Fail);
    assert!(
        judgement
            .explanation()
            .unwrap()
            .contains("only a part of it was kept")
    );
}

#[test]
fn an_unhandled_rejection_in_a_long_stderr_fails_a_wpt_file() {
    let judge = Judge::Subtests(SubtestExpectation {
        rules: Vec::new(),
        process: vec![Outcome::Pass],
    });
    let records = "Flotilla:Subtests:@\n@\tcheck-stderr\n@\tsubtest\t\"a\"\n\
                   @\tstatus\t0\tPASS\t\"\"\t0\n@\tharness\tPASS\t\"\"\n";
    for (printed, outcome) in [
        ("noise\n", Outcome::Pass),
        ("Unhandled rejection: no\n", Outcome::Fail),
    ] {
        let mut judging = Judging::new(&judge, None);
        let stderr = pass(&mut judging.stderr, printed.as_bytes(), &[3]);
        let output = ended(0, Captured::whole(records), stderr);
        let judgement = judging.judge(&output, &RegexCache::default());
        assert_eq!(judgement.unwrap().outcome, outcome, "{printed}");
    }
}
