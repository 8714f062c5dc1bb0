//! A worker with other limits, libraries or locales gives the local verdict, or the run says what
//! differs.

use std::process::Command;

use super::conditions::{Project, run};
use support::{Ran, assert_output};

/// Runs a shell script in the project.
fn sh(project: &Project, script: &str) {
    assert_output(
        &run(Command::new("sh")
            .args(["-ec", script])
            .current_dir(project.tree.root())),
        0,
        &[],
    );
}

/// Runs `runner` as the arguments of a shell command.
pub(crate) fn run_behind(prefix: &str, runner: &Command) -> Ran {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{prefix} \"$@\""), "sh"]);
    shell.arg(runner.get_program()).args(runner.get_args());
    for (name, value) in runner.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    run(shell.current_dir(runner.get_current_dir().unwrap()))
}

/// Returns the prefix for a command that sees the effects of this `mount` command.
pub(crate) fn with_mount(mount: &str) -> String {
    format!("unshare -m sh -c '{mount} && exec \"$@\"' -")
}

/// Builds `DIR/myjs`, which exits with the `code` from its library, `DIR/libplanted.so.1.CODE`.
fn build(project: &Project, dir: &str, code: u8, link_flags: &str) {
    project.tree.file(
        &format!("{dir}/lib.c"),
        format!("int code(void) {{ return {code}; }}"),
    );
    project.tree.file(
        &format!("{dir}/main.c"),
        "int code(void); int main(void) { return code(); }",
    );
    let script = format!(
        "cd {dir}
        cc -shared -fPIC lib.c -o libplanted.so.1.{code}
        ln -sf libplanted.so.1.{code} libplanted.so.1
        cc main.c -L. -l:libplanted.so.1 {link_flags} -o myjs"
    );
    sh(project, &script);
}

#[test]
fn tests_get_the_clients_umask_and_stack_limit_up_to_the_hard_limit() {
    let project = Project::new(
        "echo \"got $(umask) $(ulimit -Ss) $(ulimit -Hs) $(ulimit -t).\"; exit 1",
        "",
    );
    for (hard_limit, granted) in [(7168, 6144), (5120, 5120)] {
        let worker = format!("umask 027; ulimit -s {hard_limit}; ulimit -Ss 4096; ulimit -t 700;");
        let ran = run_behind(
            "umask 002; ulimit -Ss 6144;",
            &project.command_behind(&worker, ""),
        );
        assert_output(&ran, 1, &[&format!("got 0002 {granted} {hard_limit} 700.")]);
        assert_eq!(ran.all().contains("hard stack limit"), granted < 6144);
    }
}

#[test]
fn two_builds_never_share_a_library() {
    for (run_path, debug_code, code, text) in [
        (
            "\"$PWD\"",
            1,
            5,
            "different libraries named libplanted.so.1",
        ),
        ("\"$PWD\"", 0, 0, "3 passed"),
        ("'$ORIGIN'", 1, 1, "2 passed, 1 failed"),
    ] {
        let project = Project::new("", "");
        for (name, code) in [("debug", debug_code), ("release", 0)] {
            build(&project, name, code, &format!("-Wl,-rpath,{run_path}"));
            let suite = format!("files = '*.t'\ncommand = '{name}/myjs {{file}}'");
            project.tree.file(&format!("test/{name}/suite.toml"), suite);
            project.tree.file(&format!("test/{name}/a.t"), "");
        }
        assert_output(&run(&mut project.command("")), code, &[text, "on launch-1"]);
    }
}

#[test]
fn a_program_that_a_test_starts_by_its_path_loads_its_own_library() {
    const ABSOLUTE: &str = "-Wl,-rpath,\"$PWD\"";
    const ORIGIN: &str = "-Wl,-rpath,'$ORIGIN'";
    let project = Project::new("debug/myjs", "setup = 'release/myjs'\ninputs = ['debug']");
    build(&project, "release", 0, ABSOLUTE);
    for run_path in [ORIGIN, ABSOLUTE] {
        build(&project, "debug", 7, run_path);
        assert_output(&run(&mut project.command("")), 1, &["exited with code 7"]);
    }
}

#[test]
fn a_program_that_lacks_its_library_only_costs_the_tests_that_start_it() {
    let project = Project::new("", "setup = 'release/myjs'\ninputs = ['debug']");
    build(&project, "release", 0, "-Wl,-rpath,\"$PWD\"");
    build(&project, "debug", 0, "-Wl,-rpath,/nowhere");
    sh(&project, "ln -s debug/myjs link");
    assert_output(
        &run(project.command("").arg("--inputs=link")),
        0,
        &["1 passed"],
    );
    for test in ["debug/myjs", "! debug/myjs", "! env -i ./link"] {
        project.tree.file("test/s/a.sh", test);
        assert_output(
            &run(project.command("").arg("--inputs=link")),
            5,
            &["a test starts debug/myjs"],
        );
    }
}

#[test]
fn a_program_in_path_that_lacks_its_library_still_fails() {
    let project = Project::new("myjs", "setup = 'release/myjs'\ninputs = ['debug']");
    build(&project, "release", 0, "-Wl,-rpath,\"$PWD\"");
    build(&project, "debug", 0, "-Wl,-rpath,/nowhere");
    let ran = run(project.command("").env("PATH", "debug:/usr/bin:/bin"));
    assert_output(&ran, 5, &["debug/myjs"]);
}

#[test]
fn a_program_with_an_absolute_run_path_finds_its_library_although_no_suite_names_it() {
    // A worker on this machine would find the original, so ask which file it loads.
    let test = "ldd tools/myjs | grep private-lib/libplanted && tools/myjs";
    let project = Project::new(test, "");
    build(&project, "tools", 7, "-Wl,-rpath,\"$PWD\"");
    assert_output(&run(&mut project.command("")), 1, &["exited with code 7"]);
}

#[test]
fn a_private_library_still_finds_its_own_dependencies() {
    let project = Project::new("debug/myjs", "setup = 'release/myjs'\ninputs = ['debug']");
    build(&project, "release", 0, "-Wl,-rpath,\"$PWD\"");
    build(&project, "debug", 7, "-Wl,-rpath,'$ORIGIN'");
    sh(
        &project,
        "cd debug; mv libplanted.so.1.7 libinner.so
        cc -shared -xc /dev/null -L. -Wl,--no-as-needed -linner -Wl,-rpath,'$ORIGIN' -o libplanted.so.1.7",
    );
    assert_output(&run(&mut project.command("")), 1, &["exited with code 7"]);
}

#[test]
fn an_exclusion_does_not_match_the_directory_of_the_sent_libraries() {
    let test = "ldd tools/myjs | grep .flotilla/lib/libplanted && exit 7";
    let project = Project::new(test, "setup = 'tools/myjs'");
    build(&project, "tools", 0, "-Wl,-rpath,\"$PWD\"");
    let ran = run(project.command("").args(["--inputs=!.*", "--inputs=!lib/"]));
    assert_output(&ran, 1, &["exited with code 7"]);
}

#[test]
fn an_unused_program_in_path_does_not_replace_a_library() {
    let project = Project::new("used/myjs", "");
    build(&project, "used", 1, "-Wl,-rpath,'$ORIGIN'");
    build(&project, "unused", 0, "-Wl,-rpath,'$ORIGIN/..'");
    sh(&project, "mkdir unused/bin; mv unused/myjs unused/bin");
    let ran = run(project.command("").env("PATH", "unused/bin:/usr/bin:/bin"));
    assert_output(&ran, 1, &["1 failed"]);
}

#[test]
fn a_worker_without_the_loader_refuses_before_the_transfer() {
    let project = Project::new("", "setup = 'tools/myjs'");
    build(&project, "tools", 0, "-Wl,--dynamic-linker=/nowhere/ld.so");
    assert_output(
        &run(&mut project.command("")),
        5,
        &["myjs needs the loader /nowhere/ld.so"],
    );
    sh(
        &project,
        &format!(
            "! find '{}' -path '*/packs/*' | grep .",
            project.home.root().display()
        ),
    );
}

#[test]
#[ignore = "needs root"]
fn another_version_of_a_system_library_is_named_or_replaced() {
    let mut project = Project::new("", "");
    project.engine = "broken/myjs";
    build(&project, "broken", 1, "");
    build(&project, "fixed", 0, "");
    let [broken, fixed] = ["broken", "fixed"].map(|dir| {
        let dir = project.tree.path(dir);
        format!(
            "mount -t overlay overlay -o \"lowerdir={}:/usr/lib\" /usr/lib",
            dir.display()
        )
    });
    let here = with_mount(&broken);
    let identical = run_behind(&here, &project.command(""));
    assert_output(&identical, 1, &[]);
    assert!(!identical.all().contains("instead of"));

    let mut runner =
        project.command_behind(&with_mount(&format!("umount -l /usr/lib && {fixed}")), "");
    assert_output(
        &run_behind(&here, &runner),
        0,
        &["it has libplanted.so.1.0 instead of libplanted.so.1.1"],
    );
    runner.arg("--inputs=/usr/lib/libplanted.so.1");
    assert_output(&run_behind(&here, &runner), 1, &["1 failed"]);
}

#[test]
fn a_program_whose_loader_is_missing_here_too_is_just_a_file() {
    let project = Project::new("head -c4 tools/myjs | grep ELF", "");
    let flags = "-Wl,-rpath,'$ORIGIN' -Wl,--dynamic-linker=/nowhere/ld.so";
    build(&project, "tools", 0, flags);
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
fn a_helper_that_a_worker_cannot_load_only_costs_the_tests_that_start_it() {
    let project = Project::new("", "");
    // Only `.out`, which isn't sent, has the library.
    build(&project, ".out", 0, "-Wl,-rpath,'$ORIGIN/../.out'");
    sh(&project, "mkdir tools; mv .out/myjs tools");
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
    project.tree.file("test/s/a.sh", "! tools/myjs");
    assert_output(
        &run(&mut project.command("")),
        5,
        &["a test starts tools/myjs, but the peer lacks libplanted.so.1"],
    );
}

#[test]
fn a_test_may_tell_a_helper_where_its_library_is() {
    let project = Project::new("LD_LIBRARY_PATH=tools tools/myjs", "");
    build(&project, "tools", 0, "");
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
#[ignore = "needs root"]
fn a_negative_test_does_not_pass_because_a_worker_lacks_a_helpers_system_library() {
    let project = Project::new("! tools/myjs", "");
    build(&project, "tools", 0, "");
    let here = with_mount(&format!(
        "mount -t overlay overlay -o \"lowerdir={}:/usr/lib\" /usr/lib",
        project.tree.path("tools").display()
    ));
    let lacking = project.command_behind(&with_mount("umount -l /usr/lib"), "");
    assert_output(
        &run_behind(&here, &lacking),
        5,
        &["a test starts tools/myjs, but the peer lacks libplanted.so.1"],
    );
    // The stub doesn't outlive its job.
    assert_output(&run_behind(&here, &project.command("")), 1, &["1 failed"]);
}

#[test]
#[ignore = "needs root"]
fn a_locale_that_only_the_client_has_is_named() {
    const NONE: &str = "mount -t tmpfs none /usr/lib/locale";
    let german = &format!("{NONE} && mkdir /usr/lib/locale/de_DE.utf8")[..];
    let project = Project::new("", "");
    for (here, there, is_named) in [
        (german, NONE, true),
        (german, german, false),
        (NONE, NONE, false),
    ] {
        let mut runner = project.command_behind(&with_mount(there), "");
        let ran = run_behind(&with_mount(here), runner.env("LC_ALL", "de_DE.UTF-8"));
        assert_output(&ran, 0, &["1 passed"]);
        assert_eq!(ran.all().contains("lacks the locale de_DE.UTF-8"), is_named);
    }
}

#[test]
#[ignore = "needs root"]
fn a_worker_without_a_suites_time_zone_is_not_used() {
    let project = Project::new("", "env = { TZ = 'Asia/Kathmandu' }");
    let mut runner =
        project.command_behind(&with_mount("mount -t tmpfs none /usr/share/zoneinfo"), "");
    assert_output(
        &run(runner.env("TZ", "UTC")),
        5,
        &["lacks the time zone Asia/Kathmandu"],
    );
}

#[test]
fn a_linked_test262_runs_on_workers() {
    let mut project = Project::new("", "");
    project.engine = "builtin";
    project
        .home
        .file("test262/harness/assert.js", "function assert() {}");
    project
        .home
        .file("test262/harness/sta.js", "function Test262Error() {}");
    project.home.file(
        "test262/test/built-ins/a.js",
        "/*---\ndescription: a\n---*/\n",
    );
    sh(
        &project,
        &format!(
            "rm -r test; ln -s '{}' .",
            project.home.path("test262").display()
        ),
    );
    assert_output(
        &run(project.command("").arg("--test262=test262")),
        0,
        &["2 on launch-1"],
    );
}
