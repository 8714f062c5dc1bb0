#!/usr/bin/env python3
"""Checks that vim, Emacs and VS Code's pattern find failures, by default and with the book's settings.

usage: editors.py RUNNER [D8]     needs vim, emacs, node, mujs, cc and gdb; D8 is a real d8, which no registry has
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
GUIDE = (REPOSITORY / "docs/how-to/editors.md").read_text()
FRONTMATTER = "/*---\nflags: [noStrict]\n---*/\n"

TEST262 = {
    "runner.toml": "test262 = 'test262'",
    "test262/harness/assert.js": "",
    "test262/harness/sta.js": "function Test262Error(message) { this.message = message; }",
    "test262/test/language/assertion.js": FRONTMATTER + "throw new Error('planted');",
    "test262/test/language/syntax.js": FRONTMATTER + "var var;",
}

# Additions to the demo. V8 keeps its golden files in the suite `message`.
V8 = {
    "test/mjsunit/planted/assertion.js": "\nassertEquals(1, 2);",
    "test/mjsunit/planted/syntax.js": "\nvar var;",
    "test/message/planted.js": "print('one\\ntwo');",
    "test/message/planted.out": "one\nthree",
}
V8_TESTS = ["mjsunit/planted/*", "message/planted"]
V8_PLACES = {"assertion.js:2", "syntax.js:2", "planted.out:2"}

# For each project: its files, the arguments of `runner`, and the places that an editor must find.
PROJECTS = {
    "own": (
        {
            "runner.toml": "shell = 'node'",
            "test/s/suite.toml": "files = '*.js'",
            "test/s/assertion.js": "function check() {\n  require('assert').equal(1, 2);\n}\ncheck();",
            "test/s/syntax.js": "\nvar var;",
            "test/s/abort.js": "process.kill(process.pid, 'SIGSEGV');",
            "test/golden/suite.toml": "files = '*.js'\njudge.expected = '{dir}/{name}.out'",
            "test/golden/a.js": "console.log('one\\ntwo');",
            "test/golden/a.out": "one\nthree",
            "test/native/suite.toml": "files = '*.t'\ncommand = 'build/engine {file}'",
            "test/native/a.t": "",
            "engine.c": "int main(void) {\n  return *(volatile int *)0;\n}",
        },
        [],
        {"assertion.js:2", "syntax.js:2", "abort.js:1", "a.out:2", "engine.c:2"},
    ),
    "test262 on mujs": (TEST262, ["--shell=mujs"], {"assertion.js:4", "syntax.js:4"}),
    "test262 on node": (
        {**TEST262, "test262/test/language/abort.js": FRONTMATTER + "print.constructor('process.abort()')();"},
        ["--shell=node"],
        {"assertion.js:4", "syntax.js:4", "abort.js:1"},
    ),
    "mjsunit": (V8, V8_TESTS, V8_PLACES),
}


def d8_projects(d8):
    files = {
        **V8,
        "test/mjsunit/planted/abort.js": "// Flags: --allow-natives-syntax\n%AbortJS('planted');",
        "test/mjsunit/planted/check.js": "// Flags: --allow-natives-syntax\n%DeoptimizeFunction(1);",
    }
    return {
        "test262 on d8": (TEST262, ["--shell", d8], {"assertion.js:4", "syntax.js:4"}),
        "mjsunit on d8": (files, ["--shell", d8, *V8_TESTS], V8_PLACES | {"abort.js:2", "check.js:1"}),
    }


VIM = """
let &makeprg = $COMMAND
silent make!
call writefile(map(filter(getqflist(), 'v:val.valid'), 'bufname(v:val.bufnr) . ":" . v:val.lnum'), 'places')
qa!
"""
EMACS = """
(with-current-buffer (compile (getenv "COMMAND"))
  (while compilation-in-progress (accept-process-output nil 1))
  (goto-char (point-min))
  (while (ignore-errors (compilation-next-error 1))
    (let ((place (compilation--message->loc (get-text-property (point) 'compilation-message))))
      (princ (format "%s:%s\\n" (caar (compilation--loc->file-struct place)) (compilation--loc->line place))))))
"""


def settings(language):
    return re.search(f"```{language}\n(.*?)```", GUIDE, re.DOTALL)[1]


def output_of(*command):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout


def runner_output():
    return output_of("sh", "-c", os.environ["COMMAND"])


def vim(configuration):
    Path("script.vim").write_text(configuration + VIM)
    output_of("vim", "-u", "NONE", "-i", "NONE", "-N", "-es", "-S", "script.vim")
    return Path("places").read_text().splitlines()


def emacs(configuration):
    return output_of("emacs", "-Q", "--batch", "--eval", f"(progn {configuration} {EMACS})").splitlines()


def vs_code(configuration):
    pattern = json.loads(configuration)["tasks"][0]["problemMatcher"]["pattern"]["regexp"]
    matches = re.finditer(pattern, runner_output(), re.MULTILINE)
    return [f"{match[1]}:{match[2]}" for match in matches]


def check(editor, configuration, expected):
    places = editor(configuration)
    missing = [place for place in places if not Path(place.rsplit(":", 1)[0]).is_file()]
    found = {Path(place).name for place in places if place not in missing}
    assert expected <= found, f"{editor.__name__} found {places} in:\n{runner_output()}"
    assert not (configuration and missing), f"{editor.__name__} cannot open {missing}"


def main():
    runner = os.path.abspath(sys.argv[1])
    projects = dict(PROJECTS)
    if sys.argv[2:]:
        projects.update(d8_projects(os.path.abspath(sys.argv[2])))
    for name, (files, args, expected) in projects.items():
        with tempfile.TemporaryDirectory() as directory:
            root = Path(directory)
            if V8.keys() <= files.keys():
                shutil.copytree(REPOSITORY / "tests/demo", root, dirs_exist_ok=True)
            for path, text in {**files, "build/.keep": ""}.items():
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                (root / path).write_text(text + "\n")
            if "engine.c" in files:
                subprocess.run(["cc", "-g", "engine.c", "-o", "build/engine"], cwd=root, check=True)
            os.chdir(root / "build")
            os.environ["COMMAND"] = shlex.join([runner, "--no-network", "--no-history", *args])
            for editor in (vim, emacs):
                check(editor, "", expected)
            for editor, language in ((vim, "vim"), (emacs, "elisp"), (vs_code, "json")):
                check(editor, settings(language), expected)
            print(f"{name}: all editors find {len(expected)} failures")


if __name__ == "__main__":
    main()
