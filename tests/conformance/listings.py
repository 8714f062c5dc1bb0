#!/usr/bin/env python3
"""Compares the tests that runner would run with those of V8's own runner, in many builds and variants, as one table.

usage: tests/conformance/listings.py [-j N] [--suites "a b"] [--variants "default exhaustive"] [--builds "release debug"]
                                     TREE... [-- run-tests.py options]

TREE is V8 6.7 or later. From 9.8 on, each row is one `runner verify`. Older runners need Python 2.7, and are asked by
list_modern.py. The release build is out/build (v8_build_config.json, d8 and inspector-test; any programs will do) if it
exists. Otherwise it is generated, as all other builds are: tests/conformance/builds.py --kinds. The default suites are those of
SUITES below that the tree has; unittests, cctest, bigint, wasm-api-tests, fuzzer and mkgrokdump, with generated programs,
only run if named. `--variants each` stands for all variants of the tree. Options after `--` are passed to both sides.

Each row has the number of tests that would run, and of those that differ. The differences follow the table; the exit code
is 1 if there are any, or if runner has not understood a part of the tree.

Needs the Python of each tree (trees.py), and: cargo build --release --bin runner (or RUNNER).
V8 7.4 to 8.5 list nothing for the fuzzer suite, because they look for an extension that its files do not have.
"""

import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import builds
import compare_listing
import trees

SUITES = "mjsunit message webkit intl debugger inspector filecheck preparser benchmarks test262".split()
VERDICT = re.compile(r"^(?:([\d,]+) of )?([\d,]+) tests?: (?:the same as|different from) ", re.MULTILINE)


@dataclasses.dataclass
class Job:
    tree: pathlib.Path
    build: str
    outdir: pathlib.Path
    suite: str
    variants: str
    options: list

    def arguments(self):
        return ["--root", self.tree, "--no-config", "--outdir", self.outdir, "--random-seed=42",
                f"--variants={self.variants}", *self.options, self.suite]


def output(command, **more):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **more)


def verified(job, work):
    """The number of tests, the number of different ones, and what is wrong, if anything is."""
    (work / "python3").symlink_to(trees.python_of(job.tree))
    done = output([trees.runner(), "verify", *job.arguments()], env={**os.environ, "PATH": f"{work}:{os.environ['PATH']}"})
    verdict = VERDICT.search(done.stdout)
    different, tests = (int(number.replace(",", "")) for number in verdict.groups("0")) if verdict else (0, 0)
    # Warnings with the place of what was not understood.
    is_doubtful = re.search(r"warning: \S+\.(py|status|json)\b", done.stderr)
    return tests, different, done.stdout + done.stderr if done.returncode or is_doubtful else ""


def compared(job, work):
    """As `verified`, for a tree whose runner needs Python 2."""
    listing = work / "v8.jsonl"
    lister = [trees.python_of(job.tree), trees.HERE / "list_modern.py"]
    theirs = output([*lister, job.tree, job.outdir, listing, job.variants, job.suite, "--", *job.options])
    ours = output([trees.runner(), "--list-format=json", *job.arguments()])
    for done in theirs, ours:
        # Both exit with 2 if no test would run.
        if done.returncode not in (0, 2) or not listing.exists():
            return 0, 0, f"{done.args[0]}: exit {done.returncode}: {done.stderr[-1000:]}"
    with open(listing) as lines:
        result = compare_listing.compare(ours.stdout.splitlines(), lines, compare_listing.Reading(str(job.outdir)))
    return result.would, result.total(), "" if result.equal() else "\n".join(result.first[:5])


def row_of(job):
    with tempfile.TemporaryDirectory(prefix="flotilla-listing-") as work:
        ask = compared if trees.version(job.tree) < trees.PYTHON3_FROM else verified
        return ask(job, pathlib.Path(work))


def suites_of(tree, wanted):
    """The wanted suites (or `suite/path`s), by default those of the list, that this tree has."""
    def is_there(suite):
        folder = tree / "test" / suite.split("/")[0]
        return (folder / "testcfg.py").exists() and (folder.name != "test262" or (folder / "data" / "test").is_dir())

    return [suite for suite in (wanted.split() if wanted else SUITES) if is_there(suite)]


def variants_of(tree, wanted):
    if wanted != "each":
        return wanted.split()
    code = "from testrunner.local import variants; print(' '.join(variants.ALL_VARIANTS))"
    return output([trees.python_of(tree), "-B", "-c", code], cwd=tree / "tools", check=True).stdout.split()


def jobs_of(options, work):
    for tree in map(pathlib.Path, options.trees):
        tree = tree.resolve()
        for kind in options.builds.split():
            own = tree / "out" / "build"
            made = work / tree.name / kind
            for suite in suites_of(tree, options.suites):
                outdir = own
                other = suite.split("/")[0] in builds.OTHER_SUITES
                if kind != "release" or other or not (own / "v8_build_config.json").exists():
                    outdir = made
                    if not made.exists():
                        builds.write(tree, made, kind)
                for variants in variants_of(tree, options.variants):
                    yield Job(tree, kind, outdir, suite, variants, options.options)


def show(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def compare_all(options, work):
    trees.runner()
    jobs = list(jobs_of(options, work))
    show("tree", "build", "suite", "variants", "tests", "different")
    show(*["---"] * 6)
    rows = []
    with concurrent.futures.ProcessPoolExecutor(options.jobs) as pool:
        for job, (tests, different, problem) in zip(jobs, pool.map(row_of, jobs)):
            rows.append((tests, different, problem))
            show(job.tree.name, job.build, job.suite, job.variants, tests, different or ("failed" if problem else 0))
    show("total", "", f"{len(jobs)} listings", "", sum(row[0] for row in rows), sum(row[1] for row in rows))
    problems = [(job, row[2]) for job, row in zip(jobs, rows) if row[2]]
    for job, problem in problems[:options.shown]:
        print(f"\n{job.tree.name} {job.build} {job.suite} {job.variants}:\n{problem}")
    return bool(jobs) and not problems


def main():
    words = sys.argv[1:]
    given = []
    if "--" in words:
        at = words.index("--")
        words, given = words[:at], words[at + 1:]
    parser = argparse.ArgumentParser(prog="tests/conformance/listings.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("-j", type=int, default=1, dest="jobs", help="listings at once (default 1)")
    parser.add_argument("--suites")
    parser.add_argument("--variants", default="default exhaustive")
    parser.add_argument("--builds", default="release")
    parser.add_argument("--shown", type=int, default=5, help="rows whose differences are shown")
    parser.add_argument("trees", nargs="+")
    options = parser.parse_args(words)
    options.options = given
    unknown = set(options.builds.split()) - builds.KINDS.keys()
    if unknown:
        sys.exit(f"unknown builds: {' '.join(sorted(unknown))} (known: {' '.join(builds.KINDS)})")
    with tempfile.TemporaryDirectory(prefix="flotilla-builds-") as work:
        equal = compare_all(options, pathlib.Path(work))
    sys.exit(not equal)


if __name__ == "__main__":
    main()
