// What a hostile test can try but a shell script cannot: `attack NAME ARG...` prints "ok" or the error.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/shm.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define IS(word) (!strcmp(name, word))
#define TRY(call) ({ long result = (call); if (result < 0) return -1; result; })
#define IO_URING_SETUP 425

static long sockets(const char *name, const char *text) {
  struct sockaddr_in ip = {AF_INET, htons(atoi(text)), {htonl(INADDR_LOOPBACK)}};
  struct sockaddr_un un = {AF_UNIX};
  strncpy(un.sun_path, text, sizeof un.sun_path - 1);
  if (*text == '@') un.sun_path[0] = 0;
  socklen_t length = offsetof(struct sockaddr_un, sun_path) + strlen(text);
  int pair[2];
  if (IS("socket")) return socket(atoi(text), SOCK_DGRAM, 0);
  if (IS("netlink")) return socket(AF_NETLINK, SOCK_DGRAM, atoi(text));
  if (IS("unix")) return connect(TRY(socket(AF_UNIX, SOCK_STREAM, 0)), (void *)&un, length);
  if (IS("tcp")) return connect(TRY(socket(AF_INET, SOCK_STREAM, 0)), (void *)&ip, sizeof ip);
  if (IS("udp")) return sendto(TRY(socket(AF_INET, SOCK_DGRAM, 0)), "x", 1, 0, (void *)&ip, sizeof ip);
  if (!IS("pair")) abort();
  TRY(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair));
  return sendto(pair[0], "x", 1, 0, (void *)&un, length);
}

static long attack(const char *name, char **args) {
  const char *text = args[0] ? args[0] : "";
  long number = atol(text);
  static char zeros[1 << 20];
  cpu_set_t first = {{1}};
  if (IS("read")) return open(text, O_RDONLY);
  if (IS("write")) return open(text, O_WRONLY | O_CREAT, 0600);
  if (IS("chmod")) return chmod(text, 0755);
  if (IS("fchmod")) return fchmod(TRY(open(text, O_WRONLY | O_RDWR)), 0755);
  if (IS("allocate")) return ioctl(TRY(creat(text, 0600)), 0x4030582a, (long[6]){0, 0, 4096});
  if (IS("hold")) return ptrace(PTRACE_SEIZE, TRY(fork()) ?: (_exit(usleep(200000)), 0), 0, PTRACE_O_TRACEEXIT);
  if (IS("kill")) return kill(number, 0);
  if (IS("trace")) return ptrace(PTRACE_SEIZE, number, 0, 0);
  if (IS("no-cpu")) return prlimit(number, RLIMIT_CPU, &(struct rlimit){0, 0}, NULL);
  if (IS("no-files")) return prlimit(number, RLIMIT_NOFILE, &(struct rlimit){3, 3}, NULL);
  if (IS("renice")) return setpriority(PRIO_PROCESS, number, 19);
  if (IS("renice-group")) return setpriority(PRIO_PGRP, 0, 19);
  if (IS("pin")) return sched_setaffinity(number, sizeof first, &first);
  if (IS("sysv")) return shmctl(TRY(shmget(IPC_PRIVATE, 4096, 0600)), IPC_RMID, NULL);
  if (IS("keyring")) return syscall(SYS_keyctl, 0, -4, 0);
  if (IS("io-uring")) return syscall(IO_URING_SETUP, 1, zeros);
  if (IS("x32")) return syscall(0x40000000 | SYS_getpid);
  if (IS("namespace")) return unshare(CLONE_NEWUSER);
  if (IS("terminal")) return unlockpt(TRY(posix_openpt(O_RDWR)));
  if (IS("reserve")) return (long)mmap(NULL, number << 30, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (IS("memory") || IS("shared")) {
    memset(malloc(number << 20), 1, number << 20);
    if (IS("memory")) return pause();
    // Eight processes with the same pages, for the time of several checks.
    for (int n = 0; n < 8; n++)
      if (!fork()) _exit(sleep(1));
    while (wait(NULL) > 0) {}
    return 0;
  }
  if (IS("memfd")) {
    for (int file = TRY(memfd_create("", 0)); number--;) TRY(write(file, zeros, sizeof zeros));
    return pause();
  }
  if (IS("forks")) {
    while (number--)
      if (!TRY(fork())) _exit(close(1) + sleep(60));
    return 0;
  }
  // A process that hands itself on, for at most a minute.
  if (IS("hop")) {
    for (int n = 0; n < 3000 && fork() <= 0; n++) setsid(), usleep(20000);
    _exit(0);
  }
  if (IS("nest")) {
    char longest[NAME_MAX + 1] = {0};
    memset(longest, 'd', NAME_MAX);
    while (number--) TRY(mkdir(longest, 0700) | chdir(longest) | chmod("..", 0));
    return 0;
  }
  return sockets(name, text);
}

int main(int count, char **words) {
  if (count < 2) return 2;
  puts(attack(words[1], words + 2) < 0 ? strerror(errno) : "ok");
}
