// The native engine of the healthy projects: the built-in shell, at the path RUNNER.

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int main(int count, char **argv) {
  if (getenv("FLOTILLA_TEST") && getenv("BEFORE_LOCAL_TEST") && system(getenv("BEFORE_LOCAL_TEST"))) return 1;

  char **words = calloc(count + 2, sizeof *words);
  words[0] = RUNNER;
  words[1] = "shell";
  memcpy(words + 2, argv + 1, (count - 1) * sizeof *words);
  return execv(RUNNER, words);
}
