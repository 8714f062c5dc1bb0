# Checks that we list the same tests and commands as V8's upstream runner.
need_v8_trees
build_runner
tests/conformance/listings.py "${v8_trees[@]}"
