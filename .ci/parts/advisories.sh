# Checks that no dependency has a known vulnerability.
.ci/setup cargo-deny
cargo deny --locked fetch db || skip "the database at github.com/RustSec/advisory-db"
cargo deny --locked check --hide-inclusion-graph advisories
