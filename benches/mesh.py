#!/usr/bin/env python3
"""Many real peerd processes, too many to link to all: their idle cost, a run on peers without a link, and a revocation.

usage: benches/mesh.py [--daemons 100] [--seconds 60] [--bin DIR]

One hub approves all others, and they approve only the hub. They start without each other's statements, on loopback.
"""

import argparse
import json
import os
import re
import signal
import sys
import tempfile
import time

import network
from peerd_idle import cost, free_udp_port


def until_all(what, items, holds):
    """Returns the seconds until `holds` was true for each item."""
    began = time.monotonic()
    for item in items:
        while not holds(item):
            if time.monotonic() - began > 400:
                sys.exit(f"{item}: still not {what}")
            time.sleep(0.1)
    return time.monotonic() - began


def most_links(pids):
    """The most established TCP connections of any of these processes, as the kernel counts them."""
    with open("/proc/net/tcp") as table:
        established = {f"socket:[{fields[9]}]" for fields in map(str.split, table) if fields[3] == "01"}

    def is_link(descriptor):
        try:
            return os.readlink(descriptor) in established
        except FileNotFoundError:
            return False

    return max(sum(map(is_link, os.scandir(f"/proc/{pid}/fd"))) for pid in pids)


def peers(bench, home):
    return [json.loads(line) for line in bench.peerd(home, "peers", "--json").splitlines()]


def log(home):
    with open(os.path.join(home, "log", "peerd.log")) as file:
        return file.read()


def start(bench, homes, pids):
    hub, port = homes[0], free_udp_port()
    for home in homes:
        bench.peerd(home, "setup")
    for home in homes[1:]:
        bench.peerd(hub, "approve", bench.key(home))
        bench.peerd(home, "approve", bench.key(hub))
    for home in homes:
        settings = ["work.address=127.0.0.1:0", "status.address=127.0.0.1:0", "work.jobs=1", f"discovery.port={port}",
                    'discovery.interfaces=["lo"]', f"discovery.name={os.path.basename(home)}"]
        bench.peerd(home, "start", "--allow-root", *(f"--set={setting}" for setting in settings))
        pids[home] = json.loads(bench.peerd(home, "status", "--json"))["pid"]
    seconds = until_all("able to use all", homes[::-1],
                        lambda home: sum(peer["usable"] for peer in peers(bench, home)) == len(homes) - 1)
    print(f"| from the last start until each can use all others | {seconds:.1f} s | | |")


def idle(bench, pids, seconds):
    before, began, links = [cost(pid)[0] for pid in pids], time.monotonic(), 0
    while time.monotonic() - began < seconds:
        links = max(links, most_links(pids))
        time.sleep(1)
    after, passed = [cost(pid) for pid in pids], time.monotonic() - began
    bench.row("idle, the worst: CPU", max(100 * (cpu - was) / passed for was, (cpu, _) in zip(before, after)), 1, " %")
    bench.row("idle, the worst: resident memory", max(mib for _, mib in after) * 2**20 / 1e6, 30, " MB")
    bench.row("idle, the worst: links", links, 32)


def run(bench, tests):
    spare = [peer["name"] for peer in peers(bench, bench.own) if peer["link"] == "spare"]
    root = bench.tree("tree", [f"sleep-3000-{number}" for number in range(tests)])
    wall = bench.run(bench.command(root, "--local-jobs=0", "--variants=default", "mjsunit"))[0]
    logs = [log(os.path.join(bench.dir, name)) for name in spare]
    used = sum(bool(re.search(r"; [1-9]\d* tests ran", text)) for text in logs)
    if not used:
        sys.exit("no peer without a link has run a test")
    print(f"| {tests} tests of 3 s | {wall:.1f} s, on {used} of the {len(spare)} peers without a link | | |")


def revoke(bench, homes, pids):
    hub, victim, *others = homes
    for home in others[::2]:
        os.kill(pids.pop(home), signal.SIGKILL)
    key, began = bench.peerd(victim, "fingerprint").strip(), time.monotonic()
    bench.peerd(hub, "revoke", key)
    until_all("informed", others[1::2], lambda home: f"no longer trusted: {key}" in log(home))
    print(f"| half are killed, and a revocation reaches all others | {time.monotonic() - began:.2f} s | | |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--daemons", type=int, default=100)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--bin", default=os.path.join(network.HERE, "..", "target", "release"))
    args = parser.parse_args()
    print("| what | seen | target | |\n|---|---|---|---|")
    with tempfile.TemporaryDirectory() as dir:
        bench, pids = network.Bench(os.path.abspath(args.bin), dir), {}
        homes = [os.path.join(dir, f"peer{number}") for number in range(1, args.daemons)] + [bench.own]
        try:
            start(bench, homes, pids)
            idle(bench, pids.values(), args.seconds)
            run(bench, 4 * args.daemons)
            revoke(bench, homes, pids)
        finally:
            for pid in pids.values():
                os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
