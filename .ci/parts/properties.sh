# The property tests, with many cases.
PROPTEST_CASES=${FLOTILLA_PROPTEST_CASES:-2000} cargo_test --lib
