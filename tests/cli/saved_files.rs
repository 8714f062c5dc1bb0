//! A file as people save it gives the clean file's result, or a message that names the cause.

use std::fs;

use support::runs::text;
use support::{Fixture, Ran, assert_output};

const SUITE: &str = "test/s/suite.toml";
const SCRIPTS: &str = "files = '*.sh'\ncommand = 'sh {file} {flags}'\n";

/// A way to save a text. It has the words with which a message may blame it.
struct Form {
    name: &'static str,
    save: fn(&str) -> Vec<u8>,
    cause: Option<&'static str>,
}

fn utf16(text: &str) -> impl Iterator<Item = u16> {
    "\u{feff}".encode_utf16().chain(text.encode_utf16())
}

const FORMS: [Form; 9] = [
    Form {
        name: "clean",
        save: |text| text.into(),
        cause: None,
    },
    Form {
        name: "CRLF",
        save: |text| text.replace('\n', "\r\n").into(),
        cause: None,
    },
    Form {
        name: "BOM",
        save: |text| format!("\u{feff}{text}").into(),
        cause: None,
    },
    Form {
        name: "UTF-16LE",
        save: |text| utf16(text).flat_map(u16::to_le_bytes).collect(),
        cause: None,
    },
    Form {
        name: "UTF-16BE",
        save: |text| utf16(text).flat_map(u16::to_be_bytes).collect(),
        cause: None,
    },
    Form {
        name: "no final newline",
        save: |text| text.trim_end().into(),
        cause: None,
    },
    Form {
        name: "trailing blanks",
        save: |text| format!("{} \t\n", text.trim_end()).into(),
        cause: None,
    },
    Form {
        name: "blank lines",
        save: |text| format!("{text}\n\n").into(),
        cause: None,
    },
    Form {
        name: "no-break space",
        save: |text| text.replacen(' ', "\u{a0}", 1).into(),
        cause: Some("no-break space"),
    },
];

/// Checks each form of the last of the `files`. The run must stay red, with `result` in its output.
#[track_caller]
fn stays_red(create: fn() -> Fixture, files: &[(&str, &str)], args: &str, result: &str) {
    let (path, text) = files[files.len() - 1];
    for Form { name, save, cause } in support::sample(FORMS) {
        let tree = create();
        for (path, text) in files {
            tree.file(path, text);
        }
        tree.file(path, save(text));
        let ran = tree.subcommand(&Vec::from_iter(args.split_whitespace()));
        let is_clean = ran.code() == Some(1) && ran.all().contains(result);
        let is_blamed =
            ran.code() != Some(0) && cause.is_some_and(|cause| ran.all().contains(cause));
        assert!(is_clean || is_blamed, "{path}, {name}: {}", ran.all());
    }
}

/// Returns a project whose tests `s/a` and `s/b` fail, and whose test `s/c` passes.
fn project() -> Fixture {
    let tree = Fixture::empty();
    tree.file(SUITE, SCRIPTS);
    tree.file("test/s/a.sh", "echo 'Leaks:'; echo '  3 objects'; exit 1");
    tree.file("test/s/b.sh", "exit 1");
    tree.file("test/s/c.sh", "echo 'a b'");
    tree
}

/// Returns a checkout of test262 whose two tests in `language/own` fail.
fn test262() -> Fixture {
    let tree = support::test262::checkout();
    for name in ["a", "b"] {
        tree.file(
            &format!("test/language/own/{name}.js"),
            "/*---\nflags: [noStrict]\n---*/\nthrow 1;",
        );
    }
    tree
}

#[test]
fn settings_and_lists_have_the_same_effect_in_every_form() {
    let known = "1 failed, 1 known failure";
    let forbids = "files = 'a.sh'\ncommand = 'sh {file}'\n[judge]\nexit-code = 1\nstdout-not = '''\nLeaks:\n  [1-9]'''\n";
    for (path, text, args, result) in [
        (
            "runner.toml",
            "exclude = ['s/a']\n",
            "",
            "2 tests: 1 passed, 1 failed",
        ),
        (SUITE, forbids, "", "1 test: 1 failed"),
        (
            "test/s/s.expect.toml",
            "[[expect]]\ntests = './a'\noutcomes = 'FAIL'\n",
            "",
            known,
        ),
        ("test/s/s.status", "[[ALWAYS, {'a': [FAIL]}]]\n", "", known),
        ("known-failures.txt", "./s/a FAIL\n", "", known),
        (
            "list",
            "s/a # why\n",
            "--skip-list list",
            "1 failed, 1 skipped",
        ),
        (
            "list",
            "s/a # why\ns/c\n",
            "--test-list list",
            "2 tests: 1 passed, 1 failed",
        ),
    ] {
        stays_red(project, &[(path, text)], args, result);
    }
}

#[test]
fn hosts_and_other_runners_lists_have_the_same_effect_in_every_form() {
    let skipped = "1 failed, 1 skipped";
    for (option, path, text, result) in [
        (
            "--host",
            "host.toml",
            "extends = 'builtin'\n[[skip]]\nbelow = ['language/own/a']\nreason = 'x'\n",
            skipped,
        ),
        (
            "--skip-list",
            "test262.conf",
            "[config]\ntestdir = t\n[exclude]\nt/language/own/a.js\n",
            skipped,
        ),
        (
            "--skip-list",
            "config.yaml",
            "skip:\n  files:\n    - test/language/own/a.js\n",
            skipped,
        ),
        (
            "--skip-list",
            "test262_config.toml",
            "[ignored]\ntests = ['test/language/own/a.js']\n",
            skipped,
        ),
        (
            "--skip-list",
            "skiplist.json",
            "{\"skip_list\": [\"test262/test/language/own/a.js\"]}\n",
            skipped,
        ),
        (
            "--expectations",
            "test262_errors.txt",
            "test262/test/language/own/a.js:4: unexpected error: 1\n",
            "1 known failure",
        ),
        (
            "--expectations",
            "expectations.yaml",
            "test/language/own/a.js:\n  default: '1'\n",
            "1 known failure",
        ),
    ] {
        stays_red(
            test262,
            &[(path, text)],
            &format!("language/own {option} {path}"),
            result,
        );
    }
}

#[test]
fn what_describes_tests_and_their_output_is_read_in_every_form() {
    let with_data =
        "files = '*.txt'\ncommand = ['sh', '-c', 'echo \"a b\"; exit $1', '{file}', '{flags}']\n";
    let listed = "kind = 'list'\nlist = 'cat data'\n";
    let comment = "[[judge.comment]]\npattern = '^// expect: (.*)'\nstdout = '$1'";
    let filecheck = "judge.expected = '{file}'\njudge.compare = 'filecheck'";
    let one_failed = "1 test: 1 failed";
    for (suite, path, text, result) in [
        (
            format!("{SCRIPTS}exclude = 'a.sh'\njudge.expected = '{{root}}/data'"),
            "data",
            "a b\n",
            "1 passed, 1 failed",
        ),
        (
            format!("{}{comment}", with_data.replace("echo \"a b\"; ", "")),
            "test/s/t.txt",
            "// expect: a\n",
            one_failed,
        ),
        (
            format!("{with_data}{filecheck}"),
            "test/s/t.txt",
            "CHECK-NOT: a b\n",
            one_failed,
        ),
        (
            format!("{with_data}directives = '//'"),
            "test/s/t.txt",
            "// Flags: 3 x\n",
            "exited with code 3",
        ),
        (
            format!("{listed}command = ['test', '{{name}}', '!=', 'first']"),
            "data",
            "first \nsecond\n",
            "1 passed, 1 failed",
        ),
        (
            format!("{listed}records = true"),
            "data",
            "{\"name\": \"a\", \"command\": [\"false\"]}\n",
            one_failed,
        ),
        (
            "files = 'a.sh'\ncommand = ['sh', '-c', 'cat data', '{file}']\njudge.subtests = 'tap'"
                .into(),
            "data",
            "not ok 1 a\nok 2 b\n1..2\n",
            "2 subtests: 1 passed, 1 failed",
        ),
    ] {
        stays_red(project, &[(SUITE, &suite), (path, text)], "", result);
    }
}

#[test]
fn an_event_log_is_replayed_in_every_form_that_keeps_its_lines() {
    let tree = project();
    assert_output(&tree.subcommand(&["--events=log"]), 1, &[]);
    let log = text(&tree, "log");
    // A log without its last line end may have been cut there.
    for form in FORMS
        .iter()
        .filter(|form| form.name != "no final newline" && form.cause.is_none())
    {
        tree.file("saved", (form.save)(&log));
        assert_output(
            &tree.subcommand(&["runs", "replay", "saved"]),
            1,
            &["1 passed, 2 failed"],
        );
    }
}

#[test]
fn output_is_never_decoded() {
    let tree = project();
    tree.file(
        SUITE,
        "files = 'a.sh'\ncommand = 'cat printed {file}'\njudge.expected = '{root}/expected'",
    );
    tree.file("test/s/a.sh", "");
    for (printed, expected, code) in [("\u{feff}a", "\u{feff}a", 0), ("\u{feff}a", "a", 1)] {
        tree.file("printed", printed);
        tree.file("expected", expected);
        assert_output(&tree.subcommand(&[]), code, &[]);
    }
}

#[test]
fn a_glob_or_a_suite_is_not_lost_to_its_spelling() {
    let tree = project();
    tree.file("test/s/regress/d.sh", "exit 1");
    tree.file("test/s/C-helper.sh", "exit 1");
    for (glob, code, words) in [
        ("./regress/*.sh", 1, "1 passed, 1 failed"),
        (r"regress\*.sh", 5, "does not match regress/d.sh"),
        ("Regress/*.sh", 5, "does not match regress/d.sh"),
        ("{c,Regress/*}.sh", 5, "does not match regress/d.sh"),
        ("/regress//*.sh", 1, "1 passed, 1 failed"),
        ("{Regress,x}/{d,e}.sh", 5, "does not match regress/d.sh"),
        ("other/*.sh", 0, "1 passed"),
    ] {
        tree.file(
            SUITE,
            format!("files = ['c*.sh', '{glob}']\ncommand = 'sh {{file}}'"),
        );
        assert_output(&tree.subcommand(&[]), code, &[words]);
    }
    tree.file(SUITE, "files = ['c.sh', \"regress\\b.sh\"]");
    assert_output(&tree.subcommand(&[]), 5, &["separate directories with /"]);
    tree.file(
        SUITE,
        format!("{SCRIPTS}[[override]]\nfiles = ['a.sh', 'B.sh']\ncommand = 'true {{file}}'"),
    );
    assert_output(&tree.subcommand(&[]), 5, &["'B.sh' does not match b.sh"]);
    for name in ["Suite.toml", "suite.toml.txt"] {
        tree.file(&format!("test/t/{name}"), SCRIPTS);
        assert_output(&tree.subcommand(&[]), 5, &[name, "rename it"]);
        fs::remove_dir_all(tree.path("test/t")).unwrap();
    }
}

#[test]
fn a_line_in_the_spelling_of_another_system_gets_a_warning() {
    let tree = project();
    tree.file("test/s/caf\u{e9}.sh", "");
    for (line, meant) in [
        (r"test\s\a.sh", "s/a"),
        ("S/A", "s/a"),
        ("s/cafe\u{301}", "s/caf\u{e9}"),
    ] {
        tree.file("known-failures.txt", format!("s/gone\n{line}\n"));
        let ran = tree.subcommand(&[]);
        assert_output(
            &ran,
            1,
            &[
                "known-failures.txt:2: ",
                &format!("did you mean '{meant}'?"),
            ],
        );
        assert!(!ran.all().contains("gone"), "{}", ran.all());
    }
}

#[test]
fn a_test_list_reads_back_what_is_listed_and_names_stay_text() {
    let tree = project();
    let names = [
        "issue",
        "issue#12",
        "#a",
        "a #b",
        "%{root}",
        "%{%}",
        "##[error]x",
    ];
    tree.file("names", names.join("\n"));
    tree.file(
        SUITE,
        "kind = 'list'\nlist = 'cat names'\ncommand = ['grep', '-qxFe', '{name}', 'names']",
    );
    for line in tree.subcommand(&["--list"]).stdout().lines() {
        tree.file("list", format!("{line} # a comment\n"));
        assert_eq!(
            tree.subcommand(&["--list", "--test-list=list"])
                .stdout()
                .trim_end(),
            line
        );
    }
    assert_output(&tree.subcommand(&[]), 0, &["7 passed"]);
    tree.file(
        SUITE,
        "kind = 'list'\nlist = 'cat names'\ncommand = 'false {name}'",
    );
    for args in [&["list", "--json"][..], &["--events=-"], &["--cat"]] {
        let mut runner = tree.in_environment(support::runner_path());
        let ran = Ran(runner
            .current_dir(tree.root())
            .env("GITHUB_ACTIONS", "true")
            .args(args)
            .output()
            .unwrap());
        assert!(ran.stdout().contains("error]x"), "{}", ran.all());
        assert!(!ran.stdout().contains("##["), "{}", ran.all());
    }
}

#[test]
fn an_update_keeps_line_ends_and_leaves_alone_what_it_need_not_or_cannot_rewrite() {
    let tree = project();
    let update = |list: &[u8], code| {
        tree.file("known-failures.txt", list);
        assert_output(&tree.subcommand(&["--write-expectations"]), code, &[]);
        fs::read(tree.path("known-failures.txt")).unwrap()
    };
    let complete = "\u{feff}s/b FAIL\r\ns/a FAIL".as_bytes();
    assert_eq!(update(complete, 0), complete);
    assert_eq!(
        update(b"# one\r\n# two\ns/b FAIL\r\n", 0),
        b"# one\r\n# two\ns/a FAIL\r\ns/b FAIL\r\n"
    );
    for undecodable in [
        &b"# caf\xe9\n"[..],
        b"\xff\xfe#\0\n\0s",
        b"\xff\xfe#\0\n\0s/a\n",
        b"# one\ns\0/\0a\0\n\0",
    ] {
        assert_eq!(update(undecodable, 5), undecodable);
    }
}

#[test]
fn input_past_a_limit_is_refused_with_a_short_message() {
    let tree = project();
    fs::File::create(tree.path("huge"))
        .unwrap()
        .set_len(500 << 20)
        .unwrap();
    tree.file("many", "1\n".repeat(2_000_001));
    tree.file("long", format!("s/a {}", "x".repeat(1 << 20)));
    for option in ["--test-list", "--expectations", "--skip-list"] {
        for (file, words) in [
            ("huge", "64 MiB"),
            ("many", "at most 1000000 lines"),
            ("long", "long:1:"),
        ] {
            let ran = tree.subcommand(&[option, file]);
            let message = ran.stderr();
            assert!(
                ran.code() != Some(0) && message.contains(words) && message.len() < 5000,
                "{option} {file}"
            );
        }
    }
    tree.file(
        SUITE,
        "kind = 'list'\nlist = 'cat many'\ncommand = 'true {name}'",
    );
    assert_output(&tree.subcommand(&[]), 5, &["more than 2000000 lines"]);
}

#[test]
fn the_largest_result_is_replayed_also_after_a_retry() {
    let tree = project();
    tree.file(
        SUITE,
        "files = 'a.sh'\ncommand = 'sh {file}'\njudge.subtests = 'tap'",
    );
    let count = if support::runs_whole_tables() {
        250_000
    } else {
        2500
    };
    tree.file(
        "test/s/a.sh",
        format!("echo 1..{count}; echo not ok; yes ok | head -{}", count - 1),
    );
    assert_output(&tree.subcommand(&["--events=log", "--retries=2"]), 1, &[]);
    assert_output(
        &tree.subcommand(&["runs", "replay", "log"]),
        1,
        &[&format!("{count} subtests")],
    );
}

#[test]
fn a_script_with_crlf_is_told_so() {
    let tree = project();
    tree.file(SUITE, "files = 'a.sh'\ncommand = '{file}'");
    tree.program("test/s/a.sh", "#!/bin/sh\r\n");
    let ran = tree.subcommand(&[]);
    assert!(
        ran.code() != Some(0) && ran.all().contains("ends in CR LF"),
        "{}",
        ran.all()
    );
}
