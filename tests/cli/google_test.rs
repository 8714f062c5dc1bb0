//! Runs binaries that are built with the real GoogleTest.

use std::process::Command;

use support::{Fixture, assert_output};

const SOURCE: &str = r#"
#include <cstdio>
#include <cstring>
#include <gtest/gtest.h>

struct Registered : testing::Test {
  explicit Registered(bool passes) : passes(passes) {}
  void TestBody() override { ASSERT_TRUE(passes); }
  bool passes;
};

void add(const char *name, bool passes) {
  testing::RegisterTest("Odd", name, nullptr, nullptr, __FILE__, __LINE__,
                        [=]() -> Registered * { return new Registered(passes); });
}

int main(int argc, char **argv) {
  puts("Loading.\n  modules");
  testing::InitGoogleTest(&argc, argv);
  add("a b", false);
  add("a-b", true);
  add("a:b", true);
  add("a_b", false);
  if (argc > 1 && !strcmp(argv[1], "--more")) add("flagged", false);
  return RUN_ALL_TESTS();
}
"#;

/// A binary that prints nothing. The variable `MAIN` selects what else its `main` does.
const SILENT_SOURCE: &str = r#"
#include <cstdlib>
#include <string>
#include <sys/stat.h>
#include <gtest/gtest.h>

static std::string variable(const char *name) { return getenv(name) ? getenv(name) : ""; }

TEST(Good, Passes) { RecordProperty("result", 42); }
TEST(Good, Skips) { GTEST_SKIP(); }
TEST(Good, DISABLED_Fails) { FAIL(); }
TEST(GoodDeathTest, Dies) { EXPECT_DEATH(abort(), ""); }
TEST(Bad, Fails) { FAIL() << "as planned"; }
TEST(Bad, Exits) { exit(0); }
TEST(Flaky, ExitsLater) { if (mkdir("ran", 0700) != 0) exit(0); }

struct Environment : testing::Environment {
  void SetUp() override {
    if (variable("MAIN") == "skips") GTEST_SKIP();
    if (variable("MAIN") == "fails") ADD_FAILURE();
  }
};

int main(int argc, char **argv) {
  testing::InitGoogleTest(&argc, argv);
  auto &listeners = testing::UnitTest::GetInstance()->listeners();
  delete listeners.Release(listeners.default_result_printer());
  testing::AddGlobalTestEnvironment(new Environment);
  if (variable("MAIN") == "filters" && !testing::GTEST_FLAG(list_tests))
    testing::GTEST_FLAG(filter) = "Good.Passes";
  int code = RUN_ALL_TESTS();
  return variable("MAIN").empty() ? code : 0;
}
"#;

/// Returns a project with the binary `units`.
fn built_from(source: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("units.cc", source);
    let mut compiler = Command::new("c++");
    compiler.args(["units.cc", "-o", "units", "-lgtest", "-pthread"]);
    let status = compiler.current_dir(tree.root()).status().unwrap();
    assert!(status.success());
    tree
}

#[test]
#[ignore = "needs libgtest"]
fn a_binary_with_its_own_printer_is_judged_by_its_report() {
    let tree = built_from(SILENT_SOURCE);
    for (main, tests, code, summary) in [
        ("", "Good*", 0, "2 passed, 2 skipped"),
        ("", "Bad.*", 1, "2 tests: 2 failed"),
        ("ignores failures", "Bad.*", 1, "2 tests: 2 failed"),
        ("filters", "Bad.*", 1, "2 tests: 2 failed"),
        ("fails", "Good.[PS]*", 1, "2 tests: 2 failed"),
        ("skips", "Bad.*", 0, "2 skipped"),
    ] {
        tree.file(
            "test/s/suite.toml",
            format!("kind = 'gtest'\nprogram = '{{root}}/units'\nenv.MAIN = '{main}'"),
        );
        let ran = tree.subcommand(&[&format!("s/{tests}")]);
        assert_output(&ran, code, &[summary]);
    }

    let ran = tree.subcommand(&["./units/Bad.Fails"]);
    assert_output(&ran, 1, &["units.cc:13: error: Failed", "as planned"]);

    // The second run must not be judged by the report of the first.
    let ran = tree.subcommand(&["./units/Flaky.*", "-j1", "--stress=2"]);
    assert_output(&ran, 1, &["did not report that the test passed"]);
}

#[test]
#[ignore = "needs libgtest"]
fn a_test_that_cannot_open_its_report_passes_unless_it_has_failed() {
    let tree = built_from(
        r#"
        #include <sys/resource.h>
        #include <sys/stat.h>
        #include <gtest/gtest.h>

        static void open_no_files() { rlimit none{0, 0}; setrlimit(RLIMIT_NOFILE, &none); }

        TEST(A, Passes) { open_no_files(); EXPECT_EQ(mkdir("ran", 0700), 0); }
        TEST(A, LimitsSize) { rlimit small{9, 9}; setrlimit(RLIMIT_FSIZE, &small); }
        TEST(A, FailsOnce) { open_no_files(); EXPECT_NE(mkdir("ran", 0700), 0); }
        TEST(A, FailsAtExit) { open_no_files(); atexit([] { _Exit(3); }); }

        int main(int argc, char **argv) {
          testing::InitGoogleTest(&argc, argv);
          return RUN_ALL_TESTS();
        }
        "#,
    );
    tree.file(
        "test/s/suite.toml",
        "kind = 'gtest'\nprogram = '{root}/units'\nfresh-dir = true",
    );
    assert_output(&tree.subcommand(&["s/A.Passes"]), 0, &["1 passed"]);
    for (test, code) in [("LimitsSize", 0), ("FailsOnce", 1), ("FailsAtExit", 1)] {
        let ran = tree.subcommand(&[&format!("./units/A.{test}"), "--stacks=0"]);
        assert_output(&ran, code, &["1 test"]);
    }
}

#[test]
#[ignore = "needs libgtest"]
fn a_suite_keeps_its_own_choice_of_report() {
    let tree = built_from(SOURCE);
    for (setting, file) in [
        ("env.GTEST_OUTPUT = 'xml:a.xml'", "a.xml"),
        ("flags = ['--gtest_output=xml:b.xml']", "b.xml"),
    ] {
        tree.file(
            "test/s/suite.toml",
            format!("kind = 'gtest'\nprogram = '{{root}}/units'\n{setting}"),
        );
        assert_output(&tree.subcommand(&["s/Odd.a-b"]), 0, &["1 passed"]);
        assert!(tree.path(file).is_file(), "{setting}");
    }
}

#[test]
#[ignore = "needs libgtest"]
fn exactly_the_tests_of_the_binary_run() {
    let tree = built_from(SOURCE);
    assert_output(
        &tree.subcommand(&["./units"]),
        1,
        &["4 tests: 2 passed, 2 failed"],
    );
    assert_output(
        &tree.subcommand(&["./units", "--extra-flags=--more"]),
        1,
        &["5 tests: 2 passed, 3 failed"],
    );
    assert_output(
        &tree.subcommand(&["./units", "--extra-flags=--gtest_filter=Odd.*"]),
        1,
        &["4 tests: 2 passed, 2 failed"],
    );
}

/// Regression: a locale that groups digits made the listing invalid JSON, and the binary was rejected.
#[test]
#[ignore = "needs libgtest"]
fn a_damaged_listing_falls_back_on_the_printed_one() {
    let tree = built_from(
        r#"
#include <locale>
#include <gtest/gtest.h>
struct DigitGroups : std::numpunct<char> {
  std::string do_grouping() const override { return "\3"; }
};
#line 1200
TEST(Late, Passes) {}
TEST(Late, Fails) { FAIL(); }
int main(int argc, char **argv) {
  std::locale::global(std::locale(std::locale::classic(), new DigitGroups));
  testing::InitGoogleTest(&argc, argv);
  RUN_ALL_TESTS();
}
"#,
    );
    let ran = tree.subcommand(&["./units"]);
    assert_output(&ran, 1, &["Late.Fails", "2 tests: 1 passed, 1 failed"]);
}
