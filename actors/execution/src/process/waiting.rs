//! Waits for a process, its output, and the order to stop.

use std::io;
use std::os::fd::BorrowedFd;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::capture::{PipeRead, Stream};
use super::stop_signal::{StopSignal, StopStage};

/// How long the pipes are read after the leader's end. Only a grandchild that keeps writing makes it take this long.
const DRAIN: Duration = Duration::from_millis(200);
/// The maximum time between two readings of output that goes to files.
pub(super) const READ_FILES: Duration = Duration::from_millis(100);
/// How long a spawn is retried while the system is short of processes, memory or descriptors.
const SHORTAGE: Duration = Duration::from_secs(10);

/// Retries `attempt` while the system is short of something that ending processes give back (a test may have used it
/// all), or while a process still has the program open for writing. Returns `None` if the switch was turned meanwhile.
pub(super) fn patiently<T>(
    stop_signal: &StopSignal,
    mut attempt: impl FnMut() -> io::Result<T>,
) -> io::Result<Option<T>> {
    let begun = Instant::now();
    let mut pause = Duration::from_millis(1);
    loop {
        let error = match attempt() {
            Ok(done) => return Ok(Some(done)),
            Err(error) => error,
        };
        let passing = matches!(
            Errno::from_io_error(&error),
            Some(
                Errno::AGAIN
                    | Errno::NOMEM
                    | Errno::MFILE
                    | Errno::NFILE
                    | Errno::TXTBSY
                    | Errno::INTR
            )
        );
        if !passing || begun.elapsed() >= SHORTAGE {
            return Err(error);
        }
        let mut stop_signal = [PollFd::from_borrowed_fd(
            stop_signal.descriptor(),
            PollFlags::IN,
        )];
        if poll(&mut stop_signal, Some(&timespec(pause))).is_ok_and(|ready| ready > 0) {
            return Ok(None);
        }
        pause = (pause * 2).min(Duration::from_millis(200));
    }
}

/// What poll found.
pub(super) struct Ready {
    pub ended: bool,
    pub stop_signal: bool,
    pub streams: [bool; 2],
}

/// Waits until there is something to do, at most for `timeout`. If a signal interrupts that, polls without waiting.
pub(super) fn wait(
    end: BorrowedFd<'_>,
    stop_signal: &StopSignal,
    streams: &[Stream<'_>; 2],
    timeout: Option<Duration>,
) -> Result<Ready, Errno> {
    let awaited = |descriptor| PollFd::from_borrowed_fd(descriptor, PollFlags::IN);
    // In place of a stream that has ended, the end of the process is polled twice.
    let [out, err] = [&streams[0], &streams[1]].map(Stream::pipe);
    let mut list = [
        awaited(end),
        awaited(stop_signal.descriptor()),
        awaited(out.unwrap_or(end)),
        awaited(err.unwrap_or(end)),
    ];
    let mut timeout = timeout.map(timespec);
    while let Err(errno) = poll(&mut list, timeout.as_ref()) {
        if errno != Errno::INTR {
            return Err(errno);
        }
        timeout = Some(Timespec::default());
    }
    let [ended, stop_signal, out_ready, err_ready] = list.map(|item| !item.revents().is_empty());
    Ok(Ready {
        ended,
        stop_signal,
        streams: [out_ready && out.is_some(), err_ready && err.is_some()],
    })
}

/// Reads until both pipes end and nothing `goes_on`, or the time has come. Returns whether the run was stopped meanwhile.
/// Returns at once if the process must be killed.
pub(super) fn read_until(
    until: Instant,
    stop_signal: &StopSignal,
    streams: &mut [Stream<'_>; 2],
    buffer: &mut [u8],
    goes_on: &dyn Fn() -> bool,
) -> bool {
    let mut stopped = false;
    while streams.iter().any(|stream| stream.pipe().is_some()) || goes_on() {
        let rest = until
            .saturating_duration_since(stop_signal.clock.now())
            .min(READ_FILES);
        // In place of a stream that has ended, the switch is polled twice.
        let Ok(ready) = wait(stop_signal.descriptor(), stop_signal, streams, Some(rest)) else {
            break;
        };
        if ready.stop_signal {
            let stage = stop_signal.stage();
            stopped |= stage > StopStage::Run;
            if stage == StopStage::Kill {
                break;
            }
        }
        read_ready(streams, ready.streams, buffer);
        if rest.is_zero() {
            break;
        }
    }
    stopped
}

/// Reads once from each pipe that is ready, and what files have gained.
pub(super) fn read_ready(streams: &mut [Stream<'_>; 2], ready: [bool; 2], buffer: &mut [u8]) {
    for (stream, ready) in streams.iter_mut().zip(ready) {
        if ready {
            stream.read(buffer);
        }
        stream.read_file(buffer);
    }
}

/// Reads what is in the pipes, without waiting for more.
pub(super) fn drain(
    end: BorrowedFd<'_>,
    stop_signal: &StopSignal,
    streams: &mut [Stream<'_>; 2],
    buffer: &mut [u8],
) {
    let until = Instant::now() + DRAIN;
    let Ok(ready) = wait(end, stop_signal, streams, Some(Duration::ZERO)) else {
        return;
    };
    for (stream, readable) in streams.iter_mut().zip(ready.streams) {
        stream.read_file(buffer);
        let mut more = readable;
        while more {
            more = stream.read(buffer) == PipeRead::Some && Instant::now() < until;
        }
    }
}

fn timespec(duration: Duration) -> Timespec {
    // A duration too long for the type counts as infinite.
    Timespec::try_from(duration).unwrap_or(Timespec {
        tv_sec: i64::MAX,
        tv_nsec: 0,
    })
}
