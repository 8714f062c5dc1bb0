"""Prints Hermes' lit tests as records. Each command is the script that lit itself would run in bash."""
import json
import os
import re
import sys
lit_dir, test_dir, *params = sys.argv[1:]
sys.path.insert(0, lit_dir)
import lit.discovery
import lit.formats
import lit.LitConfig
import lit.Test
import lit.TestRunner as runner

config = lit.LitConfig.LitConfig("lit", [], True, False, False, [], False, False, False, dict(p.split("=", 1) for p in params))
prefixes = tuple(os.environ["FLOTILLA_TEST_PREFIXES"].split("\n"))
for test in lit.discovery.find_tests_for_inputs(config, [test_dir]):
    name = os.path.splitext("/".join(test.path_in_suite))[0]
    if not name.startswith(prefixes):
        continue
    record = {"name": name, "file": test.getSourcePath(), "command": ["false"]}
    script = lit.Test.Result(lit.Test.UNSUPPORTED, "unsupported") if test.config.unsupported else runner.parseIntegratedTestScript(test)
    if not isinstance(script, lit.Test.Result):
        temp_dir, temp_base = runner.getTempPaths(test)
        script = runner.applySubstitutions(script, runner.getDefaultSubstitutions(test, temp_dir, temp_base))
        steps = [f"mkdir -p '{temp_dir}'", f"cd '{os.path.dirname(test.getExecPath())}'", *script]
        steps = ["{ " + re.sub(runner.kPdbgRegex, "", step) + "; }" for step in steps]
        record["command"] = ["bash", "-o", "pipefail", "-c", " && ".join(steps)]
        if test.isExpectedToFail():
            record.update(outcomes=["FAIL", "CRASH"], reason="XFAIL")
    elif script.code == lit.Test.UNSUPPORTED:
        record.update(outcomes="SKIP", reason=script.output)
    print(json.dumps(record))
