#!/usr/bin/env python3
"""Checks that other programs draw the same conclusion from a run as runner's exit code.

usage: consumers.py RUNNER     .ci/parts/consumers.sh installs the programs
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import junitparser
import test_results_parser as codecov

GITLAB_PIPELINE = Path(__file__).resolve().parents[2] / "conf/ci/gitlab.yml"
FAILURE = {"test/s/t0.js": "throw new Error('planted')"}

# The files that each run changes, and its exit code.
RUNS = {
    "passing": ({}, 0),
    "known": ({**FAILURE, "known-failures.txt": "s/t0 FAIL\ns/t1 SKIP"}, 0),
    "failing": (FAILURE, 1),
    "fixed": ({"known-failures.txt": "s/t0 FAIL"}, 1),
    "empty": ({"known-failures.txt": "s/* SKIP"}, 2),
    "interrupted": ({"test/s/t7.js": "for (;;);"}, 3),
    "unstartable": ({"runner.toml": "shell = 'build/missing'"}, 5),
}


def create_project(root, changes):
    files = {f"test/s/t{number}.js": "" for number in range(8)}
    files.update({"runner.toml": "shell = 'mujs'", "test/s/suite.toml": "files = '*.js'", "Makefile": "all:"})
    (root / "test/s").mkdir(parents=True)
    for name, text in {**files, **changes}.items():
        (root / name).write_text(text + "\n")


def junit_cases(path):
    return [case for suite in junitparser.JUnitXml.fromfile(str(path)) for case in suite]


def junitparser_passes(path):
    return all(case.is_passed or case.is_skipped for case in junit_cases(path))


def codecov_passes(path):
    tests = codecov.parse_junit_xml(path.read_bytes()).testruns
    return all(test.outcome in (codecov.Outcome.Pass, codecov.Outcome.Skip) for test in tests)


def tap_parser_passes(path):
    return subprocess.run(["tap-parser"], input=path.read_bytes(), stdout=subprocess.DEVNULL).returncode == 0


def check_readers(runner, root, changes, code):
    """Returns whether a run has this exit code, and all readers agree with it."""
    create_project(root, changes)
    command = [runner, "--no-network", "--junit=run.xml", "--logfile=run.tap", "--events=-"]
    with subprocess.Popen(command, cwd=root, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        if root.name == "interrupted":
            next(line for line in process.stdout if b'"test_finished"' in line)
            process.send_signal(signal.SIGINT)
        process.stdout.read()
    passes = {
        "junitparser": junitparser_passes(root / "run.xml"),
        "Codecov": codecov_passes(root / "run.xml"),
        "tap-parser": tap_parser_passes(root / "run.tap"),
    }
    print(f"{root.name}: exit code {process.returncode}; passes: {passes}")
    return process.returncode == code and set(passes.values()) == {code == 0}


def check_merge_request(root, changes, should_pass):
    """Returns whether the book's pipeline has the right result, and reports all tests."""
    pipeline = GITLAB_PIPELINE.read_text()
    # Without an image, jobs need no container runtime.
    create_project(root, {**changes, ".gitlab-ci.yml": re.sub(r"  image: .*\n", "", pipeline)})
    for words in ["init -q -b topic", "add .", "-c user.name=A -c user.email=a@example.org commit -qm all"]:
        subprocess.run(["git", *words.split()], cwd=root, check=True)
    command = [
        "gitlab-ci-local",
        "--shell-isolation",
        "--unset-variable=CI_COMMIT_BRANCH",
        "--variable=CI_PIPELINE_SOURCE=merge_request_event",
    ]
    code = subprocess.run(command, cwd=root).returncode
    report = root / ".gitlab-ci-local/artifacts/report/report.html"
    headline = "8 tests passed" if should_pass else "planted"
    is_reported = report.exists() and headline in report.read_text()
    print(f"{root.name}: exit code {code}; reported: {is_reported}")
    return is_reported and (code == 0) == should_pass


def main():
    runner = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as scratch:
        scratch = Path(scratch)
        os.environ["XDG_CACHE_HOME"] = str(scratch / "cache")
        results = [check_readers(runner, scratch / name, *run) for name, run in RUNS.items()]
        # A stand-in for `cargo install` copies the runner under test to the directory after --root.
        cargo = scratch / "cargo"
        cargo.write_text(f'#!/bin/sh\ninstall -D "{runner}" "$5/bin/runner"\n')
        cargo.chmod(0o755)
        os.environ["PATH"] = f"{scratch}:{os.environ['PATH']}"
        results.append(check_merge_request(scratch / "healthy-request", {}, True))
        results.append(check_merge_request(scratch / "broken-request", FAILURE, False))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
