"""Benchmarks with workers that join a run. Each takes the options and an empty directory, and yields rows."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import time

from measuring import Failed, Row, need, run

SECRET = "a secret that only these benchmarks use"


def tree(work, tests, script, engine):
    """Creates a suite of scripts, whose directory also contains a large file with these bytes."""
    suite = work / "tree/test/s"
    suite.mkdir(parents=True)
    (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.sh"\ncommand = "sh {file}"\n')
    for number in range(tests):
        (suite / f"t{number}.sh").write_text(script)
    (suite / "engine.bin").write_bytes(engine)
    return work / "tree"


def free_address():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Pool:
    """Workers with a store each, and runs that listen for them. All are stopped when the `with` block exits."""

    def __init__(self, options, work, prefix=()):
        self.runner = [*prefix, options.runner]
        self.work = work
        self.address = free_address()
        self.env = {**os.environ, "FLOTILLA_JOIN_SECRET": SECRET, "XDG_CACHE_HOME": str(work / "cache")}
        self.workers = []
        work.chmod(0o755)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for worker in self.workers:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGTERM)
            worker.wait()
        shutil.rmtree(self.work / "stores", ignore_errors=True)

    def add_workers(self, count, *words, restart=False):
        loop = ["sh", "-c", 'while :; do "$@"; sleep 0.2; done', "loop"] if restart else []
        for number in range(count):
            command = [*loop, *self.runner, "worker", "--join", self.address, "--store", self.work / f"stores/{number}", *words]
            self.workers.append(subprocess.Popen(command, env=self.env, stderr=subprocess.DEVNULL, start_new_session=True))

    def start(self, root):
        command = [*self.runner, "--root", root, "--no-config", "--no-history", "--local-jobs=0", "--listen", self.address]
        return subprocess.Popen([*command, "--events", self.work / "events"], env=self.env, stdout=subprocess.DEVNULL)

    def events(self, kind):
        """Returns the events of this type that the latest run has written completely."""
        lines = (self.work / "events").read_text().split("\n")[:-1] if (self.work / "events").exists() else []
        return [event for event in map(json.loads, lines) if event["type"] == kind]

    def joined(self):
        return [event for event in self.events("peer_changed") if event["role"] == "joined"]

    def finish(self, process):
        if process.wait() != 0:
            raise Failed(f"a run has ended with {process.returncode}")


def slow_line(options, work):
    """twelve workers against one, with 10 MB of inputs at 40 Mbit/s"""
    need(os.geteuid() == 0 and shutil.which("tc"), "root and tc")
    root = tree(work, 40, "exec sleep 1", os.urandom(10_000_000))
    space = f"flotilla-bench-{os.getpid()}"
    run(["ip", "netns", "add", space])
    inside = ["ip", "netns", "exec", space]
    times = []
    try:
        run([*inside, "ip", "link", "set", "lo", "up", "mtu", "1500"])
        run([*inside, *"tc qdisc add dev lo root tbf rate 40mbit burst 64k latency 100ms".split()])
        for count in (1, 12):
            with Pool(options, work, inside) as pool:
                pool.add_workers(count, "-j8")
                pool.finish(pool.start(root))
                results = pool.events("test_finished")
                times.append([event["elapsed_ns"] / 1e9 for event in (results[0], results[-1])])
    finally:
        run(["ip", "netns", "del", space])
    for what, one, twelve, target in zip(("the first result", "the last result"), *times, (3, 1.25)):
        yield Row(f"12 workers at 40 Mbit/s against one: {what}", twelve / one, target=target, detail=f"{twelve:.1f} s against {one:.1f} s")


def many_workers(options, work):
    """the client's cost of sending 50 MB of Node to 100 workers"""
    need(shutil.which("node"), "node")
    count = 3 if options.quick else 100
    with open(os.path.realpath(shutil.which("node")), "rb") as node:
        engine = node.read(50_000_000)
    need(len(engine) == 50_000_000, "a node of 50 MB or more")
    root = tree(work, 1, "exec sleep 1000", engine)
    with open(root / "test/s/suite.toml", "a") as suite:
        suite.write("timeout = 2000\n")
    with Pool(options, work) as pool:
        pool.add_workers(count, "-j1")
        process = pool.start(root)
        while len(pool.joined()) < count and process.poll() is None:
            time.sleep(0.5)
        process.terminate()
        usage = os.wait4(process.pid, 0)[2]
    what = f"sending 50 MB to {count} workers"
    yield Row(f"{what}: the client's CPU time", usage.ru_utime + usage.ru_stime, unit="s", target=12)
    yield Row(f"{what}: the client's peak memory", usage.ru_maxrss * 1024 / 1e6, unit="MB", target=250)


def pool(options, work):
    """four restarting workers serve 20 runs with a new engine each, of which every fourth is killed"""
    runs = 4 if options.quick else 20
    root = tree(work, 80, "exec sleep 0.2", os.urandom(100_000_000))
    limit = 1 << 30
    largest = 0
    with Pool(options, work) as workers:
        workers.add_workers(4, "-j1", "--set=work.store-limit=1", "--set=work.workspace-limit=1", restart=True)
        for number in range(runs):
            if number > 1:
                (root / "test/s/engine.bin").write_bytes(os.urandom(100_000_000))
            (work / "events").unlink(missing_ok=True)
            process = workers.start(root)
            if number % 4 == 3:
                while not workers.events("test_finished") and process.poll() is None:
                    time.sleep(0.05)
                process.kill()
                process.wait()
            else:
                workers.finish(process)
            if number == 0:
                served = {event["peer"] for event in workers.joined()}
                need(any(event.get("sent_bytes") for event in workers.joined()), "events that count the bytes that are sent")
                need(len(served) == 4, "time for all four workers to join the first run")
            if number == 1:
                # The log omits counts of zero.
                resent = sum(event.get("sent_bytes", 0) for event in workers.joined())
            for store in (work / "stores").glob("*/*/blobs"):
                largest = max(largest, int(run(["du", "-sb", store], good=(0, 1)).split()[0]))
    yield Row("a pool of four workers: bytes sent in the second run", resent, target=0)
    yield Row(f"the largest store in {runs} runs, against its limit", largest / limit, target=1)


BENCHMARKS = [slow_line, many_workers, pool]
