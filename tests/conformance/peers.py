#!/usr/bin/env python3
"""Checks that a real suite has the same verdicts on peers as on one machine, and that the peers really run its tests.

usage: peers.py [--shared-runs N] [--local-jobs N] [--network] [--locale NAME] CHECKOUT [RUNNER_ARGUMENT...]

Starts three daemons with default settings, each in a network namespace of its own. The two peers are other users, and
can't see the checkout or the client's home. They only have the C locales. The suite then runs locally, without local
slots, and with local slots beside the peers. Needs root. The programs are RUNNER, and the peerd beside it.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

RUNNER = Path(os.environ.get("RUNNER", Path(__file__).resolve().parents[2] / "target/release/runner"))
SCRATCH_VARIABLE = "PEERS_PY_SCRATCH"
FIRST_USER_ID = 48200
DISCOVERY_SECONDS = 30
LOCALES = Path("/usr/lib/locale")
C_LOCALE = "C.UTF-8"


@dataclass
class Machine:
    """A network namespace, and an ordinary user whose home is in `scratch`."""

    name: str
    number: int
    scratch: Path
    checkout: Path
    locale: str = C_LOCALE

    @property
    def home(self) -> Path:
        return self.scratch / self.name

    @property
    def locales(self) -> Path:
        return self.scratch / f"{self.name}-locales"

    @property
    def user(self) -> int:
        return FIRST_USER_ID + self.number

    @property
    def is_client(self) -> bool:
        return self.name == "client"

    def create(self) -> None:
        self.home.mkdir()
        owner = self.checkout.stat().st_uid if self.is_client else self.user
        os.chown(self.home, owner, owner)
        shutil.copytree(LOCALES / "C.utf8", self.locales / "C.utf8")
        if self.locale != C_LOCALE:
            language, charset = self.locale.split(".")
            subprocess.run(["localedef", "-i", language, "-f", charset, self.locales / self.locale], check=True)
        with open("/etc/passwd", "a") as users:
            users.write(f"{self.name}:x:{self.user}:{self.user}::{self.home}:/bin/sh\n")
        system(f"""
            ip netns add {self.name}
            ip link add {self.name} type veth peer name eth0 netns {self.name}
            ip link set {self.name} master bridge0 up
            ip -n {self.name} address add 192.0.2.{self.number}/24 broadcast + dev eth0
            ip -n {self.name} link set eth0 up
            ip -n {self.name} link set lo up
        """)

    def command(self, program: str, *arguments: str) -> list[str]:
        """The command that runs one of Flotilla's programs on this machine."""
        owner = self.home.stat().st_uid
        become_user = ["setpriv", f"--reuid={owner}", f"--regid={owner}", "--clear-groups"]
        hidden = [self.checkout, self.scratch / "client"]
        if self.is_client:
            # The checkout may belong to root, for whom some tests behave differently.
            become_user += ["unshare", f"--map-user={self.user}", f"--map-group={self.user}"]
            hidden = []
        prepare = f"""hostname "$0"; mount --bind "$1" {LOCALES}; shift
            while [ "$1" != -- ]; do mount -t tmpfs none "$1"; shift; done; shift; exec "$@"
        """
        return [
            *["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--mount", "--uts"],
            *["sh", "-ec", prepare, self.name, str(self.locales), *map(str, hidden), "--", *become_user],
            *["env", "-i", f"HOME={self.home}", f"LANG={self.locale}", "PATH=/usr/local/bin:/usr/bin:/bin"],
            *[str(self.scratch / program), *arguments],
        ]

    def peerd(self, *arguments: str) -> str:
        command = self.command("peerd", *arguments)
        return subprocess.run(command, cwd="/", stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


@dataclass
class Run:
    """The results of one run."""

    exit_code: int
    # Each test's outcome, and whether that was expected.
    verdicts: dict[str, tuple[str, bool]]
    tests_on_peers: int
    peers: set[str]
    # The tests that failed on a peer, but count as passed because they passed when they were checked.
    overruled: list[str]
    output: str


def system(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def start_cluster(scratch: Path, checkout: Path, locale: str) -> Machine:
    """Returns the client, once it can use both peers."""
    scratch.chmod(0o755)
    for file in RUNNER, RUNNER.with_name("peerd"), Path("/etc/passwd"):
        shutil.copy(file, scratch)
    subprocess.run(["mount", "--bind", scratch / "passwd", "/etc/passwd"], check=True)
    system("mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip link add bridge0 up type bridge")
    client = Machine("client", 1, scratch, checkout, locale)
    machines = [client, Machine("peer1", 2, scratch, checkout), Machine("peer2", 3, scratch, checkout)]
    for machine in machines:
        machine.create()
        machine.peerd("setup")
        key = machine.home / ".local/share/flotilla/trusted" / f"{machine.peerd('fingerprint')}.pem"
        shutil.copyfile(key, scratch / f"{machine.name}.pem")
    for machine in machines:
        for other in machines:
            if other is not machine:
                machine.peerd("approve", str(scratch / f"{other.name}.pem"))
        machine.peerd("start")

    deadline = time.monotonic() + DISCOVERY_SECONDS
    while sum(peer["usable"] for peer in json.loads(client.peerd("status", "--json"))["peers"]) < 2:
        if time.monotonic() > deadline:
            sys.exit(f"the peers did not become usable:\n{client.peerd('status')}")
        time.sleep(0.2)
    return client


def run(client: Machine, arguments: list[str]) -> Run:
    command = client.command("runner", "--events=-", "--no-history", "--max-fail=0", "--stacks=0", *arguments)
    ran = subprocess.run(command, cwd=client.checkout, stdin=subprocess.DEVNULL, capture_output=True)
    events = map(json.loads, ran.stdout.splitlines())
    tests = [event for event in events if event["type"] == "test_finished"]
    peers = [test["peer"] for test in tests if "peer" in test]
    verdicts = {test["id"]: (test["outcome"], test.get("as_expected", False)) for test in tests}
    overruled = [test["id"] for test in tests if test.get("cross_check") == "overruled"]
    return Run(ran.returncode, verdicts, len(peers), set(peers), overruled, ran.stderr.decode(errors="replace"))


def problems(local: Run, other: Run, min_peers: int) -> list[str]:
    found = [f"{test} only failed on a peer" for test in other.overruled]
    if other.exit_code != local.exit_code:
        found.append(f"the exit code is {other.exit_code} instead of {local.exit_code}")
    if len(other.peers) < min_peers:
        found.append(f"tests ran on {len(other.peers)} peers instead of {min_peers}")
    for test in sorted(local.verdicts.keys() | other.verdicts.keys()):
        if local.verdicts.get(test) != other.verdicts.get(test):
            found.append(f"{test}: {other.verdicts.get(test)} instead of {local.verdicts.get(test)}")
    return found


def compare(client: Machine, options: argparse.Namespace) -> bool:
    """Runs the suite in each way, and returns whether the results agree."""
    local = run(client, ["--no-network", *options.arguments])
    print(f"{client.checkout.name}: {len(local.verdicts)} tests, exit code {local.exit_code}")
    if local.exit_code > 1 or not any(outcome == "pass" for outcome, _ in local.verdicts.values()):
        print(local.output[-3000:])
        return False
    shared = [f"-j{options.local_jobs}", *["--network"] * options.network]
    succeeded = True
    # With local slots, a short run may end before the second peer has its inputs.
    for placement, min_peers in [(["--local-jobs=0"], 2), *[(shared, 1)] * options.shared_runs]:
        other = run(client, [*placement, *options.arguments])
        print(f"  {' '.join(placement)}: {other.tests_on_peers} tests on {len(other.peers)} peers")
        if found := problems(local, other, min_peers):
            print(*(f"    WRONG: {problem}" for problem in found[:20]), other.output[-3000:], sep="\n")
            succeeded = False
    return succeeded


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--shared-runs", type=int, default=1, help="how often to run with local slots and peers")
    parser.add_argument("--local-jobs", type=int, default=1, help="the local slots of those runs")
    parser.add_argument("--network", action="store_true", help="pass this option to them, which a suite.toml needs")
    parser.add_argument("--locale", default=C_LOCALE, help="the client's LANG, such as en_US.UTF-8, which the peers lack")
    parser.add_argument("checkout", type=Path)
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if SCRATCH_VARIABLE not in os.environ:
        # The script starts again in namespaces of its own, with which the daemons, mounts and networks end.
        isolate = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        with tempfile.TemporaryDirectory(dir="/var/tmp") as scratch:
            environment = os.environ | {SCRATCH_VARIABLE: scratch}
            return subprocess.run([*isolate, sys.executable, "-u", *sys.argv], env=environment).returncode
    client = start_cluster(Path(os.environ[SCRATCH_VARIABLE]), options.checkout.resolve(), options.locale)
    return 0 if compare(client, options) else 1


if __name__ == "__main__":
    sys.exit(main())
