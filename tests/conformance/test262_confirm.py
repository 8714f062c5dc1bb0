#!/usr/bin/env python3
"""Confirms failures of test262 on an engine without our host file, to find those that the host file causes.

    tests/conformance/test262_confirm.py CHECKOUT SHELL [--files N] [--runner PATH]

`runner` runs random files of the whole suite until N have failed. Each of these then runs again in the plainest way: the
harness and the test are one file, which the engine loads by itself. That confirms the failure if it fails too, and does not
lack `$262`. The other files are printed, for a person to read.
"""

import argparse
import glob
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile

from test262 import files

BATCH = 250
# The runtimes would wrap a file in a function, or take it for a module. So they get a script as the text for `eval`.
RUNTIMES = {"node": [], "bun": [], "deno": ["run", "--allow-all", "--unstable-unsafe-proto"]}
PRINT = 'if (typeof print !== "function") globalThis.print = (text) => console.log(text);\n'


def failing_files(args):
    """Returns the failing files, each with whether it failed in strict mode and why, and how many files were run."""
    paths = sorted(files(args.checkout, [""], 1))
    random.Random(1).shuffle(paths)
    failing = {}
    count = 0
    while len(failing) < args.files and count < min(len(paths), args.limit):
        batch = paths[count : count + BATCH]
        count += len(batch)
        with tempfile.TemporaryDirectory() as directory:
            results = os.path.join(directory, "results.json")
            ran = subprocess.run(
                [args.runner, "--root", args.checkout, "--shell", args.shell, "--no-config", "--no-history",
                 "--no-network", "--timeout", "10", "--json-test-results", results, *batch],
                capture_output=True, text=True, errors="replace")
            if ran.returncode not in (0, 1):
                sys.exit(f"runner failed: {ran.returncode}\n{ran.stderr}")
            with open(results) as file:
                for failure in json.load(file)["results"]:
                    path = failure["name"].replace("test262/", "test/", 1) + ".js"
                    failing.setdefault(path, (".strict." in failure["command"], failure.get("why")))
    return dict(list(failing.items())[: args.files]), count


def listed(key, source):
    """Returns the items of a list in a test's frontmatter."""
    found = re.search(rf"(?m)^{key}:\s*(\[[^]]*\]|(?:\s+- .*)+)", source)
    return re.findall(r"\w[\w./-]*", found[1]) if found else []


def read(*parts):
    with open(os.path.join(*parts), newline="", errors="surrogateescape") as file:
        return file.read()


def write(directory, name, text):
    with open(os.path.join(directory, name), "w", newline="", errors="surrogateescape") as file:
        file.write(text)


def run_plainly(args, path, is_strict, directory):
    """Runs a test in an empty directory, and returns its output if it fails."""
    source = read(args.checkout, path)
    flags = listed("flags", source)
    includes = ["assert.js", "sta.js"] + ["doneprintHandle.js"] * ("async" in flags) + listed("includes", source)
    harness = "" if "raw" in flags else PRINT + "\n".join(read(args.checkout, "harness", name) for name in includes)
    place = os.path.join(args.checkout, path)
    for needed in [place, *glob.glob(os.path.join(os.path.dirname(place), "*_FIXTURE*"))]:
        shutil.copy(needed, directory)
    write(directory, "package.json", '{"type": "module"}')
    runtime = RUNTIMES.get(os.path.basename(args.shell))
    if "module" in flags:
        write(directory, "harness.mjs", f"(0, eval)({json.dumps(harness)});")
        write(directory, "main.js", f'import "./harness.mjs"; import "./{os.path.basename(path)}";')
        options = ["-m"] if runtime is None else runtime
    else:
        script = '"use strict";\n' * is_strict + harness + "\n" + source
        write(directory, "main.js", script if runtime is None else f"(0, eval)({json.dumps(script)});")
        options = runtime or []
    shell = [args.shell]
    if args.shell == "builtin":
        shell = [os.path.abspath(args.runner), "shell"]
        options = ["--module"] if options else []
    try:
        ran = subprocess.run([*shell, *options, "./main.js"], cwd=directory, timeout=10, stdin=subprocess.DEVNULL,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    except subprocess.TimeoutExpired:
        return "a timeout"
    negative = re.search(r"(?m)^negative:\n(?:\s+phase: .*\n)?\s+type: (\w+)", source)
    if negative:
        passes = ran.returncode != 0 and negative[1] in ran.stdout
    else:
        passes = ran.returncode == 0 and ("async" not in flags or "Test262:AsyncTestComplete" in ran.stdout)
    return None if passes else ran.stdout


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout")
    parser.add_argument("shell")
    parser.add_argument("--files", type=int, default=100, help="how many failing files to confirm")
    parser.add_argument("--limit", type=int, default=sys.maxsize, help="how many files to run at most")
    parser.add_argument("--runner", default="target/release/runner")
    args = parser.parse_args()
    failing, count = failing_files(args)
    confirmed = 0
    for path, (is_strict, why) in sorted(failing.items()):
        with tempfile.TemporaryDirectory() as directory:
            output = run_plainly(args, path, is_strict, directory)
        if output is None:
            print(f"passes without the host: {path}\n    {why}")
        elif re.search(r"\$262\W* (?:is not defined|doesn't exist)|variable: \$262", output):
            print(f"needs $262: {path}\n    {why}")
        else:
            confirmed += 1
    print(f"{count} files run, {len(failing)} failing files taken, {confirmed} confirmed")


if __name__ == "__main__":
    main()
