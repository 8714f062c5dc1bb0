//! Links into the HTML report, the back button, and search.

use std::fs;

use support::Fixture;

use super::report::{assert_shows, go_to, open_report};
use crate::browser::Browser;

/// Returns a project with two failures, and a browser that shows its report.
fn two_failures() -> (Fixture, Browser) {
    let tree = Fixture::with(&[
        ("m", "echo 'TypeError: no way'; false"),
        ("n", "echo 'TypeError: no way'; false"),
        ("z", "echo \"$0:1: RangeError: only 7 left\"; false"),
    ]);
    tree.run(&[]);
    let mut browser = Browser::start();
    open_report(&mut browser, &tree, "");
    (tree, browser)
}

fn run_again_and_reload(tree: &Fixture, browser: &mut Browser) {
    tree.run(&["--html", tree.path("report.html").to_str().unwrap()]);
    browser.reload();
}

fn wait_for_details(browser: &mut Browser, name: &str) {
    browser.wait_for(&format!(
        "document.querySelector('.details h2').innerText.includes('{name}')"
    ));
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_link_leads_to_the_same_failure_in_a_later_report_or_to_a_note() {
    let (tree, mut browser) = two_failures();
    let browser = &mut browser;
    browser.click(".causes a:nth-child(2)");
    wait_for_details(browser, "mjsunit/z");
    browser.click("#row-0");
    browser.wait_for("location.hash.includes('test=mjsunit%2Fz')");
    for name in ["a", "b", "c"] {
        tree.test(name, "echo 'SyntaxError: first'; false");
    }
    run_again_and_reload(&tree, browser);
    assert_shows(browser, ".details h2", &["mjsunit/z"]);
    assert_shows(browser, ".status", &["1 test"]);

    tree.test("z", "true");
    run_again_and_reload(&tree, browser);
    assert_shows(browser, "main", &["no such tests", "Its result is PASS"]);
    assert_shows(browser, ".details h2", &["mjsunit/z"]);
    fs::remove_file(tree.path("test/mjsunit/z.js")).unwrap();
    run_again_and_reload(&tree, browser);
    assert_shows(browser, "main", &["is not in this report"]);

    browser.eval("location.hash = '#<img src=a>%E0%A4?test=%'");
    assert_shows(browser, "main > [role=alert]", &["no such view"]);
    assert_eq!(browser.eval("document.images.length"), 0);
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_back_button_undoes_a_choice_and_arrows_need_no_click() {
    let (_tree, mut browser) = two_failures();
    let browser = &mut browser;
    browser.press("ArrowDown");
    wait_for_details(browser, "mjsunit/n");
    browser.click("#row-2");
    wait_for_details(browser, "mjsunit/z");
    browser.press("/");
    for key in ["n", "o", "w"] {
        browser.press(key);
    }
    assert_shows(browser, "main", &["No test matches"]);
    for name in ["mjsunit/z", "mjsunit/n", "mjsunit/m"] {
        browser.eval("history.back()");
        wait_for_details(browser, name);
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_link_shows_its_details_in_a_narrow_window() {
    let (_tree, mut browser) = two_failures();
    browser.click("#row-2");
    for width in [390, 700] {
        browser.viewport(width, 700);
        browser.reload();
        let bottom = "document.querySelector('.details .note').getBoundingClientRect().bottom";
        let bottom = browser.eval(bottom).as_f64().unwrap();
        assert!((0.0..700.0).contains(&bottom), "{bottom} at {width}");
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_test_is_found_by_its_file_and_by_its_cause() {
    let (_tree, mut browser) = two_failures();
    let browser = &mut browser;
    go_to(browser, "tests");
    for (query, name) in [
        ("test/mjsunit/n.js", "mjsunit/n"),
        ("only N left", "mjsunit/z"),
        ("m.js", "mjsunit/m"),
        ("mjsunit/n [default, stress]", "mjsunit/n"),
        ("test/mjsunit/z.js:1", "mjsunit/z"),
        ("test/mjsunit/z.js:1:", "mjsunit/z"),
    ] {
        browser.eval("document.querySelector('input').select()");
        browser.type_text(query);
        assert_eq!(browser.text(".status"), "1 test", "{query}");
        assert_shows(browser, ".details h2", &[name]);
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_link_follows_a_failure_that_became_known_or_was_skipped() {
    let (tree, mut browser) = two_failures();
    let browser = &mut browser;
    browser.click("#row-2");
    // If `m` and `n` fail, the linked view of failures still exists. If they pass, the page has no
    // such view.
    for (others, status, verdict) in [
        ("false", "FAIL", "XFAIL"),
        ("true", "FAIL", "XFAIL"),
        ("true", "SKIP", "SKIP"),
    ] {
        tree.test("m", others);
        tree.test("n", others);
        tree.file(
            "test/mjsunit/mjsunit.status",
            format!("[[ALWAYS, {{'z': [{status}]}}]]"),
        );
        run_again_and_reload(&tree, browser);
        assert_shows(browser, ".details header", &["mjsunit/z", verdict]);
    }
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_address_holds_only_what_the_user_chose() {
    let (_tree, mut browser) = two_failures();
    let browser = &mut browser;
    assert_eq!(browser.eval("location.hash"), "");
    browser.press("/");
    browser.type_text("unit");
    browser.wait_for("location.hash == '#failures?q=unit'");
    browser.click("#row-1");
    browser.wait_for("location.hash.startsWith('#failures?q=unit&test=mjsunit%2Fn')");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_back_button_restores_the_rows_and_the_position() {
    let tree = Fixture::new();
    for number in 0..60 {
        tree.test(&format!("t{number}"), "true");
    }
    tree.run(&["--variants=default"]);
    let browser = &mut Browser::start();
    open_report(browser, &tree, "");
    go_to(browser, "slowest");
    browser.click("button.more");
    let link = "[aria-label='Slowest tests'] tr:nth-child(50) a";
    browser.eval(&format!(
        "document.querySelector(\"{link}\").scrollIntoView({{block: 'center'}})"
    ));
    let position = browser.eval("scrollY");
    assert!(position.as_f64().unwrap() > 500.0);
    browser.eval(&format!("document.querySelector(\"{link}\").click()"));
    browser.wait_for("document.querySelector('main').dataset.view == 'tests'");
    browser.eval("history.back()");
    browser.wait_for("document.querySelector('main').dataset.view == 'slowest'");
    assert_shows(browser, link, &["mjsunit/t"]);
    assert_eq!(browser.eval("scrollY"), position);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_test_with_a_space_is_found_by_its_name_and_by_its_file() {
    let tree = Fixture::with(&[("a b", "false"), ("a c", "false"), ("b", "false")]);
    tree.run(&["--variants=default"]);
    let browser = &mut Browser::start();
    open_report(browser, &tree, "");
    for query in [
        "mjsunit/a b [default, stress]",
        "test/mjsunit/a b.js",
        "test/mjsunit/a b.js:1:",
    ] {
        browser.eval("document.querySelector('input').select()");
        browser.type_text(query);
        assert_eq!(browser.text(".status"), "1 test", "{query}");
        assert_shows(browser, ".details h2", &["mjsunit/a b"]);
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_back_button_keeps_the_position_in_the_list_of_failures() {
    let tree = Fixture::new();
    for number in 0..60 {
        tree.test(&format!("t{number}"), "false");
    }
    tree.run(&["--variants=default", "--max-fail=0"]);
    let browser = &mut Browser::start();
    open_report(browser, &tree, "");
    let position = "document.querySelector('.list').scrollTop";
    browser.eval(&format!(
        "{position} = 40 * document.querySelector('.row').offsetHeight"
    ));
    browser.wait_for("document.querySelector('#row-41') !== null");
    let scrolled = browser.eval(position);
    browser.eval("document.querySelector('#row-41').click()");
    browser.wait_for("location.hash.includes('test=')");
    browser.eval("history.back()");
    wait_for_details(browser, "mjsunit/t0");
    assert_eq!(browser.eval(position), scrolled);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_link_to_a_search_or_a_cause_follows_its_tests_into_the_known_failures() {
    let (tree, mut browser) = two_failures();
    let browser = &mut browser;
    let cause = browser
        .eval("document.querySelector('.causes a').hash")
        .to_string();
    let mut follow = |list: &str, hash: &str, parts: &[&str]| {
        tree.file("known-failures.txt", list);
        browser.eval(&format!("location.hash = {hash}"));
        tree.subcommand(&["--html=report.html"]);
        browser.reload();
        assert_shows(browser, "main", parts);
        assert_eq!(browser.errors(), [""; 0]);
    };
    let search = "'#failures?q=exited'";
    follow(
        "mjsunit/m\n",
        search,
        &["1 test", "Also found: 1 known failure"],
    );
    for list in ["mjsunit/m\nmjsunit/n\n", "mjsunit/*\n"] {
        for hash in [search, &cause] {
            follow(list, hash, &["now under “Known failures”", "2 tests"]);
        }
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_long_path_wraps_on_a_phone() {
    let name = "prototype/getOrInsertComputed/getOrInsertComputed/getOrInsertComputed";
    let tree = Fixture::with(&[(name, "echo \"$0:1: RangeError: no\"; false")]);
    tree.run(&[]);
    let browser = &mut Browser::start();
    browser.viewport(390, 800);
    open_report(browser, &tree, "");
    assert_shows(browser, ".block h3", &["getOrInsertComputed.js:1"]);
    assert!(!browser.scrolls_sideways());
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_changes_show_a_new_failure_of_an_incomplete_run_and_a_flaky_test() {
    let tree = Fixture::with(&[("a", ""), ("y", ""), ("z", "")]);
    tree.file("known-failures.txt", "mjsunit/a PASS FAIL\n");
    tree.subcommand(&[]);
    tree.test("a", "false");
    tree.test("b", "false");
    tree.subcommand(&["--fail-fast", "-j1", "--no-sorting"]);
    let browser = &mut Browser::start();
    open_report(browser, &tree, "");
    go_to(browser, "changes");
    assert_shows(
        browser,
        "main",
        &["1 newly failing, 1 flaky", "was not run"],
    );
}
