# Checks that the static build passes the integration tests.
need_buildgrid
need_buildbox
# Without optimization, zig's frames are so large that the built-in shell cannot recurse a thousand times.
with_runnable_tests .ci/cross x86_64-unknown-linux-musl test --config profile.dev.package.rquickjs-sys.opt-level=1 \
  -p flotilla-runner --no-fail-fast --test cli --test cluster --test machines --test attacks
