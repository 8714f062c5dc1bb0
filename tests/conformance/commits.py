#!/usr/bin/env python3
"""Checks `runner` at random commits of V8, since people do not work only at the commits that we have looked at.

Every commit must list mjsunit without a warning. Some are also compared with their upstream runner: by classic.sh
until V8 6.3, and by `runner verify` from 9.8 on.
"""

import argparse
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

import builds
import trees

PATHS = ["/test/", "!*.cc", "/tools/testrunner/", "/tools/run-tests.py", "/include/v8-version.h", "/gni/", "/BUILD.gn"]


def git(tree, *words):
    return subprocess.run(["git", "-C", tree, *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def check(tree, suites):
    """Lists mjsunit, and compares `suites` with upstream. Returns a description of any problem."""
    out = tree / "out/x64.release"
    is_classic = trees.version(tree) <= (6, 3)
    shutil.rmtree(out, ignore_errors=True)
    if is_classic:
        out.mkdir(parents=True)
        shutil.copy(shutil.which("true"), out / "d8")
    else:
        builds.write(tree, out, "release")
    options = ["--root", tree, "--no-config"]
    listed = subprocess.run([trees.runner(), "list", *options, "mjsunit"], capture_output=True, text=True)
    if listed.returncode != 0 or "warning" in listed.stderr:
        return listed.stderr
    if not suites:
        return None
    command = [trees.HERE / "classic.sh", tree] if is_classic else [trees.runner(), "verify", *options]
    compared = subprocess.run([*command, *suites], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return compared.stdout if compared.returncode != 0 else None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("repository", help="a git repository with V8's history")
    parser.add_argument("--since", default="2016-03-01")
    parser.add_argument("--until", default="2017-06-30")
    parser.add_argument("--count", type=int, default=100, help="how many commits to list")
    parser.add_argument("--compare", type=int, default=20, help="how many of them to compare")
    parser.add_argument("--suites", default="mjsunit,message,webkit,intl", help="the suites to compare")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()

    dates = [f"--since={options.since}T00:00Z", f"--until={options.until}T23:59Z"]
    history = git(options.repository, "log", "--first-parent", "--format=%cs %H", *dates).splitlines()
    sample = random.Random(options.seed).sample(history, options.count)
    failures = 0
    with tempfile.TemporaryDirectory() as work:
        tree = pathlib.Path(work)
        git(tree, "clone", "--quiet", "--shared", "--no-checkout", os.path.abspath(options.repository), ".")
        git(tree, "sparse-checkout", "set", "--no-cone", *PATHS)
        # In this order, each checkout changes few files.
        for commit in sorted(sample):
            git(tree, "checkout", "--quiet", commit.split()[1])
            suites = options.suites.split(",") if commit in sample[:options.compare] else []
            problem = check(tree, suites)
            print(commit, "compared:" if suites else "listed:", problem or "ok", flush=True)
            failures += problem is not None
    print(f"{options.count - failures} of {options.count} commits are clean")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
