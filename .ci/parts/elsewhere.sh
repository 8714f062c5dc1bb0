# Runs the ssh, Slurm and Remote Execution tests, including the one that waits for a Slurm job to time out.
need_root
need_buildgrid
need_buildbox
cargo_test --test machines -- --include-ignored elsewhere::
