//! The built-in shell: `runner shell [flags] files...`. It is a small JavaScript shell on QuickJS with d8's command
//! line and functions (print, load, read, quit, ...), so that a test tree can run on a machine without an engine.
//!
//! The shell supports what tests need of d8, as in V8 9.2's `d8.cc`: files run in order in one realm. An uncaught error is
//! reported on stdout as `file:line: Error: text`, and ends the run with exit code 1. Other flags of V8 are accepted
//! and ignored. Not supported: `Realm`, `Worker`, `%NativeFunctions()`, WebAssembly and Intl.
//!
//! The shell starts in a millisecond and shares no state with the rest of its program. That is `runner`, or `peerd` for tests
//! of other machines: `peerd shell` is the same shell, for internal use.
//!
//! # A tour
//!
//! [`run`] parses the words (`args`), creates a realm with d8's functions (`engine`, `globals`), and runs the files in it.
//!
//! [`run`] is also the entry point of a fork server, whose forks begin in a prepared realm. The first of several scripts is a
//! harness: once the server has seen one twice, it runs it in a realm that it keeps, and forks begin with the next script.
//! A harness that reads, quits or draws a random number is left to the forks. One that reads the clock sees the time at
//! which it was prepared, and `performance.now()` counts from then.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod args;
mod engine;
mod exception;
mod globals;
mod host;

use std::collections::HashSet;
use std::ffi::OsString;
use std::hash::BuildHasher;
use std::io;
use std::path::PathBuf;

use args::{Options, ShellCommand, Source};
use engine::Realm;
use flotilla_os::process::{FORK_SERVER, ForkServer};
use host::read_source;

/// The maximum number of realms with a harness. Each makes every fork a little slower.
const MAX_HARNESSES: usize = 6;
/// The maximum number of realms of any kind.
const MAX_REALMS: usize = 12;

/// Runs the shell with the words after `runner shell`. Returns the exit code. A script that calls `quit` ends the
/// process at once.
pub fn run(words: &[OsString]) -> u8 {
    match words {
        [word] if word == FORK_SERVER => u8::from(serve().is_err()),
        _ => engine::run(words),
    }
}

fn serve() -> io::Result<()> {
    let mut server = ForkServer::new()?;
    let mut realms = Realms::default();
    loop {
        let words = server.request()?;
        let prepared = match args::parse(words.iter().cloned()) {
            Ok(ShellCommand::Run(options)) => realms.prepare(options),
            _ => None,
        };
        let Some(parent) = server.fork()? else {
            let code = prepared.map_or_else(
                || engine::run(&words),
                |(realm, groups)| realm.resume(&groups),
            );
            ForkServer::end_fork(code);
        };
        server = parent;
    }
}

/// What a realm is prepared for: options without sources, and the path and text of a harness.
type RealmKind = (Options, Option<(PathBuf, String)>);

#[derive(Default)]
struct Realms {
    /// `None` for a kind that cannot be prepared.
    prepared: Vec<(RealmKind, Option<Realm>)>,
    /// The hashes of harnesses.
    seen: HashSet<u64>,
}

impl Realms {
    /// Returns a realm for these options, and the sources that are left to run.
    fn prepare(&mut self, mut options: Options) -> Option<(&Realm, Vec<Vec<Source>>)> {
        let mut groups = std::mem::take(&mut options.groups);
        let harness = match groups.first()?.as_slice() {
            [Source::Script(path), _, ..] if path.is_file() => {
                read_source(path).ok().map(|text| (path.clone(), text))
            }
            _ => None,
        };
        let with_harness = harness.and_then(|harness| self.find((options.clone(), Some(harness))));
        if with_harness.is_some() {
            groups[0].remove(0);
        }
        let at = with_harness.or_else(|| self.find((options, None)))?;
        Some((self.prepared[at].1.as_ref()?, groups))
    }

    /// Returns the index of a realm of this kind, which it makes if that is worthwhile.
    fn find(&mut self, kind: RealmKind) -> Option<usize> {
        let known = self.prepared.iter().position(|(other, _)| *other == kind);
        let at = known.unwrap_or(self.prepared.len());
        if known.is_none() {
            // A script that comes first in only one command is a test, not a harness. So the first sight only notes its hash.
            let is_worthwhile = match &kind.1 {
                Some(harness) => {
                    at < MAX_HARNESSES && !self.seen.insert(self.seen.hasher().hash_one(harness))
                }
                None => at < MAX_REALMS,
            };
            if !is_worthwhile {
                return None;
            }
            // A failure is remembered too, so that it is not tried for every test.
            let realm = Realm::prepared(kind.0.clone(), kind.1.clone());
            self.prepared.push((kind, realm));
        }
        self.prepared[at].1.is_some().then_some(at)
    }
}
