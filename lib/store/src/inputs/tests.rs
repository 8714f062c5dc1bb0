use std::assert_matches;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use flotilla_messages::inputs::{Digest, EntryKind, InventoryError, TreeLimits, take_inventory};

use super::*;

struct Files(tempfile::TempDir);

impl Files {
    fn new(files: &[(&str, &str)]) -> Self {
        let files_in = Self(tempfile::tempdir().unwrap());
        files
            .iter()
            .for_each(|(path, text)| files_in.write(path, text));
        files_in
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join(path)
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn choose(&self, chosen: &[&str]) -> InputSelection {
        let chosen = chosen.iter().map(PathBuf::from).collect();
        InputSelection {
            root: self.path("").into(),
            chosen,
            ..InputSelection::default()
        }
    }

    fn scan(&self, chosen: &[&str]) -> Result<MerkleTree, ScanError> {
        scan(&self.choose(chosen), &mut StatCache::load("/nowhere/cache"))
    }
}

/// Lists everything in a tree, one line per entry.
fn lines(tree: &MerkleTree) -> Vec<String> {
    let found = take_inventory(tree.root, &TreeLimits::default(), |digest| {
        Ok::<_, InventoryError>(tree.directories.get(digest).cloned())
    })
    .unwrap();
    assert_eq!(found.missing, []);
    let mut lines = Vec::new();
    for at in &found.directories {
        let path = String::from_utf8_lossy(&at.path);
        lines.push(format!("{path}/"));
        for entry in at.directory.entries() {
            let name = entry.name.to_string_lossy();
            match &entry.node {
                EntryKind::Directory { .. } => {}
                EntryKind::File { digest, size, mode } => {
                    let text = fs::read(&tree.files[digest].path).unwrap();
                    assert_eq!(
                        (Digest::from_content(&text), text.len() as u64),
                        (*digest, *size)
                    );
                    let star = if mode.bits() & 0o100 != 0 { "*" } else { "" };
                    lines.push(format!(
                        "{path}/{name}{star} {}",
                        String::from_utf8_lossy(&text)
                    ));
                }
                EntryKind::Symlink { target } => {
                    lines.push(format!("{path}/{name} -> {}", target.to_string_lossy()));
                }
            }
        }
    }
    lines.sort();
    lines
}

#[test]
fn a_tree_holds_what_was_chosen() {
    let files = Files::new(&[
        ("test/a.js", "a"),
        ("test/deep/er/b.js", "b"),
        ("tools/t.py", "t"),
        ("other", "no"),
    ]);
    fs::set_permissions(files.path("tools/t.py"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir(files.path("test/empty")).unwrap();
    let tree = files.scan(&["test", "./tools/t.py", "test/deep"]).unwrap();
    let expected = [
        "/",
        "test/",
        "test/a.js a",
        "test/deep/",
        "test/deep/er/",
        "test/deep/er/b.js b",
        "test/empty/",
        "tools/",
        "tools/t.py* t",
    ];
    assert_eq!(lines(&tree), expected);
    assert_eq!(
        tree.counts,
        ScanStats {
            files: 3,
            bytes: 3,
            read: 3
        }
    );
}

#[test]
fn equal_files_make_equal_trees_wherever_they_are() {
    let list = [("test/a.js", "a"), ("test/b.js", "b")];
    let one = Files::new(&list);
    let other = Files::new(&list);
    assert_eq!(
        one.scan(&["test"]).unwrap().root,
        other.scan(&["test"]).unwrap().root
    );
    other.write("test/b.js", "c");
    assert_ne!(
        one.scan(&["test"]).unwrap().root,
        other.scan(&["test"]).unwrap().root
    );
}

#[test]
fn the_engine_gets_a_place_in_the_tree() {
    let files = Files::new(&[("test/a.js", "a")]);
    let build = Files::new(&[("real-d8", "engine"), ("data/icu", "icu")]);
    symlink(build.path("real-d8"), build.path("d8")).unwrap();
    let placed = |source: &str, place: &str| MappedPath {
        source: build.path(source),
        place: place.into(),
    };
    let selection = InputSelection {
        placed: vec![placed("d8", "out/d8"), placed("data", "out/data")],
        ..files.choose(&["test"])
    };
    let tree = scan(&selection, &mut StatCache::load("/nowhere/cache")).unwrap();
    let expected = [
        "/",
        "out/",
        "out/d8 engine",
        "out/data/",
        "out/data/icu icu",
        "test/",
        "test/a.js a",
    ];
    assert_eq!(lines(&tree), expected);
}

#[test]
fn two_things_at_one_place_are_refused_unless_they_are_the_same() {
    let files = Files::new(&[("test/a.js", "a"), ("same", "a"), ("different", "b")]);
    let with = |source: &str, place: &str| {
        let placed = vec![MappedPath {
            source: files.path(source),
            place: place.into(),
        }];
        scan(
            &InputSelection {
                placed,
                ..files.choose(&["test"])
            },
            &mut StatCache::load("/nowhere/cache"),
        )
    };
    assert!(with("same", "test/a.js").is_ok());
    assert_matches!(with("different", "test/a.js"), Err(ScanError::Conflict(_)));
    assert_matches!(with("same", "test"), Err(ScanError::Conflict(_)));
    assert_matches!(with("same", "test/a.js/x"), Err(ScanError::Conflict(_)));
    assert_matches!(with("same", ""), Err(ScanError::Outside(_)));
    assert_matches!(with("same", "../x"), Err(ScanError::Outside(_)));
}

#[test]
fn links_inside_the_root_are_kept_and_others_are_left_out() {
    let files = Files::new(&[("test/a.js", "a"), ("test/deep/b.js", "b")]);
    let link = |target: &str, at: &str| symlink(target, files.path(at)).unwrap();
    link("a.js", "test/near");
    link("../a.js", "test/deep/up");
    link("deep/../a.js", "test/winding");
    link("user@host.123", "test/.#lock");
    link(files.path("test/deep").to_str().unwrap(), "test/absolute");
    let tree = files.scan(&["test"]).unwrap();
    let links: Vec<_> = lines(&tree)
        .into_iter()
        .filter(|line| line.contains("->"))
        .collect();
    let expected = [
        "test/.#lock -> user@host.123",
        "test/absolute -> deep",
        "test/deep/up -> ../a.js",
        "test/near -> a.js",
        "test/winding -> a.js",
    ];
    assert_eq!(links, expected);
    for target in [
        "/etc/passwd",
        "../../..",
        "../../../../etc",
        "deep/../../../x",
        "/nowhere/at/all",
    ] {
        link(target, "test/deep/bad");
        let without = files.scan(&["test"]).unwrap();
        assert_eq!(without.root, tree.root);
        assert!(
            without
                .unsent
                .reason("test/deep/bad".as_ref())
                .unwrap()
                .contains(target)
        );
        fs::remove_file(files.path("test/deep/bad")).unwrap();
    }
}

#[test]
fn a_selected_link_out_of_the_root_is_not_followed() {
    let files = Files::new(&[("test/a.js", "a")]);
    symlink("/etc", files.path("etc")).unwrap();
    let placed = vec![MappedPath {
        source: files.path("test/a.js"),
        place: "etc/d8".into(),
    }];
    let tree = scan(
        &InputSelection {
            placed,
            ..files.choose(&["etc"])
        },
        &mut StatCache::load("/nowhere/cache"),
    )
    .unwrap();
    assert_eq!(lines(&tree), ["/", "etc/", "etc/d8 a"]);
    let barred = ["etc/passwd", "etc/d8", "etcetera"]
        .map(|place| tree.unsent.reason(place.as_ref()).is_some());
    assert_eq!(barred, [true, false, false]);
    assert_matches!(files.scan(&["../x"]), Err(ScanError::Outside(_)));
    assert_matches!(files.scan(&["/etc"]), Err(ScanError::Outside(_)));
    let error = files.scan(&["gone"]).unwrap_err().to_string();
    assert!(
        error.starts_with("cannot read ") && error.contains("/gone: No such file"),
        "{error}"
    );
}

#[test]
fn a_starting_point_may_be_gone_only_if_nothing_names_it() {
    let files = Files::new(&[("test/a.js", "a")]);
    let scan_with = |optional: &[&str]| {
        let selection = InputSelection {
            root: ReadRoot::restricted(&files.path(""), []).unwrap(),
            optional: optional.iter().map(PathBuf::from).collect(),
            ..files.choose(&["test", "a.tmp", "build/b.tmp"])
        };
        scan(&selection, &mut StatCache::load("/nowhere/cache"))
    };
    let tree = scan_with(&["a.tmp", "build/b.tmp"]).unwrap();
    assert_eq!(lines(&tree), ["/", "test/", "test/a.js a"]);
    let error = scan_with(&["build/b.tmp"]).unwrap_err().to_string();
    assert!(
        error.ends_with("/a.tmp: No such file or directory (os error 2)"),
        "{error}"
    );
}

#[test]
fn pipes_and_repositories_are_left_out() {
    let files = Files::new(&[
        ("test/a.js", "a"),
        ("test/.git/HEAD", "x"),
        ("test/x/__pycache__/y", "x"),
    ]);
    assert_eq!(
        lines(&files.scan(&["test"]).unwrap()),
        ["/", "test/", "test/a.js a", "test/x/"]
    );
    let fifo = files.path("test/pipe");
    rustix::fs::mknodat(
        rustix::fs::CWD,
        &fifo,
        rustix::fs::FileType::Fifo,
        rustix::fs::Mode::RWXU,
        0,
    )
    .unwrap();
    let tree = files.scan(&["test"]).unwrap();
    assert_eq!(lines(&tree), ["/", "test/", "test/a.js a", "test/x/"]);
    assert!(
        tree.unsent
            .notice()
            .unwrap()
            .contains("test/pipe: not a file")
    );
}

#[test]
fn the_whole_root_can_be_chosen() {
    let files = Files::new(&[("a", "a"), ("b/c", "c")]);
    assert_eq!(
        lines(&files.scan(&[""]).unwrap()),
        ["/", "/a a", "b/", "b/c c"]
    );
}

#[test]
fn a_small_file_is_read_whatever_the_cache_says() {
    let files = Files::new(&[("small", "one")]);
    let selection = files.choose(&["small"]);
    let mut cache = StatCache::load("/nowhere/cache");
    let first = scan(&selection, &mut cache).unwrap();
    assert_eq!((first.counts.read, cache.len()), (1, 0));

    let stat = FileStamp::from(&fs::symlink_metadata(files.path("small")).unwrap());
    cache.absorb(vec![StatRecord {
        stat,
        digest: Digest::from_content(b"stale"),
        day: today(),
    }]);
    assert_eq!(scan(&selection, &mut cache).unwrap().root, first.root);
}

#[test]
#[ignore = "needs reliable-times"]
fn a_large_old_file_is_read_once_where_times_are_reliable() {
    // A test cannot make an old file: the kernel alone sets the time of a change.
    let source = std::env::current_exe().unwrap();
    let stamp = FileStamp::from(&source.metadata().unwrap());
    let deadline = Instant::now() + Duration::from_secs(30);
    while !stat_cache::may_cache(&source, &stamp, flotilla_os::unix_nanos()) {
        assert!(Instant::now() < deadline, "its times never count");
        std::thread::park_timeout(Duration::from_millis(100));
    }
    let files = Files::new(&[]);
    let selection = InputSelection {
        placed: vec![MappedPath {
            source,
            place: "program".into(),
        }],
        ..files.choose(&[])
    };
    let store = tempfile::tempdir().unwrap();
    let scans = [(); 2].map(|()| {
        let mut cache = StatCache::load(store.path().join("stat-cache"));
        let tree = scan(&selection, &mut cache).unwrap();
        cache.save().unwrap();
        (tree.root, tree.counts.read)
    });
    assert_eq!(scans, [(scans[0].0, 1), (scans[0].0, 0)]);
}

#[test]
fn a_damaged_cache_costs_time_and_nothing_else() {
    let files = Files::new(&[("a", "a")]);
    let store = tempfile::tempdir().unwrap();
    let path = store.path().join("stat-cache");
    fs::write(&path, "FLSTAT\0\x01 and nonsense").unwrap();
    let mut cache = StatCache::load(&path);
    assert_eq!(cache.len(), 0);
    assert_eq!(
        scan(&files.choose(&["a"]), &mut cache).unwrap().counts.read,
        1
    );
}

fn received(packs: PackIterator<'_>) -> Vec<(Digest, Vec<u8>)> {
    let mut blobs: Vec<(Digest, Vec<u8>)> = Vec::new();
    for pack in packs {
        let unpacked = pack.unwrap().unpack().unwrap();
        for part in unpacked.parts() {
            if part.offset == 0 {
                blobs.push((part.digest, Vec::new()));
            }
            let (digest, bytes) = blobs.last_mut().unwrap();
            assert_eq!((*digest, bytes.len() as u64), (part.digest, part.offset));
            bytes.extend_from_slice(part.bytes);
        }
    }
    blobs
}

#[test]
fn packs_contain_everything_requested_and_large_files_in_chunks() {
    let files = Files::new(&[("test/a.js", "a"), ("test/b.js", ""), ("test/z.js", "z")]);
    let large: Vec<u8> = (0..2_500_000_u32)
        .map(|i| (i.wrapping_mul(i) >> 9) as u8)
        .collect();
    fs::write(files.path("test/engine"), &large).unwrap();
    let tree = files.scan(&["test"]).unwrap();
    let all: Vec<_> = tree
        .directories
        .keys()
        .chain(tree.files.keys())
        .copied()
        .collect();
    // Requested twice, sent once.
    let packs = PackIterator::new(&tree, all.iter().chain(&all).copied()).unwrap();
    let blobs = received(packs);
    assert_eq!(blobs.len(), 6);
    assert!(
        blobs
            .iter()
            .all(|(digest, bytes)| Digest::from_content(bytes) == *digest)
    );
    assert!(blobs.iter().any(|(_, bytes)| *bytes == large));
    assert_eq!(received(PackIterator::new(&tree, []).unwrap()), []);
}

#[test]
fn a_file_that_changed_since_the_scan_is_not_sent() {
    // Too large for the scan to keep in memory.
    let before = "before".repeat(20_000);
    let files = Files::new(&[("a", &before), ("b", "b")]);
    let tree = files.scan(&["a", "b"]).unwrap();
    let asked = || PackIterator::new(&tree, tree.files.keys().copied()).unwrap();
    for text in [
        "AFTER!".repeat(20_000),
        String::new(),
        format!("{before} and more"),
    ] {
        files.write("a", &text);
        let sent: Vec<_> = asked().collect();
        if text.starts_with("before") {
            assert_matches!(
                sent[..],
                [Ok(_)],
                "what was asked for is still at the front of it"
            );
        } else {
            let [Err(SendError::Changed(path))] = &sent[..] else {
                panic!("{sent:?}")
            };
            assert_eq!(*path, files.path("a"));
        }
    }
    fs::remove_file(files.path("a")).unwrap();
    assert_matches!(asked().next(), Some(Err(SendError::Io { .. })));
    // A small file is sent as it was when it was scanned.
    files.write("b", "c");
    let small = tree
        .files
        .keys()
        .copied()
        .filter(|digest| *digest == Digest::from_content(b"b"));
    assert_eq!(
        PackIterator::new(&tree, small)
            .unwrap()
            .filter(Result::is_ok)
            .count(),
        1
    );
    let stranger = Digest::from_content(b"something else");
    assert_matches!(
        PackIterator::new(&tree, [stranger]),
        Err(SendError::NotInTree(digest)) if digest == stranger
    );
}

#[test]
fn files_are_sent_by_directory_and_name_however_many_threads_read_them() {
    let names: Vec<String> = ["a", "a/b", "c"]
        .iter()
        .flat_map(|dir| (0..600).map(move |n| format!("{dir}/{n:03}")))
        .collect();
    let files = Files::new(
        &names
            .iter()
            .rev()
            .map(|name| (name.as_str(), name.as_str()))
            .collect::<Vec<_>>(),
    );
    let tree = files.scan(&["c", "a"]).unwrap();
    let mut sources: Vec<_> = tree.files.values().collect();
    sources.sort_by_key(|source| source.order);
    let contents = sources
        .iter()
        .map(|source| source.content.as_deref().unwrap());
    assert!(contents.eq(names.iter().map(String::as_bytes)));
    assert_eq!(
        lines(&tree)
            .iter()
            .filter(|line| line.starts_with("a/b/"))
            .count(),
        1 + 600
    );
}
