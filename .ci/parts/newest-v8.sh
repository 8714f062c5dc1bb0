# Checks the listings of V8's main branch. It is fetched every time, so this part fails once V8's runner changes in a
# way that ours does not follow, or makes a green run print a warning.
tree=${FLOTILLA_V8_NEWEST:-$logs/v8-newest}
[ -n "${FLOTILLA_V8_NEWEST:-}" ] || fetch_v8 refs/heads/main "$tree" ||
  skip "today's V8 (FLOTILLA_V8_NEWEST, or $V8_GIT)"
build_runner
tests/conformance/builds.py "$tree" "$tree/out/release" release
"$RUNNER" verify --root "$tree" --no-config --outdir out/release mjsunit message webkit intl inspector filecheck
options=(-j "$(nproc)" --suites "mjsunit message webkit intl inspector filecheck")
tests/conformance/listings.py "${options[@]}" --variants each "$tree"
tests/conformance/listings.py "${options[@]}" --variants default \
  --builds "debug asan corruption-api hardware-sandbox" "$tree"

# The stand-ins print nothing, so the first run lists the tests that need output as known failures. Wasm's two suites
# need data that V8's repository lacks.
run=("$RUNNER" --root "$tree" --no-config --no-network --outdir out/release --exclude wasm-js --exclude wasm-spec-tests
  --progress plain --expectations "$logs/v8-newest-known.txt")
: >"$logs/v8-newest-known.txt"
"${run[@]}" --write-expectations >/dev/null
printed=$("${run[@]}" 2>&1)
if grep -vE "^Running tests for |^[0-9]+ tests: |^[0-9]+ of [0-9]+ .*tests, |^runner: listing the tests with " <<<"$printed"; then
  echo "error: a green run printed the lines above, besides its header, progress and summary" >&2
  exit 1
fi

# A debug build takes long to list its unit tests, so the query and we may each only ask once.
sed -i "1a echo >>$logs/v8-newest-listings" "$tree/out/release/v8_unittests"
: >"$logs/v8-newest-listings"
"$RUNNER" --root "$tree" --no-config --outdir out/release --list unittests >/dev/null
listings=$(wc -l <"$logs/v8-newest-listings")
if ((listings > 2)); then
  echo "error: v8_unittests was listed $listings times" >&2
  exit 1
fi
