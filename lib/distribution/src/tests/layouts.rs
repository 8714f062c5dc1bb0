//! A table of project layouts, and what peers get of each.

use std::process::Command;

use flotilla_store::inputs::{StatCache, scan};

use super::*;

/// The shell functions with which layouts are written. Each layout starts with `test/a.js`.
const PRELUDE: &str = r#"
umask 022
files() { for file; do mkdir -p "$(dirname "$file")"; : >>"$file"; done; }
script() { files $1; printf '#!/bin/sh\n%s\n' "$2" >$1; chmod +x $1; }
native() { mkdir -p "$(dirname $1)"; cp /bin/sh $1; }
# library DIR: a libjs.so whose contents depend on DIR.
library() { mkdir -p $1; echo "char *name(void) { return \"$1\"; }" | cc -shared -fPIC -xc - -o $1/libjs.so; }
# linked PROGRAM LIBRARY_DIR RUN_PATH
linked() { files $1; echo 'char *name(void); int main(void) { name(); }' | cc -xc - -L$2 -ljs -Wl,-rpath,$3 -o $1; }
# build DIR: a program with an absolute run path, as CMake links it.
build() { library $1; linked $1/js $1 "$PWD/$1"; }
ignore() { mkdir -p .git; printf '%s\n' "$@" >>../ignored; printf '/%s\n' "$@" >>.gitignore; track .gitignore; }
private() { files "$@"; chmod go= "$@"; }
track() { files "$@"; printf '%s\n' "$@" >>../tracked; }
node_checkout() { native out/Release/node; files src/node_version.h; }
files test/a.js runner.toml
"#;

struct Layout {
    name: &'static str,
    script: &'static str,
    /// The program of each suite, which is also the suite's name.
    engines: &'static [&'static str],
    /// Changes the settings, and the needs of the first suite.
    adjust: fn(&mut ProjectSettings, &mut PeerInputs),
    /// The starts of lines in the [description](describe). After `not `, there must be no such line.
    expected: &'static [&'static str],
}

const PLAIN: Layout = Layout {
    name: "",
    script: "native build/js",
    engines: &["build/js"],
    adjust: |_, _| {},
    expected: &[],
};

const LAYOUTS: &[Layout] = &[
    Layout {
        name: "untracked hidden files at any depth, apart from libtool's directory",
        script: "native build/js; files .env web/.env test/.env build/.env build/.libs/a build/.libs/.env; track web/.babelrc",
        adjust: |_, inputs| inputs.named.extend(["test".into()]),
        expected: &[
            "sends build/js",
            "sends build/.libs/a",
            "sends web/.babelrc",
            "not sends .env",
            "not sends web/.env",
            "not sends test/.env",
            "not sends build/.env",
            "not sends build/.libs/.env",
            "omits test/.env",
        ],
        ..PLAIN
    },
    Layout {
        name: "hidden and private directories at any depth, apart from what git tracks in them",
        script: "native build/js; files deploy/.aws/sso/token test/keys/a build/.cache/a .github/new; ignore build
            track web/.config/a .github/a data/a; files web/.config/b data/b; chmod 700 test/keys data; ln -s a data/link",
        adjust: own_test_dir,
        expected: &[
            "sends web/.config/a",
            "sends data/a",
            "not sends deploy/.aws",
            "not sends test/keys",
            "not sends build/.cache",
            "not sends web/.config/b",
            "not sends data/b",
            "withholds .github/new build/.cache data/b data/link deploy/.aws test/keys web/.config/b\n",
        ],
        ..PLAIN
    },
    Layout {
        name: "the root, the suite's directory, the engine's, and those around them",
        script: "native .out/.x64/js; files .out/.x64/data .out/lib/a .out/.env test/data; chmod 700 . test .out/.x64",
        engines: &[".out/.x64/js"],
        adjust: own_test_dir,
        expected: &["sends .out/.x64/data", "sends .out/lib/a", "sends test/data", "withholds .out/.env\n"],
    },
    Layout {
        name: "a selected test in a private directory",
        script: "native build/js; files test/key; chmod 700 test",
        expected: &["sends test/a.js", "withholds test/key\n"],
        ..PLAIN
    },
    Layout {
        name: "one input in a hidden directory",
        script: "native build/js; files .aws/config .aws/credentials",
        adjust: |project, _| project.included.push(project.root.join(".aws/config")),
        expected: &["sends .aws/config", "withholds .aws/credentials\n"],
        ..PLAIN
    },
    Layout {
        name: "symlinks among the inputs, wherever they lead",
        script: "native build/js; files data/a .in/a; ln -s ../data/a .in/link; ln -s . .self",
        adjust: |project, _| {
            project.included.push(project.root.join(".in"));
            project.included.push(project.root.join(".self"));
        },
        expected: &["sends .in/link", "withholds \n"],
        ..PLAIN
    },
    Layout {
        name: "the hidden directories of a package manager",
        script: "native build/js; files node_modules/.pnpm/a/node_modules/.bin/a node_modules/.npmrc node_modules/a/.secrets/key",
        expected: &["sends node_modules/.pnpm/a/node_modules/.bin/a", "withholds node_modules/.npmrc node_modules/a/.secrets\n"],
        ..PLAIN
    },
    Layout {
        name: "a mention of a hidden directory",
        script: "native build/js; files web/.fixtures/a",
        adjust: |_, inputs| inputs.mentions = ["--data=web/.fixtures".into()].into(),
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "an ignored script in a hidden directory below the top",
        script: "native build/js; files web/.output/cli.js web/.output/lib.js; ignore web/.output",
        adjust: |_, inputs| start_with(inputs, "web/.output/cli.js"),
        expected: &["sends web/.output/lib.js"],
        ..PLAIN
    },
    Layout {
        name: "an ignored script in a hidden directory at the top",
        script: "native build/js; files .ci/run.sh .ci/key; ignore .ci",
        adjust: |_, inputs| start_with(inputs, ".ci/run.sh"),
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "private files, unless they are tracked, a test, the engine or its libraries",
        script: "library build; linked build/js build '$ORIGIN'; track test/key; ignore build
            private build/js build/libjs.so build/core build/wallet.dat test/a.js test/key test/id web/id",
        adjust: |project, inputs| {
            inputs.named.insert("test".into());
            for program in inputs.programs.values_mut() {
                program.files.extend(["build/libjs.so", "build/wallet.dat"].map(|file| project.root.join(file)));
            }
        },
        expected: &[
            "sends build/js",
            "sends build/libjs.so",
            "sends test/a.js",
            "sends test/key",
            "not sends build/core",
            "not sends build/wallet.dat",
            "not sends test/id",
            "not sends web/id",
            "not omits test/a.js",
        ],
        ..PLAIN
    },
    Layout {
        name: "hidden and private files in a suite that does not need the project",
        script: "native build/js; files test/.env; private test/id; track test/.tracked",
        adjust: |project, inputs| {
            unasked(project, inputs, InputScope::Named);
            inputs.named.insert("test".into());
        },
        expected: &["sends test/.tracked", "not sends test/.env", "not sends test/id"],
        ..PLAIN
    },
    Layout {
        name: "hidden and private files that the inputs cover, also through a link",
        script: "native build/js; files web/.env keys/.env; private keys/id test/id test/other; ln -s keys link",
        adjust: |project, inputs| {
            project.included.extend(["web/.env", "link", ""].map(|name| project.root.join(name)));
            inputs.declared.insert("test/id".into());
        },
        expected: &["sends web/.env", "sends keys/.env", "sends keys/id", "sends test/id", "not sends test/other"],
        ..PLAIN
    },
    Layout {
        name: "a umask that makes every file private",
        script: "native build/js; private web/a; files web/.env",
        adjust: |project, _| project.umask = 0o077,
        expected: &["sends web/a", "not sends web/.env"],
        ..PLAIN
    },
    Layout {
        name: "a file system that makes every file private",
        script: "native build/js; files web/a; chmod -R go= .",
        expected: &["sends web/a"],
        ..PLAIN
    },
    Layout {
        name: "hidden files in a wholly ignored directory, and in one that only has ignored files",
        script: "native build/js; files build/.config build/sub/.config test/net/.env test/net/a.pem test/gen/.config
            echo '*' >test/gen/.gitignore; ignore build test/net/.env test/net/a.pem; echo test/gen >>../ignored",
        adjust: |_, inputs| inputs.named.extend(["test".into()]),
        expected: &[
            "withholds build/.config build/sub/.config test/gen/.config test/gen/.gitignore test/net/.env\n",
            "leaves test/net/a.pem",
            "leaves build",
            "leaves test/gen",
        ],
        ..PLAIN
    },
    Layout {
        name: "a mention of a private file, also beside the tests",
        script: "native build/js; private test/id",
        adjust: |_, inputs| {
            inputs.named.insert("test".into());
            inputs.mentions.insert("--key=test/id".into());
        },
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "a mention of a visible link to a hidden file",
        script: "native build/js; files web/.env; ln -s .env web/settings",
        adjust: |_, inputs| inputs.mentions = ["web/settings".into()].into(),
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "empty directories, which git does not list",
        script: "native build/js; mkdir -p tmp/a scratch; ignore scratch",
        expected: &["omits scratch", "not omits tmp"],
        ..PLAIN
    },
    Layout {
        name: "a submodule that was copied without its repository",
        script: "native build/js; files lib/vendor/a; echo lib/vendor >>../tracked; echo lib/vendor/a >>../ignored",
        expected: &["sends lib/vendor/a"],
        ..PLAIN
    },
    Layout {
        name: "the hint starts with the files that a failure names, and offers no hidden or private one",
        script: "native build/js; files 1.o lib/js.c lib/libjs.a gen/table gen/other web/.env; private id keys/id
            ignore 1.o lib/libjs.a gen keys; echo \"no \\`libjs.a', $PWD/gen/table:1, .env or id.\" >../output",
        expected: &[
            "hints these paths were not sent to other machines: gen/table, id, lib/libjs.a, web/.env, gen, keys, 1.o\n",
            r#"advises ["lib/libjs.a", "gen"]"#,
        ],
        ..PLAIN
    },
    Layout {
        name: "Cargo's profiles without a tag",
        script: "native target/release/js; ignore target
            files target/release/.cargo-lock target/release/build/a target/work/release/.cargo-build-lock target/work/release/build/a target/lib/deps/a",
        engines: &["target/release/js"],
        expected: &["not sends target/release/build", "not sends target/work", "sends target/lib/deps/a"],
        ..PLAIN
    },
    Layout {
        name: "ignored builds and intermediate files",
        script: "native build/js; files build/CMakeFiles/a build-asan/CMakeCache.txt tracked/CMakeCache.txt; ignore build-asan",
        expected: &[
            "not sends build/CMakeFiles",
            "omits build-asan",
            "sends tracked/",
        ],
        ..PLAIN
    },
    Layout {
        name: "a build inside the engine's, and parts that resemble one",
        script: "native build/bin/js; files build/tests/debug/CMakeCache.txt build/tests/debug/bin/js
            files build/_deps/z/CMakeCache.txt build/_deps/z/bin/z build/stage/bin/js build/CMakeCache.txt",
        engines: &["build/bin/js"],
        expected: &["not sends build/tests/debug", "sends build/_deps/z/bin/z", "sends build/stage/bin/js"],
        ..PLAIN
    },
    Layout {
        name: "a script may need any part of its build",
        script: "script build/js; files build/CMakeFiles/a build-asan/CMakeCache.txt; ignore build build-asan",
        expected: &["sends build/CMakeFiles/a", "omits build-asan", "not sends build-asan"],
        ..PLAIN
    },
    Layout {
        name: "a script with the project's path",
        script: "script build/js \"$PWD/real\"",
        expected: &["keeps build/js: AbsolutePath", "not sends"],
        ..PLAIN
    },
    Layout {
        name: "a setup in a hidden directory",
        script: "script .ci/prepare; files .ci/key",
        engines: &[".ci/prepare"],
        adjust: as_setup,
        expected: &["sends .ci/prepare", "not sends .ci/key", "omits .ci"],
    },
    Layout {
        name: "a setup in a virtual environment",
        script: "script .venv/prepare; files .venv/pyvenv.cfg",
        engines: &[".venv/prepare"],
        adjust: as_setup,
        expected: &["sends .venv/pyvenv.cfg", "notes HiddenDirectory"],
    },
    Layout {
        name: "a hidden directory in the inputs",
        script: "native .build/js; files .build/data",
        engines: &[".build/js"],
        adjust: |project, _| project.included.push(project.root.join(".build")),
        expected: &["sends .build/data", "not notes"],
    },
    Layout {
        name: "no project",
        script: "native build/js; rm runner.toml",
        expected: &["keeps build/js: NoProject"],
        ..PLAIN
    },
    Layout {
        name: "a home directory",
        adjust: |project, _| project.user_home = Some(project.root.clone()),
        expected: &["keeps build/js: NoProject"],
        ..PLAIN
    },
    Layout {
        name: "a home directory with --root",
        adjust: |project, _| {
            project.user_home = Some(project.root.clone());
            project.is_root_named = true;
        },
        expected: &["sends test/a.js"],
        ..PLAIN
    },
    Layout {
        name: "a typed exclusion applies from the current directory",
        script: "native build/js; files web/certs/a.pem",
        adjust: |project, _| type_exclusion(project, "certs/*.pem"),
        expected: &["not sends web/certs", "not notes"],
        ..PLAIN
    },
    Layout {
        name: "an exclusion without a match",
        adjust: |project, _| type_exclusion(project, "*.key"),
        expected: &["notes UnusedExclusion"],
        ..PLAIN
    },
    Layout {
        name: "an excluded test",
        adjust: |project, _| type_exclusion(project, "../test"),
        expected: &["keeps build/js: Excluded", "not sends"],
        ..PLAIN
    },
    Layout {
        name: "an excluded library beside the engine",
        script: "library build; linked build/js build '$ORIGIN'",
        adjust: |project, _| type_exclusion(project, "../build/*.so"),
        expected: &["keeps build/js: Excluded", "not sends"],
        ..PLAIN
    },
    Layout {
        name: "the suites of a debug and a release build",
        script: "build debug; build release; native tool",
        engines: &["debug/js", "release/js", "tool"],
        expected: &[
            "keeps debug/js: LibraryConflict",
            "keeps release/js",
            "not keeps tool",
        ],
        ..PLAIN
    },
    Layout {
        name: "a project that nobody asked to send, even for a GoogleTest binary",
        adjust: |project, inputs| unasked(project, inputs, InputScope::Sources),
        expected: &["keeps build/js: NoConsent", "not sends"],
        ..PLAIN
    },
    Layout {
        name: "distribute = true",
        adjust: |project, inputs| {
            project.asks_for_machines = false;
            project.distribute = Some(false);
            inputs.allows_distribution = true;
        },
        expected: &["sends test/a.js", "not needs a request"],
        ..PLAIN
    },
    Layout {
        name: "distribute = true in runner.toml",
        adjust: |project, _| {
            project.asks_for_machines = false;
            project.distribute = Some(true);
        },
        expected: &["sends test/a.js", "not needs a request"],
        ..PLAIN
    },
    Layout {
        name: "distribute = false in runner.toml, which only concerns the suites that need the project",
        script: "native build/js; native other",
        engines: &["other", "build/js"],
        adjust: |project, inputs| {
            project.distribute = Some(false);
            inputs.scope = InputScope::Named;
        },
        expected: &["keeps build/js: Forbidden", "sends other", "not sends test"],
    },
    Layout {
        name: "only the run has asked",
        expected: &["sends test/a.js", "needs a request"],
        ..PLAIN
    },
    Layout {
        name: "a checkout of Mercurial",
        script: "native build/js; mkdir .hg",
        expected: &["keeps build/js: Mercurial"],
        ..PLAIN
    },
    Layout {
        name: "a checkout of Mercurial with --root",
        script: "native build/js; mkdir .hg",
        adjust: |project, _| project.is_root_named = true,
        expected: &["sends test/a.js"],
        ..PLAIN
    },
    Layout {
        name: "only the suite that would load a wrong library stays",
        script: "build build; library own; linked own/js own '$ORIGIN'",
        engines: &["build/js", "own/js"],
        expected: &["keeps own/js: LibraryConflict", "not keeps build/js"],
        ..PLAIN
    },
    Layout {
        name: "a second build that no suite names",
        script: "build build; build debug",
        expected: &["adds debug/.flotilla/private-lib/libjs.so", "not stubs"],
        ..PLAIN
    },
    Layout {
        name: "an installed copy without a run path",
        script: "build build; linked stage/js build /nowhere",
        expected: &["stubs stage/js", "sends build/js", "not keeps"],
        ..PLAIN
    },
    Layout {
        name: "another build's program beside the engine",
        script: "build build; build debug; cp debug/js build/old",
        expected: &["stubs build/old", "not stubs build/js", "not adds build/"],
        ..PLAIN
    },
    Layout {
        name: "a program whose library is excluded",
        script: "native build/js; library web; linked web/js web '$ORIGIN'",
        adjust: |project, _| type_exclusion(project, "*.so"),
        expected: &["stubs web/js", "not sends web/libjs.so"],
        ..PLAIN
    },
    Layout {
        name: "a damaged program, and one for s390x",
        script: r"build build; linked foreign build /nowhere; cp foreign damaged; truncate -s 99 damaged
            printf '\026' | dd of=foreign bs=1 seek=18 conv=notrunc status=none",
        expected: &["sends damaged", "sends foreign", "not stubs"],
        ..PLAIN
    },
    Layout {
        name: "a typed exclusion also applies from the root",
        script: "native build/js; files keys/a.pem",
        adjust: |project, _| type_exclusion(project, "*.pem"),
        expected: &["not sends keys", "not notes"],
        ..PLAIN
    },
    Layout {
        name: "the output directory of a plain project",
        script: "native build/js; files out/cli.js",
        expected: &["sends out/cli.js"],
        ..PLAIN
    },
    Layout {
        name: "a checkout of V8",
        script: "script out/x64/d8; files tools/testrunner/a.py tools/a.js src/a.cc out/x64/a.o; : >../broken-git",
        engines: &["out/x64/d8"],
        adjust: |project, inputs| unasked(project, inputs, InputScope::Project),
        expected: &["sends tools/a.js", "not sends src", "not sends out/x64/a.o"],
    },
    Layout {
        name: "Node's own suites",
        script: "node_checkout; files lib/a.pem lib/new.js notes.md out/a config.gypi test/build/a.node
            track .github/a lib/a.js deps/uv/a deps/v8/a; ignore out lib/a.pem config.gypi test/build",
        engines: &["out/Release/node"],
        adjust: |project, inputs| unasked(project, inputs, InputScope::Sources),
        expected: &[
            "sends lib/a.js",
            "sends deps/uv/a",
            "sends config.gypi",
            "sends test/build/a.node",
            "omits lib/a.pem",
            "not sends lib/a.pem",
            "not sends lib/new.js",
            "not sends notes.md",
            "sends test/a.js",
            "not sends deps/v8",
            "not sends out/a",
            "not sends .github",
        ],
    },
    Layout {
        name: "Node's own suites without git's answer",
        script: "node_checkout; files lib/a.js lib/a.pem; echo '*.pem' >.gitignore; : >../broken-git",
        engines: &["out/Release/node"],
        adjust: |project, inputs| unasked(project, inputs, InputScope::Sources),
        expected: &["sends lib/a.js", "not sends lib/a.pem", "notes GitFailed"],
    },
    Layout {
        name: "a suite.toml in a checkout of Node",
        script: "node_checkout; native build/js; files deps/v8/a",
        expected: &["sends deps/v8/a", "not sends out"],
        ..PLAIN
    },
    Layout {
        name: "test262 with a native engine",
        script: "native build/js; files src/a.c; : >../broken-git",
        adjust: |project, inputs| unasked(project, inputs, InputScope::Named),
        expected: &["sends build/js", "not sends src"],
        ..PLAIN
    },
    Layout {
        name: "test262 with a wrapper that nobody asked to send",
        script: "script build/js",
        adjust: |project, inputs| unasked(project, inputs, InputScope::Named),
        expected: &["keeps build/js: NoConsent"],
        ..PLAIN
    },
    Layout {
        name: "test262 with a wrapper",
        script: "script build/js; files real/js",
        adjust: |_, inputs| inputs.scope = InputScope::Named,
        expected: &["sends real/js"],
        ..PLAIN
    },
    Layout {
        name: "tracked hidden files",
        script: "native build/js; track .data/a .data/gone .data/now-dir; files .data/key
            rm .data/gone .data/now-dir; files .data/now-dir/key",
        expected: &["sends .data/a", "not sends .data/key", "not sends .data/now-dir"],
        ..PLAIN
    },
    Layout {
        name: "a command with an untracked hidden script",
        script: "native build/js; files .build/cli.js",
        adjust: |_, inputs| inputs.mentions = [".build/cli.js".into()].into(),
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "a command with a tracked hidden script",
        script: "native build/js; track .build/cli.js",
        adjust: |_, inputs| inputs.mentions = [".build/cli.js".into()].into(),
        expected: &["sends .build/cli.js"],
        ..PLAIN
    },
    Layout {
        name: "the root as an input",
        script: "native build/js; files .env src/a.c",
        adjust: |project, inputs| {
            inputs.scope = InputScope::Named;
            project.included.push(project.root.clone());
        },
        expected: &["sends src/a.c", "not sends .env"],
        ..PLAIN
    },
    Layout {
        name: "a named link out of the project",
        script: "native build/js; files ../ssh/key; ln -s ../../ssh test/data",
        adjust: |_, inputs| inputs.named.extend(["test/data".into()]),
        expected: &["keeps build/js: OutsideFile"],
        ..PLAIN
    },
    Layout {
        name: "V8's linked test data",
        script: "native build/js; files ../main/a.js; ln -s ../../main test/data",
        adjust: |project, inputs| {
            project.data_dirs.push(project.root.join("test/data"));
            inputs.named.insert("test".into());
        },
        expected: &["sends test/data/a.js", "not lacks"],
        ..PLAIN
    },
    Layout {
        name: "named links that dangle or loop",
        script: "native build/js; ln -s gone a; ln -s b b; ln -s /nowhere c",
        adjust: |project, _| project.included.extend(["a/x", "b", "c"].map(|name| project.root.join(name))),
        expected: &["sends test/a.js"],
        ..PLAIN
    },
    Layout {
        name: "ignored files",
        script: "native build/js; files web/a.js web/.env keys/a a.o .idea/a; ignore build web/.env keys a.o",
        expected: &[
            "sends web/a.js",
            "not sends web/.env",
            "not sends keys",
            "not sends a.o",
            "hints these paths were not sent to other machines: keys, .idea, a.o, web/.env\n",
            r#"advises ["keys"]"#,
        ],
        ..PLAIN
    },
    Layout {
        name: "ignored files that are named",
        script: "library libs; linked build/bin/js libs \"$PWD/libs\"
            files build/lib/std.js test/gen.js libs/key data/a src/__pycache__/a
            ignore build libs test/gen.js data src/__pycache__",
        engines: &["build/bin/js"],
        adjust: |project, inputs| {
            inputs.named.insert("test".into());
            project.included.push(project.root.join("data"));
        },
        expected: &[
            "sends build/lib/std.js",
            "sends test/gen.js",
            "sends data/a",
            "sends libs/libjs.so",
            "not sends libs/key",
            "not omits data",
            "not omits src",
        ],
    },
    Layout {
        name: "an engine in the root names only itself",
        script: "native js; files key; ignore js key",
        engines: &["js"],
        expected: &["sends js", "not sends key"],
        ..PLAIN
    },
    Layout {
        name: "an engine in one package does not name the others",
        script: "native all/js/out/js; files all/js/out/lib/a all/web/a.js all/web/key; ln -s ../../../.env all/js/out/a
            files .env; ignore all/js/out all/web/key .env",
        engines: &["all/js/out/js"],
        expected: &["sends all/js/out/lib/a", "sends all/web/a.js", "not sends all/web/key", "not sends .env"],
        ..PLAIN
    },
    Layout {
        name: "an ignored script that a command starts",
        script: "native build/js; files out/cli/index.js out/lib/index.js; ignore out",
        adjust: |_, inputs| start_with(inputs, "out/cli/index.js"),
        expected: &["sends out/cli/index.js", "sends out/lib/index.js"],
        ..PLAIN
    },
    Layout {
        name: "a tracked script that a command starts",
        script: "native build/js; files tools/cli.js tools/key; ignore tools/key",
        adjust: |_, inputs| start_with(inputs, "tools/cli.js"),
        expected: &["sends tools/cli.js", "not sends tools/key"],
        ..PLAIN
    },
    Layout {
        name: "other mentioned paths bring only themselves",
        script: "native build/js; files gen/a.json gen/a.js gen/key; ignore gen",
        adjust: |_, inputs| {
            start_with(inputs, "gen/a.json");
            inputs.mentions.insert("PRELUDE=gen/a.js".into());
        },
        expected: &["sends gen/a.json", "sends gen/a.js", "not sends gen/key", "omits gen"],
        ..PLAIN
    },
    Layout {
        name: "a mention through a link",
        script: "native build/js; files gen/a/b gen/key; ln -s gen/a current; ignore gen",
        adjust: |_, inputs| inputs.mentions = ["current/b".into()].into(),
        expected: &["sends gen/a/b", "not sends gen/key"],
        ..PLAIN
    },
    Layout {
        name: "a mention of an ignored hidden file below the root",
        script: "native build/js; files web/.env; ignore web/.env",
        adjust: |_, inputs| inputs.mentions = ["--env-file=web/.env".into()].into(),
        expected: &["keeps build/js: PersonalFile"],
        ..PLAIN
    },
    Layout {
        name: "ignored links that dangle or loop",
        script: "native build/js; ln -s gone a; ln -s b b; ln -s c build/c; ignore a b build",
        adjust: |_, inputs| start_with(inputs, "a b/cli.js"),
        expected: &["sends test/a.js"],
        ..PLAIN
    },
    Layout {
        name: "a root that has only ignored files",
        script: "native build/js; files key; ignore ''",
        expected: &["sends build/js", "not sends key"],
        ..PLAIN
    },
    Layout {
        name: "a failure of git",
        script: "native build/js; files web/a.pem web/a.key keys/a .git/info/exclude; : >../broken-git
            echo '*.pem' >.gitignore; echo '*.key' >web/.gitignore; echo keys >.git/info/exclude",
        expected: &["sends test/a.js", "notes GitFailed", "not sends web/a", "not sends keys"],
        ..PLAIN
    },
    Layout {
        name: "no repository",
        script: "native build/js; files build/lib/a build/.env web/a.pem web/ok.pem web/.babelrc test/.env; : >../no-git
            files .top/a web/.data/a web/keys/a; chmod 700 web/keys; private web/id; printf '%s\\n' build '*.pem' '!ok.pem' .env >.gitignore",
        adjust: |_, inputs| inputs.named.extend(["test".into()]),
        expected: &["sends build/lib/a", "sends web/ok.pem", "sends web/.babelrc", "sends web/.data/a", "not sends web/a.pem", "not notes",
            "withholds .gitignore .top build/.env test/.env web/id web/keys\n"],
        ..PLAIN
    },
];

#[test]
fn peers_get_what_each_layout_needs() {
    for layout in LAYOUTS {
        let lines = describe(layout);
        for expected in layout.expected {
            let absent = expected.strip_prefix("not ");
            let start = absent.unwrap_or(expected);
            let is_found = lines.iter().any(|line| line.starts_with(start));
            assert_eq!(
                is_found,
                absent.is_none(),
                "{}: {expected}: {lines:#?}",
                layout.name
            );
        }
    }
}

/// Adds an exclusion that was typed in the directory `web`.
fn type_exclusion(project: &mut ProjectSettings, pattern: &str) {
    project.excluded.push(ExcludedPattern {
        pattern: pattern.into(),
        typed_in: Some(project.root.join("web")),
    });
}

/// Makes `test` the suite's directory.
fn own_test_dir(_: &mut ProjectSettings, inputs: &mut PeerInputs) {
    inputs.named.insert("test".into());
    inputs.suite_dirs.insert("test".into());
}

/// Gives all of the suite's programs the role of a setup command.
fn as_setup(_: &mut ProjectSettings, inputs: &mut PeerInputs) {
    for program in inputs.programs.values_mut() {
        program.role = ProgramRole::Setup;
    }
}

/// Gives the suite's command an argument before the test's file.
fn start_with(inputs: &mut PeerInputs, argument: &str) {
    inputs.mentions.insert(argument.into());
    inputs.leading_args.insert(argument.into());
}

/// Makes the suite one with this scope, in a run for which nobody has asked.
fn unasked(project: &mut ProjectSettings, inputs: &mut PeerInputs, scope: InputScope) {
    project.asks_for_machines = false;
    inputs.scope = scope;
}

/// Returns the answers of git that a layout's script has noted.
fn checkout(root: &Path) -> FakeCheckout {
    let rel_paths = |name: &str| {
        let text = std::fs::read_to_string(root.with_file_name(name)).unwrap_or_default();
        text.lines().map(PathBuf::from).collect()
    };
    FakeCheckout {
        root: root.into(),
        ignored: rel_paths("ignored"),
        tracked: rel_paths("tracked"),
        has_no_repository: root.with_file_name("no-git").exists(),
        is_git_broken: root.with_file_name("broken-git").exists(),
        test: Some("test/a.js".into()),
    }
}

/// Creates a layout, and returns a line for each part of the decision.
fn describe(layout: &Layout) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap().join("project");
    std::fs::create_dir(&root).unwrap();
    let mut sh = Command::new("sh");
    sh.args(["-ec", &[PRELUDE, layout.script].concat()]);
    assert!(
        sh.current_dir(&root).status().unwrap().success(),
        "{}",
        layout.name
    );

    let mut project = ProjectSettings {
        root: root.clone(),
        asks_for_machines: true,
        ..ProjectSettings::default()
    };
    let mut suites = Vec::new();
    for (number, &engine) in (0..).zip(layout.engines) {
        let mut inputs = needs(&root, engine);
        if number == 0 {
            (layout.adjust)(&mut project, &mut inputs);
        }
        suites.push(CandidateSuite {
            id: (0, number),
            name: engine.into(),
            inputs: Ok(inputs),
        });
    }
    let checkout = checkout(&root);
    let decided = DistributionPlan::new(project, suites, &PeerEnvironment::default(), &checkout)
        .and_then(|distribution| Ok((distribution.shipments(&checkout)?, distribution)));
    let (sent, distribution) = match decided {
        Ok(decided) => decided,
        Err(error) => return vec![format!("fails: {error:?}")],
    };

    let mut lines = Vec::new();
    for suite in distribution.local_suites {
        lines.push(format!("keeps {}: {:?}", suite.name, suite.reason));
    }
    if distribution.needs_request {
        lines.push("needs a request".into());
    }
    for rel_path in &sent.sent_although_ignored {
        lines.push(format!("leaves {}", rel_path.display()));
    }
    let withheld = Vec::from_iter(
        sent.withheld
            .iter()
            .map(|rel_path| rel_path.to_string_lossy()),
    );
    lines.push(format!("withholds {}\n", withheld.join(" ")));
    let output = std::fs::read_to_string(root.with_file_name("output")).unwrap_or_default();
    if let Some(hint) = sent.omitted.hint(&output) {
        let (_, names) = hint.lines().next().unwrap().split_once(": ").unwrap();
        lines.extend(names.split(", ").map(|name| format!("omits {name}")));
        let advice = hint.split_once("inputs = ");
        lines.extend(advice.map(|(_, list)| format!("advises {list}")));
        lines.push(format!("hints {hint}"));
    }
    for notice in distribution.unused_inputs.union(&sent.notices) {
        lines.push(format!("notes {notice:?}"));
    }
    for shipment in sent.shipments {
        let tree = scan(&shipment.selection, &mut StatCache::load("/nowhere/cache")).unwrap();
        lines.extend(tree.unsent.notice().map(|notice| format!("lacks {notice}")));
        for rel_path in tree.programs.stubs.keys() {
            lines.push(format!("stubs {}", rel_path.display()));
        }
        for library in tree.programs.libraries {
            lines.push(format!("adds {}", library.place.display()));
        }
        for file in tree.scanned {
            lines.push(format!("sends {}", file.path.trim_prefix(&root).display()));
        }
    }
    lines
}
