//! Trees whose verdicts are known.

use std::collections::BTreeMap;

use support::Fixture;

/// Tests that do not pass: name, outcome and script.
const ODD: [(&str, &str, &str); 3] = [
    ("fail", "FAIL", "echo to stdout; echo to stderr >&2; exit 3"),
    ("crash", "CRASH", "kill -SEGV $$"),
    (
        "flood",
        "FAIL",
        "head -c 3000000 /dev/zero | tr '\\0' x; exit 1",
    ),
];

/// A script that fails if the disk is full.
pub const WRITES: &str = "file=$(mktemp) && head -c 100000 /dev/zero > \"$file\" && rm \"$file\"";

/// The pattern of the tests for the run after a fault: they take no time and pass.
pub const NEXT: &str = "mjsunit/next*";
/// Number of these tests.
pub const NEXT_TESTS: usize = 6;

/// A tree, and the expected verdict of each of its tests.
pub struct Known {
    pub tree: Fixture,
    pub verdicts: BTreeMap<String, String>,
}

impl Known {
    /// Creates a tree with this many tests that leave a process behind, need disk space and take a fifth of a second,
    /// and with some that do not pass.
    pub fn mixed(tests: usize) -> Self {
        let mut known = Self::of(tests, &format!("setsid sleep 1000 & {WRITES} && sleep 0.2"));
        for (name, verdict, script) in ODD {
            known.test(name, verdict, script);
        }
        known
    }

    /// Creates a tree with this many tests that run this script and pass.
    pub fn of(tests: usize, script: &str) -> Self {
        let mut known = Self {
            tree: Fixture::new(),
            verdicts: BTreeMap::new(),
        };
        for number in 0..tests {
            known.test(&format!("pass{number}"), "PASS", script);
        }
        for number in 0..NEXT_TESTS {
            known.test(&format!("next{number}"), "PASS", "exit 0");
        }
        known
    }

    /// Adds a file that peers get from one another, and a test that reads it.
    pub fn with_large_file(mut self) -> Self {
        self.tree.file("test/mjsunit/large", "y\n".repeat(600_000));
        self.test(
            "large",
            "PASS",
            "yes | head -n 600000 | cmp - test/mjsunit/large",
        );
        self
    }

    fn test(&mut self, name: &str, verdict: &str, script: &str) {
        self.tree.test(name, script);
        self.verdicts
            .insert(format!("mjsunit/{name}"), verdict.to_owned());
    }

    /// Returns the exit code of a run of the whole tree.
    pub fn code(&self) -> i32 {
        i32::from(self.verdicts.values().any(|verdict| verdict != "PASS"))
    }
}
