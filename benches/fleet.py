"""Benchmarks of large fleets: real workers on this machine, with tests that only sleep."""

import argparse
import heapq
import random
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from latency import Latency
from measuring import Row, ratio, seconds

LOCAL_SLOTS = 2


def make_tree(directory, scripts):
    suite = directory / "tree/test/s"
    suite.mkdir(parents=True)
    (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.sh"\ncommand = "bash {file}"\n')
    for number, script in enumerate(scripts):
        (suite / f"{number:05}.sh").write_text(script + "\n")


def command(options, directory, workers, remote_slots, local_slots=LOCAL_SLOTS):
    """Returns the command that runs the tree. Its time includes starting the workers."""
    words = [options.runner, "--root", directory / "tree", "--no-config", "--no-history", "--order=listed", "--max-fail=0"]
    latency = Latency(options.latency, directory)
    for number in range(workers):
        worker = [options.runner, "worker", f"-j{remote_slots // workers}", "--store", directory / f"store{number}"]
        words += ["--launch", latency.launch(worker)]
    return [*words, f"--local-jobs={local_slots}"]


def cross_checks(options, work):
    """what checking failures costs when many tests fail"""
    count = 200 if options.quick else 3000

    # This is the most expensive of the scenarios that the scheduler's tests simulate.
    def measure(setting):
        directory = work / setting
        make_tree(directory, (f"sleep 1; exit {int(number % 10 < 3)}" for number in range(count)))
        words = command(options, directory, workers=6, remote_slots=60)
        return seconds([*words, f"--confirm-failures={setting}"], good=(1,))

    what = f"{count:,} tests of 1 s, 30 % failing, on six workers, against `--confirm-failures off`"
    yield ratio(what, 1, lambda: measure("on"), lambda: measure("off"), target=1.5)


def many_failures(options: argparse.Namespace, work: Path) -> Iterator[Row]:
    """the gain from three workers if most tests fail, and no list has them"""
    count, slots = (40, 2) if options.quick else (1280, 8)
    dice = random.Random(1)
    failing = set(dice.sample(range(count), count * 6 // 10))
    for causes, what in (3, "three causes"), (count, "a cause each"):
        # Numbers are no part of a cause, so the messages have letters instead.
        names = [str(number % causes).translate(str.maketrans("0123456789", "abcdefghij")) for number in range(count)]
        directory = work / str(causes)
        make_tree(directory, ("sleep 0.25" + f"; echo 'Error: no_{name} is missing' >&2; exit 1" * (number in failing)
                              for number, name in enumerate(names)))
        alone = count * 0.25 / slots
        # The second run starts with the failures of the first.
        words = [word for word in command(options, directory, 3, 3 * slots, slots) if word not in ("--no-history", "--order=listed")]
        for run in "first", "second":
            took = seconds(words, good=(1,))
            yield Row(f"{count:,} tests of 0.25 s, 60 % failing with {what}: the {run} run on four machines, against the sleep of one",
                      took / alone, detail=f"{took:.1f} s against {alone:.1f} s")


def must_fail(options: argparse.Namespace, work: Path) -> Iterator[Row]:
    """the gain from workers if a tenth of the tests only have to fail, so that this machine runs them itself"""
    count = 20 if options.quick else 200
    make_tree(work, ["exec sleep 0.25"] * (count - count // 10))
    suite = work / "tree/test/t"
    suite.mkdir()
    (suite / "suite.toml").write_text('files = "*.sh"\ncommand = "bash {file}"\njudge.exit-code = "failure"\n')
    for number in range(count // 10):
        (suite / f"{number:05}.sh").write_text("sleep 0.25; exit 1\n")

    alone = partial(seconds, command(options, work, workers=0, remote_slots=0))
    for workers in 1, 3, 7:
        shared = partial(seconds, command(options, work, workers, remote_slots=workers * LOCAL_SLOTS))
        what = f"{count} tests of 0.25 s, of which a tenth only have to fail, on {workers + 1} machines, against one"
        yield ratio(what, 1, shared, alone)


def ideal_seconds(lengths, slots):
    """Returns how long the tests take in a shared queue without overhead."""
    free_at = [0] * slots
    for length in lengths:
        heapq.heapreplace(free_at, free_at[0] + length)
    return max(free_at)


def scaling(options, work):
    """eight tests of 4 to 12 s for each of 1,024 remote slots"""
    slots, workers = (8, 2) if options.quick else (1024, 32)
    dice = random.Random(slots)
    lengths = [round(dice.uniform(4, 12), 2) for _ in range(slots * (1 if options.quick else 8))]
    make_tree(work, (f"exec sleep {length}" for length in lengths))
    words = command(options, work, workers, slots)
    # In the first run, every worker writes its own copy of the suite. Real machines would do that in parallel.
    first = seconds(words)
    took = seconds(words)
    ideal = ideal_seconds(lengths, slots + LOCAL_SLOTS)
    what = f"{len(lengths):,} tests of 4 to 12 s on {slots:,} slots of {workers} workers, against the ideal"
    yield Row(what, took / ideal, target=1.11, detail=f"{took:.1f} s against {ideal:.1f} s; {first:.1f} s with empty caches")


BENCHMARKS = [cross_checks, many_failures, must_fail, scaling]
