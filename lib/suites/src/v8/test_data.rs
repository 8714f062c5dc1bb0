//! The data that some of V8's suites need, which is not part of the checkout, and how to fetch it.

use std::path::Path;

use flotilla_os::ReadRoot;

/// The external data that one suite needs.
struct ExternalData {
    /// The data's directory, relative to the test root. The first component is the suite.
    dir: &'static str,
    /// A directory in `dir` that exists if the data is present. Empty means `dir` itself.
    marker_dir: &'static str,
    /// Where to get it.
    source: DataSource,
}

impl ExternalData {
    fn suite(&self) -> &'static str {
        self.dir.split('/').next().unwrap_or_default()
    }
}

/// Where to get data.
enum DataSource {
    /// A Git repository. `DEPS` specifies the commit.
    Git(&'static str),
    /// An archive in this Google Storage bucket. Its name is in `tests.tar.gz.sha1`, next to the
    /// data.
    Bucket(&'static str),
}

/// The data that must be fetched separately, for all versions of V8. URLs that no longer exist are
/// replaced by mirrors of the same data.
const ALL_DATA: [ExternalData; 9] = [
    ExternalData {
        dir: "test262/data",
        marker_dir: "test",
        source: DataSource::Git("https://github.com/tc39/test262.git"),
    },
    ExternalData {
        dir: "test262/harness",
        marker_dir: "src",
        source: DataSource::Git("https://github.com/test262-utils/test262-harness-py.git"),
    },
    ExternalData {
        dir: "mozilla/data",
        marker_dir: "js1_5",
        source: DataSource::Git(
            "https://chromium.googlesource.com/v8/deps/third_party/mozilla-tests.git",
        ),
    },
    ExternalData {
        dir: "benchmarks/data",
        marker_dir: "octane",
        source: DataSource::Git(
            "https://chromium.googlesource.com/v8/deps/third_party/benchmarks.git",
        ),
    },
    ExternalData {
        dir: "simdjs/data",
        marker_dir: "src",
        source: DataSource::Git(
            "https://chromium.googlesource.com/external/github.com/tc39/ecmascript_simd.git",
        ),
    },
    ExternalData {
        dir: "promises-aplus/promises-tests",
        marker_dir: "lib",
        source: DataSource::Git("https://github.com/promises-aplus/promises-tests.git"),
    },
    ExternalData {
        dir: "wasm-spec-tests/tests",
        marker_dir: "",
        source: DataSource::Bucket("v8-wasm-spec-tests"),
    },
    ExternalData {
        dir: "wasm-js/tests",
        marker_dir: "",
        source: DataSource::Bucket("v8-wasm-spec-tests"),
    },
    ExternalData {
        dir: "wasm-js/data",
        marker_dir: "test",
        source: DataSource::Git("https://github.com/WebAssembly/spec.git"),
    },
];

/// Returns the data directories, relative to the test root. These are often symlinks to a copy that
/// several trees share.
pub fn data_dirs() -> impl Iterator<Item = &'static str> {
    ALL_DATA.iter().map(|data| data.dir)
}

/// A suite whose data is missing.
#[derive(Debug, PartialEq, Eq)]
pub struct MissingSuiteData {
    /// The suite.
    pub suite: &'static str,
    /// A message with the missing path and the command that fetches it.
    pub line: String,
}

/// Returns the `wanted` suites whose data is missing. `test_root` is the directory that contains
/// the suites. `DEPS` is read only if some data is missing.
pub fn missing_data(
    root: &ReadRoot,
    test_root: &Path,
    wanted: impl Fn(&str) -> bool,
) -> Vec<MissingSuiteData> {
    let is_absent = |data: &&ExternalData| {
        wanted(data.suite())
            && test_root.join(data.suite()).is_dir()
            && !test_root.join(data.dir).join(data.marker_dir).is_dir()
    };
    let absent: Vec<&ExternalData> = ALL_DATA.iter().filter(is_absent).collect();
    if absent.is_empty() {
        return Vec::new();
    }
    let deps = root.text("DEPS").unwrap_or_default();
    // Not all entries apply to every version. For example, `wasm-js` has come from both a bucket
    // and a repository.
    let mut without_data = Vec::new();
    for data in absent {
        let does_not_apply = match data.dir {
            "wasm-js/tests" => !test_root.join("wasm-js/tests.tar.gz.sha1").is_file(),
            "wasm-js/data" => test_root.join("wasm-js/tests.tar.gz.sha1").is_file(),
            "test262/harness" => !deps.contains("test/test262/harness"),
            _ => false,
        };
        if !does_not_apply {
            without_data.push(MissingSuiteData {
                suite: data.suite(),
                line: how_to_fetch(data, root, test_root, &deps),
            });
        }
    }
    without_data
}

fn how_to_fetch(data: &ExternalData, root: &Path, test_root: &Path, deps: &str) -> String {
    let suite = data.suite();
    let path = test_root.join(data.dir);
    let path = path.trim_prefix(root).display().to_string();
    match data.source {
        DataSource::Git(url) => {
            let revision = revision_in_deps(deps, &format!("test/{}", data.dir));
            let checkout = revision
                .map(|revision| format!(" && git -C {path} checkout {revision}"))
                .unwrap_or_default();
            format!("the suite {suite} lacks {path}; to fetch it: git clone {url} {path}{checkout}")
        }
        DataSource::Bucket(bucket) => {
            let dir = path.trim_suffix("/tests");
            format!(
                "the suite {suite} lacks {path}; to fetch it: curl -L \
                 https://storage.googleapis.com/{bucket}/$(cat {dir}/tests.tar.gz.sha1) | tar xz -C {dir}"
            )
        }
    }
}

/// Returns the commit that `DEPS` pins for a path: the 40 hexadecimal digits after the path.
fn revision_in_deps<'a>(deps: &'a str, dir: &str) -> Option<&'a str> {
    const LENGTH: usize = 40;
    let rest = [
        format!("'{dir}'"),
        format!("\"{dir}\""),
        format!("/{dir}\""),
    ]
    .iter()
    .find_map(|name| deps.find(name.as_str()).map(|at| at + name.len()))
    .and_then(|at| deps.get(at..))?;
    // Only up to the next entry.
    let entry = rest.split_inclusive(',').next()?;
    let mut words = entry.split(|c: char| !c.is_ascii_hexdigit());
    words.find(|word| word.len() == LENGTH)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const REVISION: &str = "6d353a4436747e2de8820efac27ae5ef7e601b60";

    #[test]
    fn each_suite_without_its_data_has_a_line_with_the_command() {
        let root = tempfile::tempdir().unwrap();
        let test = root.path().join("test");
        for dir in [
            "test262",
            "mozilla/data/js1_5",
            "wasm-spec-tests",
            "mjsunit",
        ] {
            std::fs::create_dir_all(test.join(dir)).unwrap();
        }
        let deps = format!(
            "deps = {{\n  'test/test262/data':\n    Var('x') + '/y.git' + '@' + '{REVISION}',\n}}"
        );
        std::fs::write(root.path().join("DEPS"), deps).unwrap();
        let lines = missing_data(&root.path().into(), &test, |_| true)
            .into_iter()
            .map(|data| data.line)
            .collect::<Vec<_>>();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert_eq!(
            lines[0],
            format!(
                "the suite test262 lacks test/test262/data; to fetch it: git clone \
                 https://github.com/tc39/test262.git test/test262/data && git -C test/test262/data checkout \
                 {REVISION}"
            )
        );
        assert!(
            lines[1].ends_with("tests.tar.gz.sha1) | tar xz -C test/wasm-spec-tests"),
            "{}",
            lines[1]
        );
    }

    #[test]
    fn a_revision_is_that_of_its_own_place() {
        let deps = format!("'test/a': 'x@' + 'short', 'test/b': 'y@' + '{REVISION}',");
        assert_eq!(revision_in_deps(&deps, "test/a"), None);
        assert_eq!(revision_in_deps(&deps, "test/b"), Some(REVISION));
        assert_eq!(revision_in_deps("", "test/b"), None);
    }

    proptest! {
        #[test]
        fn any_deps_can_be_read(deps in "([a-f0-9]{38,42}|'test/é'|[,'é@ ]|test/b){0,12}") {
            let found = revision_in_deps(&deps, "test/é");
            prop_assert!(found.is_none_or(|found| found.len() == 40));
        }
    }
}
