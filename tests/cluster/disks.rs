//! Corruption on a peer's disk is repaired by the next run, and a full disk is cleaned up.

use std::assert_matches;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use flotilla_messages::Outcome;
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::work::{RemoteLeaseResult, WorkMessage};

use crate::blobs::noise;
use crate::harness::{Cluster, Polls};
use support::client::{Client, Files, lease};

/// More than a pack holds.
const LARGE: usize = 1_100_000;

type Damage = fn(&mut Vec<u8>);
/// The length was written, but not the last bytes.
const TORN: Damage = |bytes| bytes.iter_mut().rev().take(32).for_each(|byte| *byte = 0);
const CUT: Damage = |bytes| bytes.truncate(bytes.len() / 2);
const FLIPPED: Damage = |bytes| *bytes.last_mut().unwrap() ^= 1;

/// Changes a file in place.
fn spoil(path: &Path, damage: Damage) {
    let mut bytes = fs::read(path).unwrap();
    let mode = path.metadata().unwrap().permissions();
    damage(&mut bytes);
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    fs::write(path, bytes).unwrap();
    fs::set_permissions(path, mode).unwrap();
}

/// A peer that has run a client's test once.
struct Used {
    cluster: Cluster,
    files: Files,
}

impl Used {
    async fn new() -> Self {
        let mut cluster = Cluster::new(2);
        cluster.up(0).await;
        cluster.approve(0, 1).await;
        let files = Files::new(&[("look", "cksum large small | cmp - sums")]);
        fs::write(files.root().join("large"), noise(LARGE)).unwrap();
        fs::write(files.root().join("small"), noise(2000)).unwrap();
        let sums = Command::new("cksum")
            .args(["large", "small"])
            .current_dir(files.root())
            .output();
        fs::write(files.root().join("sums"), sums.unwrap().stdout).unwrap();
        let used = Self { cluster, files };
        assert_eq!(used.run().await.0, Outcome::Pass);
        used
    }

    /// Runs the test, and waits for the end of the job. Returns the outcome, and the number of
    /// blobs that were sent.
    async fn run(&self) -> (Outcome, usize) {
        let peers = &self.cluster.peers;
        let address = self.cluster.daemon(0).addresses().work;
        let mut client = Client::connect(peers[1].identity(), peers[0].fingerprint, address)
            .await
            .unwrap();
        client.ready(&self.files).await;
        client.say(WorkMessage::Assign(vec![lease(1, "look")]));
        let endings = client.endings(1).await;
        let RemoteLeaseResult::Judged(run) = &endings[&1] else {
            panic!("{endings:?}")
        };
        let wanted = client.wanted;
        client.done().await;
        let mut local = self.cluster.client(0).await;
        let mut polls = Polls::new();
        while local.overview().await.unwrap().load.waiting > 0 {
            assert!(polls.next().await, "the job does not end");
        }
        while fs::read_dir(self.path("work/tmp"))
            .unwrap()
            .next()
            .is_some()
        {
            assert!(polls.next().await, "a temporary directory is left");
        }
        (run.judgement.outcome, wanted)
    }

    async fn restart(&mut self) {
        self.cluster.down(0).await;
        self.cluster.up(0).await;
    }

    fn path(&self, path: &str) -> PathBuf {
        self.cluster.peers[0].home().path().join(path)
    }

    fn workspace(&self, path: &str) -> PathBuf {
        self.path(&format!(
            "work/{}/{path}",
            self.cluster.peers[1].fingerprint
        ))
    }

    fn blob(&self) -> PathBuf {
        let name = Digest::from_content(&noise(LARGE)).to_string();
        self.path(&format!("blobs/{}/{}", &name[..2], &name[2..]))
    }

    fn packs(&self) -> Vec<PathBuf> {
        fs::read_dir(self.path("blobs/packs"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect()
    }

    /// Damages a file of the workspace as a disk does: its stamp still matches the state.
    fn spoil_unseen(&self, name: &str, damage: Damage) {
        let path = self.workspace("root").join(name);
        let stamp = || {
            let meta = path.metadata().unwrap();
            let times = [
                (meta.mtime(), meta.mtime_nsec()),
                (meta.ctime(), meta.ctime_nsec()),
            ];
            let [mtime, ctime] = times.map(|(seconds, rest)| seconds * 1_000_000_000 + rest);
            postcard::to_vec(&(meta.ino(), meta.size(), mtime, ctime)).unwrap()
        };
        let before = stamp();
        spoil(&path, damage);
        let mut state = fs::read(self.workspace("state")).unwrap();
        state.truncate(state.len() - Digest::SIZE);
        let at = state
            .windows(before.len())
            .position(|bytes| bytes == before)
            .unwrap();
        state.splice(at..at + before.len(), stamp());
        state.extend(Digest::from_content(&state).0);
        fs::write(self.workspace("state"), state).unwrap();
    }
}

/// Regression: a cut blob made the peer refuse the tree for ever, and damage after the first check
/// was used.
async fn heals_in_the_store(damage: Damage) {
    let mut used = Used::new().await;
    for restarts in [false, true] {
        spoil(&used.blob(), damage);
        fs::remove_file(used.workspace("state")).unwrap();
        if restarts {
            used.restart().await;
        }
        assert_eq!(used.run().await, (Outcome::Pass, 1));
        assert!(fs::read(used.blob()).unwrap() == noise(LARGE));
    }
    used.cluster.end().await;
}

async fn heals_in_a_pack(damage: Damage) {
    let mut used = Used::new().await;
    let packs: Vec<_> = used
        .packs()
        .into_iter()
        .map(|path| (fs::read(&path).unwrap(), path))
        .collect();
    packs.iter().for_each(|(_, path)| spoil(path, damage));
    fs::remove_file(used.workspace("state")).unwrap();
    used.restart().await;
    assert_matches!(used.run().await, (Outcome::Pass, 1..));
    assert!(
        packs
            .iter()
            .all(|(before, path)| fs::read(path).ok().is_none_or(|now| now == *before))
    );
    used.cluster.end().await;
}

async fn heals_in_a_workspace(damage: Damage) {
    let used = Used::new().await;
    spoil(&used.workspace("root/large"), damage);
    assert_eq!(used.run().await, (Outcome::Pass, 0), "the stamp shows it");
    used.spoil_unseen("large", damage);
    used.spoil_unseen("small", damage);
    assert_eq!(
        used.run().await,
        (Outcome::Fail, 0),
        "only the result shows it"
    );
    assert_eq!(used.run().await, (Outcome::Pass, 0));
    assert!(!used.workspace("suspect").exists());
    used.cluster.end().await;
}

#[actix_rt::test]
async fn a_torn_blob_heals_in_the_store() {
    heals_in_the_store(TORN).await;
}

#[actix_rt::test]
async fn a_cut_blob_heals_in_the_store() {
    heals_in_the_store(CUT).await;
}

#[actix_rt::test]
async fn a_flipped_blob_heals_in_the_store() {
    heals_in_the_store(FLIPPED).await;
}

#[actix_rt::test]
async fn a_torn_blob_heals_in_a_pack() {
    heals_in_a_pack(TORN).await;
}

#[actix_rt::test]
async fn a_cut_blob_heals_in_a_pack() {
    heals_in_a_pack(CUT).await;
}

#[actix_rt::test]
async fn a_flipped_blob_heals_in_a_pack() {
    heals_in_a_pack(FLIPPED).await;
}

#[actix_rt::test]
async fn a_torn_blob_heals_in_a_workspace() {
    heals_in_a_workspace(TORN).await;
}

#[actix_rt::test]
async fn a_cut_blob_heals_in_a_workspace() {
    heals_in_a_workspace(CUT).await;
}

#[actix_rt::test]
async fn a_flipped_blob_heals_in_a_workspace() {
    heals_in_a_workspace(FLIPPED).await;
}

/// A mount, undone when dropped.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).output();
    }
}

#[actix_rt::test]
#[ignore = "needs root, namespaces"]
async fn a_workspace_of_another_client_makes_room_on_a_full_disk() {
    let used = Used::new().await;
    let work = Mounted(used.path("work"));
    let mount = Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=4m", "tmpfs"])
        .arg(&work.0)
        .output()
        .unwrap();
    assert!(mount.status.success(), "{mount:?}");
    let other = work.0.join(used.cluster.peers[0].fingerprint.to_string());
    // Too little room for the inputs, then none at all.
    for size in [7 << 19, 4 << 20] {
        fs::create_dir(&other).unwrap();
        fs::write(other.join("lock"), "").unwrap();
        fs::write(other.join("ballast"), vec![1; size]).unwrap();
        assert_eq!(used.run().await, (Outcome::Pass, 0));
        assert!(!other.exists());
        fs::remove_dir_all(used.workspace("")).unwrap();
    }
    drop(work);
    used.cluster.end().await;
}

#[actix_rt::test]
async fn verify_finds_damage_beside_a_daemon_before_a_test_does() {
    let used = Used::new().await;
    let verify = |code: i32| {
        let mut command = Command::new(support::peerd_path());
        let output = command
            .arg("--home")
            .arg(used.path(""))
            .arg("verify")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    // What a test may do is no damage.
    fs::write(used.workspace("root/small"), "changed").unwrap();
    assert!(verify(0).ends_with(" 0 damaged\nworkspaces: 5 files, 0 damaged\n"));
    let pack = used.packs().remove(0);
    spoil(&pack, TORN);
    spoil(&used.blob(), CUT);
    used.spoil_unseen("large", FLIPPED);
    let said = verify(1);
    let listed: Vec<_> = said
        .lines()
        .filter_map(|line| line.strip_prefix("  "))
        .map(PathBuf::from)
        .collect();
    assert_eq!(listed, [used.blob(), pack, used.workspace("root/large")]);
    assert_eq!(used.run().await.0, Outcome::Pass);
    verify(0);
    used.cluster.end().await;
}

#[actix_rt::test]
async fn a_deleted_cache_is_filled_again() {
    let used = Used::new().await;
    for dir in ["blobs", "work"] {
        fs::remove_dir_all(used.path(dir)).unwrap();
    }
    let (outcome, sent) = used.run().await;
    assert_eq!(outcome, Outcome::Pass);
    assert!(sent > 0);
    assert_eq!(used.run().await, (Outcome::Pass, 0));
    used.cluster.end().await;
}

#[actix_rt::test]
async fn a_small_run_leaves_the_workspace_of_a_large_one_alone() {
    let used = Used::new().await;
    let many = used.files.root().join("many");
    fs::create_dir(&many).unwrap();
    for number in 0..100 {
        fs::write(many.join(number.to_string()), "").unwrap();
    }
    assert_eq!(used.run().await.0, Outcome::Pass);
    fs::remove_dir_all(many).unwrap();
    assert_eq!(used.run().await.0, Outcome::Pass);
    let mut workspaces = fs::read_dir(used.path("work")).unwrap();
    assert!(workspaces.any(|entry| entry.unwrap().path().join("root/many/99").exists()));
    used.cluster.end().await;
}
