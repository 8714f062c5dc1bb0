//! The cache forgets checkouts that were deleted long ago, and nothing else.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use support::{Fixture, Ran, assert_output, runner_path};

/// Runs the checkout at `name`, which is created if necessary. Returns the path of its history.
fn run(machine: &Fixture, name: &str) -> PathBuf {
    let suite = "files = '*.sh'\ncommand = 'sh {file}'";
    machine.file(&format!("{name}/test/s/suite.toml"), suite);
    machine.file(&format!("{name}/test/s/a.sh"), "");
    machine.file(&format!("{name}/runner.toml"), "");
    let mut runner = machine.in_environment(runner_path());
    let output = runner.current_dir(machine.path(name)).output().unwrap();
    assert_output(&Ran(output), 0, &["1 passed"]);
    let prefix = format!("{}-", name.rsplit('/').next().unwrap());
    let entries = machine.path("cache/flotilla/history").read_dir().unwrap();
    let mut paths = entries.map(|entry| entry.unwrap().path());
    let own = paths.find(|path| {
        path.file_name()
            .unwrap()
            .to_string_lossy()
            .starts_with(&prefix)
    });
    own.unwrap().with_extension("sqlite")
}

/// Makes a file, or all files below a directory, this many days old.
fn age(path: &Path, days: u64) {
    let time = SystemTime::now() - Duration::from_hours(days * 24);
    for entry in walkdir::WalkDir::new(path) {
        let file = File::open(entry.unwrap().path()).unwrap();
        file.set_modified(time).unwrap();
    }
}

fn first_record(history: &Path) -> PathBuf {
    history.with_extension("runs").join("1.ndjson.zst")
}

/// Rewrites a field in the first line of a history's record.
fn edit_record(history: &Path, field: &str, value: &str) {
    let record = first_record(history);
    let log = zstd::decode_all(File::open(&record).unwrap()).unwrap();
    let pattern = regex::Regex::new(&format!(r#""{field}":"[^"]*""#)).unwrap();
    let log = String::from_utf8(log).unwrap();
    let edited = pattern.replace(&log, format!(r#""{field}":"{value}""#));
    assert_ne!(edited, log);
    fs::write(record, zstd::encode_all(edited.as_bytes(), 1).unwrap()).unwrap();
}

#[test]
fn only_the_old_history_of_a_checkout_that_was_surely_deleted_is_removed() {
    let machine = Fixture::empty();
    let deleted = |name: &str| {
        let history = run(&machine, name);
        fs::remove_dir_all(machine.path(name.split('/').next().unwrap())).unwrap();
        history
    };
    let removed = [deleted("gone"), deleted("v1.2 copy"), deleted("annotated")];
    let note = removed[2].with_extension("runs").join("notes.txt");
    fs::write(&note, "").unwrap();

    let recent_history = deleted("recent history");
    let recent_record = deleted("recent record");
    let on_another_machine = deleted("shared");
    edit_record(&on_another_machine, "machine", "another-machine");
    let merged = run(&machine, "merged");
    edit_record(&merged, "root", "/gone");
    let damaged_record = deleted("damaged");
    fs::write(first_record(&damaged_record), "?").unwrap();
    let other_program = deleted("foreign");
    fs::write(
        &other_program,
        "not a history, but long enough to have a header",
    )
    .unwrap();
    let at_mount_point = deleted("disk/top");
    fs::create_dir(machine.path("disk")).unwrap();
    let kept = [
        run(&machine, "existing"),
        deleted("unmounted/projects/checkout"),
        at_mount_point,
        recent_history.clone(),
        recent_record.clone(),
        on_another_machine,
        merged,
        damaged_record,
        other_program,
    ];
    run(&machine, "usual");
    age(&machine.path("cache"), 91);
    age(&recent_history, 89);
    age(&first_record(&recent_record), 89);

    run(&machine, "usual");
    assert!(
        removed[0].exists(),
        "only a new history starts the cleaning"
    );
    run(&machine, "new");
    for history in &kept {
        assert!(
            history.exists() && first_record(history).exists(),
            "{history:?}"
        );
    }
    for history in &removed {
        assert!(
            !history.exists() && !first_record(history).exists(),
            "{history:?}"
        );
    }
    assert!(note.exists() && !removed[0].with_extension("runs").exists());
}

#[test]
fn frontmatter_expires_by_its_age() {
    let machine = Fixture::empty();
    let files = [("123", 91), ("456", 89), ("notes.txt", 91)].map(|(name, days)| {
        let path = format!("cache/flotilla/frontmatter/{name}");
        machine.file(&path, "");
        age(&machine.path(&path), days);
        machine.path(&path)
    });
    run(&machine, "new");
    assert_eq!(files.map(|file| file.exists()), [false, true, true]);
}
