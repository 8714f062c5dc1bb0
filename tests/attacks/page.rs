//! Attacks on the cluster page and `/metrics` by local users, by other web pages, and
//! through crafted names.

use std::assert_matches;
use std::fs::{self, File, Permissions};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::guest::Guest;
use support::machine::{Lan, Machine, WEB, befriend, failed, succeeded, until};
use support::{Fixture, copy};

/// A client of a daemon's server.
struct Http(SocketAddr);

impl Http {
    fn of(machine: &Machine) -> Self {
        Self(machine.ports().unwrap().web.unwrap())
    }

    fn send(&self, bytes: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.0).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_mins(1)))
            .unwrap();
        // The server may have closed it already.
        let _ = stream.write_all(bytes.as_bytes());
        stream
    }

    fn open(&self, path: &str, header: &str) -> TcpStream {
        self.send(&format!(
            "GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n"
        ))
    }

    fn get(&self, path: &str, header: &str) -> String {
        whole(self.open(path, header))
    }

    /// Returns the path of the page, and the header with its cookie.
    fn log_in(&self, path: &str) -> (String, String) {
        let answer = self.get(path, NOTHING);
        let cookie = answer
            .lines()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .expect(&answer);
        let cookie = cookie.strip_suffix("; HttpOnly; SameSite=Strict").unwrap();
        (
            path.split_once('?').unwrap().0.to_owned(),
            format!("Cookie: flotilla=planted; {cookie}"),
        )
    }
}

/// A header without a secret.
const NOTHING: &str = "Accept: */*";

/// What arrives until the connection is closed or reset.
fn whole(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    let _ = stream.read_to_string(&mut answer);
    answer
}

fn code(answer: &str) -> &str {
    answer.split(' ').nth(1).unwrap_or("closed")
}

fn serving() -> (Machine, Http) {
    let machine = Machine::with_page("alpha");
    machine.start(&[]);
    let http = Http::of(&machine);
    (machine, http)
}

/// Returns the path of a new login.
fn login(machine: &Machine) -> String {
    machine
        .done(&["web", "--port=8000"])
        .trim()
        .strip_prefix("http://127.0.0.1:8000")
        .unwrap()
        .to_owned()
}

fn bearer(machine: &Machine) -> String {
    format!(
        "Authorization: Bearer {}",
        fs::read_to_string(machine.path("data/metrics.token"))
            .unwrap()
            .trim()
    )
}

#[test]
fn a_wrong_used_or_old_token_opens_nothing() {
    let (machine, http) = serving();
    let path = login(&machine);
    for wrong in [
        "/",
        &path[..path.len() - 1],
        &path.replacen('/', "/0", 1),
        "/x/?token=../metrics.token",
    ] {
        let answer = http.get(wrong, NOTHING);
        assert!(
            code(&answer) == "403" && answer.contains("peerd web") && !answer.contains("alpha"),
            "{answer}"
        );
    }
    let (page, cookie) = http.log_in(&path);
    let answer = http.get(&page, &cookie);
    for part in [
        "seen from alpha",
        "content-security-policy: default-src 'none';",
        "referrer-policy: no-referrer",
    ] {
        assert!(answer.contains(part), "{answer}");
    }
    for path in [&path, &page, &format!("{page}events")] {
        assert_eq!(code(&http.get(path, &bearer(&machine))), "403", "{path}");
    }
    assert_eq!(code(&http.get("/elsewhere/", &cookie)), "403");
    assert!(!machine.log().contains(path.split_once('=').unwrap().1));

    let old = login(&machine);
    let file = fs::read_dir(machine.path("data/logins"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    File::open(file)
        .unwrap()
        .set_modified(SystemTime::now() - Duration::from_secs(301))
        .unwrap();
    assert_eq!(code(&http.get(&old, NOTHING)), "403");

    let _reader = http.open(&format!("{page}events"), &cookie);
    succeeded(machine.serving("restart", &[]).output().unwrap());
    assert_eq!(code(&Http::of(&machine).get(&page, &cookie)), "403");
}

#[test]
fn other_host_names_and_methods_are_refused_even_with_the_cookie() {
    let (machine, http) = serving();
    let (page, cookie) = http.log_in(&login(&machine));
    let ask = |method, host| {
        whole(http.send(&format!(
            "{method} {page} HTTP/1.1\r\nHost: {host}\r\nX-Forwarded-Host: localhost\r\n{cookie}\r\n\r\n"
        )))
    };
    for host in [
        "evil.example:9995",
        "localhost.evil.example",
        "127.0.0.1.evil.example",
        "0.0.0.0",
    ] {
        assert_eq!(code(&ask("GET", host)), "421", "{host}");
    }
    for host in ["127.0.0.1:9995", "LOCALHOST:8000", "[::1]", "[::1]:1"] {
        assert_eq!(code(&ask("GET", host)), "200", "{host}");
    }
    assert_eq!(code(&ask("POST", "localhost")), "405");
    assert_eq!(code(&whole(http.send("\0\x1b nonsense\r\n\r\n"))), "400");
    assert!(!machine.log().contains("Z error "), "{}", machine.log());
}

#[test]
fn metrics_need_the_token_of_a_private_file() {
    let (machine, http) = serving();
    assert!(
        http.get("/metrics", &bearer(&machine))
            .contains("\npeerd_running_tests 0\n")
    );
    for wrong in [
        NOTHING,
        "Authorization: Bearer ",
        &format!("{}0", bearer(&machine)),
    ] {
        assert_eq!(code(&http.get("/metrics", wrong)), "401");
    }
    machine.done(&["stop"]);
    let file = machine.path("data/metrics.token");
    fs::write(&file, "\n").unwrap();
    failed(
        machine.serving("start", &[]).output().unwrap(),
        1,
        &["metrics.token", "at least 16"],
    );
    fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
    failed(
        machine.serving("start", &[]).output().unwrap(),
        1,
        &["metrics.token", "chmod 600"],
    );
}

#[test]
fn a_token_that_tests_could_read_is_refused() {
    let machine = Machine::with_page("alpha");
    symlink("/etc", machine.path("link")).unwrap();
    // Nothing can be created in `/sys`, should the check fail.
    for file in ["/etc/passwd", "link/passwd", "/sys/new/token"] {
        let start = machine
            .serving("start", &[&format!("--set=web.metrics-token={file}")])
            .output()
            .unwrap();
        failed(start, 1, &[file, "can read system directories"]);
    }
}

#[test]
fn no_login_is_made_for_a_port_that_the_daemon_does_not_have() {
    let machine = Machine::new();
    let squatter = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = format!("--set=web.address={}", squatter.local_addr().unwrap());
    let start = machine
        .serving("start", &["--set=web.enabled=true", &taken])
        .output()
        .unwrap();
    failed(start, 1, &["cannot listen", "web.address"]);
    machine.refused(&["web"], 1, &["not running"]);
    machine.start(&[&taken]);
    machine.refused(&["web"], 1, &["could not turn the cluster page on"]);
    drop(squatter);
    assert!(
        machine
            .run(&["web", "--no-open"])
            .stdout
            .starts_with(b"http://127.0.0.1:")
    );
}

#[test]
fn a_restart_that_would_fail_leaves_the_daemon_running() {
    let (machine, http) = serving();
    let squatter = TcpListener::bind("127.0.0.1:0").unwrap();
    let pid = machine.pid();
    let restart = |setting: &str, address| {
        machine
            .serving("restart", &[&format!("--set={setting}={address}")])
            .output()
            .unwrap()
    };
    for setting in ["web.address", "work.address", "status.address"] {
        failed(
            restart(setting, squatter.local_addr().unwrap()),
            1,
            &[setting, "not stopped"],
        );
    }
    // The daemon's own port does not count as taken.
    fs::set_permissions(
        machine.path("data/metrics.token"),
        Permissions::from_mode(0o640),
    )
    .unwrap();
    failed(
        restart("web.address", http.0),
        1,
        &["chmod 600", "not stopped"],
    );
    assert_eq!(machine.pid(), pid);
    assert!(
        machine
            .done(&["status"])
            .contains(&format!("http://{}", http.0))
    );
}

#[test]
fn the_token_is_not_in_the_arguments_of_the_browser() {
    let (machine, _) = serving();
    let opener = machine.path("xdg-open");
    let noted = machine.path("xdg-open.arguments");
    // Not written by this process: a child that another test starts meanwhile would keep the file
    // busy.
    let script = r#"printf '#!/bin/sh\necho "$@" > "$0.arguments"\n' > "$0" && chmod +x "$0""#;
    assert!(
        Command::new("sh")
            .args(["-c", script])
            .arg(opener)
            .status()
            .unwrap()
            .success()
    );
    let address = succeeded(
        machine
            .command(&["web"])
            .env("PATH", machine.path(""))
            .env("DISPLAY", ":0")
            .output()
            .unwrap(),
    );
    let arguments = || fs::read_to_string(&noted).unwrap_or_default();
    until("the browser has started", || arguments().ends_with('\n'));
    assert!(!arguments().contains(address.trim().split_once('=').unwrap().1));
    let file = PathBuf::from(arguments().trim());
    assert!(fs::read_to_string(&file).unwrap().contains(address.trim()));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn neither_silent_connections_nor_readers_lock_out_metrics() {
    let (machine, http) = serving();
    let (page, cookie) = http.log_in(&login(&machine));
    let reader = || {
        let mut lines = BufReader::new(http.open(&format!("{page}events"), &cookie))
            .lines()
            .map_while(Result::ok);
        lines
            .any(|line| line.starts_with("data: "))
            .then_some(lines)
    };
    let mut readers = vec![reader().unwrap()];
    let _silent: Vec<_> = (0..64).map(|_| http.send("")).collect();
    readers.extend((1..24).map(|_| reader().unwrap()));
    assert!(reader().is_none());
    assert_eq!(code(&http.get("/metrics", &bearer(&machine))), "200");
    assert!(
        readers
            .remove(0)
            .any(|line| line.contains("id=\"machines\""))
    );
    until("the seat is free", || reader().is_some());
}

#[test]
fn slow_oversized_and_malformed_requests_are_refused() {
    let (_machine, http) = serving();
    let slow = http.send("GET /page.css HTTP/1.1\r\nHost: loc");
    assert_eq!(code(&whole(http.send("\0 nonsense\r\n\r\n"))), "400");
    assert_eq!(
        code(&http.get("/page.css", &[NOTHING; 96].join("\r\n"))),
        "431"
    );
    let oversized = http.get("/page.css", &format!("Accept: {}", "x".repeat(300_000)));
    assert_matches!(code(&oversized), "431" | "closed");
    assert_eq!(code(&http.get("/page.css", NOTHING)), "200");
    assert_eq!(code(&whole(slow)), "408");
}

#[test]
fn ambiguous_and_slightly_oversized_headers_are_refused() {
    let (_machine, http) = serving();
    for headers in [
        "Host: evil",
        "Content-Length: 0\r\nTransfer-Encoding: chunked",
    ] {
        let request = format!("GET /page.css HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n\r\n");
        assert_eq!(code(&whole(http.send(&request))), "400", "{headers}");
    }
    let oversized = http.get("/page.css", &format!("Accept: {}", "x".repeat(140_000)));
    assert_matches!(code(&oversized), "431" | "closed");
}

#[test]
fn a_connection_cannot_queue_requests() {
    let (_machine, http) = serving();
    let answers = whole(http.send(&"GET /page.css HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(20)));
    assert!(answers.matches("HTTP/1.1 200").count() <= 1);
}

#[test]
#[ignore = "needs confinement"]
fn a_test_on_the_hosts_network_gets_no_secret_of_the_page() {
    for extent in ["full", "partial"] {
        let guest = Guest::confined_to(extent, &format!("network = \"host\"\n{WEB}"));
        login(&guest.peer);
        let data = guest.peer.path("data").display().to_string();
        let attacks =
            format!("cat {data}/metrics.token || ls {data}/logins || mkdir {data}/logins/x");
        let ran = guest.run(&format!("{attacks} || echo all refused"));
        assert!(ran.all().contains("all refused"), "{}", ran.all());
    }
}

#[test]
fn a_run_with_hostile_names_is_shown_as_text_on_the_page_and_in_top() {
    let lan = Lan::new();
    let own = Machine::with_page("alpha");
    let peer = Machine::with_page("beta");
    befriend(&own, &peer);
    lan.start(&own);
    lan.start(&peer);
    let tree = Fixture::with(&[("a", "exit 1"), ("b", "exec sleep 600")]);
    let root = own.dir.path().join("<i>\x1b[5m");
    copy(&tree.root(), &root);
    let run = own.run_on(&peer, &root);

    // Each machine has one half from its own daemon, and the other half from its neighbor.
    for machine in [&own, &peer] {
        let http = Http::of(machine);
        let (page, cookie) = http.log_in(&login(machine));
        for part in [
            r"&lt;i&gt;\x1b[5m/mjsunit for alpha",
            "1 running, 1 done",
            "1 of 2 tests",
        ] {
            until(part, || http.get(&page, &cookie).contains(part));
        }
    }
    drop(run);
    let metrics = |machine| Http::of(machine).get("/metrics", &bearer(machine));
    until("the run is gone", || {
        metrics(&own).contains("\npeerd_runs 0\n")
    });
    until("the job is gone", || {
        metrics(&peer).contains("peerd_clients{state=\"served\"} 0\n")
    });
    assert!(metrics(&peer).contains("peerd_tests_total{outcome=\"unexpected\"} 1\n"));

    let tree = Fixture::with(&[("a", "")]);
    let mut here = tree.command(&[
        "--variants=default",
        "--network",
        "--network-min-seconds=600",
    ]);
    assert!(
        here.env("FLOTILLA_HOME", own.path(""))
            .output()
            .unwrap()
            .status
            .success()
    );
    until("own runs count", || {
        metrics(&own).contains("peerd_tests_total{outcome=\"expected\"} 1\n")
    });
}
