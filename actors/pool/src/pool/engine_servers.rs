//! Decides when a test is forked from a paused engine, and keeps those engines.
//!
//! A server costs about as much as one test, so none is started for a short run, or for a harness
//! that may never be needed again. Whatever prevents forks is found out once for an engine, or once
//! for a harness.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use flotilla_messages::{TestCase, TestProgram};
use flotilla_os::lock;
use flotilla_os::process::{ForkObstacle, PreloadLibrary};

use super::persistent::{PersistentProcesses, ServerKey};
use super::settings::PoolSettings;

/// The number of eligible tests that a pool runs in new processes before it starts any server.
const COLD_TESTS: u32 = 50;
/// The number of servers that a pool keeps for each slot. With that many, a slot finds the right
/// one for about nine in ten tests of test262, even in random order.
pub(super) const SERVERS_PER_SLOT: usize = 8;

/// The paused engines of a pool, and what is known about starting more.
#[derive(Default)]
pub(super) struct EngineServers {
    pub(super) processes: PersistentProcesses,
    /// For each engine that has been tried, whether its tests can be forked.
    engines: Mutex<HashMap<TestProgram, bool>>,
    library: Mutex<Option<Arc<PreloadLibrary>>>,
    cold_tests: AtomicU32,
    /// For each key that a test has had, whether a server may be started for it.
    keys: Mutex<HashMap<ServerKey, bool>>,
    hasher: RandomState,
}

impl EngineServers {
    pub(super) fn key_of(&self, case: &TestCase) -> ServerKey {
        let harness = case.recipe.as_ref().map(|recipe| &recipe.harness);
        let dir = case.process.as_ref().map(|process| &process.dir);
        let command = (&case.program, &case.args, dir, &case.env, &case.unset_env);
        ServerKey(self.hasher.hash_one((command, harness)))
    }

    /// Counts an eligible test. Returns whether a server is likely to pay off for it.
    pub(super) fn note_test(&self, key: ServerKey) -> bool {
        let is_early = self
            .cold_tests
            .try_update(Relaxed, Relaxed, |count| {
                (count < COLD_TESTS).then_some(count + 1)
            })
            .is_ok();
        let mut keys = lock(&self.keys);
        let is_wanted = keys.get(&key) == Some(&true);
        keys.entry(key).or_insert(true);
        is_wanted && !is_early
    }

    /// Starts no more servers for this key.
    pub(super) fn give_up(&self, key: ServerKey) {
        lock(&self.keys).insert(key, false);
    }

    /// Returns whether an engine's tests can be forked, or `None` if the caller has to find out.
    /// Other slots get `false` meanwhile, instead of waiting for an engine that may hang.
    pub(super) fn verdict_or_claim(&self, engine: &TestProgram) -> Option<bool> {
        match lock(&self.engines).entry(engine.clone()) {
            Entry::Occupied(entry) => Some(*entry.get()),
            Entry::Vacant(entry) => {
                entry.insert(false);
                None
            }
        }
    }

    /// Records that an engine's tests can be forked.
    pub(super) fn allow_engine(&self, engine: &TestProgram) {
        lock(&self.engines).insert(engine.clone(), true);
    }

    /// Lets a later test find out whether an engine's tests can be forked.
    pub(super) fn release_claim(&self, engine: &TestProgram) {
        lock(&self.engines).remove(engine);
    }

    /// Returns the library, and writes it on the first call.
    pub(super) fn library(
        &self,
        settings: &PoolSettings,
    ) -> Result<Arc<PreloadLibrary>, ForkObstacle> {
        let mut library = lock(&self.library);
        let installed = match library.take() {
            Some(installed) => installed,
            None => Arc::new(PreloadLibrary::install(&settings.scratch)?),
        };
        Ok(Arc::clone(library.insert(installed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_only_wanted_late_in_a_run_and_for_a_key_that_has_recurred_and_not_failed() {
        let servers = EngineServers::default();
        let [common, rare] = [1, 2].map(ServerKey);
        assert!(!(0..COLD_TESTS).any(|_| servers.note_test(common)));
        assert!(servers.note_test(common));
        assert!(!servers.note_test(rare));
        assert!(servers.note_test(rare));
        servers.give_up(rare);
        assert!(!servers.note_test(rare) && servers.note_test(common));
    }
}
