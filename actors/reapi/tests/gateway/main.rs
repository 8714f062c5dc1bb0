//! Tests of the gateway, with the real wrapper and a fake server.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod double;

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::num::NonZeroU16;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use bazel_remote_apis::build::bazel::remote::execution::v2::digest_function::Value::{
    self, Blake3, Md5, Sha256, Sha512,
};
use flotilla_messages::packet::{EngineSpec, NativeEngine, WorkPacket};
use flotilla_messages::port::work::{
    JudgedRun, LeaseUpdate, RemoteLease, RemoteLeaseResult, WorkMessage,
};
use flotilla_messages::{
    CommandArg, FileRecipe, Outcome, ProbeCommand, ProcessExit, ProcessSetup, RecipePart,
    SetupCommand, StreamSetup, TestCase, TestProgram,
};
use flotilla_proxy::proxy::{GatewayEvent, GatewayJob, ServiceGateway};
use flotilla_reapi::{ActionCachePolicy, GrpcAddress, RemoteGateway, RemoteSettings};
use flotilla_store::inputs::{InputSelection, StatCache, scan};
use tokio::sync::mpsc::unbounded_channel;
use tonic::Code;

use crate::double::{Double, Fault};

/// A server, and a tree whose engine is `sh -c`.
struct Site {
    double: Double,
    settings: RemoteSettings,
    root: tempfile::TempDir,
    engine: NativeEngine,
    /// The bytes of inputs that the last job has sent.
    sent: u64,
}

impl Site {
    fn new(function: Value, zstd: bool) -> Self {
        let (double, address) = Double::start(function, zstd);
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("t/empty")).unwrap();
        fs::write(
            root.path().join("t/sh"),
            "#!/bin/sh\nexec /bin/sh -c \"$@\"\n",
        )
        .unwrap();
        fs::set_permissions(root.path().join("t/sh"), PermissionsExt::from_mode(0o755)).unwrap();
        fs::write(root.path().join("t/large"), "0123456789".repeat(300_000)).unwrap();
        fs::write(root.path().join("t/small"), "typed\n".repeat(100)).unwrap();
        symlink("large", root.path().join("t/link")).unwrap();
        // The server gets a script instead of the program, which is large in a debug build.
        let runner = root.path().join("runner");
        let program = env!("CARGO_BIN_EXE_wrap-action");
        fs::write(&runner, format!("#!/bin/sh\nexec '{program}' \"$@\"\n")).unwrap();
        let address = GrpcAddress {
            authority: address.to_string(),
            tls: false,
        };
        let settings = RemoteSettings {
            server: address.clone(),
            storage: address,
            instance: "main".into(),
            headers: [("token".into(), "secret".into())].into(),
            ca: None,
            identity: None,
            platform: [("pool".into(), "a".into())].into(),
            priority: 7,
            jobs: NonZeroU16::MIN,
            cache: ActionCachePolicy::Off,
            digest_cache_dir: None,
            builtin: vec![runner.into()],
            binaries: None,
        };
        Self {
            double,
            settings,
            root,
            engine: NativeEngine::here(),
            sent: 0,
        }
    }

    /// Runs a job with one test. Returns its ending, or why the gateway has failed.
    async fn run(&mut self, case: TestCase) -> Result<RemoteLeaseResult, String> {
        let root = self.root.path().to_owned();
        let selection = InputSelection {
            admitted: None,
            optional: BTreeSet::new(),
            linked: Vec::new(),
            root: root.clone().into(),
            chosen: vec!["t".into()],
            placed: Vec::new(),
            withheld: Vec::new(),
            excluded: Vec::new(),
            program_rule: None,
        };
        let tree = Arc::new(scan(&selection, &mut StatCache::load(root.join("cache"))).unwrap());
        let engine = EngineSpec::Native(self.engine.clone());
        let mut packet = WorkPacket {
            root: tree.root,
            client_root: root.display().to_string(),
            env: vec![("A".into(), "of the run".into())],
            tests: 1,
            ..WorkPacket::new(engine)
        };
        packet.exec.output_cap = 4 << 20;
        let (to_gateway, orders) = unbounded_channel();
        let (events, mut incoming) = unbounded_channel();
        Arc::new(RemoteGateway::new(self.settings.clone())).serve(GatewayJob {
            tree,
            packet,
            orders,
            events,
        });
        self.sent = 0;
        loop {
            match incoming.recv().await.unwrap() {
                GatewayEvent::Sent { unpacked, .. } => self.sent += unpacked,
                GatewayEvent::Failed { reason, .. } | GatewayEvent::Outdated(reason) => {
                    return Err(reason);
                }
                GatewayEvent::Received(WorkMessage::Ready { .. }) => {
                    let lease = RemoteLease {
                        lease: 1,
                        case: case.clone(),
                        keep_output: true,
                    };
                    to_gateway.send(WorkMessage::Assign(vec![lease])).unwrap();
                }
                GatewayEvent::Received(WorkMessage::Updates(mut news)) => {
                    if let Some(LeaseUpdate::Finished { ending, .. }) = news.pop() {
                        return Ok(ending);
                    }
                }
                _ => {}
            }
        }
    }

    async fn judged(&mut self, case: TestCase) -> JudgedRun {
        match self.run(case).await {
            Ok(RemoteLeaseResult::Judged(run)) => run,
            other => panic!("{other:?}"),
        }
    }

    async fn stdout(&mut self, case: TestCase) -> String {
        self.judged(case).await.output.stdout.text().into_owned()
    }

    async fn executor_error(&mut self, case: TestCase) -> String {
        match self.run(case).await {
            Ok(RemoteLeaseResult::ExecutorError { reason }) => reason,
            other => panic!("{other:?}"),
        }
    }

    fn executions(&self) -> usize {
        std::mem::take(&mut self.double.state().executed).len()
    }
}

fn script(text: &str) -> TestCase {
    let program = TestProgram::Shell(CommandArg::Path("t/sh".into()));
    TestCase {
        program,
        args: vec![CommandArg::Text(text.into())],
        timeout: Duration::from_mins(1),
        ..TestCase::for_tests("a")
    }
}

#[tokio::test]
async fn a_runner_that_does_not_start_there_is_explained_and_can_be_replaced() {
    let mut site = Site::new(Sha256, false);
    site.engine.probes = vec![ProbeCommand::new(["t/sh", "true"])];
    let dir = site.root.path().to_owned();
    fs::rename(dir.join("runner"), dir.join("runner-vax-linux")).unwrap();
    let loader = "#!/bin/sh\necho \"$0: version GLIBC_9 not found\" >&2; exit 1";
    fs::write(dir.join("runner"), loader).unwrap();
    assert_eq!(
        site.run(script("")).await.unwrap_err(),
        "the server cannot run an action: the wrapper exited with code 1 and no report: ./runner: version GLIBC_9 \
         not found; this build of runner does not run on the workers, whose C library may be older or missing: pass one \
         that does, such as a static one, with launch.worker-binaries in runner.toml"
    );
    site.engine.arch = "vax".into();
    let reason = site.run(script("")).await.unwrap_err();
    assert!(
        reason.contains("a build named runner-vax-linux"),
        "{reason}"
    );
    site.settings.binaries = Some(dir);
    assert_eq!(site.stdout(script("echo a")).await, "a\n");
}

#[tokio::test]
async fn a_test_does_not_outlive_a_wrapper_that_is_killed() {
    let mut site = Site::new(Sha256, false);
    let fifo = site.root.path().join("fifo");
    assert!(
        Command::new("mkfifo")
            .arg(&fifo)
            .status()
            .unwrap()
            .success()
    );
    let test = script(&format!(
        "exec >{}; kill -9 $PPID; sleep 1000",
        fifo.display()
    ));
    // The pipe ends with the last process of the test.
    let ended = tokio::task::spawn_blocking(move || fs::read(fifo));
    site.executor_error(test).await;
    ended.await.unwrap().unwrap();
}

#[tokio::test]
async fn inputs_and_outputs_arrive_whole_with_each_digest_function_and_only_once() {
    for (function, zstd) in [(Sha256, false), (Blake3, true), (Sha512, true)] {
        let mut site = Site::new(function, zstd);
        let test = script("cat t/link; test -d t/empty && printf '\\377%s' \"$A $PWD\" >&2");
        let output = site.judged(test.clone()).await.output;
        assert!(output.stdout.bytes == fs::read(site.root.path().join("t/large")).unwrap());
        assert_eq!(
            output.stderr.bytes,
            [
                b"\xff",
                format!("of the run {}", site.root.path().display()).as_bytes()
            ]
            .concat()
        );
        assert!(site.sent > 3_000_000);
        assert_eq!(
            site.double.state().compressed.map(|count| count > 0),
            [zstd; 2]
        );
        let (request, action) = site.double.state().executed.remove(0);
        assert_eq!(
            (
                request.execution_policy.unwrap().priority,
                action.do_not_cache
            ),
            (7, true)
        );
        assert_eq!(action.platform.unwrap().properties[0].name, "pool");
        site.judged(test).await;
        assert_eq!(site.sent, 0);
    }
}

#[tokio::test]
async fn a_plan_may_be_longer_than_one_argument() {
    let mut case = script("test ${#A},${#B} = 100000,100000");
    for name in ["A", "B"] {
        case.env.insert(name.into(), "x".repeat(100_000));
    }
    let judged = Site::new(Sha256, false).judged(case).await;
    assert_eq!(judged.judgement.outcome, Outcome::Pass);
}

#[tokio::test]
async fn signals_timeouts_and_leftovers_are_reported() {
    let mut site = Site::new(Sha256, false);
    let crashed = site.judged(script("kill -SEGV $$")).await;
    assert_eq!(
        (crashed.judgement.outcome, crashed.output.exit),
        (Outcome::Crash, ProcessExit::Signal(11))
    );
    assert_eq!(
        site.judged(script("exit 139")).await.judgement.outcome,
        Outcome::Fail
    );
    let timeout = Duration::from_secs(1);
    let term_grace = Some(Duration::from_millis(100));
    let flooded = site
        .judged(TestCase {
            timeout,
            term_grace,
            ..script("trap '' TERM; yes")
        })
        .await;
    assert_eq!(
        (flooded.judgement.outcome, flooded.output.exit),
        (Outcome::Timeout, ProcessExit::Signal(9))
    );
    let stopped = site.judged(script("kill -STOP $$")).await;
    assert_eq!(stopped.judgement.outcome, Outcome::Timeout);
    let left = site
        .judged(script("setsid sleep 1000 &"))
        .await
        .output
        .left_behind;
    assert_eq!(left.len(), 1);
    assert!(!fs::exists(format!("/proc/{}", left[0].pid)).unwrap());
}

#[tokio::test]
async fn made_files_setup_commands_and_terminals_work() {
    let mut site = Site::new(Sha256, false);
    let parts = vec![
        RecipePart::Text("wc -l <".into()),
        RecipePart::QuotedPath("t/small".into()),
        RecipePart::Text("; ls ${0%/*}".into()),
    ];
    let recipe = Some(Box::new(FileRecipe {
        parts,
        harness: None,
        beside: vec!["t/large".into()],
    }));
    let args = vec![CommandArg::Text(". $0".into()), CommandArg::Compiled];
    assert_eq!(
        site.stdout(TestCase {
            recipe,
            args,
            ..script("")
        })
        .await,
        "100\nlarge\n"
    );

    let with_setup = |text| {
        let TestCase {
            program,
            args,
            env,
            unset_env,
            timeout,
            ..
        } = script(text);
        TestCase {
            setup: Some(Box::new(SetupCommand {
                program,
                args,
                env,
                unset_env,
                timeout,
            })),
            ..script("cat $TMPDIR/a")
        }
    };
    assert_eq!(
        site.stdout(with_setup("echo ready >$TMPDIR/a")).await,
        "ready\n"
    );
    assert!(
        site.executor_error(with_setup("echo no; false"))
            .await
            .ends_with("failed: it exited with code 1\nno")
    );

    let with = |streams, text| TestCase {
        process: Some(Box::new(ProcessSetup {
            streams,
            input: Some(CommandArg::Path("t/small".into())),
            fresh_dir: true,
            umask: Some(0o27),
            ..Default::default()
        })),
        ..script(text)
    };
    assert_eq!(
        site.stdout(with(StreamSetup::Files, "test -f /dev/stdout && umask"))
            .await,
        "0027\n"
    );
    let merged = with(StreamSetup::OnePipe, "read word; ls -A; echo $word >&2");
    assert_eq!(site.stdout(merged).await, "typed\n");
    assert!(
        site.stdout(with(
            StreamSetup::Terminal,
            "read word </dev/tty; echo \"<$word>\""
        ))
        .await
        .contains("<typed>")
    );
}

#[tokio::test]
async fn the_result_in_a_googletest_report_comes_back() {
    let mut site = Site::new(Sha256, false);
    let report =
        r#"{"testsuites": [{"name": "A", "testsuite": [{"name": "b", "status": "RUN"}]}]}"#;
    let case = TestCase {
        process: Some(Box::new(ProcessSetup {
            google_test: Some("A.b".into()),
            ..Default::default()
        })),
        ..script(&format!("echo '{report}' >\"${{GTEST_OUTPUT#json:}}\""))
    };
    let result = site.judged(case).await.output.google_test;
    assert_eq!(result, Some(flotilla_messages::GoogleTestResult::Passed));
}

#[tokio::test]
async fn faults_of_the_server_are_mended_or_are_no_verdict() {
    let mut site = Site::new(Sha256, false);
    for (fault, executions) in [
        (Fault::Broken, 1),
        (Fault::Short(8), 1),
        (Fault::Forgotten, 2),
        (Fault::Evicted, 1),
        (Fault::Status(Code::Unavailable), 2),
        (Fault::LateStatus(Code::Unavailable), 1),
    ] {
        site.double.state().faults.push(fault);
        assert_eq!(site.stdout(script("echo a")).await, "a\n");
        assert_eq!(site.executions(), executions, "{fault:?}");

        site.double.state().faults.push(fault);
        let failed = site.judged(script("exit 1")).await;
        assert_eq!(failed.judgement.outcome, Outcome::Fail, "{fault:?}");
        assert_eq!(site.executions(), executions, "{fault:?}");
    }
    for (code, executions) in [
        (Code::Internal, 3),
        (Code::DeadlineExceeded, 1),
        (Code::InvalidArgument, 1),
        (Code::PermissionDenied, 1),
    ] {
        site.double.state().faults = vec![Fault::Status(code); executions];
        let error = site.executor_error(script("exit 1")).await;
        assert!(error.ends_with(&format!("{code:?}: no disk")), "{error}");
        assert_eq!(site.executions(), executions, "{code:?}");
    }
    assert!(
        site.executor_error(script("kill -9 $PPID"))
            .await
            .starts_with("the wrapper exited with code 1 and no report")
    );
    let missing = TestCase {
        program: TestProgram::Shell(CommandArg::Path("t/none".into())),
        ..script("")
    };
    assert!(
        site.executor_error(missing)
            .await
            .contains("t/none: No such file")
    );
}

#[tokio::test]
async fn a_server_that_cannot_run_the_tests_is_given_up_with_the_reason() {
    let mut site = Site::new(Sha256, false);
    site.engine.probes = vec![ProbeCommand::new(["t/sh", "no-such-loader"])];
    assert!(
        site.run(script(""))
            .await
            .unwrap_err()
            .contains("does not work there (remote.platform): sh exited with code 127")
    );
    site.double.state().faults = vec![Fault::Status(Code::Internal); 3];
    assert_eq!(
        site.run(script("")).await.unwrap_err(),
        "the server cannot run an action: it returned Internal: no disk"
    );
    fs::write(site.root.path().join("t/sh"), "#!/no/such/loader\n").unwrap();
    let reason = site.run(script("")).await.unwrap_err();
    assert!(
        reason.starts_with("the engine does not work there"),
        "{reason}"
    );
    assert!(
        reason.ends_with("(the file exists, but its interpreter or loader does not)"),
        "{reason}"
    );
    site.settings.headers.clear();
    assert!(
        site.run(script(""))
            .await
            .unwrap_err()
            .starts_with("it rejected the credentials")
    );
    assert!(
        Site::new(Md5, false)
            .run(script(""))
            .await
            .unwrap_err()
            .starts_with("its digest function is MD5")
    );
}

#[tokio::test]
async fn only_passes_come_from_the_cache_and_only_on_request() {
    let mut site = Site::new(Sha256, false);
    for (cache, text, is_cached) in [
        (ActionCachePolicy::Read, "true", false),
        (ActionCachePolicy::On, "true", false),
        (ActionCachePolicy::On, "true", true),
        (ActionCachePolicy::Read, "true", true),
        (ActionCachePolicy::Off, "true", false),
        (ActionCachePolicy::On, "false", false),
        (ActionCachePolicy::On, "false", false),
    ] {
        site.settings.cache = cache;
        assert_eq!(
            site.judged(script(text)).await.output.cached,
            is_cached,
            "{cache:?} {text}"
        );
        assert_eq!(site.executions(), usize::from(!is_cached));
    }
    let mut check = script("true");
    check.earlier_attempts = 1;
    assert!(!site.judged(check).await.output.cached);
    fs::write(site.root.path().join("t/small"), "changed").unwrap();
    assert!(!site.judged(script("true")).await.output.cached);
}

#[tokio::test]
async fn a_test_runs_if_the_cache_has_lost_its_output_or_may_not_be_read() {
    let mut site = Site::new(Sha256, false);
    site.settings.cache = ActionCachePolicy::On;
    site.judged(script("echo a")).await;
    site.double.state().blobs.retain(|_, bytes| bytes != b"a\n");
    assert_eq!(site.stdout(script("echo a")).await, "a\n");
    site.double.state().denies_cache = true;
    assert_eq!(site.stdout(script("echo a")).await, "a\n");
    assert_eq!(site.executions(), 3);
}

#[tokio::test]
async fn blobs_go_to_the_address_of_the_storage() {
    let mut site = Site::new(Sha256, false);
    let storage = Site::new(Sha256, false);
    site.settings.storage = storage.settings.server;
    // These two servers share nothing, so the action lacks its inputs.
    site.executor_error(script("")).await;
    assert!(site.double.state().blobs.is_empty() && !storage.double.state().blobs.is_empty());

    site.settings.storage.authority = "127.0.0.1:1".into();
    assert!(
        site.run(script(""))
            .await
            .unwrap_err()
            .contains("remote.storage-url")
    );
}

#[tokio::test]
async fn paths_behind_a_symlinked_tree_are_translated() {
    let mut site = Site::new(Sha256, false);
    let runner = site.root.path().join("runner");
    let link = "mv tree-of-flotilla cached; ln -s cached tree-of-flotilla; exec ";
    fs::write(
        &runner,
        fs::read_to_string(&runner).unwrap().replace("exec ", link),
    )
    .unwrap();
    let wanted = format!("{}/t/small\n", site.root.path().display());
    assert_eq!(site.stdout(script("realpath t/small")).await, wanted);
}

#[tokio::test]
async fn a_test_that_starts_an_unsent_program_has_no_verdict() {
    let mut site = Site::new(Sha256, false);
    let portable = flotilla_messages::packet::Portability::Portable;
    site.engine
        .path
        .programs
        .insert("bin/sort".into(), portable);
    assert_eq!(site.stdout(script("echo unused")).await, "unused\n");
    let ending = site.run(script("sort; true")).await.unwrap();
    assert_matches!(&ending, RemoteLeaseResult::Unsent { reason } if reason.contains("bin/sort"));
}
