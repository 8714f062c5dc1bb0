"""Benchmarks in which several developers use one cluster at the same time, each against `--no-network`."""

import dataclasses
import json
import os
import random
import shutil
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from measuring import Failed, Row, need, run, seconds
from peers import Cluster, loopback_discovery, stub_tree, wait_for_peers

MACHINES = 4
SLOTS = 4


@dataclasses.dataclass
class Owner:
    """One developer's run. All times are in seconds."""

    start: float
    tests: list
    heavy_tests: tuple = ()
    is_measured: bool = True


def scenarios():
    """Yields a description, the target for the worst ratio, and the owners."""
    dice = random.Random(0)

    def tests(count, shortest, longest):
        return [dice.uniform(shortest, longest) for _ in range(count)]

    everybody = range(MACHINES)
    others = range(1, MACHINES)
    yield "one owner, three idle machines", 0.55, [Owner(0, tests(100, 0.2, 0.6))]
    yield "one owner, while the others run a single long test", 0.55, [
        Owner(0.5, tests(140, 0.2, 0.5)), *(Owner(0, [9], is_measured=False) for _ in others)]
    yield "four owners, tests of 0.1 to 0.5 s", 1.15, [Owner(0.5 * at, tests(120, 0.1, 0.5)) for at in everybody]
    yield "four owners, tests of 3 s", 1.15, [Owner(0.1 * at, [3] * 12) for at in everybody]
    yield "one owner with tests of 7 s, three with tests of 1 to 3 s", 1.15, [
        Owner(0, [7] * 12), *(Owner(1 + 0.5 * at, tests(14, 1, 3)) for at in others)]
    yield "four owners, each with two HEAVY tests", 1.15, [
        Owner(0.7 * at, tests(40, 0.2, 0.6), tests(2, 3, 4)) for at in everybody]


def start_machines(cluster, count, slots):
    """Starts daemons that all trust each other. Their homes are in `cluster.running`."""
    discovery = loopback_discovery()
    cluster.add_peers(count - 1, slots, discovery)
    cluster.start(cluster.client, f"work.jobs={slots}", *discovery)
    wait_for_peers(cluster, count - 1)


def concurrently(commands, starts, good=(0,)):
    """Starts each command after its delay, and returns their wall times."""
    def delayed(command, start):
        time.sleep(start)
        return seconds(command, good)

    with ThreadPoolExecutor(len(commands)) as pool:
        return list(pool.map(delayed, commands, starts))


def owner_tree(root, owner, scale):
    names = []
    for kind, durations in ("light", owner.tests), ("heavy", owner.heavy_tests):
        names += [f"{kind}{number}/sleeps-{1000 * scale * duration:.0f}" for number, duration in enumerate(durations)]
    stub_tree(root, names)
    if owner.heavy_tests:
        (root / "test/mjsunit/mjsunit.status").write_text("[[ALWAYS, {'heavy*': [PASS, HEAVY]}]]\n")
    return root


def office(options, work):
    """four owners whose tests sleep, against --no-network"""
    with Cluster(options, work) as cluster:
        start_machines(cluster, MACHINES, SLOTS)
        for number, (what, target, owners) in enumerate(scenarios()):
            commands = []
            for owner, home in zip(owners, cluster.running):
                root = owner_tree(work / f"{number}-{home.name}", owner, 0.1 if options.quick else 1)
                commands.append(cluster.command(root, f"-j{SLOTS}", "--no-history", home=home))
            starts = [owner.start for owner in owners]
            local_times = concurrently([[*command, "--no-network"] for command in commands], starts)
            times = zip(owners, concurrently([[*command, "--network"] for command in commands], starts), local_times)
            worst, shared, local = max((shared / local, shared, local) for owner, shared, local in times if owner.is_measured)
            yield Row(f"{what}: the worst run, against `--no-network`", worst, target=target,
                      detail=f"{shared:.1f} s against {local:.1f} s")


def verdicts(log):
    events = map(json.loads, log.read_text().splitlines())
    return {event["id"]: event["outcome"] for event in events if event["type"] == "test_finished"}


def two_owners(options, work):
    """two owners with one core each run test262 on node, against --no-network"""
    tree = need(options.test262, "--test262")
    node = need(shutil.which("node"), "node")
    cores = sorted(os.sched_getaffinity(0))[:2]
    need(len(cores) == 2, "two cores")
    files = sorted(file for file in (tree / "test/built-ins").rglob("*.js") if "_FIXTURE" not in file.name)
    sample = random.Random(0).sample(files, 20 if options.quick else 300)
    logs = [work / f"{core}.ndjson" for core in cores]
    with Cluster(options, work) as cluster:
        start_machines(cluster, 2, 1)
        commands = []
        for core, home, log in zip(cores, cluster.running, logs):
            pid = json.loads(cluster.peerd(home, "status", "--json"))["pid"]
            run(["taskset", "--all-tasks", "--pid", "--cpu-list", str(core), str(pid)])
            commands.append(["taskset", "--cpu-list", str(core), options.runner, "--home", home, "--root", tree, "--no-config",
                             "--no-history", "--max-fail=0", "-j1", "--shell", node, "--events", log, *sample])
        ratios = []
        for _ in range(options.runs(3)):
            local_times = concurrently([[*command, "--no-network"] for command in commands], [0, 0], good=(0, 1))
            expected = list(map(verdicts, logs))
            times = concurrently(commands, [0, 0], good=(0, 1))
            if list(map(verdicts, logs)) != expected:
                raise Failed("the verdicts differ from those of --no-network")
            ratios.append(max(shared / local for shared, local in zip(times, local_times)))
    yield Row(f"{len(sample)} random test262 files on node: the worse of two runs, against `--no-network`",
              statistics.median(ratios), target=1.1, detail=f"{ratios[0]:.2f} with empty caches; {max(local_times):.0f} s locally")


BENCHMARKS = [office, two_owners]
