# Plays GitLab for conf/ci/gitlab.yml. Only its scripts run; `cp` does the work of artifacts and caches.
# shellcheck shell=bash
setup ci
export CI_PROJECT_DIR=~/work

# Starts a job in a fresh clone.
checkout() { new_job && git clone --quiet ~/myjs .; }

# Runs the scripts of the job $1 in one shell. PATH loses $PROGRAMS, so the scripts must install `runner` themselves.
job() {
  local file=~/myjs/.gitlab-ci.yml script
  script=$(below default: <$file | below before_script: && below "$1:" <$file | below script:)
  PATH=${PATH//"$PROGRAMS:"/} bash -eo pipefail -c "$(sed -E 's/^ *- \|?//' <<<"${script:?}")"
}

# Runs the jobs of $1 shards, and starts the job `report` with their logs and the results that an earlier one kept.
# Sets $red to the number of jobs that failed.
shards() {
  local shard
  red=0
  rm -f "$SCRATCH"/shard-*
  for shard in $(seq "$1"); do
    checkout || return
    CI_NODE_INDEX=$shard CI_NODE_TOTAL=$1 job tests || red=$((red + 1))
    cp shard-*.ndjson "$SCRATCH" || return
  done
  new_job && cp "$SCRATCH"/shard-* . || return
  [ ! -d "$SCRATCH/main" ] || cp -R "$SCRATCH/main" .
}
