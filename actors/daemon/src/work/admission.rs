//! Validates a client's work packet, and each of its test cases, before anything is run.

use std::env::consts::{ARCH, OS};
use std::path::{Component, Path};
use std::sync::Arc;

use flotilla_messages::case::is_passed_on;
use flotilla_messages::packet::{
    EngineSpec, NativeEngine, PacketError, VerifiedPacket, WorkPacket,
};
use flotilla_messages::untrusted::{NAME, SHORT, untrusted_text};
use flotilla_messages::{
    CommandArg, ExecutorValue, Fingerprint, ProbeCommand, ProcessSetup, RecipePart, TestCase,
    TestProgram,
};
use flotilla_store::engine::{MachineCapabilities, runs_here};

/// The values that a packet is checked against.
#[derive(Clone, Debug)]
pub struct AdmissionPolicy {
    /// The key of the client on this link.
    pub client: Fingerprint,
    /// This machine's key.
    pub own: Fingerprint,
    /// The link's TLS exporter value, which is unique to the connection.
    pub exporter: [u8; 32],
    /// The libraries and the processor that engines find on this machine.
    pub machine: Arc<MachineCapabilities>,
}

/// Why a packet or a test case is rejected. The message is sent to the client, and any
/// client-supplied strings in it are escaped.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    #[error(transparent)]
    Packet(#[from] PacketError),
    #[error("the work packet is signed by {0}, not by this link's key")]
    OtherIssuer(Fingerprint),
    #[error("the work packet is for {0}, not for this peer")]
    OtherRecipient(Fingerprint),
    #[error("the work packet is for another connection")]
    OtherConnection,
    #[error("the engine is for {} {}, but the peer is {OS} {ARCH}", untrusted_text(.os, NAME), untrusted_text(.arch, NAME))]
    OtherPlatform { os: String, arch: String },
    /// The engine needs a library or a processor that this machine lacks.
    #[error("{0}; build it for that machine")]
    Lacking(String),
    #[error("{0}")]
    Malformed(&'static str),
    #[error("invalid directory '{}'", untrusted_text(.0, NAME))]
    InvalidDirectory(String),
    #[error("{0} '{path}' is outside the root", path = untrusted_text(.1, SHORT))]
    Outside(&'static str, String),
    #[error("{0} '{text}' is not below the root", text = untrusted_text(.1, SHORT))]
    NotAPath(&'static str, String),
    #[error("{0} cannot be a file generated for the test")]
    GeneratedFile(&'static str),
    #[error("the variable '{}' is reserved for the peer", untrusted_text(.0, NAME))]
    ReservedVariable(String),
}

/// Verifies and decodes a packet. It is accepted only if this client signed it, it is addressed to
/// this machine and this link, and the machine can run its engine.
///
/// # Errors
/// Returns the reason for the rejection.
pub fn admit(bytes: &[u8], policy: &AdmissionPolicy) -> Result<WorkPacket, AdmissionError> {
    let VerifiedPacket { issuer, content } = VerifiedPacket::open(bytes)?;
    if issuer != policy.client {
        return Err(AdmissionError::OtherIssuer(issuer));
    }
    if content.recipient != policy.own {
        return Err(AdmissionError::OtherRecipient(content.recipient));
    }
    if content.exporter != policy.exporter {
        return Err(AdmissionError::OtherConnection);
    }
    if let EngineSpec::Native(native) = &content.engine {
        check_engine(native, &policy.machine)?;
    }
    Ok(content)
}

/// Checks whether the engine can run here, as far as that can be determined before its files
/// arrive.
fn check_engine(
    native: &NativeEngine,
    machine: &MachineCapabilities,
) -> Result<(), AdmissionError> {
    if native.os != OS || !runs_here(&native.arch) {
        return Err(AdmissionError::OtherPlatform {
            os: native.os.clone(),
            arch: native.arch.clone(),
        });
    }
    if let Some(lack) = machine.unmet_requirement(native) {
        return Err(AdmissionError::Lacking(lack));
    }
    for ProbeCommand { argv, .. } in native.commands() {
        let Some(program) = argv.first() else {
            return Err(AdmissionError::Malformed("an empty probe"));
        };
        check_below_root("the probe", program)?;
        if argv.iter().any(|word| word.contains('\0')) {
            return Err(AdmissionError::Malformed("a probe with a NUL"));
        }
    }
    for program in native.path.programs.keys().chain(&native.helpers) {
        check_below_root("the program", program)?;
    }
    for place in native
        .libraries
        .iter()
        .chain(native.path.dirs())
        .chain(native.elsewhere.iter().map(|elsewhere| &elsewhere.place))
    {
        check_below_root("the directory", place)?;
        // Search paths are joined into a colon-separated list, where an empty entry or a
        // colon would add another directory.
        if place.is_empty() || place.contains(':') {
            return Err(AdmissionError::InvalidDirectory(place.clone()));
        }
    }
    Ok(())
}

/// Checks that a test case refers to nothing outside the workspace. This does not restrict what its
/// program does.
///
/// # Errors
/// Returns the reason for the rejection.
pub fn check_case(case: &TestCase) -> Result<(), AdmissionError> {
    if !case.prefix.is_empty() {
        return Err(AdmissionError::Malformed(
            "a command prefix is only allowed on the client's machine",
        ));
    }
    // A service may run a program that is installed on this machine, by its bare name. Any test
    // could start that program anyway.
    let is_name = |program: &TestProgram| matches!(program, TestProgram::Shell(CommandArg::Text(name)) if !name.contains('/'));
    let of_service = case
        .service
        .as_ref()
        .map(|service| &service.command.program);
    let of_setup = case.setup.as_ref().map(|setup| &setup.program);
    for program in [&case.program]
        .into_iter()
        .chain(of_setup)
        .chain(of_service.filter(|program| !is_name(program)))
    {
        match program {
            TestProgram::Builtin => {}
            TestProgram::Shell(CommandArg::Path(path)) => check_below_root("the program", path)?,
            TestProgram::Shell(_) => {
                return Err(AdmissionError::Malformed(
                    "a program that is not below the root",
                ));
            }
        }
    }
    let setup_args = case.preparing_commands().flat_map(|command| &command.args);
    for arg in case.all_args().chain(setup_args) {
        match arg {
            CommandArg::Path(path) | CommandArg::Embedded { path, .. } => {
                check_below_root("an argument", path)?;
            }
            CommandArg::Text(_) | CommandArg::Compiled | CommandArg::Harness => {}
        }
    }
    if let Some(file) = &case.expected_file {
        check_file_below_root("the expected output", file)?;
    }
    let process = case.process.as_deref();
    if let Some(file) = case.input() {
        check_file_below_root("the input", file)?;
    }
    if let Some(dir) = process.and_then(|process| process.dir.as_ref())
        && !matches!(dir, CommandArg::Text(text) if text == ProcessSetup::TOP_DIR)
    {
        check_file_below_root("the working directory", dir)?;
    }
    for recipe in case.all_recipes() {
        for part in recipe.all_parts() {
            match part {
                RecipePart::Text(_) => {}
                RecipePart::File(path)
                | RecipePart::QuotedFile(path)
                | RecipePart::QuotedPath(path) => {
                    check_below_root("a part of the test's file", path)?;
                }
            }
        }
        for path in &recipe.beside {
            check_below_root("a file beside the test's", path)?;
        }
    }
    let supplied = process
        .iter()
        .flat_map(|process| &process.supplied)
        .filter(|(name, value)| !(name == "TMPDIR" && *value == ExecutorValue::TempDir))
        .map(|(name, _)| name);
    let mut variables = case.env.keys().chain(supplied).chain(
        case.preparing_commands()
            .flat_map(|command| command.env.keys()),
    );
    match variables.find(|name| !is_passed_on(name)) {
        Some(name) => Err(AdmissionError::ReservedVariable(name.clone())),
        None => Ok(()),
    }
}

/// Checks a file or directory that the peer opens itself, which must therefore be part of the tree.
fn check_file_below_root(what: &'static str, file: &CommandArg) -> Result<(), AdmissionError> {
    match file {
        CommandArg::Path(path) | CommandArg::Embedded { path, .. } => check_below_root(what, path),
        CommandArg::Compiled | CommandArg::Harness => Err(AdmissionError::GeneratedFile(what)),
        CommandArg::Text(text) => Err(AdmissionError::NotAPath(what, text.to_string())),
    }
}

/// Checks that a path has only normal components, so that it stays below the root.
fn check_below_root(what: &'static str, path: &str) -> Result<(), AdmissionError> {
    let is_plain = |component| matches!(component, Component::Normal(_) | Component::CurDir);
    if Path::new(path).components().all(is_plain) && !path.contains('\0') {
        Ok(())
    } else {
        Err(AdmissionError::Outside(what, path.to_owned()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::BTreeMap;

    use ed25519_dalek::SigningKey;
    use flotilla_messages::FileRecipe;
    use flotilla_messages::inputs::Digest;
    use flotilla_messages::packet::{ExternalDir, LibraryVersion};

    use super::*;

    pub fn key(seed: u8) -> SigningKey {
        SigningKey::from_bytes(&[seed; 32])
    }

    pub fn policy() -> AdmissionPolicy {
        let name = |seed| Fingerprint::from_key(&key(seed).verifying_key());
        AdmissionPolicy {
            client: name(1),
            own: name(2),
            exporter: [9; 32],
            machine: Arc::default(),
        }
    }

    pub fn packet() -> WorkPacket {
        WorkPacket {
            recipient: policy().own,
            exporter: policy().exporter,
            root: Digest::from_content(b"root"),
            client_root: "/home/ada/v8".into(),
            tests: 1,
            ..WorkPacket::new(EngineSpec::Builtin)
        }
    }

    pub fn case(name: &str) -> TestCase {
        TestCase {
            program: TestProgram::Shell(CommandArg::Path("out/d8".into())),
            args: vec![
                CommandArg::Path("test/a.js".into()),
                CommandArg::Text("--flag=/etc".into()),
            ],
            ..TestCase::for_tests(name)
        }
    }

    fn admit(bytes: &[u8], policy: &AdmissionPolicy) -> Result<WorkPacket, String> {
        super::admit(bytes, policy).map_err(|error| error.to_string())
    }

    fn refused(change: impl FnOnce(&mut WorkPacket)) -> String {
        let mut packet = packet();
        change(&mut packet);
        admit(&packet.sign(&key(1)).unwrap(), &policy()).unwrap_err()
    }

    #[test]
    fn a_packet_holds_for_one_signer_recipient_connection_and_platform() {
        let signed = packet().sign(&key(1)).unwrap();
        assert_eq!(admit(&signed, &policy()), Ok(packet()));
        assert!(
            admit(&packet().sign(&key(3)).unwrap(), &policy())
                .unwrap_err()
                .contains("not by this link's key")
        );
        assert!(admit(&signed[1..], &policy()).is_err());
        assert!(refused(|packet| packet.recipient = policy().client).contains("not for this peer"));
        assert!(refused(|packet| packet.exporter[0] ^= 1).contains("another connection"));
        let engine = NativeEngine {
            os: "plan9\n".into(),
            arch: "vax".into(),
            ..NativeEngine::here()
        };
        assert!(
            refused(|packet| packet.engine = EngineSpec::Native(engine)).contains("plan9\\n vax")
        );
    }

    #[test]
    fn a_packets_engine_paths_must_stay_below_the_root() {
        let bad = |change: &dyn Fn(&mut NativeEngine)| {
            let mut native = NativeEngine::here();
            change(&mut native);
            refused(|packet| packet.engine = EngineSpec::Native(native))
        };
        for path in ["/bin/sh", "../sh", "a/../../sh", "a\0"] {
            assert!(
                bad(&|native| native.probes = vec![ProbeCommand::new([path])])
                    .contains("is outside")
            );
            assert!(bad(&|native| native.libraries = vec![path.into()]).contains("is outside"));
            assert!(bad(&|native| native.path.before = vec![path.into()]).contains("is outside"));
            assert!(bad(&|native| native.path.after = vec![path.into()]).contains("is outside"));
            let elsewhere = ExternalDir {
                place: path.into(),
                path: "/opt".into(),
            };
            assert!(
                bad(&|native| native.elsewhere = vec![elsewhere.clone()]).contains("is outside")
            );
        }
        assert!(
            bad(&|native| native.probes = vec![ProbeCommand::default()]).contains("empty probe")
        );
        for path in ["", "a:/usr/lib"] {
            assert!(
                bad(&|native| native.libraries = vec![path.into()]).contains("invalid directory")
            );
        }
    }

    #[test]
    fn an_engine_that_this_machine_cannot_run_is_refused_with_a_reason() {
        let has = |names: &[&str]| {
            (
                "libc.so.6".to_owned(),
                names.iter().map(|&name| name.into()).collect(),
            )
        };
        let machine = Arc::new(MachineCapabilities::new(
            [has(&["GLIBC_2.2.5", "GLIBC_2.31", "GLIBC_PRIVATE"])],
            2,
        ));
        let asked = |native: NativeEngine| {
            let packet = WorkPacket {
                engine: EngineSpec::Native(native),
                ..packet()
            };
            let policy = AdmissionPolicy {
                machine: Arc::clone(&machine),
                ..policy()
            };
            admit(&packet.sign(&key(1)).unwrap(), &policy).map(drop)
        };
        let version = |library: &str, name: &str| LibraryVersion {
            library: library.into(),
            name: name.into(),
            needed_by: "d8".into(),
        };
        let needs = |library: &str, name: &str| {
            asked(NativeEngine {
                versions: vec![version(library, name)],
                ..NativeEngine::here()
            })
        };
        assert_eq!(needs("libc.so.6", "GLIBC_2.31"), Ok(()));
        // Whether a library exists at all is left to the probe.
        assert_eq!(needs("libnobody.so.1", "X_1"), Ok(()));
        let refusal = needs("libc.so.6", "GLIBC_2.38").unwrap_err();
        assert_eq!(
            refusal,
            "d8 needs GLIBC_2.38, but the peer has GLIBC_2.31 (libc.so.6); build it for that machine"
        );
        assert!(
            needs("libc.so.6", "GLIBC_2.38\n\x1b[2J")
                .unwrap_err()
                .contains("2.38\\n\\x1b[2J")
        );
        assert_eq!(
            asked(NativeEngine {
                level: 2,
                ..NativeEngine::here()
            }),
            Ok(())
        );
        let refusal = asked(NativeEngine {
            level: 3,
            ..NativeEngine::here()
        })
        .unwrap_err();
        assert_eq!(
            refusal,
            "the engine needs an x86-64-v3 processor, but the peer has x86-64-v2; build it for that machine"
        );
    }

    #[test]
    fn a_case_names_nothing_outside_the_root() {
        check_case(&case("a")).unwrap();
        let bad = |change: fn(&mut TestCase)| {
            let mut case = case("a");
            change(&mut case);
            assert!(check_case(&case).is_err(), "{case:?}");
        };
        bad(|case| case.program = TestProgram::Shell(CommandArg::Text("/bin/sh".into())));
        bad(|case| case.program = TestProgram::Shell(CommandArg::Text("sh".into())));
        bad(|case| case.program = TestProgram::Shell(CommandArg::Path("/bin/sh".into())));
        bad(|case| case.program = TestProgram::Shell(CommandArg::Path("a/../../../bin/sh".into())));
        bad(|case| case.args = vec![CommandArg::Path("../x".into())]);
        bad(|case| {
            case.args = vec![CommandArg::Embedded {
                before: "".into(),
                path: "/etc".into(),
                after: "".into(),
            }];
        });
        bad(|case| {
            let parts = vec![
                RecipePart::Text("x".into()),
                RecipePart::QuotedFile("../x".into()),
            ];
            case.recipe = Some(Box::new(FileRecipe {
                parts,
                ..FileRecipe::default()
            }));
        });
        bad(|case| {
            let beside = vec!["/etc/passwd".into()];
            case.recipe = Some(Box::new(FileRecipe {
                beside,
                ..FileRecipe::default()
            }));
        });
        bad(|case| {
            let harness = Some(vec![RecipePart::File("/etc/passwd".into())]);
            case.recipe = Some(Box::new(FileRecipe {
                harness,
                ..FileRecipe::default()
            }));
        });
        bad(|case| case.expected_file = Some(CommandArg::Harness));
        bad(|case| case.expected_file = Some(CommandArg::Path("../x".into())));
        bad(|case| case.expected_file = Some(CommandArg::Text("/etc/passwd".into())));
        bad(|case| case.prefix = vec!["valgrind".into()]);
        bad(|case| case.env = BTreeMap::from([("LD_PRELOAD".into(), "x.so".into())]));
    }
}
