# The packages install, and their programs need nothing of the system but /proc, /dev and /tmp. The workflows are valid.
need_programs dpkg-deb npm bwrap
.ci/dist
.ci/packages/test
PATH=$PATH:$logs/actionlint/bin
has actionlint || conda_install "$logs/actionlint" actionlint shellcheck ||
  skip "actionlint, or micromamba to install it"
actionlint
