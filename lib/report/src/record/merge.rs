//! Merges logs into a new record. Every line is parsed and reserialized, so that a store
//! only contains valid lines.
//!
//! A set of shards is rejected if:
//!
//! - a shard is missing, was killed or couldn't start;
//! - a test appears twice;
//! - the shards used different configurations, GoogleTest binaries, variants or test selections, or
//!   discovered different tests.

use std::collections::{BTreeSet, HashMap, HashSet};

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{RunStats, TestName};

use super::RecordError;
use super::reader::{EventLogReader, RunState};
use super::schema::run::{BuildForm, EndForm, OriginForm, RunInfo, StartForm};
use super::schema::{CountsForm, EventLine, LineBody, TestForm, TestKey, unix_micros};
use super::store::RecordStore;
use crate::text::format::clause;

/// Adds one run with the tests of all parts to a store, as if they had started together. Returns
/// its number.
///
/// Parts with the same label are shards of one configuration. If there are several labels, the
/// result is a matrix.
///
/// # Errors
/// Fails if a log is corrupt or truncated, the parts do not form one run, or the store cannot be
/// written.
pub fn merge(store: &RecordStore, mut parts: Vec<EventLogReader>) -> Result<u64, RecordError> {
    if let Some(part) = parts.iter().find(|part| !part.info().matrix.is_empty()) {
        let name = part.name();
        return Err(RecordError::Merge(format!(
            "{name} is already a matrix\nhelp: specify its parts instead"
        )));
    }
    let labels = labels(&parts);
    let mut matrix: Vec<String> = Vec::new();
    for label in &labels {
        if !matrix.contains(label) {
            matrix.push(label.clone());
        }
    }
    let all = Vec::from_iter(&parts);
    check_same(&all, "commits", &|part| part.info().commit.clone())?;
    for name in parts.iter().flat_map(|part| part.info().submodules.keys()) {
        let what = format!("commits of {}", untrusted_text(name, SHORT));
        check_same(&all, &what, &|part| {
            part.info().submodules.get(name).cloned()
        })?;
    }
    if matrix.len() > 1 {
        // Test names include the build and the round, so the rows of the matrix only line up if
        // these match.
        check_same(&all, "builds or repeats within the runs", &|part| {
            let header = part.header();
            let build_matrix = header
                .builds
                .iter()
                .filter_map(|build| build.product.clone());
            let rounds = header.rounds.iter().map(|_| "repeated".to_owned());
            Some(format!(
                "[{}]",
                Vec::from_iter(build_matrix.chain(rounds)).join(", ")
            ))
        })?;
    }
    for label in &matrix {
        let shards = parts
            .iter()
            .zip(&labels)
            .filter(|(_, of_part)| *of_part == label);
        let shards: Vec<&EventLogReader> = shards.map(|(part, _)| part).collect();
        check_shards(&shards, (matrix.len() > 1).then_some(label))?;
        check_alike(&shards)?;
    }
    let mut merger = Merger {
        labels: if matrix.len() > 1 { labels } else { Vec::new() },
        started_us: parts
            .iter()
            .map(|part| unix_micros(part.started()))
            .min()
            .unwrap_or_default(),
        counts: vec![RunStats::default().into(); parts.len()],
        ..Merger::default()
    };
    for part in &mut parts {
        if let Some(EventLine {
            body: LineBody::RunStarted(start),
            ..
        }) = part.next_line()?
        {
            merger.add_start(*start);
        }
        merger.heads.push(next_line_of_finished_run(part)?);
    }
    let is_matrix = matrix.len() > 1;
    if let Some(start) = &mut merger.start {
        let run = &mut start.run;
        let has_other_settings = |part: &EventLogReader| {
            let command = &part.info().test_command;
            !command.is_empty() && *command != run.test_command
        };
        // The first part's commands would run tests from other parts with the wrong settings.
        if is_matrix || parts.iter().any(has_other_settings) {
            run.test_command.clear();
            run.update_commands.clear();
            // Readers before version 1.8 index `origins` by label, so start with the first part of
            // each label.
            let first_part = |label| merger.labels.iter().position(|of_part| of_part == label);
            let first_parts = matrix.iter().filter_map(first_part);
            run.origins = first_parts.map(|part| origin(parts[part].info())).collect();
            for part in &parts {
                let own = origin(part.info());
                let known = run.origins.iter().position(|known| *known == own);
                merger.origins.push(known.unwrap_or(run.origins.len()));
                run.origins.extend(known.is_none().then_some(own));
            }
        }
        if is_matrix {
            // The history must not attribute all results to the first part's configuration.
            run.configuration = matrix.join(" | ");
            run.label = None;
            run.matrix = matrix;
        }
    }
    merger.parts = parts;
    let merged = write_record(store, &mut merger);
    // If a part is still running or was killed, report that instead of the mismatch. Finding out
    // requires reading each log to its end.
    let unfinished_error = |part: &mut EventLogReader| {
        part.play(&mut |_| {})
            .ok()
            .and_then(|()| check_whole(part).err())
    };
    merged.map_err(|error| match error {
        RecordError::Merge(_) => merger
            .parts
            .iter_mut()
            .find_map(unfinished_error)
            .unwrap_or(error),
        error => error,
    })
}

/// Returns the label of each part: its `--label`, or otherwise its platform and build.
fn labels(parts: &[EventLogReader]) -> Vec<String> {
    let label_of = |part: &EventLogReader| {
        let info = part.info();
        let is_known = !info.configuration.is_empty();
        let default = is_known.then(|| {
            format!(
                "{} {}",
                info.platform,
                portable_configuration(&info.configuration)
            )
        });
        let given = info
            .label
            .as_deref()
            .map(str::trim)
            .filter(|text| !text.is_empty());
        given.map(|label| untrusted_text(label, SHORT)).or(default)
    };
    let mut labels = Vec::new();
    for part in parts {
        // A run that could not start has no build, so use the label of another part on the same
        // platform.
        let platform = &part.info().platform;
        let mut alike = parts
            .iter()
            .filter(|other| other.info().platform == *platform);
        let label = label_of(part).or_else(|| alike.find_map(label_of));
        labels.push(label.unwrap_or_else(|| platform.clone()));
    }
    labels
}

fn origin(info: &RunInfo) -> OriginForm {
    OriginForm {
        root: info.root.clone(),
        builtin_argv: info.builtin_argv.clone(),
        again_argv: info.again_argv.clone(),
        again_env: info.again_env.clone(),
        compiled_dir: info.compiled_dir.clone(),
    }
}

/// Writes all lines to a new record, and removes the record on failure.
fn write_record(store: &RecordStore, merger: &mut Merger) -> Result<u64, RecordError> {
    let mut file = store.create()?;
    let number = file.number;
    let write = || {
        let mut bytes = Vec::new();
        while let Some(line) = merger.next_line()? {
            bytes.clear();
            line.write(&mut bytes);
            file.write(&bytes)?;
        }
        file.finish(&bytes)
    };
    write().inspect_err(|_| store.remove(number))?;
    store.prune(number);
    Ok(number)
}

fn next_line_of_finished_run(
    reader: &mut EventLogReader,
) -> Result<Option<EventLine>, RecordError> {
    match reader.next_line()? {
        None => check_whole(reader).map(|()| None),
        line => Ok(line),
    }
}

/// Fails unless a fully read log contains the end of its run, and its results are valid.
fn check_whole(reader: &mut EventLogReader) -> Result<(), RecordError> {
    reader.check_ended()?;
    reader.check_valid()?;
    if reader.state() == RunState::Cut {
        return Err(RecordError::Merge(format!(
            "{} was killed, or its log is truncated",
            reader.name()
        )));
    }
    Ok(())
}

#[derive(Default)]
struct Merger {
    parts: Vec<EventLogReader>,
    /// In a matrix, the label of each part; otherwise empty.
    labels: Vec<String>,
    /// The position of each part in [`RunInfo::origins`], if there are any.
    origins: Vec<usize>,
    /// The next line of each part.
    heads: Vec<Option<EventLine>>,
    /// The counts of each part so far.
    counts: Vec<CountsForm>,
    started_us: u64,
    elapsed_ns: u64,
    /// The first line, until it is taken.
    start: Option<StartForm>,
    /// The last line, accumulated from the parts that have ended so far, until it is taken.
    end: Option<EndForm>,
    /// The new key of each part's tests.
    keys: HashMap<(usize, TestKey), TestKey>,
    /// The part that contains each test.
    owners: HashMap<TestName, usize>,
    skipped: HashSet<TestName>,
}

impl Merger {
    fn add_start(&mut self, start: StartForm) {
        let all = self.start.get_or_insert_with(|| start.clone());
        // These fields only apply to a single part.
        all.run.shard = None;
        all.run.rerun = None;
        all.forecast = None;
        all.shuffle = None;
        all.run.merged = self.counts.len();
        all.run.selects_part |= start.run.selects_part;
        all.run.is_sparse |= start.run.is_sparse;
        all.run.submodules.extend(start.run.submodules);
        if start.run.shard.is_none() && all.run.selection != start.run.selection {
            all.run.selection = format!("{} + {}", all.run.selection, start.run.selection);
        }
        // The shards of one configuration may find their engine in different places, so only
        // distinguish builds by engine in a matrix.
        let is_matrix = !self.labels.is_empty();
        let engine_name = |build: &BuildForm| is_matrix.then(|| build.engine.clone());
        let known: HashSet<_> = all
            .builds
            .iter()
            .map(|build| (&build.product, &build.variants, engine_name(build)))
            .collect();
        let mut new = start.builds;
        new.retain(|build| !known.contains(&(&build.product, &build.variants, engine_name(build))));
        all.builds.extend(new);
    }

    fn next_line(&mut self) -> Result<Option<EventLine>, RecordError> {
        Ok(self.next_body()?.map(|body| EventLine {
            body,
            counts: CountsForm::sum(&self.counts).into(),
            time_us: self.started_us.saturating_add(self.elapsed_ns / 1000),
            elapsed_ns: self.elapsed_ns,
        }))
    }

    fn next_body(&mut self) -> Result<Option<LineBody>, RecordError> {
        if let Some(start) = self.start.take() {
            return Ok(Some(LineBody::RunStarted(Box::new(start))));
        }
        // The counts of a merged line are the sum of the latest counts of all parts. The last lines
        // of the parts are gathered in `end`, which follows when all parts are exhausted.
        while let Some((part, line)) = self.take_earliest() {
            self.heads[part] = next_line_of_finished_run(&mut self.parts[part])?;
            self.counts[part] = line.counts;
            self.elapsed_ns = self.elapsed_ns.max(line.elapsed_ns);
            if let Some(body) = self.adopt(part, line.body)? {
                return Ok(Some(body));
            }
        }
        let Some(mut end) = self.end.take() else {
            return Ok(None);
        };
        let counts = CountsForm::sum(&self.counts).counts;
        end.skipped = self.skipped.len() as u64 + counts.skipped;
        end.conclude(counts);
        Ok(Some(LineBody::RunFinished(end)))
    }

    /// Takes the line that comes next in the merged log, and returns it with its part.
    fn take_earliest(&mut self) -> Option<(usize, EventLine)> {
        // Lines are ordered by time, but the format promises that tests without a verdict follow
        // all verdicts.
        let order = |line: &EventLine| {
            (
                matches!(
                    line.body,
                    LineBody::TestSkipped(_) | LineBody::TestNotRun(_)
                ),
                line.elapsed_ns,
            )
        };
        let (_, part) = self
            .heads
            .iter()
            .zip(0_usize..)
            .filter_map(|(head, part)| Some((order(head.as_ref()?), part)))
            .min()?;
        Some((part, self.heads[part].take()?))
    }

    /// Adapts a part's line for the merged log. Returns `None` to drop it.
    fn adopt(&mut self, part: usize, mut body: LineBody) -> Result<Option<LineBody>, RecordError> {
        if let Some(label) = self.labels.get(part) {
            add_label(&mut body, label);
        }
        match &mut body {
            LineBody::TestPlaced(form) => self.renumber(part, &mut form.key),
            LineBody::TestStarted(form) => self.renumber(part, &mut form.key),
            LineBody::TestHeld(form) | LineBody::TestRerun(form) | LineBody::TestFinished(form) => {
                self.claim(part, form.test.clone().into())?;
                self.renumber(part, &mut form.key);
                form.origin = self.origins.get(part).copied();
                for attempt in form.earlier.iter_mut().chain(&mut form.uncounted) {
                    attempt.key = form.key;
                }
            }
            LineBody::TestNotRun(form) => {
                self.claim(part, form.test.clone().into())?;
                self.renumber(part, &mut form.key);
            }
            // Several shards may skip the same test, so keep only the first line for it.
            LineBody::TestSkipped(form) => {
                return Ok(self
                    .skipped
                    .insert(form.test.clone().into())
                    .then_some(body));
            }
            LineBody::RunFinished(end) => {
                for error in &mut end.infrastructure_errors {
                    self.renumber(part, &mut error.key);
                }
                if let Some(label) = self.labels.get(part) {
                    // The merge contains all shards, so ignore sharding when deciding whether the
                    // score is partial.
                    let whole = RunInfo {
                        shard: None,
                        ..self.parts[part].info().clone()
                    };
                    let reason =
                        end.why_score_is_partial(CountsForm::sum(&self.counts[part..=part]).counts);
                    let reason = reason.or_else(|| whole.partial_because());
                    end.partial_scores
                        .extend(reason.map(|reason| (label.clone(), reason)));
                    for omission in &mut end.omissions {
                        omission.reason.insert_str(0, &format!("on {label}, "));
                    }
                }
                self.add_end(std::mem::take(end));
                return Ok(None);
            }
            LineBody::Warning(form) => {
                form.text
                    .insert_str(0, &clause("", self.part_name(part), ": "));
            }
            LineBody::RunStarted(_)
            | LineBody::TestsListed(_)
            | LineBody::TestSlow(_)
            | LineBody::PeerChanged(_)
            | LineBody::InputsSent(_)
            | LineBody::Notice(_)
            | LineBody::RunPaused(_)
            | LineBody::RunStopping(_) => {}
        }
        Ok(Some(body))
    }

    /// Returns a name that distinguishes a part from the others, such as `asan, shard 2 of 3`.
    fn part_name(&self, part: usize) -> Option<String> {
        let label = self.labels.get(part);
        let alike = (0..self.parts.len()).filter(|other| self.labels.get(*other) == label);
        let reader = &self.parts[part];
        let within_label = (alike.count() > 1).then(|| {
            let shard = reader.info().shard.as_ref();
            shard.map_or_else(|| reader.name(), ToString::to_string)
        });
        let names = Vec::from_iter(label.cloned().into_iter().chain(within_label));
        (!names.is_empty()).then(|| names.join(", "))
    }

    fn renumber(&mut self, part: usize, key: &mut TestKey) {
        let next = TestKey(self.keys.len() as u64);
        *key = *self.keys.entry((part, *key)).or_insert(next);
    }

    fn claim(&mut self, part: usize, test: TestName) -> Result<(), RecordError> {
        let other = self.owners.insert(test.clone(), part).unwrap_or(part);
        if other == part {
            return Ok(());
        }
        let first = self.parts[part.min(other)].name();
        let second = self.parts[part.max(other)].name();
        Err(RecordError::Merge(format!(
            "{test} is in both {first} and {second}\nhelp: --exclude it from one run, or give each run its own --label to compare them"
        )))
    }

    fn add_end(&mut self, end: EndForm) {
        let Some(all) = &mut self.end else {
            self.end = Some(end);
            return;
        };
        if end.stopped.is_some() && (all.stopped.is_none() || end.exit_code > all.exit_code) {
            all.stopped = end.stopped;
            all.reason = end.reason;
            all.exit_code = end.exit_code;
        }
        all.duration_ns = all.duration_ns.max(end.duration_ns);
        all.not_run = all.not_run.saturating_add(end.not_run);
        all.all_listed &= end.all_listed;
        all.total_timeout_fails |= end.total_timeout_fails;
        all.accepted &= end.accepted;
        all.infrastructure_errors.extend(end.infrastructure_errors);
        all.peers.extend(end.peers);
        all.omissions.extend(end.omissions);
        // Shards of the same tree exclude the same suites, so remove the duplicates.
        let mut seen = HashSet::new();
        all.omissions
            .retain(|omission| seen.insert((omission.reason.clone(), omission.exit_code)));
        for (label, reason) in end.partial_scores {
            let known = all
                .partial_scores
                .entry(label)
                .or_insert_with(|| reason.clone());
            if !known.contains(&reason) {
                *known = format!("{known}; {reason}");
            }
        }
        all.not_understood = all.not_understood.max(end.not_understood);
    }
}

/// Returns the index of a test's label among the `labels` of a matrix, and its name without the label.
pub fn split_label(labels: &[String], name: &TestName) -> Option<(usize, TestName)> {
    let detail = name.detail.as_deref()?;
    let before = |label: &String| match detail.strip_suffix(label.as_str())? {
        "" => Some(""),
        rest => rest.strip_suffix(", "),
    };
    // One label may be a suffix of another, so prefer the longest match.
    let (index, rest) = labels
        .iter()
        .enumerate()
        .filter_map(|(index, label)| Some((index, before(label)?)))
        .min_by_key(|(_, rest)| rest.len())?;
    let name = TestName {
        detail: (!rest.is_empty()).then(|| rest.to_owned()),
        ..name.clone()
    };
    Some((index, name))
}

/// Adds a label to a line's tests to distinguish them from other configurations, as in a run with
/// several builds.
fn add_label(body: &mut LineBody, label: &str) {
    let add = |test: &mut TestForm| {
        test.detail = Some(match test.detail.take() {
            Some(detail) => format!("{detail}, {label}"),
            None => label.to_owned(),
        });
    };
    match body {
        LineBody::TestPlaced(form) => add(&mut form.test),
        LineBody::TestStarted(form) => add(&mut form.test),
        LineBody::TestSlow(form) => add(&mut form.test),
        LineBody::TestSkipped(form) => add(&mut form.test),
        LineBody::TestNotRun(form) => add(&mut form.test),
        LineBody::TestHeld(form) | LineBody::TestRerun(form) | LineBody::TestFinished(form) => {
            add(&mut form.test);
            for attempt in form.earlier.iter_mut().chain(&mut form.uncounted) {
                add(&mut attempt.test);
            }
        }
        _ => {}
    }
}

/// Fails if a shard is missing, since the others could be mistaken for the whole run. `label` is
/// set for a matrix.
fn check_shards(parts: &[&EventLogReader], label: Option<&String>) -> Result<(), RecordError> {
    let shards = parts.iter().filter_map(|part| part.info().shard.as_ref());
    let shards: BTreeSet<(u32, u32)> = shards.map(|shard| (shard.count, shard.number)).collect();
    let mut all = shards
        .iter()
        .flat_map(|&(count, _)| (1..=count).map(move |number| (count, number)));
    let Some((count, number)) = all.find(|shard| !shards.contains(shard)) else {
        return Ok(());
    };
    // The log of a run that never started does not record its shard.
    let unstarted = parts.iter().find(|part| part.header().builds.is_empty());
    let hint = unstarted
        .map(|part| format!("; {} ended before its first test", part.name()))
        .unwrap_or_default();
    let whose = clause(
        " for '",
        label.map(|label| untrusted_text(label, SHORT)),
        "'",
    );
    Err(RecordError::Merge(format!(
        "shard {number} of {count} is missing{whose}{hint}"
    )))
}

/// Returns a configuration without the directory of an out-of-tree engine, which differs
/// between machines.
fn portable_configuration(configuration: &str) -> String {
    let mut words = Vec::from_iter(configuration.split(' '));
    for word in words.iter_mut().take_while(|word| !word.starts_with('-')) {
        if word.starts_with('/') || word.contains(":/") {
            *word = word.rsplit('/').next().unwrap_or_default();
        }
    }
    words.join(" ")
}

/// Fails unless the parts with one label tested the same thing.
fn check_alike(parts: &[&EventLogReader]) -> Result<(), RecordError> {
    check_same(
        parts,
        "configurations of runs with the same --label",
        &|part| Some(portable_configuration(&part.info().configuration)),
    )?;
    // Unsharded runs may each cover different tests or variants. Shards must agree on both, because
    // they divide one list of tests.
    check_same(parts, "variants", &|part| {
        part.info().shard.as_ref()?;
        Some(part.header().builds.first()?.variants.join(","))
    })?;
    check_same(parts, "GoogleTest binaries", &|part| {
        part.info().shard.as_ref()?;
        let names = part.info().suite_configurations.values();
        Some(Vec::from_iter(names.map(|name| portable_configuration(name))).join(", "))
    })?;
    check_same(parts, "test selections", &|part| {
        part.info().shard.as_ref()?;
        Some(part.info().selection.clone())
    })?;
    check_same(parts, "lists of known failures", &|part| {
        part.info().shard.as_ref()?;
        Some(part.info().lists.join(", "))
    })?;
    // If the checkouts differ, a test may be missing from the shard that it is assigned to, and no
    // shard would have run it.
    check_same(parts, "tests divided among the shards", &|part| {
        part.info().shard.as_ref()?.divided.clone()
    })
}

/// Fails if `of` returns different values for two parts. `what` names the value in the error.
fn check_same(
    parts: &[&EventLogReader],
    what: &str,
    of: &dyn Fn(&EventLogReader) -> Option<String>,
) -> Result<(), RecordError> {
    // Ignore empty values: a run that could not start has neither a configuration nor variants.
    let mut known = parts
        .iter()
        .filter_map(|part| Some((part.name(), of(part).filter(|text| !text.is_empty())?)));
    let Some((first, wanted)) = known.next() else {
        return Ok(());
    };
    let Some((other, found)) = known.find(|(_, found)| *found != wanted) else {
        return Ok(());
    };
    let [wanted, found] = [wanted, found].map(|text| untrusted_text(text, SHORT));
    Err(RecordError::Merge(format!(
        "the {what} differ: '{wanted}' in {first}, '{found}' in {other}"
    )))
}
