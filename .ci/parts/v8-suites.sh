# Compares every suite of V8 13.8 with its upstream runner, both read natively and queried.
need_v8_trees
need_test262
build_runner
tests/conformance/suites.py "$v8_tree" "$test262"
