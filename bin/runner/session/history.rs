//! The history file of a run, the configuration under which results are kept, and the ids of tests in it.

use std::collections::{BTreeSet, HashSet};
use std::hash::Hasher;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_history::{
    DatabaseError, EngineFiles, HistoryReader, HistoryWriter, KnownResults, UnrunTest,
};
use flotilla_messages::hash::Fnv;
use flotilla_messages::{Cases, Reporter, RunEnd, history_key};
use flotilla_os::files::BUILD_HISTORY_DIR;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::record::RecordStore;
use flotilla_store::engine::with_files_beside;
use flotilla_suites::{Description, Products, Repeats};

use crate::runner::cli::given;
use crate::runner::config::cache_directory;
use crate::runner::config::settings::Settings;
use crate::runner::session::recording::secrets;

/// The name of the built-in shell in a description.
pub const BUILTIN: &str = "built-in shell";
/// How long a run waits at its end for its results to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a run that ended early goes on to find the tests that it has not run.
const LISTING_TIMEOUT: Duration = Duration::from_secs(2);

/// The history of a run.
pub struct History {
    writer: HistoryWriter,
    repeats: Repeats,
    store: RecordStore,
}

impl History {
    /// Starts to read the history. `None` if there is no place for one, or no thread can be started.
    pub fn open(products: &Products, root: &ReadRoot, settings: &Settings) -> Option<Self> {
        let descriptions = products.descriptions();
        let configuration = configuration(&descriptions, settings);
        let Some(path) = place(&descriptions, root) else {
            log::info!("no history is kept: found neither a build nor a cache directory");
            return None;
        };
        // Not its configuration: flags may have secrets.
        log::info!("the history is {}", path.display());
        let engines: Vec<&str> = descriptions.iter().map(|one| one.engine.as_str()).collect();
        let engine = engine_files(&engines.join(", "), root);
        let store = RecordStore::beside(&path);
        match HistoryWriter::start(path, configuration, root.to_path_buf(), engine) {
            Ok(writer) => Some(Self {
                writer,
                repeats: products.repeats(),
                store,
            }),
            Err(error) => {
                notice!("runner: no history is kept: cannot start a thread: {error}");
                None
            }
        }
    }

    /// The records beside the history.
    pub fn store(&self) -> RecordStore {
        self.store.clone()
    }

    /// The tests' durations and last results in earlier runs.
    pub fn known(&self) -> KnownResults {
        self.writer.known()
    }

    /// The reporter that records the tests' results and, with `keeps_unrun`, the tests that the run ends too early for.
    pub fn recorder(
        &self,
        tree: &Arc<Products>,
        cases: &Arc<dyn Cases>,
        keeps_unrun: bool,
        rewrites_expected: bool,
    ) -> Box<dyn Reporter> {
        let repeats = self.repeats;
        let recorder = self
            .writer
            .recorder(move |name| repeats.shared_name(name))
            .rewriting_expected(rewrites_expected);
        // Of tests that run several times, each has probably run.
        if !keeps_unrun || repeats.is_several() {
            return Box::new(recorder);
        }
        let tree = Arc::clone(tree);
        let cases = Arc::clone(cases);
        Box::new(recorder.with_unrun(move |end| {
            let tree = Arc::clone(&tree);
            let cases = Arc::clone(&cases);
            let end = end.clone();
            end.summary
                .is_partial()
                .then(|| Box::new(move || unrun(&tree, &*cases, &end)) as _)
        }))
    }

    /// Waits until the results are written, and prints the writer's messages. Returns false if there are any.
    pub fn close(self) -> bool {
        let notices = self.writer.end(CLOSE_TIMEOUT);
        for notice in &notices {
            notice!("runner: {notice}");
        }
        notices.is_empty()
    }
}

/// Lists the tests that a run ended too early for, including those that it had not found yet.
fn unrun(tree: &Products, cases: &dyn Cases, end: &RunEnd) -> Vec<UnrunTest> {
    let start = Instant::now();
    let listed =
        end.not_run.len() + usize::try_from(end.summary.counts.finished()).unwrap_or(usize::MAX);
    let further = (!end.summary.listing_complete).then(|| cases.entries().skip(listed));
    let further = further
        .into_iter()
        .flatten()
        .take_while(|_| start.elapsed() < LISTING_TIMEOUT);
    let ids = end
        .not_run
        .iter()
        .copied()
        .chain(further.map(|entry| entry.id));
    let test = |id| {
        Some(UnrunTest {
            id: tree.stable_id(id)?,
            variation: cases.name(id).variation(),
        })
    };
    ids.filter_map(test).collect()
}

/// The tests that `--rerun-failed` runs, by their stable ids.
#[derive(Clone, Debug, Default)]
pub struct LastRun {
    /// The tests that failed or were flaky when they last ran.
    pub failed: Vec<String>,
    /// The other tests that a run ended too early for, and that have not run since.
    pub unrun: Vec<String>,
    /// The path and variant of each test that was under way when its run was killed: the log has no ids for them.
    pub unfinished: BTreeSet<(String, String)>,
    /// Whether this comes from a record, and not from the history.
    pub is_recorded: bool,
}

impl LastRun {
    /// True if all tests ran and none failed.
    pub fn is_empty(&self) -> bool {
        self.failed.is_empty() && self.unrun.is_empty() && self.unfinished.is_empty()
    }

    /// The full names (`suite/name`) of all tests, each once.
    pub fn names(&self) -> Vec<String> {
        let unfinished = self.unfinished.iter().map(|(path, _)| path.as_str());
        let names: BTreeSet<&str> = self
            .all()
            .map(|id| IdParts::new(id).path)
            .chain(unfinished)
            .collect();
        names.into_iter().map(String::from).collect()
    }

    /// The history keys of all tests.
    pub fn keys(&self) -> HashSet<u64> {
        self.all().map(|id| history_key(id)).collect()
    }

    fn all(&self) -> impl Iterator<Item = &String> {
        self.failed.iter().chain(&self.unrun)
    }
}

/// The tests that failed, were flaky or did not run the last time in this configuration, according to this file. `None`
/// if no test was ever listed in it.
///
/// # Errors
/// [`DatabaseError`].
pub fn last_run(path: &Path, configuration: &str) -> Result<Option<LastRun>, DatabaseError> {
    let Some(reader) = HistoryReader::open(path)? else {
        return Ok(None);
    };
    let mut any = false;
    let failed = reader.tests(configuration, |test| {
        any = true;
        test.record.failed_last()
    })?;
    let failed: Vec<String> = failed.into_iter().map(|kept| kept.id).collect();
    let mut unrun = reader.unrun(configuration)?;
    let known: HashSet<&String> = failed.iter().collect();
    unrun.retain(|id| !known.contains(id));
    Ok((any || !unrun.is_empty()).then_some(LastRun {
        failed,
        unrun,
        ..LastRun::default()
    }))
}

/// The full names of the tests that are flaky in this configuration; none if there is no history yet.
///
/// # Errors
/// [`DatabaseError`].
pub fn flaky_names(
    descriptions: &[Description],
    root: &ReadRoot,
    settings: &Settings,
) -> Result<Vec<String>, DatabaseError> {
    let reader = place(descriptions, root)
        .map(|path| HistoryReader::open(&path))
        .transpose()?
        .flatten();
    let Some(reader) = reader else {
        return Ok(Vec::new());
    };
    let tests = reader.tests(&configuration(descriptions, settings), |test| {
        test.record.is_flaky()
    })?;
    Ok(tests
        .iter()
        .map(|test| IdParts::new(&test.id).path.to_owned())
        .collect())
}

/// The configurations that have a history in this file.
///
/// # Errors
/// [`DatabaseError`].
pub fn configurations(path: &Path) -> Result<Vec<String>, DatabaseError> {
    HistoryReader::open(path)?.map_or(Ok(Vec::new()), |reader| reader.configurations())
}

/// Where the history lies: in the build's directory, because results of one build do not hold for another. With several
/// builds, it lies beside them. A tree without a build is not written to; its history is in the user's cache directory.
pub fn place(descriptions: &[Description], root: &ReadRoot) -> Option<PathBuf> {
    let build = match descriptions {
        [one] => one.build_dir.as_deref(),
        several => several
            .first()
            .and_then(|first| first.build_dir.as_deref())
            .and_then(Path::parent),
    };
    match build {
        Some(build) => {
            // A command that lists tests may have replaced the build by a link since it was found.
            let real = build.real_path().unwrap_or_else(|_| build.to_owned());
            root.check(&real)
                .is_ok()
                .then(|| real.join(BUILD_HISTORY_DIR).join("history.sqlite"))
        }
        None => {
            let name = root.file_name().unwrap_or_default().to_string_lossy();
            let mut key = Fnv::default();
            key.write(root.as_os_str().as_encoded_bytes());
            let key = key.finish();
            Some(cache_directory()?.join(format!("history/{name}-{key:016x}.sqlite")))
        }
    }
}

/// The files of the engines: the programs, and the libraries and snapshots beside them; none if a program cannot be
/// found. They tell whether another engine may be the cause of a changed outcome.
fn engine_files(engines: &str, root: &Path) -> EngineFiles {
    let mut files = Vec::new();
    for program in programs(engines, root) {
        let Some(program) = program else {
            return EngineFiles::default();
        };
        files.extend(with_files_beside(&program));
    }
    files.sort();
    files.dedup();
    EngineFiles(files)
}

/// The path of each program in [`Description::engine`]; `None` for one that cannot be found.
pub fn programs(engines: &str, root: &Path) -> impl Iterator<Item = Option<PathBuf>> {
    engines.split(", ").map(|engine| {
        let program = if engine == BUILTIN {
            std::env::current_exe().ok()
        } else {
            Some(root.join(engine))
        };
        program.filter(|program| program.is_file())
    })
}

/// The name of a configuration: architecture and mode where they mean something, engine, and everything else that changes
/// how a test runs. Variants are part of a test's identity instead. The engine is the one that runs scripts, whichever
/// suites are selected. Only its name counts, not its path, so that a tree keeps its history when it is moved.
pub fn configuration(descriptions: &[Description], settings: &Settings) -> String {
    let one = |description: &Description| {
        let engine = description
            .main_engine
            .rsplit('/')
            .next()
            .unwrap_or_default();
        let detected = description
            .detected
            .iter()
            .map(|word| format!(" {word}"))
            .collect::<String>();
        if description.has_product {
            format!("{} with {engine}{detected}", description.product())
        } else {
            format!("{engine}{detected}")
        }
    };
    let mut text = descriptions.iter().map(one).collect::<Vec<_>>().join("; ");
    let secrets = secrets(settings);
    for word in options_in_configuration(settings) {
        text.push(' ');
        text.push_str(&secrets.redact(&word));
    }
    text
}

/// The details that follow the variant in an identity: test262's strict half, and Node's module beside a script.
const DETAILS: [&str; 2] = ["strict", "mjs"];

/// The parts of a stable identity such as `mjsunit/a.VariantProc-stress-0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdParts<'a> {
    /// `mjsunit/a`
    pub path: &'a str,
    pub variant: &'a str,
    /// The text after the variant, or an empty string.
    pub more: &'a str,
}

impl<'a> IdParts<'a> {
    /// Splits an identity.
    pub fn new(id: &'a str) -> Self {
        let Some((path, rest)) = id.rsplit_once(".VariantProc-") else {
            return Self {
                path: id,
                variant: "",
                more: "",
            };
        };
        let (variant, more) = rest.split_once('.').unwrap_or((rest, ""));
        // Cut off the variant's number within the run.
        let variant = variant
            .rsplit_once('-')
            .map_or(variant, |(variant, _)| variant);
        Self {
            path,
            variant,
            more,
        }
    }

    /// The variant as `--variants` names it, without a detail.
    pub fn plain_variant(&self) -> String {
        let is_name = |part: &&str| !DETAILS.contains(part) && part.parse::<u32>().is_err();
        self.variant
            .split('-')
            .take_while(is_name)
            .collect::<Vec<_>>()
            .join("-")
    }

    /// The part of the printed name in brackets, such as `stress` or `default, strict`, as far as the identity has it.
    pub fn variation(&self) -> String {
        match self
            .variant
            .rsplit_once('-')
            .filter(|(_, detail)| DETAILS.contains(detail))
        {
            Some((variant, detail)) => format!("{variant}, {detail}"),
            None => self.variant.to_owned(),
        }
    }
}

/// Returns the options that change how a test runs, and so are part of a configuration's name.
pub fn options_in_configuration(settings: &Settings) -> Vec<String> {
    let mut words = given([
        (settings.isolates, "--isolates"),
        (settings.gc_stress, "--gc-stress"),
        (settings.random_gc_stress, "--random-gc-stress"),
        (settings.no_harness, "--no-harness"),
        (settings.worker, "--worker"),
        (settings.expect_fail, "--expect-fail"),
        (settings.check_deopts, "--check-deopts"),
    ]);
    if let Some(prefix) = &settings.command_prefix
        && !prefix.is_empty()
    {
        words.push(format!("--command-prefix={prefix}"));
    }
    if let Some(command) = &settings.special_command {
        words.push(format!("--special-command={command}"));
    }
    [&words[..], &settings.extra_flags, &settings.node_args].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn description(engine: &str) -> Description {
        Description {
            build_dir: None,
            arch: "x64".into(),
            mode: "release".into(),
            has_product: true,
            detected: vec!["asan".into()],
            has_only_custom_suites: false,
            variants: vec!["default".into()],
            engine: engine.into(),
            main_engine: engine.into(),
            suites: Vec::new(),
            dialect: String::new(),
            assumed: false,
        }
    }

    #[test]
    fn configurations_differ_by_what_changes_tests() {
        let plain = Settings::default();
        let one = configuration(&[description("out/x64/d8")], &plain);
        assert_eq!(one, "x64.release with d8 asan");
        assert_eq!(one, configuration(&[description("out.gn/d8")], &plain));
        let other_tree = Description {
            has_product: false,
            ..description("/usr/bin/node")
        };
        assert_eq!(configuration(&[other_tree], &plain), "node asan");
        let more = Description {
            engine: "out/x64/d8, out/x64/cctest".into(),
            ..description("out/x64/d8")
        };
        assert_eq!(
            one,
            configuration(&[more], &plain),
            "whichever suites were asked for"
        );
        let stressed = Settings {
            gc_stress: true,
            extra_flags: vec!["--jitless".into()],
            ..Settings::default()
        };
        assert_eq!(
            configuration(&[description("qjs")], &stressed),
            "x64.release with qjs asan --gc-stress --jitless"
        );
    }

    #[test]
    fn an_engine_has_its_programs_and_what_they_load_from_beside_them() {
        let root = tempfile::tempdir().unwrap();
        for name in [
            "d8",
            "results.json",
            "libv8.so.TOC",
            "snapshot_blob.bin",
            "libv8.so",
            "icudtl.dat",
        ] {
            std::fs::write(root.path().join(name), "").unwrap();
        }
        let EngineFiles(files) = engine_files("d8", root.path());
        let names: Vec<&str> = files
            .iter()
            .map(|file| file.file_name().unwrap().to_str().unwrap())
            .collect();
        assert_eq!(names, ["d8", "icudtl.dat", "libv8.so", "snapshot_blob.bin"]);
        assert_eq!(
            engine_files("d8, d9", root.path()).0.len(),
            0,
            "one of them is not known"
        );
        assert_ne!(engine_files(BUILTIN, root.path()).0.len(), 0);
    }

    #[test]
    fn the_place_is_the_builds_or_one_of_the_users() {
        let root = &ReadRoot::from("/home/me/test262");
        let built = |dir: &str| Description {
            build_dir: Some(dir.into()),
            ..description("d8")
        };
        let build = place(&[built("/v8/out/build")], root).unwrap();
        assert_eq!(build, Path::new("/v8/out/build/.flotilla/history.sqlite"));
        let both = place(
            &[built("/v8/out/x64.release"), built("/v8/out/x64.debug")],
            root,
        )
        .unwrap();
        assert_eq!(both, Path::new("/v8/out/.flotilla/history.sqlite"));
        let own = place(&[description("d8")], root).unwrap();
        assert!(
            own.file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .starts_with("test262-"),
            "{own:?}"
        );
        assert_ne!(
            own,
            place(&[description("d8")], &"/home/you/test262".into()).unwrap()
        );
    }
}
