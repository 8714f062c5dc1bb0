//! The published score page.

use std::fs;

use support::{Fixture, test262, wpt};

use super::report::assert_shows;
use crate::browser::Browser;

/// Runs all tests, and opens their page.
fn open_page(tree: &Fixture) -> Browser {
    tree.subcommand(&["--conformance=score.html"]);
    let page = tree.path("score.html");
    assert!(
        !fs::read_to_string(&page)
            .unwrap()
            .contains(tree.root().to_str().unwrap())
    );
    let mut browser = Browser::start();
    browser.open_file(&page);
    browser
}

/// Takes pictures. The page may not be too wide, cause an error or request anything.
fn look_at(browser: &mut Browser, name: &str) {
    for (width, dark) in [(1280, false), (1280, true), (390, false)] {
        browser.viewport(width, 800);
        browser.dark(dark);
        assert!(!browser.scrolls_sideways(), "at {width}");
        browser.screenshot(&format!("score-{name}-{width}-{dark}"));
    }
    assert_eq!(browser.errors(), [""; 0]);
    assert_eq!(browser.requests().len(), 1);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn two_clicks_lead_from_an_edition_to_a_failing_line() {
    let tree = test262::checkout();
    for name in ["<img src=a>", "b", "c", "d", "e"] {
        tree.file(
            &format!("test/annexB/{name}.js"),
            "/*---\ndescription: d\n---*/\nthrow new TypeError('&amp; </script');",
        );
    }
    let browser = &mut open_page(&tree);
    assert_eq!(browser.text("h2"), "Whole suite");
    browser.click("[aria-label=Editions] button.opener");
    browser.click("summary");
    assert_shows(browser, "summary", &["5", "TypeError: &amp; </script"]);
    assert_shows(browser, "li", &["annexB/<img src=a> line\u{a0}4"]);
    look_at(browser, "test262");

    let first = "[aria-label=Directories] td";
    for is_ascending in [false, true] {
        browser.click("[aria-label=Directories] .sort");
        assert_eq!(browser.text(first).trim() == "annexB", is_ascending);
    }
    browser.press("/");
    browser.type_text("annexb/c");
    assert_shows(
        browser,
        "[aria-label=Files]",
        &["1 failing file", "TypeError"],
    );

    browser.javascript(false);
    browser.open_file(&tree.path("score.html"));
    assert_shows(browser, "header", &["51.7 %", "15 of 29"]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn wpt_has_columns_for_files_and_subtests_and_causes_for_known_failures() {
    let good = "test(() => {}, 'good');";
    let tree = wpt::project(&[("url/a.any.js", good)]);
    assert_shows(&mut open_page(&tree), "main", &["No file failed."]);

    tree.file(
        "wpt/url/b.any.js",
        format!("{good} test(() => {{ throw new Error('no URL') }}, 'bad');"),
    );
    tree.subcommand(&["--write-expectations"]);
    let browser = &mut open_page(&tree);
    assert_shows(browser, "thead", &["Files passed", "Subtests passed"]);
    assert_shows(browser, "tbody", &["1\t1\t–\t2 of\u{a0}3\t75.0 %"]);
    browser.click("button.opener");
    browser.click("summary");
    assert_shows(browser, "summary", &["no URL"]);
    assert_shows(browser, "li", &["url/b.any"]);
    look_at(browser, "wpt");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_address_keeps_the_open_rows_and_causes_are_plain_text() {
    let tree = test262::checkout();
    tree.file(
        "test/annexB/deep/a.js",
        "/*---\ndescription: d\n---*/\nthrow new Error('\\x1b[1m\\x1b[K/foo/g and /bar/i\\x1b(B\\x1b[m differ');",
    );
    let browser = &mut open_page(&tree);
    browser.click("[data-key='Directory:annexB'] button");
    browser.click("[data-key='Directory:annexB/deep'] button");
    browser.wait_for("location.hash.includes('deep')");
    browser.reload();
    let opened = "[data-key='Directory:annexB/deep'] + tr";
    assert_shows(browser, opened, &["Error: /foo/g and /bar/i differ"]);

    fs::remove_dir_all(tree.path("test/annexB")).unwrap();
    tree.subcommand(&["--conformance=score.html", "--conformance=score.htm"]);
    browser.reload();
    assert_shows(browser, "[role=alert]", &["annexB/deep", "no such row"]);
    browser.open_file(&tree.path("score.htm"));
    assert_eq!(browser.text("h2"), "Whole suite");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_failing_file_is_found_by_each_of_its_names() {
    let tree = test262::checkout();
    tree.file(
        "test/annexB/deep/a.js",
        "/*---\ndescription: d\n---*/\nthrow new Error('no (yet)');",
    );
    let browser = &mut open_page(&tree);
    browser.press("/");
    for query in [
        "annexB/deep/a",
        "test262/annexB/deep/a (strict)",
        "test262/annexB/deep/a [sloppy, strict]",
        "test/annexB/deep/a.js:4",
        "test262/annexB/",
        "no (yet)",
    ] {
        browser.eval("document.querySelector('input').select()");
        browser.type_text(query);
        let found = browser.text("[aria-label=Files]");
        assert!(found.contains("1 failing file"), "{query}: {found}");
    }
}

/// Adds a test262 file that throws a `TypeError` with this message.
fn add_failure(tree: &Fixture, name: &str, message: &str) {
    let source = format!("/*---\ndescription: d\n---*/\nthrow new TypeError('{message}');");
    tree.file(&format!("test/annexB/{name}.js"), source);
}

fn search(browser: &mut Browser, query: &str) {
    browser.eval("document.querySelector('input').select()");
    browser.type_text(query);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn causes_and_names_are_shown_whole_and_can_be_searched() {
    let tree = test262::checkout();
    add_failure(&tree, "long", &format!("{}needle", "hay ".repeat(60)));
    add_failure(
        &tree,
        "path",
        "Expected /tmp/foo/ to equal a and then b/c but got d",
    );
    for name in ["a#b", "c?d", "e f"] {
        add_failure(&tree, name, "odd name");
    }
    let browser = &mut open_page(&tree);
    for (query, shown) in [
        ("needle", "hay needle"),
        (
            "annexB/path",
            "Expected FILE to equal a and then b/c but got d",
        ),
        ("annexB/a#b", "odd name"),
        ("annexB/c?d", "odd name"),
        ("test262/annexB/e f (strict)", "odd name"),
        ("test/annexB/e f.js:4:", "odd name"),
    ] {
        search(browser, query);
        assert_shows(browser, "[aria-label=Files]", &["1 failing file", shown]);
    }
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_back_button_after_a_search_keeps_the_open_rows_and_causes() {
    let tree = test262::checkout();
    for name in ["a", "b", "c", "d", "e"] {
        add_failure(&tree, name, "common");
    }
    let browser = &mut open_page(&tree);
    browser.click("[aria-label=Editions] button.opener");
    browser.click("summary");
    assert_shows(browser, "li", &["annexB/a"]);
    search(browser, "nothing");
    assert_shows(browser, "[aria-label=Files]", &["No failing file matches"]);
    browser.eval("history.back()");
    browser.wait_for("document.querySelector('details[open] li') !== null");
    assert_shows(browser, "li", &["annexB/a"]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn an_old_test_with_an_esid_is_es5_and_its_long_cause_keeps_both_ends() {
    let tree = Fixture::empty();
    support::copy(&test262::checkout().path("harness"), &tree.path("harness"));
    let code = "throw new Test262Error('Actual ' + 'x, '.repeat(200) + 'and expected y');";
    let test = format!("/*---\nes5id: 15.6_A1\nesid: sec-boolean\n---*/\n{code}");
    tree.file("test/built-ins/Boolean/a.js", test);
    let browser = &mut open_page(&tree);
    let editions = browser.text("[aria-label=Editions]");
    assert!(
        editions.contains("ES5") && !editions.contains("ES2015"),
        "{editions}"
    );
    browser.click("[aria-label=Editions] button.opener");
    assert_shows(
        browser,
        "summary",
        &["Actual x", "shortened", "and expected y"],
    );
}
