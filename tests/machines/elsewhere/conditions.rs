//! An engine gets the same variables and files on a worker as here, or the user is told.

use std::os::unix::fs::symlink;
use std::process::Command;

use super::{Running, command};
use support::{Fixture, Ran, assert_output, runner_path};

/// A git repository with one test, whose native engine is a copy of `sh` in an ignored directory.
pub(super) struct Project {
    pub tree: Fixture,
    pub home: Fixture,
    pub engine: &'static str,
}

impl Project {
    pub fn new(test: &str, suite_settings: &str) -> Self {
        let tree = Fixture::empty();
        tree.file("test/s/a.sh", test);
        let suite = "kind = 'files'\nfiles = '*.sh'\ncommand = '{shell} {file} {flags}'\n";
        tree.file("test/s/suite.toml", [suite, suite_settings].concat());
        tree.program("target/release/myjs", std::fs::read("/bin/sh").unwrap());
        tree.file(".gitignore", "/target\n/build*\n/node_modules\n");
        tree.git(&["init"]);
        Self {
            tree,
            home: Fixture::empty(),
            engine: "target/release/myjs",
        }
    }

    /// Replaces the engine with a C program that has this body.
    fn compile_engine(&self, body: &str) {
        let source = format!(
            "#include <stdio.h>\n#include <stdlib.h>\nint main(int n, char **argv) {{ {body} }}"
        );
        self.tree.compile("target/release/myjs", &source);
    }

    /// Returns the command for a run on a worker with these options.
    pub fn command(&self, worker_options: &str) -> Command {
        self.command_behind("", worker_options)
    }

    /// Returns the command for a run on a worker whose shell command starts with `prefix`.
    pub fn command_behind(&self, prefix: &str, worker_options: &str) -> Command {
        self.runner(&[&self.launch(prefix, worker_options)])
    }

    /// Returns a subcommand, with the options of a run on a worker.
    pub fn subcommand(&self, name: &str) -> Command {
        self.runner(&[name, &self.launch("", "")])
    }

    fn launch(&self, prefix: &str, worker_options: &str) -> String {
        format!(
            "--launch={prefix} '{}' worker -j1 --store='{}' {worker_options}",
            runner_path(),
            self.home.path("store").display()
        )
    }

    fn runner(&self, first: &[&str]) -> Command {
        let args = [first, &["--local-jobs=0", "--shell", self.engine]].concat();
        let mut runner = command(&self.tree.root(), &self.home.root(), &args);
        runner.current_dir(self.tree.root());
        runner
    }
}

pub(super) fn run(command: &mut Command) -> Ran {
    Ran(command.output().unwrap())
}

#[test]
fn well_known_variables_are_sent_and_the_engines_own_are_named() {
    let project = Project::new(
        "[ \"$NODE_OPTIONS $JSC_useJIT $MYJS_A$MYJS_B$TOKEN\" = '--jitless 0 a' ]",
        "",
    );
    let ran = run(project.command("").arg("--env=MYJS_A").envs([
        ("NODE_OPTIONS", "--jitless"),
        ("JSC_useJIT", "0"),
        ("MYJS_A", "a"),
        ("MYJS_B", "secret"),
        ("TOKEN", "secret"),
        ("LLVM_PROFILE_FILE", "secret"),
    ]));
    assert_output(
        &ran,
        0,
        &["MYJS_B is not sent", "LLVM_PROFILE_FILE refers to files"],
    );
    for word in ["secret", "TOKEN", "MYJS_A"] {
        assert!(!ran.all().contains(word), "{}", ran.all());
    }
}

#[test]
fn a_suppressions_file_is_sent_only_from_inside_the_project() {
    let project = Project::new(
        "f=${LSAN_OPTIONS#*=}; [ \"$f\" = \"$PWD/.lsan\" ] && grep leak \"$f\"",
        "",
    );
    let with = |file: &str| {
        run(project
            .command("")
            .env("LSAN_OPTIONS", format!("suppressions={file}")))
    };
    let file = project.tree.path(".lsan");
    project.tree.file(".lsan", "leak:known");
    assert_output(&with(".lsan"), 0, &[]);
    assert_output(&with(file.to_str().unwrap()), 0, &[]);

    std::fs::rename(&file, project.home.path("private")).unwrap();
    symlink(project.home.path("private"), &file).unwrap();
    assert_output(
        &with(".lsan"),
        1,
        &["LSAN_OPTIONS refers to files on this machine"],
    );
}

#[test]
fn suppressions_beside_the_engine_or_of_a_suite_are_sent() {
    let project = Project::new(
        "cat target/release/lsan .ci/asan .ci/tsan",
        "env.ASAN_OPTIONS = 'suppressions=.ci/asan'\nenv.TSAN_OPTIONS = 'suppressions={root}/.ci/tsan'\n",
    );
    for file in ["target/release/lsan", ".ci/asan", ".ci/tsan"] {
        project.tree.file(file, "");
    }
    let ran = run(project.command("").env("LSAN_OPTIONS", "suppressions=lsan"));
    assert_output(&ran, 0, &[]);
}

#[test]
fn build_trees_are_left_out_except_for_what_is_named() {
    let settings = "inputs = ['target/debug/input']\nflags = ['--lib=target/debug/flag', '-Itarget/release/build/include']\n\
        stdin = '{root}/build-asan/stdin/{name}'\n# Build into target/ first.\n";
    let project = Project::new("find . -type f; exit 1", settings);
    let sent = [
        "target/CACHEDIR.TAG",
        "target/release/libmyjs.so",
        "target/debug/input",
        "target/debug/flag",
        "target/release/build/include/a",
        "build-asan/stdin/a",
        "target/debug/option",
        "build-tracked/CMakeCache.txt",
        "unignored/CMakeCache.txt",
    ];
    let omitted = [
        "target/debug/deps/a.rlib",
        "target/release/deps/a.rlib",
        "build-asan/CMakeCache.txt",
        "build-unmarked/a",
    ];
    for file in sent.iter().chain(&omitted) {
        project.tree.file(file, "");
    }
    project.tree.git(&["add", "--force", "build-tracked"]);
    let ran = run(project.command("").arg("--inputs=target/debug/option"));
    assert_output(
        &ran,
        1,
        &[
            "not sent to other machines: build-asan, build-unmarked, target/debug, target/release/build, target/release/deps, .gitignore\n",
        ],
    );
    for file in sent.iter().chain(&omitted) {
        assert_eq!(
            ran.all().contains(&format!("./{file}\n")),
            sent.contains(file),
            "{file}\n{}",
            ran.all()
        );
    }

    project.tree.file("test/s/a.sh", "");
    let ran = run(&mut project.command(""));
    assert!(
        ran.code() == Some(0) && !ran.all().contains("--inputs"),
        "{}",
        ran.all()
    );

    // A versioned library is both beside the engine and in the input.
    let link = project.tree.path("target/release/libmyjs.so.1");
    symlink("libmyjs.so", link).unwrap();
    assert_output(&run(project.command("").arg("--inputs=target")), 0, &[]);

    // A script may need anything.
    project.tree.program(
        "target/release/myjs",
        "#!/bin/sh\nls target/release/deps/a.rlib\n",
    );
    assert_output(&run(&mut project.command("")), 0, &[]);
}

/// The directory around an engine.
struct Layout {
    /// The value of `--shell`.
    engine: &'static str,
    /// Symlinks and their targets.
    links: &'static [(&'static str, &'static str)],
    /// The real path of the engine.
    program: &'static str,
    /// The engine's library, relative to the directory of `program`.
    library: &'static str,
    sent: &'static [&'static str],
    omitted: &'static [&'static str],
}

const CMAKE: Layout = Layout {
    engine: "out/release/myjs",
    links: &[],
    program: "out/release/myjs",
    library: "deps/runtime.a",
    sent: &[
        "out/release/CMakeCache.txt",
        "out/release/part/CMakeCache.txt",
        "out/gen/a",
    ],
    omitted: &[
        "out/release/deps/CMakeFiles/a.o",
        "out/asan/CMakeCache.txt",
        "out/debug/myjs",
    ],
};
const CARGO: Layout = Layout {
    engine: "target/release/myjs",
    links: &[],
    program: "target/release/myjs",
    library: "lib/build/std.js",
    sent: &["target/CACHEDIR.TAG", "target/release/examples/a"],
    omitted: &[
        "target/release/build/myjs/0123456789abcdef/out/libmyjs.rlib",
        "target/release/.cargo-lock",
        "target/release/incremental/a",
        "target/debug/.cargo-lock",
        "target/debug/build/myjs/0123456789abcdef/out/libmyjs.rlib",
        "target/debug/a",
    ],
};
/// The layout before Cargo 1.100.
const OLDER_CARGO: Layout = Layout {
    sent: &["target/CACHEDIR.TAG", "target/release/examples/a"],
    omitted: &[
        "target/release/deps/a",
        "target/release/incremental/a",
        "target/debug/deps/a",
        "target/debug/a",
    ],
    ..CARGO
};
const PREFIX: Layout = Layout {
    engine: "build/bin/myjs",
    links: &[("build/secret", "/etc/passwd")],
    program: "build/bin/myjs",
    library: "../lib/std.js",
    sent: &["build/libexec/myjs"],
    omitted: &["build-asan/CMakeCache.txt", ".hidden/a"],
};
const VENV: Layout = Layout {
    engine: ".venv/bin/myjs",
    links: &[],
    program: ".venv/bin/myjs",
    library: "../lib/build/std.py",
    sent: &[
        ".venv/CACHEDIR.TAG",
        ".venv/pyvenv.cfg",
        ".venv/lib/CMakeFiles/a",
    ],
    omitted: &[],
};
const LINKED: Layout = Layout {
    engine: "./myjs",
    links: &[("myjs", "current/myjs"), ("current", "out/release")],
    ..CMAKE
};
const SHARED: Layout = Layout {
    engine: "out/release/myjs",
    links: &[
        ("out/release/lib", "../debug/lib"),
        ("out/release/source", "../.."),
        ("out/release/stale", "../debug/none"),
    ],
    program: "out/release/myjs",
    library: "lib/std.js",
    sent: &["out/debug/lib/a"],
    omitted: &["out/debug/myjs"],
};

#[test]
fn a_broken_runtime_file_is_not_replaced_by_an_installed_one() {
    for layout in support::sample([CMAKE, CARGO, OLDER_CARGO, PREFIX, VENV, LINKED, SHARED]) {
        // Without its library, the engine falls back to one that works.
        let test = format!(
            "find -L . -type f; library=$(dirname $(readlink /proc/$$/exe))/{}\n\
             if [ -e $library ]; then . $library; fi",
            layout.library
        );
        let project = Project {
            engine: layout.engine,
            ..Project::new(&test, "")
        };
        let tree = &project.tree;
        tree.program(layout.program, std::fs::read("/bin/sh").unwrap());
        for file in layout.sent.iter().chain(layout.omitted) {
            tree.file(file, "");
        }
        for (link, target) in layout.links {
            symlink(target, tree.path(link)).unwrap();
        }
        let mut listing = String::new();
        for (content, code) in [("true", 0), ("false", 1)] {
            tree.file(&layout.program.replace("myjs", layout.library), content);
            assert_output(&tree.subcommand(&["--shell", layout.engine]), code, &[]);
            let on_worker = run(&mut project.command(""));
            assert_output(&on_worker, code, &[]);
            listing = on_worker.all();
        }
        for file in layout
            .sent
            .iter()
            .chain(layout.omitted)
            .chain(&["build/secret"])
        {
            let is_sent = listing.contains(&format!("./{file}\n"));
            assert_eq!(is_sent, layout.sent.contains(file), "{file}\n{listing}");
        }
    }
}

/// Returns a `PATH` that starts with this directory of the project.
fn path_with(project: &Project, dir: &str) -> String {
    format!("{}:/usr/bin:/bin", project.tree.path(dir).display())
}

#[test]
fn an_engine_that_is_started_by_name_is_the_projects() {
    // Without its library, the engine falls back to one that works, as the installed copy does.
    const CHECK: &str =
        "library=$(dirname $(readlink /proc/$$/exe))/../lib/std\n[ ! -e $library ] || . $library";
    let with_shebang = format!("#!/usr/bin/env myjs\n{CHECK}");
    for (command, test) in support::sample([
        ("myjs {file}", CHECK),
        ("timeout 60 myjs {file}", CHECK),
        ("tools/wrapper {file}", CHECK),
        ("sh {file}", "myjs check"),
        ("{file}", &with_shebang),
    ]) {
        // Unlike `out`, a hidden directory is only sent for the command's own program, or on request.
        for prefix in ["out", ".dist"] {
            let project = Project::new("", "");
            let tree = &project.tree;
            let mut suite = format!("files = '*.sh'\ncommand = '{command}'\n");
            tree.file("test/s/suite.toml", &suite);
            tree.file("test/for-shell/suite.toml", "files = '*.js'");
            tree.program("test/s/a.sh", test);
            tree.file("check", CHECK);
            tree.program("tools/wrapper", "#!/bin/sh\nexec myjs \"$@\"");
            // A confined test only sees the system and its workspace, so "install" a copy in the latter.
            for dir in [prefix, "installed"] {
                tree.program(
                    &format!("{dir}/bin/myjs"),
                    std::fs::read("/bin/sh").unwrap(),
                );
            }
            let mut runner = project.command("--set work.env.PATH=installed/bin:/usr/bin:/bin");
            runner
                .arg("s")
                .env("PATH", path_with(&project, &format!("{prefix}/bin")));

            if prefix == ".dist" && command != "myjs {file}" {
                assert_output(
                    &run(&mut runner),
                    5,
                    &[".dist/bin/myjs, which was not sent"],
                );
                suite += "inputs = ['.dist']";
                tree.file("test/s/suite.toml", &suite);
            }
            for (library, code) in [("true", 0), ("false", 1)] {
                tree.file(&format!("{prefix}/lib/std"), library);
                assert_output(&run(&mut runner), code, &["1 on launch-1"]);
            }
        }
    }
}

#[test]
fn a_directory_in_path_must_be_sent_with_its_programs() {
    let project = Project::new("tool", "setup = ['sh', '-c', 'tool']");
    let tree = &project.tree;
    tree.file("bin/README", "");
    tree.program(".tools/tool", "#!/bin/sh");
    project.home.program("tool", "#!/bin/sh");
    let outside = project.home.path("tool");
    for (target, input, code, text) in [
        ("/bin/true", "bin", 0, "1 passed"),
        ("/bin/true", "!bin/README", 0, "1 passed"),
        ("/bin/true", "!bin", 5, "bin/tool, which was not sent"),
        ("/bin/true", "!bin/tool", 5, "bin/tool, which was not sent"),
        ("../.tools/tool", "bin", 5, "bin/tool, which was not sent"),
        ("../.tools/tool", ".tools", 0, "1 passed"),
        (
            outside.to_str().unwrap(),
            "bin",
            5,
            "bin/tool, which was not sent",
        ),
    ] {
        symlink(target, tree.path("bin/tool")).unwrap();
        let ran = run(project
            .command("")
            .args(["--inputs", input])
            .env("PATH", path_with(&project, "bin")));
        assert_output(&ran, code, &[text]);
        std::fs::remove_file(tree.path("bin/tool")).unwrap();
    }
}

#[test]
fn a_program_that_cannot_work_there_only_costs_the_tests_that_start_it() {
    for (dir, script, why) in [
        (".tools", "#!/bin/sh", "which was not sent"),
        ("bin", "#!/bin/sh\ncd ROOT", "absolute path"),
        ("bin", "#!/nowhere/python", "lacks /nowhere/python"),
        ("bin", "#!/usr/bin/env -S nopython -u", "lacks nopython"),
    ] {
        let project = Project::new("true", "");
        let tree = &project.tree;
        tree.program(
            &format!("{dir}/sort"),
            script.replace("ROOT", tree.root().to_str().unwrap()),
        );
        let mut runner = project.command("");
        runner.env("PATH", path_with(&project, dir));
        assert_output(&run(&mut runner), 0, &["1 passed"]);

        // These would accept any exit code, and are enough to get a faulty peer dropped.
        for number in 0..4 {
            tree.file(&format!("test/s/{number}.sh"), "sort; true");
        }
        let ran = run(runner.arg("--order=listed"));
        assert_output(&ran, 5, &["1 passed", why]);
        assert!(
            !ran.all().contains("excluded from the run"),
            "{}",
            ran.all()
        );
    }
}

#[test]
fn a_program_at_the_end_of_path_is_not_replaced_by_the_workers() {
    let project = Project::new("tool", "");
    project
        .tree
        .program("bin/tool", "#!/bin/sh\necho started $0; exit 1");
    project.tree.program("installed/tool", "#!/bin/sh");
    let mut runner = project.command("--set work.env.PATH=installed:/usr/bin:/bin");
    let ran = run(runner.env("PATH", "/usr/bin:/bin:bin"));
    assert_output(&ran, 1, &["started ", "bin/tool"]);
}

#[test]
fn a_setup_may_create_a_program_that_was_not_sent() {
    let project = Project::new("sort", "setup = 'install -D /bin/false .tools/sort'");
    project.tree.program(".tools/sort", "#!/bin/sh");
    let ran = run(project
        .command("")
        .env("PATH", path_with(&project, ".tools")));
    assert_output(&ran, 1, &["1 failed"]);
}

#[test]
fn a_program_that_a_setup_adds_at_the_end_of_path_is_not_replaced_by_the_workers() {
    for (setup, test, code, text) in [
        (
            "cp /bin/false bin/whoami",
            "whoami",
            5,
            "a setup creates whoami",
        ),
        ("cp /bin/false bin/tool", "tool", 1, "1 failed"),
        ("ln -s /bin/sh bin/sh", "sh -c true", 0, "1 passed"),
    ] {
        let project = Project::new(test, &format!("setup = ['sh', '-c', 'mkdir bin; {setup}']"));
        let ran = run(project.command("").env("PATH", "/usr/bin:/bin:bin"));
        assert_output(&ran, code, &[text]);
    }
}

#[test]
fn a_wrapper_whose_probe_starts_an_unsent_program_passes_no_test() {
    let project = Project::new("false", "");
    project
        .tree
        .program(project.engine, "#!/bin/sh\nsort \"$@\"; true");
    project.tree.program(".tools/sort", "#!/bin/sh\necho 1.0");
    let ran = run(project
        .command("")
        .env("PATH", path_with(&project, ".tools")));
    assert_output(&ran, 5, &[".tools/sort, which was not sent"]);
    assert!(!ran.all().contains("1 passed"), "{}", ran.all());
}

#[test]
fn a_program_in_path_gets_its_libraries() {
    let project = Project::new("tool", "");
    let tree = &project.tree;
    tree.file("lib/a.c", "int a(void) { return 0; }");
    tree.file("bin/tool.c", "int a(void); int main(void) { return a(); }");
    let build = "cc -shared -fPIC lib/a.c -o lib/liba.so && cc bin/tool.c -Llib -la -o bin/tool";
    assert_output(
        &run(Command::new("sh")
            .args(["-c", build])
            .current_dir(tree.root())),
        0,
        &[],
    );
    let mut runner = project.command("");
    runner
        .env("PATH", path_with(&project, "bin"))
        .env("LD_LIBRARY_PATH", tree.path("lib"));
    assert_output(&run(&mut runner), 0, &["1 passed"]);
}

#[test]
fn a_worker_does_not_take_its_debugger_from_the_project() {
    let project = Project::new("kill -SEGV $$", "");
    project
        .tree
        .program("bin/gdb", "#!/bin/sh\necho planted >&2; exit 1");
    let mut runner = project.command("--set work.env.PATH=/nowhere");
    runner
        .arg("--stacks=1")
        .env("PATH", path_with(&project, "bin"));
    let ran = run(&mut runner);
    assert_output(&ran, 1, &["1 crashed"]);
    assert!(!ran.all().contains("planted"), "{}", ran.all());
}

#[test]
fn the_version_of_a_commands_program_from_the_users_path_is_compared() {
    let project = Project::new("", "");
    project.compile_engine("puts(getenv(\"OLD\") ? \"1.0\" : \"2.0\");");
    std::fs::rename(project.tree.path(project.engine), project.home.path("shim")).unwrap();
    project.tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'shim {file}'",
    );
    project
        .tree
        .file("test/for-shell/suite.toml", "files = '*.js'");
    let path = format!("{}:/usr/bin:/bin", project.home.root().display());
    assert_output(
        &run(project.command("").arg("s").env("PATH", &path)),
        0,
        &[],
    );
    let ran = run(project
        .command("--set work.env.OLD=1")
        .arg("s")
        .env("PATH", &path));
    assert_output(&ran, 5, &["it has a different engine"]);
}

#[test]
fn exclusions_accumulate_and_beat_inclusions() {
    let project = Project::new("find .; exit 1", "inputs = ['keys/a', 'data/keys/b']");
    let tree = &project.tree;
    for file in [
        "keys/a",
        "keys/b",
        "data/kept",
        "data/secret",
        "target/release/key.bin",
    ] {
        tree.file(file, "");
    }
    symlink("kept", tree.path("data/link")).unwrap();
    symlink("../keys", tree.path("data/keys")).unwrap();
    tree.file(
        "runner.toml",
        "inputs = ['!keys/', '!./data/link', '!data/keys', '!target/release/key.bin']",
    );
    let ran = run(project
        .command("")
        .args(["--inputs=!data/secret", "--inputs=data"]));
    assert_output(&ran, 1, &["./data/kept\n", "!keys/, ", "!data/secret\n"]);
    for path in [
        "./keys",
        "./data/keys",
        "./data/link",
        "./data/secret",
        "./target/release/key.bin",
    ] {
        assert!(!ran.stdout().contains(path), "{path}\n{}", ran.all());
    }
}

#[test]
fn excluding_the_engine_or_a_test_makes_the_suite_run_locally() {
    let project = Project::new("", "");
    for (input, code, text) in [
        ("!target", 0, "myjs, which other machines would need"),
        ("!test/s", 0, "a.sh, which other machines would need"),
        ("!*.sh", 0, "a.sh, which other machines would need"),
        ("!!x", 2, "cannot be negated"),
    ] {
        let mut runner = project.command("");
        let ran = run(runner.args(["--local-jobs=1", "--inputs", input]));
        assert_output(&ran, code, &[text]);
        assert!(!ran.all().contains("launch-1"), "{}", ran.all());
    }
    let without_slots = run(project.command("").arg("--inputs=!test/s"));
    assert_output(&without_slots, 5, &["1 not run"]);
    let broken = Project::new("false", "");
    let mut runner = broken.command("");
    let ran = run(runner.args(["--local-jobs=1", "--inputs=!test/s"]));
    assert_output(&ran, 1, &["1 failed"]);

    let local = Project::new("", "distribute = false");
    assert_output(
        &run(local.command("").args(["--local-jobs=1", "--inputs=!test"])),
        0,
        &["1 passed"],
    );
    let in_suite = Project::new("", "inputs = ['!a']");
    assert_output(
        &run(&mut in_suite.command("")),
        5,
        &["suite.toml:4", "runner.toml"],
    );
}

#[test]
fn a_local_suite_does_not_keep_the_others_here() {
    for setting in ["distribute = false", "env.HOME = '{tmp}'"] {
        let project = Project::new("false", setting);
        project.tree.file(
            "test/t/suite.toml",
            "files = '*.sh'\ncommand = 'node_modules/.bin/tool {file}'",
        );
        project.tree.file("test/t/a.sh", "");
        let shim = format!(
            "#!/bin/sh\nNODE_PATH={}\necho 1",
            project.tree.root().display()
        );
        project.tree.program("node_modules/.bin/tool", shim);
        assert_output(
            &run(&mut project.command("")),
            5,
            &["all tests in the suite s stay", "1 passed", "1 not run"],
        );
        assert_output(
            &run(project.command("").arg("--local-jobs=1")),
            1,
            &["1 passed, 1 failed"],
        );
    }
}

#[test]
fn what_cannot_work_on_a_worker_stays_here() {
    let with_path = Project::new("", "env.PATH = '{root}/bin:/usr/bin'");
    let wrapped = Project::new("", "");
    let wrapper = format!("#!/bin/sh\nLIBS={}\n", wrapped.tree.path(".libs").display());
    wrapped.tree.program(wrapped.engine, wrapper);
    for (project, reason) in [
        (with_path, "the suite s sets PATH"),
        (wrapped, "contains the project's absolute path"),
    ] {
        assert_output(
            &run(&mut project.command("")),
            5,
            &[reason, "help: ", "1 not run"],
        );
        let ran = run(project.command("").arg("--local-jobs=1"));
        assert_output(&ran, 0, &["all tests in the suite s stay on this machine"]);
        assert_eq!(ran.all().matches(reason).count(), 1, "{}", ran.all());
    }

    let in_source = Project::new("# Env: HOME=/none", "directives = '#'");
    assert_output(&run(&mut in_source.command("")), 5, &["it sets HOME"]);
}

#[test]
fn a_script_whose_version_query_fails_differently_needs_inputs() {
    let project = Project::new("", "");
    project.tree.file(".lib", "");
    let script = "#!/bin/sh\n[ -e .lib ] && echo usage || printf 'no module\\nat main\\n'\n[ $1 != --version ]\n";
    project.tree.program(project.engine, script);
    let ran = run(&mut project.command(""));
    assert_output(
        &ran,
        5,
        &[
            "no module\n    at main\n",
            "help: send the files that it needs with --inputs",
        ],
    );
    assert_eq!(ran.all().matches("no module").count(), 1, "{}", ran.all());
    assert_output(&run(project.command("").arg("--inputs=.lib")), 0, &[]);
}

#[test]
fn a_list_records_this_machines_failures_if_the_worker_lacks_a_file() {
    let project = Project::new("", "");
    // The local slot is blocked until the worker has got to the last test.
    project.tree.file(
        "test/s/a.sh",
        "until [ ! -e .data -o -e .go ]; do sleep 0.02; done",
    );
    for name in ["fixed", "healthy", "intact"] {
        project.tree.file(&format!("test/s/{name}.sh"), "cat .data");
    }
    project.tree.file("test/s/last.sh", "");
    project.tree.file(".data", "");
    project.tree.file("known-failures.txt", "s/fixed FAIL\n");
    let mut command = project.command("");
    command.args(["--local-jobs=1", "--order=listed", "--write-expectations"]);
    let log = project.home.path("log");
    command.arg("--events").arg(&log);
    let running = Running::until(command, "s/last");
    project.tree.file(".go", "");
    assert_output(&running.end(), 0, &["only on"]);
    let log = std::fs::read_to_string(log).unwrap();
    let mut starts = log.lines().filter(|line| line.contains("test_started"));
    assert!(
        !starts.any(|line| line.contains("\"fixed\"") && line.contains("\"peer\"")),
        "{log}"
    );
    let list = std::fs::read_to_string(project.tree.path("known-failures.txt")).unwrap();
    assert!(!list.contains("s/"), "{list}");
}

#[test]
fn a_refused_transfer_names_its_largest_directory() {
    let project = Project::new("", "");
    project.tree.file("corpus/deep/a", "");
    let sparse = std::fs::File::create(project.tree.path("corpus/deep/a")).unwrap();
    sparse.set_len(1_100_000_000).unwrap();
    let ran = run(&mut project.command("--set work.store-limit=1"));
    assert_output(
        &ran,
        5,
        &[
            "the largest input is corpus (1.1 GB)",
            "pass --inputs '!/corpus'",
        ],
    );
    let mut runner = project.command("--set work.store-limit=1");
    assert_output(&run(runner.arg("--inputs=!/corpus")), 0, &["1 on launch-1"]);
}

#[test]
fn a_native_engine_is_compared_only_if_it_prints_a_plain_version() {
    let project = Project::new("", "");
    let version = "puts(getenv(\"OLD\") ? \"1.0\" : \"2.0\");";
    for (rest, code) in [
        ("", 5),
        ("puts(argv[0]);", 0),
        ("return argv[1][0] == '-';", 0),
    ] {
        project.compile_engine(&[version, rest].concat());
        let ran = run(&mut project.command("--set work.env.OLD=1"));
        assert_output(&ran, code, &[]);
        assert_eq!(ran.all().contains("--version"), code == 5, "{}", ran.all());
    }
}

#[test]
fn an_unused_worker_gets_one_line_with_a_remedy() {
    let project = Project::new("", "");
    project.compile_engine("return 127;");
    let ran = run(&mut project.command(""));
    assert_output(
        &ran,
        5,
        &[
            "no usable peers\n  launch-1 is not used: the engine does not work: ",
            "--inputs",
        ],
    );
}

#[test]
fn an_engine_that_lacks_a_file_is_not_called_different() {
    let project = Project::new("", "");
    project.tree.file(".data", "");
    project.compile_engine("puts(\"1.0\"); return !fopen(\".data\", \"r\");");
    let ran = run(&mut project.command(""));
    assert_output(&ran, 5, &["the engine does not work: ", "--inputs"]);
    assert_output(&run(project.command("").arg("--inputs=.data")), 0, &[]);
}

#[test]
fn env_takes_only_a_name() {
    let ran = run(Project::new("", "").command("").arg("--env=MYJS_GC=canary"));
    assert_output(&ran, 2, &["NAME=VALUE runner --env NAME"]);
    assert!(!ran.all().contains("canary"));
}

#[test]
fn directories_are_expanded_in_variables_and_flags() {
    let settings = r#"
        env = { DIRS = '{root}/target:{suite}', TEXT = '${root} {"a": {b}}' }
        flags = ['-I{dir}']
        setup = ['sh', '-c', 'test "$DIRS" = "$PWD/target:$PWD/test/s"']
    "#;
    let script = r#"test "$1 $DIRS $TEXT" = "-I$PWD/test/s $PWD/target:$PWD/test/s "'${root} {"a": {b}}' && test -f target/a"#;
    let project = Project::new(script, settings);
    project.tree.file("target/a", "");
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);

    for setting in [
        "env.A = '{build}/lib'",
        "flags = ['--{build}']",
        "[[expect]]\ntests = 'a'\nflags = ['-I{build}']",
    ] {
        let ran = run(&mut Project::new("", setting).command(""));
        assert_output(&ran, 5, &["suite.toml:", "{build} is not allowed here"]);
    }
}

#[test]
fn a_worker_enforces_the_lower_of_its_memory_limit_and_the_tests() {
    let project = Project::new("./hold 200", "");
    support::memory::add_hold(&project.tree);
    let ran = run(project.command("").arg("--memory-limit=60"));
    assert_output(&ran, 1, &["more than 60 MiB of memory (--memory-limit)"]);
    let ran = run(project
        .command("--set work.max-memory=150")
        .arg("--memory-limit=1GiB"));
    assert_output(&ran, 5, &["work.max-memory"]);
}

#[test]
fn only_a_typed_exclusion_must_match_but_all_must_be_valid() {
    let project = Project::new("", "");
    project.tree.file("runner.toml", "inputs = ['!absent']");
    let mut runner = project.subcommand("peers");
    let ran = run(runner.arg("--inputs=!*.key"));
    assert_output(&ran, 0, &["'!*.key' withholds nothing"]);
    assert_eq!(ran.all().matches("withholds nothing").count(), 1);

    project.tree.file("runner.toml", "\ninputs = ['!!x']");
    assert_output(
        &run(&mut runner),
        2,
        &["runner.toml", "line 2", "cannot be negated"],
    );
}

#[test]
fn copies_of_v8s_and_nodes_tests_only_send_their_project_on_request() {
    let node = Fixture::node(&[("parallel/test-a.js", "")]);
    assert_output(
        &node.subcommand(&["peers"]),
        0,
        &["Other machines would get:"],
    );
    std::fs::remove_file(node.path("src/node_version.h")).unwrap();
    for copy in [node, Fixture::with(&[("a", "")])] {
        assert_output(
            &copy.subcommand(&["peers"]),
            0,
            &["stay on this machine", "pass --network"],
        );
        assert!(
            copy.subcommand(&["peers", "--network"])
                .all()
                .contains("Other machines would get:")
        );
    }
}

#[test]
fn a_typed_input_starts_at_the_current_directory_or_else_at_the_root() {
    let mut project = Project::new("[ -e .data/a ]", "");
    project.engine = "../target/release/myjs";
    project.tree.file(".data/a", "");
    for (input, code) in [("../.data", 0), (".data", 0), (".", 1)] {
        let mut runner = project.command("");
        runner.current_dir(project.tree.path("test"));
        assert_output(&run(runner.args(["--inputs", input])), code, &[]);
    }
}

#[test]
fn an_input_that_does_not_exist_is_named() {
    let project = Project::new("", "");
    for (input, code, text) in [
        ("typo", 5, "typo: No such file"),
        ("../typo", 0, "typo' adds nothing"),
    ] {
        assert_output(
            &run(project.command("").args(["--inputs", input])),
            code,
            &[text],
        );
    }
}

#[test]
fn each_exclusion_in_a_variable_counts_or_is_refused() {
    let project = Project::new("[ ! -e a.pem -a ! -e a.key -a ! -e .env ]", "");
    project.tree.file(".env", "");
    project.tree.file("a.pem", "");
    project.tree.file("a.key", "");
    for (value, code) in [
        ("!*.pem", 1),
        ("!*.pem, !*.key", 0),
        ("['!*.{pem,key}']", 0),
        ("!x,!*.{pem,key}", 2),
        ("!*.pem !*.key", 2),
        ("!*.pem;!*.key", 2),
        ("!*.pem,,!*.key,", 0),
        ("['!*.pem', '!*.key', '']", 2),
    ] {
        assert_output(
            &run(project.command("").env("FLOTILLA_RUNNER__INPUTS", value)),
            code,
            &[],
        );
    }
}

#[test]
fn suggested_commands_keep_exclusions_and_limits_but_no_tokens() {
    let project = Project::new("", "distribute = true");
    for (known, test, option) in [
        ("s/a FAIL", "true", "--write-expectations"),
        ("", "false", "--rerun-failed"),
    ] {
        project.tree.file("known-failures.txt", known);
        project.tree.file("test/s/a.sh", test);
        let mut runner = project.tree.in_environment(runner_path());
        runner
            .args(["--shell", project.engine, "--no-network", "--inputs=!*.pem"])
            .env("FLOTILLA_RUNNER__INPUTS", "!.env")
            .env("FLOTILLA_RUNNER__REMOTE", "{ url = 'grpc://token' }");
        let printed = run(runner.current_dir(project.tree.root())).all();
        let command = printed
            .lines()
            .find(|line| line.contains(option))
            .expect(&printed);
        for part in ["--no-network", "!*.pem", "!.env"] {
            assert!(command.contains(part), "{command}");
        }
        assert!(!command.contains("token"), "{command}");
    }
}

#[test]
fn runner_peers_lists_every_file_that_a_worker_gets() {
    let project = Project::new(
        "find * -type f | sort | cmp - .listed",
        "inputs = ['.listed']",
    );
    for file in [".listed", "web/certs/a.pem", "web/app/certs/a.pem"] {
        project.tree.file(file, "");
    }
    project
        .tree
        .file("runner.toml", "inputs = ['!web/certs/*.pem']");
    let printed = run(project.subcommand("peers").arg("-v")).stdout();
    let (_, files) = printed.split_once(".listed\n").expect(&printed);
    let lines = files.lines().take_while(|line| !line.is_empty());
    let paths = lines.map(|line| format!("{}\n", &line[12..]));
    project.tree.file(".listed", String::from_iter(paths));
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
fn suggested_commands_neither_fail_nor_ask_for_other_machines_without_local_slots() {
    let project = Project::new("false", "distribute = true");
    let store = Fixture::empty();
    let worker = format!(
        "{} worker --store {}",
        support::quoted_runner(),
        store.root().display()
    );
    let mut runner = project.tree.in_environment(runner_path());
    runner
        .args(["--shell", project.engine])
        .env("FLOTILLA_RUNNER__LOCAL_JOBS", "0")
        .env("FLOTILLA_RUNNER__LAUNCH__COMMANDS", worker);
    let ran = run(runner.current_dir(project.tree.root()));
    assert_output(&ran, 1, &["--no-capture", "--no-network --rerun-failed"]);
    assert!(!ran.all().contains("LOCAL_JOBS"), "{}", ran.all());
}

#[test]
fn a_link_at_the_top_of_the_project_is_sent_but_not_followed() {
    let project = Project::new("./tool && [ ! -e keys/a.pem ]", "");
    project.tree.program("tools/tool", "#!/bin/sh");
    project.tree.file(".keys/a.pem", "");
    for (link, target) in [("tool", "tools/tool"), ("keys", ".keys")] {
        symlink(target, project.tree.path(link)).unwrap();
    }
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
fn a_test_with_a_fresh_directory_has_its_own_temporary_one_on_a_worker_too() {
    // On a worker, `HOME` is the directory that all tests of the job share.
    let test =
        r#"[ "$TMPDIR/" = "$TEST_TMPDIR" ] && [ "$TMPDIR" != "$HOME" ] && touch "$TMPDIR/a""#;
    let project = Project::new(test, "fresh-dir = true");
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}

#[test]
fn a_worker_gets_the_suites_cwd_although_git_ignores_it() {
    let project = Project::new("[ -f data/a ]", "cwd = 'build'");
    project.tree.file("build/data/a", "");
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
}
