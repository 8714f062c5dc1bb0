//! The supervisor's periodic check of a job's limits. If the job has no cgroup, this includes
//! measuring its memory through /proc and comparing it with that of the other jobs.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_os::files::DiskSpace;
use flotilla_os::linux::memory::{ProcessMemory, total_memory};
use flotilla_os::linux::procfs;
use flotilla_os::unix_nanos;
use rustix::fs::{MemfdFlags, fstat, memfd_create, statvfs};
use walkdir::os::unix::MetadataExt as _;
use walkdir::{DirEntry, WalkDir};

use super::JobLimits;

/// The limit that a job exceeded. Sizes are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LimitExceeded {
    #[error("the job used more than {} MiB of memory (work.max-memory)", .0 >> 20)]
    Memory(u64),
    #[error("all jobs together used more than {} MiB of memory (work.max-memory)", .0 >> 20)]
    CombinedMemory(u64),
    #[error("the job wrote more than {} MiB of files (work.max-disk)", .0 >> 20)]
    Disk(u64),
    #[error("the disk is almost full: less than {} MiB are free (work.min-free-disk)", .0.div_ceil(1 << 20))]
    FreeDisk(u64),
    #[error("the job took more than {} s (work.max-job-seconds)", .0.as_secs())]
    Time(Duration),
}

/// The minimum interval between routine scans of a job's files. A drop in free space can trigger an
/// earlier one.
const MIN_SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// In a large tree, the interval is this multiple of a scan's duration, which limits scanning to a
/// fiftieth of a core.
const SCAN_INTERVAL_FACTOR: u32 = 50;
/// The number of directories that a scan keeps open, however deep the tree is.
const MAX_OPEN_DIRECTORIES: usize = 10;

/// Checks the limits of the job formed by this process's descendants.
pub(crate) struct LimitWatch<'a> {
    limits: &'a JobLimits,
    /// The directories that tests write to, on one disk.
    dirs: &'a [OsString],
    begun: Instant,
    /// The start time according to the file timestamp clock, in nanoseconds since the epoch.
    begun_at: i64,
    /// An estimate of the bytes that the job has written: the last scan's total, plus every drop in
    /// free space since.
    written: u64,
    /// The free bytes at the last check.
    free: u64,
    /// The deadline for the next scan of the files.
    next_scan: Instant,
    board: Option<SharedMemoryUsage>,
    /// The number of consecutive checks at which the jobs together exceeded the memory limit and
    /// this one was the largest.
    checks_as_largest: u32,
}

impl<'a> LimitWatch<'a> {
    /// The interval between checks.
    pub const INTERVAL: Duration = Duration::from_millis(200);

    /// Creates a watch for a job that has not started yet.
    pub fn new(limits: &'a JobLimits, dirs: &'a [OsString]) -> Self {
        // File timestamps lag the system clock by up to 10 ms, so backdate the start to avoid
        // missing early writes.
        let begun_at = unix_nanos() - 10_000_000;
        let board = limits.board.as_deref().map(SharedMemoryUsage::new);
        Self {
            limits,
            dirs,
            begun: Instant::now(),
            begun_at,
            written: 0,
            free: 0,
            next_scan: Instant::now() + MIN_SCAN_INTERVAL,
            board,
            checks_as_largest: 0,
        }
    }

    /// Checks all limits. `root` is a path to the job's private root directory, if it has one.
    pub fn check(&mut self, root: Option<PathBuf>) -> Result<(), LimitExceeded> {
        let time = self.limits.time;
        if self.begun.elapsed() > time {
            return Err(LimitExceeded::Time(time));
        }
        if self.limits.cgroups.is_none() {
            // Until the job process has changed its root, this path leads to the machine's root,
            // whose files must not be counted.
            let device = |path: &Path| path.metadata().map(|meta| meta.dev()).ok();
            let tmpfs = root
                .filter(|root| device(root) != device("/".as_ref()))
                .and_then(|root| statvfs(root).ok());
            let tmpfs_bytes =
                tmpfs.map_or(0, |tmpfs| (tmpfs.f_blocks - tmpfs.f_bfree) * tmpfs.f_frsize);
            self.check_memory(tmpfs_bytes)?;
        }
        self.check_disk()
    }

    /// Checks the memory limit, and publishes this job's use to the other jobs. `tmpfs_bytes` is
    /// the number of bytes in the job's private `/tmp`.
    fn check_memory(&mut self, tmpfs_bytes: u64) -> Result<(), LimitExceeded> {
        let limit = self.limits.memory;
        let others = self
            .board
            .as_ref()
            .map(SharedMemoryUsage::others)
            .unwrap_or_default();
        // All jobs share one limit. An exact measurement is slow, so only take one if this job may
        // exceed what is left.
        let left = others.iter().copied().fold(limit, u64::saturating_sub);
        let used = tmpfs_bytes + memory_used(left.saturating_sub(tmpfs_bytes));
        if used > limit {
            return Err(LimitExceeded::Memory(limit));
        }
        if let Some(board) = &self.board {
            board.post(used);
        }
        // If the jobs only exceed the limit together, the largest is terminated. Each supervisor
        // decides this for its own job.
        let is_largest = used > left && others.iter().all(|other| *other <= used);
        self.checks_as_largest = if is_largest {
            self.checks_as_largest + 1
        } else {
            0
        };
        // The other supervisors only measure exactly once they see that memory is short, so their
        // figures may be too high at first. Wait two more checks before deciding.
        if self.checks_as_largest > 2 {
            Err(LimitExceeded::CombinedMemory(limit))
        } else {
            Ok(())
        }
    }

    fn check_disk(&mut self) -> Result<(), LimitExceeded> {
        let disk = self
            .dirs
            .first()
            .and_then(|dir| DiskSpace::measure(dir, self.limits.free_disk));
        let Some(DiskSpace { free, floor }) = disk else {
            return Ok(());
        };
        if free < floor {
            return Err(LimitExceeded::FreeDisk(floor));
        }
        self.written += self.free.saturating_sub(free);
        self.free = free;
        // A drop in free space only triggers an early scan. It is not proof: other processes may
        // cause it, or hide it by freeing space.
        let start = Instant::now();
        if self.written > self.limits.disk || start >= self.next_scan {
            self.written = self.count_written();
            let pause = start.elapsed() * SCAN_INTERVAL_FACTOR;
            self.next_scan = Instant::now() + pause.max(MIN_SCAN_INTERVAL);
        }
        if self.written > self.limits.disk {
            Err(LimitExceeded::Disk(self.limits.disk))
        } else {
            Ok(())
        }
    }

    /// Returns the disk usage in bytes of all files that changed since the job started.
    fn count_written(&self) -> u64 {
        let files = self
            .dirs
            .iter()
            .flat_map(|dir| entries_below(dir.as_ref()))
            .flat_map(|entry| entry.metadata());
        let changed =
            files.filter(|file| file.ctime() * 1_000_000_000 + file.ctime_nsec() >= self.begun_at);
        changed.map(|file| file.blocks() * 512).sum()
    }
}

/// Returns a directory that a job has written, and everything readable below it.
fn entries_below(dir: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    // Metadata is read by path, so entries whose paths reach `PATH_MAX` can't be measured. Skipping
    // them also stops a job from stalling all limit checks with a very deep tree, in which each
    // entry copies its whole path.
    let is_measurable = |entry: &DirEntry| entry.path().as_os_str().len() < libc::PATH_MAX as usize;
    WalkDir::new(dir)
        .max_open(MAX_OPEN_DIRECTORIES)
        .into_iter()
        .filter_entry(is_measurable)
        .flatten()
}

/// A file that has not been updated for this long belongs to a supervisor that was killed.
const STALE: Duration = Duration::from_secs(10);

/// Lets a daemon's supervisors see each other's memory use. The path is this supervisor's file, in
/// a directory that has one file per job and that tests cannot reach. If the files cannot be read
/// or written, the limit applies to each job individually.
struct SharedMemoryUsage(PathBuf);

impl SharedMemoryUsage {
    fn new(dir: &OsStr) -> Self {
        let _ = fs::create_dir(dir);
        Self(Path::new(dir).join(std::process::id().to_string()))
    }

    /// Publishes the bytes that this job uses.
    fn post(&self, bytes: u64) {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.0);
        let _ = file.and_then(|file| file.write_all_at(&bytes.to_le_bytes(), 0));
    }

    /// Returns the bytes that each other job uses, and deletes [stale](STALE) files.
    fn others(&self) -> Vec<u64> {
        let entries = self.0.parent().into_iter().flat_map(fs::read_dir).flatten();
        let mut others = Vec::new();
        for path in entries.flatten().map(|entry| entry.path()) {
            let modified = path.metadata().and_then(|file| file.modified());
            if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > STALE)) {
                let _ = fs::remove_file(path);
            } else if path != self.0
                && let Ok(bytes) = flotilla_os::read(&path)
                && let Ok(number) = bytes.try_into()
            {
                others.push(u64::from_le_bytes(number));
            }
        }
        others
    }
}

impl Drop for SharedMemoryUsage {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns the total memory use of all descendants in bytes. A result at or below `exact_above` may
/// be an overestimate.
fn memory_used(exact_above: u64) -> u64 {
    let processes = ProcessMemory::of_trees(procfs::own_children());
    let memfd_total = memfd_bytes(&processes);
    memfd_total + total_memory(&processes, exact_above.saturating_sub(memfd_total))
}

/// Returns the bytes in open memfd_create(2) files, which use memory even when they are not mapped.
fn memfd_bytes(processes: &[ProcessMemory]) -> u64 {
    let Ok(sample) = memfd_create(c"sample", MemfdFlags::CLOEXEC).and_then(fstat) else {
        return 0;
    };
    let open = processes
        .iter()
        .flat_map(|process| fs::read_dir(process.thread_dir.join("fd")))
        .flatten()
        .flatten();
    let files = open
        .flat_map(|entry| fs::metadata(entry.path()))
        .filter(|file| file.dev() == sample.st_dev);
    files
        .map(|file| (file.ino(), file.blocks() * 512))
        .collect::<BTreeMap<_, _>>()
        .values()
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_counted_although_others_free_as_much_as_the_job_writes() {
        let dir = tempfile::tempdir().unwrap();
        let dirs = [dir.path().into()];
        let limits = JobLimits {
            disk: 1 << 20,
            free_disk: 0,
            ..JobLimits::for_slots(1)
        };
        let mut watch = LimitWatch::new(&limits, &dirs);
        let bytes = vec![1; 2 << 20];
        fs::write(dir.path().join("file"), bytes).unwrap();
        // The watch has seen no free space yet, so it sees no loss of it.
        watch.next_scan = Instant::now();
        assert_eq!(watch.check_disk(), Err(LimitExceeded::Disk(1 << 20)));
    }

    #[test]
    fn a_scan_of_a_deep_tree_keeps_few_directories_open() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        let deepest = top.join("d/".repeat(5 * MAX_OPEN_DIRECTORIES));
        fs::create_dir_all(&deepest).unwrap();
        fs::write(deepest.join("file"), "").unwrap();

        let mut entries = entries_below(&top);
        assert!(entries.any(|entry| entry.file_name() == "file"));
        let open = fs::read_dir("/proc/self/fd")
            .unwrap()
            .flat_map(|descriptor| descriptor?.path().read_link())
            .filter(|target| target.starts_with(&top))
            .count();
        assert!((1..=MAX_OPEN_DIRECTORIES).contains(&open), "{open}");
    }

    #[test]
    fn a_scan_ends_where_paths_get_too_long() {
        let dir = tempfile::tempdir().unwrap();
        let half = format!("{}/", "d".repeat(250)).repeat(10);
        let [upper, lower] = ["upper", "lower"].map(|name| dir.path().join(name));
        fs::create_dir_all(upper.join(&half)).unwrap();
        fs::create_dir_all(lower.join(&half)).unwrap();
        fs::rename(lower, upper.join(&half).join("lower")).unwrap();

        let entries = Vec::from_iter(entries_below(&upper));
        assert!(entries.iter().any(|entry| entry.file_name() == "lower"));
        assert!(entries.iter().all(|entry| entry.metadata().is_ok()));
    }
}
