# Stand-ins for the commands of Slurm, which start the tasks of a job array at once, on this machine.
# tests/machines/elsewhere has the tests with the real Slurm.
# shellcheck shell=bash
cat >"$SCRATCH/bin/sbatch" <<'END'
#!/bin/bash
export SLURM_CPUS_ON_NODE=1
while [[ $1 == -* ]]; do
  case $1 in
    --array=1-*) tasks=${1#*=1-} ;;
    --cpus-per-task=*) SLURM_CPUS_ON_NODE=${1#*=} ;;
    --test-only) echo "sbatch: Job 4711 to start at $(date +%FT%T) on nodes node1" >&2 && exit ;;
  esac
  shift
done
for task in $(seq "$tasks"); do
  SLURM_ARRAY_TASK_ID=$task sh "$@" >/dev/null 2>&1 &
  echo "$task RUNNING None"
done >"$SCRATCH/queue"
echo 4711
END
cat >"$SCRATCH/bin/squeue" <<'END'
#!/bin/sh
cat "$SCRATCH/queue"
END
# A pilot ends by itself when its runner has gone.
echo '#!/bin/sh' >"$SCRATCH/bin/scancel"
chmod +x "$SCRATCH"/bin/{sbatch,squeue,scancel}

# No port is opened to the network.
export FLOTILLA_RUNNER__LAUNCH__SLURM__LISTEN=127.0.0.1:0
