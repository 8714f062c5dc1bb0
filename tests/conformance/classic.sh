#!/usr/bin/env bash
# Compares runner's listing of a classic tree (V8 5.0 to 6.3) with that of its own run-tests.py.
# usage: [ARCH=x64] [MODE=release] [VARIANTS="dev exhaustive"] tests/conformance/classic.sh TREE [SUITE...]
# TREE: a checkout with out/ARCH.MODE and in it the suites' programs (any programs will do).
# Needs python2.7 and: cargo build --release --bin runner
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
tree=$(cd "${1:?usage: tests/conformance/classic.sh TREE [SUITE...]}" && pwd)
shift
runner=${RUNNER:-$here/../../target/release/runner}
suites=("$@")
if [ ${#suites[@]} -eq 0 ]; then
  for suite in mjsunit message preparser webkit intl debugger inspector benchmarks fuzzer; do
    [ ! -d "$tree/test/$suite" ] || suites+=("$suite")
  done
  [ ! -d "$tree/test/test262/data/test" ] || suites+=(test262)
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0
arch=${ARCH:-x64}
mode=${MODE:-release}
theirs=(--arch="$arch" --mode="$mode" -j1 --progress=dots --no-network --no-presubmit --random-seed=42)
echo "| suite | variants | tests that V8 would run | missing here | only here | different |"
echo "|---|---|---|---|---|---|"
for suite in "${suites[@]}"; do
  for variant in ${VARIANTS:-dev exhaustive}; do
    more=()
    [ "$variant" = dev ] || more=(--exhaustive-variants)
    python2.7 "$here/list_classic.py" "$tree" "$work/v8" -- "${theirs[@]}" "${more[@]}" "$suite" >"$work/log" 2>&1 ||
      [ -s "$work/v8" ]
    "$runner" --root "$tree" --no-config --no-history --arch "$arch" --mode "$mode" --random-seed=42 --list-format=json \
      --variants="$variant" "$suite" >"$work/ours" || {
      echo "| $suite | $variant | not known here | | | |"
      status=1
      continue
    }
    result=$(python3 "$here/compare_classic.py" "$work/ours" "$work/v8" "$tree" | tee "$work/details" | tail -n 1) || status=1
    read -r compared _ missing _ extra _ different _ <<<"$result"
    echo "| $suite | $variant | $compared | $missing | $extra | $different |"
    head -n -1 "$work/details" >&2
  done
done
exit $status
