//! The cluster page, served by real daemons.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use crate::browser::Browser;
use support::Fixture;
use support::machine::{Lan, Machine, befriend, until};

/// Logs in through the file that `peerd web` opens. For the cookie, that is another site.
fn log_in(browser: &mut Browser, machine: &Machine) {
    machine.done(&["web", "--no-open"]);
    browser.open_file(
        &fs::read_dir(machine.path("data/logins"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path(),
    );
    shows(browser, "h1", "seen from alpha");
}

/// Gives the same answer to every request, as another local user. Returns the heads of the
/// requests.
fn serve(listener: TcpListener, answer: &'static str) -> Receiver<String> {
    let (heads, heard) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let heads = heads.clone();
            // A browser also opens connections that it does not use.
            std::thread::spawn(move || {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                if !head.is_empty() && heads.send(head).is_ok() {
                    let _ = stream.write_all(answer.as_bytes());
                }
            });
        }
    });
    heard
}

fn shows(browser: &mut Browser, selector: &str, text: &str) {
    browser.wait_for(&format!(
        "document.querySelector({selector:?}).textContent.includes({text:?})"
    ));
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_page_follows_a_peer_that_joins_and_a_run_that_starts() {
    let mut browser = Browser::start();
    let lan = Lan::new();
    let own = Machine::with_page("alpha");
    let peer = Machine::with_page("beta");
    lan.start(&own);
    log_in(&mut browser, &own);
    shows(&mut browser, "#live", "Live");
    assert_eq!(browser.eval("location.search + document.cookie"), "");
    browser.eval("document.querySelector('.graph').focus()");

    lan.start(&peer);
    shows(&mut browser, "#refused", "not trusted yet");
    befriend(&own, &peer);
    shows(&mut browser, "#machines", "beta");
    shows(&mut browser, "[aria-label='approved by alpha']", "beta");
    let tree = Fixture::with(&[("a", "exit 1"), ("b", "exec sleep 600")]);
    let run = own.run_on(&peer, &tree.root());
    shows(&mut browser, "#runs", "1 unexpected 1 of 2 tests");
    shows(
        &mut browser,
        "#machines",
        "mjsunit for alpha 1 running, 1 done",
    );
    assert_eq!(
        browser.eval("document.activeElement.className"),
        "graph",
        "updates keep the focus"
    );
    for (width, scheme) in [
        (1280, "light"),
        (1280, "dark"),
        (400, "light"),
        (400, "dark"),
    ] {
        browser.viewport(width, 800);
        browser.dark(scheme == "dark");
        assert!(!browser.scrolls_sideways(), "at {width} px");
        browser.screenshot(&format!("cluster-{width}-{scheme}"));
    }

    browser.eval("document.querySelector('#pause').focus()");
    browser.press("Enter");
    shows(&mut browser, "#live", "Paused");
    drop(run);
    browser.press("Enter");
    shows(&mut browser, "#runs", "No active runs reported");

    assert_eq!(browser.errors(), [""; 0]);
    let origin = format!("http://{}/", own.ports().unwrap().web.unwrap());
    let requests = browser.requests();
    assert!(
        requests
            .iter()
            .all(|url| url.starts_with(&origin) || url.starts_with("file:")),
        "{requests:?}"
    );
    own.done(&["stop"]);
    shows(&mut browser, "#live", "run “peerd web”");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_page_is_readable_without_javascript() {
    let mut browser = Browser::start();
    let own = Machine::with_page("alpha");
    own.start(&[]);
    browser.javascript(false);
    log_in(&mut browser, &own);
    shows(&mut browser, "#machines", "0 / 2");
    assert_eq!(browser.text(".controls").trim(), "Reload");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_cookie_goes_to_no_other_port() {
    let mut browser = Browser::start();
    let own = Machine::with_page("alpha");
    own.start(&[]);
    log_in(&mut browser, &own);
    let thief = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = thief.local_addr().unwrap();
    let heard = serve(thief, "");
    browser.eval(&format!(
        "setTimeout(() => location.assign('http://{address}/'))"
    ));
    let request = heard.recv_timeout(Duration::from_mins(1)).unwrap();
    assert!(
        !request.contains("Cookie") && !request.contains("Referer"),
        "{request}"
    );
}

/// Regression: the page inserted the HTML of whoever took the port, which could lead it to a
/// service worker.
#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn an_open_tab_ignores_whoever_takes_the_port() {
    const FORGED: &str = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n\
                          data: <p id=clock>forged</p>\n\ndata: <p id=clock>forged</p>\n\n";
    let mut browser = Browser::start();
    for paused in [false, true] {
        let own = Machine::with_page("alpha");
        own.start(&[]);
        log_in(&mut browser, &own);
        shows(&mut browser, "#live", "Live");
        let proof = browser.eval("document.querySelector('#live').dataset.proof");
        let address = own.ports().unwrap().web.unwrap();
        if paused {
            browser.click("#pause");
        }
        own.done(&["stop"]);
        let mut thief = None;
        until("the port is free", || {
            thief = TcpListener::bind(address).ok();
            thief.is_some()
        });
        let heard = serve(thief.unwrap(), FORGED);
        if paused {
            browser.click("#pause");
        }
        shows(&mut browser, "#live", "close this tab");
        assert!(!browser.text("#clock").contains("forged"));
        assert!(!heard.try_recv().unwrap().contains(proof.as_str().unwrap()));
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_draining_or_distrusting_peer_has_no_slots_and_a_closed_handshake_is_no_refusal() {
    let mut browser = Browser::start();
    let (own, peer) = (Machine::with_page("alpha"), Machine::with_page("beta"));
    let lan = Lan::new();
    lan.start(&own);
    lan.start(&peer);
    befriend(&own, &peer);
    log_in(&mut browser, &own);
    shows(&mut browser, "body", "in 4 slots");

    // This is the start of a TLS record.
    let mut abandoned = TcpStream::connect(own.ports().unwrap().status).unwrap();
    abandoned.write_all(&[22, 3, 1]).unwrap();
    drop(abandoned);
    peer.done(&["drain"]);
    shows(&mut browser, "body", "in 2 slots");
    assert!(!browser.text("body").contains("handshake"));

    peer.done(&["revoke", "alpha"]);
    shows(&mut browser, "#machines", "no longer trusts this machine");
    assert!(!browser.text("#machines").contains("away"));
}
