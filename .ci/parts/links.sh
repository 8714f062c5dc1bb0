# Tests many random trees with symbolic links that point outside the tree.
FLOTILLA_LINK_TREES=${FLOTILLA_LINK_TREES:-5000} cargo_test --test attacks -- links::
