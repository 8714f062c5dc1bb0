"""Benchmarks of test262 on real engines. Results are CPU times, including all child processes."""

import os
import random
import shutil
import subprocess

from local import RUN_ALL, SOME_FAIL, on_tree, xargs
from measuring import Failed, Row, median, need, ratio, run

# These tests can take seconds each, which would hide the runner's overhead.
SLOW = ("built-ins/RegExp/property-escapes/", "built-ins/RegExp/CharacterClassEscapes/", "built-ins/decodeURI",
        "built-ins/encodeURI", "language/literals/regexp/S7.8.5", "language/comments/S7.4_A5", "language/comments/S7.4_A6")


def processor_seconds(command, good=(0,), cwd=None):
    before = os.times()
    run(command, good, cwd)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def write_sample(options, command, count, checkout, left_out=()):
    """Makes a checkout of `count` random files among those that `command` would run."""
    source = options.test262
    listed = run([*command, "--list"]).decode().splitlines()
    names = {line.split()[0].removeprefix("test262/") for line in listed}
    names = sorted(name for name in names if not name.startswith(left_out))
    shutil.copytree(source / "harness", checkout / "harness")
    shutil.copy(source / "features.txt", checkout)
    tests = [source / "test" / f"{name}.js" for name in random.Random(7).sample(names, 50 if options.quick else count)]
    for file in [*tests, *source.glob("test/**/*_FIXTURE*")]:
        copy = checkout / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    return len(tests)


def version(*command, cwd=None):
    """Returns the first line of a command's version output."""
    need(shutil.which(command[0]), command[0])
    printed = subprocess.run(command, cwd=cwd, input="", capture_output=True, text=True)
    lines = (printed.stdout + printed.stderr).splitlines()
    return lines[0] if lines and printed.returncode == 0 else "of unknown version"


def with_known_failures(command, work):
    """Returns the command with a list of the tests that fail in a cold run."""
    run([*command, "--write-expectations", work / "known.txt"], SOME_FAIL)
    return [*command, "--expectations", work / "known.txt"]


def quickjs(options, work):
    """test262 on quickjs-ng, warm against its run-test262, and cold against xargs"""
    need(options.test262, "--test262")
    project, build = need(options.quickjs, "--quickjs")
    engine = f"quickjs-ng {version('git', 'rev-parse', '--short', 'HEAD', cwd=project)}"

    def on(checkout, shell):
        words = [*RUN_ALL, "--no-network", "--skip-list", project / "test262.conf", "--shell", build / shell]
        return on_tree(options.runner, checkout, *words)

    for name, left_out in (("random files", ()), ("random files that are not slow", SLOW)):
        place = work / name.replace(" ", "-")
        checkout = place / "test262"
        count = write_sample(options, on(options.test262, "run-test262"), 5000, checkout, left_out)
        shutil.copy(project / "test262_errors.txt", place)
        theirs = [build / "run-test262", "-c", shutil.copy(project / "test262.conf", place), "-a", "-t", "2"]
        ours = [*with_known_failures(on(checkout, "quickjs-warm"), place), "--warm"]
        yield ratio(f"{engine}, {count:,} {name}: `--warm` against `run-test262`", options.runs(3),
                    lambda: processor_seconds(ours), lambda: processor_seconds(theirs, SOME_FAIL, place), target=2)

        cold = on(checkout, "run-test262")
        run([*cold, "--keep-compiled", place / "kept"], SOME_FAIL)
        files = sorted((place / "kept").rglob("*.js"))
        commands = [["-N", "--module", str(file)] for file in files if file.stem.endswith(".module")]
        commands += [["-N", str(file)] for file in files if file.stem.endswith((".default", ".strict"))]
        floor = xargs(place, build / "run-test262", commands)
        # xargs exits with 123 if a test fails. It stops early only with other codes.
        yield ratio("quickjs-ng, the same files: cold against `xargs -P2`", options.runs(3),
                    lambda: processor_seconds(cold, SOME_FAIL), lambda: processor_seconds(floor, (0, 123)), target=1.15)


def warm_against_cold(options, work, shell, engine, count, target):
    """Returns the row for one warm and one cold run. The cold run takes minutes, and writes the list of known failures."""
    need(options.test262, "--test262")
    words = [*RUN_ALL, "--no-network", "--shell", need(shutil.which(shell), shell)]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), count, work / "test262")
    # With a history, the first run after the list was written would run the failures cold once more.
    ours = on_tree(options.runner, work / "test262", *words, "--no-history")
    cold = processor_seconds([*ours, "--write-expectations", work / "known.txt"], SOME_FAIL)
    warm = processor_seconds([*ours, "--expectations", work / "known.txt", "--warm"])
    return Row(f"{engine}, {count:,} random files with known failures: `--warm` against cold", warm / cold, target=target,
               detail=f"{warm:.1f} s against {cold:.0f} s")


def warm_node(options, work):
    """test262 on node, warm against cold"""
    yield warm_against_cold(options, work, "node", f"node {version('node', '--version')}", 5000, target=1 / 5)


def warm_rhino(options, work):
    """test262 on Rhino, warm against cold"""
    yield warm_against_cold(options, work, "rhino", version("rhino", "-e", "print(org.mozilla.javascript.Context.getCurrentContext().getImplementationVersion())"),
                            500, target=1 / 15)


def last_failure(options, work):
    """all of test262: how early a previously failed test runs"""
    project, build = need(options.quickjs, "--quickjs")
    words = ["-j2", "--no-network", "--skip-list", project / "test262.conf", "--shell", build / "quickjs-warm"]
    ours = on_tree(options.runner, need(options.test262, "--test262"), *words)
    known = work / "known.txt"
    run([*ours, "--write-expectations", known, *(["language/statements/with"] if options.quick else [])], SOME_FAIL)
    # The history now contains all tests. Make one near the end of the listing fail.
    failing = "language/statements/with/unscopables-inc-dec"
    ours += ["--expectations", known]
    run([*ours, "--rerun-failed"], (0, 2))
    with open(known, "a") as lines:
        lines.write(f"test262/{failing} FAIL\n")
    run([*ours, failing], (1,))

    def place():
        lines = run([*ours, "--fail-fast", "-p", "verbose"], (1,)).decode().splitlines()
        names = [line.split()[0] for line in lines if line.startswith("test262/")]
        if f"test262/{failing}" not in names:
            raise Failed(f"{failing} did not run")
        return names.index(f"test262/{failing}") + 1

    yield Row("all of test262: the place among the results of the test that failed last time", median(options.runs(5), place), target=10)


BENCHMARKS = [quickjs, warm_node, warm_rhino, last_failure]
