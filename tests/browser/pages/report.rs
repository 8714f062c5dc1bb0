//! The HTML report of a run.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::browser::Browser;
use support::machine::Machine;
use support::runs::command;
use support::{Fixture, test262};

/// Writes a report and opens it. Returns the time from then until the page is painted.
pub(super) fn open_report(browser: &mut Browser, tree: &Fixture, args: &str) -> Duration {
    let words = format!("runs replay --quiet --html report.html {args}");
    command(tree, &words).output().unwrap();
    let start = Instant::now();
    browser.open_file(&tree.path("report.html"));
    painted(browser);
    start.elapsed()
}

fn painted(browser: &mut Browser) {
    browser.eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
}

pub(super) fn go_to(browser: &mut Browser, view: &str) {
    browser.click(&format!("nav a[href='#{view}']"));
    browser.wait_for(&format!(
        "document.querySelector('main').dataset.view == '{view}'"
    ));
    painted(browser);
}

#[track_caller]
pub(super) fn assert_shows(browser: &mut Browser, selector: &str, parts: &[&str]) {
    let text = browser.text(selector);
    for part in parts {
        assert!(text.contains(part), "{selector} lacks {part:?}:\n{text}");
    }
}

/// Takes pictures of every view. None may be too wide, cause an error or request anything.
pub(super) fn look_at_all_views(browser: &mut Browser, name: &str) {
    let views =
        browser.eval("[...document.querySelectorAll('nav a')].map((tab) => tab.hash.slice(1))");
    for (width, dark) in [(1280, false), (400, true)] {
        browser.viewport(width, 800);
        browser.dark(dark);
        for view in views.as_array().unwrap().iter().filter_map(Value::as_str) {
            go_to(browser, view);
            assert!(!browser.scrolls_sideways(), "{view} at {width}");
            browser.screenshot(&format!("report-{name}-{view}-{width}"));
        }
    }
    assert_eq!(browser.errors(), [""; 0]);
    let requests = browser.requests();
    assert!(
        requests.iter().all(|url| url.ends_with("/report.html")),
        "{requests:?}"
    );
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn failures_are_grouped_by_cause_with_their_source_stacks_and_age() {
    let mut browser = Browser::start();
    let tree = Fixture::with(&[("sum", "true"), ("hangs", "true")]);
    for name in ["Temporal/add", "Temporal/until", "Temporal/with"] {
        tree.test(
            name,
            "echo 'ReferenceError: Temporal is not defined\n    at x'; false",
        );
    }
    tree.init_repository();
    let args = ["--variants=default,stress", "-t1", "-j4", "--stacks=2"];
    tree.run(&args);
    let assertion = "echo \"$0:3: Failure: expected <3> found <4>\n\nStack: $(printf %0300d 0)\"";
    tree.test(
        "sum",
        &format!("# The sum of two numbers.\n\n{assertion}\nfalse"),
    );
    tree.test("hangs", "sleep 1000");
    tree.run(&args);
    let browser = &mut browser;
    open_report(browser, &tree, "");
    assert_shows(
        browser,
        ".top",
        &[&tree.git(&["rev-parse", "--short=10", "HEAD"])],
    );
    assert_shows(
        browser,
        ".causes a",
        &["6", "ReferenceError: Temporal is not defined"],
    );
    assert_eq!(browser.eval("document.querySelectorAll('.row').length"), 5);
    assert_shows(browser, ".row", &["Temporal/add", "default | stress"]);
    assert_shows(browser, ".details", &["It also failed in run 1"]);

    for (group, parts) in [
        (2, ["Stacks", "sleep: sleeping"]),
        (3, ["test/mjsunit/sum.js:3", "1  # The sum of"]),
    ] {
        browser.click(&format!(".causes a:nth-child({group})"));
        browser.wait_for("document.querySelectorAll('.row').length == 1");
        browser.wait_for(&format!(
            "document.querySelector('select').selectedIndex == {group}"
        ));
        assert_shows(browser, ".details", &parts);
        assert_shows(browser, ".details", &["It passed in run 1"]);
        let is_too_wide =
            "[...document.querySelectorAll('pre')].some((it) => it.scrollWidth > it.clientWidth)";
        assert_eq!(browser.eval(is_too_wide), false);
        browser.screenshot(&format!("report-cause-{group}"));
    }
    look_at_all_views(browser, "causes");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn failures_flaky_tests_and_changes_are_shown_and_reached_by_keys() {
    let mut browser = Browser::start();
    let tree = Fixture::with(&[
        ("passes", "true"),
        ("breaks", "true"),
        ("wavers", "true"),
        ("goes", "true"),
    ]);
    tree.file("test/message/differs.js", "echo actual");
    tree.file("test/message/differs.out", "wanted\n");
    tree.file("test/message/message.status", "[\n]\n");
    let args = ["--rerun-failures-count=1", "mjsunit", "message"];
    tree.run(&args);
    tree.test("breaks", "echo to stdout; echo to stderr >&2; false");
    tree.test(
        "wavers",
        "[ -e seen ] || { touch seen; echo not today; false; }",
    );
    fs::remove_file(tree.path("test/mjsunit/goes.js")).unwrap();
    tree.run(&args);
    let browser = &mut browser;
    open_report(browser, &tree, "");
    assert_shows(
        browser,
        ".top",
        &["2 tests failed", "1 flaky", "1 passed", "run 2"],
    );
    assert_shows(
        browser,
        ".details",
        &["got FAIL", "to stdout", "to stderr", "out/d8", "breaks.js"],
    );
    // The choice of a cause lies between the search and the list.
    for key in ["/", "Tab", "Tab", "ArrowDown"] {
        browser.press(key);
    }
    assert_shows(
        browser,
        ".details",
        &["message/differs", "-wanted", "+actual"],
    );

    browser.wait_for("location.hash.startsWith('#failures?test=message%2Fdiffers')");
    let address = browser.eval("location.href");
    go_to(browser, "flaky");
    assert_shows(
        browser,
        ".details",
        &["mjsunit/wavers", "not today", "Attempt 2: PASS"],
    );
    browser.open(address.as_str().unwrap());
    assert_shows(
        browser,
        "[data-view=failures] .details",
        &["message/differs"],
    );
    browser.click(".details table a");
    assert_shows(
        browser,
        "[data-view=timeline] .details",
        &["message/differs"],
    );
    go_to(browser, "changes");
    assert_shows(
        browser,
        "main",
        &[
            "run 1",
            "1 newly failing, 1 flaky, 1 no longer run",
            "was PASS",
            "goes",
        ],
    );
    go_to(browser, "slowest");
    assert_shows(
        browser,
        ".columns > :last-child",
        &["mjsunit/\t3", "message/\t1"],
    );
    look_at_all_views(browser, "failed");

    browser.javascript(false);
    browser.open_file(&tree.path("report.html"));
    assert_shows(browser, "body", &["4 tests: 1 passed, 2 failed, 1 flaky"]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn test262_on_a_peer_has_scores_and_a_timeline_to_search_and_zoom() {
    let mut browser = Browser::start();
    let peer = Machine::new();
    let own = Machine::new();
    let tree = test262::checkout();
    peer.done(&["approve", &own.pem()]);
    own.done(&["approve", &peer.pem()]);
    peer.start(&["--set", "work.jobs=1"]);
    let address = peer.ports().unwrap().work.to_string();
    let mut run = tree.command(&["--local-jobs=0", "--peer", &address]);
    run.env("FLOTILLA_HOME", own.path("")).output().unwrap();
    let browser = &mut browser;
    open_report(browser, &tree, "");
    go_to(browser, "score");
    browser.click("[aria-label=Directories] button.opener");
    let passed = test262::verdicts().filter(|(_, passes)| *passes).count();
    // The score also counts the two files that are skipped, and so have no verdict.
    let total = format!("{passed} of {}", test262::verdicts().count() + 2);
    assert_shows(
        browser,
        "main",
        &[&total, "built-ins/Array", "ES2015", "cross-realm"],
    );

    go_to(browser, "timeline");
    assert_shows(browser, "main", &[&address, "in 1 slot", "joined"]);
    browser.press("/");
    browser.type_text("array/only-strict");
    browser.press("Enter");
    assert_shows(browser, ".details", &["only-strict", &address]);
    for _ in 0..10 {
        browser.click("[aria-label='Zoom in']");
    }
    assert_shows(browser, ".range", &[" of "]);
    for key in ["Tab", "Tab", "Escape"] {
        browser.press(key);
    }
    browser.wait_for("!document.querySelector('.details')");
    browser.click(".machine canvas");
    assert_shows(browser, ".details", &["only-strict"]);
    painted(browser);
    let pixel = "const canvas = document.querySelector('.machine canvas');
                 const [red, green] = canvas.getContext('2d').getImageData(canvas.width / 2, 4, 1, 1).data;
                 green > red + 50";
    assert_eq!(browser.eval(pixel), true, "a test that passed is green");
    browser.press("ArrowLeft");
    assert!(!browser.text(".details").contains("only-strict"));
    look_at_all_views(browser, "test262");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn names_and_outputs_cannot_become_markup() {
    let mut browser = Browser::start();
    let markup = "</script><!--<script>alert(1)</script><img src=//elsewhere.invalid/a>&amp;";
    let script = format!(r"printf '{markup}\033[31mred\033[0m\033]0;title\007\377%0900d' 0; false");
    let tree = Fixture::with(&[("<img src=a onerror=alert(1)>\x1b[1m\u{202e}\"'", &script)]);
    tree.run(&[]);
    let browser = &mut browser;
    open_report(browser, &tree, "");
    assert_shows(
        browser,
        ".details h2",
        &[r"<img src=a onerror=alert(1)>\x1b[1m\u{202e}"],
    );
    assert_shows(
        browser,
        ".details pre",
        &[markup, r"red\x1b]0;title\x07\xff"],
    );
    assert_eq!(browser.text(".ansi-1"), "red");
    assert_eq!(
        browser.eval("[document.images.length, document.scripts.length]"),
        json!([0, 2])
    );
    look_at_all_views(browser, "hostile");
    let forbidden = "fetch('data:,').then(() => false, () => true)";
    assert_eq!(browser.eval(forbidden), true, "the policy is in force");
}

const MANY: u64 = 80_000;

/// Runs a test, and writes a log in which [`MANY`] do the same in 32 slots, each with a name and a
/// reason of its own.
fn multiply(tree: &Fixture, script: &str, log: &str) {
    tree.test("one", script);
    let real = tree.run(&["--events", "-"]).stdout();
    let line = |kind| {
        serde_json::from_str::<Value>(real.lines().find(|line| line.contains(kind)).unwrap())
            .unwrap()
    };
    let [first, mut result, mut last] = ["run_started", "test_finished", "run_finished"].map(line);
    let mut log = BufWriter::new(File::create(tree.path(log)).unwrap());
    writeln!(log, "{first}").unwrap();
    for test in 0..MANY {
        let name = format!(
            "language/expressions/class-{}/async-private-gen-meth-static-{test}",
            test / 50
        );
        if result["as_expected"] == false {
            result["reason"]["message"] =
                format!("Expected a TypeError in {name}, but nothing was thrown").into();
        }
        result["key"] = format!("{test:x}").into();
        result["test"]["name"] = name.into();
        result["peer"] = format!("peer-{}", test % 4).into();
        result["elapsed_ns"] = ((test + 32) * 2_000_000).into();
        result["process"]["duration_ns"] = (57_000_000 + test % 7000 * 1000).into();
        result["queued_ns"] = 45_678_000.into();
        result["transfer_ns"] = 12_345_000.into();
        writeln!(log, "{result}").unwrap();
    }
    last["counts"]
        .as_object_mut()
        .unwrap()
        .values_mut()
        .filter(|count| **count == 1)
        .for_each(|count| *count = MANY.into());
    writeln!(log, "{last}").unwrap();
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn eighty_thousand_tests_fit_in_15_mb_even_if_all_newly_fail() {
    let mut browser = Browser::start();
    let browser = &mut browser;
    let tree = Fixture::new();
    multiply(&tree, "true", "passing");
    multiply(&tree, "seq 100; false", "failing");
    for (name, args) in [
        ("passing", "passing"),
        ("failing", "failing --against passing"),
    ] {
        browser.open("about:blank");
        browser.viewport(1280, 800);
        // The CPU time depends on the machine, so it is only printed.
        browser
            .tools
            .call("Performance.enable", json!({"timeDomain": "threadTicks"}));
        let waited = open_report(browser, &tree, args);
        let metrics = browser.tools.call("Performance.getMetrics", json!({}));
        browser.tools.call("Performance.disable", json!({}));
        let tasks = metrics["metrics"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["name"] == "TaskDuration");
        let computed = tasks.unwrap()["value"].as_f64().unwrap();
        let size = fs::metadata(tree.path("report.html")).unwrap().len();
        println!("{name}: {size} bytes, painted after {waited:.2?}, {computed:.2} s of CPU");
        assert!(size < 15_000_000);

        go_to(browser, "tests");
        assert_shows(browser, ".status", &["80,000 tests"]);
        for key in ["/", "Tab", "End"] {
            browser.press(key);
        }
        assert_shows(browser, "[aria-posinset='80000']", &["static-49999"]);
        assert!(
            browser
                .eval("document.querySelectorAll('*').length")
                .as_u64()
                < Some(1000)
        );
        browser.press("/");
        browser.type_text("static-71234");
        assert_shows(browser, ".details", &["static-71234", "peer-2"]);
        look_at_all_views(browser, name);
    }
}
