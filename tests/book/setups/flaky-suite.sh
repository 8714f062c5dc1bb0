# A tree in ~/project, which becomes the current directory. Its tests are flaky in a way that is the same each time:
# net/connect fails in its first run and then in every fourth, and files/read fails if files/write has run before it.
# shellcheck shell=bash
mkdir -p ~/project/test/{net,files}
cd ~/project || return
printf '%s\n' 'kind = "files"' 'files = "*.sh"' 'command = "sh {file}"' | tee test/{net,files}/suite.toml >/dev/null
cat >test/net/connect.sh <<'END'
echo >>"$SCRATCH/runs"
[ $(($(wc -l <"$SCRATCH/runs") % 4)) != 1 ] || { echo 'connection refused'; exit 1; }
END
echo 'touch lock' >test/files/write.sh
echo 'if rm lock 2>/dev/null; then echo "the file is locked"; exit 1; fi' >test/files/read.sh
touch test/net/listen.sh test/files/{copy,list}.sh
