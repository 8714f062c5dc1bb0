//! Feeds any output to the judge of subtests. It does not panic and gives a reason for each failure. Whatever a test prints
//! before a failing subtest, the file fails, unless the test has guessed the mark.

#![no_main]

use flotilla_judge::judge;
use flotilla_messages::{Captured, Judge, Outcome, Output};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|printed: &[u8]| {
    let judged = |parts: &[&[u8]]| {
        let output = Output { stdout: Captured::whole(parts.concat()), ..Output::default() };
        judge(&Judge::Subtests { rules: Vec::new(), process: vec![Outcome::Pass] }, &output, None)
    };
    let begin = b"Flotilla:Subtests:@\n";
    let judgement = judged(&[begin, printed]);
    assert_eq!(judgement.outcome == Outcome::Pass, judgement.why.is_none());
    if !printed.contains(&b'@') {
        let end = b"@\tsubtest\tFAIL\t\"a\"\t\"\"\n@\tharness\tPASS\t\"\"\n";
        assert_eq!(judged(&[begin, printed, end]).outcome, Outcome::Fail);
    }
});
