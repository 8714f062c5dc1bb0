"""A stand-in for V8's unit tests, with a fork server.

A test is a shell script, which gets `$HOW`: `server` or `alone`. Each start and each test is logged to `log`. If the file
`broken` exists, the server runs that Python code instead of answering.
"""

import os
import pathlib
import subprocess
import sys


def log(line: str) -> None:
    with open("log", "a") as file:
        file.write(line + "\n")


def run(name: str, how: str) -> subprocess.CompletedProcess[bytes]:
    log(f"{how} {name}")
    script = pathlib.Path(f"test/mjsunit/{name}.js").read_text()
    return subprocess.run(["sh", "-c", script], env={**os.environ, "HOW": how}, stdin=subprocess.DEVNULL, capture_output=True)


def serve() -> None:
    log("start")
    broken = pathlib.Path("broken")
    for line in sys.stdin:
        if broken.exists():
            exec(broken.read_text())
        else:
            result = run(line.strip(), "server")
            header = f"RES {result.returncode} {len(result.stdout)} {len(result.stderr)}\n"
            sys.stdout.buffer.write(header.encode() + result.stdout + result.stderr)
        sys.stdout.flush()


def run_alone() -> None:
    filters = [word.partition("=")[2] for word in sys.argv if word.startswith("--gtest_filter=")]
    result = run(filters[-1], "alone")
    sys.stdout.buffer.write(result.stdout)
    if result.returncode < 0:
        os.kill(os.getpid(), -result.returncode)
    sys.exit(result.returncode)


if "--fork-server" in sys.argv:
    serve()
else:
    run_alone()
