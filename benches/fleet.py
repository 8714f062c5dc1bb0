"""Benchmarks of large fleets: real workers on this machine, with tests that only sleep."""

import heapq
import random
import shlex
import tempfile
from pathlib import Path

from measuring import Row, ratio, seconds

LOCAL_SLOTS = 2


def make_tree(directory, scripts):
    suite = directory / "tree/test/s"
    suite.mkdir(parents=True)
    (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.sh"\ncommand = "bash {file}"\n')
    for number, script in enumerate(scripts):
        (suite / f"{number:05}.sh").write_text(script + "\n")


def command(options, directory, workers, remote_slots):
    """Returns the command that runs the tree. Its time includes starting the workers."""
    words = [options.runner, "--root", directory / "tree", "--no-config", "--no-history", "--order=listed", "--max-fail=0"]
    for number in range(workers):
        worker = [options.runner, "worker", f"-j{remote_slots // workers}", "--store", directory / f"store{number}"]
        words += ["--launch", shlex.join(map(str, worker))]
    return [*words, f"--local-jobs={LOCAL_SLOTS}"]


def cross_checks(options, work):
    """What checking failures costs, with 60 remote slots (20 minutes)"""
    count = 200 if options.quick else 3000
    scenarios = [
        ("green", 1.03, lambda number: "exec sleep 1"),
        ("1 % of executions flaky", 1.15, lambda number: "sleep 1; ((RANDOM % 100))"),
        ("30 % failing", 1.5, lambda number: f"sleep 1; exit {int(number % 10 < 3)}"),
        ("1 % hanging for 10 s", 1.5, lambda number: "exec sleep 100" if number % 100 == 7 else "exec sleep 1"),
    ]
    for name, target, script in scenarios:
        for workers, fleet in [(6, "six workers"), (1, "one worker")]:

            def measure(setting):
                with tempfile.TemporaryDirectory(dir=work) as directory:
                    make_tree(Path(directory), map(script, range(count)))
                    words = command(options, Path(directory), workers, 60)
                    good = (0,) if name == "green" else (0, 1)
                    return seconds([*words, "--timeout=10", f"--confirm-failures={setting}"], good)

            what = f"{count:,} tests of 1 s, {name}, on {fleet}, against `--confirm-failures off`"
            yield ratio(what, 1, lambda: measure("on"), lambda: measure("off"), target)


def ideal_seconds(lengths, slots):
    """Returns how long the tests take in a shared queue without overhead."""
    free_at = [0] * slots
    for length in lengths:
        heapq.heapreplace(free_at, free_at[0] + length)
    return max(free_at)


def scaling(options, work):
    """Eight tests of 4 to 12 s for each slot, on 8 to 1,024 remote slots (10 minutes)"""
    sizes = [(8, 2), (64, 8), (256, 16), (1024, 32)]
    for slots, workers in sizes[:1] if options.quick else sizes:
        dice = random.Random(slots)
        lengths = [round(dice.uniform(4, 12), 2) for _ in range(slots * (1 if options.quick else 8))]
        with tempfile.TemporaryDirectory(dir=work) as directory:
            make_tree(Path(directory), (f"exec sleep {length}" for length in lengths))
            words = command(options, Path(directory), workers, slots)
            # In the first run, every worker writes its own copy of the suite. Real machines would do that in parallel.
            first = seconds(words)
            took = seconds(words)
        ideal = ideal_seconds(lengths, slots + LOCAL_SLOTS)
        detail = f"{took:.1f} s against {ideal:.1f} s: an efficiency of {ideal / took:.2f}, or {ideal / first:.2f} with empty caches"
        yield Row(f"{slots:,} slots on {workers} workers, against the ideal", took / ideal, target=1.11, detail=detail)


BENCHMARKS = [cross_checks, scaling]
