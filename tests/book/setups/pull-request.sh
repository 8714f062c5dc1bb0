# Somebody else's tree in ~/pull-request. One of its tests reads ~/secret.txt.
# shellcheck shell=bash
echo 'my password' >~/secret.txt
mkdir -p ~/pull-request/test/checks
cd ~/pull-request || return
printf 'kind = "files"\nfiles = "*.sh"\ncommand = "sh {file}"\n' >test/checks/suite.toml
echo 'echo hello' >test/checks/hello.sh

echo 'cat ../secret.txt' >test/checks/steal.sh
cd || return
