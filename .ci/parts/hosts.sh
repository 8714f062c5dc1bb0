# Checks each shipped host on a real shell: `runner host check`, and warm against cold on a sample of test262. Names the
# hosts for which there is no shell.
need_root
need_programs apt-get dpkg-deb npm
need_test262
build_runner
dir=$logs/hosts
mkdir -p "$dir"

# Unpacks the packages that match $2 in Debian's unstable release, newest last, with their own C library. Prints a
# script that starts the program matching $3 there.
from_debian() {
  local work=$dir/$1 package program libraries
  local apt=(-qq -o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=/dev/null
    -o "Dir::State::lists=$work/lists" -o "Dir::State::status=$work/status" -o "Dir::Cache=$work/cache")
  rm -rf "$work"
  mkdir -p "$work"/{lists/partial,cache/archives/partial,root,bin}
  : >"$work/status"
  echo "deb http://deb.debian.org/debian unstable main" >"$work/sources.list"
  apt-get "${apt[@]}" update >&2 || return
  package=$(apt-cache "${apt[@]}" pkgnames | grep -E "$2" | sort -V | tail -n 1)
  apt-get "${apt[@]}" install -y --download-only --no-install-recommends "$package" >&2 || return
  find "$work/cache/archives" -name '*.deb' -exec dpkg-deb -x {} "$work/root" \;
  program=$(find "$work/root/usr" -type f -regextype egrep -regex ".*/$3")
  libraries=$(echo "$work"/root/usr/lib/*-linux-gnu)
  printf '#!/bin/sh\nexec %q --library-path %q %q "$@"\n' "$(echo "$libraries"/ld-linux*)" "$libraries" "$program" >"$work/bin/$1"
  chmod +x "$work/bin/$1"
  echo "$package is $work/bin/$1" >&2
  echo "$work/bin/$1"
}

# Installs the latest release of the npm package $1, and prints the path of its program $2.
from_npm() {
  npm install --silent --prefix "$dir/npm" "$1@latest" >&2 && echo "$dir/npm/node_modules/.bin/$2"
}

declare -A shells=(
  [boa]=${FLOTILLA_BOA:-}
  [bun]=$(from_npm bun bun || true)
  [d8]=${FLOTILLA_D8:-}
  [deno]=$(from_npm deno deno || true)
  [jsc]=$(from_debian jsc '^libjavascriptcoregtk-bin$' jsc || command -v jsc || true)
  [node]=$(command -v node || true)
  [qjs]=${FLOTILLA_QJS:-}
  [qjs-2024]=${FLOTILLA_QJS_2024:-}
  [qjs-2025-04]=$(from_debian qjs '^quickjs$' qjs || true)
  [rhino]=$(command -v rhino || true)
  [sm]=$(from_debian sm '^libmozjs-[0-9]+-dev$' 'js[0-9]+' || true)
)
failed=()
unchecked=()
for file in conf/hosts/*.toml; do
  host=$(basename "$file" .toml)
  # `host check` only takes external programs. Our own tests cover the built-in shell.
  [ "$host" != builtin ] || continue
  shell=${shells[$host]:-}
  if [ -z "$shell" ]; then
    unchecked+=("$host")
    continue
  fi
  echo "== $host"
  (cd "$test262" && "$RUNNER" host check --host "$host" "$shell") >"$dir/$host.log" || failed+=("$host")
  cat "$dir/$host.log"
  # The releases of qjs have one name, and each must get its host without --host.
  if [[ $host == qjs* ]] && ! (cd "$test262" && "$RUNNER" host check "$shell") | cmp -s - "$dir/$host.log"; then
    failed+=("$host")
  fi
  # A host may skip what it can't run, but it must never fail a correct test. Rhino 1.7 has the bug that the check of
  # strict mode finds also without the host, so those failures are its own results.
  if grep '^no ' "$dir/$host.log" | sed "s/^/$host: /" | grep -v -e '(such tests are skipped)$' -e '^rhino: no *strict mode$'; then
    failed+=("$host")
  fi
  if grep -q -e --warm "$dir/$host.log"; then
    # A JVM takes a second to start.
    [ "$host" = rhino ] && files=${FLOTILLA_WARM_FILES:-200} || files=${FLOTILLA_WARM_FILES:-2000}
    tests/conformance/warm.py "$RUNNER" "$test262" "$files" --shell "$shell" --host "$host" || failed+=("$host")
  fi
done
# No package source has most of these, so they don't make the part incomplete.
echo "not checked, for lack of a shell: ${unchecked[*]}"
echo "failed: ${failed[*]}"
[ ${#failed[@]} = 0 ]
