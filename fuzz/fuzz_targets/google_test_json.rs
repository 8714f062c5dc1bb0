//! Feeds any bytes to the reader of GoogleTest's JSON. It does not panic, and only has results for
//! the tests that it lists.

#![no_main]

use flotilla_judge::GoogleTestJson;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let test = br#"{"testsuites": [{"name": "A", "testsuite": [{"name": "b", "status": "RUN""#;
    for json in [bytes.to_vec(), [test, bytes, b"}]}]}"].concat()] {
        let files = [
            GoogleTestJson::parse_listing(&json),
            GoogleTestJson::parse_report(&json),
        ];
        for file in files.into_iter().flatten() {
            assert!(file.result_of("A.b").is_none() || file.names().any(|name| name == "A.b"));
        }
    }
});
