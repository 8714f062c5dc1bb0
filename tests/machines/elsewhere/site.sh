#!/bin/bash
# A site for the tests and benchmarks of ssh, Slurm and Remote Execution: this machine (10.77.0.1), node1 (.11) and node2
# (.12), each in a network namespace. Needs root:
#
#     unshare --pid --fork --kill-child --mount-proc --net --uts bash site.sh DIR
#
# It runs each line of its input as a command, such as start_sshd, and answers with a line that is "ok" or "failed". All
# its processes end with its input. Others enter with `nsenter --net=/proc/PID/ns/net`, where PID is that of unshare.
set -u
dir=$1
here=$(dirname "$(realpath "$0")")
cd "$dir" || exit
chmod 755 .
exec 3>&1 >>site.log 2>&1
export SLURM_CONF=$dir/slurm.conf

mount -t tmpfs tmpfs /run
hostname head
ip link set lo up
ip link add hub type bridge
ip address add 10.77.0.1/24 dev hub
ip link set hub up
for n in 1 2; do
  touch /run/net$n /run/uts$n
  unshare --net=/run/net$n --uts=/run/uts$n hostname node$n
  ip link add to$n type veth peer name eth netns /run/net$n
  ip link set to$n master hub up
  nsenter --net=/run/net$n sh -c "ip address add 10.77.0.1$n/24 dev eth && ip link set eth up && ip link set lo up"
done

# on N COMMAND...: not `ip netns exec`, which hides the cgroups that slurmd looks for.
on() { nsenter --net="/run/net$1" --uts="/run/uts$1" "${@:2}"; }

await() {
  local until=$((SECONDS + 90))
  until "$@"; do
    [ $SECONDS -lt $until ] || return 1
    sleep 0.05
  done
}

listens() { : <"/dev/tcp/$1/$2"; } 2>/dev/null
is_closed() { ! listens "$@"; }

# Hosts in ssh_config: node1, node2, loopback, "asks" (a password) and "stranger" (an unknown key).
start_sshd() {
  mkdir -p /run/sshd
  ssh-keygen -q -t ed25519 -N '' -f host_key && ssh-keygen -q -t ed25519 -N '' -f key || return
  echo "site $(cat host_key.pub)" >known_hosts
  cat >ssh_config <<END
Host stranger
  HostKeyAlias stranger
Host asks
  PubkeyAuthentication no
Host loopback
  HostName 127.0.0.1
Host node2
  HostName 10.77.0.12
Host *
  HostName 10.77.0.11
  HostKeyAlias site
  IdentityFile $dir/key
  UserKnownHostsFile $dir/known_hosts
END
  local n
  for n in 0 1 2; do
    mkdir -p home$n
    # Login scripts print things.
    echo 'printf "Welcome"' >home$n/.bashrc
    cat >sshd_config$n <<END
HostKey $dir/host_key
AuthorizedKeysFile $dir/key.pub
StrictModes no
PermitRootLogin yes
PasswordAuthentication yes
PidFile none
SetEnv HOME=$dir/home$n
END
    if [ $n = 0 ]; then set --; else set -- on $n; fi
    "$@" /usr/sbin/sshd -f "$dir/sshd_config$n" -E "$dir/sshd$n.log" || return
  done
  await listens 127.0.0.1 22 && await listens 10.77.0.11 22 && await listens 10.77.0.12 22
}

start_slurm() {
  mkdir -p munge state
  head -c 1024 /dev/urandom >munge/key && chmod 400 munge/key
  munged --force --key-file="$dir/munge/key" --socket="$dir/munge/socket" --pid-file="$dir/munge/pid" \
    --log-file="$dir/munge/log" --seed-file="$dir/munge/seed" || return
  cat >slurm.conf <<END
ClusterName=site
SlurmctldHost=head(10.77.0.1)
AuthType=auth/munge
CredType=cred/munge
AuthInfo=socket=$dir/munge/socket
SlurmUser=root
StateSaveLocation=$dir/state
SlurmdSpoolDir=$dir/spool-%n
SlurmctldPidFile=$dir/slurmctld.pid
SlurmdPidFile=$dir/slurmd-%n.pid
SlurmctldLogFile=$dir/slurmctld.log
SlurmdLogFile=$dir/slurmd-%n.log
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0
SlurmdParameters=config_overrides
JobAcctGatherType=jobacct_gather/none
ReturnToService=2
NodeName=node1 NodeAddr=10.77.0.11 CPUs=2
NodeName=node2 NodeAddr=10.77.0.12 CPUs=2
PartitionName=all Nodes=ALL Default=YES
END
  slurmctld && start_slurmd 1 && start_slurmd 2 && await slurm_is_idle
}

start_slurmd() { on "$1" slurmd -N "node$1"; }
slurm_is_idle() { [ "$(sinfo --noheader --format='%D %T')" = "2 idle" ]; }

# start_buildgrid VENV BOTS: the server on node1, at 10.77.0.11:50051/main, and the bots on node2.
start_buildgrid() {
  venv=$1
  sed "s|STATE|$dir|" "$here/buildgrid.yml" >buildgrid.yml
  start_server || return
  on 2 "$venv/bin/python" "$here/bot.py" 10.77.0.11:50051 "$dir/bot" "$2" &
}

start_server() {
  # A killed server keeps its port until its last write has finished, and would be mistaken for the new one.
  await is_closed 10.77.0.11 50051 || return
  on 1 "$venv/bin/bgd" server start buildgrid.yml &
  await listens 10.77.0.11 50051
}

# start_buildbox DIR [OPTION...]: BuildBox from that directory, at 127.0.0.1:50061. Its actions see only their inputs, and
# what the options mount.
start_buildbox() {
  PATH=$1:$PATH buildbox-casd --bind 127.0.0.1:50061 --buildbox-run "$1/buildbox-run" "${@:2}" "$dir/buildbox" &
  await listens 127.0.0.1 50061
}

# A proxy for BuildBox, with execution at port 50062 and storage at 50063. Port 50064 answers 401, and 50065 answers 502.
start_nginx() {
  cat >nginx.conf <<END
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
  access_log off; client_max_body_size 0;
  server { listen 127.0.0.1:50062 http2; location ~ (Execution|Capabilities|Operations)/ { grpc_pass 127.0.0.1:50061; } }
  server { listen 127.0.0.1:50063 http2; location ~ (Storage|ByteStream|ActionCache)/ { grpc_pass 127.0.0.1:50061; } }
  server { listen 127.0.0.1:50064 http2; return 401; }
  server { listen 127.0.0.1:50065 http2; location / { grpc_pass 127.0.0.1:1; } }
}
END
  /usr/sbin/nginx -p "$dir" -c nginx.conf &
  await listens 127.0.0.1 50065
}

while read -r line; do
  echo "+ $line"
  if eval "$line" </dev/null 3>&-; then echo ok >&3; else echo failed >&3; fi
done
