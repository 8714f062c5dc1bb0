#!/usr/bin/env python3
"""Edits the Python of real trees as their projects do, and checks that `runner` follows each edit.

usage: edits.py NODE_26_TREE V8_13.8_TREE

Both trees need a build. They are edited in place, and restored. For each edit:
- with Python, `runner verify` finds no difference, and the listing has changed unless the edit only renames;
- without Python, `runner` says that the suite is in doubt, or refuses it.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys

import trees

RUNNER = "tools/test.py"
TESTPY = "test/testpy/__init__.py"
RENAMES = "a class renamed"

# Each edit has its kind, the arguments of the run, and replacements: a file, a regular expression, and the new text.
NODE_EDITS = [
    (RENAMES, "abort", [(TESTPY, "SimpleTestCase", "PlainTestCase")]),
    (RENAMES, "abort", [(file, "AbortTest", "CorelessTest") for file in (TESTPY, "test/abort/testcfg.py")]),
    (RENAMES, "abort", [(RUNNER, r"\bConfiguration\b", "StatusRules")]),
    ("a default turned round", "sequential", [(RUNNER, "self.parallel = False", "self.parallel = True")]),
    ("a default turned round", "es-module", [(TESTPY, "tst.parallel = True", "tst.parallel = False")]),
    ("a default turned round", "abort", [(TESTPY, "disable_core_files = True", "disable_core_files = False")]),
    ("a default turned round", "known_issues", [("test/known_issues/testcfg.py", "expect_fail = 1", "expect_fail = 0")]),
    ("another timeout", "abort", [(RUNNER, "default=120", "default=90")]),
    ("a flag added", "abort", [(TESTPY, r"result \+= \[self.file\]", "result += ['--no-warnings', self.file]")]),
    ("a flag added", "wasi", [("test/wasi/testcfg.py", r"'wasi'\)", "'wasi', ['--no-warnings'])")]),
    ("a flag added", "message", [("test/message/testcfg.py", r"result.append\(self.file\)", "result += ['--no-warnings', self.file]")]),
    ("a flag dropped", "test-runner", [(TESTPY, "self.context.use_error_reporter and", "False and")]),
    ("a flag of an option dropped", "abort --check-deopts", [(RUNNER, r'options.node_args.append\("--trace-file-names"\)', "pass")]),
    ("a flag of an option added", "abort --worker", [(RUNNER, r"append\(run_worker\)", "extend(['--no-warnings', run_worker])")]),
    ("a variable added", "pseudo-tty", [(RUNNER, "NODE_SKIP_FLAG_CHECK\"]", "NODE_NEW\"]")]),
    ("a variable of status files changed", "parallel/test-fs-cp*", [(RUNNER, r"utils.GuessOS\(\),", "'win32',")]),
    ("other files as tests", "fs", [(TESTPY, r"\^test-\.\*\\\.m\?js\$", r"^test-.*\\.mjs$")]),
    ("other files as tests", "async-hooks", [(TESTPY, r"\\\.m\?js\$", r"\\.[cm]?js$"), (TESTPY, r"\^test-", "^")]),
    ("a list made by a function", "", [(RUNNER, r"(?s)IGNORED_SUITES = (\[.*?\])", r"IGNORED_SUITES = sorted(\1 + ['parallel'])")]),
]
V8_EDITS = [
    (RENAMES, "message", [("test/message/testcfg.py", r"(?<![.\w])TestCase\b", "MessageTestCase")]),
    ("a flag added", "mjsunit/wasm/a*", [("test/mjsunit/testcfg.py", "return self._source_flags", "return self._source_flags + ['--new']")]),
    ("a flag dropped", "intl", [("test/intl/testcfg.py", r"\['--allow-natives-syntax'\]", "[]")]),
    ("a variable added", "intl", [("test/intl/testcfg.py", "return self._env", "return dict(self._env, NEW='1')")]),
    ("a default turned round", "message", [("test/message/testcfg.py", "self._expected_fail\\(\\),", "not self._expected_fail(),")]),
    ("a list made by a function", "webkit", [("test/webkit/testcfg.py", r'return \{"resources"\}', 'return set("resources fast".split())')]),
    ("other files as tests", "debugger", [("test/debugger/testcfg.py", r'return \{"test-api.js"\}', "return set()")]),
    ("another judge", "inspector", [("test/inspector/testcfg.py", r"def output_proc\(", "def old_output_proc(")]),
    ("other variants", "filecheck --variants=stress,default", [("tools/testrunner/local/testsuite.py", "if test.only_standard_variant", "if True")]),
    ("a flag added through an alias", "webkit --variants=stress",
     [("tools/testrunner/local/variants.py", r"\Z", "flags = ALL_VARIANT_FLAGS['stress'][0]\nflags.append('--new')\n")]),
]


@contextlib.contextmanager
def edited(tree, replacements):
    originals = {file: (tree / file).read_text() for file, _, _ in replacements}
    try:
        for file, old, new in replacements:
            text, count = re.subn(old, new, (tree / file).read_text())
            if not count:
                sys.exit(f"{tree / file} has no {old}")
            (tree / file).write_text(text)
        yield
    finally:
        for file, text in originals.items():
            (tree / file).write_text(text)


def runner(tree, words, path=os.environ["PATH"]):
    command = [trees.runner(), *words, "--no-config", "--random-seed=1"]
    return subprocess.run(command, cwd=tree, env=dict(os.environ, PATH=path), capture_output=True, text=True)


def problem(tree, kind, words, replacements):
    """Returns what is wrong after an edit, or None."""
    listing = ["--list", "--list-format=json", *words]
    # A comment changes no test, but the tree is asked after it too.
    with edited(tree, [(file, r"\Z", "# A comment.\n") for file, _, _ in replacements]):
        before = runner(tree, listing)
    with edited(tree, replacements):
        after, verified, blind = runner(tree, listing), runner(tree, ["verify", *words]), runner(tree, listing, path="")
    if after.returncode != 0 or "was not queried" in after.stderr:
        return f"the tree is not asked: {after.stderr}"
    if verified.returncode != 0:
        return f"the runners differ: {verified.stdout}{verified.stderr}"
    if (sorted(before.stdout.splitlines()) == sorted(after.stdout.splitlines())) != (kind == RENAMES):
        return "the listing should change if, and only if, the edit does more than to rename"
    if "was not queried for its tests" not in blind.stderr:
        return f"no doubt without Python: {blind.stderr}"
    return None


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    wrong = 0
    for tree, edits in zip(sys.argv[1:], [NODE_EDITS, V8_EDITS]):
        for kind, words, replacements in edits:
            found = problem(pathlib.Path(tree).resolve(), kind, words.split(), replacements)
            print(f"{replacements[0][0]}, {kind}: {found or 'followed'}", flush=True)
            wrong += found is not None
    print(f"{wrong} of {len(NODE_EDITS) + len(V8_EDITS)} edits are not followed")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
