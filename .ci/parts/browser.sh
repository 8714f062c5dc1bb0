# Tests the web pages in Chromium, one browser at a time. Review the screenshots in target/tmp/screenshots.
need_programs "${FLOTILLA_CHROMIUM:-chromium}"
cargo_test --test browser -- --ignored --test-threads 1 --nocapture
