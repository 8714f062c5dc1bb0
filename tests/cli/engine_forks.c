// A stand-in for an engine: `engine [FLAG...] HARNESS TEST`. It obeys the words that start with `@`
// in both files. Those in the harness, and in the variable AT_START, act before it opens the test.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static pid_t started;
static int tests_seen;

static void *idle(void *unused) {
  for (;;) pause();
  return unused;
}

static const char *variable(const char *name) { return getenv(name) ? getenv(name) : "unset"; }

static void wait_for_gate(void) {
  while (access("gate", F_OK) != 0) usleep(10000);
}

static void obey(const char *text) {
  int is_fork = getpid() != started;
  pthread_t thread;
  timer_t timer;
  if (strstr(text, "@thread")) pthread_create(&thread, NULL, idle, NULL);
  if (strstr(text, "@child") && fork() == 0) _exit(0);
  if (strstr(text, "@alarm")) alarm(1000);
  if (strstr(text, "@timer")) timer_create(CLOCK_MONOTONIC, NULL, &timer);
  if (strstr(text, "@shared")) mmap(NULL, 4096, PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (strstr(text, "@descriptor")) open("engine", O_RDONLY);
  if (strstr(text, "@delegate") && fork() != 0) {
    int status;
    wait(&status);
    exit(WEXITSTATUS(status));
  }
  if (strstr(text, "@delegate")) started = getpid();
  if (strstr(text, "@greet")) dprintf(1, "early=unbuffered\n"), printf("early=buffered\n");
  if (strstr(text, "@show")) {
    printf("forked=%d\nseen=%d\nrelease=%d\n", is_fork, tests_seen, RELEASE);
    printf("marker=%s\nname=%s\n", variable("FLOTILLA_RUN"), variable("FLOTILLA_TEST"));
    printf("preload=%s\n", variable("LD_PRELOAD"));
    fflush(stdout);
  }
  if (strstr(text, "@rebuild")) rename("next", "engine");
  if (strstr(text, "@kill-server") && is_fork) kill(getppid(), SIGKILL), idle(NULL);
  if (strstr(text, "@gate")) close(creat("waiting", 0644)), wait_for_gate();
  if (strstr(text, "@crash")) raise(SIGSEGV);
  if (strstr(text, "@hang")) idle(NULL);
  if (strstr(text, "@orphan") && fork() == 0) setsid(), idle(NULL);
  if (strstr(text, "@overflow")) ((volatile char *)malloc(1))[strlen(text) > 0] = 0;
  for (int i = 0; strstr(text, "@lose") && i < 9; i++) *(volatile char *)malloc(99) = 0;
  if (strstr(text, "@grow")) memset(malloc(300 << 20), 1, 300 << 20), idle(NULL);
  if (strstr(text, "@flood"))
    for (;;) puts("more");
  if (strstr(text, "throw")) exit(1);
}

static const char *read_file(const char *path) {
  static char text[1 << 16];
  FILE *file = fopen(path, "r");
  if (!file) exit(3);
  text[fread(text, 1, sizeof text - 1, file)] = 0;
  fclose(file);
  return text;
}

int main(int count, char **words) {
  const char *at_start = variable("AT_START"), *test = words[count - 1];
  started = getpid();
  obey(at_start);
  obey(read_file(words[count - 2]));
  // The library doesn't see system calls that bypass the C library's functions.
  if (strstr(at_start, "@bypass") && syscall(SYS_faccessat, AT_FDCWD, test, F_OK)) exit(3);
  if (strstr(at_start, "@poll"))
    while (syscall(SYS_faccessat, AT_FDCWD, test, F_OK)) usleep(10000);
  if (strstr(at_start, "@resolve") && !(test = realpath(test, NULL))) exit(3);
  const char *code = read_file(test);
  if (strstr(at_start, "@unforkable") && getpid() != started) exit(4);
  obey(code);
  tests_seen++;
  puts("Test262:End");
}
