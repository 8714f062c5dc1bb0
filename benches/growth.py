"""How the cost of selecting, matching and judging grows with the input."""

import random
import resource
import time
from argparse import Namespace
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

from measuring import Row, median, need, ratio, run
from peers import Cluster, stub_tree, until_joined

LISTED = "kind = 'list'\nlist = 'cat names'\ncommand = 'true {flags} {name}'\nvariants = true\n"
CHECKED = "files = '*.txt'\ncommand = 'cat {file}.out'\njudge.expected = '{file}'\njudge.compare = 'filecheck'\n"

# Writes an input of some size into a project, and returns the arguments that use it.
Input = Callable[[Path, int], list[str]]


def write_lines(path: Path, lines: Iterable[str]) -> None:
    path.write_text("".join(f"{line}\n" for line in lines))


def name(number: int) -> str:
    return f"language/group-{number // 50}/test-{number}-basic"


def list_tests(root: Path, count: int) -> None:
    (root / "test/s/suite.toml").write_text(LISTED)
    write_lines(root / "names", map(name, range(count)))


def patterns(root: Path, size: int) -> list[str]:
    """20 patterns and 4,000 tests"""
    list_tests(root, 4000 * size)
    write_lines(root / "list", (f"s/*/group-{n // 50}/test-{n}-*" for n in range(0, 4000 * size, 200)))
    return ["--list", "--expectations", "list"]


def prefixes(root: Path, size: int) -> list[str]:
    """500 prefixes and 50,000 tests"""
    list_tests(root, 50_000 * size)
    write_lines(root / "list", (f"s/language/group-{2 * n}/" for n in range(500 * size)))
    return ["--list", "--expectations", "list"]


def printed_names(root: Path, size: int) -> list[str]:
    """50 printed names among 50,000 tests"""
    list_tests(root, 50_000)
    write_lines(root / "list", (f"s/{name(97 * n)} (default)" for n in range(50 * size)))
    return ["--list", "--test-list", "list"]


def status_rules(root: Path, size: int) -> list[str]:
    """5,000 status rules that end in `*`"""
    list_tests(root, 1000)
    write_lines(root / "test/s/s.status", ["[[ALWAYS, {", *(f"'{name(n)}*': [SLOW]," for n in range(5000 * size)), "}]]"])
    return ["--list"]


def identical_checks(root: Path, size: int) -> list[str]:
    """100 identical CHECK-DAG lines"""
    (root / "test/s/suite.toml").write_text(CHECKED)
    write_lines(root / "test/s/a.txt", ["CHECK-DAG: same"] * 100 * size)
    write_lines(root / "test/s/a.txt.out", ["same"] * 100 * size)
    return []


def precise_cpu_time(runner: Path, root: Path, args: list[str]) -> float:
    """Like `cpu_time`, whose clock ticks are too coarse for the small inputs."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run([runner, "--no-config", "--no-network", *args], cwd=root)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def growth(options: Namespace, work: Path) -> Iterator[Row]:
    """CPU time for ten times the patterns, prefixes, printed names, status rules and CHECK-DAG lines"""
    inputs: list[Input] = [patterns, prefixes, printed_names, status_rules, identical_checks]
    for write in inputs:
        runs = []
        for size in 10, 1:
            root = work / f"{write.__name__}-{size}"
            (root / "test/s").mkdir(parents=True)
            runs.append(partial(precise_cpu_time, options.runner, root, ["--no-history", *write(root, size)]))
        yield ratio(f"CPU time for ten times {write.__doc__}", options.runs(5), runs[0], runs[1], target=15)


def selection(options: Namespace, work: Path) -> Iterator[Row]:
    """what many patterns and printed names add to listing test262"""
    root = need(options.test262, "--test262")

    def listing(*args: str) -> float:
        """The warm-up run fills the cache of frontmatter, which `--no-history` would turn off."""
        return float(median(options.runs(5), lambda: precise_cpu_time(options.runner, root, ["--list", *args])))

    names = run([options.runner, "--no-config", "--list"], cwd=root).decode().splitlines()
    chosen = random.Random(7).sample(names, 5000)
    write_lines(work / "names", chosen)
    write_lines(work / "patterns", sorted({f"test262/*/{line.split()[0].rpartition('/')[2]}" for line in chosen[:100]}))
    plain = listing()
    yield Row("CPU time of listing test262", plain, "s")
    yield Row("added by 100 patterns", listing("--expectations", str(work / "patterns")) - plain, "s", target=0.5)
    yield Row("added by 5,000 printed names", listing("--test-list", str(work / "names")) - plain, "s", target=0.5)


def joining(options: Namespace, work: Path) -> Iterator[Row]:
    """how the wait for a peer grows with the number of unchanged files"""
    small = 200 if options.quick else 20_000
    roots = []
    for count in 10 * small, small:
        root = stub_tree(work / str(count), ["one"])
        for number in range(count):
            file = root / "data" / str(number // 100) / str(number)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"{number} of {count}")
        roots.append(root)
    # The runner does not trust more recent timestamps, and would reread these files in every run.
    time.sleep(3)
    with Cluster(options, work) as cluster:
        cluster.add_peers(1)
        joins = [partial(until_joined, cluster.on_peers(root, "--inputs=data")) for root in roots]
        for join in joins:
            join()
        what = f"until a peer is ready: {10 * small:,} unchanged files, against {small:,}"
        yield ratio(what, options.runs(5), joins[0], joins[1], target=15)


BENCHMARKS = [growth, selection, joining]
