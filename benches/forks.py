"""Measures what forking test262's scripts from a started engine saves, against another build."""

import json
import random
import shlex
import shutil
from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from local import SOME_FAIL
from measuring import Row, cpu_time, need, ratio, run

# A file is ordinary if each of its runs takes less than this many seconds on a release build of qjs.
ORDINARY = 0.02


def copy_tests(source: Path, names: list[str], checkout: Path) -> None:
    """Makes a checkout of test262 with only these tests."""
    shutil.copytree(source / "harness", checkout / "harness")
    shutil.copy(source / "features.txt", checkout)
    for file in [*(source / "test" / f"{name}.js" for name in names), *source.glob("test/**/*_FIXTURE*")]:
        copy = checkout / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)


def ordinary_tests(options: Namespace, work: Path) -> list[str]:
    """Returns the ordinary files among --sample random ones, by timing them in new processes."""
    tests = need(options.test262, "--test262") / "test"
    files = sorted(file for file in tests.rglob("*.js") if "_FIXTURE" not in file.name)
    chosen = random.Random(189).sample(files, 100 if options.quick else options.sample)
    copy_tests(options.test262, [str(file.relative_to(tests).with_suffix("")) for file in chosen], work / "all")
    qjs = need(options.quickjs, "--quickjs")[1] / "qjs"
    run([options.runner, "--shell", qjs, "--no-network", "--no-fork-server", "--max-fail=0", "--events", work / "events"],
        SOME_FAIL, work / "all")
    slowest: dict[str, float] = {}
    for event in map(json.loads, (work / "events").read_text().splitlines()):
        if event["type"] == "test_finished" and event.get("process"):
            name = event["test"]["name"]
            slowest[name] = max(slowest.get(name, 0), event["process"]["duration_ns"] / 1e9)
    return sorted(name for name, duration in slowest.items() if duration < ORDINARY)


def set_up(runner: Path, shell: str, project: Path, checkout: Path) -> None:
    """Sets a project up as its maintainer would, with a host, a list and a history."""
    shutil.copytree(checkout, project / "test262")
    program, *flags = shlex.split(shell)
    run([runner, "init", "--shell", program, *(f"--extra-flags={flag}" for flag in flags)], cwd=project)
    run([runner, "--no-network", "--write-expectations"], SOME_FAIL, project)


def forks(options: Namespace, work: Path) -> Iterator[Row]:
    """ordinary files of test262 on each --shell"""
    shells = need(options.shell, "--shell")
    names = ordinary_tests(options, work)
    copy_tests(options.test262, names, work / "ordinary")
    for number, shell in enumerate(shells):
        builds = [(options.runner, work / f"new{number}"), (options.against, work / f"old{number}")]
        for runner, project in builds:
            set_up(runner, shell, project, work / "ordinary")
        what = f"{shell}, {len(names):,} ordinary files of test262: CPU time, new against old"
        new, old = (partial(cpu_time, [runner, "--no-network"], SOME_FAIL, project) for runner, project in builds)
        yield ratio(what, options.runs(3), new, old)
