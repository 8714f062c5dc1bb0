# A copy of mjsunit and the tools of the real V8 13.8 in ~/v8, which becomes the current directory. Its d8 is a stand-in.
# shellcheck shell=bash
# The last of the trees is the newest.
tree=${FLOTILLA_V8_TREES:-}
tree=${tree##* }
grep -qs 'V8_MAJOR_VERSION 13' "$tree/include/v8-version.h" || lacks "V8 13.8 as the last of FLOTILLA_V8_TREES"
mkdir -p ~/v8/test
cd ~/v8 || return
cp -R "$tree"/{BUILD.gn,gni,include,tools} .
cp -R "$tree/test/mjsunit" test
python3 -B "$REPOSITORY/tests/conformance/builds.py" . out/x64.release release

cat >out/x64.release/d8 <<'END'
#!/usr/bin/env node
// Runs the files of a command in one global scope. As in d8, an uncaught exception is reported after its file and line.
const { readFileSync } = require('fs');
const { runInThisContext } = require('vm');
require('v8').setFlagsFromString('--allow-natives-syntax');
globalThis.print = console.log;
globalThis.load = (file) => runInThisContext(readFileSync(file, 'utf8'), file);
try {
  process.argv.slice(2).filter((word) => !word.startsWith('--')).forEach(load);
} catch (error) {
  // node puts the place and its source before the stack.
  const [place, stack] = error.stack.split('\n\n');
  error.stack = stack.replace(/\n.*(node:|\/d8\b|forEach).*/g, '');
  print(place.replace('\n', () => `: ${error}\n`));
  process.exitCode = 1;
}
END
