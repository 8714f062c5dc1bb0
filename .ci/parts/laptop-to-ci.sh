# Records Duktape's failures in test262's date tests as on a laptop in Berlin, and checks that a copy of the project is
# green in UTC. Also checks that the default memory limit stops njs.
need_root
need_programs duk njs unshare
need_test262
build_runner
work=$logs/laptop-to-ci
rm -rf "$work"

# Runs a command in the project of the machine $1, whose system has the time zone $2.
on() (
  mkdir -p "$work/$1"/{etc,home,project/test262}
  cd "$work/$1/project"
  ln -sfn "/usr/share/zoneinfo/$2" ../etc/localtime
  # shellcheck disable=SC2016
  unshare --mount sh -ec 'mount -t overlay overlay -o lowerdir=../etc:/etc /etc; mount -o bind,ro "$0" test262; exec "$@"' \
    "$test262" env -i PATH="$PATH" HOME="$work/$1/home" "${@:3}"
)

dates=(built-ins/Date annexB/built-ins/Date)
on laptop Europe/Berlin "$RUNNER" init --shell "$(command -v duk)"
on laptop Europe/Berlin "$RUNNER" "${dates[@]}" --write-expectations
on ci Etc/UTC cp -r "$work/laptop/project"/{*.toml,known-failures.txt} .
on ci Etc/UTC CI=true "$RUNNER" "${dates[@]}"
if on ci Etc/UTC TZ=Europe/Berlin "$RUNNER" "${dates[@]}"; then
  echo "no result depends on the time zone, so this trial proves nothing"
  exit 1
fi

on small Etc/UTC "$RUNNER" init --shell "$(command -v njs)"
# The ulimit only protects this machine if the limit is broken.
ulimit -d 6000000
on small Etc/UTC "$RUNNER" -j1 -t60 staging/sm/String/replace-math --write-expectations
grep 'replace-math TIMEOUT' "$work/small/project/known-failures.txt"
