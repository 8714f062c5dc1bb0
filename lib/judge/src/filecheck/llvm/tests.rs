use super::failure;

fn why(test: &str, output: &str) -> String {
    failure(output.as_bytes(), test.as_bytes()).unwrap_or_default()
}

/// Each verdict is that of FileCheck 14.
#[test]
fn verdicts_are_those_of_llvm() {
    #[rustfmt::skip]
    let cases = [
        ("CHECK: a b", "a \t b", true),
        ("CHECK: a b", "a\nb", false),
        ("f(COMPARE) // CHECK: less", "greater", false),
        ("f(TRUNC) // CHECK: two", "three", false),
        ("// RUN: x | CHECK: no\n// COM: CHECK: no\n// CHECK: yes", "yes", true),
        ("CHECK: a\nX86CHECK: b\nCHECK-X86: b", "a", true),
        ("CHECK: a\r\nCHECK-NEXT: b\r\n", "a\r\nb\r\n", true),
        ("CHECK: a\nCHECK-NEXT: c", "a\nb\nc", false),
        ("CHECK: a\nCHECK-NEXT: b", "a b\nb", false),
        ("CHECK: a\nCHECK-NEXT: b", "a\n\rb", true),
        ("CHECK: a\nCHECK-SAME: b", "a b", true),
        ("CHECK: a\nCHECK-SAME: b", "a\nb", false),
        ("CHECK: a\nCHECK-EMPTY:\nCHECK-NEXT: b", "a\n\nb", true),
        ("CHECK: a\nCHECK-EMPTY:\nCHECK-EMPTY:", "a\n", false),
        ("CHECK: a\nCHECK-NOT: leak", "a\nleak", false),
        ("CHECK-NOT: foo\nCHECK: foobar", "foobar", true),
        ("CHECK-DAG: b\nCHECK-DAG: a\nCHECK: c", "a b c", true),
        ("CHECK-DAG: b\nCHECK-DAG: a\nCHECK: c", "a c b", false),
        ("CHECK-DAG: a\nCHECK-DAG: a", "a", false),
        ("CHECK-DAG: a\nCHECK-NOT: x\nCHECK-DAG: b", "a x b", false),
        ("CHECK-LABEL: f\nCHECK: x\nCHECK-LABEL: g", "f g x", false),
        ("CHECK-LABEL: f\nCHECK-NOT: x\nCHECK-LABEL: g", "f g x", true),
        ("CHECK-COUNT-2: a\nCHECK-NOT: a", "a a", true),
        ("CHECK-COUNT-3: a", "a a", false),
        ("CHECK-COUNT-2000000000: {{x*}}", "a", true),
        ("CHECK{LITERAL}: [[a]] {{b}}", "[[a]] {{b}}", true),
        ("\nCHECK: [[@LINE]] [[@LINE-1]]", "2 1", true),
        ("CHECK: d [[V:.+]]\nCHECK: u [[V]]", "d a.c\nu a.c", true),
        ("CHECK: d [[V:.+]]\nCHECK: u [[V]]", "d a.c\nu abc", false),
        ("CHECK: [[[V:[[:digit:]]+]]]", "[12]", true),
        ("CHECK: x{{a|b}}y", "xa", false),
        ("CHECK: {{a|ab}}\nCHECK-SAME: b", "ab", false),
        ("CHECK: a{{[^x]*}}b", "a\nb", false),
        ("CHECK: a{{.}}b", "aéb", false),
        ("CHECK: a\nCHECK: {{^}}b{{$}}", "ab\n", true),
        ("CHECK-NOT: a", "", false),
    ];
    for (test, output, passes) in cases {
        let why = why(test, output);
        assert_eq!(why.is_empty(), passes, "{test:?} on {output:?}: {why}");
        assert!(!why.contains("not supported"), "{test:?}: {why}");
    }
}

#[test]
fn what_is_invalid_or_not_implemented_fails_with_its_line() {
    for line in [
        "CHECK-DAG-NOT: a",
        "CHECK-COUNT-0: a",
        "CHECK-COUNT-x: a",
        "CHECK-EMPTY: a",
        "CHECK{OTHER}: a",
        "CHECK-LABEL: [[V:a]]",
        "CHECK: [[#N:]]",
        "CHECK: [[V:a]] [[V]]",
        "CHECK: [[V:a|ab]]{{b?}}",
        r"CHECK: {{\d}}",
        r"CHECK: {{[\d]}}",
        "CHECK: {{a*?}}",
        "CHECK: {{(?i)a}}",
        "CHECK: {{a|}}",
        "CHECK: {{a)(}}",
        "CHECK: {{[[:word:]]}}",
        "CHECK: {{a",
        "CHECK: [[X:b{0}]]a",
        "CHECK: {{[[:cntrl:]]}}",
        "CHECK: {{($){2} ?}}",
        r"CHECK: {{\\(|b)a}}",
    ] {
        let why = why(&format!("CHECK: 1\n{line}"), "1 ab a\n");
        assert!(why.contains("line 2 of the test"), "{line}: {why}");
        assert!(why.ends_with("not supported"), "{line}: {why}");
    }
    assert!(why("CHECK: a[[X:b*]]\nCHECK: [[X]]", "a").ends_with("not supported"));
    assert!(why("CHECK-DAG: a\nCHECK-NEXT: b", "a\nb").contains("needs a CHECK line before it"));
}

#[test]
fn a_mismatch_shows_the_lines_of_the_test_and_of_the_output() {
    assert_eq!(
        why("CHECK: a\nCHECK-NEXT: c", "a\nb\nc\n"),
        r#"CHECK-NEXT in line 2 of the test first matches in line 3 of the output, "c", but the previous match ends in line 1 of the output, "a""#
    );
}
