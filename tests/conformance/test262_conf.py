#!/usr/bin/env python3
"""Checks that, after `runner init`, runner selects the files that QuickJS's run-test262 runs.

    tests/conformance/test262_conf.py DIR [--bin DIR] [--runner PATH]

DIR is a checkout of QuickJS or quickjs-ng with test262 in it, and with run-test262 built there (or in --bin). Both runners
work on a copy in which each test only throws: run-test262 names a test only if it fails.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

from test262 import files


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=os.path.abspath)
    parser.add_argument("--bin", type=os.path.abspath)
    parser.add_argument("--runner", type=os.path.abspath, default="target/release/runner")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as work:
        checkout = shutil.copytree(os.path.join(args.dir, "test262"), os.path.join(work, "test262"), ignore=shutil.ignore_patterns(".git"))
        every = list(files(checkout, [""], 1))
        for test in every:
            with open(os.path.join(checkout, test), "r+b") as file:
                head, end, _ = file.read().partition(b"---*/")
                file.seek(0)
                # Some tests begin with what must not parse.
                file.write(head[head.index(b"/*---"):] + end + b"\nthrow new URIError('selected');\n")
                file.truncate()
        with open(os.path.join(args.dir, "test262.conf")) as given, open(os.path.join(work, "test262.conf"), "w") as conf:
            conf.write(re.sub(r"(?m)^errorfile=.*", "", given.read()))

        def output(*command):
            return subprocess.run(command, cwd=work, capture_output=True, text=True, errors="replace").stdout

        told = output(os.path.join(args.bin or args.dir, "run-test262"), "-c", "test262.conf", "-a")
        theirs = set(re.findall(r"test262/test/(\S+?)\.js:", told))
        output(args.runner, "init")
        # The host of node skips next to nothing, and what it skips is not the list's doing.
        listed = [json.loads(line) for line in output(args.runner, "list", "--json", "--shell=node", "--no-history").splitlines()]
    ours = {one["name"].removeprefix("test262/") for one in listed if "test262.conf" not in json.dumps(one.get("skipped"))}
    # QuickJS's runner compares the numbers in names by their values, and so takes `a-08` for a duplicate of `a-0008`.
    numbered = {re.sub(r"(?<!\d)0+", "", name) for name in theirs}
    duplicates = {name for name in ours - theirs if re.sub(r"(?<!\d)0+", "", name) in numbered}
    print(f"{len(duplicates)} files are dropped by run-test262 as duplicates, although the configuration selects them")
    theirs |= duplicates
    print(f"{len(every)} files: run-test262 selects {len(theirs)}, runner selects {len(ours)}, {len(theirs ^ ours)} different")
    for name in sorted(theirs ^ ours)[:20]:
        print(f"  only {'runner' if name in ours else 'run-test262'}: {name}")
    sys.exit(theirs != ours or not ours)


if __name__ == "__main__":
    main()
