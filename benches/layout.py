#!/usr/bin/env python3
"""Writes bin/hot-functions.txt: the functions that a usual run calls. build.rs has the linker put them next to each other.

benches/layout.py V8_TREE TEST262 [--bin DIR]

A run calls a tenth of the runner's code, but the kernel maps code in pieces of 64 kB, so that half of it was resident. This
script finds those functions with a breakpoint on each, in the release binary. Build again afterwards. Run it when
`benches/speed.py start` has become worse: the list ages with the code, which costs memory and start-up time.

Needs x86-64, nm and a C compiler; V8_TREE is one of V8 13.8.
"""

import argparse
import bisect
import itertools
import os
import re
import struct
import subprocess
import tempfile
from pathlib import Path

import builds

ROOT = Path(__file__).resolve().parent.parent
# A pattern may also match this many bytes of code that did not run, which makes the list shorter and lets it age better.
SLACK = 96

TRACER = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>
/* The file that TRACED names: sorted by offset. */
static struct function { unsigned offset; unsigned char first, called; } *functions;
static size_t count;
static unsigned char *base;
static int compare(const void *offset, const void *function) {
  return (int)(*(unsigned *)offset - ((struct function *)function)->offset);
}
static void trap(int signal, siginfo_t *info, void *context) {
  (void)signal, (void)info;
  unsigned offset = (unsigned char *)--((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP] - base;
  struct function *function = bsearch(&offset, functions, count, sizeof *functions, compare);
  function->called = 1;
  base[offset] = function->first;
}
static int program(struct dl_phdr_info *info, size_t size, void *data) {
  (void)size, (void)data;
  base = (unsigned char *)info->dlpi_addr;
  return 1;
}
__attribute__((constructor)) static void begin(void) {
  if (strcmp(program_invocation_short_name, "runner") || !getenv("TRACED")) return;
  int file = open(getenv("TRACED"), O_RDWR | O_CLOEXEC);
  count = lseek(file, 0, SEEK_END) / sizeof *functions;
  functions = mmap(0, count * sizeof *functions, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  dl_iterate_phdr(program, 0);
  unsigned start = functions[0].offset & ~4095;
  if (mprotect(base + start, functions[count - 1].offset + 1 - start, PROT_READ | PROT_WRITE | PROT_EXEC)) abort();
  sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = trap, .sa_flags = SA_SIGINFO | SA_NODEFER}, 0);
  for (size_t at = 0; at < count; at++) {
    functions[at].first = base[functions[at].offset];
    base[functions[at].offset] = 0xcc;
  }
}
"""
RECORD = struct.Struct("IBBxx")


def functions(runner):
    """The name and the size of each function, by its offset. Rust's names have * for what differs from build to build."""
    found = {}
    for line in subprocess.check_output(["nm", "--print-size", runner], text=True).splitlines():
        if match := re.fullmatch(r"(\w+) (\w+) [tT] ([^.]+).*", line):
            # The hashes of crates, and references back into the name, which move with the lengths of the hashes.
            name = re.sub(r"Cs\w{8,11}?_(?=\d)", "Cs*_", match[3])
            name = re.sub(r"B[0-9a-zA-Z]{1,2}_", "B*_", name) if name.startswith("_R") else name
            found.setdefault(int(match[1], 16), ([], int(match[2], 16)))[0].append(name)
    return found


def called(offsets, work, commands):
    """The offsets of the functions that these commands call."""
    (work / "traced").write_bytes(b"".join(RECORD.pack(offset, 0, 0) for offset in offsets))
    environment = {**os.environ, "LD_PRELOAD": str(work / "tracer.so"), "TRACED": str(work / "traced"), "XDG_CACHE_HOME": str(work)}
    for command in commands:
        done = subprocess.run(command, env=environment, stdout=subprocess.DEVNULL)
        assert done.returncode in (0, 1, 2), (command, done.returncode)
    return {offset for offset, _, was_called in RECORD.iter_unpack((work / "traced").read_bytes()) if was_called}


def prefixes(found, hot):
    """The shortest beginnings of names that match all of `hot`, and little else."""
    wanted = {name for offset in hot for name in found[offset][0]}
    cold = sorted((name, size) for names, size in found.values() for name in names if name not in wanted)
    sums = [0, *itertools.accumulate(size for _, size in cold)]

    def is_narrow(prefix):
        return sums[bisect.bisect(cold, (prefix + "~",))] - sums[bisect.bisect(cold, (prefix,))] <= SLACK

    for name in wanted:
        # Only between the words of a name, so that people can read the list.
        ends = (match.start() for match in re.finditer(r"(?<=[a-z_]{3})[0-9A-Z]", name) if name.startswith("_R"))
        yield next((name[:end] + "*" for end in ends if is_narrow(name[:end])), name + "*" if name.startswith("_R") else name)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tree", type=Path)
    parser.add_argument("test262", type=Path)
    parser.add_argument("--bin", type=Path, default=ROOT / "target/release")
    args = parser.parse_args()
    runner = [args.bin.resolve() / "runner", "--exit-after-n-failures=0", "-j2"]
    found = functions(runner[0])
    with tempfile.TemporaryDirectory() as work:
        work = Path(work)
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-xc", "-", "-o", work / "tracer.so"], input=TRACER, text=True, check=True)
        builds.write(args.tree.resolve(), work / "out", "release")
        v8 = [*runner, "--root", args.tree, "--outdir", work / "out"]
        # Later runs have a history, and after 20 of them old records are removed. Groups are laid out in this order.
        groups = {
            "Every run": [[*v8, "--slow-tests=run", "intl"]] * 22,
            "Tests of V8": [[*v8, "mjsunit"], [*v8, "--no-record", "mjsunit"]] * 2,
            "test262, and the demo": [[*runner, "--root", args.test262, "built-ins/Array/from"], [*runner, "--root", ROOT / "tests/demo"]] * 2,
        }
        lines, hot, written = [], set(), set()
        for title, commands in groups.items():
            hot |= called(sorted(found), work, commands)
            new = sorted(set(prefixes(found, hot)) - written)
            written.update(new)
            print(f"{title}: {len(hot)} functions, {sum(found[offset][1] for offset in hot) >> 10} kB, {len(written)} patterns")
            lines += ["", f"# {title}.", *new]
    header = "# Patterns for the functions of `runner` that usual runs call; see build.rs. Written by benches/layout.py."
    (ROOT / "bin/hot-functions.txt").write_text("\n".join([header, *lines, ""]))


if __name__ == "__main__":
    main()
