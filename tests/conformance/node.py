#!/usr/bin/env python3
"""Runs a Node.js tree with `runner` and with its own tools/test.py, and compares verdicts and wall times.

    tests/conformance/node.py TREE verdicts [SUITE...]   both runners; default: the tree's default suites
    tests/conformance/node.py TREE isolate               sequential: ten runs with --isolate-network against one without
    tests/conformance/node.py TREE twice [SUITE...]      two runs of the tree at once, against one alone
    tests/conformance/node.py TREE peers [SUITE...]      on three peers, each in a network namespace, against this machine

The binary is TREE/out/Release/node. Everything runs with -j2 in a new network namespace that has only a loopback interface,
which needs root; with --user, the runners and daemons then run as that user, who must own the tree. `runner` starts without a history.

With --wine, `verdicts` runs a runner.exe, TREE/out/Release/node.exe and the python.exe in WINEPATH under Wine.
"""

import argparse
import contextlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
WINE = REPOSITORY / ".ci/wine"


class Run:
    """A command in the tree that writes TAP to `self.tap`."""

    def __init__(self, words):
        self.dir = Path(tempfile.mkdtemp(prefix="node-"))
        self.tap = self.dir / "tap"
        if args.user:
            os.chown(self.dir, args.user, args.user)
        env = {"PATH": "/usr/bin:/bin", "HOME": str(self.dir), "LANG": "C.UTF-8", "BENCH": str(self.dir)}
        user = {"user": args.user, "group": args.user, "extra_groups": []} if args.user else {}
        words = [word.replace("%TAP", str(self.tap)) for word in map(str, words)]
        if args.wine:
            # test.py ends a test by `taskkill /T /F /PID N`, and would wait for ever because Wine 8 refuses /T.
            (self.dir / "taskkill.bat").write_text("@taskkill.exe /F /PID %4\n")
            env["WINEPATH"] = f"Z:{self.dir};{os.environ['WINEPATH']}"
            env["CARGO_TARGET_DIR"] = os.environ.get("CARGO_TARGET_DIR", "target")
            # Under Wine, Python cannot start if its output is a file.
            words = ["sh", "-c", '"$@" 2>&1 | cat', "sh", WINE, *words]
        self.begun, out = time.monotonic(), open(self.dir / "out", "w")
        self.process = subprocess.Popen(words, cwd=args.tree, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out, **user)

    def wait(self):
        self.process.wait()
        self.seconds = time.monotonic() - self.begun
        self.left = [pid for pid in os.listdir("/proc") if pid.isdigit() and self.owns(pid)]
        for pid in self.left:
            os.kill(int(pid), 9)
        return self

    def owns(self, pid):
        try:
            return f"BENCH={self.dir}\0".encode() in Path(f"/proc/{pid}/environ").read_bytes()
        except OSError:
            return False

    def verdicts(self):
        """The sorted verdicts of each name: a script and a module may share one."""
        found = {}
        for verdict, name in re.findall(r"(?m)^(ok|not ok) \d+ (\S+)", self.tap.read_text(errors="replace")):
            found[name] = sorted([*found.get(name, []), verdict])
        return found

    def describe(self, what):
        verdicts = sum(self.verdicts().values(), [])
        alone = (self.dir / "out").read_text(errors="replace").count("but not alone")
        print(f"{what}: {len(verdicts)} tests, {verdicts.count('not ok')} failed, {alone} passed only alone, "
              f"{self.seconds:.1f} s, {len(self.left)} processes left; logs in {self.dir}", flush=True)
        return self


def runner(*words):
    return Run([args.runner, "--no-config", "--no-history", "-j2", "--logfile=%TAP", *words])


def differences(one, other):
    one, other = one.verdicts(), other.verdicts()
    names = sorted(name for name in one | other if one.get(name) != other.get(name))
    for name in names:
        print(f"  {name}: {one.get(name)} against {other.get(name)}")
    return len(names)


def verdicts():
    ours = runner(*args.suites).wait().describe("runner")
    theirs = Run(["python" if args.wine else "python3", "-B", "tools/test.py", "-j2", "-p", "tap", "--logfile=%TAP", *args.suites])
    theirs.wait().describe("test.py")
    different = differences(ours, theirs)
    print(f"{different} different; wall time {ours.seconds / theirs.seconds:.3f} of test.py's")
    sys.exit(1 if different or ours.left or not ours.verdicts() else 0)


def isolate():
    serial = runner("sequential").wait().describe("serial")
    runs = [runner("--isolate-network", "sequential").wait().describe("isolated") for _ in range(10)]
    ratios = [run.seconds / serial.seconds for run in runs]
    different = sum(differences(run, serial) for run in runs)
    print(f"{different} different; wall time: median {statistics.median(ratios):.2f}, worst {max(ratios):.2f} of serial")


def twice():
    alone = runner(*args.suites).wait().describe("alone")
    both = [run.wait().describe("beside another") for run in [runner(*args.suites), runner(*args.suites)]]
    print(f"{sum(differences(run, alone) for run in both)} different")


def peers():
    def output(*words):
        return subprocess.check_output(list(map(str, words)), text=True).strip()

    def peerd(home, *words, inside=()):
        user = ["setpriv", f"--reuid={args.user}", f"--regid={args.user}", "--clear-groups"] if args.user else []
        return output(*inside, *user, Path(args.runner).with_name("peerd"), "--home", home, *words)

    def key(home):
        return home / "trusted" / f"{peerd(home, 'fingerprint')}.pem"

    here = runner(*args.suites).wait().describe("this machine")
    with contextlib.ExitStack() as stack:
        homes = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        homes.chmod(0o755)
        os.chown(homes, args.user or 0, args.user or 0)
        own, words = homes / "own", []
        peerd(own, "setup")
        for number in range(3):
            holder = subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
            stack.callback(holder.kill)
            holder.stdout.readline()
            inside, home, net = ["nsenter", "-n", "-t", holder.pid], homes / str(number), f"10.9.{number}"
            output("ip", "link", "add", f"p{number}", "type", "veth", "peer", "name", "eth", "netns", holder.pid)
            output("sh", "-c", f"ip addr add {net}.1/24 dev p{number} && ip link set p{number} up")
            output(*inside, "sh", "-c", f"ip addr add {net}.2/24 dev eth && ip link set eth up && ip link set lo up")
            peerd(home, "setup")
            peerd(home, "approve", key(own))
            peerd(own, "approve", key(home))
            peerd(home, "start", "--allow-root", "--set", "work.jobs=1", "--set", f"work.address={net}.2:7000", inside=inside)
            stack.callback(peerd, home, "stop", inside=inside)
            words += ["--peer", f"{net}.2:7000"]
        there = runner("--home", own, f"--local-jobs={args.local_jobs}", *words, *args.suites).wait().describe("peers")
    print(f"{differences(there, here)} different")


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("tree", type=lambda path: Path(path).resolve())
parser.add_argument("what", choices=["verdicts", "isolate", "twice", "peers"])
parser.add_argument("suites", nargs="*")
parser.add_argument("--local-jobs", type=int, default=0, help="for peers: with 1, this machine takes part and confirms their failures")
parser.add_argument("--user", type=int, metavar="UID")
parser.add_argument("--wine", action="store_true")
parser.add_argument("--runner", type=os.path.abspath, default=REPOSITORY / "target/release/runner")
args = parser.parse_args()
if "IN_NAMESPACE" not in os.environ:
    os.execvp("unshare", ["unshare", "-n", "sh", "-c", 'ip link set lo up && IN_NAMESPACE=1 exec "$@"', "sh", sys.executable, *sys.argv])
if args.wine:
    # Wine's server makes the sockets of all its programs, so it must be in this namespace too.
    subprocess.run([WINE, "--restart"], check=True)
globals()[args.what]()
