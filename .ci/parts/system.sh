# Runs the system tests of V8's upstream runner against ours.
need_v8_trees
build_runner
python3 tests/conformance/system_tests.py "$v8_tree"
