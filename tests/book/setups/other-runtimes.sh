# The made-up checkout of Node.js without its build, and stand-ins for bun, deno and myjs that fail one of its tests.
# shellcheck shell=bash
setup small-node
rm -r out
echo '// Flags: --expose-gc' >test/parallel/test-fs-read.js
echo '// Flags: --expose-internals' >test/parallel/test-fs-stat.js
mkdir ~/bin
cat >~/bin/bun <<'END'
#!/bin/sh
case $* in
  '-e '* | 'eval '*) exec node -e "$2" ;;
  *test-net-connect*) echo 'Error: not implemented' >&2; exit 1 ;;
esac
END
chmod +x ~/bin/bun
cp ~/bin/bun ~/bin/deno
cp ~/bin/bun ~/bin/myjs
PATH=~/bin:$PATH
