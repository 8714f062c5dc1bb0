# Plays GitHub for the page's workflow and for action.yml. Only their scripts run; `cp` does the work of other actions.
# shellcheck shell=bash
setup ci
export RUNNER_TEMP=$SCRATCH/temp RUNNER_OS=Linux RUNNER_ARCH=X64 GITHUB_ACTION_PATH=$SCRATCH/action
export GITHUB_PATH=$SCRATCH/path GITHUB_OUTPUT=$SCRATCH/output GITHUB_STEP_SUMMARY=$SCRATCH/summary
mkdir "$RUNNER_TEMP" "$GITHUB_ACTION_PATH"

step() { github_step ~/myjs/.github/workflows/tests.yml "$1"; }
action() { github_step "$REPOSITORY/action.yml" "$1"; }

# Runs the jobs of $1 shards, and starts the job `report` with their logs. Sets $red to the number of jobs that failed.
shards() {
  local shard
  red=0
  rm -f "$SCRATCH"/shard-* "$GITHUB_STEP_SUMMARY"
  for shard in $(seq "$1"); do
    new_job && git clone --quiet ~/myjs . && step 'Build the engine' || return
    matrix_shard=$shard strategy_job_total=$1 step 'Run the tests' || red=$((red + 1))
    cp shard-*.ndjson "$SCRATCH" || return
  done
  export needs_tests_result=success
  [ $red = 0 ] || needs_tests_result=failure
  new_job && cp "$SCRATCH"/shard-* .
}

# Runs the rest of the job `report` as for a pull request, with the results that an earlier one kept.
report() {
  [ ! -d "$SCRATCH/main" ] || cp -R "$SCRATCH/main" .
  step 'Merge the shards' && step 'Compare with main' >compared && step 'Write the reports'
}

# Runs the action's step $1, which must add a directory with `runner` to the PATH.
installs() {
  : >"$GITHUB_PATH"
  action "$1" && [ -s "$GITHUB_PATH" ] && "$(<"$GITHUB_PATH")/runner" --version
}

# Prints the action's key for the cache.
cache_key() {
  : >"$GITHUB_OUTPUT"
  action 'Compute the key of the cache' && grep ^key= "$GITHUB_OUTPUT"
}

# A stand-in for `cargo install --root DIR`.
cat >"$SCRATCH/bin/cargo" <<'END'
#!/bin/bash -e
[ "$PWD" = "$GITHUB_ACTION_PATH" ]
until [ "$1" = --root ]; do shift; done
mkdir -p "$2/bin"
ln -s "$PROGRAMS/runner" "$2/bin"
END
chmod +x "$SCRATCH/bin/cargo"

# Packs $SCRATCH/windows.zip as .ci/dist does. A zip file cannot hold a link, so a script leads to the program.
pack_zip() {
  local dir=$SCRATCH/flotilla-runner-0.1.0-x86_64-windows
  mkdir "$dir"
  printf '#!/bin/sh\nexec %q "$@"\n' "$PROGRAMS/runner" >"$dir/runner"
  chmod +x "$dir/runner"
  python3 -m zipfile --create "$SCRATCH/windows.zip" "$dir"
}
