//! Attacks on the real binaries through planted files, and by a trusted peer that stalls or floods.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use flotilla_messages::port::work::{JudgedRun, LeaseUpdate, RemoteLeaseResult, WorkMessage};
use flotilla_messages::wire::Hello;
use flotilla_messages::{CapturedStream, Judgement, Outcome, ProcessExit, ProcessOutput};
use flotilla_net::link::{
    KeyAdmissionRule, Link, LinkEvent, LinkEventEnvelope, LinkSettings, ListenerQuotas,
    SendMessage, TlsConfig, listen,
};
use flotilla_net::trust::TrustedKeys;
use support::machine::{Machine, failed};
use support::{Fixture, Ran, assert_output, runner_path};

/// The uid of another user.
const EVE: u32 = 54_321;

/// Runs the runner in a directory below the root, so that it has to find the root and the
/// configuration.
fn inside(tree: &Fixture, args: &[&str]) -> Ran {
    fs::create_dir_all(tree.path("project/src")).unwrap();
    fs::create_dir_all(tree.path(".git")).unwrap();
    let mut command = tree.in_environment(runner_path());
    command
        .env("XDG_CONFIG_HOME", tree.path("config"))
        .env_remove("GITHUB_ACTIONS");
    Ran(command
        .current_dir(tree.path("project/src"))
        .arg("--no-variants")
        .args(args)
        .output()
        .unwrap())
}

fn set_mode(tree: &Fixture, path: &str, mode: u32) {
    fs::set_permissions(tree.path(path), fs::Permissions::from_mode(mode)).unwrap();
}

fn passing() -> Fixture {
    Fixture::with(&[("a", "exit 0")])
}

/// A tree with a suite whose listing creates the file `listed`.
fn listed_by_command() -> Fixture {
    let tree = passing();
    tree.file("list.sh", "touch listed; echo one");
    tree.file(
        "test/own/suite.toml",
        "kind = 'list'\nlist = 'sh list.sh'\ncommand = 'true {name}'\n",
    );
    tree
}

#[test]
#[ignore = "needs root"]
fn a_tree_that_another_user_planted_above_runs_nothing() {
    for planted in [
        "",
        "test",
        "test/own",
        "test/own/suite.toml",
        "test/mjsunit/mjsunit.status",
        "out",
        "runner.toml",
    ] {
        let tree = listed_by_command();
        tree.file("runner.toml", "");
        set_mode(&tree, "", 0o1777);
        lchown(tree.path(planted), Some(EVE), None).unwrap();
        assert_output(
            &inside(&tree, &["--list", "own"]),
            5,
            &[planted, "another user (uid 54321)", "--root"],
        );
        assert!(!tree.path("listed").exists(), "{planted}");
        assert_output(
            &inside(&tree, &["--list", "own", "--root=../.."]),
            0,
            &["own/one"],
        );
    }
    let tree = passing();
    tree.file("config/flotilla/runner.toml", "");
    lchown(tree.path("config/flotilla/runner.toml"), Some(EVE), None).unwrap();
    assert_output(
        &inside(&tree, &["--list"]),
        5,
        &["another user", "--no-config"],
    );
}

#[test]
fn a_planted_key_file_is_not_approved() {
    let own = Machine::new();
    let friend = Machine::new();
    let eve = Machine::new();
    let name = friend.name();
    let dir = own.dir.path();
    for (typed, why) in [
        (name.clone(), "unknown key"),
        (name[..16].to_owned(), &name[..16]),
        (format!("./{name}"), "it holds the key"),
        (format!("{name}.pem"), "it holds the key"),
        (
            format!("friend-{}.pem", name[..16].to_uppercase()),
            "it holds the key",
        ),
        ("friend".to_owned(), "write ./friend"),
    ] {
        fs::copy(eve.pem(), dir.join(&typed)).unwrap();
        failed(
            own.command(&["approve", &typed])
                .current_dir(dir)
                .output()
                .unwrap(),
            1,
            &[why],
        );
    }
    assert!(own.peer(&eve.name()).is_null());
}

#[test]
fn a_trees_configuration_writes_nothing_outside_the_root() {
    let tree = Fixture::with_version((12, 4), &[("a", "exit 0")]);
    let home = tempfile::tempdir().unwrap();
    let victim = home.path().join(".bashrc");
    fs::write(&victim, "mine").unwrap();
    symlink(home.path(), tree.path("dir")).unwrap();
    symlink(&victim, tree.path("link.xml")).unwrap();
    let upwards = format!("../{}/.bashrc", home.path().file_name().unwrap().display());
    let absolute = victim.to_str().unwrap();
    for (key, path) in [
        ("junit", absolute),
        ("junit", &upwards),
        ("json-report", "dir/.bashrc"),
        ("junit", "link.xml"),
    ] {
        for file in [
            format!("{key} = '{path}'\n[profile.ci]"),
            format!("[profile.ci]\n{key} = '{path}'"),
        ] {
            tree.file("runner.toml", file);
            assert_output(
                &inside(&tree, &["--profile=ci"]),
                2,
                &[&format!("{key} must stay below the root")],
            );
        }
    }
    tree.file("runner.toml", "json-report = 'results.json'");
    assert_output(&inside(&tree, &[]), 0, &[]);
    assert!(tree.path("results.json").is_file());
    assert_eq!(fs::read_to_string(victim).unwrap(), "mine");
}

#[test]
fn a_trees_configuration_sends_no_secrets() {
    let tree = passing();
    tree.file("runner.toml", "env = ['TOKEN']");
    set_mode(&tree, "runner.toml", 0o644);
    assert_output(&inside(&tree, &["--list"]), 2, &["env sends your files"]);
    set_mode(&tree, "runner.toml", 0o600);
    assert_output(&inside(&tree, &["--list"]), 0, &["mjsunit/a"]);
}

#[test]
fn a_trees_configuration_neither_hides_the_users_nor_is_endless() {
    let tree = passing();
    tree.file(
        "config/flotilla/runner.toml",
        "env = ['TOKEN']\nextra-flags = ['--mine']",
    );
    tree.file("runner.toml", "jobs = 1");
    assert_output(&inside(&tree, &["--list-format=json"]), 0, &["--mine"]);
    fs::remove_file(tree.path("runner.toml")).unwrap();
    symlink("/dev/zero", tree.path("runner.toml")).unwrap();
    // In a user namespace, root's devices belong to an unknown user, for which reason they are
    // refused first.
    if fs::metadata("/dev/zero").unwrap().uid() == 0 {
        assert_output(&inside(&tree, &["--list"]), 2, &["not a regular file"]);
    } else {
        assert_output(&inside(&tree, &["--list"]), 5, &["belongs to another user"]);
    }
}

#[test]
fn the_history_follows_no_planted_link() {
    for (link, target) in [
        ("out/.flotilla", "private"),
        ("out/.flotilla/history.sqlite", "private/file"),
    ] {
        let tree = passing();
        fs::create_dir(tree.path("private")).unwrap();
        fs::create_dir_all(tree.path(link).parent().unwrap()).unwrap();
        symlink(tree.path(target), tree.path(link)).unwrap();
        assert_output(&inside(&tree, &[]), 0, &["is a symbolic link"]);
        assert_eq!(
            fs::read_dir(tree.path("private")).unwrap().count(),
            0,
            "{link}"
        );
    }
    // The build itself may be elsewhere.
    let tree = passing();
    fs::rename(tree.path("out"), tree.path("disk")).unwrap();
    symlink("disk", tree.path("out")).unwrap();
    assert_output(&inside(&tree, &[]), 0, &[]);
    assert!(tree.path("disk/.flotilla/history.sqlite").is_file());
}

#[test]
#[ignore = "needs root"]
fn the_history_of_another_user_is_not_used() {
    let tree = passing();
    assert_output(&inside(&tree, &[]), 0, &[]);
    lchown(tree.path("out/.flotilla"), Some(EVE), None).unwrap();
    assert_output(
        &inside(&tree, &[]),
        0,
        &[".flotilla belongs to another user"],
    );
    assert_output(
        &inside(&tree, &["--rerun-failed"]),
        5,
        &[".flotilla belongs to another user"],
    );
}

/// A trusted peer that keeps its link alive.
#[derive(Default)]
struct HostilePeer {
    /// The credit that it offers, if it ever gets ready.
    credit: Option<u32>,
    /// The output with which each test fails, if it ever answers.
    prints: Option<String>,
    link: Option<Addr<Link<WorkMessage>>>,
}

impl HostilePeer {
    /// Runs a test on this peer alone.
    async fn serve(self, args: &[&str]) -> Ran {
        let own = Machine::new();
        let peer = Machine::new();
        let tree = passing();
        own.done(&["approve", &peer.pem()]);
        let client =
            KeyAdmissionRule::TrustedKeys(TrustedKeys::from_iter([own.name().parse().unwrap()]));
        let tls = TlsConfig::new(peer.home().identity().unwrap().signing_key(), client).unwrap();
        let settings = Rc::new(LinkSettings::new(Hello::for_this_build(1)));
        let anywhere: std::net::SocketAddr = ([127, 0, 0, 1], 0).into();
        let port = listen(
            anywhere,
            tls,
            settings,
            ListenerQuotas::default(),
            self.start().recipient(),
        )
        .await
        .unwrap();
        let mut command =
            tree.command(&["--no-variants", "--local-jobs=0", "--total-timeout-sec=60"]);
        support::add_words(&mut command, args)
            .arg(format!("--peer={}", port.address()))
            .env("FLOTILLA_HOME", own.path(""));
        actix_rt::task::spawn_blocking(move || Ran(command.output().unwrap()))
            .await
            .unwrap()
    }

    fn failure(&self, lease: u64) -> Option<LeaseUpdate> {
        let output = ProcessOutput {
            exit: ProcessExit::Code(1),
            stdout: CapturedStream::whole(self.prints.clone()?),
            stderr: CapturedStream::whole(self.prints.clone()?),
            ..ProcessOutput::default()
        };
        let judgement = Judgement {
            outcome: Outcome::Fail,
            why: None,
        };
        let ending = RemoteLeaseResult::Judged(JudgedRun {
            output,
            judgement,
            difference: None,
            persistent_attempt: None,
        });
        Some(LeaseUpdate::Finished {
            lease,
            ending,
            queued: Duration::ZERO,
        })
    }
}

impl Actor for HostilePeer {
    type Context = Context<Self>;
}

impl Handler<LinkEventEnvelope<WorkMessage>> for HostilePeer {
    type Result = ();

    fn handle(&mut self, news: LinkEventEnvelope<WorkMessage>, _: &mut Self::Context) {
        let answer = match news.what {
            LinkEvent::Up(up) => {
                self.link = Some(up.link);
                Some(WorkMessage::Queue { ahead: 0 })
            }
            LinkEvent::Message(WorkMessage::Packet(_)) => {
                self.credit.map(|credit| WorkMessage::Ready { credit })
            }
            LinkEvent::Message(WorkMessage::Assign(leases)) => Some(WorkMessage::Updates(
                leases
                    .iter()
                    .filter_map(|one| self.failure(one.lease))
                    .collect(),
            )),
            _ => None,
        };
        if let (Some(link), Some(answer)) = (&self.link, answer) {
            link.do_send(SendMessage(answer));
        }
    }
}

#[actix_rt::test]
async fn a_run_without_local_jobs_ends_although_its_peer_stalls() {
    let stalling = |credit| {
        HostilePeer {
            credit,
            ..HostilePeer::default()
        }
        .serve(&["FLOTILLA_RUNNER__PEER_TIMEOUT=1", "-t1"])
    };
    let (never, closed, hoarding) =
        tokio::join!(stalling(None), stalling(Some(0)), stalling(Some(u32::MAX)));
    for ran in [never, closed, hoarding] {
        assert_output(
            &ran,
            5,
            &["no usable peers", "(peer-timeout in runner.toml)"],
        );
    }
}

#[actix_rt::test]
async fn a_peers_output_is_cut_and_cannot_control_the_terminal() {
    let prints = Some(format!(
        "\x1b]52;c;ZXZl\x07first\n{}last",
        "flood\n".repeat(20_000)
    ));
    let ran = HostilePeer {
        credit: Some(1),
        prints,
        link: None,
    }
    .serve(&["--max-output=60"])
    .await;
    assert_output(
        &ran,
        1,
        &[
            "stdout, cut by --max-output",
            "stderr, cut by --max-output",
            "first",
            "last",
        ],
    );
    assert!(
        ran.all().matches("flood").count() <= 20 && !ran.all().contains('\x1b'),
        "{}",
        ran.all()
    );
}

#[actix_rt::test]
async fn a_test_that_is_denied_something_on_a_peer_says_that_peers_confine_tests() {
    let prints = Some("touch: /usr/x: Read-only file system".to_owned());
    let ran = HostilePeer {
        credit: Some(1),
        prints,
        link: None,
    }
    .serve(&[])
    .await;
    assert_output(&ran, 1, &["Failed with EROFS: peers confine tests"]);
}

#[test]
fn names_of_tests_cannot_control_the_terminal() {
    let tree = Fixture::with(&[("a\x1b]0;title\x07\x1b[2J", "exit 1")]);
    for (option, code) in [
        ("--list", 0),
        ("-v", 1),
        ("--progress=verbose", 1),
        ("--time", 1),
    ] {
        let ran = inside(&tree, &[option]);
        assert_output(&ran, code, &["title"]);
        assert!(!ran.all().contains(['\x1b', '\x07']), "{:?}", ran.all());
    }
}
