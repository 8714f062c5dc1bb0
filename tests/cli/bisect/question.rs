//! A bisection takes its tests and settings from the starting commit, and varies only the engine.

use support::assert_output;

use super::project::{Project, names, range};

#[test]
fn archived_engines_behind_a_link_that_the_build_moves_are_kept() {
    let project = Project::new(
        r#"archive() { commit $1; install -D src/engine.sh ../archive/$1/engine; touch -d @$2 ../archive/$1/engine; }
           echo /out >>.git/info/exclude; archive good 1; archive c2 2; engine SUM=5; archive bug 3; archive c4 4; rm -rf out"#,
    );
    let build = "--build=ln -sfn ../archive/$(git describe --tags) out";
    assert_output(&project.bisect(&["s/sum", build]), 0, &["    bug\n"]);
    assert_eq!(project.script("ls ../archive/*/engine").lines().count(), 4);
}

#[test]
fn settings_and_suite_toml_are_those_of_the_starting_commit() {
    Project::new(
        r#"put test/s/sum.sh '[ "$SUM" = 4 ] || echo MISMATCH'; suite test/s '{shell} {file}'
           commit good; engine SUM=5; commit bug c3
           echo 'shell = "out/engine"' >runner.toml; commit adopt
           suite test/s '{shell} {file}' 'judge.stdout-not = "MISMATCH"'; commit stricter c6"#,
    )
    .finds_the_bug();
}

#[test]
fn a_commit_that_only_adds_the_assertion_is_not_blamed_wherever_the_assertion_is() {
    let places = [
        ("test/s/sum.sh", ""),
        (
            "test/common/check",
            "put test/s/sum.sh '. test/common/check'",
        ),
        (
            "tools/check",
            ": >test/s/sum.sh; suite test/s 'out/engine tools/check {file}'",
        ),
        (
            "tools/check",
            ": >test/s/sum.sh; put tools/run 'exec out/engine tools/check'; suite test/s 'sh tools/run {file}' \"inputs = ['tools']\"",
        ),
        (
            "spec/check",
            "put spec/sum.sh '. spec/check'; suite test/s 'out/engine {file}' \"dir = '../../spec'\"",
        ),
        (
            "tools/check",
            "put test/s/sum.sh '. $CHECK'; suite test/s 'out/engine {file}' \"env = { CHECK = 'tools/check' }\"",
        ),
        ("test/s/check.h", "put test/s/sum.sh '. test/s/check.h'"),
        ("harness/check", "put test/s/sum.sh '. harness/check'"),
        ("shared/check", "ln -sf ../../shared/check test/s/sum.sh"),
    ];
    let step = if support::runs_whole_matrices() { 1 } else { 2 };
    for (file, setup) in support::sample(places.into_iter().step_by(step)) {
        Project::new(&format!(
            "{setup}
             put {file} true; commit good; engine SUM=5; commit bug c3; sum_test {file}; commit assertion c5"
        ))
        .finds_the_bug();
    }
}

#[test]
fn an_engine_that_is_a_tracked_script_follows_each_commit() {
    let history = "commit good c2; engine SUM=5; commit bug c4";
    let project = Project::new(&format!(
        "suite test/s 'sh src/engine.sh {{file}}'; {history}"
    ));
    assert_output(
        &project.finds_the_bug(),
        0,
        &["part of the engine: src/engine.sh"],
    );

    let project = Project::new(&format!(
        "chmod +x src/engine.sh; mv src test/; ln -s test/src src; suite test/s 'sh {{shell}} {{file}}'; {history}"
    ));
    names(
        &project.bisect(&["s/sum", "--shell=test/src/engine.sh"]),
        "bug",
    );
}

#[test]
fn tests_that_were_renamed_or_deleted_since_are_gone_in_old_commits_too() {
    // With both files, two tests would have one name. And the old file of expected output would be
    // compared.
    Project::new(
        "mv test/s/sum.sh test/s/sum.old; put test/s/sum.txt 'old output'
         put test/s/suite.toml 'not valid'; commit good; engine SUM=5; commit bug c3
         git mv test/s/sum.old test/s/sum.sh; rm test/s/sum.txt; suite test/s
         sed -i \"s/'[*].sh'/'*.{sh,old,txt}'/\" test/s/suite.toml; commit rename",
    )
    .finds_the_bug();
}

#[test]
fn tests_are_put_in_place_after_a_build_that_overwrites_or_deletes_them() {
    for damage in support::sample([
        "echo true >test/s/sum.sh",
        "rm -rf test",
        "git checkout -q good -- test",
    ]) {
        Project::new(&format!(
            "echo '{damage}' >>build.sh; put test/s/sum.sh true; commit good; engine SUM=5; commit bug c3
             sum_test test/s/sum.sh; commit assertion"
        ))
        .finds_the_bug();
    }
}

#[test]
fn a_test_that_the_build_copies_is_that_of_the_starting_commit() {
    let suites = [
        "suite test/s 'out/engine out/s/{name}.sh'",
        "suite test/s 'out/engine {file}' \"dir = '../../out/s'\"",
    ];
    for suite in support::sample(suites) {
        Project::new(&format!(
            "{suite}; echo 'mkdir -p out/s; cp test/s/sum.sh out/s/' >>build.sh
             put test/s/sum.sh true; commit good; engine SUM=5; commit bug c3
             sum_test test/s/sum.sh; commit assertion c5"
        ))
        .finds_the_bug();
    }
}

#[test]
fn a_test_that_the_build_generates_comes_from_the_source_of_the_starting_commit() {
    let project = Project::new(
        "suite test/s 'out/engine out/{name}.all'; echo '(echo :; cat test/s/sum.sh) >out/sum.all' >>build.sh
         put test/s/sum.sh true; commit good; engine SUM=5; commit bug c3
         sum_test test/s/sum.sh; commit assertion c5",
    );
    assert_output(
        &project.finds_the_bug(),
        0,
        &["The build generates the tests"],
    );
}

#[test]
fn an_untracked_test_outlasts_old_builds_and_an_old_test_of_its_name() {
    Project::new(
        "cp build.sh plain.sh; put test/s/sum.sh true; commit good
         git rm -q test/s/sum.sh; echo 'git clean -qfd' >>build.sh; commit cleans
         engine SUM=5; commit bug; cp plain.sh build.sh; commit c4; sum_test test/s/sum.sh",
    )
    .finds_the_bug();
}

#[test]
fn a_compiled_test_follows_each_commit() {
    // The setup compiles the test, and so sees the sources as they are after the build. The new one
    // would not compile with the old engine.
    let project = Project::new(
        r#"put test/s/suite.toml "kind = 'list'
list = 'echo sum'
setup = 'cp test/s/sum.c out/sum'
command = 'out/engine out/{name}'"
           sum_test test/s/sum.c; commit good; engine SUM=5; commit bug c3
           engine 'SUM=5; TOTAL=5'; sed -i s/SUM/TOTAL/g test/s/sum.c; commit rename"#,
    );
    project.finds_the_bug();
}

#[test]
fn marks_of_skip_and_failure_are_ignored() {
    for mark in support::sample(["SKIP", "FAIL"]) {
        let project = Project::new(&format!(
            "echo 'expectations = [\"known.txt\"]' >runner.toml; : >known.txt
             commit good; engine SUM=5; echo 's/sum {mark}' >known.txt; commit bug c3; : >known.txt; commit unmark"
        ));
        project.finds_the_bug();
        project.script("git revert --no-edit HEAD");
        project.finds_the_bug();
    }
}

#[test]
fn a_build_that_succeeds_without_making_the_engine_does_not_get_that_of_another_commit_judged() {
    let project = Project::new(
        "echo true >>build.sh; commit good; engine SUM=5; commit bug; mv src source; commit moves c4 c5
         mv source src; commit back",
    );
    assert_output(&project.finds_the_bug(), 0, &["out/engine does not exist"]);
}

/// A crash lies between the good commit and the bug, and is fixed by `fix`.
fn with_fixed_crash(fix: &str) -> Project {
    Project::new(&format!(
        "commit good c2; engine 'kill -SEGV $$'; commit crash c4 c5; {fix}; commit c8"
    ))
}

#[test]
fn a_commit_that_fails_in_another_way_is_skipped_unless_any_failure_counts() {
    let project = with_fixed_crash("engine SUM=4; commit fix; engine SUM=5; commit bug");
    assert_output(
        &project.finds_the_bug(),
        0,
        &["skipped: s/sum fails in another way: CRASH"],
    );
    names(&project.bisect(&["s/sum", "--any-failure"]), "crash");
}

#[test]
fn a_bug_that_another_failure_hides_is_named_as_a_range() {
    let ran = with_fixed_crash("engine SUM=5; commit fix").bisect(&["s/sum"]);
    assert_eq!(range(&ran), ["crash", "c4", "c5", "fix"]);
    assert_output(&ran, 1, &["--any-failure"]);
}

#[test]
fn a_failure_that_differs_each_time_needs_any_failure() {
    let project = Project::new(
        "commit good c2; engine 'echo x >>out/count; SUM=$(tr -d \"\\n\" <out/count)'; commit bug c4",
    );
    assert_output(
        &project.bisect(&["s/sum", "-j1"]),
        2,
        &["in a different way each time", "--any-failure"],
    );
    names(&project.bisect(&["s/sum", "--any-failure"]), "bug");
}

#[test]
fn a_test_that_fails_at_the_good_commit_too_is_left_out() {
    let project =
        Project::new("put test/s/never.sh 'exit 1'; commit good c2; engine SUM=5; commit bug c4");
    let ran = project.bisect(&["s"]);
    names(&ran, "bug");
    assert_output(&ran, 0, &["s/never is excluded"]);
}

#[test]
fn rerun_failed_bisects_the_failures_of_the_last_run() {
    let project = Project::new(
        "put test/s/other.sh '[ -z \"$OTHER\" ]'; commit good; engine 'SUM=4 OTHER=1'; commit other
         engine 'SUM=5 OTHER=1'; commit bug c4; sh build.sh; \"$RUNNER\" --no-network s/sum || true",
    );
    names(
        &project.bisect(&["--rerun-failed", "-v", "--color=always"]),
        "bug",
    );
}

#[test]
fn a_bug_on_a_merged_branch_is_found() {
    Project::new(
        "commit c0; git checkout -qb side; git checkout -q main; commit good c2 c3
         git checkout -q side; : >side; git add side; git commit -qm harmless; engine SUM=5; git commit -qam bug
         git checkout -q main; git merge -q --no-edit side; commit c6",
    )
    .finds_the_bug();
}

/// Regression: the names of tests without variants were not found in the record.
#[test]
fn a_project_finds_its_good_commit_in_a_recorded_run() {
    let project = Project::new(
        "commit good; sh build.sh; \"$RUNNER\" --no-network; engine SUM=5; commit bug later",
    );
    let mut command = project.command(support::runner_path());
    command.args(["bisect", "--no-network", "s/sum", "--build", "sh build.sh"]);
    names(&support::Ran(command.output().unwrap()), "bug");
}

#[test]
fn a_file_that_may_be_the_harness_or_the_engine_gives_the_commits_of_both_readings() {
    let histories = [
        // The file is a harness.
        "put test/s/sum.sh '. tools/check'; put tools/check true; commit good; engine SUM=5; commit bug c3
         sum_test tools/check; commit innocent c5",
        // The file is a harness that only another harness names.
        "put test/s/sum.sh '. test/common'; put test/common 'cd tools; . ./check'; put tools/check true
         commit good; engine SUM=5; commit bug c3; sum_test tools/check; commit innocent c5",
        // The file is a part of the engine.
        "suite test/s 'sh src/engine.sh {file}'; put src/lib.sh 'SUM=4; FAST=4'; engine '. src/lib.sh'; commit good
         put src/lib.sh 'SUM=4; FAST=5'; commit innocent c3; engine '. src/lib.sh; SUM=$FAST'; commit bug c5",
    ];
    for history in support::sample(histories) {
        let ran = Project::new(history).bisect(&["s/sum"]);
        assert_output(&ran, 1, &["The answer depends on these files"]);
        let stdout = ran.stdout();
        let (_, range) = stdout.split_once("oldest first:").unwrap();
        assert!(
            range.contains(" bug\n") && range.contains(" innocent\n"),
            "{range}"
        );
    }
}

#[test]
fn a_library_of_the_engine_that_the_command_names_follows_each_commit() {
    Project::new(
        "suite test/s 'out/engine src/std.sh {file}'; put src/std.sh SUM=4; commit good c2
         put src/std.sh SUM=5; commit bug c4",
    )
    .finds_the_bug();
}

#[test]
fn another_failed_check_before_the_same_last_lines_is_another_failure() {
    Project::new(
        r#"put test/s/sum.sh '[ "$SUM" = 4 ] && exit; echo "not ok - $SUM"; seq 12; exit 1'; commit good
           engine SUM=9; commit other c3 c4; engine SUM=4; commit repair; engine SUM=5; commit bug"#,
    )
    .finds_the_bug();
}

#[test]
fn an_engine_outside_the_repository_is_not_judged_for_a_later_commit() {
    let project = Project::new(
        "put build.sh 'cp src/engine.sh ../engine; chmod +x ../engine; true'; suite test/s '{shell} {file}'
         commit good; engine SUM=5; commit bug; mv src source; commit broken c4 c5; mv source src; commit mended",
    );
    names(&project.bisect(&["s/sum", "--shell=../engine"]), "bug");
}
