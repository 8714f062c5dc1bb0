#!/usr/bin/env python3
"""Checks that real engines get the same verdicts under Wine as on Linux, after the README's first steps.

usage: windows.py RUNNER RUNNER.exe TEST262 ENGINE...     each ENGINE has an ENGINE.exe of the same version beside it
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
IMPORT = re.compile(rb"""\b(import|from)\b[ (]*['"]\./""")


def sample(test262):
    """Returns every eighth file with an import, some other tests, and the files that they need."""
    tests = sorted(path for path in (test262 / "test").rglob("*.js") if "_FIXTURE" not in path.name)
    chosen = [path for path in tests if IMPORT.search(path.read_bytes())][::8] + tests[::1000]
    return {*chosen, *test262.glob("test/**/*_FIXTURE*"), *test262.glob("harness/**/*.js"), test262 / "features.txt"}


def tutorial_files():
    """Returns the last version of each file in the tutorial for own suites, with its expected output."""
    text = (REPOSITORY / "docs/tutorials/own-suite.md").read_text()
    files = dict(re.findall(r"<!-- file: (test/\S+) -->\n```\w*\n(.*?)```", text, re.DOTALL))
    files.update({"test/prices/total.out": "total: 750\n", "test/prices/cents.out": "sum: 0.3\n"})
    # node has no print().
    return {name: text.replace("print(", "console.log(") for name, text in files.items()}


def outcomes(runner, engine, files):
    """Runs the README's three commands in a new project with these files, and returns the outcome of each test."""
    with tempfile.TemporaryDirectory(prefix="my engine ") as directory:
        root = Path(directory)
        for name, content in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_bytes(content)
        (root / "build").mkdir()
        shutil.copy(engine, root / "build")
        for args in (["init", "--shell", f"build/{engine.stem}"], ["--write-expectations"], ["--events=events"]):
            subprocess.run([*runner, *args], cwd=root, stdin=subprocess.DEVNULL, check=True)
        events = map(json.loads, (root / "events").read_text().splitlines())
        return {json.dumps(event["test"]): event["outcome"] for event in events if event["type"] == "test_finished"}


def main():
    runner, runner_exe, test262, *engines = (Path(arg).absolute() for arg in sys.argv[1:])
    os.environ["NODE_SKIP_PLATFORM_CHECK"] = "1"
    # A test that takes a few seconds on Linux can exceed the default under Wine.
    os.environ["FLOTILLA_RUNNER__TIMEOUT"] = "60"
    suite = {Path("test262", path.relative_to(test262)): path.read_bytes() for path in sample(test262)}
    with_lf = {name: text.encode() for name, text in tutorial_files().items()}
    with_crlf = {name: text.replace(b"\n", b"\r\n") for name, text in with_lf.items()}
    has_differences = False
    for engine in engines:
        linux = outcomes([runner], engine, suite | with_lf)
        windows = outcomes([REPOSITORY / ".ci/wine", runner_exe], engine.with_suffix(".exe"), suite | with_crlf)
        passed = [test for test, outcome in linux.items() if outcome == "pass"]
        assert len(passed) > len(linux) / 2 and any("prices" in test for test in passed)
        different = sorted(test for test in linux | windows if linux.get(test) != windows.get(test))
        for test in different:
            print(f"{test}: {linux.get(test)} on Linux, but {windows.get(test)} under Wine")
        print(f"{engine.name}: {len(different)} differences in {len(linux)} tests", flush=True)
        has_differences |= bool(different)
    sys.exit(has_differences)


if __name__ == "__main__":
    main()
