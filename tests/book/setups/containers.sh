# A stand-in for docker, podman and kubectl. It runs the container's command on this machine, with the sources of volumes in
# place of their mount points.
# shellcheck shell=bash
cat >"$SCRATCH/bin/docker" <<'END'
#!/bin/bash
declare -A volumes
shift # run, or exec
while [[ $1 == -* ]]; do
  case $1 in
    -v)
      IFS=: read -r source target _ <<<"$2"
      [[ $source == /* ]] || source=$SCRATCH/volume-$source
      volumes[$target]=$source
      shift
      ;;
    -w) cd "$2" && shift ;;
  esac
  shift
done
shift # the image, the container or the pod
[ "$1" != -- ] || shift
[ $# -gt 0 ] || set -- runner worker # the entry point of the worker image
words=()
for word in "$@"; do words+=("${volumes[$word]:-$word}"); done
exec "${words[@]}"
END
chmod +x "$SCRATCH/bin/docker"
ln -s docker "$SCRATCH/bin/podman"
ln -s docker "$SCRATCH/bin/kubectl"
