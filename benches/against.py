#!/usr/bin/env python3
"""Times one build against another: did a change cost anything?

usage: benches/against.py OLD NEW TREE... [--peer] [--runs N]

OLD and NEW are directories with runner and peerd of two builds. TREE is a V8 tree of 9.2 or later with out/build, or a
classic one with out/x64.release; its d8 should exit at once, so that only the runner is timed. --peer adds 20,000 tests
that all run on one peer of the same build. Runs both builds in turn (A B, B A, ...) and shows the medians, and the median,
least and greatest of the ratios NEW/OLD pair by pair. The machine should be idle.
"""

import argparse
import os
import pathlib
import statistics
import tempfile

import measuring
import network
import trees

CLASSIC = ["mjsunit", "message", "preparser", "webkit"]
HEADING = "| what | old | new | new/old wall (least to greatest) | new/old cpu |\n|---|---|---|---|---|"


def commands(tree):
    """What is measured in a tree: names, words, and how many runs count as one."""
    common = ["--root", tree, "--no-config", "--random-seed=7"]
    run = [*common, "-j2", "--no-history", "--no-network", "--exit-after-n-failures=0"]
    major, minor = trees.version(tree)
    name = f"V8 {major}.{minor}"
    if (pathlib.Path(tree) / "out" / "x64.release").is_dir():
        return [(f"{name}: {', '.join(CLASSIC)}, two jobs", [*run, "--arch=x64", "--mode=release", *CLASSIC], 1)]
    return [
        (f"{name}: mjsunit, two jobs", [*run, "mjsunit"], 1),
        (f"{name}: listing mjsunit, exhaustive", [*common, "--list", "--variants=exhaustive", "mjsunit"], 4),
        (f"{name}: the same as JSON", [*common, "--list-format=json", "--variants=exhaustive", "mjsunit"], 2),
        (f"{name}: empty run", [*run, "--slow-tests=run", "intl"], 4),
    ]


def row(name, old, new, runs):
    """Prints a row; `old` and `new` measure one run and return its wall and CPU seconds."""
    results = ([], [])
    old(), new()
    for run in range(runs):
        for which in (0, 1) if run % 2 == 0 else (1, 0):
            results[which].append((old, new)[which]())
    wall, cpu = ([b[i] / a[i] for a, b in zip(*results)] for i in (0, 1))
    medians = [statistics.median(seconds for seconds, _ in measured) for measured in results]
    print(
        f"| {name} | {medians[0]:.3f} s | {medians[1]:.3f} s | {statistics.median(wall):.3f} "
        f"({min(wall):.2f} to {max(wall):.2f}) | {statistics.median(cpu):.3f} |",
        flush=True,
    )


def on_a_peer(builds, runs, tests=20_000):
    """The row for tests that all run on a peer; the CPU time is the runner's alone."""
    with tempfile.TemporaryDirectory() as dir:
        benches = []
        try:
            for name, build in zip(("old", "new"), builds):
                os.mkdir(os.path.join(dir, name))
                benches.append(network.Bench(os.path.abspath(build), os.path.join(dir, name)))
            measured = []
            for bench in benches:
                root = bench.tree("stubs", [f"d{number // 1000}/t{number:05}" for number in range(tests)])
                bench.start_peers(1, 2)
                bench.warm(root, "mjsunit/d0/t00000")
                command = bench.over_peers(root, "--variants=default", "--no-history")
                measured.append(lambda bench=bench, command=command: bench.run(command)[:2])
            row(f"{tests} tests on a peer, two jobs", *measured, runs)
        finally:
            for bench in benches:
                bench.stop_peers()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("trees", nargs="+", metavar="TREE")
    parser.add_argument("--peer", action="store_true")
    parser.add_argument("--runs", type=int, default=9)
    options = parser.parse_args()
    builds = [options.old, options.new]
    print(HEADING)
    for tree in options.trees:
        for name, words, times in commands(tree):
            measured = [lambda build=build: measuring.run([os.path.join(build, "runner"), *words]) for build in builds]
            row(name, *measured, options.runs * times)
    if options.peer:
        on_a_peer(builds, options.runs)


if __name__ == "__main__":
    main()
