# A project whose engine is a tiny C program, built four ways. It overflows its heap on a long word.
mkdir -p myjs/test/lang myjs/build/{release,debug,asan,arm64}
cd myjs
cat >lexer.c <<'END'
#include <stdio.h>
#include <stdlib.h>

char *read_name(FILE *file) {
  char *name = malloc(8);
  for (int i = 0, c; (c = getc(file)) != EOF; i++) name[i] = c;
  return name;
}

int main(int argc, char **argv) {
  FILE *file = fopen(argv[argc - 1], "r");
  if (file) free(read_name(file));
  return 0;
}
END
cc lexer.c -o build/release/myjs
cc -g lexer.c -o build/debug/myjs
cc -g -fsanitize=address,undefined lexer.c -o build/asan/myjs
aarch64-linux-gnu-gcc lexer.c -o build/arm64/myjs
printf 'kind = "files"\nfiles = "*.js"\n' >test/lang/suite.toml
echo short >test/lang/short-name.js
echo longname >test/lang/long-name.js
