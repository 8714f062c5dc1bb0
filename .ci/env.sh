# The shared environment for the scripts in this directory. Source it from the repository root.
# shellcheck shell=bash

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# .ci/setup installs programs here, if the machine lacks them.
tools=$target/ci-tools/run
PATH=$PATH:$tools/bin

export CARGO_TERM_COLOR=never
# A snapshot that differs fails its test, and leaves no file.
export INSTA_UPDATE=no
# A plain `cargo test` only runs a sample of each costly table.
export WHOLE_TABLES=1

has() { command -v "$1" >/dev/null; }

# Prints the first words of a command, runs it, and prints its time.
step() {
  local before=$SECONDS status=0
  printf '\n== %s\n' "${*:1:8}"
  "$@" || status=$?
  printf '== %s s\n' "$((SECONDS - before))"
  return $status
}

# Installs packages of conda-forge into the directory $1.
conda_install() {
  micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$@"
}
