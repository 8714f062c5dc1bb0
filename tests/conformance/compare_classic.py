#!/usr/bin/env python3
"""Compares a listing of `runner --list-format=json` with one of V8's classic runner (list_classic.py).

usage: compare_classic.py OURS THEIRS TREE
Tests are matched by suite, name and command line, since test names may repeat.
Prints: compared, missing, extra, different in expectation or timeout; exit code 1 if anything differs.
"""
import collections
import json
import sys

ours_file, theirs_file, tree = sys.argv[1:4]
OUTCOMES = {"PASS", "FAIL", "CRASH", "TIMEOUT"}
MODE_FLAGS = {"--nohard-abort", "--nodead-code-elimination", "--nofold-constants"}


def relative(word):
    return word.replace(tree + "/", "")


def load(path, make):
    found = collections.defaultdict(list)
    for line in open(path):
        test = json.loads(line)
        made = make(test)
        if made:
            found[made[0]].append(made[1])
    return found


def own(test):
    if test["skipped"]:
        return None
    key = (test["suite"], test["name"], tuple(relative(word) for word in test["argv"]))
    return key, (sorted(test["expected"]), test["timeout"], test["slow"], test["variant"])


def without_second_file(test):
    """Until 5.0, V8 passes each of preparser's files twice, with the mode's flags in between. runner passes it once."""
    command = test["command"]
    if test["suite"] != "preparser" or not command[-1].endswith(".js") or command[-1] not in command[:-1]:
        return command
    return [word for word in command[:-1] if word not in MODE_FLAGS]


def theirs(test):
    # V8's classic runner can never match a set without an outcome; here it means PASS, as in later versions.
    expected = sorted(OUTCOMES.intersection(test["expected"])) or ["PASS"]
    # The suite test262 interprets FAIL_SLOPPY itself.
    if "FAIL_SLOPPY" in test["expected"] and "--use-strict" not in test["command"]:
        expected = ["FAIL"]
    key = (test["suite"], test["path"], tuple(relative(word) for word in without_second_file(test)))
    return key, (expected, test["timeout"], test["slow"], test["variant"])


def by_variant(test):
    return str(test[3])


a, b = load(ours_file, own), load(theirs_file, theirs)
missing = [key for key in b if len(a.get(key, [])) < len(b[key])]
extra = [key for key in a if len(b.get(key, [])) < len(a[key])]
different = []
for key in set(a) & set(b):
    for ours, v8 in zip(sorted(a[key], key=by_variant), sorted(b[key], key=by_variant)):
        if ours != v8:
            different.append((key, ours, v8))
for what, some in (("missing", missing), ("extra", extra), ("different", different)):
    for item in some[:5]:
        print(what, item)
print(sum(map(len, b.values())), "compared", len(missing), "missing", len(extra), "extra", len(different), "different")
sys.exit(bool(missing or extra or different))
