# Somebody else's tree in ~/pull-request, which becomes the current directory. One of its tests reads ~/secret.txt.
# shellcheck shell=bash
echo 'my password' >~/secret.txt
mkdir -p ~/pull-request/test/checks ~/fixtures
cd ~/pull-request || return
printf 'kind = "files"\nfiles = "*.sh"\ncommand = "sh {file}"\n' >test/checks/suite.toml
echo 'echo hello' >test/checks/hello.sh

# With less than full confinement, runner prints a warning or refuses, and the page shows neither.
if ! complaint=$(runner --sandbox --no-history --no-record 2>&1 >/dev/null) || [ -n "$complaint" ]; then
  lacks "full confinement ($complaint)"
fi

echo 'cat ../secret.txt' >test/checks/steal.sh
