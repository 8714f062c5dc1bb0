"""Shared benchmark helpers: interleaved timing of commands, and the rows of the result table."""

import dataclasses
import os
import shlex
import statistics
import subprocess
import time


class Lacking(Exception):
    """A benchmark needs something that this machine does not have, or that was not given."""


class Failed(Exception):
    """A command did not do the work that was to be measured."""


def need(thing, name):
    if not thing:
        raise Lacking(name)
    return thing


@dataclasses.dataclass
class Row:
    """One measurement. Lower is better, and `target` is the maximum acceptable value."""

    what: str
    value: float
    unit: str = ""
    target: float | None = None
    detail: str = ""

    @property
    def missed(self):
        return self.target is not None and self.value > self.target

    def __str__(self):
        figure = f"{rounded(self.value)} {self.unit}".strip()
        if self.missed:
            figure = f"**{figure}** (missed)"
        target = "" if self.target is None else f"{self.target:g} {self.unit}".strip()
        return f"| {self.what} | {figure} | {target} | {self.detail} |"


def rounded(value):
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def compile_c(source, program):
    subprocess.run(["cc", "-O2", "-static", "-s", "-x", "c", "-", "-o", program], input=source.encode(), check=True)
    return program


def run(command, good=(0,), cwd=None, stdout=subprocess.PIPE):
    """Runs a command, which must exit with one of the codes in `good`. Returns its output."""
    done = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=stdout, stderr=subprocess.PIPE)
    if done.returncode not in good:
        words = shlex.join(map(str, command))
        raise Failed(f"exit code {done.returncode}: {words}\n{done.stderr.decode(errors='replace')[-2000:]}")
    return done.stdout


def seconds(command, good=(0,), cwd=None):
    """Returns the wall time of a command whose output is discarded."""
    start = time.perf_counter()
    run(command, good, cwd, stdout=subprocess.DEVNULL)
    return time.perf_counter() - start


def cpu_time(command, good=(0,), cwd=None):
    """Returns the CPU seconds of a command and its children."""
    before = os.times()
    run(command, good, cwd)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def median(runs, measure):
    """Returns the median of `runs` measurements, after one warm-up run."""
    measure()
    return statistics.median(measure() for _ in range(runs))


def ratio(what, runs, ours, theirs, target=None):
    """Times `ours` and `theirs` alternately (A B, B A, ...), so that drift in the machine's speed affects both equally."""
    pairs = []
    for number in range(runs):
        if number % 2 == 0:
            our_time = ours()
            their_time = theirs()
        else:
            their_time = theirs()
            our_time = ours()
        pairs.append((our_time, their_time))
    ratios = [our_time / their_time for our_time, their_time in pairs]
    our_median, their_median = map(statistics.median, zip(*pairs))
    detail = f"{rounded(our_median)} s against {rounded(their_median)} s"
    if runs > 1:
        detail += f"; {runs} pairs, {min(ratios):.2f} to {max(ratios):.2f}"
    return Row(what, statistics.median(ratios), target=target, detail=detail)
