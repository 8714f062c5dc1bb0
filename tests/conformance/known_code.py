#!/usr/bin/env python3
"""Adds trees of V8 or Node to the tables of code that `runner` reads by itself, without asking the tree's Python.

usage: known_code.py TREE...

Then build `runner`, and run `runner verify` on each tree. Keep the new lines only if it finds no difference. For V8
before 9.8, use listings.py or classic.sh instead.
"""

import pathlib
import re
import sys

import trees

SOURCES = trees.HERE.parents[1] / "lib" / "suites" / "src"
# These lists are also in lib/suites/src/node/tree.rs and lib/suites/src/v8/upstream_listing.rs.
NODE_RUNNER = ["tools/test.py", "test/testpy/__init__.py"]
V8_RUNNER = [f"tools/testrunner/{name}.py" for name in
             "base_runner standard_runner build_config local/statusfile local/testsuite objects/testcase testproc/variant".split()]
# Later versions are always queried, so only their judges must be known.
NEWEST_PARSED_V8 = (13, 8)


def fnv(tree, files):
    return hash_of(b"".join((tree / file).read_bytes() for file in files if (tree / file).exists()))


def hash_of(code: bytes) -> str:
    """Returns the hash of flotilla_messages::hash."""
    value = 0xcbf29ce484222325
    for byte in code.replace(b"\r", b""):
        value = (value ^ byte) * 0x100000001b3 % 2**64
    return f"{value:016x}"


def describe(tree):
    """Returns the table of a tree, its version, and its hashes by name."""
    header = tree / "src/node_version.h"
    if header.exists():
        version = tuple(int(re.search(rf"#define NODE_{part}_VERSION (\d+)", header.read_text())[1]) for part in ("MAJOR", "MINOR"))
        return SOURCES / "node/known_code.txt", version, {file: fnv(tree, [file]) for file in NODE_RUNNER}
    hashes = {config.parent.name: fnv(tree, [config]) for config in tree.glob("test/*/testcfg.py")}
    hashes.update({f"outproc/{judge.stem}": fnv(tree, [judge]) for judge in tree.glob("tools/testrunner/outproc/[a-z]*.py")})
    base = tree / "tools/testrunner/outproc/base.py"
    if base.exists():
        # As `without_class` in upstream_listing.rs does.
        hashes["outproc/base-rest"] = hash_of(re.sub(rb"(?ms)^class ExpectedOutProc\(.*?(?=^\S|\Z)", b"", base.read_bytes()))
    variants = "tools/testrunner/local/variants.py"
    hashes[variants] = fnv(tree, [variants])
    hashes["testrunner"] = fnv(tree, V8_RUNNER)
    if trees.version(tree) > NEWEST_PARSED_V8:
        hashes = {name: value for name, value in hashes.items() if name.startswith("outproc/")}
    return SOURCES / "v8/known_code.txt", trees.version(tree), hashes


def add(table, version, hashes):
    entries = {}
    for line in table.read_text().splitlines():
        since, name, value = line.split()
        entries[tuple(map(int, since.split("."))), name] = value
    entries.update({(version, name): value for name, value in hashes.items()})
    latest, lines = {}, []
    for ((major, minor), name), value in sorted(entries.items()):
        if latest.get(name) != value:
            latest[name] = value
            lines.append(f"{major}.{minor} {name} {value}\n")
    table.write_text("".join(lines))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for name in sys.argv[1:]:
        add(*describe(pathlib.Path(name).resolve()))
