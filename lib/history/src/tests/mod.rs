//! History files in each state: missing, ours, damaged, locked, newer, another program's,
//! on a full disk.

mod migrations;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Barrier;
use std::time::Duration;

use flotilla_messages::{Outcome, Reporter, TestName, Verdict, history_key};
use rusqlite::Connection;
use rustix::process::{Uid, geteuid};
use rustix::thread::set_thread_uid;

use super::*;
use crate::history_db::HistoryDb;
use crate::record::NewVerdict;

const CONFIGURATION: &str = "x64.release with d8";

struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("deep/er/history.sqlite")
    }

    fn db(&self) -> HistoryDb {
        HistoryDb::open_or_create(&self.path(), &CONFIGURATION.into()).unwrap()
    }

    fn names(&self) -> Vec<String> {
        let name = |entry: fs::DirEntry| entry.file_name().into_string().unwrap();
        let mut names: Vec<_> = fs::read_dir(self.path().parent().unwrap())
            .unwrap()
            .flatten()
            .map(name)
            .collect();
        names.sort();
        names
    }

    fn sql(&self, sql: &str) {
        Connection::open(self.path())
            .unwrap()
            .execute_batch(sql)
            .unwrap();
    }
}

fn noted(id: &str, outcome: Outcome, millis: u32) -> NewVerdict {
    let result = Verdict {
        outcome,
        as_expected: outcome == Outcome::Pass,
    };
    let variation = "default".into();
    NewVerdict {
        id: id.into(),
        variation,
        result,
        millis: Some(millis),
        flaky: false,
        failure: None,
    }
}

impl HistoryReader {
    /// Returns the IDs of a configuration's tests that a run stopped before reaching.
    fn unrun(&self, configuration: &str) -> Result<Vec<String>, DatabaseError> {
        let tests = self.outstanding(configuration)?.into_iter();
        Ok(tests
            .filter(|test| test.failure.is_none())
            .map(|test| test.id)
            .collect())
    }
}

/// Starts the thread of a run.
fn start(path: &Path) -> HistoryWriter {
    let build = BuildHistory {
        path: path.to_owned(),
        configurations: CONFIGURATION.into(),
        ..BuildHistory::default()
    };
    HistoryWriter::start(vec![build], None).unwrap()
}

/// Records `noted` in the history as one run does, from its start to its end. Returns the notices.
fn run(path: &Path, noted: &[NewVerdict]) -> Vec<String> {
    let writer = start(path);
    let mut recorder = writer.recorder(TestName::clone, |_| None);
    for noted in noted {
        recorder.event(&finished(noted));
    }
    let summary = flotilla_messages::RunSummary {
        counts: Default::default(),
        skipped: 0,
        not_run: 0,
        listing_complete: true,
        stopped: None,
        elapsed: Duration::ZERO,
        total_timeout_fails: false,
    };
    let end = flotilla_messages::RunEnd::new(summary);
    recorder.event(&event(flotilla_messages::EventKind::RunFinished(Box::new(
        end,
    ))));
    writer.flush_and_stop(Duration::from_secs(30))
}

fn finished(noted: &NewVerdict) -> flotilla_messages::Event {
    event(flotilla_messages::EventKind::Finished(Box::new(
        flotilla_messages::TestReport {
            test: flotilla_messages::CaseId(1),
            id: noted.id.clone(),
            outcome: noted.result.outcome,
            as_expected: noted.result.as_expected,
            output: noted.millis.map(|millis| flotilla_messages::ProcessOutput {
                duration: Duration::from_millis(millis.into()),
                ..flotilla_messages::ProcessOutput::default()
            }),
            times: Default::default(),
            ..flotilla_messages::TestReport::for_tests("t")
        },
    )))
}

fn event(kind: flotilla_messages::EventKind) -> flotilla_messages::Event {
    let at = std::time::SystemTime::UNIX_EPOCH;
    let elapsed = Duration::ZERO;
    flotilla_messages::Event {
        at,
        elapsed,
        stats: Default::default(),
        kind,
    }
}

fn expected(path: &Path, id: &str) -> Option<Duration> {
    let writer = start(path);
    let known = writer.known();
    assert!(known.wait(Duration::from_secs(30)));
    // The thread prunes the file as it ends, which must not overlap with the test's next step.
    writer.flush_and_stop(Duration::from_secs(30));
    known.expected_duration(history_key(id))
}

#[test]
fn what_a_run_came_to_is_known_to_the_next() {
    let place = Place::new();
    let path = place.path();
    let first = run(
        &path,
        &[noted("a", Outcome::Pass, 100), noted("b", Outcome::Fail, 7)],
    );
    assert_eq!(first, Vec::<String>::new());
    let second = run(&path, &[noted("a", Outcome::Crash, 300)]);
    assert_eq!(second, Vec::<String>::new());
    assert_eq!(expected(&path, "a"), Some(Duration::from_millis(200)));
    assert_eq!(expected(&path, "c"), None);
    let a = place.db().record("a").unwrap().unwrap();
    assert_eq!(
        (a.last.outcome, a.previous.map(|p| p.outcome)),
        (Outcome::Crash, Some(Outcome::Pass))
    );
    assert_eq!((a.runs, a.unexpected, a.changes), (2, 1, 1));
    assert!(a.last_run > 1_700_000_000 && a.last_change == a.last_run);
    // Another configuration has no record of the test.
    let other = HistoryDb::open(&path, &"x64.debug with d8".into())
        .unwrap()
        .unwrap();
    assert_eq!(
        (
            other
                .last_results(&BuildHistory::default(), &|| true)
                .unwrap()
                .by_key
                .len(),
            other.record("a").unwrap()
        ),
        (0, None)
    );
}

#[test]
fn reading_ends_when_nobody_is_waiting() {
    let place = Place::new();
    let many: Vec<_> = (0..5000)
        .map(|number| noted(&number.to_string(), Outcome::Pass, 1))
        .collect();
    place.db().write(&many, 1).unwrap();
    assert_eq!(
        place
            .db()
            .last_results(&BuildHistory::default(), &|| false)
            .unwrap()
            .by_key
            .len(),
        1024
    );
    assert_eq!(
        place
            .db()
            .last_results(&BuildHistory::default(), &|| true)
            .unwrap()
            .by_key
            .len(),
        5000
    );
}

#[test]
fn a_run_of_no_tests_makes_no_file() {
    let place = Place::new();
    assert_eq!(run(&place.path(), &[]), Vec::<String>::new());
    assert!(!place.path().exists());
}

/// lit #59265: concurrent runs corrupted .lit_test_times.txt.
#[test]
fn two_writers_at_once_lose_nothing() {
    const EACH: u32 = 40;
    let place = Place::new();
    let path = place.path();
    let barrier = Barrier::new(2);
    std::thread::scope(|scope| {
        for writer in 0..2 {
            let path = &path;
            let barrier = &barrier;
            scope.spawn(move || {
                // Either both threads create the file, or one of them does.
                barrier.wait();
                for round in 0..EACH {
                    let own = format!("{writer}/{round}");
                    let noted = [
                        noted("both", Outcome::Pass, 10),
                        noted(&own, Outcome::Pass, 1),
                    ];
                    // Each thread may find the file locked by the other one. It tries again, as a
                    // run does.
                    loop {
                        let db = HistoryDb::open_or_create(path, &CONFIGURATION.into());
                        match db.and_then(|mut db| db.write(&noted, 1)) {
                            Ok(()) => break,
                            Err(error) => assert!(error.is_locked(), "{error}"),
                        }
                    }
                }
            });
        }
    });
    let db = place.db();
    assert_eq!(db.record("both").unwrap().unwrap().runs, 2 * EACH);
    assert_eq!(
        db.last_results(&BuildHistory::default(), &|| true)
            .unwrap()
            .by_key
            .len(),
        1 + 2 * EACH as usize
    );
}

#[test]
fn a_damaged_file_is_moved_aside_and_the_next_one_is_written() {
    let place = Place::new();
    let path = place.path();
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    for round in 1..=2 {
        fs::write(
            &path,
            "no database at all, but long enough to be looked at as if it were one".repeat(99),
        )
        .unwrap();
        let notices = run(&path, &[noted("a", Outcome::Pass, 100)]);
        assert_eq!(notices.len(), 1, "{notices:?}");
        let said = &notices[0];
        assert!(
            said.contains("starting a new history: ") && said.contains("is damaged"),
            "{said}"
        );
        assert!(
            said.ends_with(&format!(
                "the old file is now history.sqlite.damaged-{round}"
            )),
            "{said}"
        );
        assert_eq!(expected(&path, "a"), Some(Duration::from_millis(100)));
    }
    let names = place.names();
    assert!(
        names.contains(&"history.sqlite.damaged-2".to_owned()),
        "{names:?}"
    );
}

#[test]
fn damage_within_a_file_is_found_when_it_is_read_or_written() {
    let place = Place::new();
    let path = place.path();
    let many: Vec<_> = (0..3000)
        .map(|number| noted(&format!("a/{number}"), Outcome::Pass, 100))
        .collect();
    assert_eq!(run(&path, &many), Vec::<String>::new());
    let mut bytes = fs::read(&path).unwrap();
    let length = bytes.len();
    // Everything after the first pages.
    bytes[16_384..length].fill(0xa5);
    fs::write(&path, bytes).unwrap();
    let notices = run(&path, &many[..10]);
    assert_eq!(notices.len(), 1, "{notices:?}");
    assert!(
        notices[0].contains("history.sqlite.damaged-1"),
        "{notices:?}"
    );
    assert_eq!(
        place
            .db()
            .last_results(&BuildHistory::default(), &|| true)
            .unwrap()
            .by_key
            .len(),
        10
    );
}

#[test]
fn a_good_file_is_not_renamed_by_a_process_that_saw_the_damaged_one() {
    let place = Place::new();
    place
        .db()
        .write(&[noted("a", Outcome::Pass, 1)], 1)
        .unwrap();
    assert_eq!(database::move_aside(&place.path()).unwrap(), None);
    assert!(place.db().record("a").unwrap().is_some());
}

#[test]
fn a_newer_format_and_another_programs_file_are_left_alone() {
    for (sql, said) in [
        ("PRAGMA user_version = 99", "newer version"),
        ("PRAGMA application_id = 7", "belongs to another program"),
    ] {
        let place = Place::new();
        place
            .db()
            .write(&[noted("a", Outcome::Pass, 1)], 1)
            .unwrap();
        place.sql(sql);
        let before = fs::read(place.path()).unwrap();
        let notices = run(&place.path(), &[noted("a", Outcome::Pass, 100)]);
        assert_eq!(notices.len(), 1, "{notices:?}");
        assert!(notices[0].contains(said), "{notices:?}");
        assert_eq!(fs::read(place.path()).unwrap(), before, "{said}");
        assert!(!place.names().iter().any(|name| name.contains("damaged")));
    }
}

#[test]
fn a_locked_file_is_read_and_unsaved_results_are_reported() {
    let place = Place::new();
    let path = place.path();
    place
        .db()
        .write(&[noted("a", Outcome::Pass, 100)], 1)
        .unwrap();
    let holder = Connection::open(&path).unwrap();
    holder.execute_batch("BEGIN IMMEDIATE").unwrap();
    assert_eq!(expected(&path, "a"), Some(Duration::from_millis(100)));
    let notices = run(&path, &[noted("a", Outcome::Pass, 300)]);
    assert_eq!(notices.len(), 1, "{notices:?}");
    assert!(
        notices[0].contains("another process has locked"),
        "{notices:?}"
    );
    holder.execute_batch("ROLLBACK").unwrap();
    assert_eq!(
        run(&path, &[noted("a", Outcome::Pass, 300)]),
        Vec::<String>::new()
    );
    assert_eq!(expected(&path, "a"), Some(Duration::from_millis(200)));
}

#[test]
fn a_full_disk_loses_the_last_results_and_nothing_else() {
    let place = Place::new();
    let mut db = place.db();
    db.write(&[noted("a", Outcome::Pass, 100)], 1).unwrap();
    db.fill_disk();
    let many: Vec<_> = (0..5000)
        .map(|number| noted(&format!("a/{number}"), Outcome::Pass, 100))
        .collect();
    let error = db.write(&many, 2).unwrap_err();
    assert!(
        !error.needs_replacing() && !error.is_locked() && error.to_string().contains("full"),
        "{error}"
    );
    assert_eq!(
        place
            .db()
            .last_results(&BuildHistory::default(), &|| true)
            .unwrap()
            .by_key
            .len(),
        1
    );
}

#[test]
fn a_directory_that_cannot_be_created_is_reported_once() {
    let place = Place::new();
    let file = place.0.path().join("file");
    fs::write(&file, "").unwrap();
    let notices = run(
        &file.join("history.sqlite"),
        &[noted("a", Outcome::Pass, 100)],
    );
    assert_eq!(notices.len(), 1, "{notices:?}");
}

#[test]
fn a_file_that_is_locked_for_too_long_costs_bounded_memory() {
    let place = Place::new();
    place.db();
    let holder = Connection::open(place.path()).unwrap();
    holder.execute_batch("BEGIN IMMEDIATE").unwrap();
    let many: Vec<_> = (0..110_000)
        .map(|number| noted(&number.to_string(), Outcome::Pass, 1))
        .collect();
    let notices = run(&place.path(), &many);
    let lost = "10000 results were not saved in the history: its file was locked for too long";
    assert!(notices.iter().any(|notice| notice == lost), "{notices:?}");
}

/// Regression: the tests that an interrupted run did not reach were forgotten, leaving nothing to
/// rerun.
#[test]
fn tests_that_a_run_ended_too_early_for_are_kept_until_they_run() {
    let place = Place::new();
    let unrun = || {
        let mut ids = HistoryReader::open(&place.path())
            .unwrap()
            .unwrap()
            .unrun(CONFIGURATION)
            .unwrap();
        ids.sort();
        ids
    };
    let test = |id: &str| UnrunTest {
        id: id.into(),
        variation: "default".into(),
    };
    place
        .db()
        .write(&[noted("a", Outcome::Pass, 1)], 1)
        .unwrap();
    assert_eq!(unrun(), Vec::<String>::new());
    place.db().write_unrun(&[test("a"), test("b")], 2).unwrap();
    assert_eq!(unrun(), ["a", "b"]);
    place
        .db()
        .write(&[noted("b", Outcome::Fail, 1)], 3)
        .unwrap();
    assert_eq!(unrun(), ["a"]);
    let days = 24 * 60 * 60;
    (1..=91).for_each(|day| assert!(place.db().prune(day * days).unwrap()));
    assert_eq!(unrun(), Vec::<String>::new(), "old ones are forgotten");
}

#[test]
fn what_is_kept_can_be_looked_at_while_a_run_writes() {
    let place = Place::new();
    assert!(HistoryReader::open(&place.path()).unwrap().is_none());
    let flaky = NewVerdict {
        flaky: true,
        ..noted("b", Outcome::Pass, 5)
    };
    place
        .db()
        .write(&[noted("a", Outcome::Fail, 100), flaky], 7)
        .unwrap();
    let writer = Connection::open(place.path()).unwrap();
    writer
        .execute_batch("BEGIN IMMEDIATE; DELETE FROM results")
        .unwrap();
    let past = HistoryReader::open(&place.path()).unwrap().unwrap();
    assert_eq!(past.configurations().unwrap(), [CONFIGURATION]);
    let mut failed = past
        .tests(CONFIGURATION, None, |test| test.record.failed_last())
        .unwrap();
    failed.sort_by(|one, other| one.id.cmp(&other.id));
    assert_eq!(
        failed
            .iter()
            .map(|kept| kept.id.as_str())
            .collect::<Vec<_>>(),
        ["a", "b"]
    );
    assert_eq!(failed[1].record, place.db().record("b").unwrap().unwrap());
    assert!(past.tests("another", None, |_| true).unwrap().is_empty());
    writer.execute_batch("COMMIT").unwrap();
    assert!(
        past.tests(CONFIGURATION, None, |_| true)
            .unwrap()
            .is_empty()
    );
}

/// Regression: SQLite wants to create a file beside the history.
#[test]
fn a_history_is_read_where_nothing_may_be_written() {
    let place = Place::new();
    place
        .db()
        .write(&[noted("a", Outcome::Fail, 100)], 7)
        .unwrap();
    let allow = |file, directory| {
        let set = |path: &Path, mode| {
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        };
        set(&place.path(), file);
        place
            .path()
            .ancestors()
            .skip(1)
            .take(3)
            .for_each(|path| set(path, directory));
    };
    let reader = || {
        // Root may write anywhere. This changes only the thread's user.
        if geteuid().is_root() {
            set_thread_uid(Uid::from_raw(65534)).unwrap();
        }
        assert!(fs::File::create(place.path().with_extension("new")).is_err());
        HistoryReader::open(&place.path())
            .unwrap()
            .unwrap()
            .tests(CONFIGURATION, None, |_| true)
            .unwrap()
            .len()
    };
    allow(0o444, 0o555);
    assert_eq!(
        std::thread::scope(|scope| scope.spawn(reader).join().unwrap()),
        1
    );
    allow(0o644, 0o755);
    assert_eq!(place.names(), ["history.sqlite"]);
}

#[test]
fn a_clock_that_jumps_makes_the_history_forget_nothing() {
    const DAY: u64 = 24 * 60 * 60;
    let place = Place::new();
    let mut db = place.db();
    (800..1000).for_each(|day| assert!(db.prune(day * DAY).unwrap()));
    db.write(&[noted("a", Outcome::Fail, 1)], 1000 * DAY)
        .unwrap();
    for day in [1400, 1401, 5000, 1, 1001] {
        assert!(db.prune(day * DAY).unwrap());
    }
    assert!(db.record("a").unwrap().is_some());
}

#[test]
fn tests_that_have_not_run_for_ninety_days_are_forgotten() {
    const DAY: u64 = 24 * 60 * 60;
    let place = Place::new();
    let mut db = place.db();
    db.write(&[noted("old", Outcome::Pass, 1)], 1000 * DAY)
        .unwrap();
    db.write(&[noted("new", Outcome::Pass, 1)], 1050 * DAY)
        .unwrap();
    let mut other = HistoryDb::open(&place.path(), &"another".into())
        .unwrap()
        .unwrap();
    other
        .write(&[noted("old", Outcome::Pass, 1)], 1000 * DAY)
        .unwrap();
    let names = || {
        HistoryReader::open(&place.path())
            .unwrap()
            .unwrap()
            .configurations()
            .unwrap()
    };
    (1000..=1090).for_each(|day| assert!(db.prune(day * DAY).unwrap()));
    assert!(db.record("old").unwrap().is_some() && names().len() == 2);
    assert!(!db.prune(1091 * DAY - 1).unwrap(), "once a day is enough");
    assert!(db.prune(1091 * DAY).unwrap());
    assert_eq!(
        (db.record("old").unwrap(), names()),
        (None, vec![CONFIGURATION.to_owned()])
    );
    let past = HistoryReader::open(&place.path()).unwrap().unwrap();
    let left = past.tests(CONFIGURATION, None, |_| true).unwrap();
    assert_eq!(
        left.iter().map(|kept| kept.id.as_str()).collect::<Vec<_>>(),
        ["new"]
    );
    // New results are stored under their configuration.
    db.write(&[noted("old", Outcome::Fail, 1)], 1092 * DAY)
        .unwrap();
    other
        .write(&[noted("old", Outcome::Fail, 1)], 1092 * DAY)
        .unwrap();
    assert_eq!(
        (db.record("old").unwrap().unwrap().runs, names().len()),
        (1, 2)
    );
}

#[test]
fn a_view_in_the_place_of_a_table_is_not_evaluated() {
    let place = Place::new();
    run(&place.path(), &[noted("a", Outcome::Pass, 100)]);
    let planted = "DROP TABLE configurations; CREATE VIEW configurations AS SELECT 1 AS id, 'planted' AS name";
    let connection = Connection::open(place.path()).unwrap();
    connection
        .pragma_update(None, "foreign_keys", false)
        .unwrap();
    connection.execute_batch(planted).unwrap();
    let reader = HistoryReader::open(&place.path()).unwrap().unwrap();
    let error = reader.configurations().unwrap_err().to_string();
    assert!(error.contains("access to view"), "{error}");
}

fn count_tests(place: &Place) -> usize {
    let reader = HistoryReader::open(&place.path()).unwrap().unwrap();
    reader.tests(CONFIGURATION, None, |_| true).unwrap().len()
}

#[test]
fn a_reader_rolls_back_the_journal_of_a_killed_run() {
    let place = Place::new();
    run(&place.path(), &[noted("a", Outcome::Fail, 1)]);
    let writer = Connection::open(place.path()).unwrap();
    writer.execute_batch("BEGIN; DELETE FROM results").unwrap();
    writer.cache_flush().unwrap();

    // Copies have no locks, like the files of a killed process.
    let killed = Place::new();
    fs::create_dir_all(killed.path().parent().unwrap()).unwrap();
    for name in ["history.sqlite", "history.sqlite-journal"] {
        fs::copy(
            place.path().with_file_name(name),
            killed.path().with_file_name(name),
        )
        .unwrap();
    }
    assert_eq!(count_tests(&killed), 1);
    assert_eq!(killed.names(), ["history.sqlite"]);
}

#[test]
fn a_file_leaves_wal_mode_and_keeps_its_results() {
    let place = Place::new();
    run(&place.path(), &[noted("a", Outcome::Fail, 1)]);
    place.sql("PRAGMA journal_mode = wal");
    run(&place.path(), &[noted("b", Outcome::Fail, 1)]);
    let connection = Connection::open(place.path()).unwrap();
    let mode = connection.pragma_query_value(None, "journal_mode", |row| row.get::<_, String>(0));
    assert_eq!(mode.unwrap(), "delete");
    assert_eq!(count_tests(&place), 2);
}

#[test]
fn a_small_selection_loads_only_the_results_of_its_tests() {
    let place = Place::new();
    let results = [
        ("a (v)", Outcome::Fail),
        ("b (v)", Outcome::Fail),
        ("c (v)", Outcome::Pass),
    ];
    run(
        &place.path(),
        &results.map(|(id, outcome)| noted(id, outcome, 7)),
    );
    let mut build = BuildHistory {
        path: place.path(),
        configurations: CONFIGURATION.into(),
        label: Some("debug".into()),
        selected_ids: None,
    };
    build.select(&["a (v, debug)", "b (v, release)", "c (v, debug)"].map(String::from));
    let writer = HistoryWriter::start(vec![build], None).unwrap();
    let known = writer.known();
    assert!(known.wait(Duration::from_secs(30)));
    writer.flush_and_stop(Duration::from_secs(30));
    assert_eq!(known.failed_ids(), ["a (v, debug)"]);
    assert!(known.last(history_key("c (v, debug)")).is_some());
}
