"""Benchmarks of finding failures after an edit: the cost of test ordering, and the reliability of bisection."""

import random

from local import RUN_ALL, install_marking_engine, on_tree, stub_build, until_marked, v8_name
from measuring import Row, compile_c, median, need, ratio, run, seconds

# An engine that only sleeps, for a time that depends on its last script. The times have a long tail, as those of V8's
# tests do: half are below 20 ms, one in fifty is above 0.5 s, and the longest ones take 30 s.
SLEEPING_ENGINE = r"""
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv) {
  unsigned hash = 0;
  for (int i = 1; i < argc; i++) {
    if (!strstr(argv[i], ".js") && !strstr(argv[i], ".mjs")) continue;
    hash = 2166136261u;
    for (char *c = strrchr(argv[i], '/') ?: argv[i]; *c; c++) hash = (hash ^ *c) * 16777619u;
  }
  unsigned millis = 30000 / (1 + (hash >> 8) % 3000);
  usleep(1000 * millis);
}
"""
SLEEPING_SLOTS = 12

COMMITS = 64
TRIALS = 20


def git(repository, *words):
    identity = ["-c", "user.name=Bench", "-c", "user.email=bench@example.org"]
    return run(["git", *identity, *words], cwd=repository)


def commit(repository, subject):
    git(repository, "add", "--all")
    git(repository, "commit", "--quiet", "--message", subject)


def edited_engine(repository):
    """Creates an engine repository with an edit whose words also occur in many tests."""
    source = repository / "src/builtins/builtins-typed-array.cc"
    source.parent.mkdir(parents=True)
    source.write_text("void TypedArrayPrototypeSort() {\n}\n")
    git(repository, "init", "--quiet")
    commit(repository, "Begin")
    source.write_text("void TypedArrayPrototypeSort() {\n  if (buffer.was_detached()) ThrowRangeError(length);\n}\n")
    return repository


def ordering(options, work):
    """what `--order likely` adds to the time until the first test"""
    tree = need(options.v8, "--v8")[-1]
    out = stub_build(tree, edited_engine(work / "engine") / "out")
    suites = ["intl"] if options.quick else ["d8_default", "inspector"]
    command = on_tree(options.runner, tree, "--outdir", out, *RUN_ALL, *suites)
    # The first run fills the history.
    run(command, good=(0, 1))
    mark = work / "mark"
    install_marking_engine(out, mark)

    def delay(order):
        return median(options.runs(7), lambda: until_marked([*command, f"--order={order}"], mark))

    likely = delay("likely")
    listed = delay("listed")
    yield Row(f"{v8_name(tree)}: ordering delays the first test by", 1000 * (likely - listed), "ms", target=1000,
              detail="with a history and an edit")


def green(options, work):
    """a passing run of about a minute, likely failures first against longest first"""
    tree = need(options.v8, "--v8")[-1]
    out = stub_build(tree, edited_engine(work / "engine") / "out")
    compile_c(SLEEPING_ENGINE, out / "d8")
    suite = "mjsunit/es7/*" if options.quick else "mjsunit"
    # This engine passes every test, even those that should fail.
    command = on_tree(options.runner, tree, "--outdir", out, f"-j{SLEEPING_SLOTS}", "--filter", "expected(PASS)", suite)
    run(command)
    yield ratio(f"a green run on {SLEEPING_SLOTS} slots: `--order likely` against `longest`", options.runs(2),
                lambda: seconds([*command, "--order=likely"]), lambda: seconds([*command, "--order=longest"]), target=1.05)


def bisect(options, work):
    """how often a bisection of 64 commits blames the wrong one"""
    suite = work / "test/own"
    suite.mkdir(parents=True)
    (suite / "suite.toml").write_text('kind = "files"\nfiles = "*.sh"\ncommand = ["sh", "{file}"]\n')
    (suite / "planted.sh").write_text(
        "dice=$(od -An -N2 -tu2 /dev/urandom)\n"
        "[ $(cat out/built) -lt $(cat out/guilty) ] || [ $((dice % 100)) -ge $(cat out/percent) ]\n")
    (work / ".gitignore").write_text("/out\n/cache\n/.flotilla\n")
    (work / "out").mkdir()
    git(work, "init", "--quiet")
    for number in range(COMMITS + 1):
        (work / "number").write_text(str(number))
        commit(work, f"Commit {number}.")

    command = [options.runner, "bisect", "--root=.", "--no-config", "own/planted", "--build=cp number out/built", f"--good=HEAD~{COMMITS}"]
    trials = options.runs(TRIALS)
    for percent in (100, 20):
        (work / "out/percent").write_text(str(percent))
        wrong = 0
        for guilty in random.sample(range(1, COMMITS + 1), trials):
            (work / "out/guilty").write_text(str(guilty))
            _, _, found = run(command, good=(0, 1, 2), cwd=work).decode().partition("The first bad commit:")
            wrong += f"Commit {guilty}." not in found
        yield Row(f"bisections among {COMMITS} commits that miss a failure rate of {percent} %", wrong, target=1,
                  detail=f"of {trials}")


BENCHMARKS = [ordering, green, bisect]
