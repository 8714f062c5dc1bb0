# The tests of ssh, Slurm and Remote Execution, with the one that waits for a time limit of Slurm.
need_root
need_buildgrid
need_buildbox
cargo_test --test machines -- --include-ignored elsewhere::
