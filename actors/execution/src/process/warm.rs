//! One test in a [warm engine](flotilla_messages::warm).

use std::io::{ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::SystemTime;

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::warm::answer;
use flotilla_messages::{Captured, Exit, Memory, Output, Warmth};

use super::capture::Stream;
use super::resident::Resident;
use super::stop_signal::{StopSignal, StopStage};
use super::waiting::{drain, read_ready, wait};
use super::worker::{Limits, Worker};

impl Worker {
    /// Has an engine run a file. Returns `None` if it ends, exceeds a limit, or is stopped; it must not be used again
    /// then.
    pub fn run_warm(
        &mut self,
        engine: &mut Resident,
        file: &Path,
        limits: Limits,
        stop_signal: &StopSignal,
    ) -> Option<Output> {
        engine.tests += 1;
        let output = self.answer(engine, file, limits, stop_signal);
        stop_signal.clock.forget();
        output
    }

    fn answer(
        &mut self,
        engine: &Resident,
        file: &Path,
        limits: Limits,
        stop_signal: &StopSignal,
    ) -> Option<Output> {
        let clock = &stop_signal.clock;
        let started = SystemTime::now();
        let [out, err] = engine.sources().ok()?;
        let number = engine.tests.wrapping_add(engine.offset);
        let line = format!(
            "{} {}\n",
            number,
            file.to_str().filter(|path| !path.contains('\n'))?
        );
        let ask = || match (&engine.socket).write_all(line.as_bytes()) {
            // It has ended already, which the loop below reports.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(engine.pid()),
            written => written.map(|()| engine.pid()),
        };
        let (_, begun) = clock.start(ask).ok()?;
        let mut long_out = |_: &[u8]| {};
        let mut long_err = |_: &[u8]| {};
        let mut streams = [
            Stream::new(out, limits.cap, &mut long_out),
            Stream::new(err, limits.cap, &mut long_err),
        ];
        let age = || clock.now().saturating_duration_since(begun);
        while answer(streams[0].whole()?, number).is_none() {
            let rest = limits.timeout.checked_sub(age())?;
            let ready = wait(engine.socket.as_fd(), stop_signal, &streams, Some(rest)).ok()?;
            if ready.stop_signal && stop_signal.stage() > StopStage::Run {
                return None;
            }
            if ready.ended {
                drain(
                    engine.socket.as_fd(),
                    stop_signal,
                    &mut streams,
                    &mut self.buffer,
                );
                let printed: Vec<_> = streams.iter().filter_map(Stream::whole).collect();
                let printed = untrusted_text(printed.concat().trim_ascii(), LONG);
                log::info!(
                    "a warm engine ended during its test number {}: {printed}",
                    engine.tests
                );
                return None;
            }
            read_ready(&mut streams, ready.streams, &mut self.buffer);
        }
        let duration = age();
        drain(
            engine.socket.as_fd(),
            stop_signal,
            &mut streams,
            &mut self.buffer,
        );
        let (stdout, code) = answer(streams[0].whole()?, number)?;
        Some(Output {
            exit: Exit::Code(code),
            timed_out: false,
            stdout: Captured::whole(stdout),
            stderr: Captured::whole(streams[1].whole()?),
            duration,
            memory: Memory::default(),
            left_behind: Vec::new(),
            started: Some(started),
            cached: false,
            warmth: Some(Warmth::Warm),
        })
    }
}
