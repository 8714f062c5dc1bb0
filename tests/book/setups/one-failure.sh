# A tree in ~/greetings, which becomes the current directory. Of its three tests, greet/world prints the wrong word.
# shellcheck shell=bash
mkdir -p ~/greetings/test/greet
cd ~/greetings || return
cat >test/greet/suite.toml <<'END'
kind = "files"
files = "*.sh"
command = "/bin/sh {file}"

[judge]
expected = "{dir}/{name}.out"
END
for word in goodbye hello world; do
  echo "echo $word" >"test/greet/$word.sh"
  echo "$word" >"test/greet/$word.out"
done
echo 'echo wrld' >test/greet/world.sh
