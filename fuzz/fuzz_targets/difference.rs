//! Feeds differences to their reader as a client would: raw bytes, and a valid difference with
//! changes. Nothing panics, and the result is the blob that was asked for, or none.

#![no_main]

use flotilla_fuzz::altered;
use flotilla_messages::inputs::{Digest, difference, patch};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((choice, rest)) = input.split_first() else {
        return;
    };
    let base: Vec<u8> = (0..2000_u32)
        .flat_map(|number| number.pow(2).to_le_bytes())
        .collect();
    let blob = [&base[..3000], b"a new function", &base[3100..]].concat();
    let bytes = match choice % 2 {
        0 => rest.to_vec(),
        _ => altered(&difference(&base, &blob).expect("the blob is small"), rest),
    };
    if let Ok(patched) = patch(
        &base,
        &bytes,
        Digest::from_content(&blob),
        blob.len() as u64,
    ) {
        assert_eq!(patched, blob);
    }
});
