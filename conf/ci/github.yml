# Runs the tests in shards, merges their results, and compares them with those of main. Save it as
# .github/workflows/tests.yml, and set FLOTILLA_REV. conf/ci/github.md has its limits and its tests.
name: Tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  FLOTILLA_GIT: https://github.com/OWNER/flotilla
  FLOTILLA_REV: COMMIT # A full commit hash.

defaults:
  run:
    shell: bash

jobs:
  tests:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2] # One machine per shard.
    steps:
      - uses: actions/checkout@v7
        with:
          submodules: true
      - uses: actions/cache/restore@v6
        id: flotilla
        with:
          path: ~/flotilla
          key: flotilla-${{ runner.os }}-${{ runner.arch }}-${{ env.FLOTILLA_REV }}
      - name: Install Flotilla
        working-directory: / # Your project may pin an older Rust.
        run: |
          test -x ~/flotilla/bin/runner || cargo install --locked --no-default-features \
            --root ~/flotilla --git "$FLOTILLA_GIT" --rev "$FLOTILLA_REV" flotilla-runner
          echo ~/flotilla/bin >>"$GITHUB_PATH"
      - uses: actions/cache/save@v6
        if: steps.flotilla.outputs.cache-hit != 'true'
        with:
          path: ~/flotilla
          key: ${{ steps.flotilla.outputs.cache-primary-key }}

      # The history lets the slowest tests start first.
      - uses: actions/cache@v6
        with:
          path: ~/.cache/flotilla/history/*.sqlite
          key: history-${{ matrix.shard }}-${{ github.run_id }}
          restore-keys: history-${{ matrix.shard }}-

      - name: Build the engine
        run: |
          make

      - name: Run the tests
        env:
          SHARD: ${{ matrix.shard }}
          SHARDS: ${{ strategy.job-total }}
        run: |
          # If runner.toml pins test262 with test262-commit, add --fetch.
          runner --shard "$SHARD/$SHARDS" --events "shard-$SHARD-of-$SHARDS.ndjson" --no-github

      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: shard-${{ matrix.shard }}
          path: shard-*.ndjson
          overwrite: true

  report:
    needs: tests
    if: ${{ always() }} # A skipped job would count as a passed check.
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/cache/restore@v6
        id: flotilla
        with:
          path: ~/flotilla
          key: flotilla-${{ runner.os }}-${{ runner.arch }}-${{ env.FLOTILLA_REV }}
      - name: Install Flotilla
        working-directory: / # Your project may pin an older Rust.
        run: |
          test -x ~/flotilla/bin/runner || cargo install --locked --no-default-features \
            --root ~/flotilla --git "$FLOTILLA_GIT" --rev "$FLOTILLA_REV" flotilla-runner
          echo ~/flotilla/bin >>"$GITHUB_PATH"
      - uses: actions/cache/save@v6
        if: steps.flotilla.outputs.cache-hit != 'true'
        with:
          path: ~/flotilla
          key: ${{ steps.flotilla.outputs.cache-primary-key }}
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-*
          merge-multiple: true
      - uses: actions/cache/restore@v6
        with:
          path: main
          key: main-results-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: main-results-

      - name: Merge the shards
        run: |
          # Exit code 3 means that a shard stopped early.
          runner runs merge shard-*.ndjson || { [ $? -eq 3 ] || exit 1; touch incomplete; }

      - name: Compare with main
        run: |
          runner diff main/run.ndjson last || if [ $? -eq 2 ]; then
            echo "There are no results of main to compare with."
            rm -f main/run.ndjson
          fi

      # Fails unless the whole run passed.
      - name: Write the reports
        env:
          SHARD_JOBS: ${{ needs.tests.result }}
        run: |
          if [ -e main/run.ndjson ]; then set -- --against main/run.ndjson --markdown changes.md; fi
          runner runs replay --junit results.xml --html report.html --events run.ndjson "$@"
          if [ -e incomplete ] || [ "$SHARD_JOBS" != success ]; then
            echo "::error::No test failed, but a shard stopped early or its job failed."
            exit 1
          fi

      - name: Keep the results of main
        if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        run: |
          mkdir -p main
          # An incomplete run would make the missing tests look new in every pull request.
          [ -e incomplete ] || cp run.ndjson main/run.ndjson
      - uses: actions/cache/save@v6
        if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        with:
          path: main
          key: main-results-${{ github.run_id }}-${{ github.run_attempt }}

      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: report
          overwrite: true
          path: |
            changes.md
            report.html
            results.xml
            run.ndjson
