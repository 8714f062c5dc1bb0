"""Benchmarks with real daemons on loopback. Each takes the options and an empty directory, and yields rows."""

import json
import math
import os
import random
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from latency import Latency
from measuring import Failed, Row, compile_c, median, need, ratio, run, seconds

# The keys that V8 9.2 writes.
BUILD_CONFIG = {
    "dcheck_always_on": False, "is_android": False, "is_asan": False, "is_cfi": False, "is_clang": True,
    "is_debug": False, "is_full_debug": False, "is_gcov_coverage": False, "is_ubsan_vptr": False, "is_msan": False,
    "is_tsan": False, "target_cpu": "x64", "v8_target_cpu": "x64", "v8_enable_i18n_support": True,
    "v8_enable_verify_predictable": False, "v8_enable_concurrent_marking": True, "v8_enable_verify_csa": False,
    "v8_enable_lite_mode": False, "v8_enable_pointer_compression": True,
    "v8_enable_pointer_compression_shared_cage": True, "v8_control_flow_integrity": False,
    "v8_enable_single_generation": False, "v8_enable_third_party_heap": False, "v8_enable_webassembly": True,
}

# Sleeps for the number of milliseconds in the test's name, if any, and then exits.
ENGINE = r"""
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv) {
  for (int at = 1; at < argc; at++) {
    char *name = strstr(argv[at], "/sleeps-");
    if (name) usleep(1000 * atoi(name + strlen("/sleeps-")));
  }
  return 0;
}
"""
DURATIONS = Path(__file__).with_name("durations.txt")


class Cluster:
    """A client and its peers, each with a home of its own. The daemons are stopped at the end of a `with` block."""

    def __init__(self, options, work):
        self.runner = options.runner
        self.program = options.peerd
        need(self.program.exists(), self.program)
        self.dir = Path(tempfile.mkdtemp(dir=work))
        self.latency = Latency(options.latency, self.dir)
        self.running = []
        self.addresses = []
        self.client = self.dir / "client"
        self.peerd(self.client, "setup")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for home in self.running:
            self.peerd(home, "stop")
        shutil.rmtree(self.dir, ignore_errors=True)

    def peerd(self, home, *words):
        return run([self.program, "--home", home, *words]).decode()

    def key(self, home):
        return home / "trusted" / (self.peerd(home, "fingerprint").strip() + ".pem")

    def start(self, home, *settings):
        """Starts the daemon of a home, and returns its status."""
        ports = [f"{port}.address=127.0.0.1:0" for port in ("work", "status")]
        self.peerd(home, "start", "--allow-root", *(f"--set={setting}" for setting in [*ports, *settings]))
        self.running.append(home)
        return json.loads(self.peerd(home, "status", "--json"))

    def add_peers(self, count, slots=2, discovery=("discovery.enabled=false",)):
        for _ in range(count):
            home = self.dir / f"peer{len(self.addresses)}"
            self.peerd(home, "setup")
            self.peerd(home, "approve", self.key(self.client))
            self.peerd(self.client, "approve", self.key(home))
            status = self.start(home, f"work.jobs={slots}", *discovery)
            self.addresses += [self.latency.address(port["address"]) for port in status["ports"] if port["name"] == "Work"]

    def command(self, root, *words, home=None):
        return [self.runner, "--home", home or self.client, "--root", root, "--no-config", "--variants=default", *words]

    def on_peers(self, root, *words, addresses=None):
        return self.command(root, "--local-jobs=0", *(f"--peer={address}" for address in addresses or self.addresses), *words)

    def send_inputs(self, root, test):
        """Sends the inputs to each peer separately, since a one-test run finishes before all peers receive them."""
        for address in self.addresses:
            run(self.on_peers(root, f"mjsunit/{test}", addresses=[address]))


def stub_tree(root, tests):
    """Makes a V8 tree with ENGINE and these empty tests."""
    for name in ["mjsunit", *tests]:
        file = root / "test/mjsunit" / f"{name}.js"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    (root / "test/mjsunit/mjsunit.status").write_text("[]\n")
    (root / "out").mkdir()
    (root / "out/v8_build_config.json").write_text(json.dumps(BUILD_CONFIG))
    compile_c(ENGINE, root / "out/d8")
    return root


def efficiency(options, work):
    """tests that sleep, on eight peers, against the ideal"""
    peers = 2 if options.quick else 8
    slots = 4
    tests = [f"sleeps-100-{number}" for number in range(40 if options.quick else 2000)]
    root = stub_tree(work / "tree", tests)
    ideal = 0.1 * math.ceil(len(tests) / (peers * slots))
    with Cluster(options, work) as cluster:
        cluster.add_peers(peers, slots)
        cluster.send_inputs(root, tests[0])
        took = median(options.runs(3), lambda: seconds(cluster.on_peers(root)))
    what = f"{len(tests):,} tests of 100 ms on {peers} peers of {slots} slots, against the ideal"
    yield Row(what, took / ideal, target=1.12, detail=f"{took:.2f} s against {ideal:.2f} s")


def real_durations():
    """Returns the test durations of a real suite in milliseconds, in an order unrelated to duration."""
    durations = []
    for line in DURATIONS.read_text().splitlines():
        if not line.startswith("#"):
            milliseconds, count = map(int, line.split())
            durations += [milliseconds] * count
    random.Random(0).shuffle(durations)
    return durations


def long_tests(options, work):
    """tests with the durations of a real suite, on four machines against the same slots in one"""
    slots = 8
    durations = sorted(real_durations())[:100] if options.quick else real_durations()
    tests = [f"t{number}/sleeps-{milliseconds}" for number, milliseconds in enumerate(durations)]
    root = stub_tree(work / "tree", ["first", *tests])
    with Cluster(options, work) as cluster:
        cluster.add_peers(3, slots)
        cluster.send_inputs(root, "first")
        alone = cluster.command(root, "--no-network", f"-j{4 * slots}")
        together = cluster.command(root, f"-j{slots}", *(f"--peer={address}" for address in cluster.addresses))
        # This run puts the durations into the history.
        seconds(alone)
        what = f"{len(tests):,} tests as long as Node's, on 4 machines of {slots} slots, against one of {4 * slots}"
        yield ratio(what, options.runs(2), lambda: seconds(together), lambda: seconds(alone), target=1.1)


def instant_tests(options):
    return [f"d{number // 1000}/t{number}" for number in range(200 if options.quick else 10_000)]


def overhead(options, work):
    """tests that exit immediately, on a peer against this machine"""
    tests = instant_tests(options)
    root = stub_tree(work / "tree", tests)
    with Cluster(options, work) as cluster:
        cluster.add_peers(1)
        cluster.send_inputs(root, tests[0])
        yield ratio(f"{len(tests):,} tests on a peer, against this machine", options.runs(11),
                    lambda: seconds(cluster.on_peers(root)),
                    lambda: seconds(cluster.command(root, "--no-network", "-j2")), target=1.3)


def copy_data(options, root):
    """Copies files of test262 to `data` in a tree, and returns their number."""
    source = need(options.test262, "--test262") / "test"
    files = sorted(source.rglob("*.js"))[:500 if options.quick else 10_000]
    for file in files:
        copy = root / "data" / file.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    # The runner does not trust more recent timestamps, and would reread these files in every run.
    time.sleep(3)
    return len(files)


def first_sync(options, work, root):
    """Returns the seconds until a new peer has the tree's `data`."""
    shutil.rmtree(os.environ["XDG_CACHE_HOME"], ignore_errors=True)
    with Cluster(options, work) as cluster:
        cluster.add_peers(1)
        return until_joined(cluster.on_peers(root, "--inputs=data"))


def sync(options, _work):
    """sending 10,000 files to a peer, against tar and zstd"""
    need(shutil.which("zstd"), "zstd")
    # On tmpfs, disk speed does not dominate the measurement.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work:
        root = stub_tree(Path(work) / "tree", ["one"])
        count = copy_data(options, root)

        def tar():
            with tempfile.TemporaryDirectory(dir=work) as out:
                pipeline = f"tar -cf - . | zstd -q -1 | zstd -dcq | tar -C {shlex.quote(out)} -xf -"
                return seconds(["bash", "-o", "pipefail", "-c", pipeline], cwd=root)

        what = f"first sync of {count:,} files of test262, against tar and zstd"
        yield ratio(what, options.runs(11), lambda: first_sync(options, work, root), tar, target=1.5)
        with Cluster(options, work) as cluster:
            cluster.add_peers(1)
            again = median(options.runs(11), lambda: until_joined(cluster.on_peers(root, "--inputs=data")))
        yield Row("the same files unchanged: until the peer is ready", 1000 * again, "ms", target=500)


def until_joined(command):
    """Returns the seconds from the start of a run until it reports that a peer has joined."""
    start = time.perf_counter()
    joined = None
    output = ""
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen([*command, "-p", "plain"], text=True, **pipes) as runner:
        for line in runner.stdout:
            output += line
            if " joined (" in line:
                joined = time.perf_counter()
    if runner.returncode != 0 or joined is None:
        raise Failed(f"no peer has run the test:\n{output}")
    return joined - start


def idle(options, work):
    """an idle daemon among 100 others"""
    peers = 2 if options.quick else 100
    duration = 1 if options.quick else 20
    discovery = loopback_discovery()
    with Cluster(options, work) as cluster:
        cluster.add_peers(peers, discovery=discovery)
        process = Path("/proc") / str(cluster.start(cluster.client, *discovery)["pid"])
        wait_for_peers(cluster, peers)
        # Statements and addresses are still propagating.
        time.sleep(duration)
        before = cpu_seconds(process)
        time.sleep(duration)
        share = (cpu_seconds(process) - before) / duration
        kibibytes = int(re.search(r"VmRSS:\s*(\d+)", (process / "status").read_text())[1])
    yield Row(f"an idle daemon among {peers} others: share of a core", 100 * share, "%", target=1)
    yield Row(f"an idle daemon among {peers} others: memory", kibibytes / 1024, "MiB", target=60)


def loopback_discovery():
    """Returns the settings with which daemons find each other, and no others."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as free:
        free.bind(("", 0))
        return [f"discovery.port={free.getsockname()[1]}", 'discovery.interfaces=["lo"]']


def wait_for_peers(cluster, count):
    """Waits until every daemon can use this many peers."""
    # All daemons share this machine, so thousands of handshakes take a while.
    deadline = time.monotonic() + 300
    for home in cluster.running:
        while usable_peers(cluster, home) < count:
            if time.monotonic() > deadline:
                raise Failed(cluster.peerd(home, "status"))
            time.sleep(1)


def usable_peers(cluster, home):
    lines = cluster.peerd(home, "peers", "--json").splitlines()
    return sum(json.loads(line)["usable"] for line in lines)


def cpu_seconds(process):
    user, system = (process / "stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


BENCHMARKS = [efficiency, long_tests, overhead, sync, idle]
