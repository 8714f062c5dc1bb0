//! The supervisor's periodic check of a job's limits.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use flotilla_os::files::DiskSpace;
use flotilla_os::unix_nanos;
use rustix::fs::statvfs;
use walkdir::WalkDir;

use super::board::MemoryBoard;
use super::job_limits::JobLimits;
use super::memory;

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

/// Checks the job that consists of this process's descendants.
pub(crate) struct LimitWatch<'a> {
    limits: &'a JobLimits,
    /// The directories that tests write to, on one disk.
    dirs: &'a [OsString],
    begun: Instant,
    /// The same by the clock of files, in nanoseconds since the epoch.
    begun_at: i64,
    /// The bytes that the job may have written: those last counted, plus every loss of free space since.
    written: u64,
    /// The free bytes at the last check.
    free: u64,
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
            let device = |path: &std::path::Path| path.metadata().map(|meta| meta.dev()).ok();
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
        let left = others.iter().copied().fold(limit, u64::saturating_sub);
        let used = files + memory::used(left.saturating_sub(files));
        if used > limit {
            return Err(Excess::Memory(limit));
        }
        self.board.iter().for_each(|board| board.post(used));
        let is_largest = used > left && others.iter().all(|other| *other <= used);
        self.largest = if is_largest { self.largest + 1 } else { 0 };
        // The others measure exactly only once they have seen that memory is short.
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
        // Others write to this disk too, so free space only says when counting is worthwhile.
        if self.written > self.limits.disk {
            self.written = self.count_written();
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
