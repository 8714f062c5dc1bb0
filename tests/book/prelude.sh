# The start of each page's session. The test sets HOME, SCRATCH (a directory for anything that the reader should not see),
# PROGRAMS (the directory of runner and peerd) and REPOSITORY.
# shellcheck shell=bash

# Stand-ins for other programs go into $SCRATCH/bin.
mkdir "$SCRATCH/bin"
export PATH=$SCRATCH/bin:$PROGRAMS:$PATH
export USER=ada
export GIT_AUTHOR_NAME=Ada GIT_AUTHOR_EMAIL=ada@example.org GIT_COMMITTER_NAME=Ada GIT_COMMITTER_EMAIL=ada@example.org
# With one job, results come in the same order on every machine.
export FLOTILLA_RUNNER__JOBS=1
umask 022

# -- For the comments of pages, and for setups.

# Prepares what a page takes for granted, with the script setups/$1.sh.
setup() {
  # shellcheck source=/dev/null
  source "$REPOSITORY/tests/book/setups/$1.sh"
}

# Fails the page, because this machine lacks $1.
lacks() {
  echo "this machine lacks $1"
  exit 1
}

# Runs the command $1 when the page ends, however it ends.
at_exit() {
  cleanup="$1; ${cleanup:-}"
  trap 'eval "$cleanup"' EXIT
}

# Repeats the command $1 until it succeeds.
wait_until() {
  local deadline=$((SECONDS + 120))
  until eval "$1" >/dev/null 2>&1; do
    if [ $SECONDS -ge $deadline ]; then
      echo "this did not come true: $1" >&2
      return 2
    fi
    sleep 0.1
  done
}

# Runs the command $2, which does not end by itself, until it prints a line that matches $1. Prints its output up to there.
until_line() {
  local output=$SCRATCH/until-line status=0 pid
  : >"$output"
  bash -c "exec $2" >"$output" 2>&1 &
  pid=$!
  wait_until "grep -aqE -- ${1@Q} ${output@Q}" || status=2
  kill "$pid"
  wait "$pid"
  sed -E "\\#$1#q" "$output"
  return $status
}

# -- For session.rs. $1 is the line of the page, and $2 the command.

shown_step() {
  if [[ -n ${TERMINAL:-} && $2 =~ ^(runner|peerd) ]]; then
    # On one line, so that no part of the command is taken for output.
    echo "\$ ${2//$'\n'/ }" >"$TERMINAL"
    : >"$SCRATCH/$1.output"
    TERM=xterm eval "$2" >"$TERMINAL" 2>&1
  else
    # The page may show `echo $?`.
    (exit "${last_status:-0}")
    eval "$2" >"$SCRATCH/$1.output" 2>&1
  fi
  last_status=$?
  printf %s $last_status >"$SCRATCH/$1.code"
}

hidden_step() {
  if ! eval "$2"; then
    echo "line $1 failed: $2"
    exit 1
  fi
}

# Writes the text $2 to the path $1.
file_step() {
  local path=${1/#\~/$HOME}
  mkdir -p "$(dirname "$path")"
  printf %s "$2" >"$path"
}
