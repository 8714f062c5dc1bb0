//! Loads a run's trace in the Perfetto UI, which includes trace_processor as WebAssembly.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::{fs, thread};

use serde_json::{Value, json};

use crate::browser::Browser;
use support::Fixture;
use support::runs::runner;

/// The trace of a run with peers, a transfer and a loss.
const SNAPSHOT: &str = include_str!(
    "../../../bin/report/src/html/snapshots/flotilla_report__html__tests__the_trace_of_a_run.snap"
);

/// Answers one request for a file below `root`.
fn serve(root: &Path, mut stream: &TcpStream) -> Option<()> {
    let head: Vec<String> = BufReader::new(stream)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let path = head
        .first()?
        .split([' ', '?'])
        .nth(1)
        .filter(|path| !path.contains(".."))?;
    let kind = match path.rsplit('.').next()? {
        "html" => "text/html",
        "css" => "text/css",
        "wasm" => "application/wasm",
        _ => "text/javascript",
    };
    let body = fs::read(root.join(path.trim_start_matches('/'))).ok()?;
    write!(stream, "HTTP/1.0 200 OK\r\nContent-Type: {kind}\r\n\r\n")
        .and_then(|()| stream.write_all(&body))
        .ok()
}

/// Opens a trace, and checks that trace_processor finds no fault in it and drops nothing.
fn load(browser: &mut Browser, page: &str, trace: &str) {
    browser.open(page);
    browser.wait_for("document.querySelector('input[type=file]') && app");
    browser.eval(&format!(
        "void app.openTraceFromFile(new File([{}], 'trace.json'))",
        json!(trace)
    ));
    browser.wait_for("app.trace.engine");
    let faults = "select group_concat(name) from stats where severity != 'info' and value > 0";
    assert_eq!(query(browser, faults), "null");
    assert_eq!(
        query(browser, "select count(*) from slice"),
        trace.matches(r#""ts":"#).count().to_string()
    );
}

/// Returns the one value of a query, as text.
fn query(browser: &mut Browser, sql: &str) -> Value {
    let sql = json!(format!("select ({sql}) as value"));
    browser.eval(&format!(
        "app.trace.engine.query({sql}).then((rows) => String(rows.iter({{}}).get('value')))"
    ))
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn trace_processor_reads_machines_as_processes_and_slots_as_threads() {
    let root = PathBuf::from(std::env::var_os("FLOTILLA_PERFETTO_UI").unwrap());
    let mut browser = Browser::start();
    browser
        .tools
        .call("Network.setBlockedURLs", json!({"urls": ["https://*"]}));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let page = format!("http://{}/index.html", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let root = root.clone();
            thread::spawn(move || serve(&root, &stream));
        }
    });

    let tree = Fixture::with(&[("a", "true"), ("b", "true"), ("\"<\\\x1b", "false")]);
    tree.run(&["-j2", "--stress=20"]);
    runner(&tree, "runs trace trace.json", 0);
    load(
        &mut browser,
        &page,
        &fs::read_to_string(tree.path("trace.json")).unwrap(),
    );

    load(
        &mut browser,
        &page,
        SNAPSHOT.rsplit("---\n").next().unwrap(),
    );
    let of_bob = "select group_concat(what, ', ') from (
                      select thread.name || ': ' || category as what
                      from slice join thread_track on track_id = thread_track.id
                      join thread using (utid) join process using (upid) where process.name = 'bob' order by ts)";
    assert_eq!(
        query(&mut browser, of_bob),
        "events: transfer, slot 1: expected, slot 2: unexpected, events: loss"
    );
}
