# The git repository of a made-up engine in ~/myjs, which becomes the current directory. The engine is the built-in shell
# with one more function. The fourth of its seven commits breaks lib/negative; lib/strings has always failed.
# shellcheck shell=bash
mkdir -p ~/myjs/{src,test/lib}
cd ~/myjs || return
git init --quiet
git symbolic-ref HEAD refs/heads/main

commit() {
  git add --all
  git commit --quiet --allow-empty --message "$1"
}

echo /out >.gitignore
cat >build.sh <<'END'
#!/bin/sh
mkdir -p out
{ echo '#!/usr/bin/env -S runner shell'; cat src/*.js; } >out/myjs
chmod +x out/myjs
END
chmod +x build.sh
echo 'const largest = list => list.reduce((a, b) => Math.max(a, b));' >src/largest.js
printf '%s\n' 'kind = "files"' 'files = "*.js"' 'command = "{build}/myjs {file}"' >test/lib/suite.toml
echo 'if (largest([1, 3, 2]) !== 3) throw new Error("expected 3");' >test/lib/positive.js
echo 'if (largest([-2, -1]) !== -1) throw new Error("expected -1");' >test/lib/negative.js
echo 'throw new Error("not implemented");' >test/lib/strings.js
commit 'Add largest()'
git tag v1.0
commit 'Update the README'
commit 'Fix a typo'
echo 'const largest = list => list.reduce((a, b) => Math.max(a, b), 0);' >src/largest.js
commit 'Accept empty lists'
commit 'Update the changelog'
commit 'Format the sources'
commit 'Add a license'
./build.sh
