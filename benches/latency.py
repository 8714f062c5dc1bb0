"""Delays the traffic to peers and workers, for --latency. Unlike netem, this needs neither root nor a kernel module."""

import shlex
import socket
import subprocess
import threading

from measuring import compile_c

# Copies stdin to stdout, delaying each chunk by argv[1] microseconds without limiting the bandwidth.
DELAY = r"""
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>
struct chunk { long due; ssize_t length; char bytes[1 << 16]; };
static int queue[2];
static long now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}
static void *receive(void *delay) {
  for (;;) {
    struct chunk *chunk = malloc(sizeof *chunk);
    ssize_t length = chunk->length = read(0, chunk->bytes, sizeof chunk->bytes);
    chunk->due = now() + atol(delay);
    if (write(queue[1], &chunk, sizeof chunk) < 0 || length <= 0) return NULL;
  }
}
int main(int argc, char **argv) {
  pthread_t thread;
  struct chunk *chunk;
  if (pipe(queue) || pthread_create(&thread, NULL, receive, argv[1])) return 1;
  while (read(queue[0], &chunk, sizeof chunk) > 0 && chunk->length > 0) {
    long wait = chunk->due - now();
    if (wait > 0) usleep(wait);
    if (write(1, chunk->bytes, chunk->length) != chunk->length) break;
    free(chunk);
  }
  shutdown(1, SHUT_WR);
  return 0;
}
"""


class Latency:
    """Adds a number of milliseconds to each round trip. With 0, it changes nothing."""

    def __init__(self, milliseconds, work):
        self.delay = None
        if milliseconds:
            self.delay = [str(compile_c(DELAY, work / "delay")), str(500 * milliseconds)]

    def launch(self, worker):
        """Returns the shell command for a worker."""
        commands = [self.delay, worker, self.delay] if self.delay else [worker]
        return " | ".join(shlex.join(map(str, command)) for command in commands)

    def address(self, peer):
        """Returns the address at which a client reaches a peer."""
        if not self.delay:
            return peer
        listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=self.relay, args=(listener, peer), daemon=True).start()
        return "{}:{}".format(*listener.getsockname())

    def relay(self, listener, peer):
        while True:
            with listener.accept()[0] as client, socket.create_connection(peer.split(":")) as server:
                for source, sink in (client, server), (server, client):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    subprocess.Popen(self.delay, stdin=source, stdout=sink)
