//! Runs on networks other than a single fast LAN: workers behind NAT, and a slow link to the peers.

use std::fs;

use support::bridge::{Bridge, Host, tool};

use super::fleet::Fleet;
use super::run::{Known, LISTEN, Run, SECRET, Worker};

#[test]
#[ignore = "needs root, namespaces, nft"]
fn workers_behind_nat_come_and_go_and_each_verdict_arrives_once() {
    const NAMES: [&str; 5] = ["steady", "killed", "back", "wrong", "absent"];
    let mut bridge = Bridge::build(&[&["own"], &NAMES[..]].concat());
    let [steady, killed, back, wrong, _] = NAMES.map(|name| bridge.hide(name));
    let own = Host::new(&bridge, "own");
    let known = Known::mixed(220);
    // The first one is there before the runner.
    let mut back = Worker::start(&back, &own, SECRET);
    let mut run = Run::start(&own, &known, &[LISTEN, "--local-jobs=0"]);
    let joins = |run: &mut Run, count| {
        assert!(run.reaches(|run| {
            run.seen
                .iter()
                .filter(|it| it.contains(" joined ("))
                .count()
                >= count
        }));
    };
    assert!(run.reaches(|run| run.verdicts() >= 5));
    let mut killed = Worker::start(&killed, &own, SECRET);
    joins(&mut run, 2);
    assert_eq!(
        Worker::start(&wrong, &own, &SECRET.to_uppercase()).end(),
        Some(2)
    );

    killed.process.kill().unwrap();
    bridge.plug("back", false);
    assert!(run.reaches(|run| run.says(&["no peer is left"])));
    bridge.plug("back", true);
    assert!(run.reaches(|run| run.says(&["joined again"])));
    let mut steady = Worker::start(&steady, &own, SECRET);
    joins(&mut run, 3);

    let ended = run.end();
    ended.is_right(&known);
    ended.said(&["rejected a worker at 10.78.0.5"]);
    assert_eq!([back.end(), steady.end()], [Some(0); 2]);
    support::until("no process is left", || known.tree.processes().is_empty());
}

/// Regression: after 20 s, the other peers stopped waiting for the first copy, and shared the line
/// with it.
#[test]
#[ignore = "needs root, namespaces, tc"]
fn a_file_that_needs_half_a_minute_on_a_slow_line_leaves_the_client_once() {
    const SIZE: usize = 16 << 20;
    let fleet = Fleet::start();
    // The tests never end, so the first peers cannot finish the run before the last one has its
    // copy.
    let known = Known::of(100, "sleep 1000");
    let mut engine = vec![0; SIZE];
    fastrand::fill(&mut engine);
    known.tree.file("test/mjsunit/engine.bin", engine);
    let own = &fleet.own.namespace;
    let slow = format!("-n {own} qdisc add dev eth0 root tbf rate 5mbit burst 32kb latency 400ms");
    tool("tc", &slow).unwrap();
    let mut run = Run::start(&fleet.own, &known, &["--local-jobs=0"]);
    run.amid(&Vec::from_iter(&fleet.peers), 0);

    let devices = fs::read_to_string(format!(
        "/proc/{}/net/dev",
        fleet.own.machine.pid().unwrap()
    ))
    .unwrap();
    let (_, counters) = devices.split_once("eth0:").unwrap();
    let sent: f64 = counters.split_whitespace().nth(8).unwrap().parse().unwrap();
    let copies = sent / SIZE as f64;
    println!("{copies:.2} copies have left the client, with all headers");
    assert!(copies <= 1.2, "{copies}");
}
