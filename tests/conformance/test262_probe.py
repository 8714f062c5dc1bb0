#!/usr/bin/env python3
"""Compares the verdicts of test262 on a probed shell with those under a hand-written host.

    tests/conformance/test262_probe.py CHECKOUT [duk] [mujs] [rhino] [--runner PATH]

The tests are the 400 files of test262_hosts.py. A test that the probed host skips, with its reason, is no difference.
"""

import argparse
import collections
import json
import os
import shutil
import subprocess
import sys
import tempfile

from test262_hosts import sample

SCRIPT = '[script]\nargs = ["%{compiled}"]\nfile = "%{strict}%{prelude}%{harness}%{test}"\n'
PRELUDE = 'var $262 = { gc: typeof gc === "function" ? gc : undefined };'
# How each shell reports an uncaught error, read off its output.
ERRORS = {
    "duk": r"(?m)^(?P<type>\w*Error)\b",
    "mujs": r"(?m)^(?P<type>\w*Error)\b",
    "rhino": r"uncaught JavaScript (?:runtime exception|throw): (?P<type>\w+)|(?P<SyntaxError>Compilation produced \d+ syntax errors)",
}


def verdicts(args, tests, work, *options):
    """Whether each half that ran has passed, and the reasons of skipped files."""
    command = [args.runner, "--root", args.checkout, "--no-config", "--no-history", "--no-network", *options, *tests]
    path = os.path.join(work, "events.ndjson")
    ran = subprocess.run([*command, "--timeout=60", "--events", path], capture_output=True, text=True, errors="replace")
    if ran.returncode not in (0, 1):
        sys.exit(f"runner failed: {ran.returncode}\n{ran.stderr}")
    with open(path) as file:
        events = [json.loads(line) for line in file]
    passed = {(one["test"]["name"], one["test"].get("detail")): one["outcome"] == "pass" for one in events if "outcome" in one}
    skipped = {one["test"]["name"]: one["rule"] for one in events if "rule" in one}
    return passed, skipped


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout")
    parser.add_argument("shells", nargs="*", default=list(ERRORS))
    parser.add_argument("--runner", default="target/release/runner")
    args = parser.parse_intermixed_args()
    tests = sample(args.checkout, "1")
    different = 0
    for shell in args.shells:
        with tempfile.TemporaryDirectory() as work:
            host = os.path.join(work, "host.toml")
            with open(host, "w") as file:
                file.write(f"can-block = true\nerror = '{ERRORS[shell]}'\nerror-type = 'name'\nprelude-text = '{PRELUDE}'\n{SCRIPT}")
            by_hand, _ = verdicts(args, tests, work, "--shell", shell, "--host", host)
            # Under its own name, a shell might get a shipped host.
            unknown = os.path.join(work, "unknown")
            os.symlink(shutil.which(shell), unknown)
            probed, skipped = verdicts(args, tests, work, "--shell", unknown)
        differing = [half for half in by_hand if probed.get(half) != by_hand[half] and half[0] not in skipped]
        print(f"{shell}: {len(probed)} halves ran, {sum(probed.values())} passed, {len(differing)} different")
        for reason, count in collections.Counter(skipped.values()).most_common():
            print(f"  {count:4} files skipped: {reason}")
        for name, detail in differing:
            print(f"  different: {name} {detail or ''}")
        different += len(differing) + (not any(probed.values()))
    sys.exit(different > 0)


if __name__ == "__main__":
    main()
