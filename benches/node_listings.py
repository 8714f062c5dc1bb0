#!/usr/bin/env python3
"""Compares what `runner --list` says of a Node.js tree with what the tree's own tools/test.py would run.

    benches/node_listings.py TREE NODE [--script TEST_PY] [-- OPTIONS AND TESTS]

test.py's own code selects, classifies and "runs" each test; only the start of the process is replaced, and records the
command. Compared: name, file, argv, environment, expected outcomes, skips, time limit, serial or parallel, negative,
input file, RLIMIT_AS and RLIMIT_CORE. A tree without tools/test.py needs --script. Exit code 1 if anything differs.
"""

import argparse
import contextlib
import importlib.util
import io
import json
import os
import resource
import subprocess
import sys
from pathlib import Path

# In the caller's environment, to see which runner removes them.
PLANTED = {"NODE_PATH": "planted", "NODE_OPTIONS": "--no-warnings", "NODE_REPL_EXTERNAL_MODULE": "planted"}
SUPPLIED = ["TEST_SERIAL_ID", "TEST_THREAD_ID"]


def of_test_py(tree, script, words):
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(script.parent))
    spec = importlib.util.spec_from_file_location("test", script)
    test = sys.modules["test"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(test)
    classified, to_run = [], []
    classify = test.Configuration.ClassifyTests

    def recording(self, cases, env):
        classified.extend(cases)
        return classify(self, cases, env)

    def run(cases, *_):
        to_run.extend(cases)
        return {"allPassed": True, "failed": []}

    test.Configuration.ClassifyTests, test.RunTestCases = recording, run
    sys.argv = [str(tree / "tools/test.py"), *words]
    with open(os.devnull, "w") as null, contextlib.redirect_stdout(null):
        test.Main()
    running = set(map(id, to_run))
    found = {}
    for case in classified:
        described = describe(test, case, tree) if id(case) in running else "skipped"
        found[os.path.relpath(case.file, tree)] = described
    return found


def describe(test, case, tree):
    seen, limits = {}, {}

    def start(context, timeout, args, env, stdin, preexec_fn, **_):
        seen.update(timeout=timeout, argv=args, env=env, input=stdin and os.readlink(f"/proc/self/fd/{stdin}"))
        if preexec_fn:
            preexec_fn()
        return None, 0, False

    test.RunProcess, resource.setrlimit = start, limits.__setitem__
    with contextlib.redirect_stdout(io.StringIO()):
        case.Run()
    in_terminal = any(word.endswith("pseudo-tty.py") for word in seen["argv"][:2])
    relative = lambda word: word.removeprefix(f"{tree}/")
    name = "/".join(case.path)
    return {
        "name": name.removesuffix(".js").removesuffix(".mjs") if case.path[0] == "message" else name,
        "argv": [relative(word) for word in seen["argv"][2 if in_terminal else 0 :]],
        "env": {name: "supplied" if name in SUPPLIED else value for name, value in seen["env"].items()},
        "expected": sorted(word.upper() for word in case.outcomes & {"pass", "fail", "crash", "timeout"}),
        "slow": "slow" in case.outcomes,
        "flaky": "flaky" in case.outcomes,
        "timeout": float(seen["timeout"]),
        "serial": not case.parallel,
        "negative": bool(case.IsNegative()),
        "judge": "terminal" if in_terminal else "template" if hasattr(case, "expected") else "exit code",
        "input": seen["input"] and relative(seen["input"]),
        "address_space": limits.get(resource.RLIMIT_AS, [None])[0],
        "no_core": resource.RLIMIT_CORE in limits,
    }


def of_runner(runner, tree, words):
    command = [runner, "--no-config", "--list-format=json", *words]
    listed = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    found = {}
    for test in map(json.loads, listed.splitlines()):
        file = next(word for word in reversed(test["argv"]) if word.startswith(f"test/{test['suite']}/"))
        env = {name: value for name, value in os.environ.items() if name not in test["unset_env"]} | test["env"]
        # NODE_TEST_DIR is a departure: see docs/node.md.
        env |= {name: "supplied" for name in test["supplied_env"] if name != "NODE_TEST_DIR"}
        same = ["argv", "slow", "flaky", "timeout", "serial", "input", "address_space", "no_core"]
        found[file] = "skipped" if test["skipped"] else {key: test[key] for key in same} | {
            "name": f"{test['suite']}/{test['name']}",
            "env": env,
            "expected": sorted(test["expected"]),
            "negative": test["judge"]["negative"],
            "judge": test["judge"]["kind"],
        }
    return found


def difference(theirs, ours):
    if not (isinstance(theirs, dict) and isinstance(ours, dict)):
        return [type(one).__name__ if isinstance(one, dict) else one for one in (theirs, ours)]
    return {key: difference(theirs.get(key), ours.get(key)) for key in theirs | ours if theirs.get(key) != ours.get(key)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tree", type=Path)
    parser.add_argument("node", type=Path)
    parser.add_argument("--script", type=Path)
    parser.add_argument("--runner", type=Path, default=Path(__file__).parent.parent / "target/release/runner")
    own, _, rest = "\0".join(sys.argv[1:]).partition("\0--\0")
    args = parser.parse_args(own.split("\0"))
    tree, runner = args.tree.resolve(), args.runner.resolve()
    script = (args.script or tree / "tools/test.py").resolve()
    words = [f"--shell={args.node.resolve()}", *(rest.split("\0") if rest else ["test/*"])]
    os.chdir(tree)
    os.environ.update(PLANTED)
    ours = of_runner(runner, tree, words)
    theirs = of_test_py(tree, script, words)
    # A shard of `runner` lists the tests that it skips, but not those of other shards.
    if any(word.startswith("--run=") for word in words):
        theirs, ours = ({file: it for file, it in one.items() if it != "skipped"} for one in (theirs, ours))
    different = sorted(file for file in theirs | ours if theirs.get(file) != ours.get(file))
    for file in different[:10]:
        print(f"{file}: test.py, runner: {difference(theirs.get(file), ours.get(file))}")
    skipped = sum(it == "skipped" for it in theirs.values())
    print(f"{tree.name} {' '.join(words[1:])}: {len(theirs)} tests, {skipped} of them skipped, {len(different)} different")
    return 1 if different or not theirs else 0


if __name__ == "__main__":
    sys.exit(main())
