"""What a second machine gains on real work: Duktape runs test262, and each machine has a core of its own."""

import argparse
import json
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from measuring import Failed, Row, need, ratio, run, seconds
from owners import start_machines, verdicts
from peers import Cluster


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
        yield ratio(f"{what}, against both cores in one machine", options.runs(7), with_list(with_peer), with_list(both_cores),
                    target=1.07)

        row = ratio("", 1, without_list(with_peer), without_list(alone))
        outcomes = list(verdicts(log).values())
        failures = sum(outcome not in ("pass", "skip") for outcome in outcomes)
        row.what = (f"Duktape, {len(outcomes):,} runs without a list, of which {failures:,} fail, including "
                    f"{outcomes.count('timeout')} hangs: two machines against one")
        yield row


BENCHMARKS = [real_cores]
