# Checks the listings of V8's main branch. It is fetched every time, so this part fails once V8's runner changes in a
# way that ours does not follow.
tree=${FLOTILLA_V8_NEWEST:-$logs/v8-newest}
[ -n "${FLOTILLA_V8_NEWEST:-}" ] || fetch_v8 refs/heads/main "$tree" ||
  skip "today's V8 (FLOTILLA_V8_NEWEST, or $V8_GIT)"
build_runner
tests/conformance/builds.py "$tree" "$tree/out/release" release
"$RUNNER" verify --root "$tree" --no-config --outdir out/release mjsunit message webkit intl debugger inspector filecheck
options=(-j "$(nproc)" --suites "mjsunit message webkit intl debugger inspector filecheck")
tests/conformance/listings.py "${options[@]}" --variants each "$tree"
tests/conformance/listings.py "${options[@]}" --variants default \
  --builds "debug asan corruption-api hardware-sandbox" "$tree"
