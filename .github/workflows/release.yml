# Attaches the packages of a tag to a draft release, and publishes to no registry. This workflow has not run yet.
# Actions are pinned to commits, since a tag can be moved. There is no build cache, so nothing from another run can end up
# in a release.
name: Release

on:
  push:
    tags: ["v*"]
  # A manual run builds and tests the packages without creating a release.
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
      - run: .ci/toolchain
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # 7.2.0
        with:
          node-version: 26
      - name: Check that the tag names the version of Cargo.toml
        if: github.event_name == 'push'
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid | sed 's/.*[#@]//')"
      - run: .ci/dist
      # The tests install each package in a sandbox, for which Ubuntu must allow user namespaces.
      - name: Test the static programs in the packages
        run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo apt-get update -qq
          sudo apt-get install -y -qq bubblewrap
          .ci/packages/test
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # 7.0.2
        with:
          name: linux
          path: target/packages

  portable:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { machine: macos-15, target: aarch64-apple-darwin }
          - { machine: macos-15, target: x86_64-apple-darwin }
          - { machine: windows-2025, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 60
    env:
      TARGET: ${{ matrix.target }}
      # Otherwise runner.exe needs Visual C++'s runtime to be installed.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # 7.0.1
        with:
          persist-credentials: false
      - run: .ci/toolchain
      - run: rustup target add "$TARGET"
      - run: .ci/dist "$TARGET"
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # 7.0.2
        with:
          name: ${{ matrix.target }}
          path: target/packages

  draft:
    needs: [linux, portable]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # 8.0.2
        with:
          merge-multiple: true
      - name: Write the checksums of all systems' files
        run: sha256sum -- flotilla* >SHA256SUMS
      # `gh attestation verify FILE` then shows that this workflow has built a file, and from which commit.
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # 4.2.2
        with:
          subject-checksums: SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes "See CHANGELOG.md." -- *
        env:
          GH_TOKEN: ${{ github.token }}
