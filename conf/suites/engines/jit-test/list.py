"""Prints SpiderMonkey's jit-tests as records. The judges follow check_output() in js/src/tests/lib/jittests.py."""
import json
import os
import re
import sys
import types
source, shell, cache = sys.argv[1:]
sys.path.insert(0, os.path.normpath(f"{source}/tests"))
from lib import jittests

options = types.SimpleNamespace(valgrind=False, valgrind_all=False, test_reflect_stringify=None, js_shell=shell)
prefixes = tuple(os.environ["FLOTILLA_TEST_PREFIXES"].split("\n"))
for path in jittests.find_tests():
    name = os.path.relpath(path, jittests.TEST_DIR).removesuffix(".js")
    if not name.startswith(prefixes):
        continue
    variants = jittests.JitTest.from_file(path, options).copy_variants([[]])
    for variant, test in {re.sub(r"--|[\s,()]", "", "+".join(test.jitflags)): test for test in variants}.items():
        skip = {"skip-exit-code": test.SKIPPED_EXIT_STATUS} if test.skip_if_cond else {}
        def judge(code, stderr=(), stderr_not=()):
            return {**skip, "exit-code": code, "stderr": stderr, "stderr-not": ["Assertion failed:", *stderr_not], "stdout-not": "^Trace stats check failed"}
        judges = [judge("crash" if test.expect_crash else test.expect_status)]
        if test.allow_oom:
            judges.append(judge("any", "out of memory", ["Assertion failure", "MOZ_CRASH"]))
        if test.allow_unhandlable_oom:
            judges.append(judge("crash", re.escape("MOZ_CRASH([unhandlable oom]")))
        if test.allow_overrecursed:
            judges.append(judge("any", "too much recursion", ["Assertion failure"]))
        if test.expect_error:
            judges = {**skip, "exit-code": 3, "stderr": re.escape(test.expect_error)}
        command = test.command([shell, "--selfhosted-xdr-path", cache, "--selfhosted-xdr-mode", "decode", "-f", f"{jittests.LIB_DIR}prologue.js"], jittests.LIB_DIR, jittests.MODULE_DIR, "")
        record = {"name": name, "mode": variant if len(variants) > 1 and variant else None, "file": path, "command": command, "judge": judges}
        print(json.dumps({**record, "outcomes": "SKIP", "reason": "marked slow"} if test.slow else record))
