"""Benchmarks of test262 on real engines. CPU times include all child processes."""

import os
import random
import shlex
import shutil
import subprocess
import time

from fleet import make_tree
from local import RUN_ALL, SOME_FAIL, on_tree
from measuring import Row, cpu_time, need, ratio, run, seconds
from peers import Cluster


def write_sample(options, command, count, checkout):
    """Makes a checkout of `count` random files among those that `command` would run."""
    source = options.test262
    listed = run([*command, "--list"]).decode().splitlines()
    names = {line.split()[0].removeprefix("test262/") for line in listed}
    names = sorted(names)
    shutil.copytree(source / "harness", checkout / "harness")
    shutil.copy(source / "features.txt", checkout)
    tests = [source / "test" / f"{name}.js" for name in random.Random(7).sample(names, 50 if options.quick else count)]
    for file in [*tests, *source.glob("test/**/*_FIXTURE*")]:
        copy = checkout / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    return len(tests)


def version(*command, cwd=None):
    """Returns the first line of a command's version output."""
    need(shutil.which(command[0]), command[0])
    printed = subprocess.run(command, cwd=cwd, input="", capture_output=True, text=True)
    lines = (printed.stdout + printed.stderr).splitlines()
    return lines[0] if lines and printed.returncode == 0 else "of unknown version"


def quickjs(options, work):
    """test262 on quickjs-ng, warm against its own run-test262"""
    need(options.test262, "--test262")
    project, build = need(options.quickjs, "--quickjs")
    words = [*RUN_ALL, "--no-network", "--skip-list", project / "test262.conf", "--shell", build / "quickjs-warm"]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), 2000, work / "test262")
    ours = on_tree(options.runner, work / "test262", *words)
    run([*ours, "--write-expectations", work / "known.txt"], SOME_FAIL)
    ours += ["--expectations", work / "known.txt", "--warm"]

    shutil.copy(project / "test262_errors.txt", work)
    theirs = [build / "run-test262", "-c", shutil.copy(project / "test262.conf", work), "-a", "-t", "2"]
    engine = f"quickjs-ng {version('git', 'rev-parse', '--short', 'HEAD', cwd=project)}"
    yield ratio(f"{engine}, {count:,} random test262 files: CPU time with `--warm`, against `run-test262`", options.runs(3),
                lambda: cpu_time(ours), lambda: cpu_time(theirs, SOME_FAIL, work), target=2)


def warm_node(options, work):
    """test262 on node, warm against cold"""
    need(options.test262, "--test262")
    words = [*RUN_ALL, "--no-network", "--shell", need(shutil.which("node"), "node")]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), 1000, work / "test262")
    # With a history, the first run after the list was written would run the failures cold once more.
    ours = on_tree(options.runner, work / "test262", *words, "--no-history")
    cold = cpu_time([*ours, "--write-expectations", work / "known.txt"], SOME_FAIL)
    warm = cpu_time([*ours, "--expectations", work / "known.txt", "--warm"])
    what = f"node {version('node', '--version')}, {count:,} random test262 files: CPU time with `--warm`, against without"
    yield Row(what, warm / cold, target=0.2, detail=f"{warm:.1f} s against {cold:.0f} s")


def busy_worker(options, work):
    """whether a worker whose owner keeps it busy changes a list of known failures"""
    need(options.test262, "--test262")
    _, build = need(options.quickjs, "--quickjs")
    need(len(os.sched_getaffinity(0)) > 1, "two cores")
    here, there = (["taskset", "-c", str(core)] for core in sorted(os.sched_getaffinity(0))[:2])
    words = [*RUN_ALL, "--no-history", "--shell", build / "quickjs-warm"]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), 2000, work / "test262")
    known = work / "known.txt"
    update = [*here, *on_tree(options.runner, work / "test262", *words, "--write-expectations", known)]
    alone = seconds([*update, "--no-network", "-j1"])
    written = known.read_bytes()

    worker = shlex.join(map(str, [*there, options.runner, "worker", "-j1", "--store", work / "store"]))
    loop = [*there, "timeout", str(alone / 2), "sh", "-c", "while :; do :; done"]
    changes = timeouts = 0
    for _ in range(options.runs(3)):
        loops = [subprocess.Popen(loop, start_new_session=True) for _ in range(2)]
        printed = run([*update, "--expectations", known, "--local-jobs=1", "--launch", worker]).decode()
        for process in loops:
            process.wait()
        timeouts += printed.count(" timed out on ")
        changes += known.read_bytes() != written
        known.write_bytes(written)
    what = f"quickjs-ng, {count:,} random test262 files: updates with a busy worker that change the list"
    yield Row(what, changes, target=0, detail=f"{options.runs(3)} updates, {timeouts} timeouts only on the worker")


def shared_warm(options, work):
    """test262 on a peer that has another client, warm against cold"""
    need(options.test262, "--test262")
    _, build = need(options.quickjs, "--quickjs")
    words = [*RUN_ALL, "--no-history", "--shell", build / "quickjs-warm"]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), 300, work / "test262")
    make_tree(work, ["exec sleep 3600"])
    events = work / "events"
    with Cluster(options, work) as cluster:
        cluster.add_peers(1, slots=4)
        sleeper = cluster.on_peers(work / "tree", "--timeout=3600", "--events", events)
        ours = cluster.on_peers(work / "test262", *words)
        run([*ours, "--write-expectations", work / "known.txt"])
        ours += ["--expectations", work / "known.txt"]
        with subprocess.Popen(sleeper, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as other:
            try:
                while other.poll() is None and not (events.exists() and "test_started" in events.read_text()):
                    time.sleep(0.1)
                need(other.poll() is None, "a second run on the peer")
                what = f"quickjs-ng, {count} random test262 files on a shared peer: `--warm` against `--no-warm`"
                yield ratio(what, options.runs(5), lambda: seconds([*ours, "--warm"]), lambda: seconds([*ours, "--no-warm"]), 1.5)
            finally:
                other.terminate()


BENCHMARKS = [quickjs, warm_node, busy_worker, shared_warm]
