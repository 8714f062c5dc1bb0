#!/usr/bin/env python3
"""What the event log costs.

usage: benches/recording.py BUILD TREE [--runs N] [--events N]

BUILD is a directory with a release build of runner. TREE is a V8 tree of 9.2 or later with out/build; its d8 should exit at
once. Times mjsunit and an empty run with a record and --events against neither, in turn, all with the history. Then repeats
mjsunit in one run until it has --events events, which takes minutes. The records push the tree's own out. The machine should be idle.
"""

import argparse
import math
import os
import pathlib
import subprocess
import sys
import tempfile

import against
import measuring


def lines(path):
    with open(path, "rb") as file:
        return sum(1 for _ in file)


def peak_memory(command):
    """Runs a command, and returns the peak resident memory of its largest process, in bytes."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode not in (0, 1):
        sys.exit(f"exit {process.returncode}: {' '.join(command)}")
    return usage.ru_maxrss * 1024


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("tree")
    parser.add_argument("--runs", type=int, default=15)
    parser.add_argument("--events", type=int, default=1_000_000)
    options = parser.parse_args()
    run = [os.path.join(options.build, "runner"), "--root", options.tree, "--no-config", "--random-seed=7", "-j2",
           "--no-network", "--exit-after-n-failures=0"]
    with tempfile.TemporaryDirectory() as dir:
        log = pathlib.Path(dir, "events.ndjson")

        def logged(words, good):
            # To empty the file of the run before is no cost of this one.
            log.unlink(missing_ok=True)
            return measuring.run([*run, *words, f"--events={log}"], good=good)

        print(against.HEADING.replace("old", "without").replace("new", "with"))
        for name, words, good in [("empty run", ["--slow-tests=run", "intl"], [2]), ("mjsunit, two jobs", ["mjsunit"], [0, 1])]:
            against.row(name, lambda: measuring.run([*run, *words, "--no-record"], good=good),
                        lambda: logged(words, good), options.runs)

        # Each test is placed, started and finished.
        rounds = math.ceil(options.events / (3 * log.read_bytes().count(b'"type":"test_finished"')))
        memory = peak_memory([*run, "mjsunit", f"--stress={rounds}", f"--events={log}"])
        record = max(pathlib.Path(options.tree, "out/build/.flotilla/history.runs").iterdir(), key=os.path.getmtime)
        print("\n| events | peak memory of the runner | record | file of --events |\n|---|---|---|---|")
        sizes = " | ".join(f"{size / 1e6:.1f} MB" for size in (memory, record.stat().st_size, log.stat().st_size))
        print(f"| {lines(log):,} | {sizes} |")


if __name__ == "__main__":
    main()
