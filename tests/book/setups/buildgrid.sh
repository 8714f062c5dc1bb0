# The real BuildGrid with two workers, at localhost:50051/main in a network namespace of its own.
# shellcheck shell=bash
[ -n "${FLOTILLA_BUILDGRID:-}" ] || lacks 'BuildGrid (FLOTILLA_BUILDGRID)'
unshare --map-root-user --net ip link set lo up || lacks 'user namespaces with a network'

site=$REPOSITORY/tests/machines/elsewhere
sed -e "s|STATE|$SCRATCH|" -e 's|10.77.0.11|127.0.0.1|' "$site/buildgrid.yml" >"$SCRATCH/buildgrid.yml"
# When this process is killed, so are the server and the workers.
PATH=$FLOTILLA_BUILDGRID/bin:$PATH unshare --map-root-user --net --pid --fork --kill-child --mount-proc sh -c "
  ip link set lo up
  bgd server start $SCRATCH/buildgrid.yml &
  python ${site@Q}/bot.py 127.0.0.1:50051 $SCRATCH/bot 2" >"$SCRATCH/buildgrid.log" 2>&1 &
holder=$!
disown
at_exit "kill -KILL $holder"

# For `through` comments: runs the command $1 where the server can be reached.
near_server() {
  nsenter --target "$holder" --preserve-credentials --user --net bash -c "$1"
}

wait_until "near_server ': </dev/tcp/127.0.0.1/50051'"
