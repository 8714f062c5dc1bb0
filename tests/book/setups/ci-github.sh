# Plays GitHub for the workflows and for action.yml. Only their scripts run; `cp` does the work of other actions.
# shellcheck shell=bash
setup ci
export RUNNER_TEMP=$SCRATCH/temp RUNNER_OS=Linux RUNNER_ARCH=X64 GITHUB_ACTION_PATH=$SCRATCH/action
export GITHUB_PATH=$SCRATCH/path GITHUB_STEP_SUMMARY=$SCRATCH/summary
mkdir -p "$RUNNER_TEMP" "$GITHUB_ACTION_PATH" .github/workflows

step() { github_step ~/myjs/.github/workflows/tests.yml "$1"; }

# Runs the step that installs Flotilla twice. The second time stands for a job with a cache, and must not compile.
installs_once() {
  step 'Install Flotilla' && step 'Install Flotilla' && "$(tail -n 1 "$GITHUB_PATH")/runner" --version &&
    [ "$(wc -l <"$SCRATCH/installations")" = 1 ]
}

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

# Runs the action, which must add a directory with `runner` to the PATH.
installs() {
  : >"$GITHUB_PATH"
  github_step "$REPOSITORY/action.yml" 'Install runner' && [ -s "$GITHUB_PATH" ] && "$(<"$GITHUB_PATH")/runner" --version
}

# Runs the action, which must fail with the message $1 before it has unpacked anything.
rejects() {
  rm -rf "$RUNNER_TEMP/flotilla-archive"
  ! installs 2>"$SCRATCH/error" && grep "^::error::.*$1" "$SCRATCH/error" && [ -z "$(find "$RUNNER_TEMP" -name runner)" ]
}

# The action's Cargo.toml names the release in the directory $release.
sed "s|^repository = .*|repository = \"file://$SCRATCH\"|; s|^version = .*|version = \"9.8.7\"|" \
  "$REPOSITORY/Cargo.toml" >"$GITHUB_ACTION_PATH/Cargo.toml"
release=$SCRATCH/releases/download/v9.8.7

# Publishes $SCRATCH/linux.tar.gz as that release.
publish() {
  mkdir -p "$release"
  cp "$SCRATCH/linux.tar.gz" "$release/flotilla-runner-9.8.7-x86_64-linux.tar.gz"
  (cd "$release" && sha256sum -- flotilla* >SHA256SUMS)
}

# Packs $SCRATCH/windows.zip as .ci/dist does. A zip file cannot hold a link, so a script leads to the program.
pack_zip() {
  local dir=$SCRATCH/flotilla-runner-0.1.0-x86_64-windows
  mkdir "$dir"
  printf '#!/bin/sh\nexec %q "$@"\n' "$PROGRAMS/runner" >"$dir/runner"
  chmod +x "$dir/runner"
  python3 -m zipfile --create "$SCRATCH/windows.zip" "$dir"
}

# Removes curl from the PATH, as in a minimal container.
without_curl() {
  mkdir "$SCRATCH/programs" && ln -s /usr/bin/* "$SCRATCH/programs" && rm -f "$SCRATCH/programs/curl" && PATH=$SCRATCH/programs
}

# Packs an archive with the layout of .ci/dist for the system $1 into $SCRATCH/$1.tar.gz.
# The programs are links, as a debug build is too large to compress quickly.
pack() {
  local name=flotilla-runner-0.1.0-x86_64-$1 bin=
  [ "$1" != linux ] || bin=bin
  mkdir -p "$SCRATCH/$name/$bin"
  ln -s "$PROGRAMS/runner" "$SCRATCH/$name/$bin"
  tar -czf "$SCRATCH/$1.tar.gz" -C "$SCRATCH" "$name"
}
