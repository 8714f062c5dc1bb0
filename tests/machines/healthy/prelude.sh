# The functions with which the healthy projects are written. $FIXTURE has the compiled programs.
# shellcheck shell=sh

# text FILE LINE...
text() {
  mkdir -p "$(dirname "$1")"
  (shift && printf '%s\n' "$@") >>"$1"
}

# private FILE...: files that must not leave this machine.
private() { for file; do text "$file" "$PRIVATE"; done; }

ignore() { text .gitignore "$@"; }

engine() { install -D "$FIXTURE/engine" "$1"; }

google_test() { install -D "$FIXTURE/google-test" "$1"; }

# tests DIR CODE
tests() { for name in a b c d; do text "$1/$name.js" "$2"; done; }

commit() { git add --all && git commit --quiet --message work; }

# test262 DIR: a repository, with a test that the engine fails and one that it can't run.
test262() {
  git init --quiet "$1"
  text "$1/features.txt" class
  text "$1/harness/sta.js" 'function Test262Error(message) { this.message = message; }' \
    'Test262Error.prototype.toString = function () { return "Test262Error: " + this.message; };'
  text "$1/harness/assert.js" 'function assert(value) { if (!value) throw new Test262Error("false"); }'
  tests "$1/test/built-ins/Math" '/*---
description: abs
---*/
assert(Math.abs(-1) === 1);'
  text "$1/test/built-ins/Math/newer.js" '/*---' 'description: newer' '---*/' 'assert(Math.newer);'
  text "$1/test/intl402/collator.js" '/*---' 'description: Intl' '---*/' 'assert(Intl.Collator);'
  (cd "$1" && ignore '*.token' && commit)
}

# A checkout of V8 with a build, and one of gclient's dependencies.
v8() {
  text include/v8-version.h '#define V8_MAJOR_VERSION 9' '#define V8_MINOR_VERSION 2'
  engine out/x64.release/d8
  text out/x64.release/v8_build_config.json "$BUILD_CONFIG"
  text out/x64.release/snapshot_blob.bin
  private out/x64.release/obj/api.o src/api.cc
  ignore /out /tools/clang
  text tools/clang/update.py
  text tools/testrunner/README
  text tools/splay.js 'var splay;'
  text test/mjsunit/mjsunit.status '[]'
  text test/mjsunit/mjsunit.js
  tests test/mjsunit 'load("tools/splay.js"); splay;'
}

# What a working day leaves in any checkout, under each kind of ignore rule.
droppings() {
  ignore '*.pem' '*.log' .env compile_commands.json
  commit
  text "$(git rev-parse --git-path info/exclude)" notes
  text "$XDG_CONFIG_HOME/git/ignore" .DS_Store '*.swp'
  private .env keys/deploy.pem src/deploy.pem debug.log notes/todo.txt src/.DS_Store src/.main.c.swp
  ln -s build/compile_commands.json .
}
