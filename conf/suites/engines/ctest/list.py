"""Prints CTest's tests as records. A test that a record cannot express is marked as one that cannot be run.

usage: list.py BUILD [OPTION...], where the options are ctest's, such as -C Release.
"""
import argparse
import functools
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

# These only select, order or describe tests.
IGNORED = {"COST", "LABELS", "PROCESSORS", "MEASUREMENT", "DEF_SOURCE_LINE", "_BACKTRACE_TRIPLES", "ATTACHED_FILES", "ATTACHED_FILES_ON_FAIL"}
# The timeout in seconds that include(CTest) writes for a project that has chosen none.
UNCHOSEN_TIMEOUT = 1500
# GoogleTest prints this for a skipped test, and exits with 0.
GOOGLETEST_SKIP = [r"\[  SKIPPED \]"]
# Runs its arguments, and prints a failing exit code instead of exiting with it. A crash remains a failure.
PRINT_EXIT_CODE = ["sh", "-c", '"$@" || { code=$?; [ $((code / 32)) = 4 ] && exit $code; echo "[exit code $code]"; }', "sh"]


class UnrunnableError(Exception):
    """Why a test cannot be run as ctest would run it."""


def regex(pattern: str) -> str:
    """Translates one of CMake's patterns, in which braces, escaped characters and all characters in brackets are literal."""

    def translate(part: re.Match[str]) -> str:
        if part[1] or part[2]:
            return re.escape(part[1] or part[2])
        return f"[{part[3]}" + re.sub(r"[][\\&~]", r"\\\g<0>", part[4]) + "]"

    translated = re.sub(r"\\(.)|([{}])|\[(\^?)(.[^]]*)\]", translate, pattern)
    try:
        re.compile(translated)
    except re.error as error:
        raise UnrunnableError(f"its pattern {pattern!r} is invalid: {error}") from error
    return translated


@functools.cache
def is_custom(name: str) -> bool:
    """Whether a property is the project's own, and so means nothing to ctest."""
    listed = subprocess.run(["ctest", "--help-property-list"], capture_output=True, text=True, check=False).stdout.split()
    return "TIMEOUT" in listed and name not in listed


def properties_of(test: dict[str, Any]) -> dict[str, Any]:
    return {entry["name"]: entry["value"] for entry in test.get("properties", []) if entry["name"] not in IGNORED}


def groups_of_locks(tests: list[dict[str, Any]]) -> dict[str, str]:
    """Returns the group of each lock. A test has only one group, so the locks that one test takes together share theirs."""
    joined: dict[str, set[str]] = {}
    for test in tests:
        locks = set().union(*(joined.get(lock, {lock}) for lock in properties_of(test).get("RESOURCE_LOCK", [])))
        joined |= dict.fromkeys(locks, locks)
    return {lock: min(locks) for lock, locks in joined.items()}


def record(test: dict[str, Any], groups: dict[str, str]) -> dict[str, Any]:
    # Each property is removed once it is handled.
    properties = properties_of(test)
    if properties.pop("DISABLED", False):
        return {"command": ["false"], "outcomes": "SKIP", "reason": "DISABLED"}
    if "command" not in test:
        raise UnrunnableError("its program is not built")
    if not all("=" in variable[1:] for variable in properties.get("ENVIRONMENT", [])):
        raise UnrunnableError("its ENVIRONMENT has an entry that is not NAME=VALUE")
    for file in properties.pop("REQUIRED_FILES", []):
        if not Path(properties["WORKING_DIRECTORY"], file).exists():
            raise UnrunnableError(f"its required file {file} is missing")
    fields = {
        "command": test["command"],
        "cwd": properties.pop("WORKING_DIRECTORY"),
        "env": dict(variable.split("=", 1) for variable in properties.pop("ENVIRONMENT", [])),
    }
    if timeout := properties.pop("TIMEOUT", 0):
        fields["timeout"] = timeout
    if locks := properties.pop("RESOURCE_LOCK", []):
        fields["group"] = groups[locks[0]]
    if properties.pop("RUN_SERIAL", False):
        fields["alone"] = True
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
    if unsupported := [key for key, value in properties.items() if value and not is_custom(key)]:
        raise UnrunnableError(f"it has the property {', '.join(unsupported)}, which only ctest can honor")
    return {**fields, "judge": judge}


def check_configuration(build: str, chosen: str | None) -> None:
    """Exits unless a multi-config build has the chosen configuration. ctest would silently leave out its tests."""
    cache = Path(build, "CMakeCache.txt")
    settings = dict(re.findall(r"(?m)^(\w+):\w+=(.*)", cache.read_text(errors="replace"))) if cache.exists() else {}
    known = settings.get("CMAKE_CONFIGURATION_TYPES", "").split(";")
    is_multi_config = re.search("Multi-Config|Visual Studio|Xcode", settings.get("CMAKE_GENERATOR", ""))
    if is_multi_config and (chosen or "").lower() not in map(str.lower, known):
        sys.exit(f"this build has several configurations: add -C with one of {', '.join(known)} to `list` in suite.toml")


def project_timeout(build: str) -> float | None:
    """Returns the timeout that the project has chosen for tests without their own, as with DART_TESTING_TIMEOUT."""
    for name in "CTestConfiguration.ini", "DartConfiguration.tcl":
        if (file := Path(build, name)).exists():
            found = re.search(r"(?m)^TimeOut: *([0-9]+)", file.read_text(errors="replace"))
            return int(found[1]) if found and int(found[1]) != UNCHOSEN_TIMEOUT else None
    return None


def main() -> None:
    build, *options = sys.argv[1:]
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("-C", "--build-config")
    parser.add_argument("--timeout", type=float)
    known = parser.parse_known_args(options)[0]
    check_configuration(build, known.build_config)
    timeout = known.timeout or project_timeout(build)
    defaults = {"default-timeout": timeout} if timeout else {}
    listing = json.loads(subprocess.check_output(["ctest", "--test-dir", build, *options, "--show-only=json-v1"]))
    if listing.get("kind") != "ctestInfo" or listing.get("version", {}).get("major") != 1:
        sys.exit(f"unknown format of ctest's listing: {listing.get('kind')} {listing.get('version')}")
    groups = groups_of_locks(listing["tests"])
    names: set[str] = set()
    for test in listing["tests"]:
        # Different directories may use the same name. Later tests get a number.
        name, number = test["name"], 1
        while name in names:
            number += 1
            name = f"{test['name']}~{number}"
        names.add(name)
        try:
            fields = record(test, groups)
        except UnrunnableError as error:
            fields = {"command": ["false"], "unrunnable": str(error)}
        print(json.dumps({"name": name, **defaults, **fields}))


main()
