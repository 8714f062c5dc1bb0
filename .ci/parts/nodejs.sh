# Checks that the listing and results of Node 18's tests match those of its runner.
need_root
need_programs npm
need_built_node_tree
build_runner
# Both runners must keep these variables from the tests.
NODE_PATH=planted NODE_OPTIONS=--no-warnings "$RUNNER" verify --root "$node_tree" --no-config 'test/*'
tests/conformance/node.py "$node_tree" verdicts abort es-module known_issues message pseudo-tty sequential \
  --runner "$RUNNER"
