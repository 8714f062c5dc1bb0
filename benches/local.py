"""Benchmarks on one machine. Each takes the options and an empty directory, and yields rows."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from pathlib import Path

from measuring import Failed, Row, compile_c, cpu_time, median, need, ratio, run, seconds

sys.path.append(str(Path(__file__).resolve().parent.parent / "tests" / "conformance"))
import builds  # noqa: E402
import trees  # noqa: E402

# With an engine that exits immediately, every known failure passes: more unexpected results than a run tolerates.
RUN_ALL = ["-j2", "--exit-after-n-failures=0"]
SOME_FAIL = (0, 1)

# Replaces python3. Before it answers a query of the only part, "0/1", it times that query in 16 parts.
TIME_PARTS = r"""#!/bin/bash
if [[ $* = *" --fast 0/1 "* ]]; then
  for part in {0..15}; do
    TIMED PYTHON "${@/#0\/1/$part/16}" >/dev/null || exit
  done
fi
exec PYTHON "$@"
"""

# A process inherits the peak memory of the one that forked it, and Python is larger than runner.
PEAK_MEMORY = r"""
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
int main(int argc, char **argv) {
  if (fork() == 0) {
    if (freopen("/dev/null", "w", stdout)) execv(argv[1], argv + 1);
    return 127;
  }
  int status;
  struct rusage usage;
  if (wait3(&status, 0, &usage) < 0 || !WIFEXITED(status)) return 127;
  printf("%ld\n", usage.ru_maxrss);
  return WEXITSTATUS(status);
}
"""

# An engine whose first run writes the time to the file MARK.
MARKING_ENGINE = r"""
#include <stdio.h>
#include <time.h>
int main(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  FILE *mark = fopen("MARK", "wx");
  if (mark) fprintf(mark, "%lld.%09ld", (long long)now.tv_sec, now.tv_nsec);
  return 0;
}
"""


def on_tree(runner, root, *words):
    """Returns the command that runs a runner on a tree, without the user's settings."""
    return [runner, "--root", root, "--no-config", "--random-seed=7", *words]


def v8_name(tree):
    return "V8 {}.{}".format(*trees.version(tree))


def stub_build(tree, out):
    """Makes a release build of a V8 tree whose programs exit immediately, so that only the runner is timed."""
    builds.write(tree, out, "release")
    return out


def xargs(work, program, commands):
    """Returns the command with which xargs runs `program` once for each list of arguments, two at a time."""
    lines = work / "xargs-lines"
    lines.write_text("".join(shlex.join(arguments) + "\n" for arguments in commands))
    return ["xargs", "-a", lines, "-P2", "-L1", program]


def check_ran(command, cwd, expected):
    """Fails unless the summary from V8's runner or ours reports this many tests."""
    output = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
    summaries = re.findall(rb"^(?:>>> )?(\d+) tests(?: ran|: )(?:.* (\d+) skipped)?", output, re.MULTILINE)
    # Our total includes the skipped tests.
    ran = [int(total) - int(skipped or 0) for total, skipped in summaries]
    if ran[-1:] != [expected]:
        raise Failed(f"{command[0]} did not run {expected} tests:\n{output[-500:].decode(errors='replace')}")


def mjsunit(options, work):
    """mjsunit against xargs and against V8's upstream runner, and its memory use"""
    tree = need(options.v8, "--v8")[-1]
    out = stub_build(tree, work / "out")
    suite = "mjsunit/es7/*" if options.quick else "mjsunit"
    ours = on_tree(options.runner, tree, "--outdir", out, *RUN_ALL, suite)
    listing = map(json.loads, run([*ours, "--list-format=json"]).splitlines())
    commands = [test["argv"][1:] for test in listing if not test["skipped"]]
    check_ran(ours, tree, len(commands))
    what = f"{v8_name(tree)}, {len(commands):,} tests of mjsunit"

    floor = xargs(work, out / "d8", commands)
    yield ratio(f"{what}, against `xargs -P2`", options.runs(7), lambda: seconds(ours, SOME_FAIL),
                lambda: seconds(floor, cwd=tree), target=1)

    theirs = [trees.python_of(tree), "-B", "tools/run-tests.py", "--outdir", out, *RUN_ALL, suite]

    def run_tests_py():
        start = time.perf_counter()
        check_ran(theirs, tree, len(commands))
        return time.perf_counter() - start

    yield ratio(f"{what}, against `run-tests.py`", 1, lambda: seconds(ours, SOME_FAIL), run_tests_py, target=0.2)

    peak = compile_c(PEAK_MEMORY, work / "peak")
    kibibytes = median(options.runs(3), lambda: int(run([peak, *ours], SOME_FAIL)))
    yield Row(f"{what}: peak memory", kibibytes / 1024, "MiB", target=60)


def queried_copy(original, tree):
    """Copies a V8 checkout, and edits its runner so that it is not recognized. Returns the directory of a stub build."""
    for name in ("include", "test", "tools"):
        shutil.copytree(original / name, tree / name, symlinks=True)
    with open(tree / "tools/testrunner/standard_runner.py", "a") as runner:
        runner.write("# Edited.\n")
    return stub_build(original, tree / "out/build")


def query(options, work):
    """a V8 checkout whose runner is not recognized, and is therefore queried"""
    original = need(options.v8, "--v8")[-1]
    tree = work / "tree"
    out = queried_copy(original, tree)
    test = "mjsunit/array-sort"
    theirs = [trees.python_of(tree), "-B", "tools/run-tests.py", "--outdir", out, test]
    for what, root, name in [("recognized", original, test), ("queried", tree, test), ("queried", tree, "array-sort")]:
        ours = on_tree(options.runner, root, "--outdir", out, name)
        yield ratio(f"{v8_name(tree)}, {what}: CPU time of `runner {name}`, against one test with `run-tests.py`",
                    options.runs(3), lambda: cpu_time(ours, cwd=root), lambda: cpu_time(theirs, cwd=tree), target=0.2)

    mark = work / "mark"
    install_marking_engine(out, mark)
    for suite in ("mjsunit", "test262"):
        if suite == "test262":
            link_test262(options, tree)
        delay = until_marked(on_tree(options.runner, tree, "--outdir", out, suite), mark)
        their_delay = until_marked([trees.python_of(tree), "-B", tree / "tools/run-tests.py", "--outdir", out, suite], mark)
        yield Row(f"{v8_name(tree)}, queried: until the first test of {suite} starts", delay, "s",
                  detail=f"{their_delay:.1f} s with `run-tests.py`")

    times, sizes = zip(*query_parts(on_tree(options.runner, tree, "--outdir", out, "-j1", "--list", "test262"), work))
    yield Row(f"{v8_name(tree)}, queried: the slowest of {len(times)} parts of test262, against that start of `run-tests.py`",
              max(times) / their_delay, target=0.5, detail=f"{max(times):.1f} s; at most {max(sizes) / 1024:.0f} MiB each")


def link_test262(options, tree):
    if not (tree / "test/test262/data").exists():
        (tree / "test/test262/data").symlink_to(need(options.test262, "--test262"))


def query_parts(command, work):
    """Returns the wall time in seconds and the peak memory in KiB of each of 16 parts of a command's query.

    `runner` would need 16 processors to split the query that far. So the command must have one job, and its query is
    repeated for each part in turn.
    """
    log = work / "parts"
    wrapper = work / "bin/python3"
    wrapper.parent.mkdir()
    timed = shlex.join([need(shutil.which("time"), "GNU time"), "-a", "-o", str(log), "-f", "%e %M"])
    wrapper.write_text(TIME_PARTS.replace("TIMED", timed).replace("PYTHON", shlex.quote(sys.executable)))
    wrapper.chmod(0o755)
    run(["env", f"PATH={wrapper.parent}:{os.environ['PATH']}", *command])
    return [tuple(map(float, line.split())) for line in log.read_text().splitlines()]


def start(options, work):
    """an empty run, and the time until the first test in each V8 tree"""
    tree = need(options.v8, "--v8")[-1]
    # intl has no slow tests, and a run without tests exits with 2.
    empty = on_tree(options.runner, tree, "--outdir", stub_build(tree, work / "out"), "--slow-tests=run", "intl")
    yield Row("an empty run", 1000 * median(options.runs(51), lambda: seconds(empty, good=(2,))), "ms", target=30)

    mark = work / "mark"
    for number, tree in enumerate(options.v8):
        out = stub_build(tree, work / f"marking{number}")
        install_marking_engine(out, mark)
        command = on_tree(options.runner, tree, "--outdir", out, *RUN_ALL, "--order=listed", "d8_default", "inspector")
        delay = median(options.runs(11), lambda: until_marked(command, mark))
        # In later trees, Python evaluates the tables of V8's runner first.
        target = 100 if trees.version(tree) <= (13, 8) else 1000
        yield Row(f"{v8_name(tree)}: until the first test starts, unsorted", 1000 * delay, "ms", target)


def install_marking_engine(out, mark):
    """Replaces a build's programs with one whose first run writes the time to the file `mark`."""
    engine = compile_c(MARKING_ENGINE.replace("MARK", str(mark)), out / "d8")
    shutil.copy(engine, out / "inspector-test")


def until_marked(command, mark):
    """Returns the seconds from the start of a run to the start of its first test."""
    mark.unlink(missing_ok=True)
    start = time.clock_gettime(time.CLOCK_MONOTONIC)
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as runner:
        while not mark.exists() or not mark.read_text():
            if runner.poll() is not None:
                raise Failed("the run ended without starting a test")
            time.sleep(0.02)
        runner.terminate()
    return float(mark.read_text()) - start


BENCHMARKS = [mjsunit, query, start]
