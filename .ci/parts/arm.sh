# Checks that the aarch64 release gives the same results as x86-64. Confinement cannot be tested under qemu-user.
format=/usr/lib/binfmt.d/qemu-aarch64.conf
native=x86_64-unknown-linux-musl
arm=aarch64-unknown-linux-musl
[ -f $format ] || skip "qemu-user-static"
need_test262
.ci/cross $native build --profile dist --bins
.ci/cross $arm build --profile dist --bins

# runner starts itself as its shell, so the kernel must know the emulator. That holds only within these namespaces.
emulated() {
  unshare --map-root-user --mount sh -c 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc &&
    cat "$1" >/proc/sys/fs/binfmt_misc/register && shift && exec "$@"' sh $format "$target/$arm/dist/runner" "$@"
}
emulated --root tests/demo --no-history --timeout 600

sample='import sys, test262_hosts; print(*test262_hosts.sample(sys.argv[1], "1"), sep="\n")'
(cd tests/conformance && python3 -c "$sample" "$test262") >"$logs/sample"
options=(--root "$test262" --no-config --no-history --no-network --timeout 600 --test-list "$logs/sample" -p none)
rm -f "$logs/native.txt"
# The run must be complete, but tests may fail, which gives the exit code 1.
"$target/$native/dist/runner" "${options[@]}" --write-expectations "$logs/native.txt" >/dev/null || [ $? = 1 ]
emulated "${options[@]}" --expectations "$logs/native.txt"
