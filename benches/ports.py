#!/usr/bin/env python3
"""What silent connections and fresh keys cost a peerd's owner and its trusted clients. All on loopback.

usage: benches/ports.py DIR [RUNS]

DIR holds runner, peerd and examples/strangers (cargo build --release --workspace --example strangers).
Each silent connection is opened again as soon as the daemon closes it. Exit code 1 if a target is missed.
"""

import contextlib
import json
import multiprocessing
import os
import selectors
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path


def call(*words):
    env = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
    done = subprocess.run(words, capture_output=True, text=True, env=env, timeout=120, stdin=subprocess.DEVNULL)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, words))}: {done.stdout}{done.stderr}")
    return done.stdout


def seconds(*words):
    start = time.perf_counter()
    call(*words)
    return time.perf_counter() - start


def hold(address, sources, ready):
    """Keeps one silent connection from each source; a source of None stands for a unix socket."""
    held = selectors.DefaultSelector()

    def connect(source):
        one = socket.socket(socket.AF_INET if source else socket.AF_UNIX)
        if source:
            one.bind((source, 0))
        one.connect(("127.0.0.1", int(address.rsplit(":")[1])) if source else address)
        held.register(one, selectors.EVENT_READ, source)

    for source in sources:
        connect(source)
    ready.set()
    while True:
        for closed, _ in held.select():
            held.unregister(closed.fileobj)
            closed.fileobj.close()
            connect(closed.data)


@contextlib.contextmanager
def silent(address, sources):
    ready = multiprocessing.Event()
    attacker = multiprocessing.Process(target=hold, args=(address, sources, ready), daemon=True)
    attacker.start()
    try:
        if not ready.wait(60):
            sys.exit(f"{address} does not accept {len(sources)} connections")
        yield
        if not attacker.is_alive():
            sys.exit("the attack ended early")
    finally:
        attacker.kill()
        attacker.join()


def rows(build, dir, peerd, runs):
    """Yields what was measured, the result, the target, and whether it is met."""
    ports = {port["name"]: port["address"] for port in json.loads(call(*peerd, "status", "--json"))["ports"]}
    run = [build / "runner", "--home", dir / "own", "--root", dir / "tree", "--no-config", "--no-history",
           "--local-jobs=0", "--peer", ports["Work"]]
    many, own = [f"127.0.0.{2 + n % 8}" for n in range(600)], ["127.0.0.1"] * 64
    attacks = {}
    # The hardest case comes first, while the daemon keeps no places for the client.
    for what, sources in [("600 silent connections from 8 addresses and 64 from its own", many + own),
                          ("only the 600", many), ("only the 64", own)]:
        with silent(ports["Work"], sources):
            attacks[what] = max(seconds(*run) for _ in range(runs))
    calm = statistics.median(seconds(*run) for _ in range(runs))
    for what, worst in attacks.items():
        yield (f"a client's slowest run of one test, {what}", f"{worst:.3f} s against {calm:.3f} s", "<= 1 s more",
               worst <= calm + 1)
    with silent(ports["Local"], [None] * 70), silent(ports["Local TCP"], ["127.0.0.1"] * 70):
        for command in ["status", "peers", "revoke"]:
            worst = max(seconds(*peerd, command, *[f"{n:064x}"] * (command == "revoke")) for n in range(runs))
            yield (f"the slowest `{command}`, 70 silent connections each to Local's socket and TCP", f"{worst:.3f} s",
                   "<= 1 s", worst <= 1)
    log = dir / "peer/log/peerd.log"
    before = log.stat().st_size
    keys = int(call(build / "examples/strangers", dir / "peer", "15"))
    grown = (log.stat().st_size - before) / 1000
    yield f"log written in 15 s of fresh keys ({keys})", f"{grown:.1f} kB", "< 64 kB", keys > 0 and grown < 64
    known = len(call(*peerd, "peers", "--json").splitlines())
    yield f"`peers` after that, with {known} known keys", f"{seconds(*peerd, 'peers'):.3f} s", "", True


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    build, runs = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if sys.argv[2:] else 9
    with tempfile.TemporaryDirectory() as name:
        dir = Path(name)
        suite = dir / "tree/test/one"
        suite.mkdir(parents=True)
        (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.sh"\ncommand = "sh {file}"\n')
        (suite / "test.sh").write_text("exit 0\n")
        peerd, own = ([build / "peerd", "--home", dir / home] for home in ("peer", "own"))
        for one in (peerd, own):
            call(*one, "setup")
        for one, other in [(peerd, own), (own, peerd)]:
            call(*one, "approve", other[-1] / "trusted" / (call(*other, "fingerprint").strip() + ".pem"))
        addresses = "".join(f'[{port}]\naddress = "127.0.0.1:0"\n' for port in ("local", "work", "status"))
        (dir / "peer/peerd.toml").write_text(addresses + '[discovery]\ninterfaces = ["lo"]\nport = 39993\n')
        call(*peerd, "start", "--allow-root")
        missed = False
        try:
            print("| what | measured | target |\n|---|---|---|")
            for what, measured, target, met in rows(build, dir, peerd, runs):
                print(f"| {what} | {measured} | {target}{'' if met else ' MISSED'} |", flush=True)
                missed |= not met
        finally:
            call(*peerd, "stop")
    sys.exit(missed)


if __name__ == "__main__":
    main()
