//! Encodes and decodes frames. This is the only file that uses `snap`.

use bytes::{Buf, BufMut, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{CborError, from_cbor};

/// Snappy unpacks at most 64 bytes from every 3, so a valid body is at most 22 times as large as
/// its compressed form.
const MAX_EXPANSION: usize = 22;
/// The size in bytes of the length that precedes a frame.
const LENGTH_SIZE: usize = 4;

/// Size limits of a frame, checked before anything is allocated for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLimits {
    /// Maximum size of a compressed body in bytes.
    pub wire: usize,
    /// Maximum size of an uncompressed body in bytes.
    pub body: usize,
}

impl FrameLimits {
    /// For a peer whose Hello has been received: 4 MiB compressed, 16 MiB uncompressed.
    pub const ESTABLISHED: Self = Self {
        wire: 4 << 20,
        body: 16 << 20,
    };
    /// For a peer whose Hello has not been received yet: 4 KiB, compressed or not.
    pub const GREETING: Self = Self {
        wire: 4 << 10,
        body: 4 << 10,
    };
}

/// Encodes messages as frames and decodes them, reusing its buffers.
#[derive(Debug)]
pub struct FrameCodec {
    limits: FrameLimits,
    body: Vec<u8>,
}

/// Why a message cannot be encoded.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    /// CBOR serialization failed.
    #[error("the message cannot be encoded: {0}")]
    Cbor(#[from] CborError),
    /// The message is too large for snappy.
    #[error("the message cannot be encoded: {0}")]
    Snappy(#[from] snap::Error),
    /// The message is larger than the receiver would accept.
    #[error("the message has {size} bytes, more than the limit of {limit}")]
    TooLarge {
        /// The size in bytes.
        size: usize,
        /// The exceeded limit in bytes.
        limit: usize,
    },
}

/// Why bytes cannot be decoded. The connection is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The frame's claimed size, compressed or uncompressed, exceeds the limit or what snappy can
    /// expand it to.
    #[error("the frame claims {size} bytes, more than the limit of {limit}")]
    TooLarge {
        /// The claimed size in bytes.
        size: usize,
        /// The exceeded limit in bytes.
        limit: usize,
    },
    /// A frame without a body.
    #[error("the frame is empty")]
    Empty,
    /// The body is not snappy.
    #[error("the frame cannot be decompressed: {0}")]
    Snappy(#[from] snap::Error),
    /// The body is not a CBOR-encoded message.
    #[error("the frame holds no message: {0}")]
    Cbor(#[from] CborError),
}

impl FrameCodec {
    /// A codec with these limits.
    pub fn new(limits: FrameLimits) -> Self {
        Self {
            limits,
            body: Vec::new(),
        }
    }

    /// Sets the limits for the following frames, for example after Hello.
    pub fn set_limits(&mut self, limits: FrameLimits) {
        self.limits = limits;
    }

    /// Appends one frame to `out`.
    ///
    /// # Errors
    /// [`EncodeError`] when the message has no CBOR form or exceeds a limit; `out` is then
    /// unchanged.
    pub fn encode<T: Serialize>(
        &mut self,
        message: &T,
        out: &mut BytesMut,
    ) -> Result<(), EncodeError> {
        self.body.clear();
        serde_cbor::to_writer(&mut self.body, message).map_err(CborError)?;
        check_limit(self.body.len(), self.limits.body)?;
        let packed = snap::raw::Encoder::new().compress_vec(&self.body)?;
        let length = packed.len();
        check_limit(length, self.limits.wire)?;
        out.reserve(LENGTH_SIZE + length);
        // The length is within `FrameLimits::wire`, which is far below `u32::MAX`, so the cast is
        // lossless.
        out.put_u32(length as u32);
        out.extend_from_slice(&packed);
        self.shrink();
        Ok(())
    }

    /// Takes one message off the front of `input`; `None` until a whole frame is present.
    ///
    /// # Errors
    /// [`DecodeError`] for a frame that is too large or malformed; the caller must then close the
    /// connection.
    pub fn decode<T: DeserializeOwned>(
        &mut self,
        input: &mut BytesMut,
    ) -> Result<Option<T>, DecodeError> {
        let Some(header) = input.first_chunk::<LENGTH_SIZE>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*header) as usize;
        if length > self.limits.wire {
            return Err(DecodeError::TooLarge {
                size: length,
                limit: self.limits.wire,
            });
        }
        if length == 0 {
            return Err(DecodeError::Empty);
        }
        let Some(packed) = input.get(LENGTH_SIZE..LENGTH_SIZE + length) else {
            return Ok(None);
        };
        // The uncompressed size is untrusted, and the buffer is allocated before decompressing.
        // Reject a size that snappy could not reach from this frame, so that a few bytes cannot
        // allocate megabytes.
        let size = snap::raw::decompress_len(packed)?;
        let limit = self.limits.body.min(MAX_EXPANSION * length + 64);
        if size > limit {
            return Err(DecodeError::TooLarge { size, limit });
        }
        self.body.resize(size, 0);
        let size = snap::raw::Decoder::new().decompress(packed, &mut self.body)?;
        let message = from_cbor(&self.body[..size])?;
        input.advance(LENGTH_SIZE + length);
        self.shrink();
        Ok(Some(message))
    }

    /// Releases the memory of a buffer that a large frame has enlarged.
    fn shrink(&mut self) {
        const MAX_KEPT_CAPACITY: usize = 256 << 10;
        if self.body.capacity() > MAX_KEPT_CAPACITY {
            self.body = Vec::new();
        }
    }
}

fn check_limit(size: usize, limit: usize) -> Result<(), EncodeError> {
    if size > limit {
        Err(EncodeError::TooLarge { size, limit })
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::{
        CapturedStream, CommandArg, Judge, Outcome, ProcessExit, ProcessOutput, SetupCommand,
        TestCase, TestExpectation, TestName, TestProgram,
    };

    fn case() -> TestCase {
        TestCase {
            reason_patterns: Vec::new(),
            earlier_attempts: 0,
            uses_extra_slot: false,
            retires_engines: false,
            records_local_failures: false,
            has_fork_server: false,
            is_forkable: false,
            passes_on_any_error: false,
            name: TestName {
                suite: "test262".into(),
                name: "built-ins/Array/length".into(),
                variant: "stress".into(),
                detail: Some("strict".into()),
                is_only_variant: false,
            },
            id: "test262/built-ins/Array/length (stress, strict)".into(),
            prefix: vec!["rr".into()],
            program: TestProgram::Shell(CommandArg::Path("out/build/d8".into())),
            args: vec![
                CommandArg::Text("--test".into()),
                CommandArg::Path("test/a.js".into()),
                CommandArg::Embedded {
                    before: "F=\"".into(),
                    path: "test/a.js".into(),
                    after: "\"".into(),
                },
            ],
            env: BTreeMap::from([("TZ".into(), "UTC".into())]),
            unset_env: vec!["LC_ALL".into()],
            timeout: Duration::from_mins(4),
            memory_limit: None,
            term_grace: Some(Duration::from_millis(100)),
            judge: Judge::Exception {
                expected: Some("SyntaxError".into()),
                inverted: false,
                must_complete: false,
            },
            recipe: None,
            expected_file: Some(CommandArg::Path("test/a.out".into())),
            expectation: TestExpectation {
                outcomes: vec![Outcome::Fail, Outcome::Crash],
                reason: None,
                doubt: None,
                ..TestExpectation::pass()
            },
            slow: true,
            heavy: true,
            group: Some("db".into()),
            retries: Some(2),
            setup: Some(Box::new(SetupCommand {
                program: TestProgram::Builtin,
                args: vec![CommandArg::Text("make".into())],
                env: BTreeMap::new(),
                unset_env: Vec::new(),
                timeout: Duration::from_mins(5),
            })),
            serial: false,
            marked_flaky: None,
            warm: None,
            update: None,
            source: None,
            service: None,
            process: None,
            relative_paths: false,
            slashed_paths: false,
            variant_flags: vec!["--stress-opt".into()],
            random_seed: Some(-7),
        }
    }

    fn through<T: Serialize + DeserializeOwned>(message: &T) -> T {
        let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
        let mut buffer = BytesMut::new();
        codec.encode(message, &mut buffer).unwrap();
        let back = codec.decode(&mut buffer).unwrap().expect("a whole frame");
        assert!(buffer.is_empty());
        back
    }

    #[test]
    fn the_start_of_a_process_is_not_sent_to_another_machine() {
        let output = ProcessOutput {
            started: Some(std::time::SystemTime::UNIX_EPOCH),
            ..ProcessOutput::default()
        };
        assert_eq!(through(&output), ProcessOutput::default());
    }

    #[test]
    fn a_case_an_outcome_and_an_output_survive_the_wire() {
        assert_eq!(through(&case()), case());
        assert_eq!(through(&Outcome::Timeout), Outcome::Timeout);
        let output = ProcessOutput {
            exit: ProcessExit::Signal(11),
            stdout: CapturedStream {
                bytes: b"\xff\x00text".to_vec(),
                total: 99,
                tail: 0,
            },
            duration: Duration::from_micros(1234),
            ..ProcessOutput::default()
        };
        assert_eq!(through(&output), output);
    }

    #[test]
    fn an_incomplete_frame_waits_for_more_bytes() {
        let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
        let mut whole = BytesMut::new();
        codec.encode(&case(), &mut whole).unwrap();
        let mut part = BytesMut::new();
        for (i, byte) in whole.iter().enumerate() {
            part.put_u8(*byte);
            let got: Option<TestCase> = codec.decode(&mut part).unwrap();
            assert_eq!(got.is_some(), i + 1 == whole.len());
        }
    }

    #[test]
    fn what_a_frame_claims_is_checked_before_anything_is_allocated() {
        let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
        let mut long = BytesMut::from(&[0xff, 0xff, 0xff, 0xff][..]);
        assert_matches!(
            codec.decode::<Outcome>(&mut long),
            Err(DecodeError::TooLarge { .. })
        );
        // Six bytes of snappy that claim 4 GiB.
        let mut bomb = BytesMut::from(&[0, 0, 0, 6, 0xff, 0xff, 0xff, 0xff, 0x0f, 0][..]);
        assert_matches!(
            codec.decode::<Outcome>(&mut bomb),
            Err(DecodeError::TooLarge { .. })
        );
        assert_eq!(codec.body.capacity(), 0);
        let mut empty = BytesMut::from(&[0, 0, 0, 0][..]);
        assert_matches!(codec.decode::<Outcome>(&mut empty), Err(DecodeError::Empty));
    }

    #[test]
    fn nesting_is_refused_at_any_depth_before_the_stack_ends() {
        let kinds: [(&str, &[u8]); 4] = [
            ("arrays", &[0x81]),
            ("maps", &[0xa1, 0x00]),
            ("tags", &[0xc1]),
            ("endless arrays", &[0x9f]),
        ];
        for (kind, opening) in kinds {
            for depth in [1_000, 1_000_000] {
                let mut cbor = opening.repeat(depth);
                cbor.push(0);
                let packed = snap::raw::Encoder::new().compress_vec(&cbor).unwrap();
                let mut frame = BytesMut::new();
                frame.put_u32(packed.len() as u32);
                frame.extend_from_slice(&packed);
                let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
                // Skipping an unknown field recurses as deeply as reading a known one.
                let read = codec.decode::<serde::de::IgnoredAny>(&mut frame);
                assert_matches!(read, Err(DecodeError::Cbor(_)), "{depth} {kind}: {read:?}");
            }
        }
    }

    #[test]
    fn too_large_a_message_leaves_the_output_alone() {
        let mut codec = FrameCodec::new(FrameLimits::GREETING);
        let mut out = BytesMut::from(&b"kept"[..]);
        let large: Vec<u64> = (0..10_000).collect();
        assert_matches!(
            codec.encode(&large, &mut out),
            Err(EncodeError::TooLarge { .. })
        );
        assert_eq!(&out[..], b"kept");
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let mut codec = FrameCodec::new(FrameLimits::GREETING);
            let mut framed = BytesMut::new();
            framed.put_u32(bytes.len() as u32);
            framed.extend_from_slice(&bytes);
            let _ = codec.decode::<TestCase>(&mut framed);
        }
    }
}
