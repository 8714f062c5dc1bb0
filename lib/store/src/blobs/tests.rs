use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use flotilla_messages::inputs::{BlobPack, Digest, PackBuilder, PackPart};

use super::*;

const ME: UploaderId = UploaderId(1);
const LIMIT: u64 = 1 << 20;

fn whole(bytes: &[u8]) -> PackPart<'_> {
    claimed(Digest::from_content(bytes), bytes)
}

fn claimed(digest: Digest, bytes: &[u8]) -> PackPart<'_> {
    PackPart {
        digest,
        total: bytes.len() as u64,
        offset: 0,
        bytes,
    }
}

fn pack(parts: &[PackPart<'_>]) -> BlobPack {
    let mut packer = PackBuilder::new().unwrap();
    parts.iter().for_each(|part| packer.add(*part).unwrap());
    packer.finish().unwrap()
}

fn take(
    store: &mut BlobStore,
    uploader: UploaderId,
    parts: &[PackPart<'_>],
) -> Result<(), BlobError> {
    let pack = pack(parts);
    store.put(uploader, &pack, &pack.unpack().unwrap())
}

/// Stores the bytes in a pack without other blobs.
fn put(store: &mut BlobStore, bytes: &[u8]) -> Digest {
    take(store, ME, &[whole(bytes)]).unwrap();
    Digest::from_content(bytes)
}

/// Stores the bytes in a separate file.
fn put_large(store: &mut BlobStore, bytes: &[u8]) -> Digest {
    halves(bytes)
        .iter()
        .for_each(|half| take(store, ME, &[*half]).unwrap());
    Digest::from_content(bytes)
}

/// Returns the files of all packs.
fn packs(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir.join("packs"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect()
}

/// Splits a blob into two pieces.
fn halves(bytes: &[u8]) -> [PackPart<'_>; 2] {
    let (front, back) = bytes.split_at(bytes.len() / 2);
    let piece = |offset: usize, bytes| PackPart {
        offset: offset as u64,
        bytes,
        ..whole(bytes)
    };
    [piece(0, front), piece(front.len(), back)].map(|part| PackPart {
        digest: Digest::from_content(bytes),
        total: bytes.len() as u64,
        ..part
    })
}

fn file(dir: &Path, digest: &Digest) -> PathBuf {
    let text = digest.to_string();
    dir.join(&text[..2]).join(&text[2..])
}

fn incoming(dir: &Path) -> usize {
    fs::read_dir(dir.join("incoming")).unwrap().count()
}

#[test]
fn a_whole_blob_is_stored_under_its_own_digest_whatever_its_sender_claims() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let good = put(&mut store, b"good");
    let engine = Digest::from_content(b"the engine");
    let lies = [claimed(good, b"evil"), claimed(engine, b"malware")];
    take(&mut store, UploaderId(2), &lies).unwrap();
    assert_eq!(store.read(&good).unwrap().as_deref(), Some(&b"good"[..]));
    assert_eq!(
        store.missing([engine, Digest::from_content(b"malware")]),
        [engine]
    );
}

#[test]
fn blobs_survive_a_restart_and_only_missing_ones_are_requested() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    take(&mut store, ME, &[whole(b"one"), whole(b""), whole(b"two")]).unwrap();
    drop(store);
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let [one, empty, two, three] = [&b"one"[..], b"", b"two", b"three"].map(Digest::from_content);
    assert_eq!(store.missing([three, one, two, empty]), [three]);
    assert_eq!(store.read(&one).unwrap().as_deref(), Some(&b"one"[..]));
    assert_eq!(store.read(&empty).unwrap().as_deref(), Some(&b""[..]));
    assert_eq!(store.read(&three).unwrap(), None);
    assert_eq!(
        store.usage(),
        StoreUsage {
            blobs: 3,
            used: 4096,
            limit: LIMIT
        }
    );
    assert_eq!(packs(dir.path()).len(), 1);
}

#[test]
fn a_blob_in_pieces_that_is_not_its_digest_is_refused_and_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let lie = Digest::from_content(b"the engine");
    let [front, back] = halves(b"malware in pieces").map(|part| PackPart {
        digest: lie,
        ..part
    });
    take(&mut store, ME, &[front]).unwrap();
    let error = take(&mut store, ME, &[back]).unwrap_err();
    assert_matches!(error, BlobError::DigestMismatch { claimed, .. } if claimed == lie);
    assert_eq!(store.missing([lie]), [lie]);
    assert!(!file(dir.path(), &lie).exists());
    assert_eq!(incoming(dir.path()), 0);
    assert_eq!(store.usage().used, 0);
}

#[test]
fn a_blob_comes_in_pieces_from_several_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let bytes = vec![b'x'; 99_999];
    let [front, back] = halves(&bytes);
    take(&mut store, ME, &[front]).unwrap();
    take(&mut store, UploaderId(2), &[front]).unwrap();
    assert_eq!(
        store.missing([Digest::from_content(&bytes)]).len(),
        1,
        "it is not whole"
    );
    take(&mut store, ME, &[back]).unwrap();
    assert_eq!(
        store.read(&Digest::from_content(&bytes)).unwrap(),
        Some(bytes.clone())
    );
    // The second owner is too late, and its pieces take no more room.
    take(&mut store, UploaderId(2), &[back]).unwrap();
    assert_eq!(incoming(dir.path()), 0);
    assert_eq!(store.usage().used, 25 * 4096);
}

#[test]
fn pieces_out_of_order_are_refused_and_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let [front, back] = halves(b"0123456789");
    let mut fails = |parts: &[PackPart<'_>]| {
        let result = parts
            .iter()
            .map(|part| take(&mut store, ME, &[*part]))
            .last()
            .unwrap();
        let error = result.unwrap_err();
        assert_matches!(error, BlobError::Order { .. } | BlobError::Total { .. });
        assert_eq!(
            (store.usage().used, incoming(dir.path())),
            (0, 0),
            "{error}"
        );
        error
    };
    assert_matches!(fails(&[back]), BlobError::Order { expected: 0, .. });
    assert_matches!(fails(&[front, front]), BlobError::Order { expected: 5, .. });
    assert_matches!(
        fails(&[front, PackPart { total: 11, ..back }]),
        BlobError::Total { .. }
    );
}

#[test]
fn what_a_lost_connection_began_is_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let blobs: Vec<Vec<u8>> = (0..5_u8).map(|number| vec![number; 10]).collect();
    for (number, blob) in blobs.iter().enumerate() {
        let result = take(&mut store, ME, &halves(blob)[..1]);
        assert_eq!(
            matches!(result, Err(BlobError::TooManyPartial(_))),
            number == 4
        );
    }
    take(&mut store, UploaderId(2), &halves(b"another's")[..1]).unwrap();
    store.abandon(ME);
    assert_eq!((store.usage().used, incoming(dir.path())), (4096, 1));
    // As after a kill: incomplete blobs are left on disk.
    std::mem::forget(store);
    fs::remove_file(dir.path().join("lock")).unwrap();
    let store = BlobStore::open(dir.path(), LIMIT).unwrap();
    assert_eq!((store.usage().used, incoming(dir.path())), (0, 0));
}

#[test]
fn the_longest_unused_is_evicted_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), 3 * 4096).unwrap();
    let [one, two, three] = [b"1", b"2", b"3"].map(|bytes| put(&mut store, bytes));
    assert_eq!(store.missing([three, one]), [], "used again");
    drop(store);
    let mut store = BlobStore::open(dir.path(), 3 * 4096).unwrap();
    let four = put(&mut store, b"4");
    assert_eq!(store.missing([one, two, three, four]), [two]);
    assert_eq!(packs(dir.path()).len(), 3);
    drop(store);
    let store = BlobStore::open(dir.path(), 4096).unwrap();
    assert_eq!(store.usage().blobs, 1, "the limit was lowered");
}

#[test]
fn what_a_run_needs_is_not_evicted() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), 2 * 4096).unwrap();
    let one = put(&mut store, b"1");
    let pin = store.pin([one, Digest::from_content(b"2")]);
    put(&mut store, b"2");
    let error = take(&mut store, ME, &[whole(b"3")]).unwrap_err();
    assert_matches!(
        error,
        BlobError::NoRoom {
            pinned: 8192,
            limit: 8192,
            ..
        }
    );
    store.unpin(pin);
    put(&mut store, b"3");
    assert_eq!(store.missing([one]), [one]);
}

#[test]
fn a_blob_damaged_on_disk_is_detected_on_first_use_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let [torn, empty, gone] =
        [&b"torn"[..], b"empty", b"gone"].map(|bytes| put_large(&mut store, bytes));
    drop(store);
    for (digest, bytes) in [(torn, &b"to\0\0"[..]), (empty, b"")] {
        let path = file(dir.path(), &digest);
        fs::remove_file(&path).unwrap();
        fs::write(path, bytes).unwrap();
    }
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    fs::remove_file(file(dir.path(), &gone)).unwrap();
    for digest in [torn, empty, gone] {
        assert_eq!(store.read(&digest).unwrap(), None);
        assert_eq!(store.missing([digest]), [digest], "it is asked for again");
    }
    put_large(&mut store, b"torn");
    assert_eq!(store.read(&torn).unwrap().as_deref(), Some(&b"torn"[..]));
}

#[test]
fn a_damaged_pack_is_detected_when_read_and_its_blobs_are_requested_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let blobs = [&b"one"[..], b"two"];
    let digests = blobs.map(Digest::from_content);
    let damage = |store: &mut BlobStore, bytes: &dyn Fn(Vec<u8>) -> Vec<u8>| {
        take(store, ME, &blobs.map(whole)).unwrap();
        let [path] = &packs(dir.path())[..] else {
            panic!("one pack")
        };
        let before = fs::read(path).unwrap();
        fs::remove_file(path).unwrap();
        fs::write(path, bytes(before)).unwrap();
    };
    // Damage to the data, as after a power failure: the list is intact.
    damage(&mut store, &|mut bytes| {
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        bytes
    });
    drop(store);
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    assert_eq!(store.missing(digests), [], "nobody has looked");
    assert_eq!(store.read(&digests[0]).unwrap(), None);
    assert_eq!(store.missing(digests), digests);
    assert_eq!((packs(dir.path()).len(), store.usage().used), (0, 0));
    // A damaged or incomplete list is detected at the start.
    for cut in [0, 20, 60] {
        damage(&mut store, &|bytes| bytes[..cut].to_vec());
        drop(store);
        store = BlobStore::open(dir.path(), LIMIT).unwrap();
        assert_eq!(store.missing(digests), digests);
        assert_eq!(packs(dir.path()).len(), 0);
    }
}

#[test]
fn small_blobs_beside_a_piece_have_files_of_their_own() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let [front, back] = halves(b"a large blob");
    take(&mut store, ME, &[whole(b"small"), front]).unwrap();
    take(&mut store, ME, &[back, whole(b"another")]).unwrap();
    assert_eq!(packs(dir.path()).len(), 0);
    let all = [&b"small"[..], b"a large blob", b"another"];
    drop(store);
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    for bytes in all {
        assert_eq!(
            store.read(&Digest::from_content(bytes)).unwrap().as_deref(),
            Some(bytes)
        );
    }
}

#[test]
fn two_processes_do_not_share_a_store() {
    let dir = tempfile::tempdir().unwrap();
    let store = BlobStore::open(dir.path(), LIMIT).unwrap();
    assert_matches!(
        BlobStore::open(dir.path(), LIMIT),
        Err(BlobError::Locked(_))
    );
    drop(store);
    assert!(BlobStore::open(dir.path(), LIMIT).is_ok());
}

#[test]
fn other_files_in_the_directory_are_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("ab")).unwrap();
    fs::write(dir.path().join("ab/notes"), "x").unwrap();
    assert_eq!(BlobStore::open(dir.path(), LIMIT).unwrap().usage().blobs, 0);
    assert!(dir.path().join("ab/notes").exists());
}

const DAY: Duration = Duration::from_hours(24);

/// Opens the store again as if all its packs had last been used ten days ago.
fn ten_days_later(store: BlobStore, dir: &Path) -> BlobStore {
    drop(store);
    let then = SystemTime::now() - 10 * DAY;
    packs(dir)
        .iter()
        .for_each(|path| File::open(path).unwrap().set_modified(then).unwrap());
    BlobStore::open(dir, LIMIT).unwrap()
}

#[test]
fn old_blobs_expire_unless_they_are_pinned() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let all @ [old, used, pinned] = [b"1", b"2", b"3"].map(|bytes| put(&mut store, bytes));
    let mut store = ten_days_later(store, dir.path());
    store.missing([used]);
    store.pin([pinned]);
    store.expire(11 * DAY).unwrap();
    assert_eq!(store.usage().blobs, 3);
    store.expire(9 * DAY).unwrap();
    assert_eq!(
        (store.missing(all), packs(dir.path()).len()),
        (vec![old], 2)
    );
}

#[test]
fn after_compaction_one_blob_in_use_no_longer_keeps_its_pack() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let blobs = [&b"used"[..], b"stale", b"forgotten"];
    let digests = blobs.map(Digest::from_content);
    take(&mut store, ME, &blobs.map(whole)).unwrap();
    let mut store = ten_days_later(store, dir.path());
    store.missing([digests[0]]);
    store.compact().unwrap();
    drop(store);
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    assert_eq!((store.usage().blobs, packs(dir.path()).len()), (3, 2));
    store.expire(9 * DAY).unwrap();
    assert_eq!(store.missing(digests), digests[1..]);
    assert_eq!(store.read(&digests[0]).unwrap().as_deref(), Some(blobs[0]));
}

#[test]
fn small_packs_are_merged_without_the_damaged_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = BlobStore::open(dir.path(), LIMIT).unwrap();
    let digests: Vec<_> = (0..16).map(|number| put(&mut store, &[number])).collect();
    let mut store = ten_days_later(store, dir.path());
    let damaged = &packs(dir.path())[0];
    fs::remove_file(damaged).unwrap();
    fs::write(damaged, "torn").unwrap();
    store.compact().unwrap();
    assert_eq!(
        store.usage(),
        StoreUsage {
            blobs: 15,
            used: 4096,
            limit: LIMIT
        }
    );
    assert_eq!((packs(dir.path()).len(), incoming(dir.path())), (1, 0));
    let read = |digest: &&Digest| {
        store
            .read(digest)
            .unwrap()
            .is_some_and(|bytes| Digest::from_content(&bytes) == **digest)
    };
    assert_eq!(digests.iter().filter(read).count(), 15);
}

/// A small file system, unmounted when dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=64k", "tmpfs"])
            .arg(dir.path())
            .output()
            .unwrap();
        assert!(mount.status.success(), "{mount:?}");
        Self(dir)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).output();
    }
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_full_disk_is_this_machines_fault_and_no_corrupt_blob() {
    let disk = SmallDisk::new();
    let dir = disk.0.path();
    let mut store = BlobStore::open(dir, LIMIT).unwrap();
    // Bytes that zstd cannot make smaller.
    let mut large = vec![0; 200 << 10];
    fastrand::Rng::with_seed(1).fill(&mut large);
    let error = take(&mut store, ME, &[whole(&large)]).unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("; free some space on that disk"),
        "{error}"
    );
    let is_full = |error| matches!(error, BlobError::Disk(error) if error.is_disk_full());
    assert!(is_full(error));
    let [front, back] = halves(&large);
    let results = [front, back].map(|part| take(&mut store, ME, &[part]).map_err(is_full));
    assert!(results.contains(&Err(true)));
    assert_eq!(store.missing([Digest::from_content(&large)]).len(), 1);
    assert_eq!((store.usage().used, incoming(dir)), (0, 0));
    let small = put(&mut store, b"small");
    assert_eq!(store.read(&small).unwrap().as_deref(), Some(&b"small"[..]));
}
