#!/usr/bin/env python3
"""Compares warm and cold verdicts on a random sample of test262, and prints the ratio of their CPU times.

usage: warm.py RUNNER TEST262 FILES OPTION...    the options choose the engine, as in --shell js --host sm

The cold run records its failures, as a project would. The warm run must then be green, with the same outcomes and no
flaky test. Exits with 1 otherwise.
"""
import json
import random
import resource
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

Event = dict[str, Any]


def sample(checkout: Path, count: int) -> list[str]:
    """Returns the names of random tests. Of 2,000, about 170 are negative, and 30 are modules."""
    tests = checkout / "test"
    files = sorted(file for file in tests.rglob("*.js") if "_FIXTURE" not in file.name)
    return [f"test262/{file.relative_to(tests).with_suffix('')}" for file in random.Random(1).sample(files, count)]


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(command: list[str], log: Path) -> tuple[int, float, dict[str, Event]]:
    """Returns the exit code, the CPU time, and the last event of each test."""
    before = cpu_seconds()
    ran = subprocess.run([*command, "--events", log], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    seconds = cpu_seconds() - before
    if ran.returncode != 0:
        print(ran.stdout[-3000:], ran.stderr[-3000:], sep="\n")
    events = map(json.loads, log.read_text().splitlines())
    return ran.returncode, seconds, {event["id"]: event for event in events if event["type"] == "test_finished"}


def main() -> bool:
    runner, checkout, count, *engine = sys.argv[1:]
    with tempfile.TemporaryDirectory() as scratch:
        tests, known, log = (Path(scratch, name) for name in ("tests.txt", "known.txt", "events.ndjson"))
        tests.write_text("\n".join(sample(Path(checkout), int(count))))
        known.touch()
        command = [runner, "--root", checkout, "--no-config", "--no-history", "--no-network", "--quiet", "--stacks=0"]
        command += [f"--test-list={tests}", f"--expectations={known}", "--flaky=fail", *engine]
        cold_code, cold_seconds, cold = run([*command, "--write-expectations"], log)
        warm_code, warm_seconds, warm = run([*command, "--warm"], log)
    different = [name for name in sorted({*cold, *warm}) if cold.get(name, {}).get("outcome") != warm.get(name, {}).get("outcome")]
    shared = sum(bool(event.get("process", {}).get("warm")) for event in warm.values())
    print(f"{len(cold)} runs, {shared} of them warm, {len(different)} different: {' '.join(different[:10])}")
    print(f"CPU time: {warm_seconds:.1f} s warm, {cold_seconds:.1f} s cold, a ratio of {warm_seconds / cold_seconds:.2f}")
    return cold_code == warm_code == 0 and shared > 0 and not different


sys.exit(not main())
