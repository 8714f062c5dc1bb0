# Runs 5% of the latest test262 on the built-in shell. Tests may fail, but the run must be complete, and `runner` must
# be able to read each test.
tree=$logs/test262-newest
rm -rf "$tree"
git clone --quiet --depth 1 "$TEST262_GIT" "$tree" || skip "today's test262 ($TEST262_GIT)"
build_runner
"$RUNNER" --root "$tree" --no-config --no-network --no-history --list --list-format json >"$logs/test262-newest.json"
if grep -m 10 '"error":' "$logs/test262-newest.json"; then
  exit 1
fi
"$RUNNER" --root "$tree" --no-config --no-network --no-history -p dots --shard "$((1 + $(date +%-V) % 20))/20" || [ $? = 1 ]
