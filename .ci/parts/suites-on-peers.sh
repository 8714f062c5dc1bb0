# Runs a sample of each real suite's default selection on one machine and on two peers, and compares the verdicts.
# V8 is only included if FLOTILLA_V8_BUILD names a real build, because stand-ins would prove nothing.
need_root
need_programs c++ ip npm php python3
[ -d /usr/src/googletest ] || skip "GoogleTest's sources, from the package libgtest-dev"
[ -d /usr/share/i18n/locales ] || skip "the sources of locales, from the package locales"
need_test262
need_wpt
need_built_node26_tree
need_php_tree
cargo build --release --locked
node=$node_tree/out/Release/node
status=0
on_peers() { step tests/conformance/peers.py "$@" || status=1; }

# These suites must keep peers that lack the client's locale.
english=(--locale en_US.UTF-8)
if [ -n "${FLOTILLA_V8_BUILD:-}" ]; then
  on_peers "${english[@]}" "$FLOTILLA_V8_BUILD/../.." --outdir "$FLOTILLA_V8_BUILD" --missing skip --shard 1/16
fi
on_peers "${english[@]}" "$test262" --shell "$node" --shard 1/200
on_peers "${english[@]}" "$node_tree" --shard 1/40
on_peers "${english[@]}" "$wpt" --wpt . --shell "$node" --shard 1/20

# A project with a suite.toml. Its tests write temporary files beside their sources while the inputs are read.
# Only some runs see one vanish, so this one is repeated with many local slots.
project=$logs/php-project
rm -rf "$project"
mkdir -p "$project/Zend" "$project/test/zend"
cp -r "$php_tree/Zend/tests" "$project/Zend"
cp "$php_tree/run-tests.php" "$project"
touch "$project/runner.toml"
cat >"$project/test/zend/suite.toml" <<'TOML'
dir = "../../Zend/tests"
files = "**/*.phpt"
command = "php -n {root}/run-tests.php -n -q {file}"
TOML
on_peers --network --local-jobs 8 --shared-runs 5 "$project" --shard 1/10

# GoogleTest's samples, and a test that finds the project's data only if that is sent. The second binary prints
# nothing, so peers can only judge it by its report.
project=$logs/googletest-project
rm -rf "$project"
mkdir -p "$project/build" "$project/testdata"
touch "$project/testdata/"{1..40}
echo 'gtest = ["build/unit_tests", "build/silent_tests"]' >"$project/runner.toml"
cat >"$project/data_test.cc" <<'CC'
#include <gtest/gtest.h>
#include <unistd.h>

class Data : public testing::TestWithParam<int> {};

TEST_P(Data, Exists) {
  // Without a delay, the run would end before a peer joins.
  usleep(200'000);
  EXPECT_EQ(access(("testdata/" + std::to_string(GetParam())).c_str(), R_OK), 0);
}

INSTANTIATE_TEST_SUITE_P(All, Data, testing::Range(1, 41));
CC
samples=/usr/src/googletest/googletest/samples
c++ -o "$project/build/unit_tests" "$project/data_test.cc" "$samples"/sample{1,2,4}.cc "$samples"/sample[1-8]_unittest.cc \
  -lgtest_main -lgtest -pthread
c++ -o "$project/build/silent_tests" "$project/data_test.cc" -x c++ - -lgtest -pthread <<'CC'
#include <gtest/gtest.h>

int main(int argc, char **argv) {
  testing::InitGoogleTest(&argc, argv);
  auto &listeners = testing::UnitTest::GetInstance()->listeners();
  delete listeners.Release(listeners.default_result_printer());
  return RUN_ALL_TESTS();
}
CC
on_peers --network "$project"
exit $status
