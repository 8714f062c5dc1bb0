//! What a machine provides for engines from other machines.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::packet::{Native, Version};
use flotilla_messages::untrusted::{NAME, untrusted_text};

use super::elf;
use super::search::Search;
use super::version::numbered;

/// The libraries whose versions engines from other machines may require.
const LIBRARIES: [&str; 4] = ["libc.so.6", "libm.so.6", "libstdc++.so.6", "libgcc_s.so.1"];

/// What a machine provides for engines from other machines. The default knows nothing and finds nothing lacking.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// The symbol versions that each library defines.
    libraries: BTreeMap<String, BTreeSet<String>>,
    /// The processor's x86-64 level, from 1; 0 if it has another architecture or is unknown.
    level: u8,
}

impl Host {
    /// Inspects this machine. Reads the tables of a few libraries, which takes some milliseconds.
    pub fn detect() -> Self {
        let own = std::env::current_exe()
            .ok()
            .and_then(|path| elf::read(&path).ok().flatten());
        let Some(kind) = own.map(|own| own.kind) else {
            return Self {
                level: level(),
                ..Self::default()
            };
        };
        let search = Search::here(Vec::new());
        let defined = |name: &str| Some((name.to_owned(), search.of_system(name, kind)?.defined));
        Self {
            libraries: LIBRARIES.into_iter().filter_map(defined).collect(),
            level: level(),
        }
    }

    /// Creates a host whose libraries define these versions and whose processor has this level.
    pub fn with(
        libraries: impl IntoIterator<Item = (String, BTreeSet<String>)>,
        level: u8,
    ) -> Self {
        Self {
            libraries: libraries.into_iter().collect(),
            level,
        }
    }

    /// Returns the first thing that these programs need and this machine lacks, for display; `None` if nothing is known
    /// to be lacking.
    pub fn lacks(&self, native: &Native) -> Option<String> {
        if self.level > 0 && native.level > self.level {
            let needs = native.level;
            let has = self.level;
            return Some(format!(
                "the engine needs an x86-64-v{needs} processor, this machine has x86-64-v{has}"
            ));
        }
        native
            .versions
            .iter()
            .find_map(|version| self.lacks_version(version))
    }

    fn lacks_version(&self, Version { library, name }: &Version) -> Option<String> {
        let defined = self.libraries.get(library)?;
        if defined.contains(name) {
            return None;
        }
        let wanted = numbered(name);
        let family = |other: &&String| {
            let (family, numbers) = numbered(other)?;
            (family == wanted.as_ref()?.0).then_some(numbers)
        };
        let highest = defined
            .iter()
            .max_by_key(family)
            .filter(|highest| family(highest).is_some());
        match highest {
            // A library for another word size starts with another version, so a missing older version is not a lack.
            Some(highest)
                if wanted.as_ref().map(|(_, numbers)| numbers) <= family(&highest).as_ref() =>
            {
                None
            }
            Some(highest) => {
                let name = untrusted_text(name, NAME);
                Some(format!(
                    "the engine needs {name}, this machine has {highest} ({library})"
                ))
            }
            None => {
                let name = untrusted_text(name, NAME);
                Some(format!(
                    "the engine needs {name}, which this machine's {library} lacks"
                ))
            }
        }
    }
}

/// Returns the processor's x86-64 level (System V ABI, AMD64 supplement, 3.1.1).
#[cfg(target_arch = "x86_64")]
fn level() -> u8 {
    use std::arch::is_x86_feature_detected as has;
    let second = has!("cmpxchg16b")
        && has!("popcnt")
        && has!("sse3")
        && has!("ssse3")
        && has!("sse4.1")
        && has!("sse4.2");
    let third = second
        && has!("avx")
        && has!("avx2")
        && has!("bmi1")
        && has!("bmi2")
        && has!("f16c")
        && has!("fma")
        && has!("lzcnt")
        && has!("movbe");
    let fourth = third
        && has!("avx512f")
        && has!("avx512bw")
        && has!("avx512cd")
        && has!("avx512dq")
        && has!("avx512vl");
    1 + u8::from(second) + u8::from(third) + u8::from(fourth)
}

/// Returns 0: other architectures have no such levels.
#[cfg(not(target_arch = "x86_64"))]
fn level() -> u8 {
    0
}
