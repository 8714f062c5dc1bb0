#!/usr/bin/env python3
"""Compares the examples in conf/suites/engines with the projects' own runners, on this machine and on a worker.

usage: harnesses.py RUNNER jit-test CHECKOUT JS    a checkout of SpiderMonkey with the example in place
       harnesses.py RUNNER ctest CHECKOUT          a CMake project with the example in test/ctest, and its build in build
       harnesses.py RUNNER wast CHECKOUT           WebAssembly/testsuite with the example in test/wast; needs wabt
       harnesses.py RUNNER filecheck CHECKOUT      a checkout of Hermes 0.12, built in build/bin: compares compare = "filecheck" with LLVM's

Takes a random sample of 500 files, prints the CPU time of each side, and exits with 1 if a result differs.
"""
import collections
import json
import os
import random
import re
import resource
import subprocess
import sys
import tempfile
from pathlib import Path

SAMPLE = 500
runner, kind, checkout, *rest = sys.argv[1:]
runner, checkout = os.path.abspath(runner), Path(checkout).resolve()
scratch = tempfile.TemporaryDirectory()
work = Path(scratch.name)
env = {"PATH": "/usr/bin:/bin", "HOME": str(work), "LANG": "C.UTF-8"}


def run(*command, cwd=checkout, stdin=b""):
    return subprocess.run(command, cwd=cwd, env=env, input=stdin, capture_output=True)


def timed(label, function, *args):
    def cpu():
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    before = cpu()
    results = function(*args)
    counts = collections.Counter(result for results in results.values() for result in results)
    print(f"{label}: {cpu() - before:.1f} s of CPU; {len(results)} files, {dict(counts)}", flush=True)
    return results


def files_in(directory, pattern):
    return [path.relative_to(directory) for path in directory.rglob(pattern) if path.name not in ("shell.js", "browser.js")]


def ours(suite, files, *options, cwd=checkout):
    """Returns the sorted results of each file, and the tests of the event log."""
    (work / "tests").write_text("".join(f"{suite}/{file.with_suffix('')}\n" for file in files))
    ran = run(runner, "--test-list", work / "tests", "--events", work / "events", "--max-fail=0", "--no-history", "--stacks=0", *options, cwd=cwd)
    if ran.returncode > 1:
        sys.exit(ran.stderr.decode())
    events = map(json.loads, (work / "events").read_bytes().splitlines())
    return [event for event in events if event["type"] == "test_finished"]


def by_file(tests, result):
    results = collections.defaultdict(list)
    for test in tests:
        results[test["test"]["name"]].extend(result(test))
    return {name: sorted(own) for name, own in results.items()}


def is_expected(test):
    return ["pass" if test["as_expected"] else "fail"]


def jit_test(files):
    (work / "own").write_text("".join(f"{file}\n" for file in files))
    ran = run("python3", "js/src/jit-test/jit_test.py", "--format=automation", "--read-tests", work / "own", *rest)
    results = collections.defaultdict(list)
    for status, name in re.findall(r"^TEST-(PASS|UNEXPECTED-FAIL) \| js/src/jit-test/tests/(.*?)\.js \|", ran.stdout.decode(errors="replace"), re.M):
        results[name].append("pass" if status == "PASS" else "fail")
    return {name: sorted(own) for name, own in results.items()}


def run_lit(*words):
    params = [f"--param={name}={checkout}/build/bin/{name}" for name in ("hermes", "hermesc", "hdb", "hbcdump", "FileCheck")]
    return run("python3", "external/llvh/utils/lit/lit.py", "--param=build_mode=opt", *params, *words).stdout.decode(errors="replace")


def lit_files():
    return [Path(file) for file in re.findall(r"^ +Hermes :: (.*)", run_lit("--show-tests", "test"), re.M)]


def ctest(_files):
    printed = run("ctest", "--test-dir", "build", "--parallel", str(os.cpu_count())).stdout.decode(errors="replace")
    found = re.findall(r"^ *\d+/\d+ Test +#\d+: (.*?) \.*(?: +|\*\*\*)(Passed|Skipped|Not Run \(Disabled\)|Failed|Timeout|Exception)", printed, re.M)
    return {name: ["fail" if status in ("Failed", "Timeout", "Exception") else "pass"] for name, status in found if "Disabled" not in status}


def wast(files):
    results = {}
    for file in files:
        counts = None
        if run("wast2json", checkout / file, "-o", "test.json", cwd=work).returncode == 0:
            counts = re.search(rb"^(\d+)/(\d+) tests passed", run("spectest-interp", "test.json", cwd=work).stdout, re.M)
        passed, total = map(int, counts.groups()) if counts else (0, 0)
        results[str(file.with_suffix(""))] = ["fail"] * (total - passed) + ["pass"] * passed if counts else ["unusable"]
    return results


def subtests(test):
    *named, harness = test["process"].get("subtests", {}).get("results") or [{"status": None}]
    if harness["status"] != "PASS" or "name" in harness:
        return ["unusable"]
    return [subtest["status"].lower() for subtest in named]


def filecheck():
    """Checks the real output of each test, and that output with one line changed, removed or swapped."""
    suite = work / "project/test/f"
    suite.mkdir(parents=True)
    (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.t"\ncommand = "cat {dir}/{name}.in"\n[judge]\nexpected = "{file}"\ncompare = "filecheck"\n')
    llvm, choose = {}, random.Random(1)
    for number, file in enumerate(lit_files()):
        source = (checkout / "test" / file).read_bytes()
        command = re.search(rb"RUN: %(hermesc? [^|]*)\| %FileCheck(?: --match-full-lines)? %s *$", source, re.M)
        if not command:
            continue
        lines = run("sh", "-c", b"build/bin/" + command[1].replace(b"%s", os.fsencode(Path("test", file)))).stdout.splitlines(True) or [b""]
        at = choose.randrange(len(lines))
        before, line, after = lines[:at], lines[at], lines[at + 1 :]
        for name, output in [("real", lines), ("changed", [*before, line[1:], *after]), ("removed", before + after), ("swapped", [*before, *after[:1], line, *after[1:]])]:
            (suite / f"{number}-{name}.t").write_bytes(source)
            (suite / f"{number}-{name}.in").write_bytes(b"".join(output))
            llvm[f"{number}-{name}"] = run("build/bin/FileCheck", suite / f"{number}-{name}.t", stdin=b"".join(output)).returncode == 0
    counts = collections.Counter()
    for test in ours("f", [Path(name) for name in llvm], cwd=work / "project"):
        is_rejected = "not supported" in (test.get("reason", ""))
        result = "rejected" if is_rejected else "same" if test["as_expected"] == llvm[test["test"]["name"]] else "DIFFERENT"
        counts[result, "LLVM passes" if llvm[test["test"]["name"]] else "LLVM fails"] += 1
        if result == "DIFFERENT" or is_rejected and test["test"]["name"].endswith("real"):
            print(result, test["test"]["name"], test.get("reason"))
    print(f"{len(llvm) // 4} tests with 4 outputs each: {dict(counts)}")
    return any(result == "DIFFERENT" for result, _ in counts)


def compare(own_runner, suite, files, result, *options):
    files = random.Random(1).sample(sorted(files), min(SAMPLE, len(files)))
    theirs = timed("own runner", own_runner, files)
    if not theirs:
        sys.exit("the project's own runner has run no test")
    worker = ["--local-jobs=0", "--confirm-failures=off", "--launch", f"{runner} worker --store {work}/store"]
    differences = 0
    for label, machines in [("runner", ["--no-network"]), ("runner with a worker", worker)]:
        results = timed(label, lambda: by_file(ours(suite, files, *options, *machines), result))
        for name in sorted({*theirs, *results}):
            if theirs.get(name) != results.get(name):
                differences += 1
                print(f"  {name}: theirs {collections.Counter(theirs.get(name))}, ours {collections.Counter(results.get(name))}")
    return differences > 0


if kind == "jit-test":
    source = checkout / "js/src"
    sys.exit(compare(jit_test, "tests", files_in(source / "jit-test/tests", "*.js"), is_expected, "--root", source, "--shell", *rest))
elif kind == "ctest":
    # Each name gets an extension, which `ours` removes again.
    sys.exit(compare(ctest, "ctest", [Path(f"{name}.x") for name in ctest([])], is_expected))
elif kind == "wast":
    sys.exit(compare(wast, "wast", files_in(checkout, "*.wast"), subtests))
else:
    sys.exit(filecheck())
