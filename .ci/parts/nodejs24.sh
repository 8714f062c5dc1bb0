# Compares Node 24's listing and results with its runner's, and checks that edits to its Python or V8 13.8's take effect.
need_root
need_programs npm
need_node_tree_of 24.21.0 "${FLOTILLA_NODE24_TREE:-}"
need_node_binary "$node_tree" "$node_version"
build_runner
"$RUNNER" verify --root "$node_tree" --no-config 'test/*'
tests/conformance/node.py "$node_tree" verdicts abort known_issues message pseudo-tty --runner "$RUNNER"
need_v8_trees
[ -d "$v8_tree/out" ] || tests/conformance/builds.py "$v8_tree" "$v8_tree/out/release" release
tests/conformance/edits.py "$node_tree" "$v8_tree"
