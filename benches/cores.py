"""What a second machine gains on real work: Duktape runs test262, and each machine has a core of its own."""

import argparse
import json
import os
import shutil
import statistics
from collections.abc import Callable, Iterator
from pathlib import Path

from measuring import Failed, Row, need, ratio, run, seconds
from owners import start_machines, verdicts
from peers import Cluster


def busy_seconds(cores: list[str], work: Callable[[], object]) -> float:
    """Returns how long these cores are busy during `work`. Unlike the time of a child, that includes the daemons."""

    def ticks() -> int:
        rows = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
        # The columns are user, nice, system, idle, iowait, irq and softirq.
        return sum(int(row[column]) for row in rows if row[0].removeprefix("cpu") in cores for column in (1, 2, 3, 6, 7))

    before = ticks()
    work()
    return (ticks() - before) / os.sysconf("SC_CLK_TCK")


def remote_test_count(log: Path) -> int:
    events = map(json.loads, log.read_text().splitlines())
    count = sum(event["type"] == "test_finished" and bool(event.get("peer")) for event in events)
    if not count:
        raise Failed("the peer ran no test")
    return count


def real_cores(options: argparse.Namespace, work: Path) -> Iterator[Row]:
    """test262 on Duktape, on two machines of one core each"""
    tree = need(options.test262, "--test262")
    duk = need(shutil.which("duk"), "duk")
    cores = [str(core) for core in sorted(os.sched_getaffinity(0))[:2]]
    need(len(cores) == 2, "two cores")
    tests = ["built-ins/Math"] if options.quick else ["built-ins/Object", "built-ins/String"]
    failing_tests = tests if options.quick else [*tests, "built-ins/Array"]
    log = work / "events.ndjson"
    known = work / "known.txt"
    run([options.runner, "host", "init", duk], cwd=work)

    with Cluster(options, work) as cluster:
        start_machines(cluster, 2, 1)
        peer, client = cluster.running
        for core, home in zip(cores, (client, peer)):
            pid = json.loads(cluster.peerd(home, "status", "--json"))["pid"]
            run(["taskset", "--all-tasks", "--pid", "--cpu-list", core, str(pid)])
        runner = [options.runner, "--home", client, "--root", tree, "--no-config", "--shell", duk,
                  "--host", work / "host.toml", "--events", log]
        alone = ["taskset", "--cpu-list", cores[0], *runner, "-j1", "--no-network"]
        with_peer = ["taskset", "--cpu-list", cores[0], *runner, "-j1"]
        both_cores = ["taskset", "--cpu-list", ",".join(cores), *runner, "-j2", "--no-network"]

        run([*both_cores, *tests, "--write-expectations", known])
        expected = verdicts(log)

        def with_list(command: list[object]) -> Callable[[], float]:
            def measure() -> float:
                took = seconds([*command, *tests, "--expectations", known])
                if verdicts(log) != expected:
                    raise Failed("the verdicts differ from those of the first run")
                return float(took)
            return measure

        def without_list(command: list[object]) -> Callable[[], float]:
            return lambda: seconds([*command, *failing_tests], good=(1,))

        what = f"Duktape, {len(expected):,} test262 runs with a list, on two machines"
        yield ratio(f"{what}, whose peer starts empty, against one", 1, with_list(with_peer), with_list(alone))
        yield ratio(f"{what}, against one", options.runs(7), with_list(with_peer), with_list(alone), target=0.6)

        def cost_of_remote_test() -> float:
            local = busy_seconds(cores, with_list(both_cores))
            shared = busy_seconds(cores, with_list(with_peer))
            return 1000 * (shared - local) / remote_test_count(log)

        costs = sorted(cost_of_remote_test() for _ in range(options.runs(7)))
        yield Row(f"{what}: CPU time that a remote test adds, against both cores in one machine", statistics.median(costs), "ms",
                  target=1.5, detail=f"{len(costs)} pairs, {costs[0]:.2f} to {costs[-1]:.2f}")

        row = ratio("", 1, without_list(with_peer), without_list(alone))
        outcomes = list(verdicts(log).values())
        failures = sum(outcome not in ("pass", "skip") for outcome in outcomes)
        row.what = (f"Duktape, {len(outcomes):,} runs without a list, of which {failures:,} fail, including "
                    f"{outcomes.count('timeout')} hangs: two machines against one")
        yield row


BENCHMARKS = [real_cores]
