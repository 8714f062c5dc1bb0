//! Feeds any text to the parser of `--filter`: it must accept or reject it with a position, and
//! what it prints of an expression must be read back as the same.

#![no_main]

use flotilla_suites::TestFilter;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    match text.parse::<TestFilter>() {
        Ok(filter) => {
            let printed = filter.expr.to_string();
            let again = printed
                .parse::<TestFilter>()
                .expect("a printed expression can be read");
            assert_eq!(again.expr.to_string(), printed);
            // Whatever is known of a test, there is an answer.
            assert!(filter.expr.selects(&|_| Some(true)).is_some());
        }
        Err(error) => assert!(
            error
                .to_string()
                .lines()
                .any(|line| line.trim_end().ends_with('^'))
        ),
    }
});
