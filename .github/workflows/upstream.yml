# Checks each week that `runner` still follows Node, V8 and test262. This workflow has not run yet: only actionlint has
# checked it.
name: Upstream

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  upstream:
    strategy:
      fail-fast: false
      matrix:
        part: [newest-node, newest-v8, newest-test262]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
      - run: .ci/toolchain
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # 7.2.0
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@d1527c8f67ef9af357290475d4af4b0fab8f12e0 # 2.9.3
        with:
          cache-on-failure: true
      - run: .ci/full ${{ matrix.part }}
      # A part that was skipped fails too, so that a week without a check is noticed.
      - if: always()
        run: cat target/ci-full/*.log
