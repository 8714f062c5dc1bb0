#!/usr/bin/env python3
"""Runs a sample of test262 on an engine and groups the failures by reason, to find those that its host file causes.

    tests/conformance/test262_hosts.py CHECKOUT SHELL [--seed N] [--names K] [--runner PATH]

The sample has 400 files, and is weighted towards what a host must provide: see STRATA. It depends only on the checkout and
the seed. Whether a reason is the engine's or the host's is for the reader to judge: --names K shows K tests of each.
"""

import argparse
import collections
import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile

from test262 import files

# How many files are drawn, and a pattern for their path or source. A stratum with too few files leaves its rest to the last.
STRATA = [
    (25, r"phase: parse"),
    (15, r"(?s)phase: parse.*flags: \[.*module|flags: \[[^]]*module.*phase: parse"),
    (25, r"phase: resolution"),
    (25, r"phase: runtime"),
    (30, r"flags: \[[^]]*module"),
    (20, r"flags: \[[^]]*async"),
    (10, r"flags: \[[^]]*raw"),
    (15, r"features: \[[^]]*dynamic-import"),
    (20, r"\$262\.agent"),
    (6, r"CanBlockIs"),
    (20, r"\$262\.createRealm"),
    (15, r"\$262\.evalScript"),
    (25, r"detachArrayBuffer"),
    (8, r"\$262\.IsHTMLDDA"),
    (6, r"\$262\.gc|host-gc-required"),
    (4, r"\$262\.AbstractModuleSource"),
    (25, r"\Atest/intl402/"),
    (15, r"\Atest/annexB/"),
    (15, r"\Atest/harness/"),
    (20, r"\Atest/staging/"),
    (28, r"\Atest/language/"),
    (28, r"\Atest/built-ins/"),
]
SIZE = sum(count for count, _ in STRATA)


def sample(checkout, seed):
    texts = {}
    for path in sorted(files(checkout, [""], 1), key=lambda path: hashlib.sha256(f"{seed}{path}".encode()).digest()):
        with open(os.path.join(checkout, path), errors="replace") as file:
            texts[path] = f"{path}\n{file.read()}"
    drawn = []
    for count, pattern in STRATA + [(SIZE, "")]:
        fitting = (path for path, text in texts.items() if path not in drawn and re.search(pattern, text))
        drawn += [path for _, path in zip(range(min(count, SIZE - len(drawn))), fitting)]
    return sorted(drawn)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout")
    parser.add_argument("shell")
    parser.add_argument("--seed", default="1")
    parser.add_argument("--names", type=int, default=2)
    parser.add_argument("--runner", default="target/release/runner")
    args = parser.parse_args()
    with tempfile.NamedTemporaryFile("r", suffix=".json") as results:
        ran = subprocess.run(
            [args.runner, "--root", args.checkout, "--shell", args.shell, "--no-config", "--no-history", "--no-network",
             "-p", "dots", "--json-test-results", results.name, *sample(args.checkout, args.seed)],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        if ran.returncode not in (0, 1):
            sys.exit(f"runner failed: {ran.returncode}\n{ran.stdout}")
        with open(results.name) as file:
            failures = json.load(file)["results"]
    groups = collections.defaultdict(set)
    for failure in failures:
        reason = re.sub(r" \(exited with code \d+\)", "", failure.get("why") or failure["result"])
        groups[reason[:160]].add(failure["name"].removeprefix("test262/"))
    for reason, names in sorted(groups.items(), key=lambda group: (-len(group[1]), group[0])):
        print(f"{len(names):4} {reason}")
        for name in sorted(names)[:args.names]:
            print(f"       {name}")
    print(*re.findall(r"(?m)^.*(?:skipped: \d+ test|\d+ tests: ).*", ran.stdout), sep="\n")


if __name__ == "__main__":
    main()
