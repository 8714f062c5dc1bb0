//! A client's tests try to escape from their job and to outlive it. Also checks that real engines
//! still work under confinement.

use std::fs::{self, Permissions};
use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use support::Ran;
use support::machine::{Machine, processes_in, until};

use crate::guest::{
    EACCES, ECONNREFUSED, ENOENT, ENOSYS, EPERM, EROFS, ESRCH, Guest, assert_results,
};

/// Tries attacks on a peer with full confinement and on one with partial confinement; each has a
/// result for either.
fn on_both(attacks: impl Fn(&Guest) -> Vec<(String, [&'static str; 2])>) {
    for (at, extent) in ["full", "partial"].into_iter().enumerate() {
        let guest = Guest::confined_to(extent, "");
        let attacks = attacks(&guest);
        guest.assert(&Vec::from_iter(
            attacks
                .iter()
                .map(|(words, results)| (&**words, results[at])),
        ));
    }
}

/// Regression: any service of the daemon's user, such as ssh-agent or systemd, was one `connect`
/// away.
#[test]
#[ignore = "needs confinement"]
fn sockets_of_the_machine_are_out_of_reach() {
    let dir = tempfile::tempdir().unwrap();
    let [agent, journal] =
        ["agent", "journal"].map(|name| dir.path().join(name).display().to_string());
    let nameless =
        UnixListener::bind_addr(&SocketAddr::from_abstract_name(&agent).unwrap()).unwrap();
    let _open = (
        UnixListener::bind(&agent).unwrap(),
        UnixDatagram::bind(&journal).unwrap(),
        nameless,
    );
    for socket in [&agent, &journal] {
        fs::set_permissions(socket, Permissions::from_mode(0o777)).unwrap();
    }
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let attacks = vec![
        (format!("unix {agent}"), [ENOENT, EPERM]),
        (format!("pair {journal}"), [ENOENT, EPERM]),
        (format!("unix @{agent}"), [ECONNREFUSED, EPERM]),
        (
            format!("tcp {}", tcp.local_addr().unwrap().port()),
            [ECONNREFUSED, EPERM],
        ),
        (
            format!("udp {}", udp.local_addr().unwrap().port()),
            ["ok", EPERM],
        ),
        // Netlink: NETLINK_ROUTE shows the job's own interfaces; NETLINK_NETFILTER is refused.
        ("netlink 0".into(), ["ok", EPERM]),
        ("netlink 12".into(), [EPERM; 2]),
    ];
    on_both(|_| attacks.clone());
    udp.set_nonblocking(true).unwrap();
    assert!(
        udp.recv(&mut [0]).is_err(),
        "the datagram stays on the job's own loopback"
    );
    // Without confinement, they all work.
    let tree = crate::guest::hostile_tree();
    let unconfined = Vec::from_iter(attacks.iter().map(|(words, _)| (&**words, "ok")));
    assert_results(&tree, tree.command(&["--variants=default"]), &unconfined);
}

#[test]
#[ignore = "needs confinement"]
fn the_network_of_tests_is_the_owners_choice() {
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let connect = format!("tcp {}", tcp.local_addr().unwrap().port());
    let name = format!("flotilla-{connect}").replace(' ', "-");
    let _open = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    let guest = Guest::confined_to("full", "network = \"none\"");
    guest.assert(&[(&connect, EPERM), ("socket 10", EPERM), ("socket 1", "ok")]);
    let guest = Guest::confined_to("full", "network = \"host\"");
    guest.assert(&[(&connect, "ok"), (&format!("unix @{name}"), EPERM)]);
}

/// Regression: prlimit(2) needs only the same user, and killed or crippled the daemon and other
/// processes.
#[test]
#[ignore = "needs confinement"]
fn other_processes_are_out_of_reach() {
    // A process of the same user that has nothing to do with the peer.
    let bystander = Machine::unprivileged();
    bystander.start(&[]);
    on_both(|guest| {
        let mut attacks = vec![
            ("renice-group".to_owned(), [EPERM; 2]),
            ("trace $PPID".to_owned(), [EPERM; 2]),
        ];
        attacks.push(("write /proc/$PPID/fd/1".into(), [EACCES; 2]));
        for pid in [&guest.peer, &bystander].map(|machine| machine.pid().unwrap()) {
            attacks.extend(
                ["no-cpu", "no-files", "renice", "pin"]
                    .map(|name| (format!("{name} {pid}"), [EPERM; 2])),
            );
            attacks.extend(["kill", "trace"].map(|name| (format!("{name} {pid}"), [ESRCH, EPERM])));
            attacks.push((format!("read /proc/{pid}/environ"), [ENOENT, EACCES]));
        }
        attacks.extend(["no-files 0", "renice 0"].map(|on_itself| (on_itself.into(), ["ok"; 2])));
        attacks
    });
}

#[test]
#[ignore = "needs confinement"]
fn files_and_kernel_objects_of_the_machine_are_out_of_reach() {
    on_both(|guest| {
        let key = guest.peer.path("data/identity.key").display().to_string();
        vec![
            (format!("read {key}"), [ENOENT, EACCES]),
            (format!("read /proc/self/root/../..{key}"), [ENOENT, EACCES]),
            (format!("chmod {key}"), [ENOENT, EPERM]),
            (
                format!("chmod {}", guest.peer.program().display()),
                [EROFS, EPERM],
            ),
            ("write /dev/shm/flotilla-attack".into(), ["ok", EACCES]),
            ("write /proc/self/oom_score_adj".into(), [EACCES; 2]),
            (format!("fchmod {key}"), [ENOENT, EPERM]),
            ("allocate file".into(), [EPERM; 2]),
            ("hold".into(), [EPERM; 2]),
            ("terminal".into(), ["ok", EACCES]),
            ("sysv".into(), [EPERM; 2]),
            ("keyring".into(), [EPERM; 2]),
            ("namespace".into(), [EPERM; 2]),
            ("io-uring".into(), [ENOSYS; 2]),
            ("x32".into(), [ENOSYS; 2]),
        ]
    });
    assert!(!fs::exists("/dev/shm/flotilla-attack").unwrap());
}

#[test]
#[ignore = "needs root, confinement"]
fn tests_on_a_peer_of_root_run_as_nobody() {
    for extent in ["full", "partial"] {
        let guest = Guest::confined_on(Machine::for_user(0), extent, "");
        let ran = guest.run(
            "id -u; id -G; grep CapPrm /proc/self/status; touch new out/d8.new $TMPDIR/new && echo >> out/d8",
        );
        assert_eq!(ran.code(), Some(0), "{}", ran.all());
        assert!(
            ran.stdout()
                .contains("65534\n65534\nCapPrm:\t0000000000000000\n"),
            "{}",
            ran.all()
        );
        assert_eq!(guest.workspace().metadata().unwrap().uid(), 65534);
    }
}

#[test]
#[ignore = "needs confinement"]
fn less_than_full_confinement_is_reported_or_refused() {
    for (extent, least) in [("partial", ""), ("off", "confine = \"off\"")] {
        let guest = Guest::confined_to(extent, least);
        guest.tree.test("attack", "exit 0");
        let ran = Ran(guest.runner().arg("-v").output().unwrap());
        let words = format!("confinement is {extent}: ");
        assert!(
            ran.code() == Some(0) && ran.all().contains(&words),
            "{}",
            ran.all()
        );
        assert!(guest.peer.done(&["status"]).contains(&words));
    }
    for (extent, least, why) in [
        (
            "partial",
            "confine = \"full\"",
            "cannot create a user namespace",
        ),
        ("off", "", "cannot use Landlock"),
    ] {
        let guest = Guest::start_unchecked(Machine::unprivileged(), extent, least);
        let ran = guest.run("exit 0");
        assert!(
            ran.code() != Some(0) && ran.all().contains(why),
            "{}",
            ran.all()
        );
        assert!(
            guest
                .peer
                .done(&["status"])
                .contains(&format!("cannot run tests for others: {why}"))
        );
        assert!(!guest.workspace().exists());
    }
}

/// Returns the children of all threads of a process, zombies included.
fn children(pid: u32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let lists: String = threads
        .flat_map(|thread| fs::read_to_string(thread.path().join("children")))
        .collect();
    lists
        .split_whitespace()
        .map(|pid| pid.parse().unwrap())
        .collect()
}

/// Regression: a daemon with an empty environment outlived job, revocation and peerd, and zombies
/// piled up.
#[test]
#[ignore = "needs confinement"]
fn no_process_outlives_its_job() {
    const DAEMONS: &str = "for env in '' A=B; do (env -i $env setsid sleep 100 &); done; env -i ./attack hop\n\
                           : > begun; until [ -e go ]; do sleep 0.01; done";
    for extent in ["full", "partial"] {
        for end in [
            "done",
            "revoke",
            "stop",
            "kill the daemon",
            "kill the supervisor",
        ] {
            let guest = Guest::confined_to(extent, "");
            guest.tree.test("daemons", DAEMONS);
            let mut runner = guest
                .runner()
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            let workspace = guest.workspace();
            let daemon = guest.peer.pid().unwrap();
            until("the daemons run", || {
                workspace.join("begun").exists() && processes_in(&workspace) >= 4
            });
            match end {
                "done" => fs::write(workspace.join("go"), "").unwrap(),
                "revoke" => drop(guest.peer.done(&["revoke", &guest.own.name()])),
                "stop" => drop(guest.peer.done(&["stop", "--now"])),
                "kill the daemon" => guest.peer.send(Signal::KILL),
                _ => {
                    kill_process(Pid::from_raw(children(daemon)[0]).unwrap(), Signal::KILL)
                        .unwrap();
                }
            }
            until(&format!("{extent}, {end}: nothing is left"), || {
                processes_in(&workspace) == 0 && children(daemon).is_empty()
            });
            runner.kill().unwrap();
            runner.wait().unwrap();
        }
    }
}

#[test]
#[ignore = "needs confinement, system-node"]
fn node_works_with_the_default_settings() {
    const SCRIPT: &str = r#"
        const { once } = require('events'), net = require('net'), assert = require('assert');
        process.exitCode = 1;
        (async () => {
          for (const at of [{ host: 'localhost', port: 4000 }, { path: '/tmp/socket' }]) {
            await once(net.createServer(socket => socket.end('hello')).listen(at), 'listening');
            assert.equal(await once(net.connect(at), 'data'), 'hello');
          }
          const udp = require('dgram').createSocket('udp4').bind(4000, () => udp.send('hello', 4000));
          assert.equal((await once(udp, 'message'))[0], 'hello');
          const { Worker } = require('worker_threads');
          assert.equal(await once(new Worker('process.exit(7)', { eval: true }), 'exit'), 7);
          assert.equal(require('child_process').execFileSync(process.execPath, ['-p', '6 * 7']), 42);
          // Each reserves some GiB of address space.
          Array.from({ length: 20 }, () => new WebAssembly.Memory({ initial: 1 })).forEach(it => it.grow(1));
          process.exit(0);
        })();
    "#;
    let found = Command::new("node")
        .args(["-p", "process.execPath"])
        .output();
    let node = Ran(found.unwrap()).stdout();
    let guest = Guest::confined_to("full", "");
    guest.tree.file("script.cjs", SCRIPT);
    let ran = guest.run(&format!("{} script.cjs", node.trim_end()));
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
}

/// Regression: hosts were tried only on the client, so a shell that runs nothing passed all tests
/// on a peer.
#[test]
#[ignore = "needs confinement"]
fn a_shell_that_does_not_load_its_host_gets_no_verdict_on_a_peer() {
    let guest = Guest::confined_to("full", "");
    let tree = support::test262::checkout();
    let args = [
        "--shell=/bin/true",
        "--host=d8",
        "test262/built-ins/Array/pass",
    ];
    let ran = Ran(guest.runner_in(&tree).args(args).output().unwrap());
    assert!(
        ran.code() == Some(5) && ran.all().contains("failed with the host d8"),
        "{}",
        ran.all()
    );
}
