//! Measures the memory use of a process from outside, while it runs.
//!
//! The kernel only keeps a process's peak values (VmHWM, VmPeak) until it exits; a zombie has
//! neither. So they are sampled while the process runs, at growing intervals: after 5, 10, 20, 40
//! ... ms, and then five times a second. They are also sampled when the process prints something,
//! and before it is killed at its deadline. A process that exits within 5 ms is missed completely.
//! For others, memory first used after the last sample is missed, which covers at most half their
//! run time and at most the last 0.2 s. Children are never counted, such as an engine behind a
//! wrapper that waits for it.
//!
//! A process that exits immediately costs nothing. One that runs for 30 ms costs 0.2 ms of CPU
//! time, which adds up, so memory is only measured on request (V8: `log_process_stats`).
//! V8 (13.8 process_utils.py) samples a process's current use every 0.2 s.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use flotilla_messages::Memory;
use rustix::process::Pid;

/// The age of a process at the first reading, and the minimum time between two readings.
const MIN_INTERVAL: Duration = Duration::from_millis(5);
/// The maximum time between two readings.
const MAX_INTERVAL: Duration = Duration::from_millis(200);

/// The memory readings of one process.
pub(super) struct Meter {
    /// `None` if memory should not be measured.
    source: Option<MemorySource>,
    begun: Instant,
    last: Instant,
    next: Instant,
    seen: Memory,
}

impl Meter {
    /// Creates the meter of a process that was started at `begun`. Nothing is read unless `wanted`.
    pub(super) fn new(pid: Pid, begun: Instant, wanted: bool) -> Self {
        let source = wanted.then_some(MemorySource {
            pid,
            file: None,
            is_readable: true,
        });
        let seen = Memory::default();
        Self {
            source,
            begun,
            last: begun,
            next: begun + MIN_INTERVAL,
            seen,
        }
    }

    /// Returns the time until the next reading; `None` if none is planned.
    pub(super) fn time_to_next_reading(&self, now: Instant) -> Option<Duration> {
        let is_readable = self
            .source
            .as_ref()
            .is_some_and(|source| source.is_readable);
        is_readable.then(|| self.next.saturating_duration_since(now))
    }

    /// Takes a reading if one is due, or if the process has printed something and the last reading
    /// is not too recent.
    pub(super) fn read_if_due(&mut self, now: Instant, printed: bool, buffer: &mut [u8]) {
        if now >= self.next || printed && now >= self.last + MIN_INTERVAL {
            self.read(now, buffer);
        }
    }

    /// Reads the memory use of the process now.
    pub(super) fn read(&mut self, now: Instant, buffer: &mut [u8]) {
        if let Some(found) = self.source.as_mut().and_then(|source| source.read(buffer)) {
            self.seen = self.seen.max(found);
        }
        self.last = now;
        self.next = now
            + now
                .saturating_duration_since(self.begun)
                .clamp(MIN_INTERVAL, MAX_INTERVAL);
    }

    /// Returns the highest values seen.
    pub(super) fn seen(&self) -> Memory {
        self.seen
    }
}

/// `/proc/PID/status`, opened at the first reading. The handle keeps referring to that process even
/// if its PID is reused.
struct MemorySource {
    pid: Pid,
    file: Option<File>,
    is_readable: bool,
}

impl MemorySource {
    /// Returns the peak values that the kernel has recorded, or `None` if the process has exited.
    fn read(&mut self, buffer: &mut [u8]) -> Option<Memory> {
        let found = self.try_read(buffer);
        self.is_readable = found.is_some();
        found
    }

    fn try_read(&mut self, buffer: &mut [u8]) -> Option<Memory> {
        let file = match &self.file {
            Some(file) => file,
            None => self
                .file
                .insert(File::open(format!("/proc/{}/status", self.pid)).ok()?),
        };
        let length = file.read_at(buffer, 0).ok()?;
        parse_status(buffer.get(..length)?)
    }
}

/// Parses the two lines `VmPeak:    6228 kB` and `VmHWM:    3952 kB`.
fn parse_status(status: &[u8]) -> Option<Memory> {
    let bytes = |name: &[u8]| {
        let line = status
            .split(|byte| *byte == b'\n')
            .find_map(|line| line.strip_prefix(name))?;
        let kib: u64 = std::str::from_utf8(line)
            .ok()?
            .trim()
            .strip_suffix(" kB")?
            .trim()
            .parse()
            .ok()?;
        kib.checked_mul(1024)
    };
    Some(Memory {
        max_rss: bytes(b"VmHWM:")?,
        max_vms: bytes(b"VmPeak:")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_come_ever_less_often_but_five_times_a_second() {
        let begun = Instant::now();
        let mut meter = Meter::new(rustix::process::getpid(), begun, true);
        let mut buffer = [0; 4096];
        let ms = Duration::from_millis;
        let mut now = begun;
        let mut looks = Vec::new();
        for _ in 0..9 {
            now += meter.time_to_next_reading(now).unwrap_or(ms(0));
            meter.read_if_due(now, false, &mut buffer);
            looks.push((now - begun).as_millis());
        }
        assert_eq!(looks, [5, 10, 20, 40, 80, 160, 320, 520, 720]);
        meter.read_if_due(now + ms(4), true, &mut buffer);
        assert_eq!(meter.last, now, "not again so soon");
        meter.read_if_due(now + ms(5), true, &mut buffer);
        assert_eq!(meter.last, now + ms(5));
    }

    #[test]
    fn nothing_is_looked_at_that_nobody_wants_to_know() {
        let now = Instant::now();
        let mut meter = Meter::new(rustix::process::getpid(), now, false);
        meter.read(now, &mut [0; 4096]);
        assert_eq!(
            (meter.time_to_next_reading(now), meter.seen()),
            (None, Memory::default())
        );
    }

    #[test]
    fn both_lines_are_read_in_bytes() {
        let status =
            b"Name:\tsh\nVmPeak:\t    2808 kB\nVmSize:\t 2800 kB\nVmHWM:\t    1640 kB\nVmRSS:\t 9 kB\n";
        assert_eq!(
            parse_status(status),
            Some(Memory {
                max_rss: 1640 << 10,
                max_vms: 2808 << 10
            })
        );
    }

    #[test]
    fn a_zombie_has_none_and_nonsense_is_none() {
        assert_eq!(
            parse_status(b"Name:\tsh\nState:\tZ (zombie)\nThreads:\t1\n"),
            None
        );
        assert_eq!(
            parse_status(b"VmPeak:\tx kB\nVmHWM:\t 99999999999999999999 kB\n"),
            None
        );
        assert_eq!(parse_status(b""), None);
    }

    #[test]
    fn this_process_takes_something() {
        let mut source = MemorySource {
            pid: rustix::process::getpid(),
            file: None,
            is_readable: true,
        };
        let found = source.read(&mut [0; 4096]).unwrap();
        assert!(
            found.max_rss > 1 << 20 && found.max_vms >= found.max_rss,
            "{found:?}"
        );
        assert_eq!(source.read(&mut [0; 20]), None, "cut before the lines");
        assert!(!source.is_readable);
    }
}
