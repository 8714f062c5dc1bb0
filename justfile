# The daily commands, for https://just.systems. The tests run with https://nexte.st.

# List the commands
default:
    @just --list --unsorted

# Format, and run clippy
lint:
    cargo fmt --all
    CARGO_BUILD_WARNINGS=deny cargo clippy --workspace --all-targets

# Run one crate's unit tests, or those whose names match, such as `just unit suites patterns::`
unit crate *filter:
    #!/usr/bin/env bash
    set -euo pipefail
    crate={{quote(trim_start_match(crate, "flotilla-"))}}
    crates=$(basename -a actors/*/ lib/*/ messages runner | sort)
    if ! grep -qxFe "$crate" <<<"$crates"; then
      echo "error: there is no crate '$crate'; the crates are:" $crates >&2
      exit 2
    fi
    cargo nextest run --package "flotilla-$crate" --package flotilla-test-features --lib {{filter}}

# Run the tests that this machine can run, or those whose names match; `--in cli` builds only tests/cli
[arg("program", long="in")]
test program="" *filter:
    cargo nextest run --workspace {{ if program == "" { "" } else { "--test " + program } }} {{filter}} \
      -- $(.ci/runnable cargo test --workspace {{ if program == "" { "--tests" } else { "--test " + program } }})

# Run tests and accept what they print as their snapshots; then read the difference
snapshots *filter:
    INSTA_UPDATE=always cargo nextest run --workspace {{filter}} -- $(.ci/runnable)
    git diff -- '*.snap'

# Write the generated reference and the output that the book shows; then read the difference
documents:
    UPDATE_DOCUMENTS=1 cargo nextest run --workspace -E 'test(the_schema) | test(wire::format_tests)'
    UPDATE_DOCUMENTS=1 cargo nextest run --workspace -E 'test(documents::) | binary(book)' -- $(.ci/runnable)
    git diff -- README.md docs conf
    git status --short

# Run the demo tree, with these options
demo *options:
    cargo run -- --root tests/demo {{options}}

# Simulate histories of a cluster, such as `--count 100000` or `--replay 48`
simulate *options:
    cargo run --release -p flotilla-simulator -- histories {{options}}

# Measure a release build; see benches/README.md
bench *options:
    cargo build --release
    benches/run.py {{options}}

# Run all that must pass before a change lands
ci:
    .ci/run
