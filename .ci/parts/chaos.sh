# Many runs on real daemons, with random faults.
need_root
export FLOTILLA_CHAOS_RUNS=${FLOTILLA_CHAOS_RUNS:-1000}
export FLOTILLA_CHAOS_SEED=${FLOTILLA_CHAOS_SEED:-$RANDOM}
export FLOTILLA_CHAOS_FLEETS=${FLOTILLA_CHAOS_FLEETS:-$((4 * $(nproc)))}
cargo_test --test machines -- --include-ignored --nocapture faults::chaos
