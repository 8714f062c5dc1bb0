//! Submodules are updated for each commit, and the checkout is restored afterwards.
//! [`Project::bisect`] checks the latter.

use std::os::unix::fs::MetadataExt;

use rustix::process::{Pid, Signal, kill_process};
use support::{Ran, assert_output, until};

use super::project::{Project, names, range};

/// Makes the repository `lib`, whose commit `new` breaks the engine.
const LIB: &str = "upstream lib 'put part.sh PART=2; commit old; put part.sh PART=3; commit new'";
/// An engine that uses `lib` if it is there.
const USES_LIB: &str = "engine 'PART=2; [ ! -f lib/part.sh ] || . lib/part.sh; SUM=$((PART + 2))'";
/// A history with a bug in the engine itself.
const PLAIN: &str = "commit good c2; engine SUM=5; commit bug c4";

/// Returns a project whose commit `bug` rolls the submodule `lib`, which is on its branch and has a
/// file of the user.
fn with_roll(later: &str) -> Project {
    Project::new(&format!(
        "{LIB}; {USES_LIB}; commit good
         git submodule -q add ../lib; git -C lib checkout -q old; commit adds c3
         git -C lib checkout -q main; commit bug c5; echo mine >lib/mine; echo mine >>.git/modules/lib/info/exclude
         {later}"
    ))
}

#[test]
fn a_roll_of_a_submodule_that_the_good_commit_lacks_is_found() {
    with_roll("").finds_the_bug();
}

#[test]
fn a_submodule_that_the_engine_loads_is_not_taken_for_a_harness() {
    Project::new(&format!(
        "{LIB}; git submodule -q add ../lib; git -C lib checkout -q old; engine SUM=4; commit good c2
         {USES_LIB}; commit uses c4; git -C lib checkout -q main; commit bug c6"
    ))
    .finds_the_bug();
}

#[test]
fn a_submodule_that_was_removed_renamed_or_vendored_since_is_there_in_old_commits() {
    for later in support::sample([
        "git rm -qf lib; engine SUM=5; commit removes",
        "git rm -q --cached lib; echo /lib >>.gitignore; commit forgets; git tag -f good adds",
        "git mv lib moved; sed -i s/lib/moved/g src/engine.sh; commit moves",
        "git rm -qf lib; put lib/part.sh PART=3; commit vendors; echo mine >lib/mine",
    ]) {
        with_roll(later).finds_the_bug();
    }
}

#[test]
fn a_submodule_makes_room_for_the_files_that_it_has_replaced() {
    Project::new(&format!(
        "{LIB}; {USES_LIB}; put lib/part.sh PART=2; put lib/mine old; echo ': >lib/part.o' >product.sh
         echo '[ -e lib/.git ] || sh product.sh' >>build.sh; commit good; put lib/part.sh PART=3; commit bug c3
         git rm -qr lib; git clone -q ../lib; git submodule -q add ../lib; commit unvendors; echo mine >lib/mine"
    ))
    .finds_the_bug();
}

#[test]
fn nested_submodules_follow_too() {
    Project::new(&format!(
        "{LIB}; upstream outer 'git submodule -q add ../lib; git -C lib checkout -q old; commit old
                                git -C lib checkout -q new; commit new'
         engine '. outer/lib/part.sh; SUM=$((PART + 2))'; git submodule -q add ../outer; git -C outer checkout -q old
         commit good c2; git -C outer checkout -q main; commit bug c4
         git submodule -q update --init --recursive; git -C outer/lib checkout -q main"
    ))
    .finds_the_bug();
}

#[test]
fn a_submodule_that_is_not_initialized_stays_so() {
    Project::new(&format!(
        "{LIB}; git submodule -q add ../lib; {PLAIN}; git submodule -q deinit lib"
    ))
    .finds_the_bug();
}

#[test]
fn a_commit_is_skipped_if_a_submodule_lacks_its_commit_unless_the_build_fetches_that() {
    let project = Project::new(&format!(
        "{LIB}; {USES_LIB}; git submodule -q add ../lib; git -C lib checkout -q old; commit good
         upstream lib 'git checkout -q --detach old; put part.sh PART=3; commit lost'
         git update-index --cacheinfo 160000,$(git -C ../lib rev-parse lost),lib; git commit -qm bug
         git -C lib checkout -q main; commit c3 c4"
    ));
    let ran = project.bisect(&["s/sum"]);
    assert_eq!(range(&ran), ["bug", "c3"]);
    assert_output(&ran, 1, &["skipped: the submodule lib lacks its commit"]);
    assert_output(
        &project.bisect(&["s/sum", "--good=main~2"]),
        2,
        &["the submodule lib lacks its commit"],
    );
    let fetching = "--build=git -C lib fetch -q ../../lib lost; sh build.sh";
    names(&project.bisect(&["s/sum", fetching]), "bug");
}

#[test]
fn a_commit_is_skipped_if_a_removed_submodule_was_never_cloned_unless_it_is_not_wanted() {
    let project = Project::new(&format!(
        "{LIB}; git submodule -q add ../lib; {PLAIN}; git rm -qf lib; commit removes; rm -rf .git/modules"
    ));
    assert_output(
        &project.bisect(&["s/sum"]),
        2,
        &["the submodule lib was never cloned"],
    );
    project.script("git config submodule.lib.update none");
    project.finds_the_bug();
}

#[test]
fn tests_in_a_submodule_are_those_of_the_starting_commit() {
    let upstream =
        "upstream tests 'suite s; put s/sum.sh true; commit lax; sum_test s/sum.sh; commit strict'";
    let add = "git rm -qrf --ignore-unmatch test; rm -rf test; git submodule -q add ../tests test";
    let lax = "git -C test checkout -q lax";
    let strict = "git -C test checkout -q main";
    let lost = "git update-index --cacheinfo 160000,1111111111111111111111111111111111111111,test";
    for history in support::sample([
        format!("{add}; {lax}; {PLAIN}; {strict}; commit roll"),
        format!("put test/s/sum.sh true; {PLAIN}; {add}; commit moves"),
        format!(
            "{add}; {lax}; echo 'git submodule -q update' >>build.sh; {PLAIN}; {strict}; commit roll"
        ),
        format!(
            "{add}; {lax}; {PLAIN}; git rm -qf test; suite test/s; sum_test test/s/sum.sh; commit vendors"
        ),
        format!(
            "{add}; git add -A; {lost}; git commit -qm good; git tag good
             engine SUM=5; git add src; git commit -qm bug; commit roll"
        ),
    ]) {
        Project::new(&format!("{upstream}; {history}")).finds_the_bug();
    }
}

#[test]
fn a_submodule_with_both_the_engine_and_the_tests_is_split() {
    Project::new(
        "upstream both 'put part.sh SUM=4; put spec/sum.sh true; commit old; put part.sh SUM=5; commit broken
                        sum_test spec/sum.sh; commit strict'
         engine '. both/part.sh'; suite test/s 'out/engine {file}' \"dir = '../../both/spec'\"
         git submodule -q add ../both; git -C both checkout -q old; commit good c2
         git -C both checkout -q broken; commit bug c4; git -C both checkout -q main; commit strict",
    )
    .finds_the_bug();
}

#[test]
fn an_ignored_repository_of_tests_stays_at_its_commit() {
    Project::new(&format!(
        "upstream tests 'put sum.sh true; commit lax; sum_test sum.sh; commit strict'
         echo /data >>.gitignore; git clone -q ../tests data; git -C data checkout -q strict
         suite test/s 'out/engine {{file}}' \"dir = '../../data'\"; echo lax >DEPS
         echo 'git -C data checkout -q $(cat DEPS)' >>build.sh; {PLAIN}; echo strict >DEPS; commit roll"
    ))
    .finds_the_bug();
}

#[test]
fn untracked_and_ignored_files_are_kept_although_old_commits_track_their_paths() {
    Project::new(&format!(
        "put local.cfg old; put was-file old; put was-dir/a old; put test/s/notes old; put part old; ln -s src link; {PLAIN}
         git rm -qr local.cfg was-file was-dir test/s/notes part link; echo local.cfg >>.gitignore; commit removes
         put part/tracked new; commit adds; put part/mine mine; put link/engine.sh mine
         put local.cfg mine; put was-file/deep/a mine; mkdir was-file/empty; put was-dir mine; put test/s/notes mine"
    ))
    .finds_the_bug();
}

#[test]
fn the_settings_of_git_make_no_difference() {
    let project = with_roll("");
    project.script(
        r#"put ../hooks/post-checkout '#!/bin/sh
: >hooked; exit 1'; chmod +x ../hooks/*; cp ../hooks/post-checkout ../hooks/reference-transaction
           chmod 700 build.sh; chmod 600 notes; git config core.fileMode false
           for setting in status.branch=true status.short=true status.showUntrackedFiles=all status.submoduleSummary=true \
               color.ui=always color.diff=always submodule.recurse=true diff.ignoreSubmodules=all diff.external=false \
               diff.noprefix=true diff.renames=copies log.showSignature=true log.decorate=full format.pretty=oneline \
               core.autocrlf=true core.safecrlf=true core.abbrev=40 alias.checkout=status alias.bisect=status \
               core.hooksPath="$PWD/../hooks" i18n.logOutputEncoding=UTF-16; do
             git config --global "${setting%%=*}" "${setting#*=}"
           done"#,
    );
    project.finds_the_bug();
}

#[test]
fn a_worktree_a_sparse_checkout_and_a_detached_head_are_restored() {
    let history = format!(
        "put docs/a 1; put test/other/a 1; {PLAIN}; put docs/a 2; put test/other/b 2; commit c5"
    );
    for form in support::sample([
        "cd ..; mv project first; git -C first worktree add -q ../project",
        "git sparse-checkout set src test/s",
        "git checkout -q --detach",
        "git tag main good",
    ]) {
        Project::new(&format!("{history}; {form}")).finds_the_bug();
    }
}

#[test]
fn the_current_directory_survives_commits_that_lack_it() {
    let project = Project::new(&format!("{PLAIN}; put young/file 1; commit c5"));
    let inode = || {
        project
            .fixture
            .path("project/young")
            .metadata()
            .unwrap()
            .ino()
    };
    let before = inode();
    let bisection = project.start_in("young", &["s/sum", "--build=cd ..; sh build.sh"]);
    names(&Ran(bisection.wait_with_output().unwrap()), "bug");
    assert_eq!(inode(), before);
}

#[test]
fn a_change_that_is_undone_can_be_had_back() {
    let project = Project::new(PLAIN);
    let ran = project.bisect(&["s/sum", "--build=echo edit >notes; false"]);
    assert_output(
        &ran,
        2,
        &["cannot test the commit", "Changes to notes will be undone"],
    );
    let printed = ran.stderr();
    let command = printed
        .split('\'')
        .find(|part| part.starts_with("git stash apply"));
    assert_eq!(
        project.script(&format!("{} >&2; cat notes", command.unwrap())),
        "edit\n"
    );
}

#[test]
fn changes_that_git_cannot_stash_are_saved_one_by_one() {
    let project = Project::new(&format!("{PLAIN}; put link 1; commit c5"));
    // git refuses to stash while a file is marked as to be added.
    let build = "--build=echo edit >notes; ln -sf target link; : >new; git add -N new; false";
    let ran = project.bisect(&["s/sum", build]);
    assert_output(
        &ran,
        2,
        &["Cannot stash", "Reverted link, which linked to target."],
    );
    let printed = ran.stderr();
    let (_, about_notes) = printed.split_once("Reverted notes").unwrap();
    let command = about_notes.split('\'').nth(1).unwrap();
    assert_eq!(project.script(command), "edit\n");
}

#[test]
fn changes_of_file_type_and_changes_that_are_only_staged_are_saved() {
    for (work, message) in support::sample([
        (
            "rm notes; mkdir notes; echo edit >notes/a",
            "Reverted notes/a; see 'git show ",
        ),
        ("rm -r dir; echo edit >dir", "Reverted dir; see 'git show "),
        (
            "echo edit >new; git add new; rm new",
            "Changes to new will be undone",
        ),
        (
            "echo edit >new; git add new; rm new; : >later; git add -N later",
            "for the staged version of new",
        ),
    ]) {
        let build = format!("--build={work}; false");
        let project = Project::new(&format!("{PLAIN}; put dir/file 1; commit c5"));
        assert_output(&project.bisect(&["s/sum", &build]), 2, &[message]);
    }
}

#[test]
fn work_that_a_checkout_would_lose_is_refused() {
    for (work, message) in support::sample([
        ("echo edit >notes", "\n  notes"),
        (
            "echo edit >lib/part.sh; git config submodule.lib.ignore all",
            "\n  lib/part.sh",
        ),
        (
            "git -C lib checkout -q old; git config diff.ignoreSubmodules all",
            "\n  lib",
        ),
        (
            "git update-index --skip-worktree notes; echo edit >notes",
            "notes (marked",
        ),
        (
            "git update-index --assume-unchanged notes; echo edit >notes",
            "notes (marked",
        ),
        (
            "git -C lib bisect start --term-new=slow --term-old=fast",
            "another bisection is in progress",
        ),
        (
            "git rev-parse good >.git/MERGE_HEAD",
            "finish or abort the merge",
        ),
    ]) {
        assert_output(&with_roll(work).bisect(&["s/sum"]), 2, &[message]);
    }
}

#[test]
fn a_server_that_the_build_starts_is_left_alone() {
    let project = Project::new(PLAIN);
    // The server lives as long as the pipe has a writer. Each build checks that the servers of the
    // earlier ones do.
    let build = "--build=for pid in $(cat ../pids); do kill -0 $pid || exit; done
                 setsid sh -c 'echo $$ >>../pids; exec cat <../pipe' >/dev/null 2>&1 & sh build.sh";
    project.script("mkfifo ../pipe; : >../pids");
    let mut options = std::fs::File::options();
    let pipe = options
        .read(true)
        .write(true)
        .open(project.fixture.path("pipe"))
        .unwrap();
    names(&project.bisect(&["s/sum", build]), "bug");
    assert!(!project.fixture.processes().is_empty());
    drop(pipe);
    until("the servers have ended", || {
        project.fixture.processes().is_empty()
    });
}

/// Returns a project with a submodule and an ignored file that must make room, and a build that
/// hangs at `good`.
fn hanging_at_good() -> (Project, &'static str) {
    let project = Project::new(&format!(
        "{LIB}; put local.cfg old; {PLAIN}; git rm -q local.cfg; echo local.cfg >>.gitignore
         git submodule -q add ../lib; commit adds; put local.cfg mine"
    ));
    let build =
        "--build=sh build.sh; if [ $(wc -l <notes) = 1 ]; then : >out/hangs; sleep 1000; fi";
    (project, build)
}

#[test]
fn after_sigterm_the_checkout_is_restored_and_after_sigkill_reset_does_that() {
    for (signal, after) in [
        (Signal::TERM, "true"),
        (Signal::KILL, "\"$RUNNER\" bisect --reset"),
        (
            Signal::KILL,
            "git bisect reset; ! \"$RUNNER\" bisect s --build true; \"$RUNNER\" bisect --reset",
        ),
    ] {
        let (project, build) = hanging_at_good();
        let before = project.state();
        let bisection = project.start_in(".", &["s/sum", build]);
        until("the build hangs", || {
            project.fixture.path("project/out/hangs").exists()
        });
        kill_process(Pid::from_child(&bisection), signal).unwrap();
        let ran = Ran(bisection.wait_with_output().unwrap());
        until("all processes have ended", || {
            project.fixture.processes().is_empty()
        });
        project.script(after);
        project.assert_state(&before, &ran.all());
    }
}
