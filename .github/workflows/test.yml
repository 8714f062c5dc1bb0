# The tests, on real machines of each system. This workflow has not run yet: only actionlint has checked it.
name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
          # .ci/samples needs the history.
          fetch-depth: 0
      - run: .ci/toolchain
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # 7.2.0
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@d1527c8f67ef9af357290475d4af4b0fab8f12e0 # 2.9.3
        with:
          cache-on-failure: true
      # Ubuntu restricts unprivileged user namespaces, which would skip the sandbox tests.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq bubblewrap
      - run: .ci/run

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
      - run: .ci/toolchain
      - uses: Swatinem/rust-cache@d1527c8f67ef9af357290475d4af4b0fab8f12e0 # 2.9.3
        with:
          cache-on-failure: true
      - run: .ci/setup cargo-deny
      - run: .ci/full lint advisories
      - if: failure()
        run: cat target/ci-full/*.log

  portable:
    strategy:
      fail-fast: false
      matrix:
        machine: [macos-15, windows-2025]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
      - run: .ci/toolchain
      - uses: Swatinem/rust-cache@d1527c8f67ef9af357290475d4af4b0fab8f12e0 # 2.9.3
        with:
          cache-on-failure: true
      - run: cargo run --locked --example cluster
      - run: cargo test --locked --test portable
