# A made-up checkout of Node.js in ~/node, which becomes the current directory. Its build is the node of PATH, and its
# tests are empty, so they pass.
# shellcheck shell=bash
mkdir -p ~/node/{deps/uv,out/Release,src,test/{parallel,sequential,testpy}}
cd ~/node || return
ln -s "$(node -p process.execPath)" out/Release/node
IFS=. read -r major minor patch < <(node -p process.versions.node)
printf '#define NODE_%s_VERSION %s\n' MAJOR "$major" MINOR "$minor" PATCH "$patch" >src/node_version.h

touch test/testpy/__init__.py
for suite in parallel:Parallel sequential:Simple; do
  cat >"test/${suite%:*}/testcfg.py" <<END
import sys, os
sys.path.append(os.path.join(os.path.dirname(__file__), '..'))
import testpy

def GetConfiguration(context, root):
  return testpy.${suite#*:}TestConfiguration(context, root, '${suite%:*}')
END
done
touch test/parallel/test-{fs-{mkdir,read,stat},net-connect,path-join,url-parse}.js test/sequential/test-{fs-watch,init}.js
