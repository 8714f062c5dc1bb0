//! Shards: parts of all tests, and how tests are divided among them.

/// One of several parts of all tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The number of this shard, from 1.
    pub run: u32,
    /// The number of shards.
    pub count: u32,
}

impl Shard {
    /// Creates the shard `run` of `count`, or returns `None` if there is no such shard.
    pub fn new(run: u32, count: u32) -> Option<Self> {
        (1..=count).contains(&run).then_some(Self { run, count })
    }

    /// Returns the number of this shard, from 0, and the number of shards, as V8's reports contain them.
    pub fn id_and_count(self) -> (u32, u32) {
        (self.run - 1, self.count)
    }

    /// Returns whether the shard contains the test at `position` (from 0), if tests are divided round-robin.
    pub fn has_position(self, position: u64) -> bool {
        position % u64::from(self.count) == u64::from(self.run - 1)
    }
}

/// How a version divides tests among shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharding {
    /// By a hash of each test instance's id (V8 8 and later).
    Hash,
    /// Round-robin by test; a test's variants stay together (V8 6 and 7).
    Tests,
    /// Round-robin by test instance, suite by suite (V8 3 to 5).
    Subtests,
    /// Round-robin by the path of the file (Node).
    Files,
}
