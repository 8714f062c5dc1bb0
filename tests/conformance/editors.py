#!/usr/bin/env python3
"""Checks that vim, Emacs and VS Code's pattern find failures, by default and with the book's settings.

usage: editors.py RUNNER     needs vim, emacs, node, mujs, cc and gdb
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
    "test262": (
        {
            "runner.toml": "shell = 'mujs'\ntest262 = 'test262'",
            "test262/harness/assert.js": "",
            "test262/harness/sta.js": "function Test262Error(message) { this.message = message; }",
            "test262/test/language/assertion.js": FRONTMATTER + "throw new Error('planted');",
            "test262/test/language/syntax.js": FRONTMATTER + "var var;",
        },
        [],
        {"assertion.js:4", "syntax.js:4"},
    ),
    "mjsunit": (
        {"test/mjsunit/planted/assertion.js": "\nassertEquals(1, 2);", "test/mjsunit/planted/syntax.js": "\nvar var;"},
        ["mjsunit/planted/*"],
        {"assertion.js:2", "syntax.js:2"},
    ),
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


def vim(configuration):
    Path("script.vim").write_text(configuration + VIM)
    output_of("vim", "-u", "NONE", "-i", "NONE", "-N", "-es", "-S", "script.vim")
    return Path("places").read_text().splitlines()


def emacs(configuration):
    return output_of("emacs", "-Q", "--batch", "--eval", f"(progn {configuration} {EMACS})").splitlines()


def vs_code(configuration):
    pattern = json.loads(configuration)["tasks"][0]["problemMatcher"]["pattern"]["regexp"]
    matches = re.finditer(pattern, output_of("sh", "-c", os.environ["COMMAND"]), re.MULTILINE)
    return [f"{match[1]}:{match[2]}" for match in matches]


def check(editor, configuration, expected):
    places = editor(configuration)
    missing = [place for place in places if not Path(place.rsplit(":", 1)[0]).is_file()]
    found = {Path(place).name for place in places if place not in missing}
    assert expected <= found, f"{editor.__name__} found {places}"
    assert not (configuration and missing), f"{editor.__name__} cannot open {missing}"


def main():
    runner = os.path.abspath(sys.argv[1])
    for name, (files, args, expected) in PROJECTS.items():
        with tempfile.TemporaryDirectory() as directory:
            root = Path(directory)
            if name == "mjsunit":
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
