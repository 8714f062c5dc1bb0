//! Test fixture: a small suite of each kind, with an engine into which bugs can be injected.

use std::fs;

use support::{Fixture, Ran};

/// The path of the engine.
pub const ENGINE: &str = "harness/myjs";
/// Where the engine looks first for the program with the built-in shell. Other machines get the
/// harness.
pub const SHELL_COPY: &str = "harness/runner";

/// The host of the engine. A warm engine gives each test a realm with the engine's own function.
const HOST: &str = r#"extends = "builtin"
[warm]
args = ["--test262", "%{compiled-harness}"]
harness = """
for (var line; (line = /^([0-9]+) (.*)/.exec(readline())); ) {
  var realm = $262.createRealm(), code = 0;
  realm.global.sum = sum;
  try { (0, eval)(read(line[2])).forEach((source) => realm.evalScript(source)); } catch (error) { code = 1; }
  print("Flotilla:Done:" + line[1] + ":" + code);
}"""
file = '["%{quoted-harness}", "%{quoted-strict}%{quoted-test}"]'
"#;

/// The host of an engine that also reports errors and runs promise jobs when it is warm, so that
/// negative tests, asynchronous tests and known failures count there. Such a test ends that engine
/// with the exit code 87, which `has` takes for the word in its source.
pub const THOROUGH_HOST: &str = r#"extends = "builtin"
[warm]
args = ["--test262", "%{compiled-harness}"]
harness = """
var hasMet = false;
(function serve() {
  var line = /^([0-9]+) (.*)/.exec(readline()), code = 0;
  if (!line) return hasMet && quit(87);
  var realm = $262.createRealm(), sources = (0, eval)(read(line[2]));
  realm.global.sum = sum;
  realm.global.Promise = Promise;
  hasMet ||= /KNOWN|NEGATIVE/.test(sources[1]);
  try {
    sources.forEach((source) => realm.evalScript(source));
  } catch (error) {
    var phase = "runtime";
    try { Function(sources[1]); } catch { phase = "parse"; }
    printErr("Test262:Uncaught:" + phase + ":" + error.constructor.name + ": " + error.message);
    code = 1;
  }
  setTimeout(() => { print("Flotilla:Done:" + line[1] + ":" + code); serve(); });
})();"""
file = '["%{quoted-harness}", "%{quoted-strict}%{quoted-test}"]'
"#;

/// The tests: name, frontmatter and code. Only `known` fails on a healthy engine.
const TESTS: [(&str, &str, &str); 6] = [
    ("sum", "flags: [noStrict]", "assert(sum(2, 2) === 4);"),
    (
        "module",
        "flags: [module]",
        "await 0; assert(sum(2, 2) === 4);",
    ),
    ("gc", "flags: [noStrict]", "$262.gc();"),
    (
        "jobs",
        "flags: [noStrict, async]",
        "Promise.resolve().then($DONE);",
    ),
    (
        "negative",
        "flags: [noStrict]\nnegative: {phase: parse, type: SyntaxError}",
        "var NEGATIVE = ;",
    ),
    ("known", "flags: [noStrict]", "var KNOWN; assert(false);"),
];

/// The one file of the Web Platform Tests. It calls the functions of [`HEALTHY`].
const WPT_TEST: &str = r#"begin();
if (hasKnown) test(() => assert_equals(1, 2), "known");
test(() => assert_equals(sum(2, 2), 4), "sum");
promise_test(wait, "wait");
end();"#;

/// The one file of the suite that prints TAP. It calls the same functions.
const TAP_TEST: &str = r#"var count = 0, check = (name, ok) => print((ok ? "ok " : "not ok ") + ++count + " - " + name);
begin();
if (hasKnown) check("known", false);
check("sum", sum(2, 2) === 4);
end();
print("1.." + count);
quit(1);"#;

/// The records of the suite that has those, for the files of [`RECORDED_TESTS`]. The second may
/// also run out of memory.
const RECORDS: &str = r#"{"name": "sum", "command": ["{shell}", "test/s/sum.js"], "judge": {"stdout": "^done$"}}
{"name": "negative", "command": ["{shell}", "test/s/negative.js"], "judge": [{"exit-code": 1, "stdout": "SyntaxError"}, {"exit-code": "any", "stderr": "out of memory"}]}
{"name": "known", "command": ["{shell}", "test/s/known.js"], "outcomes": "FAIL"}"#;

const RECORDED_TESTS: [(&str, &str); 3] = [
    (
        "sum",
        "if (sum(2, 2) !== 4) throw 'Test262Error'; print('done');",
    ),
    ("negative", "var NEGATIVE = ;"),
    ("known", "var KNOWN; throw 1;"),
];

/// The kind of suite that a project has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SuiteKind {
    Test262,
    Wpt,
    Records,
    Tap,
}

/// The JavaScript that each engine runs first. With `forcedExit`, it ends otherwise than its script
/// asks for.
const HEALTHY: &str = "var sum = (a, b) => a + b, later = (code) => { setTimeout(() => quit(code)); }; \
    var begin = () => {}, end = begin, wait = async () => {}, hasKnown = true, forcedExit; \
    quit = ((real) => (asked) => real(forcedExit ?? asked))(quit);";

/// What is wrong with an engine. The default is a healthy one.
#[derive(Clone, Copy, Default)]
pub struct Defect {
    /// JavaScript that runs before each test. It may replace `sum`, or use `later(CODE)` to exit
    /// after the test.
    pub before: &'static str,
    /// A shell command that runs after the engine has ended with `$code`. `has WORD` looks into the
    /// test.
    pub after: &'static str,
}

/// A suite with an engine and its host.
pub struct Project {
    pub tree: Fixture,
    pub kind: SuiteKind,
}

impl Project {
    /// Creates the project with a healthy engine, and with a list that knows its one failure.
    pub fn new() -> Self {
        let tree = support::test262::checkout();
        fs::remove_dir_all(tree.path("test")).unwrap();
        tree.file("host.toml", HOST);
        tree.file("known.txt", "language/known FAIL\n");
        let project = Self {
            tree,
            kind: SuiteKind::Test262,
        };
        for (name, matter, code) in TESTS {
            project.test(name, matter, code);
        }
        project.build(ENGINE, Defect::default());
        project
    }

    /// Creates a checkout of WPT in the place of test262.
    pub fn wpt() -> Self {
        let tree = Fixture::empty();
        tree.file("runner.toml", "wpt = '.'");
        tree.file("resources/testharness.js", support::wpt::HARNESS);
        tree.file("url/a.any.js", WPT_TEST);
        tree.file("known.txt", "wpt/url/a.any :: \"known\" FAIL\n");
        Self::with_engine(tree, SuiteKind::Wpt)
    }

    /// Creates a project with the suite `s`, whose tests are records.
    pub fn records() -> Self {
        let tree = Fixture::empty();
        let suite = "kind = 'list'\nrecords = true\nlist = 'cat {suite}/records'";
        tree.file("test/s/suite.toml", suite);
        tree.file("test/s/records", RECORDS);
        for (name, code) in RECORDED_TESTS {
            tree.file(&format!("test/s/{name}.js"), code);
        }
        tree.file("known.txt", "");
        Self::with_engine(tree, SuiteKind::Records)
    }

    /// Creates a project with the suite `s`, whose one test prints TAP.
    pub fn tap() -> Self {
        let tree = Fixture::empty();
        let suite = "kind = 'files'\nfiles = '*.js'\njudge.subtests = 'tap'";
        tree.file("test/s/suite.toml", suite);
        tree.file("test/s/a.js", TAP_TEST);
        tree.file("known.txt", "s/a :: \"known\" FAIL\n");
        Self::with_engine(tree, SuiteKind::Tap)
    }

    fn with_engine(tree: Fixture, kind: SuiteKind) -> Self {
        tree.file("host.toml", "extends = 'builtin'");
        fs::create_dir(tree.path("harness")).unwrap();
        let project = Self { tree, kind };
        project.build(ENGINE, Defect::default());
        project
    }

    /// Writes the test `language/NAME`.
    pub fn test(&self, name: &str, matter: &str, code: &str) {
        let text = format!("/*---\n{matter}\n---*/\n{code}");
        self.tree.file(&format!("test/language/{name}.js"), text);
    }

    /// Replaces an engine as a linker does. It is a script around the built-in shell.
    pub fn build(&self, path: &str, Defect { before, after }: Defect) {
        let script = format!(
            r#"#!/bin/sh
{}
real='runner shell'
[ -x {SHELL_COPY} ] && real='{SHELL_COPY} shell'
for file; do :; done
has() {{ [ $code = 87 ] || grep -qs "$1" "$file"; }}
$real -e '{HEALTHY} {before}' "$@"
code=$?
{after}
[ $code = 87 ] && code=0
exit $code
"#,
            support::add_runner_to_path()
        );
        self.tree.program("linking", script);
        fs::rename(self.tree.path("linking"), self.tree.path(path)).unwrap();
    }

    /// Runs tests on the engine with its host.
    pub fn run(&self, words: &[&str]) -> Ran {
        let engine = ["--shell", ENGINE, "--host", "host.toml", "--no-network"];
        self.tree.subcommand(&[&engine, words].concat())
    }
}
