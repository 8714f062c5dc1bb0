//! Tests of the steps before the first lease.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::os::unix::fs::PermissionsExt;

use flotilla_execution::pool::ClientPaths;
use flotilla_messages::Extent;

use super::*;
use crate::confine::Confinement;

/// Returns the result of a probe with this script as the engine. The script includes its `#!` line.
fn probed(script: &str) -> Result<(), String> {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().canonicalize().unwrap();
    let engine = root.join("engine");
    fs::write(&engine, script).unwrap();
    fs::set_permissions(&engine, fs::Permissions::from_mode(0o755)).unwrap();
    let rewrite = vec![(
        root.as_os_str().as_encoded_bytes().to_vec(),
        b"/home/ada/v8".to_vec(),
    )];
    let (network, read, write, hide, user) = Default::default();
    run(&JobSetup {
        root: root.into(),
        env: vec![("PATH".into(), "/usr/bin:/bin".into())],
        probes: vec![vec!["engine".into(), "/dev/null".into()]],
        client: Some(ClientPaths { rewrite }),
        ..JobSetup::bare(Confinement {
            extent: Extent::Off,
            network,
            read,
            write,
            hide,
            user,
        })
    })
}

#[test]
fn a_probe_tells_an_engine_that_runs_from_one_that_does_not() {
    assert_eq!(probed("#!/bin/sh\nexit 0\n"), Ok(()));
    // The engine fails, perhaps because it rejects an empty script, but it runs.
    assert_eq!(probed("#!/bin/sh\nexit 1\n"), Ok(()));
    let loader = "error while loading shared libraries: libx.so: cannot open shared object file";
    for (script, words) in [
        (
            format!("#!/bin/sh\necho '{loader}' >&2; exit 127\n"),
            loader,
        ),
        (
            "#!/bin/sh\necho \"$0: version 'GLIBC_9' not found (required by $0)\" >&2; exit 1"
                .into(),
            "GLIBC_9",
        ),
        ("#!/bin/sh\nkill -ILL $$\n".into(), "SIGILL"),
        (
            "#!/no/such/interpreter\n".into(),
            "its interpreter or loader does not",
        ),
        (
            "\x7fELF, of another machine".into(),
            "neither a program for this machine",
        ),
    ] {
        let refusal = probed(&script).unwrap_err();
        assert!(
            refusal.starts_with("the engine does not work here: ") && refusal.contains(words),
            "{refusal}"
        );
        // A refusal shows no path of this machine.
        assert!(!refusal.contains("/tmp/"), "{refusal}");
    }
}
