//! The supervisor's periodic check of a job's limits. Where the job has no cgroup, this includes measuring its memory
//! through /proc, and comparing it with that of the other jobs.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_os::files::DiskSpace;
use flotilla_os::linux::procfs;
use flotilla_os::unix_nanos;
use rustix::fs::{MemfdFlags, fstat, memfd_create, statvfs};
use walkdir::WalkDir;

use super::JobLimits;

/// The limit that has ended a job. Sizes are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Excess {
    #[error("the job used more than {} MiB of memory (work.max-memory)", .0 >> 20)]
    Memory(u64),
    #[error("all jobs together used more than {} MiB of memory (work.max-memory)", .0 >> 20)]
    SharedMemory(u64),
    #[error("the job wrote more than {} MiB of files (work.max-disk)", .0 >> 20)]
    Disk(u64),
    #[error("the disk is almost full: less than {} MiB are free (work.min-free-disk)", .0.div_ceil(1 << 20))]
    FreeDisk(u64),
    #[error("the job took more than {} s (work.max-job-seconds)", .0.as_secs())]
    Time(Duration),
}

/// The least time between two counts of a job's files that no loss of free space has called for.
const MIN_COUNT_PAUSE: Duration = Duration::from_secs(1);
/// In a large tree, that time is so many times as long as a count, which then takes a fiftieth of a processor.
const COUNT_PAUSE_FACTOR: u32 = 50;

/// Checks the job that consists of this process's descendants.
pub(crate) struct LimitWatch<'a> {
    limits: &'a JobLimits,
    /// The directories that tests write to, on one disk.
    dirs: &'a [OsString],
    begun: Instant,
    /// The start by the clock of files, in nanoseconds since the epoch.
    begun_at: i64,
    /// The bytes that the job may have written: those last counted, plus every loss of free space since.
    written: u64,
    /// The free bytes at the last check.
    free: u64,
    /// When the files are counted at the latest.
    next_count: Instant,
    board: Option<MemoryBoard>,
    /// Number of checks in a row at which all jobs used too much memory, and this one the most.
    largest: u32,
}

impl<'a> LimitWatch<'a> {
    /// The time between two checks.
    pub const EVERY: Duration = Duration::from_millis(200);

    /// Begins to watch a job that has not started yet.
    pub fn new(limits: &'a JobLimits, dirs: &'a [OsString]) -> Self {
        // The clock of files lags by up to 10 ms.
        let begun_at = unix_nanos() - 10_000_000;
        let board = limits.board.as_deref().map(MemoryBoard::new);
        Self {
            limits,
            dirs,
            begun: Instant::now(),
            begun_at,
            written: 0,
            free: 0,
            next_count: Instant::now() + MIN_COUNT_PAUSE,
            board,
            largest: 0,
        }
    }

    /// Checks all limits. `root` is a path of the job's own root directory, if it has one.
    pub fn check(&mut self, root: Option<PathBuf>) -> Result<(), Excess> {
        let time = self.limits.time;
        if self.begun.elapsed() > time {
            return Err(Excess::Time(time));
        }
        if self.limits.cgroups.is_none() {
            // Until the job process has changed its root, the path leads to that of the machine.
            let device = |path: &Path| path.metadata().map(|meta| meta.dev()).ok();
            let tmpfs = root
                .filter(|root| device(root) != device("/".as_ref()))
                .and_then(|root| statvfs(root).ok());
            let files = tmpfs.map_or(0, |tmpfs| (tmpfs.f_blocks - tmpfs.f_bfree) * tmpfs.f_frsize);
            self.check_memory(files)?;
        }
        self.check_disk()
    }

    /// `files` is the number of bytes in the job's own `/tmp`.
    fn check_memory(&mut self, files: u64) -> Result<(), Excess> {
        let limit = self.limits.memory;
        let others = self
            .board
            .as_ref()
            .map(MemoryBoard::others)
            .unwrap_or_default();
        // All jobs share one limit. An exact measurement is slow, so one is made only if this job may exceed what is left.
        let left = others.iter().copied().fold(limit, u64::saturating_sub);
        let used = files + memory_used(left.saturating_sub(files));
        if used > limit {
            return Err(Excess::Memory(limit));
        }
        if let Some(board) = &self.board {
            board.post(used);
        }
        // If the jobs exceed the limit only together, the largest gives way. Each supervisor decides that for its own job.
        let is_largest = used > left && others.iter().all(|other| *other <= used);
        self.largest = if is_largest { self.largest + 1 } else { 0 };
        // The others measure exactly only once they have seen that memory is short. So their figures may be too high at
        // first, and the decision waits for two more checks.
        if self.largest > 2 {
            Err(Excess::SharedMemory(limit))
        } else {
            Ok(())
        }
    }

    fn check_disk(&mut self) -> Result<(), Excess> {
        let disk = self
            .dirs
            .first()
            .and_then(|dir| DiskSpace::measure(dir, self.limits.free_disk));
        let Some(DiskSpace { free, floor }) = disk else {
            return Ok(());
        };
        if free < floor {
            return Err(Excess::FreeDisk(floor));
        }
        self.written += self.free.saturating_sub(free);
        self.free = free;
        // A loss of free space is only a reason to count early. It may be that of others, and others who free space hide it.
        let start = Instant::now();
        if self.written > self.limits.disk || start >= self.next_count {
            self.written = self.count_written();
            let pause = start.elapsed() * COUNT_PAUSE_FACTOR;
            self.next_count = Instant::now() + pause.max(MIN_COUNT_PAUSE);
        }
        if self.written > self.limits.disk {
            Err(Excess::Disk(self.limits.disk))
        } else {
            Ok(())
        }
    }

    /// Returns the bytes on disk of all files that have changed since the job began.
    fn count_written(&self) -> u64 {
        let files = self
            .dirs
            .iter()
            .flat_map(WalkDir::new)
            .flatten()
            .flat_map(|entry| entry.metadata());
        let changed =
            files.filter(|file| file.ctime() * 1_000_000_000 + file.ctime_nsec() >= self.begun_at);
        changed.map(|file| file.blocks() * 512).sum()
    }
}

/// A file that was not written for this long is that of a supervisor that was killed.
const STALE: Duration = Duration::from_secs(10);

/// Lets the supervisors of a daemon see how much memory each other's jobs use. The path is this supervisor's file, in a
/// directory with one for each job, which tests cannot reach. If the disk fails, each job has only its own limit.
struct MemoryBoard(PathBuf);

impl MemoryBoard {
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

    /// Returns the bytes that each other job uses.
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

impl Drop for MemoryBoard {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns the bytes that the descendants use together. A result of at most `limit` may be too high.
fn memory_used(limit: u64) -> u64 {
    let processes = descendants();
    let files = memory_files(&processes);
    // PSS divides a shared page among its users. Reading it walks the page tables, so the upper bound comes first.
    let proportional = |(thread, resident): &(PathBuf, u64)| {
        sum(&thread.join("smaps_rollup"), &["Pss:", "SwapPss:"])
            .or_else(|| thread.exists().then_some(*resident))
            .unwrap_or(0)
    };
    let upper_bound = files + processes.iter().map(|(_, resident)| resident).sum::<u64>();
    if upper_bound <= limit {
        upper_bound
    } else {
        files + processes.iter().map(proportional).sum::<u64>()
    }
}

/// Returns, for each descendant, the directory of one of its threads and its resident and swapped bytes.
fn descendants() -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    let mut open = procfs::own_children();
    while let Some(pid) = open.pop() {
        let threads = fs::read_dir(format!("/proc/{pid}/task"))
            .into_iter()
            .flatten()
            .flatten();
        let threads: Vec<_> = threads.map(|entry| entry.path()).collect();
        open.extend(threads.iter().flat_map(|thread| procfs::children(thread)));
        // The main thread shows nothing if it has ended before the others.
        found.extend(threads.into_iter().find_map(|thread| {
            sum(&thread.join("status"), &["VmRSS:", "VmSwap:"]).map(|resident| (thread, resident))
        }));
    }
    found
}

/// Returns the bytes in open files of memfd_create(2), which take memory without being mapped.
fn memory_files(processes: &[(PathBuf, u64)]) -> u64 {
    let Ok(sample) = memfd_create(c"sample", MemfdFlags::CLOEXEC).and_then(fstat) else {
        return 0;
    };
    let open = processes
        .iter()
        .flat_map(|(thread, _)| fs::read_dir(thread.join("fd")))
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

/// Adds up lines such as `Pss:  12 kB`, in bytes. `None` if the file has no such line.
fn sum(file: &Path, keys: &[&str]) -> Option<u64> {
    // The name of a process need not be UTF-8.
    let bytes = fs::read(file).ok()?;
    let value = |line: &str| {
        let rest = keys.iter().find_map(|key| line.strip_prefix(key))?;
        rest.split_whitespace().next()?.parse::<u64>().ok()
    };
    String::from_utf8_lossy(&bytes)
        .lines()
        .filter_map(value)
        .reduce(|a, b| a + b)
        .map(|kib| kib << 10)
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
        watch.next_count = Instant::now();
        assert_eq!(watch.check_disk(), Err(Excess::Disk(1 << 20)));
    }
}
