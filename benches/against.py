"""Compares this build with another (--against), to check that listings are identical and nothing is slower."""

import copy
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from engines import write_sample
from everyday import everyday, history
from forks import forks
from local import RUN_ALL, SOME_FAIL, install_marking_engine, link_test262, on_tree, queried_copy, stub_build, until_marked, v8_name
from measuring import Failed, Row, need, ratio, run, seconds
from peers import Cluster, copy_data, first_sync, instant_tests, stub_tree

MAX_SLOWDOWN = 1.05


def side_by_side(options, what, runs, command, good=(0,), target=None):
    """Times command(runner) with both runners."""
    new = command(options.runner)
    old = command(options.against)
    if not options.quick:
        # These runs warm up the caches.
        run(new, good)
        run(old, good)
    return ratio(f"{what}: new against old", options.runs(runs), lambda: seconds(new, good), lambda: seconds(old, good), target)


def listings(options, what, root, selections):
    """Compares the listings of each selection of tests, as text and as JSON, and times the first of them."""
    all_words = [[form, *selection] for selection in selections for form in ("--list", "--list-format=json")]
    different = []
    lines = 0
    for words in all_words:
        new = run(on_tree(options.runner, root, *words))
        lines += new.count(b"\n")
        if new != run(on_tree(options.against, root, *words)):
            different.append("`" + " ".join(map(str, words)) + "`")
    detail = ", ".join(different) or f"all {len(all_words)} are the same bytes: {lines:,} lines"
    yield Row(f"{what}: listings that differ", len(different), target=0, detail=detail)
    yield side_by_side(options, f"{what}: listing", 31, lambda runner: on_tree(runner, root, *all_words[0]))


def list_v8(options, work):
    """the listings of each V8 tree"""
    for number, tree in enumerate(need(options.v8, "--v8")):
        out = stub_build(tree, work / f"out{number}")
        selections = [["--outdir", out, "--variants=exhaustive", "mjsunit"], ["--outdir", out, "d8_default", "inspector"]]
        yield from listings(options, v8_name(tree), tree, selections)


def list_test262(options, _work):
    """the listings of test262"""
    yield from listings(options, "test262", need(options.test262, "--test262"), [[]])


def list_node(options, _work):
    """the listings of Node's tests"""
    yield from listings(options, "Node", need(options.node, "--node"), [[]])


def query(options, work):
    """the first test in a V8 checkout that is queried"""
    tree = work / "tree"
    out = queried_copy(need(options.v8, "--v8")[-1], tree)
    mark = work / "mark"
    install_marking_engine(out, mark)

    def delay(runner, tests):
        return until_marked(on_tree(runner, tree, "--outdir", out, "--no-history", tests), mark)

    for tests, runs in [("mjsunit/array-sort", 11), ("mjsunit", 15), ("test262", 9)]:
        if tests == "test262":
            link_test262(options, tree)
        yield ratio(f"{v8_name(tree)}, queried: until the first test of {tests} starts: new against old", options.runs(runs),
                    lambda: delay(options.runner, tests), lambda: delay(options.against, tests), MAX_SLOWDOWN)


def mjsunit(options, work):
    """mjsunit with an engine that exits immediately, and an empty run"""
    tree = need(options.v8, "--v8")[-1]
    # The history and the records are in the build's directory, and two versions must not share them.
    outs = {options.runner: stub_build(tree, work / "new"), options.against: stub_build(tree, work / "old")}

    def command(*words):
        return lambda runner: on_tree(runner, tree, "--outdir", outs[runner], *RUN_ALL, *words)

    suite = "mjsunit/es7/*" if options.quick else "mjsunit"
    yield side_by_side(options, f"{v8_name(tree)}: {suite}", 13, command(suite), SOME_FAIL, MAX_SLOWDOWN)
    yield side_by_side(options, "an empty run", 51, command("--slow-tests=run", "intl"), good=(2,))


def test262(options, _work):
    """a sample of test262 on the built-in shell"""
    tree = need(options.test262, "--test262")
    shards = 500 if options.quick else 10
    words = [*RUN_ALL, "--no-history", "--no-network", f"--shard=1/{shards}"]
    what = f"1/{shards} of test262 on the built-in shell"
    yield side_by_side(options, what, 4, lambda runner: on_tree(runner, tree, *words), SOME_FAIL, MAX_SLOWDOWN)


def own_cpu_time(command):
    """Returns the CPU seconds of a command without its children."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        # The times are only available separately until the process is reaped.
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        user, system = Path(f"/proc/{process.pid}/stat").read_text().split()[13:15]
    if process.returncode != 0:
        raise Failed(f"exit code {process.returncode}: {command}")
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def warm(options, work):
    """runner's own CPU time in a warm run on quickjs-ng"""
    need(options.test262, "--test262")
    project, build = need(options.quickjs, "--quickjs")
    words = [*RUN_ALL, "--no-network", "--skip-list", project / "test262.conf", "--shell", build / "quickjs-warm"]
    count = write_sample(options, on_tree(options.runner, options.test262, *words), 2000, work / "test262")

    def command(runner, cache):
        return ["env", f"XDG_CACHE_HOME={work / cache}", *on_tree(runner, work / "test262", *words, "--expectations", work / "known.txt")]

    (work / "known.txt").touch()
    new = command(options.runner, "new")
    old = command(options.against, "old")
    run([*old, "--write-expectations"])
    run(new)
    yield ratio(f"quickjs-ng, {count:,} random test262 files: runner's own CPU time with `--warm`: new against old", options.runs(5),
                lambda: own_cpu_time([*new, "--warm"]), lambda: own_cpu_time([*old, "--warm"]), MAX_SLOWDOWN)


def of_old_build(options):
    """Returns the options that select the other runner, and the daemon beside it."""
    old = copy.copy(options)
    old.runner = options.against
    old.peerd = options.against.with_name("peerd")
    return old


def overhead(options, work):
    """tests that exit immediately, on a peer"""
    tests = instant_tests(options)

    def prepare(cluster, name):
        # Each build needs its own history, which is in the tree.
        root = stub_tree(work / name, tests)
        cluster.add_peers(1)
        command = cluster.on_peers(root)
        run(command)
        return lambda: seconds(command)

    with Cluster(options, work) as new, Cluster(of_old_build(options), work) as old:
        what = f"{len(tests):,} tests on a peer: new against old"
        yield ratio(what, options.runs(31), prepare(new, "new"), prepare(old, "old"), MAX_SLOWDOWN)


def sync(options, _work):
    """sending 10,000 files to a peer"""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work:
        new = stub_tree(Path(work) / "new", ["one"])
        old = stub_tree(Path(work) / "old", ["one"])
        count = copy_data(options, new)
        copy_data(options, old)
        yield ratio(f"first sync of {count:,} files of test262: new against old", options.runs(31),
                    lambda: first_sync(options, work, new), lambda: first_sync(of_old_build(options), work, old), MAX_SLOWDOWN)


def small_run(options, work):
    """one test of an own suite in a large project, with an idle peer"""
    root = work / "tree"
    shutil.copytree(need(options.test262, "--test262") / "test", root / "data")
    (root / "runner.toml").touch()
    (root / "test/s").mkdir(parents=True)
    (root / "test/s/suite.toml").write_text('files = "*.sh"\ncommand = "bash {file}"\ndistribute = true\n')
    (root / "test/s/empty.sh").touch()
    with Cluster(options, work) as new, Cluster(of_old_build(options), work) as old:
        commands = {}
        for cluster in new, old:
            cluster.add_peers(1)
            commands[cluster.runner] = cluster.command(root, "--no-history", f"--peer={cluster.addresses[0]}")
        yield side_by_side(options, "one test beside a copy of test262, with a peer", 51, commands.get)


BENCHMARKS = [list_v8, list_test262, list_node, query, mjsunit, test262, everyday, history, warm, forks, overhead, sync, small_run]
