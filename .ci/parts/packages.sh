# Installs the Debian packages and the Node.js that the tests and the other parts need.
declare -A packages=(
  [bwrap]=bubblewrap [cc]=gcc [chromium]=chromium [curl]=curl [eu-stack]=elfutils [fusermount3]=fuse3 [gdb]=gdb
  [git]=git [ip]=iproute2 [jq]=jq [lldb]=lldb [munged]=munge [npm]=npm [openssl]=openssl [perl]=perl
  [pkill]=procps [python3]=python3 [qemu-aarch64-static]=qemu-user-static [rhino]=rhino [slurmctld]=slurm-wlm
  [ssh-keygen]=openssh-client [sshd]=openssh-server [unshare]=util-linux [unzip]=unzip [wine]=wine
  [x86_64-w64-mingw32-gcc]=gcc-mingw-w64-x86-64-win32 [podman]=podman [catatonit]=catatonit [debootstrap]=debootstrap
  [runc]=runc [systemd-analyze]=systemd [nginx]=nginx-light [valgrind]=valgrind [qemu-aarch64]=qemu-user
  [aarch64-linux-gnu-gcc]=crossbuild-essential-arm64 [mmdebstrap]=mmdebstrap [qemu-system-x86_64]=qemu-system-x86
  [rsync]=rsync [strace]=strace [mkfs.ext4]=e2fsprogs [mujs]=mujs [duk]=duktape [njs]=njs [emacs]=emacs-nox [vim]=vim
  [make]=make [php]=php-cli [c++]=g++
)
missing=()
for program in "${!packages[@]}"; do
  has "$program" || missing+=("${packages[$program]}")
done
python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
[ -d /usr/src/googletest ] || missing+=(libgtest-dev)
[ -d /usr/share/i18n/locales ] || missing+=(locales)
if [ ${#missing[@]} -gt 0 ]; then
  if [ "$(id -u)" != 0 ] || ! has apt-get; then
    skip "root and apt-get, to install ${missing[*]}"
  fi
  apt-get update -qq
  apt-get install -y -qq "${missing[@]}"
fi
# Debian's is too old.
[ "$(node -p 'parseInt(process.versions.node)')" -ge 26 ] || npm install --silent --global node@26 || skip "Node.js 26"
