#!/usr/bin/env python3
"""Times the start of the first test in V8 trees, in alternating runs and without a cache.

usage: benches/first_test.py TREE... [--runs N]

In trees after V8 13.8, that time includes the run of python3 that evaluates the tables. The engine is a program that only
notes the time. Needs cc and target/release/runner (or RUNNER).
"""

import argparse
import pathlib
import statistics
import tempfile

import builds
import trees
import v8


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("trees", nargs="+", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--runs", type=int, default=15)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="flotilla-first-") as work:
        works = [pathlib.Path(work) / str(number) for number, _ in enumerate(options.trees)]
        commands = []
        for tree, own in zip(options.trees, works):
            builds.write(tree, own / "out", "release")
            build = v8.marking_build(own / "out", own)
            commands.append([trees.runner(), "--root", tree, "--no-config", "--no-history", "--outdir", build, "-j2"])
        runs = [[v8.until_first_test(*pair) for pair in zip(commands, works)] for _ in range(options.runs)]
    print("| tree | median | worst |\n|---|---|---|")
    for tree, times in zip(options.trees, zip(*runs)):
        print(f"| {tree.name} | {statistics.median(times):.0f} ms | {max(times):.0f} ms |")


if __name__ == "__main__":
    main()
