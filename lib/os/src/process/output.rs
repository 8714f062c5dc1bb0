//! Captures process output up to a cap, and exposes its most recent part to other threads.

#[cfg(unix)]
use std::borrow::Cow;
use std::fs::File;
#[cfg(unix)]
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_messages::{CapturedStream, CaseId, OutputViewer, StandardStream, TestName};
#[cfg(unix)]
use rustix::io::{Errno, ioctl_fionbio, read};

use crate::files::{deallocate_prefix, read_at};

/// The result of reading from the pipe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg(unix)]
pub(super) enum PipeRead {
    /// Data was read, or the read was interrupted; more may be available.
    Some,
    /// No data is available right now.
    Nothing,
    /// The end of the stream.
    End,
}

/// The captured part of a stream: everything if it fits the cap, otherwise half the cap from its
/// start and half from its end.
struct CappedOutput {
    bytes: Vec<u8>,
    total: u64,
    cap: usize,
    /// Where the next byte goes once `bytes` is full. Its second half is a ring buffer.
    next: usize,
}

impl CappedOutput {
    fn new(cap: usize) -> Self {
        Self {
            bytes: Vec::new(),
            total: 0,
            cap,
            next: cap - cap / 2,
        }
    }

    fn add(&mut self, piece: &[u8]) {
        self.total += piece.len() as u64;
        if self.total <= self.cap as u64 {
            self.bytes.extend_from_slice(piece);
            return;
        }
        // Fill the buffer up to the cap. After that, its second half is a ring buffer of the latest
        // bytes, so only the end of a longer chunk is retained.
        let (first, mut last) = piece.split_at(piece.len().min(self.cap - self.bytes.len()));
        self.bytes.extend_from_slice(first);
        let ring = self.cap / 2;
        last = &last[last.len().saturating_sub(ring)..];
        while !last.is_empty() {
            let (chunk, rest) = last.split_at(last.len().min(self.cap - self.next));
            self.bytes[self.next..][..chunk.len()].copy_from_slice(chunk);
            self.next += chunk.len();
            if self.next == self.cap {
                self.next = self.cap - ring;
            }
            last = rest;
        }
    }

    /// Returns the last bytes, in order. There are few enough to search them after every read.
    #[cfg(unix)]
    fn latest(&self) -> Cow<'_, [u8]> {
        const MAX_BYTES: usize = 64 << 10;
        fn last(bytes: &[u8], count: usize) -> &[u8] {
            &bytes[bytes.len().saturating_sub(count)..]
        }

        if self.total <= self.cap as u64 {
            return Cow::Borrowed(last(&self.bytes, MAX_BYTES));
        }
        let ring_start = self.cap - self.cap / 2;
        let newer = last(&self.bytes[ring_start..self.next], MAX_BYTES);
        let older = last(&self.bytes[self.next..], MAX_BYTES - newer.len());
        Cow::Owned([older, newer].concat())
    }

    fn finish(mut self) -> CapturedStream {
        let cut = self.total > self.cap as u64;
        let tail = if cut { self.cap / 2 } else { 0 };
        if cut {
            let start = self.cap - tail;
            self.bytes[start..].rotate_left(self.next - start);
        }
        CapturedStream {
            bytes: self.bytes,
            total: self.total,
            tail,
        }
    }
}

/// What a stream is read from.
pub(super) enum OutputSource {
    /// A pipe, or our side of a terminal, read when poll reports data. A persistent process's pipe
    /// is shared by many tests.
    #[cfg(unix)]
    Pipe(Arc<OwnedFd>),
    /// A file that the process writes to. It is read periodically.
    File(File),
    /// No source, or one that has reached EOF. On Windows, the slot [adds](NonBlockingStream::add) what its
    /// threads read from a pipe.
    Ended,
}

/// An output stream that is read without ever blocking.
pub(super) struct NonBlockingStream<'a> {
    source: OutputSource,
    kept: CappedOutput,
    /// Where to publish live output, and which stream this is.
    live: Option<(&'a LiveOutput, StandardStream)>,
    #[cfg(unix)]
    non_blocking: bool,
}

impl<'a> NonBlockingStream<'a> {
    /// Creates a stream that keeps at most `cap` bytes.
    fn new(source: OutputSource, cap: usize) -> Self {
        Self {
            source,
            kept: CappedOutput::new(cap),
            live: None,
            #[cfg(unix)]
            non_blocking: false,
        }
    }

    /// Creates the streams for stdout and stderr, which are also published to `live`, if given.
    pub(super) fn pair(
        [out, err]: [OutputSource; 2],
        cap: usize,
        live: Option<&'a LiveOutput>,
    ) -> [Self; 2] {
        [(out, StandardStream::Stdout), (err, StandardStream::Stderr)].map(|(source, to)| Self {
            live: live.map(|output| (output, to)),
            ..Self::new(source, cap)
        })
    }

    /// Reads newly appended data from a file, and frees its disk space. Does nothing for a pipe.
    ///
    /// Unlike a pipe, a file applies no backpressure. If the writer is ahead by more than
    /// the cap, the bytes in between are counted but not read, so that
    /// reading never delays the deadline for long.
    pub(super) fn read_file(&mut self, buffer: &mut [u8]) {
        let OutputSource::File(file) = &self.source else {
            return;
        };
        let size = file.metadata().map_or(0, |metadata| metadata.len());
        if size <= self.kept.total {
            return;
        }
        let cap = self.kept.cap as u64;
        self.read_file_until(size.min(cap.saturating_add(1)), buffer);
        if self.kept.total > cap {
            self.kept.total = self.kept.total.max(size.saturating_sub(cap));
            self.read_file_until(size, buffer);
        }
        if let OutputSource::File(file) = &self.source
            && self.kept.total > buffer.len() as u64
        {
            // Deallocate what was read, or a test that never stops printing would fill the disk.
            deallocate_prefix(file, self.kept.total);
        }
    }

    fn read_file_until(&mut self, end: u64, buffer: &mut [u8]) {
        while let OutputSource::File(file) = &self.source
            && self.kept.total < end
            && let Ok(count @ 1..) = read_at(file, buffer, self.kept.total)
        {
            self.add(&buffer[..count]);
        }
    }

    /// Appends the next bytes of output.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        if let Some((output, to)) = self.live {
            output.add(to, bytes);
        }
        self.kept.add(bytes);
    }

    /// Whether the stream has exceeded its cap.
    pub(super) fn is_cut(&self) -> bool {
        self.kept.total > self.kept.cap as u64
    }

    /// Closes the source and returns what was captured.
    pub(super) fn finish(self) -> CapturedStream {
        self.kept.finish()
    }
}

#[cfg(unix)]
impl NonBlockingStream<'_> {
    /// Returns the pipe, until its end has been reached.
    pub(super) fn pipe(&self) -> Option<BorrowedFd<'_>> {
        match &self.source {
            OutputSource::Pipe(pipe) => Some(pipe.as_fd()),
            OutputSource::File(_) | OutputSource::Ended => None,
        }
    }

    /// Whether this stream is a file, which must be read with [`Self::read_file`].
    pub(super) fn is_file(&self) -> bool {
        matches!(self.source, OutputSource::File(_))
    }

    /// Returns all that was read, unless the stream [is cut](Self::is_cut).
    pub(super) fn kept(&self) -> &[u8] {
        &self.kept.bytes
    }

    /// Returns the end of what was read.
    pub(super) fn latest(&self) -> Cow<'_, [u8]> {
        self.kept.latest()
    }

    /// Reads once. Must only be called when poll reports the pipe as readable. The pipe is made
    /// non-blocking lazily, because most processes print nothing.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> PipeRead {
        let OutputSource::Pipe(pipe) = &self.source else {
            return PipeRead::End;
        };
        // This affects only our end: the process has its own open file description.
        if !self.non_blocking && ioctl_fionbio(pipe, true).is_ok() {
            self.non_blocking = true;
        }
        match read(pipe, &mut *buffer) {
            Err(Errno::INTR) => PipeRead::Some,
            Err(Errno::AGAIN) => PipeRead::Nothing,
            Ok(0) | Err(_) => {
                self.source = OutputSource::Ended;
                PipeRead::End
            }
            Ok(count) => {
                self.add(&buffer[..count]);
                PipeRead::Some
            }
        }
    }
}

/// How many bytes of a running process's latest output are available to other threads.
const LIVE_BYTES: usize = 4 << 10;

/// The latest output of one slot's process, readable from other threads.
#[derive(Default)]
pub struct LiveOutput {
    latest: Mutex<LatestOutput>,
    viewer: Option<Arc<dyn OutputViewer>>,
}

#[derive(Default)]
struct LatestOutput {
    test: Option<CaseId>,
    /// Both streams, in the order in which they were read. At most twice as long as `LIVE_BYTES`.
    bytes: Vec<u8>,
}

impl LiveOutput {
    /// Creates the live output for a slot, forwarding it to `viewer`.
    pub(super) fn viewed_by(viewer: Option<Arc<dyn OutputViewer>>) -> Self {
        Self {
            latest: Mutex::default(),
            viewer,
        }
    }

    /// Resets the buffer for this test's process.
    pub fn begin(&self, test: CaseId) {
        let mut latest = self.latest();
        latest.test = Some(test);
        latest.bytes.clear();
    }

    /// Notifies the viewer that this test's process is about to start.
    pub fn starts(&self, test: &TestName) {
        if let Some(viewer) = &self.viewer {
            viewer.starts(test);
        }
    }

    /// Notifies the viewer that the process has exited.
    pub fn ends(&self) {
        if let Some(viewer) = &self.viewer {
            viewer.ends();
        }
    }

    /// Adds what the process has printed.
    pub(super) fn add(&self, to: StandardStream, bytes: &[u8]) {
        if let Some(viewer) = &self.viewer {
            viewer.prints(to, bytes);
        }
        let mut latest = self.latest();
        latest
            .bytes
            .extend_from_slice(&bytes[bytes.len().saturating_sub(LIVE_BYTES)..]);
        if latest.bytes.len() > 2 * LIVE_BYTES {
            let before = latest.bytes.len() - LIVE_BYTES;
            latest.bytes.drain(..before);
        }
    }

    /// Returns the current test and the tail of its output, or `None` if no test has started. The
    /// test may have finished since.
    pub fn latest_tail(&self) -> Option<(CaseId, Vec<u8>)> {
        let latest = self.latest();
        let from = latest.bytes.len().saturating_sub(LIVE_BYTES);
        Some((latest.test?, latest.bytes[from..].to_vec()))
    }

    fn latest(&self) -> MutexGuard<'_, LatestOutput> {
        crate::lock(&self.latest)
    }
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::io::{self, Write};
    use std::os::unix::fs::FileExt;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_cap_keeps_both_ends_and_counts_all() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"abcdefgh").unwrap();
        let mut stream = NonBlockingStream::new(OutputSource::Pipe(Arc::new(reader.into())), 5);
        let mut buffer = [0; 3];
        assert_eq!(
            [(); 4].map(|()| stream.read(&mut buffer)),
            [
                PipeRead::Some,
                PipeRead::Some,
                PipeRead::Some,
                PipeRead::Nothing
            ]
        );
        drop(writer);
        assert_eq!(stream.read(&mut buffer), PipeRead::End);
        assert!(stream.pipe().is_none());
        assert_eq!(
            stream.finish(),
            CapturedStream {
                bytes: b"abcgh".to_vec(),
                total: 8,
                tail: 2
            }
        );
    }

    /// Regression: a test that printed fast, or made its file huge, escaped its timeout.
    #[test]
    fn a_file_that_is_far_ahead_is_not_read_whole() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(b"ab", 0).unwrap();
        file.write_all_at(b"yz", 1 << 40).unwrap();
        let mut stream = NonBlockingStream::new(OutputSource::File(file), 4);
        stream.read_file(&mut [0; 4096]);
        assert_eq!(
            stream.finish(),
            CapturedStream {
                bytes: b"abyz".to_vec(),
                total: (1 << 40) + 2,
                tail: 2
            }
        );
    }

    proptest! {
        #[test]
        fn a_long_stream_is_read_whole_and_its_ends_are_kept(
            pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..9), 0..9),
            cap in 0..20_usize,
        ) {
            let whole = pieces.concat();
            let mut kept = CappedOutput::new(cap);
            pieces.iter().for_each(|piece| kept.add(piece));
            let captured = kept.finish();
            if whole.len() <= cap {
                prop_assert_eq!(captured, CapturedStream::whole(whole));
            } else {
                prop_assert_eq!(captured.parts(), (&whole[..cap - cap / 2], &whole[whole.len() - cap / 2..]));
                prop_assert_eq!(captured.total, whole.len() as u64);
            }
        }
    }

    #[test]
    fn the_end_of_the_output_can_be_looked_at() {
        let output = LiveOutput::default();
        assert_eq!(output.latest_tail(), None);
        output.begin(CaseId(1));
        output.add(StandardStream::Stdout, b"one ");
        output.add(StandardStream::Stderr, b"two");
        assert_eq!(output.latest_tail(), Some((CaseId(1), b"one two".to_vec())));
        let many: Vec<u8> = (0..100_000_u32).map(|n| n as u8).collect();
        for piece in many.chunks(999) {
            output.add(StandardStream::Stdout, piece);
        }
        assert_eq!(
            output.latest_tail().unwrap().1,
            many[many.len() - LIVE_BYTES..]
        );
        output.begin(CaseId(2));
        assert_eq!(output.latest_tail(), Some((CaseId(2), Vec::new())));
    }
}
