//! Feeds any bytes to the readers of result files, this runner's and V8's: they must accept or
//! reject them, and accepted results must not differ from themselves.

#![no_main]

use flotilla_report::diff::{Difference, Results};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(results) = Results::parse(bytes) {
        let difference = Difference::between(&results, &results);
        assert!(difference.newly_failing.is_empty() && difference.newly_passing.is_empty());
        assert!(difference.new_tests.is_empty());
    }
});
