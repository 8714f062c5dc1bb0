//! An engine gets the same variables and files on a worker as here, or the user is told.

use std::process::Command;

use super::command;
use support::{Fixture, Ran, runner_path, says};

/// A git repository with one test, whose native engine is a copy of `sh` in an ignored directory.
struct Project {
    tree: Fixture,
    home: Fixture,
}

impl Project {
    fn new(test: &str, suite_settings: &str) -> Self {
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
        }
    }

    /// Replaces the engine with a C program that has this body.
    fn compile_engine(&self, body: &str) {
        let source = format!(
            "#include <stdio.h>\n#include <stdlib.h>\nint main(int n, char **argv) {{ {body} }}"
        );
        self.tree.file("engine.c", source);
        let mut cc = Command::new("cc");
        cc.args(["engine.c", "-o", "target/release/myjs"])
            .current_dir(self.tree.root());
        assert!(cc.status().unwrap().success());
    }

    /// Returns the command for a run on a worker with these options.
    fn command(&self, worker_options: &str) -> Command {
        let store = self.home.path("store");
        let launch = format!(
            "--launch='{}' worker -j1 --store='{}' {worker_options}",
            runner_path(),
            store.display()
        );
        let args = [&launch, "--local-jobs=0", "--shell=target/release/myjs"];
        let mut runner = command(&self.tree.root(), &self.home.root(), &args);
        runner.current_dir(self.tree.root());
        runner
    }
}

fn run(command: &mut Command) -> Ran {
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
    says(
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
    says(&with(".lsan"), 0, &[]);
    says(&with(file.to_str().unwrap()), 0, &[]);

    std::fs::rename(&file, project.home.path("private")).unwrap();
    std::os::unix::fs::symlink(project.home.path("private"), &file).unwrap();
    says(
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
    says(&ran, 0, &[]);
}

#[test]
fn build_trees_are_left_out_except_for_what_is_named() {
    let settings = "inputs = ['target/input']\nflags = ['--lib=target/flag', '-Itarget/include']\n\
        stdin = '{root}/target/stdin/{name}'\n# Build into target/ first.\n";
    let project = Project::new("find . -type f; exit 1", settings);
    let sent = [
        "target/release/libmyjs.so",
        "target/input",
        "target/flag",
        "target/include/a",
        "target/stdin/a",
        "target/option",
        "build-unmarked/a",
        "build-tracked/CMakeCache.txt",
        "unignored/CMakeCache.txt",
        "node_modules/CACHEDIR.TAG",
    ];
    let omitted = ["target/release/deps/a.rlib", "build-asan/CMakeCache.txt"];
    for file in sent.iter().chain(&omitted) {
        project.tree.file(file, "");
    }
    project.tree.git(&["add", "--force", "build-tracked"]);
    let ran = run(project.command("").arg("--inputs=target/option"));
    says(
        &ran,
        1,
        &["not sent to other machines: build-asan, target\n"],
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
    std::os::unix::fs::symlink("libmyjs.so", link).unwrap();
    says(&run(project.command("").arg("--inputs=target")), 0, &[]);

    // A script may need anything.
    project.tree.program(
        "target/release/myjs",
        "#!/bin/sh\nls target/release/deps/a.rlib\n",
    );
    says(&run(&mut project.command("")), 0, &[]);
}

#[test]
fn a_refused_transfer_names_its_largest_directory() {
    let project = Project::new("", "");
    project.tree.file("corpus/deep/a", "");
    let sparse = std::fs::File::create(project.tree.path("corpus/deep/a")).unwrap();
    sparse.set_len(1_100_000_000).unwrap();
    let ran = run(&mut project.command("--set work.store-limit=1"));
    says(&ran, 5, &["the largest input is ", "/corpus (1.1 GB)"]);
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
        says(&ran, code, &[]);
        assert_eq!(ran.all().contains("--version"), code == 5, "{}", ran.all());
    }
}

#[test]
fn an_unused_worker_gets_one_line_with_a_remedy() {
    let project = Project::new("", "");
    project.compile_engine("return 127;");
    let ran = run(&mut project.command(""));
    says(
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
    project.tree.file("target/data", "");
    project.compile_engine("puts(\"1.0\"); return !fopen(\"target/data\", \"r\");");
    let ran = run(&mut project.command(""));
    says(&ran, 5, &["the engine does not work: ", "--inputs"]);
    says(
        &run(project.command("").arg("--inputs=target/data")),
        0,
        &[],
    );
}

#[test]
fn env_takes_only_a_name() {
    let ran = run(Project::new("", "").command("").arg("--env=MYJS_GC=1"));
    says(&ran, 0, &["--env takes only names"]);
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
    says(&run(&mut project.command("")), 0, &["1 passed"]);

    for setting in [
        "env.A = '{build}/lib'",
        "flags = ['--{build}']",
        "[[expect]]\ntests = 'a'\nflags = ['-I{build}']",
    ] {
        let ran = run(&mut Project::new("", setting).command(""));
        says(&ran, 5, &["suite.toml:", "{build} is not allowed here"]);
    }
}
