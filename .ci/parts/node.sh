# Checks that a sample of test262 on node gives the same results as test262-harness.
need_programs node npm
need_test262
[ -d "$logs/harness/node_modules/test262-harness" ] ||
  npm install --silent --prefix "$logs/harness" test262-harness@10 || skip "npm's test262-harness"
build_runner
python3 tests/conformance/test262.py "$test262" --runner "$RUNNER" --harness "$logs/harness" --every 20 built-ins/Array
