// Preloaded by lost_writes.rs. Fails the Nth write or close of a file below FAULT_DIR, where N is FAULT_AT. All
// processes count together, by appending to the file FAULT_COUNTER.
//
// As on NFS at a full quota, a failed close loses what was written since the file was last closed.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

// A file with unflushed writes, and its earlier content.
struct dirty {
  ino_t inode;
  char *content;
  ssize_t size;
};

static struct dirty files[256];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

// Whether the descriptor is for writing to a regular file below FAULT_DIR.
static int is_watched(int fd, struct stat *file, char *path) {
  const char *dir = getenv("FAULT_DIR");
  if (!dir || fstat(fd, file) || !S_ISREG(file->st_mode) || (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY) return 0;
  char link[32];
  sprintf(link, "/proc/self/fd/%d", fd);
  return realpath(link, path) && !strncmp(path, dir, strlen(dir));
}

// Counts a call, and returns whether it is the one that fails.
static int fails(void) {
  int counter = open(getenv("FAULT_COUNTER"), O_WRONLY | O_APPEND | O_CLOEXEC);
  syscall(SYS_write, counter, ".", 1);
  off_t count = lseek(counter, 0, SEEK_CUR);
  syscall(SYS_close, counter);
  return count == atol(getenv("FAULT_AT"));
}

static struct dirty *find(ino_t inode) {
  for (size_t at = 0; at < sizeof files / sizeof *files; at++) {
    if (files[at].inode == inode) return &files[at];
  }
  return NULL;
}

ssize_t write(int fd, const void *bytes, size_t count) {
  struct stat file;
  char path[PATH_MAX];
  if (is_watched(fd, &file, path)) {
    if (fails()) {
      errno = EDQUOT;
      return -1;
    }
    pthread_mutex_lock(&lock);
    if (!find(file.st_ino)) {
      char *content = malloc(file.st_size);
      int reader = open(path, O_RDONLY | O_CLOEXEC);
      *find(0) = (struct dirty){file.st_ino, content, read(reader, content, file.st_size)};
      syscall(SYS_close, reader);
    }
    pthread_mutex_unlock(&lock);
  }
  return syscall(SYS_write, fd, bytes, count);
}

int close(int fd) {
  struct stat file;
  char path[PATH_MAX];
  int is_lost = 0;
  if (is_watched(fd, &file, path)) {
    pthread_mutex_lock(&lock);
    struct dirty *dirty = find(file.st_ino);
    if (dirty) {
      is_lost = fails();
      if (is_lost && (ftruncate(fd, 0) || pwrite(fd, dirty->content, dirty->size, 0) < 0)) abort();
      free(dirty->content);
      dirty->inode = 0;
    }
    pthread_mutex_unlock(&lock);
  }
  int result = syscall(SYS_close, fd);
  if (!is_lost) return result;
  errno = EDQUOT;
  return -1;
}
