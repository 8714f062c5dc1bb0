//! Fuzzes the parser of a fork server's responses. The ranges in a parsed response must be within
//! the input.

#![no_main]

use flotilla_messages::fork_server::ForkResponse;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    for printed in [bytes.to_vec(), [b"RES ", bytes].concat()] {
        if let Ok(Some(response)) = ForkResponse::parse(&printed, 100) {
            assert!(printed[response.stdout].len() + printed[response.stderr].len() <= 100);
        }
    }
});
