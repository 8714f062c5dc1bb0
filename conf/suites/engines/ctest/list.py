"""Prints CTest's tests as records. Lists nothing if a test has a property that a record cannot express."""
import json
import re
import subprocess
import sys
from typing import Any

# These only select, order or describe tests.
IGNORED = {"COST", "LABELS", "PROCESSORS", "DEF_SOURCE_LINE", "_BACKTRACE_TRIPLES", "ATTACHED_FILES", "ATTACHED_FILES_ON_FAIL"}
# ctest's default, in seconds.
TIMEOUT = 1500
# GoogleTest prints this for a skipped test, and exits with 0.
GOOGLETEST_SKIP = [r"\[  SKIPPED \]"]
# Runs its arguments, and prints a failing exit code instead of exiting with it. A crash remains a failure.
PRINT_EXIT_CODE = ["sh", "-c", '"$@" || { code=$?; [ $((code / 32)) = 4 ] && exit $code; echo "[exit code $code]"; }', "sh"]


def regex(pattern: str) -> str:
    """Translates one of CMake's patterns, in which braces and all escaped characters are literal."""
    return re.sub(r"\\(.)|([{}])", lambda literal: re.escape(literal[1] or literal[2]), pattern)


def record(test: dict[str, Any]) -> dict[str, Any]:
    name = test["name"]
    # Each property is removed once it is handled.
    properties = {entry["name"]: entry["value"] for entry in test.get("properties", []) if entry["name"] not in IGNORED}
    if properties.pop("DISABLED", False):
        return {"name": name, "command": ["false"], "outcomes": "SKIP", "reason": "DISABLED"}
    if "command" not in test:
        sys.exit(f"{name} is not built")
    fields = {
        "name": name,
        "command": test["command"],
        "cwd": properties.pop("WORKING_DIRECTORY"),
        "env": dict(variable.split("=", 1) for variable in properties.pop("ENVIRONMENT", [])),
        "timeout": properties.pop("TIMEOUT", 0) or TIMEOUT,
    }
    if len(properties.get("RESOURCE_LOCK", [])) == 1:
        [fields["group"]] = properties.pop("RESOURCE_LOCK")
    judge: dict[str, Any] = {}
    if "SKIP_RETURN_CODE" in properties:
        judge["skip-exit-code"] = properties.pop("SKIP_RETURN_CODE")
    if properties.pop("WILL_FAIL", False):
        judge["exit-code"] = "failure"
    else:
        # ctest skips a test whatever its exit code, and runner only if that is a passing one.
        can_skip = properties.get("SKIP_REGULAR_EXPRESSION", GOOGLETEST_SKIP) != GOOGLETEST_SKIP
        if can_skip and "PASS_REGULAR_EXPRESSION" not in properties:
            fields["command"] = PRINT_EXIT_CODE + test["command"]
            properties.setdefault("FAIL_REGULAR_EXPRESSION", []).append(r"\[exit code [0-9]+\]")
            if "skip-exit-code" in judge:
                properties["SKIP_REGULAR_EXPRESSION"].append(rf"\[exit code {judge['skip-exit-code']}\]")
        for key, check in ("PASS", "stdout"), ("FAIL", "stdout-not"), ("SKIP", "skip-stdout"):
            if patterns := properties.pop(f"{key}_REGULAR_EXPRESSION", None):
                # CMake's patterns see both streams as one line.
                judge |= {"stream": "both", check: "(?s-m)" + "|".join(map(regex, patterns))}
        if "stdout" in judge:
            judge["exit-code"] = "any"
    if unsupported := [key for key, value in properties.items() if value]:
        sys.exit(f"{name} has the property {', '.join(unsupported)}, which this lister cannot honor")
    return {**fields, "judge": judge}


listing = json.loads(subprocess.check_output(["ctest", "--test-dir", sys.argv[1], "--show-only=json-v1"]))
if listing.get("kind") != "ctestInfo" or listing.get("version", {}).get("major") != 1:
    sys.exit(f"unknown format of ctest's listing: {listing.get('kind')} {listing.get('version')}")
print("\n".join([json.dumps(record(test)) for test in listing["tests"]]))
