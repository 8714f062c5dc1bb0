//! Small projects that are laid out like real ones, and set up as the book says.

use super::{HealthyProject, check};

const PLAIN: HealthyProject = HealthyProject {
    script: "",
    dir: "",
    suites: &["own"],
    test: "own/a",
    file: "tests/own/a.js",
    built: "build",
};

#[test]
fn a_build_in_the_source_tree() {
    check(&HealthyProject {
        script: r#"
            engine myjs; text src/main.c; text lib/prelude.js 'var answer = 42;'
            private src/main.o libmyjs.a; ignore /myjs '*.o' '*.a'
            text runner.toml 'shell = "./myjs"'
            text tests/own/suite.toml 'files = "*.js"' 'distribute = true'
            tests tests/own 'load("lib/prelude.js"); answer;'"#,
        built: "myjs",
        ..PLAIN
    });
}

#[test]
fn cmake_with_googletest() {
    check(&HealthyProject {
        script: r#"
            google_test build/unit_tests; text build/CMakeCache.txt; text build/compile_commands.json '[]'
            private build/CMakeFiles/unit.o build-asan/CMakeCache.txt; ignore '/build*'
            text CMakeLists.txt; text testdata/input.txt
            text runner.toml 'gtest = ["build/unit_tests"]' 'distribute = true'"#,
        suites: &["unit_tests"],
        test: "unit_tests/Data.A",
        file: "testdata/input.txt",
        ..PLAIN
    });
}

#[test]
fn settings_that_ask_for_peers() {
    check(&HealthyProject {
        script: r#"
            engine build/myjs; ignore /build
            text runner.toml 'shell = "build/myjs"' 'network = true'
            text tests/own/suite.toml 'files = "*.js"'; tests tests/own ''"#,
        ..PLAIN
    });
}

#[test]
fn cargo() {
    check(&HealthyProject {
        script: r#"
            engine target/release/myjs; text target/CACHEDIR.TAG; text Cargo.toml; ignore /target
            for profile in debug release; do
                text target/$profile/.cargo-lock
                private target/$profile/build/myjs/0123456789abcdef/out/libmyjs.rlib
            done
            text runner.toml 'shell = "target/release/myjs"'
            text tests/own/suite.toml 'files = "*.js"' 'distribute = true'
            tests tests/own 'read("Cargo.toml");'"#,
        built: "target",
        ..PLAIN
    });
}

#[test]
#[ignore = "needs node"]
fn a_compiled_script_for_node() {
    check(&HealthyProject {
        script: r#"
            text dist/cli.js 'const wait = process.env.BEFORE_LOCAL_TEST;' \
                'if (wait) require("child_process").execSync(wait);' 'require("./lib/run.js");'
            text dist/lib/run.js 'require("parser"); require(process.argv[2]);'
            text node_modules/parser/index.js; text package.json '{}'
            private coverage/lcov.info; ignore dist node_modules coverage
            text test/own/suite.toml 'files = "*.js"' 'command = "node dist/cli.js {file}"' \
                'inputs = ["node_modules"]' 'distribute = true'
            tests test/own ''"#,
        file: "test/own/a.js",
        built: "dist node_modules",
        ..PLAIN
    });
}

#[test]
#[ignore = "needs python3"]
fn a_harness_with_a_lister_in_python() {
    check(&HealthyProject {
        script: r#"
            engine out/bin/myjs; text out/lib/std.js 'var std = {};'
            text generated/table.js 'var table = [];'; ignore out generated __pycache__
            text runner.toml 'shell = "out/bin/myjs"'
            text tests/own/harness.py 'NAMES = "abcd"'
            text tests/own/list.py 'import json, harness' 'for name in harness.NAMES:' \
                '    command = ["{shell}", "generated/table.js", f"tests/own/{name}.js"]' \
                '    print(json.dumps({"name": name, "command": command}))'
            text tests/own/suite.toml 'kind = "list"' 'records = true' 'list = "python3 {suite}/list.py"' \
                'distribute = true'
            tests tests/own 'load("out/lib/std.js"); table, std;'"#,
        built: "out generated",
        ..PLAIN
    });
}

#[test]
fn test262_as_a_submodule() {
    check(&HealthyProject {
        script: r#"
            test262 ../upstream
            git -c protocol.file.allow=always submodule --quiet add ../upstream third_party/test262
            private third_party/test262/a.token
            engine build/myjs; ignore /build
            text tests/own/suite.toml 'files = "*.js"' 'distribute = true'; tests tests/own ''
            runner init --shell build/myjs; runner --no-network --write-expectations"#,
        suites: &["own", "test262"],
        ..PLAIN
    });
}

#[test]
fn test262_as_an_ignored_clone_beside_an_own_suite() {
    check(&HealthyProject {
        script: r#"
            test262 tests/test262; private tests/test262/a.token
            engine build/myjs; ignore /build /tests/test262
            text tests/own/suite.toml 'files = "*.js"' 'distribute = true'; tests tests/own ''
            runner init --shell build/myjs; runner --no-network --write-expectations"#,
        suites: &["own", "test262"],
        built: "build tests/test262",
        ..PLAIN
    });
}

#[test]
fn a_worktree_with_a_linked_build() {
    check(&HealthyProject {
        script: r#"
            engine build/myjs; private build/CMakeFiles/main.o; ignore /build
            text runner.toml 'shell = "build/myjs"'
            text tests/own/suite.toml 'files = "*.js"' 'distribute = true'; tests tests/own ''
            commit; git worktree add --quiet ../feature; ln -s ../project/build ../feature/build"#,
        dir: "../feature",
        ..PLAIN
    });
}

#[test]
fn a_directory_of_a_monorepo() {
    check(&HealthyProject {
        script: r#"
            private services/billing/main.go; ignore build/ '*.tmp'
            mkdir -p engines/js; cd engines/js
            engine build/myjs; text lib/prelude.js; private lib/prelude.tmp
            text runner.toml 'shell = "build/myjs"' 'distribute = true'
            text test/own/suite.toml 'files = "*.js"'; tests test/own 'load("lib/prelude.js");'"#,
        dir: "engines/js",
        file: "test/own/a.js",
        ..PLAIN
    });
}

const V8: HealthyProject = HealthyProject {
    script: "v8",
    dir: "",
    suites: &["mjsunit"],
    test: "mjsunit/a",
    file: "test/mjsunit/a.js",
    built: "out",
};

#[test]
fn v8() {
    check(&V8);
}

#[test]
fn a_worktree_of_v8_with_a_linked_build_and_tools() {
    check(&HealthyProject {
        script: r#"
            v8; commit; git worktree add --quiet ../feature
            ln -s ../project/out ../feature/out; ln -s "$PWD/tools/clang" ../feature/tools/clang"#,
        dir: "../feature",
        ..V8
    });
}
