# Runs all of test262 on the built-in shell. The run must be complete, but tests may fail (exit code 1).
need_test262
build_runner
"$RUNNER" --root "$test262" --no-config --no-network --no-history -p dots || [ $? = 1 ]
