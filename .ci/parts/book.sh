# Tests all pages of the book, including those that need a real tree or a server.
need_v8_trees
need_test262
need_wpt
need_built_node26_tree
need_buildgrid
export FLOTILLA_V8_TREES=${v8_trees[*]} FLOTILLA_TEST262=$test262 FLOTILLA_WPT=$wpt FLOTILLA_NODE26_TREE=$node_tree
cargo_test --test book -- --include-ignored
BOOK_ON_TERMINAL=1 cargo_test --test book -- --include-ignored
