//! Tests of host files, and of how the built-in ones parse their shells' error reports.

use flotilla_judge::judge;
use flotilla_messages::judge::HarnessLoadMarker;
use flotilla_messages::{
    CapturedStream, ErrorPhase, ExpectedError, Judge, ProcessExit, ProcessOutput,
};

use super::*;

fn parse(text: &str) -> Result<HostConfig, HostError> {
    HostConfig::parse("x.toml", text, |_| Ok("p".into()))
}

const SMALL: &str = "can-block = true\nerror = '(?P<type>\\w+)'\n[script]\nargs = [\"%{compiled}\"]\nfile = \"%{harness}%{test}\"\n";

#[test]
fn every_kind_can_be_used() {
    for (kind, ..) in KINDS {
        let host = HostConfig::named(kind).unwrap();
        assert_eq!(host.kind, *kind);
        let copy = parse(&HostConfig::text_of(kind).unwrap()).unwrap();
        assert_eq!(copy.prelude, host.prelude, "{kind}");
        assert!(host.goal(&Frontmatter::default()).is_some());
    }
}

/// An old d8 rejects the whole file if it contains a single newer token.
#[test]
fn the_prelude_for_d8_needs_no_more_than_es2015() {
    let (_, _, prelude) = KINDS.iter().find(|(kind, ..)| *kind == "d8").unwrap();
    for newer in [
        "?.",
        "??",
        "**",
        "...",
        "async",
        "await",
        "catch {",
        "globalThis",
        " %",
    ] {
        let line = prelude
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
            .find(|line| line.contains(newer));
        assert_eq!(
            line.filter(|line| !line.contains("evaluate(\"")),
            None,
            "{newer}"
        );
    }
}

/// Error output captured from real shells, whose versions are in tests/conformance/README.md. The
/// samples for d8 were reconstructed from its source code.
const REPORTS: [(&str, ErrorPhase, &str, &str); 26] = [
    (
        "qjs",
        ErrorPhase::Parse,
        SYNTAX,
        "SyntaxError: variable name expected\n    at s.js:2:5\n",
    ),
    (
        "qjs",
        ErrorPhase::Resolution,
        SYNTAX,
        "SyntaxError: Could not find export 'x' in module 'a.js'\n",
    ),
    (
        "qjs",
        ErrorPhase::Resolution,
        SYNTAX,
        "SyntaxError: invalid redefinition\n    at a_FIXTURE.js:1:8\n",
    ),
    (
        "qjs",
        ErrorPhase::Runtime,
        SYNTAX,
        "SyntaxError: late\n    at <eval> (s.js:1:11)\n",
    ),
    (
        "qjs",
        ErrorPhase::Runtime,
        "Test262Error",
        "{ message: \"\" }\n",
    ),
    (
        "jsc",
        ErrorPhase::Parse,
        SYNTAX,
        "Exception: SyntaxError: Unexpected token '='.\nat s.js:2\n",
    ),
    (
        "jsc",
        ErrorPhase::Resolution,
        SYNTAX,
        "Exception: SyntaxError: Importing binding name 'x' is not found.\n",
    ),
    (
        "jsc",
        ErrorPhase::Resolution,
        SYNTAX,
        "Exception: SyntaxError: JSON Parse error: Expected '}'\n",
    ),
    (
        "jsc",
        ErrorPhase::Resolution,
        SYNTAX,
        "Exception: SyntaxError: Import attribute \"if\" is not supported\n",
    ),
    (
        "jsc",
        ErrorPhase::Runtime,
        SYNTAX,
        "Exception: SyntaxError: late\nat s.js:1\nglobal code@s.js:1:22\n",
    ),
    (
        "jsc",
        ErrorPhase::Runtime,
        "RangeError",
        "Locale not supported by C library.\nException: RangeError: m\n",
    ),
    (
        "sm",
        ErrorPhase::Parse,
        SYNTAX,
        "s.js:2:4 SyntaxError: missing variable name:\ns.js:2:4 var = 1;\n",
    ),
    (
        "sm",
        ErrorPhase::Resolution,
        SYNTAX,
        "/t/s.js:1:8 SyntaxError: import not found: x\nStack:\n",
    ),
    (
        "sm",
        ErrorPhase::Resolution,
        SYNTAX,
        "/t/a_FIXTURE.js:4:0 SyntaxError: invalid operand:\n",
    ),
    (
        "sm",
        ErrorPhase::Runtime,
        SYNTAX,
        "/t/v.js:1:7 SyntaxError: late\nStack:\n  @/t/v.js:1:7\n",
    ),
    (
        "sm",
        ErrorPhase::Runtime,
        "RangeError",
        "/t/v.js:1:7 RangeError: m\nStack:\n  @/t/v.js:1:7\n",
    ),
    (
        "hermes",
        ErrorPhase::Parse,
        SYNTAX,
        "s.js:2:5: error: 'identifier' expected\nvar = 1;\n",
    ),
    (
        "hermes",
        ErrorPhase::Runtime,
        SYNTAX,
        "Uncaught SyntaxError: late\n    at global (v.js:1:21)\n",
    ),
    (
        "boa",
        ErrorPhase::Parse,
        SYNTAX,
        "Error: \n   0: \u{1b}[91mSyntaxError: expected token at line 1, col 5\u{1b}[0m\n",
    ),
    (
        "boa",
        ErrorPhase::Runtime,
        "TypeError",
        "Uncaught Error: TypeError: cannot convert (r.js:1:6)\n",
    ),
    (
        "boa",
        ErrorPhase::Runtime,
        "Test262Error",
        "Uncaught Error: Test262Error {\n    message: \"a\"\n}\n",
    ),
    (
        "d8",
        ErrorPhase::Parse,
        SYNTAX,
        "s.js:1: SyntaxError: Unexpected token '='\nvar = 1;\n    ^\n\n",
    ),
    (
        "d8",
        ErrorPhase::Parse,
        SYNTAX,
        "s.js:1: SyntaxError: Identifier 'x' has already been declared\nlet x, x;\n",
    ),
    (
        "d8",
        ErrorPhase::Resolution,
        SYNTAX,
        "s.js:1: SyntaxError: The requested module './a.js' does not provide x\n",
    ),
    (
        "d8",
        ErrorPhase::Runtime,
        SYNTAX,
        "s.js:1: SyntaxError: late\nthrow x;\n^\nSyntaxError: late\n    at s.js:1:7\n",
    ),
    (
        "d8",
        ErrorPhase::Runtime,
        SYNTAX,
        "s.js:1: SyntaxError: Identifier 'undefined' has already been declared\n",
    ),
];
const SYNTAX: &str = "SyntaxError";
const PHASES: [ErrorPhase; 3] = [
    ErrorPhase::Parse,
    ErrorPhase::Resolution,
    ErrorPhase::Runtime,
];

/// Returns the phases that a negative test may expect of this error, if the host's shell reports it
/// like this.
fn accepted(host: &str, error: &str, stderr: &str) -> Vec<ErrorPhase> {
    let output = ProcessOutput {
        exit: ProcessExit::Code(1),
        stderr: CapturedStream::whole(stderr),
        ..ProcessOutput::default()
    };
    let passes = |phase: &ErrorPhase| {
        let by = Judge::Test262 {
            marks_end: false,
            negative: Some(ExpectedError {
                phase: *phase,
                kind: error.into(),
            }),
            asynchronous: false,
            uncaught: HostConfig::named(host).unwrap().uncaught.clone(),
            harness: HarnessLoadMarker::Silent,
        };
        judge(&by, &output, None).why.is_none()
    };
    PHASES.into_iter().filter(passes).collect()
}

#[test]
fn errors_and_their_phases_are_read_from_what_shells_print() {
    for (host, phase, error, stderr) in REPORTS {
        // Only a SyntaxError can occur in several phases.
        let expected = if error == SYNTAX {
            &[phase][..]
        } else {
            &PHASES
        };
        assert_eq!(accepted(host, error, stderr), expected, "{host}: {stderr}");
    }
}

#[test]
fn a_report_without_any_sign_of_its_phase_fits_the_early_phases() {
    for (host, stderr) in [
        ("qjs", "SyntaxError: unexpected end of regexp\n\n"),
        (
            "jsc",
            "Exception: SyntaxError: a message of a later version\n",
        ),
        (
            "sm",
            "/t/e.js:SyntaxError: local binding for export 'x' not found\n",
        ),
    ] {
        let early = [ErrorPhase::Parse, ErrorPhase::Resolution];
        assert_eq!(accepted(host, SYNTAX, stderr), early, "{host}");
    }
}

#[test]
fn a_global_that_qjs_cannot_declare_is_an_error_at_run_time() {
    let stderr = "SyntaxError: redeclaration of 'undefined'\n\n";
    assert_eq!(accepted("qjs", SYNTAX, stderr), [ErrorPhase::Runtime]);
}

#[test]
fn shells_without_intl_skip_its_tests() {
    for (kind, ..) in KINDS {
        let skips = HostConfig::named(kind)
            .unwrap()
            .skip_reason("intl402/a", &Frontmatter::default(), b"")
            .is_some();
        assert_eq!(
            skips,
            [
                "builtin",
                "engine262",
                "hermes",
                "qjs",
                "qjs-2024",
                "qjs-2025-04",
                "quickjs-warm",
                "rhino",
                "run-test262"
            ]
            .contains(kind),
            "{kind}"
        );
    }
}

#[test]
fn alternatives_only_refer_to_shipped_hosts() {
    for (kind, file) in shipped_files() {
        let known = HostConfig::alternatives(kind);
        let named = file.older_release.len() + file.with_intl.iter().len();
        assert_eq!(known.len(), named, "{kind}");
    }
}

/// Without this flag, `HermesInternal` cannot detach a buffer.
#[test]
fn hermes_gets_its_test_methods() {
    let args = HostConfig::named("hermes").unwrap().script.args;
    assert!(args.contains(&CommandArg::Text("-Xhermes-internal-test-methods".into())));
}

#[test]
fn shells_are_known_by_the_beginning_of_their_names() {
    let kind = |shell: &str| HostConfig::kind_of_shell(Path::new(shell));
    for (shell, expected) in [
        ("/usr/bin/node", "node"),
        ("node20", "node"),
        ("/x/d8", "d8"),
        ("qjs-ng", "qjs"),
        ("spidermonkey", "sm"),
        ("jsc", "jsc"),
        ("hermes", "hermes"),
        ("boa.exe", "boa"),
    ] {
        assert_eq!(kind(shell).unwrap(), expected, "{shell}");
    }
    assert_eq!(kind("/opt/nodelike"), None);
    // Many small engines have this name too.
    assert_eq!(kind("js"), None);
}

#[test]
fn what_a_host_file_should_not_have_is_refused_with_its_place() {
    let refused = |text: &str| parse(text).unwrap_err().to_string();
    assert!(parse(SMALL).is_ok());
    let error = refused(&SMALL.replace("can-block", "can-blok"));
    assert!(
        error.starts_with("cannot use the host x.toml: ") && error.contains("line 1"),
        "{error}"
    );
    assert!(refused(&SMALL.replace("P<type>", "P<kind>")).contains("group 'type'"));
    assert!(refused(&SMALL.replace("\\w+)", "\\w+")).contains("regex parse error"));
    assert!(refused(&SMALL.replace("%{harness}", "%{x}")).contains("unknown placeholder '%{x}'"));
    let apart = SMALL.replace(
        "[\"%{compiled}\"]",
        "[\"%{compiled-harness}\", \"%{compiled}\"]",
    );
    assert!(refused(&apart).contains("'harness' is missing"));
    assert!(parse(&format!("{apart}harness = \"%{{harness}}\"\n")).is_ok());
    assert!(refused(&format!("{SMALL}harness = \"%{{harness}}\"\n")).contains("no argument is"));
    let unknown = HostConfig::named("no-such-kind").unwrap_err().to_string();
    assert!(
        unknown.starts_with("unknown host 'no-such-kind'\n    hosts: boa builtin bun d8"),
        "{unknown}"
    );
}

/// A skip rule that is too broad would hide the failures of these tests.
#[test]
fn no_shipped_host_skips_the_neighbors_of_the_tests_that_it_cannot_run() {
    let neighbors = [
        (
            "language/expressions/dynamic-import/a",
            "",
            "new Promise(f);",
        ),
        (
            "built-ins/ArrayBuffer/a",
            "features: [arraybuffer-transfer]",
            "buffer.transfer().detached;",
        ),
        ("built-ins/TypeError/a", "", "assert.throws(TypeError, f);"),
        (
            "language/expressions/dynamic-import/syntax/a",
            "features: [dynamic-import]\nnegative:\n  phase: parse\n  type: SyntaxError",
            "import();",
        ),
    ];
    for kind in HostConfig::kinds() {
        let host = HostConfig::named(kind).unwrap();
        for (name, matter, code) in neighbors {
            let source = format!("/*---\n{matter}\n---*/\n{code}");
            let matter = Frontmatter::read(source.as_bytes()).unwrap();
            let reason = host.skip_reason(name, &matter, source.as_bytes());
            assert_eq!(reason, None, "{kind} on {name}");
        }
    }
}

#[test]
fn a_host_states_what_it_cannot_run() {
    let text = format!(
        "{SMALL}[[skip]]\nfeatures = [\"x\"]\nmentions = [\"$262.agent\"]\nreason = \"no\"\n"
    );
    let host = parse(&text).unwrap();
    let skip_reason = |flags: &[&str], features: &[&str], source: &str| {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        let matter = Frontmatter {
            flags: owned(flags),
            features: owned(features),
            ..Frontmatter::default()
        };
        host.skip_reason("a/b", &matter, source.as_bytes())
            .map(|(reason, _)| reason.to_owned())
    };
    assert_eq!(skip_reason(&["raw"], &["y"], ""), None);
    let builtin = HostConfig::builtin().unwrap();
    let intl = |name: &str| {
        builtin
            .skip_reason(name, &Frontmatter::default(), b"")
            .is_some()
    };
    assert!(intl("intl402/Locale/a") && intl("staging/intl402/a") && !intl("built-ins/intl402/a"));
    assert_eq!(skip_reason(&[], &["x"], "").as_deref(), Some("no"));
    assert_eq!(
        skip_reason(&[], &[], "$262.agent.start()").as_deref(),
        Some("no")
    );
    let negative = |phase| Frontmatter {
        features: vec!["x".into()],
        negative: Some(ExpectedError {
            phase,
            kind: "SyntaxError".into(),
        }),
        ..Frontmatter::default()
    };
    assert!(
        host.skip_reason("a/b", &negative(ErrorPhase::Parse), b"")
            .is_none(),
        "it never runs"
    );
    assert!(
        host.skip_reason("a/b", &negative(ErrorPhase::Runtime), b"")
            .is_some()
    );
    assert_eq!(
        skip_reason(&["module"], &[], "").as_deref(),
        Some("the host does not support modules")
    );
    assert!(
        skip_reason(&["CanBlockIsFalse"], &[], "").is_some()
            && skip_reason(&["CanBlockIsTrue"], &[], "").is_none()
    );
}

#[test]
fn a_generated_file_has_the_tests_imports_next_to_it() {
    let host = parse(SMALL).unwrap();
    assert!(host.script.imports_beside);
    let apart = parse(&SMALL.replace("%{test}", "%{quoted-test}%{quoted-path}")).unwrap();
    assert!(!apart.script.imports_beside);
    // A raw test is copied as it is, however the host includes the others.
    let raw = Frontmatter {
        flags: vec!["raw".into()],
        ..Frontmatter::default()
    };
    assert!(apart.goal(&raw).unwrap().imports_beside);
}
