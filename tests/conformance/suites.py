#!/usr/bin/env python3
"""Compares every suite of a V8 checkout with its upstream runner, both read natively and queried.

Works on a copy of the checkout. Suites with downloaded data get a few files each, and compiled suites get the stubs of
builds.py. `runner verify` is the reference, since it leaves V8's loader unpatched.
"""

import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import builds
import trees

# V8's loader imports test262's own parser, so this suite needs real files.
TEST262_PARTS = ["harness", "tools/packaging", "test/built-ins/Array/length", "test/built-ins/Promise/try",
                 "test/language/export", "test/language/directive-prologue"]
DATA = {
    "benchmarks/data/octane/base.js": "",
    "mozilla/data/shell.js": "",
    "mozilla/data/ecma/Array/shell.js": "",
    "mozilla/data/ecma/Array/plain.js": "",
    "mozilla/data/js1_5/Regress/throws-n.js": "",
    "wasm-js/tests/assertions.js": "",
    "wasm-js/tests/interface.any.js": "// META: script=/wasm/jsapi/assertions.js\n",
    "wasm-js/tests/proposals/js-types/long.any.js": "// META: timeout=long\n",
    "wasm-spec-tests/tests/address.js": "",
    "wasm-spec-tests/tests/proposals/js-types/table.js": "",
}
# `run-tests.py` raises a TypeError in debugging, and fuzzilli has no tests.
UNUSABLE_UPSTREAM = {"debugging", "fuzzilli"}
# `runner` queries a suite in up to 16 parts, but in no more than there are processors.
MAX_PARTS = min(16, len(os.sched_getaffinity(0)))


def lay_out(original, test262, tree):
    # A synced checkout has all of the data, which would take minutes to compare.
    downloaded = {original.joinpath("test", *name.split("/")[:2]) for name in [*DATA, "test262/data"]}

    def ignored(directory, names):
        return [name for name in names if pathlib.Path(directory, name) in downloaded]

    for name in ("include", "test", "tools"):
        shutil.copytree(original / name, tree / name, symlinks=True, ignore=ignored)
    shutil.copy(original / "BUILD.gn", tree)
    for part in TEST262_PARTS:
        shutil.copytree(test262 / part, tree / "test/test262/data" / part)
    for name, text in DATA.items():
        file = tree / "test" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    builds.write(tree, tree / "out/build", "release")


def agrees(tree, suite, parts):
    """Compares a suite that is queried in this many parts, or read natively if there are none."""
    command = [trees.runner(), "verify", "-v", f"-j{parts}", "--root", tree, "--no-config", suite]
    ran = subprocess.run(command, capture_output=True, text=True)
    # Agreement means nothing if the suite was left out, or was not read in the intended way.
    was_compared = "Not compared" not in ran.stdout and not ran.stdout.startswith("0 tests")
    is_good = ran.returncode == 0 and was_compared and ran.stderr.count(" --fast ") == parts
    result = ran.stdout.splitlines()[-1] if is_good else "FAILED\n" + ran.stderr + ran.stdout
    print(f"{suite}, {f'queried with -j{parts}' if parts else 'native'}: {result}", flush=True)
    return is_good


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=pathlib.Path, help="a checkout of V8 13.8 that `runner` recognizes")
    parser.add_argument("test262", type=pathlib.Path, help="a checkout of test262")
    parser.add_argument("suites", nargs="*", help="default: all")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as work:
        tree = pathlib.Path(work)
        lay_out(options.tree, options.test262, tree)
        all_suites = {config.parent.name for config in tree.glob("test/*/testcfg.py")}
        suites = options.suites or sorted(all_suites - UNUSABLE_UPSTREAM)
        results = [agrees(tree, suite, parts=0) for suite in suites]
        with open(tree / "tools/testrunner/base_runner.py", "a") as runner:
            runner.write("EDITED = True\n")
        results += [agrees(tree, suite, parts=1) for suite in suites]
        large_suites = [suite for suite in suites if suite in ("mjsunit", "test262")]
        for parts in sorted({min(2, MAX_PARTS), MAX_PARTS}):
            results += [agrees(tree, suite, parts) for suite in large_suites]
    print(f"{sum(results)} of {len(results)} comparisons agree")
    return not all(results)


if __name__ == "__main__":
    sys.exit(main())
