# Changes the code that decides a verdict, one mutation at a time, and checks that a test fails. Only runs if it is
# named. FLOTILLA_MUTANTS has further options for cargo-mutants.
has cargo-mutants || cargo install --debug --locked --quiet cargo-mutants@27.1.0
has cargo-nextest || cargo install --debug --locked --quiet cargo-nextest@0.9.155

# The mutants are built in a temporary copy of the tree, and must not end up in the usual build either.
export CARGO_TARGET_DIR=target CARGO_INCREMENTAL=1
# Nobody reads these failures, so don't spend time on their details.
export RUST_BACKTRACE=0 PROPTEST_MAX_SHRINK_ITERS=0 PROPTEST_DISABLE_FAILURE_PERSISTENCE=1

read -ra options <<<"${FLOTILLA_MUTANTS:-}"
# Exit code 3 means that a mutant made a test hang, which counts as caught. It hides the code for survivors.
cargo mutants --workspace --config .config/mutants.toml --output "$logs" "${options[@]}" ||
  { [ $? = 3 ] && [ ! -s "$logs/mutants.out/missed.txt" ]; }
grep -Eq '^[0-9]+ mutants? tested' "$log" || skip "a mutant to test"
