# Only the check of the minimum Rust version, which .ci/run includes.
.ci/msrv
