//! Prefetches the frontmatter of many tests in parallel, and caches it in a file for the next
//! listing or run.
//!
//! The [checksummed] file contains one line per test: its name, its file stamp if available, and
//! its facts: its frontmatter and the search strings that it contains.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::path::{Path, PathBuf};

use flotilla_messages::{ErrorPhase, ExpectedError};
use flotilla_os::files::{DirectoryHandle, FileSystem};
use flotilla_os::{ReadRoot, checksummed, unix_nanos};

use super::frontmatter::Frontmatter;
use crate::common::map_in_parallel;

/// The directory of the files, below the cache directory.
const DIRECTORY: &str = "frontmatter";
/// The file's magic bytes, which include the format version.
const MAGIC: &checksummed::Magic = b"FLOFRNT1";
/// Below this number of tests, reading them is faster than reading the cache file.
const MIN_FILES: usize = 256;
/// The number of reader threads. It may exceed the number of processors, because on a cold disk
/// most threads wait for I/O.
const THREADS: usize = 12;
/// The number of tests that a thread takes per batch.
const BATCH_SIZE: usize = 64;
/// Separates the items of a list.
const ITEM_SEPARATOR: &str = "\x1f";

/// The prefetched facts, one line per test.
#[derive(Debug, Default)]
pub struct FrontmatterCache {
    text: String,
    /// The range of each test's line in `text`, by the hash of its name.
    lines: HashMap<u64, Range<usize>>,
}

impl FrontmatterCache {
    /// Reads the tests `NAME.js` in `dir`, except those with a valid entry in `cache`, and searches
    /// their sources for `texts`. Unreadable tests are omitted: the error is reported when such a
    /// test is read individually.
    pub fn new(dir: &ReadRoot, names: &[&str], texts: &[&str], cache: Option<&Path>) -> Self {
        let cache = if names.len() < MIN_FILES { None } else { cache };
        let name = hash((&**dir, texts, env!("CARGO_PKG_VERSION"))).to_string();
        let file = cache.map(|cache| cache.join(DIRECTORY).join(name));
        let saved = file
            .as_deref()
            .and_then(|file| checksummed::read(file, MAGIC));
        let text = String::from_utf8(saved.unwrap_or_default()).unwrap_or_default();
        let mut all = Self {
            lines: HashMap::with_capacity(names.len()),
            text: String::new(),
        };
        all.extend(text);
        // Validate each test's line against its stamp. A valid line is kept. Any other test is read
        // and its line replaced, with an empty one if the test is unreadable, so that stale facts
        // are not used.
        let new_line = |name: &str, opened: &mut OpenDirectory| {
            let cached = all.line(name);
            match facts(dir, &[name, ".js"].concat(), opened, cached, texts) {
                Some(Cow::Borrowed(_)) => None,
                // An empty line fails to decode, so the test is treated as not cached.
                found => Some([name, "\t", &found.unwrap_or_default(), "\n"].concat()),
            }
        };
        let chunks: Vec<_> = names.chunks(BATCH_SIZE).collect();
        let new_lines = map_in_parallel(&chunks, THREADS, |_, names| {
            let fit_in_a_line = names
                .iter()
                .filter(|name| !name.bytes().any(|byte| byte < b' '));
            let mut opened = OpenDirectory::default();
            fit_in_a_line
                .filter_map(|name| new_line(name, &mut opened))
                .collect::<String>()
        });
        let new_lines = new_lines.concat();
        let has_stamp = |line: &str| {
            line.split('\t')
                .nth(1)
                .is_some_and(|stamp| !stamp.is_empty())
        };
        let is_worth_saving = new_lines.lines().any(has_stamp);
        all.extend(new_lines);
        if is_worth_saving && let Some(file) = file {
            // Sorted, so that neighboring tests share processor cache lines in the next listing.
            let mut lines: Vec<&str> = all
                .lines
                .values()
                .map(|range| &all.text[range.clone()])
                .collect();
            lines.sort_unstable();
            if let Err(error) = checksummed::write(&file, MAGIC, lines.concat().as_bytes()) {
                // Best-effort: the next listing will only be slower.
                log::debug!("cannot write {}: {error}", file.display());
            }
        }
        all
    }

    /// Adds lines, replacing any existing lines for the same tests.
    fn extend(&mut self, text: String) {
        let mut at = self.text.len();
        for line in text.split_inclusive('\n') {
            self.lines.extend(
                line.split_once('\t')
                    .map(|(name, _)| (hash(name), at..at + line.len())),
            );
            at += line.len();
        }
        if self.text.is_empty() {
            self.text = text;
        } else {
            self.text.push_str(&text);
        }
    }

    /// Returns the stamp and the facts of a test.
    fn line(&self, name: &str) -> Option<&str> {
        self.text[self.lines.get(&hash(name))?.clone()]
            .strip_prefix(name)?
            .strip_circumfix('\t', '\n')
    }

    /// Returns a test's frontmatter, and the search strings that its source contains.
    pub fn get(&self, name: &str) -> Option<(Frontmatter, &str)> {
        decode(self.line(name)?.split_once('\t')?.1)
    }
}

/// Returns the files in the cache directory that contain frontmatter, for any checkout.
pub fn frontmatter_cache_files(cache: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = cache
        .join(DIRECTORY)
        .read_dir()
        .into_iter()
        .flatten()
        .flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().parse::<u64>().is_ok())
        .map(|entry| entry.path())
}

/// The directory of the most recent test, kept open so that the kernel need not resolve its path
/// again for neighboring tests.
#[derive(Default)]
struct OpenDirectory(Option<TestDirectory>);

struct TestDirectory {
    name: String,
    directory: DirectoryHandle,
    file_system: FileSystem,
}

impl OpenDirectory {
    /// Returns the stamp of a regular file below `dir`, if it has one.
    fn stamp(&mut self, dir: &Path, file: &str) -> Option<u64> {
        let (parent, name) = file.rsplit_once('/').unwrap_or(("", file));
        if self.0.as_ref().is_none_or(|open| open.name != parent) {
            let path = dir.join(parent);
            self.0 = Some(TestDirectory {
                name: parent.into(),
                directory: DirectoryHandle::open(&path).ok()?,
                file_system: FileSystem::at(&path)?,
            });
        }
        let open = self.0.as_ref()?;
        let now = unix_nanos();
        let stamp = open.directory.stamp(name.as_ref()).ok()??;
        open.file_system
            .shows_changes(&stamp, now)
            .then(|| hash(stamp))
    }
}

/// Returns a hash that is stable across runs, but may change with the Rust version.
fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns `cached` if it is still valid. Otherwise reads the facts from `file` below `dir`.
fn facts<'a>(
    dir: &ReadRoot,
    file: &str,
    opened: &mut OpenDirectory,
    cached: Option<&'a str>,
    texts: &[&str],
) -> Option<Cow<'a, str>> {
    let stamp = opened.stamp(dir, file).map(|stamp| format!("{stamp:016x}"));
    if let Some((cached, stamp)) = cached.zip(stamp.as_ref())
        && cached.starts_with(stamp)
    {
        return Some(cached.into());
    }
    let source = dir.read(file).ok()?;
    let found: Vec<&str> = texts
        .iter()
        .copied()
        .filter(|text| memchr::memmem::find(&source, text.as_bytes()).is_some())
        .collect();
    let facts = encode(
        &Frontmatter::read(&source).ok()?,
        &found.join(ITEM_SEPARATOR),
    )?;
    Some(format!("{}\t{facts}", stamp.unwrap_or_default()).into())
}

/// Encodes a test's facts as a line. Returns `None` if the line would not round-trip, because a
/// value contains a separator.
fn encode(matter: &Frontmatter, found: &str) -> Option<String> {
    let Frontmatter {
        flags,
        features,
        includes,
        negative,
        esid,
        es5id,
        es6id,
    } = matter;
    let negative = negative
        .as_ref()
        .map(|negative| format!("{}{ITEM_SEPARATOR}{}", negative.phase, negative.kind));
    let lists = [flags, features, includes]
        .map(|list| list.join(ITEM_SEPARATOR))
        .join("\t");
    let others = [&negative, esid, es5id, es6id]
        .map(|text| text.as_deref().unwrap_or_default())
        .join("\t");
    let line = format!("{lists}\t{others}\t{found}");
    (!line.contains(['\n', '\r'])
        && decode(&line).is_some_and(|read| read.0 == *matter && read.1 == found))
    .then_some(line)
}

fn decode(line: &str) -> Option<(Frontmatter, &str)> {
    // For fields this short, searching for a set of characters is faster than for a single `char`.
    let mut fields = line.split(['\t']);
    let mut list = || {
        Some(
            fields
                .next()?
                .split_terminator(['\x1f'])
                .map(String::from)
                .collect(),
        )
    };
    let flags = list()?;
    let features = list()?;
    let includes = list()?;
    let negative = match fields.next()?.split_once(['\x1f']) {
        Some((phase, kind)) => Some(ExpectedError {
            phase: ErrorPhase::named(phase)?,
            kind: kind.into(),
        }),
        None => None,
    };
    let mut text = || {
        fields
            .next()
            .map(|text| (!text.is_empty()).then(|| text.to_owned()))
    };
    let esid = text()?;
    let es5id = text()?;
    let es6id = text()?;
    Some((
        Frontmatter {
            flags,
            features,
            includes,
            negative,
            esid,
            es5id,
            es6id,
        },
        fields.next()?,
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;

    use super::*;

    fn facts<'a>(path: &Path, known: Option<&'a str>, texts: &[&str]) -> Option<Cow<'a, str>> {
        super::facts(
            &Path::new("/").into(),
            &path.to_str()?[1..],
            &mut OpenDirectory::default(),
            known,
            texts,
        )
    }

    #[test]
    fn a_line_counts_only_with_the_stamp_of_a_file_that_had_settled() {
        let dir = tempfile::tempdir().unwrap();
        let fresh = dir.path().join("a.js");
        fs::write(&fresh, "/*---\nflags: [raw]\n---*/ $262.agent").unwrap();
        let line = facts(&fresh, None, &["import", "$262.agent"]).unwrap();
        assert_eq!(line, "\traw\t\t\t\t\t\t\t$262.agent");
        assert_eq!(
            facts(&fresh, Some("\tstale"), &["$262.agent"]).unwrap(),
            line
        );
    }

    #[test]
    #[ignore = "needs reliable-times"]
    fn the_line_of_a_settled_file_counts_while_its_stamp_is_the_same() {
        // A test cannot backdate a file, because only the kernel sets the change time.
        let old = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"));
        let line = facts(old, None, &[]).unwrap();
        assert!(!line.starts_with('\t'), "the line has no stamp");
        let marked = format!("{line}kept");
        assert_eq!(facts(old, Some(&marked), &[]).unwrap(), marked);
        assert_eq!(
            facts(old, Some(&format!("x{}", &marked[1..])), &[]).unwrap(),
            line
        );
    }

    proptest! {
        #[test]
        fn plain_values_are_kept_and_no_others_are_changed(word in "[a\t\n\x1f]{0,3}") {
            let negative = Some(ExpectedError { phase: ErrorPhase::Parse, kind: word.clone() });
            let matter = Frontmatter { features: vec![word.clone(); 2], esid: Some(word.clone()), negative, ..Frontmatter::default() };
            let is_plain = !word.is_empty() && word.chars().all(char::is_alphabetic);
            prop_assert_eq!(encode(&matter, "").map(|line| decode(&line).unwrap().0), is_plain.then_some(matter));
        }
    }
}
