#!/usr/bin/env python3
"""Checks the verdicts of the Web Platform Tests, subtest by subtest.

    tests/conformance/wpt.py node TREE
        Compares with the report of Node's own runner, on the same files and the binary in out/Release, and times both.
    tests/conformance/wpt.py confirm CHECKOUT SHELL [--report FILE] [--count 50]
        Runs a random sample of the failing subtests again without runner and its driver: the harness, the scripts and the
        test are one plain file. The sample has only subtests that pass on --other-shell, so that no driver explains them.
    tests/conformance/wpt.py served CHECKOUT SHELL --report FILE [--count 30] [--repeat TEST]
        The same for tests that need the server, which this starts on WPT's usual ports with a certificate from openssl.
        With --repeat, runs that test --count times instead, and prints the subtests whose status varies.
    tests/conformance/wpt.py deno CHECKOUT EXPECTATIONS [--report FILE]
        Sorts the differences from Deno's own lists (tests/wpt/runner/expectations in its repository) by kind.

--report takes the file of an earlier --wptreport in the place of a run. Needs target/release/runner (--runner).
"""

import argparse
import collections
import concurrent.futures
import contextlib
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from pathlib import Path

# What Node's runner and its scripts in test/wpt do differently, by the beginnings of the tests that depend on it.
KNOWN_CAUSES = {
    "/performance-timeline/case-sensitivity": "test-performance-timeline.js makes up an entry for the page",
    "/resource-timing/idlharness": "test-resource-timing.js makes up a resource",
    "/url/historical": "Node's runner makes a URL the location",
    "/webidl/ecmascript-binding/class-string-named-properties-object": "Node's runner defines no Window",
    "/webidl/ecmascript-binding/global-mutable-prototype": "Node's runner runs a test for ShadowRealm in the main realm",
    "/webstorage/": "test-webstorage.js passes flags and a file for the storage",
}

SERVER = "http://localhost:8000"

# What a plain file needs: data for fetch, the variant, and a line of JSON for each subtest.
BEFORE = """globalThis.self = globalThis;
globalThis.GLOBAL = {{isWindow: () => false, isWorker: () => false, isShadowRealm: () => false}};
globalThis.Window ??= Object.getPrototypeOf(globalThis).constructor;
globalThis.META_TITLE = {title};
if (!globalThis.location) Object.defineProperty(globalThis, "location", {{value: new URL({url})}});
const realFetch = fetch;
if (location.hostname === "localhost") {{
  globalThis[Symbol.for("undici.globalOrigin.1")] = location;
  if (globalThis.Bun) globalThis.fetch = (url, ...rest) => realFetch(typeof url === "string" ? new URL(url, location) : url, ...rest);
}} else globalThis.fetch = async (url, ...rest) => /^[a-z]+:/.test(url) ? realFetch(url, ...rest)
  : new Response(require("fs").readFileSync({root} + new URL(url, location).pathname));
"""
REPORT = """add_result_callback((test) => {
  require("fs").appendFileSync(process.env.RESULTS, JSON.stringify([test.name, test.status]) + "\\n");
});
add_completion_callback(() => process.exit(0));
"""


def read_reports(paths):
    """Returns the status of each subtest of each test. Duplicates are numbered, as runner does it."""
    tests = {}
    for path in paths:
        for result in json.loads(Path(path).read_text())["results"]:
            statuses = tests.setdefault(urllib.parse.unquote(result["test"]), {})
            seen = collections.Counter()
            for subtest in result["subtests"]:
                name = subtest["name"]
                seen[name] += 1
                statuses[name if seen[name] == 1 else f"{name} ({seen[name]})"] = subtest["status"]
    return tests


def timed(command, **options):
    """Runs tests. Returns the seconds on the clock and on the processors."""
    before, begun = os.times(), time.monotonic()
    ran = subprocess.run(command, capture_output=True, text=True, errors="replace", **options)
    if ran.returncode not in (0, 1):
        sys.exit(f"{command[0]} ended with {ran.returncode}\n{ran.stderr}")
    after = os.times()
    used = after.children_user + after.children_system - before.children_user - before.children_system
    return f"{time.monotonic() - begun:.1f} s, {used:.1f} s of processor time"


def ours(args, checkout, shell, tests=()):
    """Returns the results of runner, and its time."""
    with tempfile.TemporaryDirectory() as work:
        names = [test[1:].replace(".html", ".js", 1) for test in tests]
        command = [args.runner, "--wpt", checkout, "--shell", shell, "--no-config", "--no-history", "--no-network", "-j2"]
        took = timed([*command, "--wptreport", "report.json", *names], cwd=work)
        return read_reports([Path(work, "report.json")]), took


def results_of(args, shell):
    return read_reports([args.report]) if args.report else ours(args, args.checkout, shell)[0]


def node(args):
    binary, reports = args.tree / "out/Release/node", args.tree / "out/wpt"
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir()
    their_time = timed([sys.executable, "tools/test.py", "-j2", "--shell", binary, "wpt"], cwd=args.tree,
                       env={**os.environ, "WPT_REPORT": "1"})
    theirs = read_reports(reports.glob("*.json"))
    found, our_time = ours(args, args.tree / "test/fixtures/wpt", binary, theirs)
    kinds = collections.Counter()
    for test, statuses in sorted(theirs.items()):
        causes = [why for start, why in KNOWN_CAUSES.items() if test.startswith(start)]
        own = found.get(test, {})
        for name in {**statuses, **own}:
            if statuses.get(name) == own.get(name):
                kinds["same"] += 1
            elif statuses.get(name) == "NOTRUN":
                kinds[f"Node's lists skip it: {test}"] += 1
            elif causes:
                kinds[causes[0]] += 1
            else:
                kinds["DIFFERENT"] += 1
                print(f"{test} :: {name!r}: {statuses.get(name)} there, {own.get(name)} here")
    print(f"{len(theirs)} tests. Node's runner: {their_time}. runner: {our_time}.")
    print_counts(kinds)
    return kinds["DIFFERENT"] > 0 or kinds["same"] == 0


def print_counts(kinds):
    for kind, count in kinds.most_common():
        print(f"{count:7}  {kind}")


def without_driver(checkout, shell, test, origin=None, env={}):
    """Runs a test as one plain file. Returns the numbers of the subtests' statuses, where 0 is a pass.

    With an origin, the scripts come from that server."""
    def text_of(url):
        path = urllib.parse.urljoin(test, url.replace("WebIDLParser.js", "webidl2/lib/webidl2.js"))
        if origin:
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(SERVER + path).read().decode()
        return (checkout / path[1:]).read_text()

    source = text_of(re.sub(r"\.html.*", ".js", test))
    scripts = [text_of(url) for url in re.findall(r"^// *META: *script=(\S+)", source, re.M)]
    url = (origin or "http://web-platform.test") + test
    title = re.search(r"^// *META: *title=(.*)", source, re.M)
    before = BEFORE.format(url=json.dumps(url), root=json.dumps(str(checkout)),
                           title=json.dumps(title and title[1]))
    script = "\n;".join([(checkout / "resources/testharness.js").read_text(), REPORT, *scripts, source])
    with tempfile.TemporaryDirectory() as work:
        plain, results = Path(work, "plain.cjs"), Path(work, "results.json")
        plain.write_text(f"{before}globalThis.require = require;\n(0, eval)({json.dumps(';' + script)});")
        words = [shell, "run", "--allow-all", f"--location={url}"] if Path(shell).name == "deno" else [shell]
        subprocess.run(["timeout", "60", *words, plain], env={**os.environ, **env, "RESULTS": str(results)}, capture_output=True)
        return dict(map(json.loads, results.read_bytes().splitlines())) if results.exists() else {}


def confirm(args):
    found = results_of(args, args.shell)
    failing = {test: [name for name, status in statuses.items() if status == "FAIL"] for test, statuses in found.items()}
    failing = {test: names for test, names in failing.items() if names}
    other, _ = ours(args, args.checkout, args.other_shell, failing)
    chance = random.Random(7)
    # One subtest of each file, since a few files have most of the failures.
    sample = []
    for test, names in sorted(failing.items()):
        names = [name for name in names if other[test].get(name) == "PASS"]
        if names:
            sample.append((test, chance.choice(names)))
    sample = chance.sample(sample, min(args.count, len(sample)))
    confirmed = 0
    for test, name in sample:
        status = without_driver(args.checkout, args.shell, test).get(name)
        confirmed += status == 1
        if status != 1:
            print(f"{test} :: {name!r} has the status {status} without the driver")
    print(f"{confirmed} of {len(sample)} failing subtests fail without the driver too")
    return confirmed < args.count


@contextlib.contextmanager
def server(checkout):
    """Runs WPT's server. Yields the variables by which runtimes trust it."""
    ports = {"http": [8000, 8001], "https": [8443, 8444], "ws": [8888], "wss": [8889]}
    with tempfile.TemporaryDirectory() as work:
        cert, key, config = (os.path.join(work, name) for name in ("cert.pem", "key.pem", "config.json"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-out", cert, "-keyout", key,
                        "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"],
                       check=True, capture_output=True)
        Path(config).write_text(json.dumps({
            "browser_host": "localhost", "server_host": "127.0.0.1", "alternate_hosts": {"alt": "127.0.0.1"}, "check_subdomains": False,
            "ports": ports, "ssl": {"pregenerated": {"host_cert_path": cert, "host_key_path": key}}}))
        command = [sys.executable, "-B", "-c", "from tools.serve import serve; serve.main()", "--config", config]
        process = subprocess.Popen(command, cwd=checkout, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
        try:
            for port in sum(ports.values(), []):
                while socket.socket().connect_ex(("127.0.0.1", port)) != 0:
                    if process.poll() is not None:
                        sys.exit("the server does not start")
                    time.sleep(0.1)
            yield {"NODE_EXTRA_CA_CERTS": cert, "DENO_CERT": cert, "no_proxy": "*"}
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def served(args):
    def run(test):
        return without_driver(args.checkout, args.shell, test, "https://localhost:8443" if ".https." in test else SERVER, env)

    chance = random.Random(7)
    sample = []
    for test, statuses in sorted(read_reports([args.report]).items()):
        names = [name for name, status in statuses.items() if status == "FAIL"]
        if names and ".any." in test:
            sample.append((test, chance.choice(names)))
    with server(args.checkout) as env:
        if args.repeat:
            # Some races need a busy server, as in a run.
            with concurrent.futures.ThreadPoolExecutor(4) as pool:
                runs = list(pool.map(run, [args.repeat] * args.count))
            for name in runs[0]:
                if 0 < (passes := sum(statuses.get(name) == 0 for statuses in runs)) < len(runs):
                    print(f"{name!r} passes in {passes} of {len(runs)} runs without the driver")
            return False
        confirmed = 0
        for test, name in chance.sample(sample, args.count):
            status = run(test).get(name)
            confirmed += status == 1
            if status != 1:
                print(f"{test} :: {name!r} has the status {status} without the driver")
    print(f"{confirmed} of {args.count} failing subtests fail without the driver too")
    return confirmed < args.count


def listed_by_deno(directory, test):
    """Returns Deno's entry for a test, or None."""
    path, mark, variant = test[1:].partition("?")
    first, *rest = path.split("/")
    file = directory / f"{first}.json"
    entry = json.loads(file.read_text()) if file.exists() else None
    rest[-1] += mark + variant
    for name in rest:
        entry = entry.get(name) if isinstance(entry, dict) else entry
    return entry


def deno(args):
    kinds = collections.Counter()
    for test, statuses in sorted(results_of(args, "deno").items()):
        entry = listed_by_deno(args.expectations, test)
        if entry is None or entry is False or entry is not True and entry.get("ignore"):
            kinds["Deno's lists have no subtests of the file"] += len(statuses)
            continue
        listed = set() if entry is True else set(entry.get("expectedFailures", []))
        here = collections.Counter()
        for name, status in statuses.items():
            if (status != "PASS") == (name in listed):
                kinds["same"] += 1
            else:
                here["passes here, and is listed" if name in listed else "fails here, and is not listed"] += 1
        for kind, count in here.items():
            print(f"{count:7}  {kind}: {test}")
        kinds.update(here)
    print()
    print_counts(kinds)
    return kinds["same"] == 0


def main():
    def path(text):
        return Path(text).resolve()

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runner", type=path, default=path(Path(__file__).parent / "../../target/release/runner"))
    commands = parser.add_subparsers(required=True)
    parsers = {check: commands.add_parser(check.__name__) for check in (node, confirm, served, deno)}
    for check, command in parsers.items():
        command.set_defaults(check=check)
    parsers[node].add_argument("tree", type=path)
    for command in (parsers[confirm], parsers[served], parsers[deno]):
        command.add_argument("checkout", type=path)
        command.add_argument("--report", type=path)
    parsers[confirm].add_argument("shell")
    parsers[confirm].add_argument("--other-shell", default="node")
    parsers[confirm].add_argument("--count", type=int, default=50)
    parsers[served].add_argument("shell")
    parsers[served].add_argument("--count", type=int, default=30)
    parsers[served].add_argument("--repeat", metavar="TEST")
    parsers[deno].add_argument("expectations", type=path)
    args = parser.parse_args()
    sys.exit(int(args.check(args)))


if __name__ == "__main__":
    main()
