//! The bytes of each message of the Work port, as the first release that speaks this version writes
//! them.

use std::time::Duration;

use super::*;
use crate::wire::{from_cbor, to_cbor};
use crate::{Captured, Exit, Expectation, Program};

/// One message of each kind, and one news item of each kind.
fn messages() -> Vec<WorkMessage> {
    let name = TestName {
        suite: "mjsunit".into(),
        name: "a/b".into(),
        variant: "stress".into(),
        detail: Some("strict".into()),
        is_only_variant: false,
    };
    let case = TestCase {
        reason_patterns: Vec::new(),
        earlier_attempts: 0,
        uses_extra_slot: false,
        retires_engines: false,
        records_local_failures: false,
        name: name.clone(),
        id: "mjsunit/a/b".into(),
        prefix: vec!["nice".into()],
        program: Program::Shell(crate::Arg::Path("out/d8".into())),
        args: vec![
            crate::Arg::Text("--x".into()),
            crate::Arg::Path("test/a.js".into()),
        ],
        recipe: None,
        env: [("A".to_owned(), "1".to_owned())].into(),
        unset_env: vec!["B".into()],
        timeout: Duration::from_millis(60_500),
        memory_limit: None,
        term_grace: Some(Duration::from_secs(2)),
        judge: crate::Judge::ZeroOrExitCodes(vec![0, 255]),
        expected_file: None,
        expectation: Expectation::pass(),
        slow: true,
        heavy: false,
        group: None,
        retries: None,
        serial: false,
        marked_flaky: None,
        warm: None,
        update: None,
        source: None,
        service: None,
        process: None,
        setup: None,
        relative_paths: false,
        slashed_paths: false,
        variant_flags: vec!["--stress".into()],
        random_seed: Some(-7),
    };
    let output = Output {
        exit: Exit::Signal(11),
        stdout: Captured {
            bytes: b"out\xff".to_vec(),
            total: 900,
            tail: 0,
        },
        duration: Duration::from_millis(1234),
        ..Output::default()
    };
    let judgement = Judgement {
        outcome: Outcome::Crash,
        why: Some("signal 11".into()),
    };
    let differing = RemoteEnding::Judged(JudgedRun {
        output: output.clone(),
        judgement: judgement.clone(),
        difference: Some(Diff::for_tests("-a\n+b")),
        warm_attempt: None,
    });
    let judged = RemoteEnding::Judged(JudgedRun {
        output,
        judgement,
        difference: None,
        warm_attempt: None,
    });
    let failed = RemoteEnding::Failed {
        outcome: Outcome::Fail,
        reason: "no file".into(),
    };
    let executor_error = RemoteEnding::ExecutorError {
        reason: "no space".into(),
    };
    let endings = [
        differing,
        judged,
        failed,
        RemoteEnding::Withdrawn,
        executor_error,
    ]
    .into_iter()
    .zip(1..);
    let finished = |(ending, lease)| LeaseUpdate::Finished {
        lease,
        ending,
        queued: Duration::from_micros(2500),
    };
    let news = [LeaseUpdate::Started { lease: 1, name }]
        .into_iter()
        .chain(endings.map(finished))
        .collect();
    let digests = || vec![Digest([7; 32]), Digest([8; 32])];
    vec![
        WorkMessage::Queue { ahead: 3 },
        WorkMessage::Packet(vec![1, 2, 3].into()),
        WorkMessage::Want(digests()),
        WorkMessage::Pack(Pack {
            unpacked: 9,
            data: vec![4, 5],
        }),
        WorkMessage::Ready { credit: 70_000 },
        WorkMessage::Assign(vec![RemoteLease {
            lease: 5,
            case,
            keep_output: true,
        }]),
        WorkMessage::Withdraw(vec![5, 1 << 40]),
        WorkMessage::Updates(news),
        WorkMessage::Done,
        WorkMessage::Refused {
            reason: "not trusted".into(),
        },
        WorkMessage::JobDied {
            reason: "killed".into(),
        },
        WorkMessage::Draining,
        WorkMessage::Share(Share {
            clients: 2,
            slots: 3,
            local_run: true,
        }),
        WorkMessage::WantAll,
        WorkMessage::Bases(digests()),
        WorkMessage::Difference(DifferencePiece {
            blob: Digest([7; 32]),
            base: Digest([8; 32]),
            bytes: vec![4, 5],
            is_last: true,
        }),
    ]
}

/// The CBOR of these messages, a line each. To change a line takes a new protocol version.
const VERSION_1: &str = include_str!("../../../../tests/released/0.1.0/work-messages.hex");

#[test]
fn each_message_has_the_bytes_of_protocol_version_1() {
    let messages = messages();
    let lines: Vec<_> = VERSION_1.lines().collect();
    assert_eq!(lines.len(), messages.len());
    for (message, line) in messages.iter().zip(lines) {
        let bytes = to_cbor(message).unwrap();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, line, "{message:?}");
        assert_eq!(&from_cbor::<WorkMessage>(&bytes).unwrap(), message);
    }
}
