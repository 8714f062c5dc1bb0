# A copy of the demo tree in ~/demo, which becomes the current directory.
# shellcheck shell=bash
cp -R "$REPOSITORY/tests/demo" ~/demo
cd ~/demo || return
