# The repository of a small engine in ~/myjs, which becomes the current directory. The built-in shell stands in for the engine,
# build/myjs, and the demo's few tests for a checkout of test262, third_party/test262. Two files fail, as the engine has neither
# Temporal nor tail calls.
# shellcheck shell=bash
git init --quiet ~/myjs
cd ~/myjs || return
mkdir build third_party
printf '#!/bin/sh\nexec runner shell "$@"\n' >build/myjs
chmod +x build/myjs
echo /build >.gitignore

cp -R "$REPOSITORY/tests/demo/test/test262/data" third_party/test262
# These tests are wrong on purpose, or need a part of V8's harness.
find third_party '(' -name async-failure.js -o -name late-error.js -o -name sloppy-this.js -o -name detached.js ')' -delete
cat >third_party/test262/harness/doneprintHandle.js <<'END'
function $DONE(error) { print(error ? 'Test262:AsyncTestFailure:' + error : 'Test262:AsyncTestComplete'); }
END

git add .
git commit --quiet --message 'Add test262'
