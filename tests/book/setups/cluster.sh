# Machines on one network, for prompts such as `anna$ `. Each has its own host name, address, processes and home, and
# comes into being when it is first named. They are namespaces inside a user namespace, so no root is needed.
# anna's home is that of the page, with the files that other setups have put there.
# shellcheck shell=bash
unshare --map-root-user --net --pid --fork --mount-proc \
  sh -c 'ip link add switch type bridge && ip link add type veth && unshare --user true' ||
  lacks 'user namespaces with a network'

# For each name, the process that holds the machine's namespaces.
declare -gA machines=()

# Runs the command $2 on the machine $1, in the current directory if that machine has it.
#
# `peerd pair` must run on two machines at once. So on anna or carl it also starts on bob, and both answer y. If the page
# goes on with `bob$ peerd pair`, that shows bob's screen.
on() {
  [ -n "${machines[$1]:-}" ] || plug_in "$1" || return
  case "$1 $2" in
    'anna peerd pair'* | 'carl peerd pair'*)
      answering bob '[y/n]' y 'peerd pair' >"$SCRATCH/bob.paired" &
      local bob=$!
      answering "$1" '[y/n]' y "$2" && wait $bob
      ;;
    'bob peerd pair') cat "$SCRATCH/bob.paired" ;;
    *) as_user "$1" "$2" ;;
  esac
}

# Runs the command $4 in a terminal of the machine $1, types $3 once the screen shows $2, and prints the screen.
answering() {
  local keys=$SCRATCH/$1.keys screen=$SCRATCH/$1.screen status=0
  rm -f "$keys" "$screen"
  mkfifo "$keys"
  as_user "$1" "TERM=xterm script -qec 'stty cols 120 rows 40; '${4@Q} /dev/null" <>"$keys" >"$screen" &
  { wait_until "grep -aF ${2@Q} $screen" && echo "$3" >"$keys" && wait $!; } || status=2
  tr -d '\r' <"$screen"
  return $status
}

# Waits until `peerd status` on the machine $1 has a line that matches $2. News needs a moment to get around.
sees() {
  wait_until "on $1 'peerd status' | grep -E ${2@Q}"
}

# Starts the daemons of the named machines. Each key is made from the name, so that a page can type its fingerprint.
started() {
  local name key
  for name in "$@"; do
    key=MC4CAQAwBQYDK2VwBCIEIA$(sha256sum <<<"$name" | head -c 42)
    printf '%s\n' '-----BEGIN PRIVATE KEY-----' "$key" '-----END PRIVATE KEY-----' >"$SCRATCH/key"
    on "$name" "install -D -m 600 $SCRATCH/key ~/.local/share/flotilla/data/identity.key" || return
    on "$name" 'peerd setup && peerd start' || return
  done
}

# The same, and each machine and the one before it approve each other.
joined() {
  local name previous=
  started "$@" || return
  for name in "$@"; do
    [ -z "$previous" ] || { approves "$name" "$previous" && approves "$previous" "$name"; } || return
    previous=$name
  done
  for name in "$@"; do
    sees "$name" "^$(($# - 1)) of $(($# - 1)) peers? ready" || return
  done
}

# -- The rest is not for pages.

# Starts "$@" with a command that waits, and sets $holder to the process once that command runs.
hold() {
  "$@" sh -c "touch $SCRATCH/held && exec sleep infinity" >>"$SCRATCH/log" 2>&1 &
  holder=$!
  disown
  at_exit "kill -KILL $holder"
  wait_until "rm $SCRATCH/held"
}

approves() {
  wait_until "on $1 'peerd approve $(on "$2" 'peerd fingerprint')'"
}

plug_in() {
  local number=$((11 + ${#machines[@]})) home=$SCRATCH/$1
  [ "$1" != anna ] || home=$HOME
  mkdir -p "$home"
  # When the holder is killed, so is every process of the machine.
  hold "${at_switch[@]}" unshare --net --uts --pid --fork --kill-child --mount-proc || return
  machines[$1]=$holder
  "${at_switch[@]}" sh -ec "
    ip link add $1 type veth peer name eth0 netns $holder
    ip link set $1 master switch up" || return
  as_root "$1" sh -ec "
    hostname $1
    mount --bind $home $HOME
    ip address add 192.168.1.$number/24 broadcast + dev eth0
    ip link set eth0 addrgenmode none
    ip link set eth0 up
    ip link set lo up"
}

as_root() {
  local pid=${machines[$1]}
  nsenter --target "$pid" --preserve-credentials --user --net --uts --mount \
    --pid="/proc/$pid/ns/pid_for_children" "${@:2}"
}

# peerd refuses to run as root, so commands get one more user namespace, in which they are an ordinary user.
as_user() (
  # peerd warns of variables that are no settings, such as those that name the real trees.
  for variable in "${!FLOTILLA_@}"; do
    [[ $variable == *__* ]] || unset "$variable"
  done
  as_root "$1" unshare --map-user=1000 --map-group=1000 bash -c "cd ${PWD@Q} 2>/dev/null || cd; $2"
)

# For `through` comments, whose commands run on the machine.
export -f until_line wait_until

hold unshare --map-root-user --net || return
at_switch=(nsenter --target "$holder" --preserve-credentials --user --net)
"${at_switch[@]}" ip link add switch up type bridge
