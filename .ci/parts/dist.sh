# Checks that the packages install, that their programs need only /proc, /dev and /tmp, and that the workflows are valid.
need_programs dpkg-deb npm bwrap cc
.ci/dist
.ci/packages/test
PATH=$PATH:$logs/actionlint/bin
has actionlint || conda_install "$logs/actionlint" actionlint shellcheck ||
  skip "actionlint, or micromamba to install it"
actionlint
actionlint conf/ci/github.yml
