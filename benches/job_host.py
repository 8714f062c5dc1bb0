#!/usr/bin/env python3
"""What a job costs on a peer, in one build against another: 5000 tests, a single test, and the CPU of 20,000.

usage: benches/job_host.py OLD NEW [--runs N]

OLD and NEW are directories with runner and peerd. Each build has one peer with two job slots on loopback, which has the
inputs already; the engine exits at once. CPU is that of the runner, the daemon and all their descendants. The machine
should be idle.
"""

import argparse
import contextlib
import os
import pathlib
import tempfile
import time

import against
import network

ROWS = [("5000 tests on a peer", 5000, 2), ("one test on a peer", 1, 8), ("20,000 tests on a peer", 20_000, 1)]


def daemon_cpu(pid):
    """The CPU seconds of a daemon and of its past jobs. Waits until it has cleaned up after the last one."""
    process = pathlib.Path(f"/proc/{pid}")
    before = None
    while True:
        ticks = sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[11:15]))
        if ticks == before and not (process / "task" / str(pid) / "children").read_text():
            return ticks / os.sysconf("SC_CLK_TCK")
        before = ticks
        time.sleep(0.05)


def measurement(bench, tests):
    """Returns a function that runs this many tests on the peer, and returns wall and CPU seconds."""
    root = bench.tree(f"stubs{tests}", [f"d{number // 1000}/t{number:05}" for number in range(tests)])
    command = bench.over_peers(root, "--variants=default", "--no-history")
    pid = bench.peers[0][2]

    def measure():
        before = daemon_cpu(pid)
        wall, cpu, _ = bench.run(command)
        return wall, cpu + daemon_cpu(pid) - before

    return measure


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        benches = []
        for build in (options.old, options.new):
            bench = network.Bench(os.path.abspath(build), stack.enter_context(tempfile.TemporaryDirectory()))
            stack.callback(bench.stop_peers)
            bench.start_peers(1, 2)
            benches.append(bench)
        print(against.HEADING)
        for name, tests, times in ROWS:
            against.row(name, *(measurement(bench, tests) for bench in benches), options.runs * times)


if __name__ == "__main__":
    main()
