#!/usr/bin/env python3
"""Compares the verdicts of test262 on node with those of npm's test262-harness.

usage: tests/conformance/test262.py CHECKOUT --harness DIR [--every N] [AREA ...]

AREA is a directory below CHECKOUT/test (default: built-ins/Array language/expressions language/module-code). --every N
takes every Nth file of them. Needs target/release/runner (--runner), node in PATH, and the harness:
`npm install test262-harness@10` somewhere, named with --harness DIR (which holds node_modules). --results FILE takes the
harness's verdicts from FILE, or writes them there. The exit code is 1 if any verdict differs.
"""

import argparse
import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

AREAS = ["built-ins/Array", "language/expressions", "language/module-code"]
JOBS = 2


def files(checkout, areas, every):
    found = []
    for area in areas:
        for where, dirs, names in os.walk(os.path.join(checkout, "test", area)):
            dirs.sort()
            for name in sorted(names):
                if name.endswith(".js") and "_FIXTURE" not in name:
                    found.append(os.path.relpath(os.path.join(where, name), checkout))
    return found[::every]


def our_results(runner, checkout, tests, *options):
    """Runs test files. Maps (name, whether it is the strict mode) to the reason for the failure, or to None for a pass."""
    with tempfile.TemporaryDirectory() as work:
        test_list = Path(work, "tests")
        test_list.write_text("\n".join(tests))
        log = Path(work, "events")
        command = [runner, "--root", checkout, "--no-config", "--no-history", "--no-network", f"-j{JOBS}", "--max-fail=0"]
        ran = subprocess.run([*command, "--test-list", test_list, "--events", log, *options], stdout=subprocess.DEVNULL)
        if ran.returncode not in (0, 1):
            sys.exit(f"runner exited with code {ran.returncode}")
        events = map(json.loads, log.read_bytes().splitlines())
    results = {}
    for event in events:
        if event["type"] == "test_finished":
            test = event["test"]
            reason = None if event["outcome"] == "pass" else event.get("reason", event["outcome"])
            results[test["name"], test.get("detail") == "strict"] = reason
    return results


def harness(args, tests):
    tool = os.path.join(args.harness, "node_modules/.bin/test262-harness")
    results = []
    begun = time.monotonic()
    for at in range(0, len(tests), 2000):
        ran = subprocess.run(
            [tool, "--host-type", "node", "--host-path", shutil.which("node"), "--test262-dir", args.checkout,
             "-t", str(JOBS), "--reporter", "json", "--reporter-keys", "file,scenario,result", *tests[at:at + 2000]],
            cwd=args.checkout, capture_output=True, text=True, errors="replace")
        try:
            results += json.loads(ran.stdout)
        except ValueError:
            sys.exit(f"the harness failed: {ran.returncode}\n{ran.stdout[-500:]}\n{ran.stderr[-2000:]}")
    return time.monotonic() - begun, results


def saved(args, tests):
    if not args.results or not os.path.exists(args.results):
        slower, results = harness(args, tests)
        if args.results:
            with open(args.results, "w") as file:
                json.dump([slower, results], file)
    else:
        with open(args.results) as file:
            slower, results = json.load(file)
    return slower, results


def compare(args, tests):
    """Prints the differences, and returns whether there are none."""
    begun = time.monotonic()
    ours = our_results(args.runner, args.checkout, tests, "--shell", shutil.which("node"))
    our_time = time.monotonic() - begun
    their_time, results = saved(args, tests)
    theirs = {}
    for result in results:
        name = re.sub(r"^.*?test/|\.js$", "", result["file"])
        theirs[name, result["scenario"].startswith("strict")] = result["result"]

    differences = collections.defaultdict(list)
    for test, reason in sorted(ours.items()):
        if test not in theirs:
            differences["not run by the harness"].append(test)
        elif theirs[test]["pass"] and reason is not None:
            differences[f"fails here: {reason}"].append(test)
        elif not theirs[test]["pass"] and reason is None:
            differences[f"fails in the harness: {theirs[test].get('message')}"].append(test)
    # These are not differences: the harness runs modules twice, and doesn't skip what the host lacks.
    only_theirs = theirs.keys() - ours.keys()
    different = sum(map(len, differences.values()))
    print(f"{len(tests)} files, {len(ours)} runs, {different} different; {len(only_theirs)} more runs in the harness")
    print(f"wall time: {our_time:.1f} s here, {their_time:.1f} s in the harness")
    for kind, group in sorted(differences.items(), key=lambda item: -len(item[1])):
        print(f"{len(group):6} {kind[:140]}")
        for name, is_strict in group[:args.show]:
            print(f"         {name}{' (strict)' if is_strict else ''}")
    return bool(ours) and not differences


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout")
    parser.add_argument("areas", nargs="*")
    parser.add_argument("--every", type=int, default=1)
    parser.add_argument("--show", type=int, default=5, help="how many tests of each kind of difference are named")
    parser.add_argument("--results", metavar="FILE")
    parser.add_argument("--harness", required=True, help="the directory with node_modules")
    parser.add_argument("--runner", default=os.path.join(os.path.dirname(__file__), "../../target/release/runner"))
    args = parser.parse_intermixed_args()
    args.checkout = os.path.realpath(args.checkout)
    args.runner = os.path.abspath(args.runner)
    if not compare(args, files(args.checkout, args.areas or AREAS, args.every)):
        sys.exit(1)


if __name__ == "__main__":
    main()
