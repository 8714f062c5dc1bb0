# Builds the worker image with podman, and runs tests in it: through --launch, including the demo, and in the Deployment.
need_root
need_programs podman runc debootstrap systemd-analyze
build_runner
runner=$target/release/runner
scratch=$(mktemp -d)
# Separate storage keeps the machine's own images and pods out of this.
podman=(podman --root "$scratch/storage" --runroot "$scratch/run")
trap '"${podman[@]}" pod rm --all --force; umount -q "$scratch/storage/overlay" || true; rm -rf "$scratch"' EXIT

# Unlike crun, runc also works where both versions of cgroups are mounted. And on a CI machine, even root may be unable
# to raise its limits to podman's defaults.
export CONTAINERS_CONF=$scratch/containers.conf
cat >"$CONTAINERS_CONF" <<END
[engine]
runtime = "runc"
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
END

base=${FLOTILLA_BASE_IMAGE:-}
if [ -z "$base" ]; then
  # This machine's release has the C library that `runner` was built for. It lacks tzdata, as Ubuntu's image does.
  base=localhost/flotilla-base
  # shellcheck source=/dev/null
  debootstrap --variant=minbase "$(source /etc/os-release && echo "$VERSION_CODENAME")" "$scratch/base"
  chroot "$scratch/base" dpkg --purge tzdata
  tar -C "$scratch/base" -c . | "${podman[@]}" import - "$base"
fi
image=$(sed -n 's/^ *image: //p' conf/worker/deployment.yaml)
"${podman[@]}" build --network host --build-arg "BASE=$base" -t "$image" -f conf/worker/Containerfile "$target/release"

suite=$scratch/tree/test/image
mkdir -p "$suite"
printf '%s\n' 'kind = "files"' 'files = "*.sh"' 'command = "sh {file}"' >"$suite/suite.toml"
echo 'date +%z | grep -x +0545' >"$suite/zone.sh"
echo 'id -u | grep -vx 0' >"$suite/user.sh"
echo '! grep -aqs FLOTILLA_JOIN_SECRE[T] /proc/[0-9]*/environ' >"$suite/secret.sh"
run() { TZ=Asia/Kathmandu "$runner" --root "$scratch/tree" --no-config --no-history --local-jobs 0 --infra-wait 60 "$@"; }

launch="${podman[*]} run --rm -i --network none --read-only --tmpfs /tmp:exec --cap-drop all -v flotilla:/store $image"
run --launch "$launch"
run --launch "$launch" | grep -F '(nothing to send)'
"$runner" --root tests/demo --no-history --local-jobs 0 --launch "$launch"

FLOTILLA_JOIN_SECRET=$("$runner" worker --new-secret)
export FLOTILLA_JOIN_SECRET
address=127.0.0.1:$((20000 + RANDOM % 10000))
# Podman 4.3 only reads a Kubernetes secret in this form.
printf '{"secret": "%s"}' "$(printf %s "$FLOTILLA_JOIN_SECRET" | base64 -w0)" | "${podman[@]}" secret create flotilla -
sed "s/ci-main.example.org:7000/$address/; s/replicas: .*/replicas: 1/" conf/worker/deployment.yaml >"$scratch/workers.yaml"
"${podman[@]}" kube play --network host "$scratch/workers.yaml"
run --listen "$address"
run --listen "$address"
# A container that ignores SIGTERM is killed, and exits with code 137.
container=$("${podman[@]}" ps --quiet --filter 'name=-worker$')
"${podman[@]}" stop "$container"
[ "$("${podman[@]}" inspect --format '{{.State.ExitCode}}' "$container")" = 0 ]

sed "s|^ExecStart=runner|ExecStart=$runner|" conf/worker/flotilla-worker.service >"$scratch/flotilla-worker.service"
systemd-analyze verify "$scratch/flotilla-worker.service"
