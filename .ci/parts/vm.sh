# Boots Debian under qemu, installs the deb, and runs a native engine on each systemd unit, also across a power cut.
need_root
need_programs mmdebstrap qemu-system-x86_64 mkfs.ext4 dpkg-deb ip ssh jq mujs
[ "$(uname -m)" = x86_64 ] || skip "an x86-64 machine"
deb=${FLOTILLA_DEB:-}
if [ -z "$deb" ]; then
  deb=$target/packages/flotilla-runner_$(cargo pkgid | sed 's/.*[#@]//')_amd64.deb
  if [ ! -f "$deb" ] || [ -n "$(find Cargo.* actors bin conf lib messages -newer "$deb")" ]; then
    .ci/dist
  fi
fi
.ci/vm "$deb"
