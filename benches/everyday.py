"""Everyday commands with all of test262, a long list of known failures and ten full records."""

import json
import os
import random
import shutil
import signal
import subprocess
import time
from subprocess import DEVNULL

from local import PEAK_MEMORY, RUN_ALL, on_tree
from measuring import Failed, Row, compile_c, cpu_time, median, need, ratio, run, seconds

RECORDS = 10
INTERRUPT_SECONDS = 5
# The share of the files that are made to fail. With the negative tests, about 18,000 tests fail.
BROKEN_SHARE = 0.1
PASSING = "language/expressions/addition/S11.6.1_A1"
FAILING = "language/expressions/addition/S11.6.1_A2.1_T1"
EDITED = "language/statements/with/S12.10_A1.1_T1"
WATCHED = "language/expressions/addition/S11.6.1_A2.1_T2"
MISSPELLED = "test262/language/expressions/adition/S11.6.1_A1"
WAITING = "Waiting for the engine or a test to change"
# The most that a change may cost, as a ratio to the old build.
NO_SLOWER = 1.05

# Runs no JavaScript. It fails tests that are marked as broken, and runner's smoke test for errors, which has no frontmatter.
ENGINE = r"""
#include <stdio.h>
#include <string.h>
static char text[1 << 22];
int main(int argc, char **argv) {
  FILE *file = fopen(argv[argc - 1], "r");
  if (!file || !fread(text, 1, sizeof text - 1, file)) return 0;
  if (strstr(text, "// BROKEN") || (!strstr(text, "/*---") && strstr(text, "throw"))) {
    fputs("TypeError: not implemented\n", stderr);
    return 1;
  }
  puts("Test262:AsyncTestComplete\nTest262:End");
  return 0;
}
"""

HOST = r"""
can-block = true
error = '(?m)^(?P<type>\w*Error)\b'
error-type = "name"
script = { args = ["%{compiled}"], file = "%{strict}%{harness}%{test}" }
"""


def append(root, test, line):
    with open(root / "test" / f"{test}.js", "a") as file:
        file.write(f"\n{line}\n")


class Project:
    """One build of runner on the shared checkout, with its own history, records and cache."""

    def __init__(self, runner, work, cache):
        self.root = work / "test262"
        self.cache = cache
        self.events = work / "events.ndjson"
        self.page = cache / "report.html"
        self.peak = work / "peak"
        self.runner = [shutil.which("env"), f"XDG_CACHE_HOME={cache}", runner]
        engine = ["--shell", work / "engine", "--host", work / "host.toml", "--expectations", work / "known.txt"]
        self.words = on_tree(runner, self.root, "--no-network", *RUN_ALL, *engine)[1:]

    def command(self, *words):
        return [*self.runner, *words, *self.words]

    def fill_history(self):
        """Runs all tests, and returns the peak memory in MiB. Copies of the record stand in for further runs."""
        kibibytes = int(run([self.peak, *self.command()]))
        [record] = self.cache.glob("**/*.ndjson.zst")
        self.store = record.parent
        for number in range(2, RECORDS + 1):
            shutil.copy(record, self.store / f"{number}.ndjson.zst")
        self.full_records = set(self.store.iterdir())
        return kibibytes / 1024

    def forget_later_records(self):
        """Removes the records of the measured runs, which would soon evict the full ones."""
        for record in set(self.store.iterdir()) - self.full_records:
            record.unlink()

    def seconds(self, *words, exit_code=0):
        self.forget_later_records()
        return seconds(self.command(*words), good=(exit_code,))

    def read_records(self, *words: object) -> float:
        """Returns the seconds of a command that takes no options of a run."""
        self.forget_later_records()
        return seconds([*self.runner, *words, "--root", self.root])

    def report(self, number: int = 1) -> float:
        """Writes the HTML report of a full run. Returns the seconds that it takes. Only run 1 has no predecessor."""
        return self.read_records("runs", "replay", str(number), "--html", self.page)

    def edit_under_watch(self) -> float:
        """Returns the seconds from an edit of a test to the end of the run that `--watch` starts."""
        self.forget_later_records()
        command = self.command("--watch", WATCHED)
        with subprocess.Popen(command, stdin=DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as runner:
            ends = (line for line in runner.stdout if WAITING in line)
            next(ends)
            # A user's edit comes at any point between two polls.
            time.sleep(1.5 + random.random())
            edited = time.perf_counter()
            append(self.root, WATCHED, "// Edited.")
            next(ends)
            took = time.perf_counter() - edited
            runner.send_signal(signal.SIGINT)
            runner.communicate()
        return took

    def interrupt(self, *words):
        """Interrupts a full run that is well under way. Returns the seconds until it exits."""
        self.forget_later_records()
        with subprocess.Popen(self.command(*words), stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL) as runner:
            time.sleep(INTERRUPT_SECONDS)
            interrupted = time.perf_counter()
            runner.send_signal(signal.SIGINT)
        if runner.returncode != 3:
            raise Failed(f"an interrupted run exited with code {runner.returncode}")
        return time.perf_counter() - interrupted

    def beside_full_run(self, *words):
        """Returns the slowest time of a command that is repeated for as long as a full run lasts."""
        times = []
        with subprocess.Popen(self.command(), stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL) as runner:
            while runner.poll() is None:
                times.append(seconds(self.command(*words)))
                time.sleep(1)
        return max(times)

    def first_starts(self):
        """Returns the events of the tests that a full run starts first."""
        self.interrupt("--events", self.events)
        return [json.loads(line) for line in self.events.read_text().splitlines() if '"test_started"' in line]

    def until_first_start(self):
        begun = time.time()
        return self.first_starts()[0]["time_us"] / 1e6 - begun


def write_checkout(options, work):
    """Copies test262 and breaks a random part of it."""
    root = work / "test262"
    for name in ("harness", "test/language" if options.quick else "test"):
        shutil.copytree(options.test262 / name, root / name)
    shutil.copy(options.test262 / "features.txt", root)
    tests = {str(file.relative_to(root / "test").with_suffix("")) for file in root.glob("test/**/*.js")}
    tests = sorted(tests - {PASSING, FAILING, EDITED, WATCHED})
    for test in random.Random(7).sample(tests, int(BROKEN_SHARE * len(tests))):
        append(root, test, "// BROKEN")
    compile_c(ENGINE, work / "engine")
    compile_c(PEAK_MEMORY, work / "peak")
    (work / "host.toml").write_text(HOST)
    (work / "known.txt").touch()


def everyday(options, work):
    """everyday commands with all of test262 and ten full records"""
    need(options.test262, "--test262")
    write_checkout(options, work)
    new = Project(options.runner, work, work / "new")
    old = options.against and Project(options.against, work, work / "old")
    run(new.command("--no-history", "--write-expectations", work / "known.txt"))
    memory = new.fill_history()
    if old:
        old_memory = old.fill_history()
        yield Row("peak memory of a full run: new against old", memory / old_memory, detail=f"{memory:.0f} MiB against {old_memory:.0f} MiB")
    else:
        yield Row("peak memory of a full run", memory, "MiB")
    os.sync()

    def row(what, measure, runs=5, target=None):
        if old:
            return ratio(f"{what}: new against old", options.runs(runs), lambda: measure(new), lambda: measure(old), NO_SLOWER)
        return Row(what, median(options.runs(runs), lambda: measure(new)), "s", target)

    yield row("one test", lambda project: project.seconds(PASSING), runs=15)
    yield row("`why`", lambda project: project.seconds("why", PASSING), runs=7, target=1)
    yield row("`why` with a misspelled name", lambda project: project.seconds("why", MISSPELLED, exit_code=2))
    yield row("`history TEST`", lambda project: project.seconds("history", PASSING), runs=15)
    yield row("`diff` of two full runs", lambda project: project.read_records("diff"), runs=3)
    yield row("the HTML report of a full run, with a predecessor", lambda project: project.report(RECORDS), runs=3)
    yield row("the HTML report of a full run", Project.report, runs=3)
    size = new.page.stat().st_size / 1e6
    if old:
        old_size = old.page.stat().st_size / 1e6
        yield Row("its size: new against old", size / old_size, detail=f"{size:.3f} MB against {old_size:.3f} MB")
    else:
        yield Row("its size", size, "MB")
    yield row("from an edit to its result in `--watch`", Project.edit_under_watch, runs=9)
    append(new.root, FAILING, "// BROKEN")
    yield row("one failing test with `--html`", lambda project: project.seconds(FAILING, "--html", work / "page.html", exit_code=1), runs=31, target=1)
    yield row("`--rerun-failed` with one failing file", lambda project: project.seconds("--rerun-failed", exit_code=1))

    # A test that has just failed would start before the listing is complete.
    shutil.copy(options.test262 / "test" / f"{FAILING}.js", new.root / "test" / f"{FAILING}.js")
    for project in filter(None, [new, old]):
        project.seconds(FAILING, WATCHED)
    yield row("until the first test of a full run starts", Project.until_first_start, runs=11)
    yield row("from Ctrl-C to the exit", Project.interrupt, runs=21)
    append(new.root, EDITED, "// Edited.")
    names = [start["test"]["name"] for start in new.first_starts()]
    yield Row("tests that start before an edited one in `language/`", [*names, EDITED].index(EDITED), target=99)


def history(options, work):
    """what writing the history of all of test262 costs the run, and other commands meanwhile"""
    need(options.test262, "--test262")
    write_checkout(options, work)
    new = Project(options.runner, work, work / "new")
    old = Project(options.against, work, work / "old")
    run(new.command("--no-history", "--write-expectations", work / "known.txt"))
    yield ratio("CPU time of a full run: new against old", options.runs(4),
                lambda: cpu_time(new.command()), lambda: cpu_time(old.command()), target=1.03)
    for what, words in ("one test", [PASSING]), ("`history`", ["history", PASSING]):
        new_time = new.beside_full_run(*words)
        old_time = old.beside_full_run(*words)
        yield Row(f"{what} during a full run, at worst: new minus old", new_time - old_time, "s", target=0.5,
                  detail=f"{new_time:.2f} s against {old_time:.2f} s")
