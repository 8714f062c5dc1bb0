#!/usr/bin/env python3
"""Several clients on the same peers: a short run beside a long one, eight runs at once, and restarts that drain.

usage: benches/fairness.py [pair] [crowd] [restart] [--runs N] [--bin DIR]

pair     30 tests of 0.1 s, and of 0.2 s, begin 2 s after 300 tests of 0.2 s, on one peer of 2 jobs.
crowd    8 runs of 30 tests of 0.2 s begin at once on 3 peers of 2 jobs.
restart  12 tests of 8 s on 4 peers of 1 job, which are all restarted after 4 s and after 12 s.

The peers are on loopback and have the inputs already. All runs have the same key. Times are those of whole commands.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import network


def sleepers(bench, tests, millis):
    """Returns the command that runs such tests on all peers."""
    names = [f"sleep-{millis}-{number:03}" for number in range(tests)]
    root = bench.tree(f"{tests}x{millis}", ["warm", *names])
    bench.warm(root, "mjsunit/warm")
    return bench.over_peers(root, "--variants=default", "--no-history", "mjsunit/sleep-*")


def pair(bench, pool, runs):
    bench.start_peers(1, 2)
    long = sleepers(bench, 300, 200)
    long_alone = bench.run(long)[0]
    for millis in (100, 200):
        short = sleepers(bench, 30, millis)
        rounds = []
        for _ in range(runs):
            alone = bench.run(short)[0]
            other = pool.submit(bench.run, long)
            time.sleep(2)
            rounds.append((alone, bench.run(short)[0], other.result()[0]))
        alone, shared, other = map(statistics.median, zip(*rounds))
        bench.row(f"30 tests of {millis} ms beside the long run; alone {alone:.2f} s", shared, 3, " s", shared / alone)
        bench.row(f"the long run; alone {long_alone:.1f} s", other, 1.15, " s", other / long_alone)


def first_result(command):
    """Runs a command to its end, and returns the seconds until its first result."""
    began = time.monotonic()
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
        times = [time.monotonic() - began for line in process.stdout if line.startswith("PASS: ")]
    if process.returncode or not times:
        sys.exit(f"{' '.join(command)} ended with {process.returncode} after {len(times)} results")
    return times[0]


def crowd(bench, pool, runs):
    bench.start_peers(3, 2)
    command = sleepers(bench, 30, 200)
    command[command.index("dots")] = "stream"
    worst = max(max(pool.map(first_result, [command] * 8)) for _ in range(runs))
    bench.row(f"8 clients on 3 peers: the longest wait for a first result in {runs} rounds", worst, 2, " s")


def restart(bench, pool, runs):
    def again(peer):
        home, address, _ = peer
        settings = [f"work.address={address}", "status.address=127.0.0.1:0", "discovery.enabled=false", "work.jobs=1"]
        said = bench.peerd(home, "restart", "--allow-root", *(f"--set={setting}" for setting in settings))
        return home, address, int(said.rpartition("(pid ")[2].partition(")")[0])

    def twice(_):
        for _ in range(2):
            time.sleep(4)
            bench.peers = list(pool.map(again, bench.peers))

    bench.start_peers(4, 1)
    command = sleepers(bench, 12, 8000)
    calm = bench.run(command)[0]
    wall = statistics.median(bench.run(command, twice)[0] for _ in range(runs))
    bench.row(f"12 tests of 8 s, all 4 peers restarted twice; without that {calm:.1f} s", wall, 1.3, " s", wall / calm)


def main():
    sections = {"pair": pair, "crowd": crowd, "restart": restart}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="*")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--bin", default=os.path.join(network.HERE, "..", "target", "release"))
    args = parser.parse_args()
    if not set(args.what) <= set(sections):
        parser.error(f"choose from {', '.join(sections)}")
    print("| what | seen (ratio) | target | |\n|---|---|---|---|")
    for name in args.what or sections:
        with tempfile.TemporaryDirectory() as dir, ThreadPoolExecutor(8) as pool:
            bench = network.Bench(os.path.abspath(args.bin), dir)
            try:
                sections[name](bench, pool, args.runs)
            finally:
                bench.stop_peers()


if __name__ == "__main__":
    main()
