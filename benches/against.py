"""Compares this build with another (--against), to check that listings are identical and nothing is slower."""

from local import RUN_ALL, SOME_FAIL, install_marking_engine, on_tree, queried_copy, stub_build, until_marked, v8_name
from measuring import Row, need, ratio, run, seconds

MAX_SLOWDOWN = 1.05


def side_by_side(options, what, runs, command, good=(0,), target=None):
    """Times command(runner) with both runners."""
    new = command(options.runner)
    old = command(options.against)
    if not options.quick:
        # These runs warm up the caches.
        run(new, good)
        run(old, good)
    return ratio(f"{what}: new against old", options.runs(runs), lambda: seconds(new, good), lambda: seconds(old, good), target)


def listings(options, what, root, selections):
    """Compares the listings of each selection of tests, as text and as JSON, and times the first of them."""
    all_words = [[form, *selection] for selection in selections for form in ("--list", "--list-format=json")]
    different = []
    lines = 0
    for words in all_words:
        new = run(on_tree(options.runner, root, *words))
        lines += new.count(b"\n")
        if new != run(on_tree(options.against, root, *words)):
            different.append("`" + " ".join(map(str, words)) + "`")
    detail = ", ".join(different) or f"all {len(all_words)} are the same bytes: {lines:,} lines"
    yield Row(f"{what}: listings that differ", len(different), target=0, detail=detail)
    yield side_by_side(options, f"{what}: listing", 9, lambda runner: on_tree(runner, root, *all_words[0]))


def list_v8(options, work):
    """the listings of each V8 tree"""
    for number, tree in enumerate(need(options.v8, "--v8")):
        out = stub_build(tree, work / f"out{number}")
        selections = [["--outdir", out, "--variants=exhaustive", "mjsunit"], ["--outdir", out, "d8_default", "inspector"]]
        yield from listings(options, v8_name(tree), tree, selections)


def list_test262(options, _work):
    """the listings of test262"""
    yield from listings(options, "test262", need(options.test262, "--test262"), [[]])


def list_node(options, _work):
    """the listings of Node's tests"""
    yield from listings(options, "Node", need(options.node, "--node"), [[]])


def query(options, work):
    """the start of mjsunit in a V8 checkout that is queried"""
    tree = work / "tree"
    out = queried_copy(need(options.v8, "--v8")[-1], tree)
    mark = work / "mark"
    install_marking_engine(out, mark)

    def delay(runner):
        return until_marked(on_tree(runner, tree, "--outdir", out, "--no-history", "mjsunit"), mark)

    yield ratio(f"{v8_name(tree)}, queried: until the first test of mjsunit starts: new against old", options.runs(5),
                lambda: delay(options.runner), lambda: delay(options.against), MAX_SLOWDOWN)


def mjsunit(options, work):
    """mjsunit with an engine that exits immediately, and an empty run"""
    tree = need(options.v8, "--v8")[-1]
    # The history and the records are in the build's directory, and two versions must not share them.
    outs = {options.runner: stub_build(tree, work / "new"), options.against: stub_build(tree, work / "old")}

    def command(*words):
        return lambda runner: on_tree(runner, tree, "--outdir", outs[runner], *RUN_ALL, *words)

    suite = "mjsunit/es7/*" if options.quick else "mjsunit"
    yield side_by_side(options, f"{v8_name(tree)}: {suite}", 13, command(suite), SOME_FAIL, MAX_SLOWDOWN)
    yield side_by_side(options, "an empty run", 51, command("--slow-tests=run", "intl"), good=(2,))


def test262(options, _work):
    """a sample of test262 on the built-in shell"""
    tree = need(options.test262, "--test262")
    shards = 500 if options.quick else 10
    words = [*RUN_ALL, "--no-history", "--no-network", f"--shard=1/{shards}"]
    what = f"1/{shards} of test262 on the built-in shell"
    yield side_by_side(options, what, 4, lambda runner: on_tree(runner, tree, *words), SOME_FAIL, MAX_SLOWDOWN)


BENCHMARKS = [list_v8, list_test262, list_node, query, mjsunit, test262]
