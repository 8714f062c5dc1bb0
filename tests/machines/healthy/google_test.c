// A stand-in for a GoogleTest binary, whose tests read the project's data.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int main(int count, char **argv) {
  const char *name = NULL;
  for (char **word = argv + 1; *word; word++) {
    if (!strcmp(*word, "--gtest_list_tests")) return puts("Data.\n  A\n  B\n  C\n  D") < 0;
    if (!strncmp(*word, "--gtest_filter=", 15)) name = *word + 15;
  }
  if (getenv("BEFORE_LOCAL_TEST") && system(getenv("BEFORE_LOCAL_TEST"))) return 1;
  if (!name || access("testdata/input.txt", R_OK)) return 1;
  if (!strcmp(name, "Data.A") && !system("grep -q throw testdata/input.txt")) return 1;
  printf("[ RUN      ] %s\n[       OK ] %s (0 ms)\n", name, name);
  return 0;
}
