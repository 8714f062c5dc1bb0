# Runs the scripts of CI files, for the project of small-test262.sh. A stand-in for make "builds" its engine.
# shellcheck shell=bash
setup small-test262
runner init --shell build/myjs
runner --write-expectations known-failures.txt
git add .
git commit --quiet --message 'Set up Flotilla'
printf '#!/bin/sh\ncp -R ~/myjs/build .\n' >"$SCRATCH/bin/make"
chmod +x "$SCRATCH/bin/make"

# A stand-in for `cargo install` links the program under test into --root. `.ci/full ci-recipe` runs the real one.
export FLOTILLA_GIT=file://$REPOSITORY FLOTILLA_REV=pinned
cat >"$SCRATCH/bin/cargo" <<END
#!/bin/bash
[[ \$* =~ ^install\\ .*--root\\ ([^ ]+)\\ --git\\ file:.*--rev\\ pinned\\ flotilla-runner\$ ]] || exit 1
echo >>"$SCRATCH/installations"
mkdir -p "\${BASH_REMATCH[1]}/bin" && ln -s "$PROGRAMS/runner" "\${BASH_REMATCH[1]}/bin"
END
chmod +x "$SCRATCH/bin/cargo"

# Prints the lines of YAML that belong to the line $1: those after it that are indented further.
below() {
  awk -v head="$1" '
    { indent = match($0, /[^ ]/) }
    top && indent && indent <= top { exit }
    top { print }
    !top && substr($0, indent) == head { top = indent }'
}

# Runs the step named $2 of the file $1 as GitHub does. In its `env`, ${{ a.b-c }} gets the value of the variable a_b_c.
github_step() {
  local step variables script
  step=$(below "- name: $2" <"$1")
  # shellcheck disable=SC2016
  variables=$(below env: <<<"$step" | tr .- __ | sed -E 's/(\w+): \$\{\{ (\w+) \}\}/export \1=$\2/')
  script=$(below 'run: |' <<<"$step")
  GITHUB_ACTIONS=true GITHUB_WORKSPACE=$PWD bash -eo pipefail -c "$variables"$'\n'"${script:?no step $2}"
}

# Starts a job on a fresh machine: the current directory becomes ~/work, which is empty, as is the cache.
new_job() {
  export XDG_CACHE_HOME=$SCRATCH/cache
  cd ~ && rm -rf work "$XDG_CACHE_HOME" && mkdir work && cd work || return
}

# Commits a change after which the test built-ins/Map/order fails.
break_a_test() {
  echo 'throw new Error("wrong order");' >>~/myjs/third_party/test262/test/built-ins/Map/order.js
  git -C ~/myjs commit --quiet --all --message 'Break a test'
}
