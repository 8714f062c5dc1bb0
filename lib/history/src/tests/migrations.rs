//! The histories that earlier versions wrote (tests/released/stored/histories) open whole.
//!
//! Each sample has the same three runs: all is well; then `breaks`, `crashes`, `hangs` and `flaky` go
//! wrong; then `breaks` fails again, which stops the run before `passes`.

use super::*;
use crate::schema::VERSION;

const SAMPLE_CONFIGURATION: &str = "custom suites";

/// Returns a copy of the sample of a format.
fn sample(format: i32) -> Place {
    let samples =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/stored/histories");
    let bytes = fs::read(samples.join(format!("{format}.sqlite")));
    let place = Place::new();
    fs::create_dir_all(place.path().parent().unwrap()).unwrap();
    fs::write(place.path(), bytes.expect("each format needs a sample")).unwrap();
    assert_eq!(
        query(&place, "PRAGMA user_version"),
        [format!("Integer({format})")]
    );
    place
}

/// Returns the rows of a query as text, sorted.
fn query(place: &Place, sql: &str) -> Vec<String> {
    let connection = Connection::open(place.path()).unwrap();
    let mut statement = connection.prepare(sql).unwrap();
    let columns = statement.column_count();
    let rows = statement.query_map([], |row| {
        let values = (0..columns)
            .map(|column| format!("{:?}", row.get_unwrap::<_, rusqlite::types::Value>(column)));
        Ok(Vec::from_iter(values).join(" "))
    });
    let mut rows = Vec::from_iter(rows.unwrap().map(Result::unwrap));
    rows.sort();
    rows
}

/// Returns a line for each test that the history knows, and for each that did not run.
fn contents(place: &Place) -> Vec<String> {
    let reader = HistoryReader::open(&place.path()).unwrap().unwrap();
    assert_eq!(reader.configurations().unwrap(), [SAMPLE_CONFIGURATION]);
    let mut lines = reader.unrun(SAMPLE_CONFIGURATION).unwrap();
    for TestHistory { id, record, .. } in
        reader.tests(SAMPLE_CONFIGURATION, None, |_| true).unwrap()
    {
        let TestRecord {
            runs,
            unexpected,
            flaky_runs,
            changes,
            ..
        } = record;
        let last = record.last.outcome;
        lines.push(format!("{id}: {last}; {runs} runs, {unexpected} unexpected, {flaky_runs} flaky, {changes} changes"));
    }
    lines.sort();
    lines
}

const CONTENTS: [&str; 7] = [
    "s/breaks (default): FAIL; 3 runs, 2 unexpected, 0 flaky, 1 changes",
    "s/crashes (default): CRASH; 2 runs, 1 unexpected, 0 flaky, 1 changes",
    "s/flaky (default): PASS; 2 runs, 0 unexpected, 1 flaky, 0 changes",
    "s/hangs (default): TIMEOUT; 2 runs, 1 unexpected, 0 flaky, 1 changes",
    "s/known (default): FAIL; 2 runs, 0 unexpected, 0 flaky, 0 changes",
    "s/passes (default)",
    "s/passes (default): PASS; 2 runs, 0 unexpected, 0 flaky, 0 changes",
];

fn open(place: &Place) -> Result<HistoryDb, DatabaseError> {
    HistoryDb::open_or_create(&place.path(), &SAMPLE_CONFIGURATION.into())
}

#[test]
fn every_format_is_read_without_a_change_to_the_file() {
    for format in 1..=VERSION {
        let place = sample(format);
        let before = fs::read(place.path()).unwrap();
        assert_eq!(contents(&place), CONTENTS, "format {format}");
        assert!(fs::read(place.path()).unwrap() == before, "format {format}");
    }
}

#[test]
fn a_run_continues_a_history_of_every_format() {
    let values = "SELECT millis, samples, outcome, as_expected, previous_outcome, previous_as_expected, runs, unexpected,
        changes, last_run, last_change, changed_from, flaky, last_flaky, flaky_last FROM results";
    for format in 1..=VERSION {
        let place = sample(format);
        let before = query(&place, values);
        let mut db = open(&place).unwrap();
        assert_eq!(query(&place, values), before, "format {format}");
        assert_eq!(contents(&place), CONTENTS, "format {format}");
        db.write(&[noted("s/flaky (default)", Outcome::Pass, 1)], 1)
            .unwrap();
        let record = db.record("s/flaky (default)").unwrap().unwrap();
        assert_eq!((record.runs, record.flaky_runs), (3, 1), "format {format}");
    }
}

#[test]
fn the_last_run_of_format_3_is_read_without_its_engine() {
    let place = sample(3);
    place.sql(
        "DELETE FROM last_run; INSERT INTO last_run VALUES (7, 'runner --rerun-failed', '/srv')",
    );
    let run = LastRun::read(&place.path()).unwrap().unwrap().run;
    assert_eq!(run.engine_command, "runner --rerun-failed");
    assert_eq!((run.id, &*run.request, &*run.engine), (7, "", ""));
}

/// This fails if the tables change without a migration.
#[test]
fn every_format_ends_with_the_tables_of_a_new_history() {
    let columns = "SELECT t.name, t.strict, t.wr, c.* FROM pragma_table_list AS t, pragma_table_info(t.name) AS c";
    let indices = "SELECT type, name FROM sqlite_schema";
    let tables = |place: &Place| {
        open(place).unwrap();
        [columns, indices, "PRAGMA user_version"].map(|sql| query(place, sql))
    };
    for format in 1..=VERSION {
        assert_eq!(
            tables(&sample(format)),
            tables(&Place::new()),
            "format {format}"
        );
    }
}

#[test]
fn the_ids_of_format_1_become_those_of_today() {
    for (configuration, sloppy) in [
        ("qjs", "default, sloppy"),
        ("x64.release with d8", "default"),
    ] {
        let place = sample(1);
        place.sql(&format!(
            "UPDATE configurations SET name = '{configuration}'; DELETE FROM unrun;
             WITH old (test, id, variation) AS (VALUES
                ('s/breaks', 'test262/a.VariantProc-default-0', 'default'),
                ('s/crashes', 'test262/a.VariantProc-default-strict-0', 'default, strict'),
                ('s/flaky', 's/b.VariantProc-stress-0@x64.debug', 'stress, x64.debug'),
                ('s/hangs', 's/c.VariantProc-stress-0', 'stress'),
                ('s/known', 's/c.VariantProc-stress-1', 'stress'))
             UPDATE tests SET id = old.id, variation = old.variation FROM old WHERE tests.id GLOB old.test || '*'"
        ));
        let db = HistoryDb::open_or_create(&place.path(), &configuration.into()).unwrap();
        let sloppy = format!("test262/a ({sloppy})");
        for id in [
            &sloppy,
            "test262/a (default, strict)",
            "s/b (stress, x64.debug)",
            "s/c (stress)",
        ] {
            assert!(db.record(id).unwrap().is_some(), "{configuration}: {id}");
        }
        // The second result of `s/c` is still there too.
        assert_eq!(
            query(&place, "SELECT id FROM results JOIN tests ON key = test").len(),
            6
        );
    }
}

#[test]
fn a_migration_that_fails_halfway_leaves_the_old_format_whole() {
    let place = sample(1);
    // The step creates a table of this name, after it has dropped columns.
    place.sql("CREATE TABLE renamed (obstacle)");
    let queries = [
        "PRAGMA user_version",
        "SELECT * FROM results",
        "SELECT * FROM sqlite_schema",
    ];
    let state = || queries.map(|sql| query(&place, sql));
    let before = state();
    let notices = run(&place.path(), &[noted("a", Outcome::Pass, 1)]);
    assert!(
        notices[0].starts_with("the history is not used"),
        "{notices:?}"
    );
    assert_eq!(state(), before);
    assert_eq!(place.names(), ["history.sqlite"]);
}

#[test]
fn of_runs_that_start_together_only_one_migrates() {
    let place = sample(1);
    let start = Barrier::new(8);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                start.wait();
                // A run also tries again if the file is locked.
                while let Err(error) = open(&place) {
                    assert!(error.is_locked(), "{error}");
                }
            });
        }
    });
    assert_eq!(contents(&place), CONTENTS);
}
