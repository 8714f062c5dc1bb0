#!/usr/bin/env python3
"""Measures where people wait, prints one table, and marks what is over 5 % worse than the table in benches/README.md.

benches/speed.py [SECTION...] [--test262 DIR] [--v8 DIR] [--before DIR] [--bin DIR]

shell    all of test262 on the built-in shell (--test262)
warm     built-ins/Array on node with --warm, against `xargs -P2 node` (--test262, node)
start    an empty run, a run of one test, the first test, and memory (--v8: a tree of V8 13.8)
listing  all of test262; "cold" drops the system's caches (--test262, superuser)
sending  10,000 files to a peer, on tmpfs, against tar and zstd (--test262, --v8, zstd; superuser and tc for the slow link)
short    runs of 1 to 30 s, with three peers against without.

A section that lacks something is skipped with a message. The directories default to FLOTILLA_TEST262 and the last of
FLOTILLA_V8_TREES. --bin names our release binaries (default: target/release). --before names the release binaries of an older
version, which then alternate with ours. Lower is better in every row. The exit code is 1 if a row is worse. All of it takes
half an hour, on a machine that should be idle.
"""

import argparse
import json
import os
import platform
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import builds
import measuring
import network
import sync
import v8
import xargs

HERE = Path(__file__).resolve().parent
kept = {cells[1].strip(): cells[3] for line in (HERE / "README.md").read_text().splitlines() if len(cells := line.split("|")) == 7}
worse = []


class Lacking(Exception):
    """What a section needs."""


def need(thing, name):
    if not thing:
        raise Lacking(name)
    return thing


def row(what, values, unit="", target=None):
    """`values` are those of the older version, if there is one, and ours."""
    *before, now = values
    last = re.match(r"[ *]*([\d.]+)", kept.get(what, ""))
    marks = " (missed)" * (target is not None and now > target)
    if last and now > 1.05 * float(last[1]):
        worse.append(what)
        marks += f" WORSE than {last[1]}"
    shown = [f"{value:.3g}{unit}" for value in values]
    ratio = f"{now / before[0]:.2f}" if before and before[0] else ""
    print(f"| {what} | {shown[0] if before else ''} | {shown[-1]}{marks} | {ratio} | {'' if target is None else f'{target:g}{unit}'} |", flush=True)


def medians(runs, measure):
    """Calls measure(directory of binaries) for each version in turn. Returns the medians of each figure that it returns."""
    seen = [[measure(version) for version in args.versions] for _ in range(runs)]
    return [[statistics.median(run[at][figure] for run in seen) for at in range(len(args.versions))] for figure in range(len(seen[0][0]))]


def verdicts(version, root, *words):
    """Wall seconds, CPU seconds, and the verdict of each test."""
    command = [version / "runner", "--root", root, "--no-config", "--no-history", "--no-network", "-j2", "--exit-after-n-failures=0"]
    with tempfile.NamedTemporaryFile() as file:
        wall, cpu = measuring.run([*command, "--json-test-results", file.name, *words], good=(0, 1))
        found = json.loads(Path(file.name).read_text())["verdicts"]
    return wall, cpu, {(f"{dir}/{name}", variant): verdict for verdict, variants in found.items()
                       for variant, dirs in variants.items() for dir, names in dirs.items() for name in names}


def different(what, one, other):
    names = sorted(key for key in one.keys() | other.keys() if one.get(key) != other.get(key))
    row(what, [len(names)], target=0)
    for name in names[:10]:
        print(f"{name}: {one.get(name)}, then {other.get(name)} (of {len(one)})", file=sys.stderr)


def shell(_):
    root = need(args.test262, "--test262")

    def ordinary(version):
        # From the start of a process to its end. It has one thread, so that is at least its CPU time, with that of the fork.
        command = [version / "runner", "--root", root, "--no-config", "--no-history", "--no-network", "-j2", "--events=-"]
        lines = subprocess.run([*command, "--shard-count=10", "--shard-run=1"], capture_output=True).stdout.splitlines()
        ran = [event["process"] for event in map(json.loads, lines) if event["type"] == "test_finished" and "process" in event]
        return [statistics.median(process["duration_ns"] for process in ran) / 1e6]

    row("test262, built-in shell: median time of a run, of a tenth of all tests", *medians(1, ordinary), " ms", 1.0)
    runs = [verdicts(version, root) for version in args.versions]
    row("all of test262", [run[0] for run in runs], " s")
    if args.before:
        different("its verdicts that differ from the older version's", runs[0][2], runs[1][2])


def warm(work):
    root, node, area = need(args.test262, "--test262"), need(shutil.which("node"), "node"), "built-ins/Array"
    cold = verdicts(args.bin, root, "--shell", node, "--keep-compiled", work / "kept", area)
    files = [["--no-warnings", "--experimental-vm-modules", str(file)] for file in sorted((work / "kept").rglob("*.js"))
             if re.search(r"\.(default|strict|module)\.js$", file.name)]
    assert len(files) == len(cold[2]), (len(files), len(cold[2]))
    floor, _ = xargs.Xargs(work, node, files, may_die=True).run(root)
    wall, _, found = verdicts(args.bin, root, "--shell", node, "--warm=500", area)
    row(f"{area} on node, `--warm 500`, against xargs", [wall / floor], target=0.25)
    different("its verdicts that differ from cold ones", cold[2], found)


def start(work):
    tree = need(args.v8, "--v8")
    measuring.compile_c(v8.PEAK, work / "peak")
    for number in range(len(args.versions)):
        builds.write(tree, work / f"out{number}", "release")
    marking = v8.marking_build(work / "out0", work)

    def command(version, *words):
        out = work / f"out{args.versions.index(version)}"
        return [version / "runner", "--root", tree, "--outdir", out, "--no-config", "--exit-after-n-failures=0", "-j2", *words]

    def peak(*words):
        return medians(3, lambda version: [int(subprocess.check_output([work / "peak", *command(version, *words, "mjsunit")])) / 1024])

    row("an empty run, recorded", *medians(101, lambda version: [
        measuring.run(command(version, "--slow-tests=run", "intl"), good=(0, 2))[0] * 1000]), " ms", 6)
    row("a run of one test, recorded", *medians(101, lambda version: [
        measuring.run(command(version, "--variants=default", "intl/not-constructors"), good=(0,))[0] * 1000]), " ms")
    row("the first test of V8 13.8 starts", *medians(21, lambda version: [
        v8.until_first_test(command(version, "--outdir", marking), work)]), " ms", 30)
    row("peak memory of mjsunit, `--no-record`", *peak("--no-record"), " MiB", 14)
    row("peak memory of mjsunit, recorded", *peak(), " MiB", 20)


def listing(work):
    root = need(args.test262, "--test262")

    def seconds(version, cold=False):
        if cold:
            shutil.rmtree(work / "cache", ignore_errors=True)
            os.sync()
            Path("/proc/sys/vm/drop_caches").write_text("3")
        return measuring.run([version / "runner", "--root", root, "--no-config", "--list"], good=(0,))[:1]

    row("listing test262, warm", *medians(9, seconds), " s", 0.3)
    need(os.geteuid() == 0, "root, for a cold listing")
    row("listing test262, cold", *medians(3, lambda version: seconds(version, cold=True)), " s", 3)


def sending(_):
    tree, data, _ = need(args.v8, "--v8"), need(args.test262, "--test262"), need(shutil.which("zstd"), "zstd")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as scratch:
        root = f"{scratch}/tree"
        sync.make_tree(tree, root, 10_000, data / "test")
        # Younger files are read in every run.
        time.sleep(3)
        for rate in (None, "100mbit"):
            need(not rate or os.geteuid() == 0 and shutil.which("tc"), "root and tc, for the slow link")
            with sync.link(rate) as (inside, address):
                def once(version):
                    with tempfile.TemporaryDirectory(dir=scratch) as here:
                        by_tar = sync.tar(root, f"{here}/tar", inside, address)
                        machines = sync.Machines(version, here, inside, address)
                        try:
                            first, *_ = machines.run(root)
                            return first / by_tar, machines.from_link_to_test(root) * 1000
                        finally:
                            machines.close()

                first, again = medians(9 if rate else 31, once)
            row(f"first sync of 10,000 files, {'over 100 Mbit/s' if rate else 'directly'}, against tar and zstd", first, target=1)
            if not rate:
                row("unchanged tree: from the link to the first test", again, " ms", 60)


def short_runs(work, version, seconds):
    """The medians of nine runs alone and nine with peers."""
    bench = network.Bench(version, tempfile.mkdtemp(dir=work))
    root = bench.tree("tree", [f"sleep-100-{number:03}" for number in range(20 * seconds)])
    try:
        bench.start_with_own_daemon(3, 2)
        command = bench.command(root, "-j2", "--variants=default")
        pairs = [(bench.run([*command, "--no-network"])[0], bench.run(command)[0]) for _ in range(9)]
    finally:
        bench.stop_peers()
    return [statistics.median(times) for times in zip(*pairs)]


def short(work):
    # The tests only sleep, so all series can run at once.
    series = [(version, seconds) for seconds in (1, 2, 5, 8, 10, 30) for version in args.versions]
    with ThreadPoolExecutor(len(series)) as pool:
        seen = dict(zip(series, pool.map(lambda one: short_runs(work, *one), series)))
    for seconds in sorted({seconds for _, seconds in series}):
        ratios = [seen[version, seconds][1] / seen[version, seconds][0] for version in args.versions]
        row(f"a run of {seconds} s: with three peers against without", ratios, target=round(1.03 + 0.05 / seconds, 3))


sections = {section.__name__: section for section in (shell, warm, start, listing, sending, short)}
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("what", nargs="*", metavar="SECTION")
for name, default in [("test262", os.environ.get("FLOTILLA_TEST262")), ("before", None), ("bin", f"{HERE}/../target/release"),
                      ("v8", (os.environ.get("FLOTILLA_V8_TREES", "").split() or [None])[-1])]:
    parser.add_argument(f"--{name}", type=lambda path: Path(path).resolve(), default=default)
args = parser.parse_args()
if set(args.what) - set(sections):
    parser.error(f"the sections are {', '.join(sections)}")
args.versions = [args.before, args.bin] if args.before else [args.bin]
model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
print(f"{os.cpu_count()} cores of {model[1] if model else platform.machine()}, Linux {platform.release()}, load {os.getloadavg()[0]:.1f}\n")
print("| what | before | now | now/before | at most |\n|---|---|---|---|---|")
for name in args.what or sections:
    with tempfile.TemporaryDirectory() as work:
        os.environ["XDG_CACHE_HOME"] = f"{work}/cache"
        try:
            sections[name](Path(work))
        except Lacking as lacking:
            print(f"skipped: {name}: needs {lacking}", file=sys.stderr)
sys.exit(bool(worse))
