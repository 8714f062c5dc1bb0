# A tree in ~/engine, which becomes the current directory. Its made-up engine crashes in one test and hangs in another.
# shellcheck shell=bash
mkdir -p ~/engine/{out,test/parser}
cd ~/engine || return
cat >engine.c <<'END'
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

int next_token(const char *text) { return *text; }
void skip_comment(void) { for (;;) pause(); }

int parse(const char *file) {
  if (strstr(file, "comment")) skip_comment();
  return next_token(NULL);
}

int main(int argc, char **argv) {
  /* Lets gdb attach on systems with Yama, too. */
  prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
  return parse(strrchr(argv[1], '/'));
}
END
cc -g -o out/engine engine.c
printf '%s\n' 'kind = "files"' 'files = "*.js"' 'command = "{build}/engine {file}"' >test/parser/suite.toml
touch test/parser/{empty,open-comment}.js
