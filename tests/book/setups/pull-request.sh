# Somebody else's tree in ~/pull-request, which becomes the current directory. One of its tests reads ~/secret.txt.
# shellcheck shell=bash
echo 'my password' >~/secret.txt
mkdir -p ~/pull-request/test/checks ~/fixtures
cd ~/pull-request || return
printf 'kind = "files"\nfiles = "*.sh"\ncommand = "sh {file}"\n' >test/checks/suite.toml
echo 'echo hello' >test/checks/hello.sh

# Without user namespaces, runner refuses to start.
if ! complaint=$(runner --sandbox --no-history --no-record 2>&1 >/dev/null) || [ -n "$complaint" ]; then
  lacks "full confinement ($complaint)"
fi

echo 'cat ../secret.txt' >test/checks/steal.sh
