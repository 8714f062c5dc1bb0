# A copy of parallel, sequential and what they need from the real Node.js 26 in ~/node, which becomes the current directory.
# shellcheck shell=bash
tree=${FLOTILLA_NODE26_TREE:-}
[ -x "$tree/out/Release/node" ] || lacks "Node.js 26 with out/Release/node (FLOTILLA_NODE26_TREE)"
mkdir -p ~/node/{out/Release,src,test,tools}
cd ~/node || return
cp -R "$tree"/test/{common,parallel,root.status,sequential,testpy} test
cp "$tree"/tools/*.py tools
cp "$tree/src/node_version.h" src
# Nothing writes to these.
ln -s "$tree/deps" deps
ln -s "$tree/test/fixtures" test
ln -s "$tree/out/Release/node" out/Release
