# Attaches the packages of a tag to a draft release, and publishes to no registry. This workflow has not run yet: only
# actionlint has checked it.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - name: Check that the tag names the version of Cargo.toml
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid | sed 's/.*[#@]//')"
      - run: .ci/dist
      - uses: actions/upload-artifact@v4
        with:
          name: linux
          path: target/packages

  portable:
    strategy:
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
      - uses: actions/checkout@v4
      - run: rustup target add "$TARGET"
      - run: .ci/dist "$TARGET"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: target/packages

  draft:
    needs: [linux, portable]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Write the checksums of all systems' files
        run: sha256sum -- flotilla* >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes "See CHANGELOG.md." -- *
        env:
          GH_TOKEN: ${{ github.token }}
