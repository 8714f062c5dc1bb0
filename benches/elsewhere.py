#!/usr/bin/env python3
"""The cost of ssh, Slurm and Remote Execution, with the real servers of tests/machines/elsewhere/site.sh. Needs root.

benches/elsewhere.py [ssh] [slurm] [remote] [--runs N] [--bin DIR]

ssh, slurm  20,000 tests that exit at once, there and on this machine, with two jobs; the time until the first result.
remote      200 tests of 50 ms, 8 at a time, with an engine of 40 MB: against a client that only executes the same commands.
            FLOTILLA_BUILDGRID names the virtual environment with BuildGrid; `.ci/full elsewhere` creates one.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from network import HERE, Bench

SERVER = "10.77.0.11:50051"
TESTS = 20_000


class Site:
    def __init__(self, bench):
        self.bench, self.dir = bench, Path(bench.dir)
        unshare = "unshare --pid --fork --kill-child --mount-proc --net --uts bash".split()
        self.process = subprocess.Popen([*unshare, f"{HERE}/../tests/machines/elsewhere/site.sh", self.dir], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, bufsize=1)
        (self.dir / "flotilla").mkdir()
        (self.dir / "flotilla/runner.toml").write_text(f"launch.ssh.args = ['-F', '{self.dir}/ssh_config']\n")
        self.enter = ["nsenter", *(f"--{kind}=/proc/{self.process.pid}/ns/{kind}" for kind in ("net", "uts")), "env",
                      f"XDG_CONFIG_HOME={self.dir}", f"XDG_CACHE_HOME={self.dir}/cache", f"SLURM_CONF={self.dir}/slurm.conf"]

    def do(self, line):
        print(line, file=self.process.stdin)
        if self.process.stdout.readline() != "ok\n":
            sys.exit(f"{line}:\n{(self.dir / 'site.log').read_text()[-2000:]}")

    def run(self, root, tests, *words):
        """The seconds until the first result and until the end, and the summary."""
        command = [*self.enter, f"{self.bench.bin}/runner", "--home", self.bench.own, "--root", root, "--variants=default",
                   "--no-history", "-p", "stream", *words]
        began, first, lines = time.monotonic(), None, []
        with subprocess.Popen(command, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL, text=True) as process:
            for line in process.stdout:
                if line.startswith("PASS"):
                    first, tests = first or time.monotonic() - began, tests - 1
                else:
                    lines.append(line)
        if process.returncode or tests:
            sys.exit(f"{' '.join(words)}: exit code {process.returncode}, {tests} results missing:\n{''.join(lines)}")
        return first, time.monotonic() - began, "".join(lines)

    def again(self, root, tests, *words):
        """The same for inputs that are there already."""
        first, wall, text = self.run(root, tests, "--local-jobs=0", *words)
        if "(nothing sent)" not in text:
            sys.exit(f"an unchanged tree was sent again:\n{text}")
        return first, wall


def stubs(site, runs, there):
    """For each pair of runs: the local time, the time until the first result there, and the whole time there."""
    root = site.bench.tree("stubs", [f"d{number // 1000}/t{number:05}" for number in range(TESTS)])
    site.run(root, TESTS, "--local-jobs=0", *there)
    seen = [(site.run(root, TESTS, "-j2")[1], *site.again(root, TESTS, *there)) for _ in range(runs)]
    print(f"| the same {TESTS} tests on this machine | {median(it[0] for it in seen):.2f} s | | |")
    return seen


def ssh(site, runs):
    site.do("start_sshd")
    seen = stubs(site, runs, ["--ssh=loopback*2"])
    site.bench.row("by ssh to loopback", median(it[2] for it in seen), 1.3, " s", median(it[2] / it[0] for it in seen))
    site.bench.row("the first result by ssh", median(it[1] for it in seen), 1.5, " s")


def slurm(site, runs):
    site.do("start_slurm")
    seen = stubs(site, runs, ["--slurm=1", "--slurm-args=-c 2 -w node1"])
    site.bench.row("on a pilot, from its first result", median(it[2] - it[1] for it in seen), 1.3, " s",
                   median((it[2] - it[1]) / it[0] for it in seen))
    print(f"| the first result from a pilot | {median(it[1] for it in seen):.2f} s | | |")


def remote(site, runs):
    venv = os.environ.get("FLOTILLA_BUILDGRID") or sys.exit("remote needs FLOTILLA_BUILDGRID")
    site.do(f"start_buildgrid {venv} 8")
    root = site.bench.tree("sleepers", [f"sleep-50-{number:03}" for number in range(200)])
    with open(f"{root}/out/d8", "ab") as engine:
        engine.write(os.urandom(40_000_000))
    there = [f"--remote=grpc://{SERVER}/main", "--remote-jobs=8"]
    client = [*site.enter, f"{venv}/bin/python", f"{HERE}/bare_client.py", SERVER, root]

    def bare():
        return float(subprocess.run(client, check=True, stdout=subprocess.PIPE).stdout)

    print(f"| the first run, which sends the engine | {site.run(root, 200, '--local-jobs=0', *there)[1]:.2f} s | | |")
    seen = [(bare(), site.again(root, 200, *there)[1]) for _ in range(runs)]
    print(f"| 200 actions of 50 ms by a bare client | {median(it[0] for it in seen):.2f} s | | |")
    site.bench.row("the same by --remote", median(it[1] for it in seen), 1.3, " s", median(it[1] / it[0] for it in seen))


def main():
    sections = {"ssh": ssh, "slurm": slurm, "remote": remote}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="*")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--bin", default=f"{HERE}/../target/release")
    args = parser.parse_args()
    if set(args.what) - set(sections):
        parser.error(f"there are {', '.join(sections)}")
    print("| what | seen (ratio) | target | |\n|---|---|---|---|")
    for name in args.what or sections:
        with tempfile.TemporaryDirectory() as dir:
            site = Site(Bench(os.path.abspath(args.bin), dir))
            with site.process:
                sections[name](site, args.runs)


if __name__ == "__main__":
    main()
