//! A test that fails here because of a file in the project fails on a worker too.

use std::os::unix::fs::symlink;
use std::path::Path;

use super::conditions::{Project, run};
use support::{Fixture, assert_output};

/// Returns a project whose test fails if it can read `path`.
fn failing_on(path: &str, suite_settings: &str) -> Project {
    Project::new(&format!("! cat {path} | grep bad"), suite_settings)
}

/// Checks that the test of [`failing_on`] has read its file on a worker.
#[track_caller]
fn fails_on_worker(project: &Project) {
    assert_output(&run(&mut project.command("")), 1, &["1 failed", "bad"]);
}

#[test]
fn a_plain_project_sends_its_output_directory_unless_that_is_excluded() {
    let project = failing_on("out/cli.js", "");
    project.tree.file("out/cli.js", "bad");
    fails_on_worker(&project);
    assert_output(&run(project.command("").arg("--inputs=!/out")), 0, &[]);
}

#[test]
fn a_hidden_file_is_sent_once_git_tracks_it() {
    let project = failing_on(".data/a .data/secret", "");
    project.tree.file(".data/a", "bad data");
    project.tree.file(".data/secret", "bad secret");
    assert_output(&run(&mut project.command("")), 0, &[]);

    project.tree.git(&["add", ".data/a"]);
    let ran = run(&mut project.command(""));
    assert_output(&ran, 1, &["bad data"]);
    assert!(!ran.all().contains("bad secret"), "{}", ran.all());
}

#[test]
fn an_input_opens_by_its_name_below_a_link() {
    let project = failing_on("current/gen/table", "inputs = ['current/gen']");
    project.tree.file(".builds/1/gen/table", "bad");
    symlink(".builds/1", project.tree.path("current")).unwrap();
    fails_on_worker(&project);
}

#[test]
fn a_mentioned_path_below_a_linked_build_is_sent_or_keeps_the_suite_here() {
    let project = failing_on("$1", "flags = ['{root}/build/gen/table']");
    project.home.file("build/gen/table", "bad");
    symlink(project.home.path("build"), project.tree.path("build")).unwrap();
    let stays = run(&mut project.command(""));
    assert_output(&stays, 5, &["stay on this machine", "build/gen/table"]);
    let allowed = format!("--inputs={}", project.home.path("build").display());
    assert_output(
        &run(project.command("").arg(allowed)),
        1,
        &["1 failed", "bad"],
    );
}

#[test]
fn links_that_dangle_or_loop_do_not_stop_the_run() {
    let project = failing_on("data", "");
    project.tree.file("data", "bad");
    for (link, target) in [
        ("dangles", "nowhere"),
        ("loops", "loops"),
        (".loops", ".loops"),
    ] {
        symlink(target, project.tree.path(link)).unwrap();
    }
    project.tree.git(&["add", ".loops"]);
    fails_on_worker(&project);
}

#[test]
fn a_suite_at_the_root_does_not_send_hidden_files() {
    let project = failing_on(".env", "");
    project.tree.file(".env", "bad");
    project.tree.file(
        "test/s/suite.toml",
        "dir = '../..'\nfiles = 'test/s/*.sh'\ncommand = '{shell} {file}'",
    );
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
fn a_googletest_binary_gets_its_test_data() {
    let project = Project::new("", "");
    let binary = "#!/bin/sh\n# Takes --gtest_filter.\n\
        case $* in *--gtest_list_tests*) printf 'Data.\\n  IsGood\\n'; exit;; esac\n\
        ! grep -s bad testdata/a && echo '[       OK ] Data.IsGood'\n";
    project.tree.program("build/unit", binary);
    project.tree.file("testdata/a", "bad");
    let ran = run(project.command("").args(["--gtest=build/unit", "unit"]));
    assert_output(&ran, 1, &["unit/Data.IsGood", "1 failed"]);
}

#[test]
fn a_googletest_binary_is_judged_by_the_report_that_it_writes_on_the_worker() {
    let project = Project::new("", "");
    let binary = r#"#!/bin/sh
        # Takes --gtest_list_tests and --gtest_filter.
        case $2 in --gtest_output=*) GTEST_OUTPUT=$2;; esac
        echo '{"testsuites": [{"name": "A", "testsuite": [{"name": "Passes", "status": "RUN"}, {"name": "Exits"}]}]}' \
            >"${GTEST_OUTPUT#*:}""#;
    project.tree.program("build/unit", binary);
    let ran = run(project.command("").args(["--gtest=build/unit", "unit"]));
    assert_output(&ran, 1, &["unit/A.Exits", "1 passed, 1 failed"]);
}

#[test]
fn a_wrapper_for_test262_gets_the_build_that_it_prefers() {
    let project = Project {
        tree: Fixture::empty(),
        home: Fixture::empty(),
        engine: "tools/js",
    };
    let tree = &project.tree;
    tree.git(&["init"]);
    let harness = support::test262::checkout();
    support::copy(&harness.path("harness"), &tree.path("test262/harness"));
    tree.file(
        "test262/test/a/a.js",
        "/*---\ndescription: fails with the build\nflags: [onlyStrict]\n---*/\nassert(typeof built == 'undefined');",
    );
    tree.file("build/engine.js", "var built = true;");
    let shell = support::quoted_runner();
    tree.program(
        "tools/js",
        format!("#!/bin/sh\nexec {shell} shell $(ls \"${{0%/*}}/../build/engine.js\" 2>/dev/null) \"$@\"\n"),
    );
    let ran = run(project
        .command("")
        .args(["--test262=test262", "--host=builtin"]));
    assert_output(&ran, 1, &["1 failed"]);
}

#[test]
#[ignore = "needs confinement"]
fn a_compiled_in_path_works_as_the_shell_spells_it() {
    let project = failing_on("$(cat stored-path)/data", "");
    project.tree.file("data", "bad");
    let link = project.home.path("src");
    symlink(project.tree.root(), &link).unwrap();
    project.tree.file("stored-path", link.to_str().unwrap());
    let with_pwd = |pwd: &Path| run(project.command("--set work.confine=full").env("PWD", pwd));
    assert_output(&with_pwd(&link), 1, &["1 failed", "bad"]);
    assert_output(&with_pwd(&link.join("test")), 0, &["1 passed"]);
}
