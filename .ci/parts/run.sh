# .ci/run, with the servers that some of its tests need.
need_root
need_buildgrid
need_buildbox
# The large versions of these tests are parts of their own.
env -u FLOTILLA_CHAOS_RUNS -u FLOTILLA_LINK_TREES .ci/run
