# The tests that V8 has for its own runner, on ours.
need_v8_trees
build_runner
python3 tests/conformance/system_tests.py "$v8_tree"
