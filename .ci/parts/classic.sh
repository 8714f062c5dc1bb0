# Compares the listings of V8 5.0 to 6.3, whose runners need Python 2.7.
need_programs python2.7
build_runner
status=0

# The commit whose networked runner Flotilla re-creates.
tree=$logs/v8-original
fetch_v8 dd9dbf4dd7f1ab7c7ea2ee1340faf5977e1ab3f3 "$tree" || skip "V8 6.0 ($V8_GIT)"
for mode in release debug; do
  for program in d8 inspector-test; do
    install -D "$(type -P true)" "$tree/out/ia32.$mode/$program"
  done
  # Upstream cannot list the fuzzer suite without its downloaded corpus.
  ARCH=ia32 MODE=$mode tests/conformance/classic.sh "$tree" mjsunit message preparser webkit intl debugger inspector || status=1
done

for tree in ${FLOTILLA_CLASSIC_TREES:-}; do
  tests/conformance/classic.sh "$tree" || status=1
done
exit $status
