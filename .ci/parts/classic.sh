# Compares the listings of V8 3.14 to 6.3, whose runners need Python 2.7.
[ -n "${FLOTILLA_CLASSIC_TREES:-}" ] || skip "FLOTILLA_CLASSIC_TREES"
need_programs python2.7
build_runner
status=0
for tree in $FLOTILLA_CLASSIC_TREES; do
  tests/conformance/classic.sh "$tree" || status=1
done
exit $status
