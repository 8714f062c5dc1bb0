//! Test records: the list command prints one JSON object per test, containing the test's command
//! and judge.
//!
//! All records are validated during listing, but only their raw text is kept, and each is parsed
//! again when its test starts. This keeps memory use low even with a million records.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::case::{ROOT, normalize};
use flotilla_messages::name::SLOPPY;
use flotilla_messages::text_file::invisible_cause;
use flotilla_messages::{CommandArg, ProcessSetup, TestProgram};

use super::config::{CustomSuiteConfig, JudgeConfig, check_variable, judge_of_record};
use super::discovery::CustomTest;
use super::loader::program_named;
use super::raw_config::RawTestRecord;
use super::template::Placeholder;
use crate::common::error::ListError;
use crate::expectations::plain::{unknown_word, word};
use crate::expectations::table::timeout_from_secs;
use crate::expectations::{ExpectationEntry, Outcomes};
use crate::interface::DEFAULT;
use crate::interface::{ProjectConfig, SourceText, TestError, check_variant_name};

/// The placeholder for the engine in a record's command.
const SHELL: &str = "{shell}";

/// The records of a suite.
#[derive(Debug, Default)]
pub struct TestRecords {
    /// The raw output of the list command.
    text: Vec<u8>,
    /// The modes of each test that has several.
    pub modes: HashMap<String, Vec<Option<String>>>,
    /// The resolved programs, keyed by the first element of the command.
    pub programs: HashMap<String, TestProgram>,
    /// The files that the records need on other machines, relative to the root.
    pub inputs: BTreeSet<PathBuf>,
    /// The expectation entries for the outcomes and groups that the records set.
    pub entries: Vec<ExpectationEntry>,
    /// A path outside the root that some record needs. If set, the suite can only run locally.
    pub outside: Option<String>,
    /// The names of the environment variables that the records set.
    pub variables: BTreeSet<String>,
    /// Whether any record lacks a [place for flags](Self::flags_position).
    pub lacks_flags: bool,
}

/// The parts of a record that are kept in parsed form.
#[derive(Clone, Debug)]
pub struct ParsedRecord {
    /// The mode that the record specifies.
    pub mode: Option<String>,
    /// The record's alternative judges, shared between records with identical `judge` keys.
    pub judges: Arc<[JudgeConfig]>,
    byte_range: Range<usize>,
}

/// How a test of a custom suite is started.
pub struct StartMethod {
    pub program: TestProgram,
    pub args: Vec<CommandArg>,
    /// Whether flags can be inserted into the arguments.
    pub takes_flags: bool,
    pub env: BTreeMap<String, String>,
    pub process: ProcessSetup,
    /// A fixed timeout, or `None` to derive it from the suite's or the run's.
    pub timeout: Option<Duration>,
    /// The timeout to use if the suite and the run set none.
    pub default_timeout: Option<Duration>,
    /// The expected text of each stream, if a record has it.
    pub expected_stdout: Option<String>,
    pub expected_stderr: Option<String>,
}

impl TestRecords {
    /// Reads the output of a list command. Records with the same name are the modes of one test.
    ///
    /// # Errors
    /// The first invalid record, with its line.
    pub fn read(
        text: Vec<u8>,
        config: &CustomSuiteConfig,
        run: &ProjectConfig,
    ) -> Result<(Self, Vec<CustomTest>), ListError> {
        let mut reader = Reader {
            config,
            run,
            records: Self::default(),
            tests: Vec::new(),
            by_name: HashMap::new(),
            judges: HashMap::new(),
        };
        let mut end = 0;
        for (line, bytes) in (1..).zip(text.split_inclusive(|byte| *byte == b'\n')) {
            end += bytes.len();
            if !bytes.trim_ascii().is_empty() {
                let added = reader.add(bytes, end - bytes.len()..end);
                added.map_err(|message| ListError::Record {
                    line,
                    message: message + invisible_cause(&String::from_utf8_lossy(bytes), 0),
                })?;
            }
        }
        // A record's outcomes don't apply to the test's other modes.
        for entry in &mut reader.records.entries {
            if reader.records.modes.contains_key(&entry.text) {
                entry.mode.get_or_insert_with(|| SLOPPY.into());
            }
        }
        Ok((
            Self {
                text,
                ..reader.records
            },
            reader.tests,
        ))
    }

    /// Returns the range of a record's arguments to replace with flags: the `{flags}` argument or,
    /// if the program is the engine, an empty range at the start.
    pub fn flags_position(
        &self,
        record: &RawTestRecord,
        run: &ProjectConfig,
    ) -> Option<Range<usize>> {
        match record.command[1..]
            .iter()
            .position(|word| word == "{flags}")
        {
            Some(index) => Some(index..index + 1),
            None => (self.programs[&record.command[0]] == run.engine()).then_some(0..0),
        }
    }

    /// Overrides the suite's command and settings in `start` with those of a record.
    ///
    /// # Errors
    /// Fails if the record says that its test cannot be run.
    pub fn apply(
        &self,
        record: &ParsedRecord,
        flags: &[CommandArg],
        run: &ProjectConfig,
        start: &mut StartMethod,
    ) -> Result<(), TestError> {
        let record = self.get(record)?;
        if let Some(reason) = record.unrunnable {
            return Err(reason.into());
        }
        let root = run.root();
        start.program = self.programs[&record.command[0]].clone();
        start.args = record.command[1..]
            .iter()
            .map(|word| portable_arg(word, root))
            .collect();
        if let Some(position) = self.flags_position(&record, run) {
            start.args.splice(position, flags.iter().cloned());
            start.takes_flags = true;
        }
        for (name, value) in record.env {
            start.env.insert(name, portable_text(&value, root));
        }
        start.expected_stdout = record.expected_stdout;
        start.expected_stderr = record.expected_stderr;
        if let Some(file) = record.stdin {
            start.process.input = Some(path_arg(root, file));
        }
        if let Some(dir) = record.cwd {
            start.process.dir = Some(path_arg(root, dir));
            start.process.fresh_dir = false;
        }
        start.timeout = record.timeout.map(timeout_from_secs).transpose()?;
        start.default_timeout = record.default_timeout.map(timeout_from_secs).transpose()?;
        Ok(())
    }

    /// Parses a record again.
    pub fn get(&self, record: &ParsedRecord) -> serde_json::Result<RawTestRecord> {
        serde_json::from_slice(&self.text[record.byte_range.clone()])
    }
}

/// Converts a path in a record, absolute or relative to the root, to an argument.
pub fn path_arg(root: &Path, path: impl AsRef<Path>) -> CommandArg {
    CommandArg::below(root, &normalize(&root.join(path)))
}

/// Converts an argument so that it remains valid on a machine with a different root.
fn portable_arg(word: &str, root: &Path) -> CommandArg {
    // Marking the argument as a path associates the file with the test, which `--watch` and test
    // ordering rely on.
    let path = path_arg(root, word);
    if matches!(path, CommandArg::Path(_))
        && path.resolve(root) == word
        && Path::new(word).is_file()
    {
        return path;
    }
    CommandArg::Text(portable_text(word, root))
}

/// Replaces the root with its placeholder wherever it starts a path, as in `-I/root/include` or
/// inside a script.
fn portable_text(text: &str, root: &Path) -> String {
    let root = &*root.to_string_lossy();
    let is_in_name = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let mut portable = String::new();
    let mut copied = 0;
    for (at, _) in text.match_indices(root) {
        let end = at + root.len();
        let is_nested = text[..at].trim_end_matches(is_in_name).ends_with('/')
            && text[..at].ends_with(is_in_name);
        if !is_nested && !text[end..].starts_with(is_in_name) {
            portable.extend([&text[copied..at], ROOT]);
            copied = end;
        }
    }
    portable + &text[copied..]
}

struct Reader<'a> {
    config: &'a CustomSuiteConfig,
    run: &'a ProjectConfig,
    records: TestRecords,
    tests: Vec<CustomTest>,
    /// The first index of each name in `tests`.
    by_name: HashMap<String, usize>,
    /// A cache of validated judges, keyed by their JSON, because validation compiles regular
    /// expressions.
    judges: HashMap<String, Arc<[JudgeConfig]>>,
}

impl Reader<'_> {
    fn add(&mut self, bytes: &[u8], byte_range: Range<usize>) -> Result<(), String> {
        let record: RawTestRecord = serde_json::from_slice(bytes.trim_ascii_end())
            .map_err(|error| error.to_string().replace("line 1 column", "column"))?;
        let name = record.name.clone();
        self.add_record(record, byte_range)
            .map_err(|why| format!("{why} (in the record {name:?})"))
    }

    fn add_record(
        &mut self,
        record: RawTestRecord,
        byte_range: Range<usize>,
    ) -> Result<(), String> {
        check(&record)?;
        let judges = self.judges_of(&record)?;
        if judges[0].expected.is_some()
            && (record.expected_stdout.is_some() || record.expected_stderr.is_some())
        {
            return Err("a record with expected text cannot also have an `expected` file".into());
        }
        self.add_entry(&record)?;
        self.add_needs(&record)?;
        let root = self.run.root();
        let file = record.file.as_ref().map(|file| path_arg(root, file));
        let index = *self
            .by_name
            .entry(record.name.clone())
            .or_insert(self.tests.len());
        if let Some(first) = self.tests.get(index) {
            let first_mode = first.record.as_ref().and_then(|first| first.mode.clone());
            let modes = self
                .records
                .modes
                .entry(record.name.clone())
                .or_insert(vec![first_mode]);
            // Lists of known failures cannot distinguish these spellings.
            let is_default =
                |mode: &Option<String>| matches!(mode.as_deref(), None | Some(DEFAULT | SLOPPY));
            if modes.contains(&record.mode)
                || is_default(&record.mode) && modes.iter().any(is_default)
            {
                return Err("the test is listed twice".into());
            }
            modes.push(record.mode.clone());
        }
        self.tests.push(CustomTest {
            file,
            source: match record.file {
                Some(file) => SourceText::File(normalize(&root.join(file))),
                None => SourceText::Text(String::new()),
            },
            name: record.name,
            record: Some(ParsedRecord {
                mode: record.mode,
                judges,
                byte_range,
            }),
        });
        Ok(())
    }

    fn judges_of(&mut self, record: &RawTestRecord) -> Result<Arc<[JudgeConfig]>, String> {
        let key = serde_json::to_string(&record.judge.0).unwrap_or_default();
        if let Some(known) = self.judges.get(&key) {
            return Ok(Arc::clone(known));
        }
        let mut judges = Vec::new();
        for own in &record.judge.0 {
            judges.push(
                judge_of_record(self.config, own).map_err(|why| format!("invalid judge: {why}"))?,
            );
        }
        // These keys determine how the test is started and which files are sent with it, so all
        // alternatives must agree on them.
        let [first, others @ ..] = &judges[..] else {
            return Err("the list of judges is empty".into());
        };
        let shared = |judge: &'_ JudgeConfig| (judge.streams, judge.expected.clone());
        if others
            .iter()
            .any(|other| shared(other) != shared(first) || other.is_tap || first.is_tap)
        {
            return Err(
                "a list of judges cannot use `subtests`, and must agree on `expected` and `stream`"
                    .into(),
            );
        }
        Ok(Arc::clone(self.judges.entry(key).or_insert(judges.into())))
    }

    /// Adds an expectation entry for a record's outcomes and settings, like an `[[expect]]` table.
    fn add_entry(&mut self, record: &RawTestRecord) -> Result<(), String> {
        let mut entry =
            ExpectationEntry::new(&record.name, self.config.list_line, Outcomes::default());
        for text in &record.outcomes.0 {
            entry.outcomes |= word(text).ok_or_else(|| unknown_word(text))?;
        }
        entry.quoted = true;
        entry.reason.clone_from(&record.reason);
        entry.mode.clone_from(&record.mode);
        entry.settings.group.clone_from(&record.group);
        entry.settings.alone = record.alone;
        if !entry.outcomes.is_empty() || record.group.is_some() || record.alone.is_some() {
            self.records.entries.push(entry);
        }
        Ok(())
    }

    /// Collects the program and files that another machine needs to run a record.
    fn add_needs(&mut self, record: &RawTestRecord) -> Result<(), String> {
        let run = self.run;
        let root = run.root();
        let first = &record.command[0];
        if !self.records.programs.contains_key(first) {
            let program = match first.as_str() {
                SHELL => run.engine(),
                path => program_named(root, path),
            };
            self.records.programs.insert(first.clone(), program);
        }
        self.records.lacks_flags |= self.records.flags_position(record, run).is_none();
        self.records.variables.extend(record.env.keys().cloned());
        for input in &record.inputs {
            match path_arg(root, input) {
                CommandArg::Path(path) => self.records.inputs.insert(path.into()),
                _ => return Err(format!("the input {input} is outside the root")),
            };
        }
        for path in record.stdin.iter().chain(&record.cwd) {
            if let CommandArg::Text(outside) = path_arg(root, path) {
                self.records.outside = Some(outside);
            }
        }
        // An engine outside the root is sent to other machines, but its path is only rewritten when
        // it is the command's program, not when it appears in an argument or variable.
        let mut texts = record.command[1..].iter().chain(record.env.values());
        if let TestProgram::Shell(CommandArg::Text(engine)) = run.engine()
            && texts.any(|text| text.contains(&engine))
        {
            self.records.outside = Some(engine);
        }
        Ok(())
    }
}

/// Validates the constraints on a record that its field types cannot express.
fn check(record: &RawTestRecord) -> Result<(), String> {
    if record.name.is_empty() {
        return Err("the name is empty".into());
    }
    if record.command.first().is_none_or(String::is_empty) {
        return Err("the command is empty".into());
    }
    for word in &record.command[1..] {
        let name = word
            .strip_prefix('{')
            .and_then(|rest| rest.strip_suffix('}'));
        if name
            .and_then(Placeholder::named)
            .is_some_and(|found| found != Placeholder::Flags)
        {
            return Err(format!(
                "{word} is not expanded in a record's arguments; have the list command print its value"
            ));
        }
    }
    if let Some(mode) = &record.mode {
        check_variant_name(mode)?;
    }
    for seconds in record.timeout.into_iter().chain(record.default_timeout) {
        timeout_from_secs(seconds)?;
    }
    record
        .env
        .iter()
        .try_for_each(|(name, value)| check_variable(name, value))
}
