# Compares Node 26's listing and results with its runner's, and the listing of its V8 14.6. Also checks that edits to its
# Python or V8 13.8's take effect.
need_root
need_programs npm
need_built_node26_tree
build_runner
"$RUNNER" verify --root "$node_tree" --no-config 'test/*'
tests/conformance/node.py "$node_tree" verdicts abort known_issues message pseudo-tty --runner "$RUNNER"
tests/conformance/listings.py "$node_tree/deps/v8"
need_v8_trees
[ -d "$v8_tree/out" ] || tests/conformance/builds.py "$v8_tree" "$v8_tree/out/release" release
tests/conformance/edits.py "$node_tree" "$v8_tree"
