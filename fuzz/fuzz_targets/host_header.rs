//! Feeds any text to the parser of `HOST[:PORT]`, which also reads the `Host` header of requests to
//! the daemon's web page. Nothing panics, and the host is a part of the text.

#![no_main]

use flotilla_net::host;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    if let Ok((host, _)) = host::split(text) {
        assert!(!host.is_empty() && text.contains(host));
    }
});
