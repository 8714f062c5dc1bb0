# Checks that Web Platform Tests results match those of Node's runner, and that a fetch test passes with the real server.
need_programs npm python3
need_built_node26_tree
need_wpt
build_runner
tests/conformance/wpt.py --runner "$RUNNER" node "$node_tree"
"$RUNNER" --wpt "$wpt" --shell "$node_tree/out/Release/node" --no-config --no-history fetch/api/basic/accept-header.any.js |
  grep '1 test: 1 passed'
