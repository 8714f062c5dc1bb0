#!/usr/bin/env python3
"""Measures a release build and prints one table. It takes about an hour, on a machine that should be idle.

The exit code is 1 if a target is missed or a benchmark fails. A benchmark that lacks a tree or a program is listed below the table.
"""

import argparse
import datetime
import os
import platform
import re
import sys
import tempfile
from pathlib import Path

import against
import cores
import engines
import fleet
import growth
import local
import owners
import peers
from everyday import everyday
from measuring import Failed, Lacking, run

HERE = Path(__file__).resolve().parent
BEGIN = "<!-- The table begins: benches/run.py --write -->"
END = "<!-- The table ends. -->"
CURRENT = (cores.BENCHMARKS + local.BENCHMARKS + [everyday] + growth.BENCHMARKS + engines.BENCHMARKS + peers.BENCHMARKS
           + owners.BENCHMARKS + fleet.BENCHMARKS)


def path(text):
    return Path(text).resolve()


def parse_options():
    def described(title, benchmarks):
        return "\n".join([title, *(f"  {benchmark.__name__:14}{benchmark.__doc__}" for benchmark in benchmarks)])

    epilog = described("benchmarks:", CURRENT) + "\n\n" + described("with --against:", against.BENCHMARKS)
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("names", nargs="*", metavar="BENCHMARK", help="default: all")
    add("--v8", type=path, action="append", metavar="TREE",
        help="a tree of V8 9.2 or later (FLOTILLA_V8_TREES); of several, the last one runs mjsunit")
    add("--test262", type=path, default=os.environ.get("FLOTILLA_TEST262"), metavar="TREE", help="(FLOTILLA_TEST262)")
    add("--node", type=path, default=os.environ.get("FLOTILLA_NODE_TREE"), metavar="TREE", help="with a build, for --against (FLOTILLA_NODE_TREE)")
    add("--quickjs", type=path, nargs=2, metavar=("TREE", "BUILD"), help="quickjs-ng, and the directory of its qjs, run-test262 and quickjs-warm")
    add("--shell", action="append", help="an engine for `forks`: an absolute path with any flags, or `builtin`")
    add("--sample", type=int, default=2000, metavar="N", help="the number of random files for `forks`; default: 2000")
    add("--runner", type=path, default=HERE.parent / "target/release/runner", help="default: target/release/runner")
    add("--peerd", type=path, help="default: beside the runner")
    add("--against", type=path, metavar="OLD_RUNNER", help="measure side by side with another build, and compare the listings")
    add("--latency", type=int, default=0, metavar="MS", help="add this to each round trip to a worker or a named peer; the targets assume 0")
    add("--quick", action="store_true", help="few tests and one run of each, to try the benchmarks; the figures mean nothing")
    add("--write", action="store_true", help="also put the table into benches/README.md")
    options = parser.parse_args()

    options.v8 = options.v8 or [path(tree) for tree in os.environ.get("FLOTILLA_V8_TREES", "").split()]
    options.peerd = options.peerd or options.runner.with_name("peerd")
    options.runs = lambda usual: 1 if options.quick else usual
    known = {benchmark.__name__: benchmark for benchmark in (against.BENCHMARKS if options.against else CURRENT)}
    if set(options.names) - set(known):
        parser.error(f"the benchmarks are {', '.join(known)}")
    options.benchmarks = [known[name] for name in options.names or known]
    if not options.runner.exists():
        parser.error(f"there is no {options.runner}: cargo build --release")
    if options.quickjs and engines.quickjs in options.benchmarks:
        for program in ("run-test262", "quickjs-warm"):
            if not (options.quickjs[1] / program).exists():
                parser.error(f"there is no {program} in {options.quickjs[1]}")
    if options.write and (options.against or options.quick or options.latency or options.names):
        parser.error("--write takes all benchmarks in full, of one build")
    return options


def heading(options):
    def version(runner):
        return run([runner, "--version"]).decode().splitlines()[0]

    builds = f"`{version(options.runner)}`"
    if options.against:
        builds += f" against `{version(options.against)}`"
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    machine = f"{os.cpu_count()} cores of {model[1] if model else platform.machine()}, Linux {platform.release()}"
    return f"{builds} on {machine}; load {os.getloadavg()[0]:.1f} at the start; {datetime.date.today()}."


def main():
    options = parse_options()
    lines = []

    def say(line):
        print(line, flush=True)
        lines.append(line)

    # The user's settings must not affect the results. NODE_EXTRA_CA_CERTS alone more than doubles the start-up time of node 20.
    kept = {name: os.environ[name] for name in ("PATH", "HOME", "TMPDIR") if name in os.environ}
    os.environ.clear()
    os.environ.update(kept, LANG="C.UTF-8")
    say(heading(options) + "\n\n| Benchmark | What | Measured | Target | Details |\n|---|---|---|---|---|")
    not_measured = []
    is_good = True
    for benchmark in options.benchmarks:
        with tempfile.TemporaryDirectory(prefix="flotilla-bench-") as work:
            os.environ.update(XDG_CACHE_HOME=f"{work}/cache", FLOTILLA_HOME=f"{work}/no-home")
            try:
                for row in benchmark(options, Path(work)):
                    say(f"| `{benchmark.__name__}` {row}")
                    is_good = is_good and not row.missed
            except Lacking as lacking:
                not_measured.append(f"{benchmark.__doc__} (needs `{lacking}`)")
            except (Failed, OSError) as failure:
                print(f"{benchmark.__name__}: {failure}", file=sys.stderr)
                not_measured.append(f"{benchmark.__doc__} (**failed**)")
                is_good = False
    if not_measured:
        say(f"\nNot measured: {'; '.join(not_measured)}.")

    if options.write:
        page = HERE / "README.md"
        before, _, rest = page.read_text().partition(BEGIN)
        _, _, after = rest.partition(END)
        page.write_text("\n".join([before + BEGIN, *lines, "", END + after]))
    return 0 if is_good else 1


if __name__ == "__main__":
    sys.exit(main())
