//! Feeds any bytes, any CBOR in a valid frame, and valid messages with changes to the frame reader
//! as a peer would: before Hello, on each port, and from a job process. Nothing panics or exceeds
//! the limits.

#![no_main]

use std::sync::LazyLock;

use bytes::BytesMut;
use flotilla_fuzz::{altered, framed};
use flotilla_messages::TestCase;
use flotilla_messages::pairing::{Nonce, PairingMessage};
use flotilla_messages::port::local::LocalMessage;
use flotilla_messages::port::status::{HintMessage, Load, StatusMessage, WatchMessage};
use flotilla_messages::port::work::{LeaseUpdate, WorkMessage};
use flotilla_messages::wire::{Codec, Greeting, Limits, Packet};
use flotilla_sandbox::job_process::JobEvent;
use libfuzzer_sys::fuzz_target;
use serde::Serialize;
use serde::de::DeserializeOwned;

static SAMPLES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(samples);

fuzz_target!(|bytes: &[u8]| {
    read(BytesMut::from(bytes));
    read(BytesMut::from(&framed(bytes)[..]));
    if let Some((choice, script)) = bytes.split_first() {
        let valid = &SAMPLES[usize::from(*choice) % SAMPLES.len()];
        read(BytesMut::from(&framed(&altered(valid, script))[..]));
    }
});

/// Returns the bodies of valid frames.
fn samples() -> Vec<Vec<u8>> {
    let status = [
        StatusMessage::Load(Load::default()),
        StatusMessage::Pairing(PairingMessage::Reveal(Nonce::derive(&[7; 32], 1))),
        StatusMessage::Pairing(PairingMessage::Answer(true)),
        StatusMessage::Watch(WatchMessage::Begin),
        StatusMessage::Hint(HintMessage::SeenAt([10, 0, 0, 1].into())),
    ];
    let mut samples = Vec::from(status.map(Packet::Message).map(cbor));
    for line in include_str!("../../tests/released/0.1.0/work-messages.hex").lines() {
        let byte = |at| u8::from_str_radix(&line[at..at + 2], 16).expect("the file is hexadecimal");
        let bytes = Vec::from_iter((0..line.len()).step_by(2).map(byte));
        let message: WorkMessage = serde_cbor::from_slice(&bytes).expect("the message is valid");
        samples.push(cbor(Packet::Message(&message)));
        let WorkMessage::Updates(updates) = message else {
            continue;
        };
        for update in updates {
            samples.push(cbor(match update {
                LeaseUpdate::Started { lease, .. } => JobEvent::Started(lease),
                LeaseUpdate::Finished { lease, ending, .. } => JobEvent::Finished {
                    lease,
                    ending: ending.into(),
                },
            }));
        }
    }
    samples
}

fn cbor(value: impl Serialize) -> Vec<u8> {
    serde_cbor::to_vec(&value).expect("it has a form on the wire")
}

fn decode_all<T: DeserializeOwned>(input: &BytesMut) {
    let mut input = input.clone();
    let mut codec = Codec::new(Limits::ESTABLISHED);
    while let Ok(Some(_)) = codec.decode::<T>(&mut input) {}
}

fn read(mut input: BytesMut) {
    decode_all::<Packet<WorkMessage>>(&input);
    decode_all::<Packet<StatusMessage>>(&input);
    decode_all::<Packet<LocalMessage>>(&input);
    decode_all::<JobEvent>(&input);
    // These are nested too deeply for the fuzzer to find all of their variants.
    decode_all::<PairingMessage>(&input);
    decode_all::<TestCase>(&input);

    let mut codec = Codec::new(Limits::GREETING);
    while let Ok(Some(greeting)) = codec.decode::<Greeting>(&mut input) {
        // Whatever was decoded can be encoded again, if not as compactly, and has the same meaning.
        let mut codec = Codec::new(Limits::ESTABLISHED);
        let mut out = BytesMut::new();
        codec
            .encode(&greeting, &mut out)
            .expect("it fitted in a frame");
        assert_eq!(codec.decode(&mut out).ok().flatten(), Some(greeting));
    }
    codec.set_limits(Limits::ESTABLISHED);
    while let Ok(Some(_)) = codec.decode::<Packet<WorkMessage>>(&mut input) {}
}
