//! Hosts: how an engine's shell is started, and what it can do. The shipped ones are in `conf/hosts`, where
//! `node.toml` explains the keys.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::judge::PhaseSigns;
use flotilla_messages::{Arg, Phase, Program, SmokeTest, SmokeTestKind, Uncaught};
use serde::Deserialize;
use toml::Spanned;

use super::choice::is_below;
use super::error_tag::ErrorType;
use super::frontmatter::Frontmatter;
use super::marks::Marks;
use super::template::{Filling, GoalError, Piece, argument, filled, has_piece, pieces, with_mark};
use super::warm::{WarmFile, WarmHost};
use super::wpt_host::WptHost;
use crate::custom::RawAbort;
use crate::expectations::skips::line_finder;
use crate::kind::EMPTY;
use crate::kit::error::HostError;

macro_rules! kind {
    ($kind:literal) => {
        (
            $kind,
            include_str!(concat!("../../../conf/hosts/", $kind, ".toml")),
            include_str!(concat!("../../../conf/hosts/", $kind, ".js")),
        )
    };
}

/// The built-in kinds: name, host file, prelude.
const KINDS: &[(&str, &str, &str)] = &[
    kind!("boa"),
    (
        BUILTIN,
        include_str!("../../../conf/hosts/builtin.toml"),
        "",
    ),
    ("bun", include_str!("../../../conf/hosts/bun.toml"), ""),
    kind!("d8"),
    ("deno", include_str!("../../../conf/hosts/deno.toml"), ""),
    (
        "engine262",
        include_str!("../../../conf/hosts/engine262.toml"),
        "",
    ),
    kind!("hermes"),
    kind!("jsc"),
    kind!("node"),
    kind!("qjs"),
    (
        "quickjs-warm",
        include_str!("../../../conf/hosts/quickjs-warm.toml"),
        "",
    ),
    kind!("rhino"),
    (
        "run-test262",
        include_str!("../../../conf/hosts/run-test262.toml"),
        "",
    ),
    kind!("sm"),
];

/// The kind of the built-in shell.
const BUILTIN: &str = "builtin";
/// The name of a host that a probe has made.
pub const PROBED: &str = "of the probe";

/// How an engine's shell is started, and what it can do.
#[derive(Clone, Debug)]
pub struct Host {
    /// The name of the kind, or of the host file.
    pub kind: String,
    prelude: String,
    script: Goal,
    /// `None` if raw tests run like others, with nothing else in their file.
    raw: Option<Goal>,
    pub(super) module: Option<Goal>,
    /// How modules run that need a mark of their end, if `module` cannot print one.
    imported_module: Option<Goal>,
    /// How tests run in a warm engine, if they can.
    pub warm: Option<WarmHost>,
    /// How the Web Platform Tests run.
    pub wpt: WptHost,
    /// Patterns that find the reason of a failure.
    pub reasons: Vec<String>,
    /// The pattern that finds an uncaught error in the shell's output.
    pub(super) uncaught: Uncaught,
    /// Where the type in the shell's report of an error comes from, if that is known.
    pub(super) error_type: Option<ErrorType>,
    can_block: bool,
    /// The shell's flags for each feature, or flag of the frontmatter.
    flags: BTreeMap<String, Vec<String>>,
    /// Each with its line, if it stands in a file of the user.
    left_out: Vec<(Option<usize>, HostSkipReason)>,
}

/// How tests with one goal (script, raw or module) are run.
#[derive(Clone, Debug)]
pub struct Goal {
    args: Vec<Arg>,
    harness: Option<Vec<Piece>>,
    file: Vec<Piece>,
    /// True if the test's relative imports are resolved in the directory of the compiled file.
    pub imports_beside: bool,
}

/// The contents of a host file. What it lacks may come from the host that it extends.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
struct HostFile {
    extends: Option<String>,
    shells: Vec<String>,
    recognized_by: Option<String>,
    prelude: Option<PathBuf>,
    prelude_text: Option<String>,
    script: Option<GoalFile>,
    raw: Option<GoalFile>,
    module: Option<GoalFile>,
    imported_module: Option<GoalFile>,
    warm: Option<WarmFile>,
    wpt: Option<WptHost>,
    error: Option<String>,
    error_type: Option<ErrorType>,
    abort: Option<RawAbort>,
    reasons: Vec<String>,
    syntax_error: Option<PhaseSigns>,
    can_block: Option<bool>,
    flags: BTreeMap<String, Vec<String>>,
    left_out: Vec<Spanned<HostSkipReason>>,
}

impl HostFile {
    fn parse(name: &str, text: &str) -> Result<Self, HostError> {
        toml::from_str(text).map_err(|error| content(name, error.to_string().trim_end()))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct GoalFile {
    pub args: Vec<String>,
    #[serde(default)]
    pub harness: Option<String>,
    pub file: String,
}

/// Tests that a host cannot run: they match any of these conditions.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct HostSkipReason {
    #[serde(default)]
    features: Vec<String>,
    #[serde(default)]
    flags: Vec<String>,
    #[serde(default)]
    includes: Vec<String>,
    /// Texts that occur in the source.
    #[serde(default)]
    mentions: Vec<String>,
    /// Directories below `test`, such as `intl402`.
    #[serde(default)]
    below: Vec<String>,
    /// The phases in which negative tests expect their error.
    #[serde(default)]
    negative: Vec<String>,
    reason: String,
}

/// Returns the host file and the prelude of a shipped host.
fn shipped(name: &str) -> Result<(&'static str, &'static str), HostError> {
    match KINDS.iter().find(|(kind, ..)| *kind == name) {
        Some((_, text, prelude)) => Ok((text, prelude)),
        None => Err(HostError::Unknown {
            kinds: Vec::from_iter(Host::kinds()).join(" "),
            name: name.to_owned(),
        }),
    }
}

/// Returns the files of the shipped hosts, with their names.
fn shipped_files() -> impl Iterator<Item = (&'static str, HostFile)> {
    // A test checks that all of them can be parsed.
    KINDS
        .iter()
        .filter_map(|(kind, text, _)| Some((*kind, HostFile::parse(kind, text).ok()?)))
}

impl Host {
    /// Returns the names of the shipped hosts.
    pub fn kinds() -> impl Iterator<Item = &'static str> {
        KINDS.iter().map(|(kind, ..)| *kind)
    }

    /// Returns whether a name is that of a shipped host. Such a name never means a file.
    pub fn is_kind(name: &str) -> bool {
        Self::kinds().any(|kind| kind == name)
    }

    /// Returns the file of a shipped host with its prelude inside, so that a copy of it works anywhere.
    ///
    /// # Errors
    /// [`HostError::Unknown`]
    pub fn text_of(kind: &str) -> Result<String, HostError> {
        let (text, prelude) = shipped(kind)?;
        let inside = format!("prelude-text = '''\n{prelude}'''");
        Ok(text.replace(&format!("prelude = \"{kind}.js\""), &inside))
    }

    /// Returns the shipped host of this kind.
    ///
    /// # Errors
    /// No such host is shipped.
    pub fn named(kind: &str) -> Result<Self, HostError> {
        let (text, prelude) = shipped(kind)?;
        Self::parse(kind, text, |_| Ok(prelude.to_owned()))
    }

    /// Returns the host of this kind, or the one that this file describes (`--host`).
    ///
    /// # Errors
    /// [`HostError`]: an unknown name, a file that cannot be read, or invalid contents.
    pub fn load(name: &str) -> Result<Self, HostError> {
        let Err(unknown) = shipped(name) else {
            return Self::named(name);
        };
        let path = Path::new(name);
        match flotilla_os::read(path) {
            Ok(bytes) => Self::parse(name, &String::from_utf8_lossy(&bytes), |prelude| {
                let path = path.with_file_name(prelude);
                let bytes =
                    flotilla_os::read(&path).map_err(|source| HostError::Read { path, source })?;
                Ok(String::from_utf8_lossy(&bytes).into_owned())
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(unknown),
            Err(source) => Err(HostError::Read {
                path: path.to_owned(),
                source,
            }),
        }
    }

    /// Returns the host of the built-in shell.
    ///
    /// # Errors
    /// Only if the built-in host file itself is invalid.
    pub fn builtin() -> Result<Self, HostError> {
        Self::named(BUILTIN)
    }

    /// Returns the shipped host for a shell, by the beginning of its file name: `node`, `node20`, `qjs-debug` and
    /// `qjs.exe` are all known.
    pub fn kind_of_shell(shell: &Path) -> Option<&'static str> {
        let name = shell.file_name()?.to_str()?;
        let is_called = |known: &String| {
            let rest = name.strip_prefix(known.as_str());
            rest.is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
        };
        let (kind, _) = shipped_files().find(|(_, file)| file.shells.iter().any(is_called))?;
        Some(kind)
    }

    /// Returns the shipped hosts that a probe can recognize, each with an expression that is true on its shell.
    pub(super) fn signs() -> Vec<(&'static str, String)> {
        shipped_files()
            .filter_map(|(kind, file)| Some((kind, file.recognized_by?)))
            .collect()
    }

    /// Parses a host file. `prelude` reads the prelude file that it names.
    ///
    /// # Errors
    /// [`HostError::Content`], and the errors of `prelude`.
    pub fn parse(
        name: &str,
        text: &str,
        prelude: impl FnOnce(&Path) -> Result<String, HostError>,
    ) -> Result<Self, HostError> {
        let file = HostFile::parse(name, text)?;
        let mut host = match &file.extends {
            Some(kind) => Self::named(kind)?,
            None => Self::from_essentials(name, &file)?,
        };
        host.kind = name.to_owned();
        if let Some(path) = &file.prelude {
            host.prelude = prelude(path)?;
        }
        host.take_goals(&file)
            .map_err(|error| content(name, error))?;
        host.prelude = file.prelude_text.unwrap_or(host.prelude);
        // What holds for the inherited pattern need not hold for a new one.
        if file.error.is_some() || file.error_type.is_some() {
            host.error_type = file.error_type;
        }
        host.uncaught.pattern = file.error.unwrap_or(host.uncaught.pattern);
        host.uncaught.phases = file.syntax_error.or(host.uncaught.phases);
        if let Some(abort) = file.abort {
            host.uncaught.aborts = abort == RawAbort::Fail;
        }
        host.can_block = file.can_block.unwrap_or(host.can_block);
        host.reasons.extend(file.reasons);
        host.flags.extend(file.flags);
        let line_of = line_finder(text);
        let is_users = !Self::is_kind(name) && name != PROBED;
        for rule in file.left_out {
            let line = is_users.then(|| line_of(rule.span().start));
            host.left_out.push((line, rule.into_inner()));
        }

        flotilla_judge::check_uncaught(&host.uncaught).map_err(|error| content(name, error))?;
        let mut problems = host
            .reasons
            .iter()
            .filter_map(|it| flotilla_judge::pattern_problem(it));
        if let Some(why) = problems.next() {
            return Err(content(
                name,
                format!("invalid regular expression in reasons: {why}"),
            ));
        }
        Ok(host)
    }

    /// Returns a host with only those keys of a file that it must have if it extends no other.
    fn from_essentials(name: &str, file: &HostFile) -> Result<Self, HostError> {
        let missing = |key: &str| content(name, format!("missing field `{key}`, or `extends`"));
        let script = file.script.as_ref().ok_or_else(|| missing("script"))?;
        Ok(Self {
            kind: String::new(),
            prelude: String::new(),
            script: Goal::read_script(script).map_err(|error| content(name, error))?,
            raw: None,
            module: None,
            imported_module: None,
            warm: None,
            wpt: WptHost::default(),
            reasons: Vec::new(),
            uncaught: Uncaught {
                pattern: file.error.clone().ok_or_else(|| missing("error"))?,
                phases: None,
                aborts: false,
                tagged: false,
            },
            error_type: None,
            can_block: file.can_block.ok_or_else(|| missing("can-block"))?,
            flags: BTreeMap::new(),
            left_out: Vec::new(),
        })
    }

    /// Replaces the goals that a file has.
    fn take_goals(&mut self, file: &HostFile) -> Result<(), GoalError> {
        if let Some(script) = &file.script {
            self.script = Goal::read_script(script)?;
        }
        if let Some(raw) = &file.raw {
            self.raw = Some(Goal::read(raw)?);
        }
        if let Some(module) = &file.module {
            self.module = Some(Goal::read(module)?);
            // The inherited section would start the shell in another way than the file says.
            self.imported_module = None;
        }
        if let Some(module) = &file.imported_module {
            self.imported_module = Some(Goal::read(module)?);
        }
        if let Some(warm) = &file.warm {
            self.warm = Some(WarmHost::read(warm)?);
        }
        if let Some(wpt) = &file.wpt {
            self.wpt = wpt.checked()?;
        }
        Ok(())
    }

    /// Returns the shell's flags for the features and flags of a test.
    pub fn flags<'a>(&'a self, matter: &'a Frontmatter) -> impl Iterator<Item = String> + 'a {
        let applies = |(name, _): &(&String, _)| matter.has_feature(name) || matter.has_flag(name);
        self.flags
            .iter()
            .filter(applies)
            .flat_map(|(_, flags)| flags)
            .cloned()
    }

    /// Returns how a test is run, or `None` if this host cannot run such tests at all.
    pub fn goal(&self, matter: &Frontmatter) -> Option<Cow<'_, Goal>> {
        if matter.has_flag("module") {
            return match &self.imported_module {
                Some(imported) if matter.needs_end_mark() => Some(Cow::Borrowed(imported)),
                _ => self.module.as_ref().map(Cow::Borrowed),
            };
        }
        Some(match &self.raw {
            _ if !matter.has_flag("raw") => Cow::Borrowed(&self.script),
            Some(raw) => Cow::Borrowed(raw),
            None => Cow::Owned(Goal {
                file: vec![Piece::Test],
                imports_beside: true,
                ..self.script.clone()
            }),
        })
    }

    /// Whether the report of a SyntaxError can show that code was running.
    pub(super) fn shows_runtime_phase(&self) -> bool {
        let Uncaught {
            pattern, phases, ..
        } = &self.uncaught;
        pattern.contains("<phase>") || phases.as_ref().is_some_and(|signs| signs.runtime.is_some())
    }

    /// Whether a module marks its end. If not, it passes whenever the shell exits with 0.
    pub(super) fn proves_modules(&self) -> bool {
        let goal = self.imported_module.as_ref().or(self.module.as_ref());
        goal.is_some_and(|goal| has_piece(&goal.file, Piece::Mark))
    }

    /// Returns the reason why this host cannot run a test, whatever its engine can do, with the line of its rule.
    pub fn refuses(
        &self,
        name: &str,
        matter: &Frontmatter,
        source: &[u8],
    ) -> Option<(&str, Option<usize>)> {
        if matter.has_flag("module") && self.module.is_none() {
            return Some(("the host does not support modules", None));
        }
        let lacks = |flag| matter.has_flag(flag) && !self.flags.contains_key(flag);
        if lacks("CanBlockIsFalse") && self.can_block {
            return Some((
                "it allows Atomics.wait in its main thread (CanBlockIsFalse)",
                None,
            ));
        }
        if lacks("CanBlockIsTrue") && !self.can_block {
            return Some((
                "it does not allow Atomics.wait in its main thread (CanBlockIsTrue)",
                None,
            ));
        }
        let any = |wanted: &[String], own: &[String]| wanted.iter().any(|word| own.contains(word));
        let mentions = |text: &String| memchr::memmem::find(source, text.as_bytes()).is_some();
        // A test that must already fail to parse never runs, so it needs nothing from the host.
        let runs = matter
            .negative
            .as_ref()
            .is_none_or(|negative| negative.phase != Phase::Parse);
        let rule = self.left_out.iter().find(|(_, rule)| {
            runs && (any(&rule.features, &matter.features) || rule.mentions.iter().any(mentions))
                || any(&rule.flags, &matter.flags)
                || any(&rule.includes, &matter.includes)
                || is_below(name, &rule.below)
                || matter
                    .negative
                    .as_ref()
                    .is_some_and(|negative| rule.negative.contains(&negative.phase.to_string()))
        });
        rule.map(|(line, rule)| (rule.reason.as_str(), *line))
    }

    /// Returns the texts that [`Self::refuses`] looks for in a source.
    pub fn mentions(&self) -> impl Iterator<Item = &str> {
        self.left_out
            .iter()
            .flat_map(|(_, rule)| &rule.mentions)
            .map(String::as_str)
    }

    /// Returns the values for the placeholders of its files.
    pub fn filling<'a>(
        &'a self,
        strict: bool,
        harness: &'a [String],
        marks: Marks,
        test: &'a str,
    ) -> Filling<'a> {
        Filling {
            prelude: &self.prelude,
            strict,
            harness,
            marks,
            test,
        }
    }

    /// Returns a script that must pass and one that must fail. Neither has files of the harness.
    pub fn smoke_tests(&self, program: &Program, extra_flags: &[String]) -> Vec<SmokeTest> {
        let mut args: Vec<Arg> = extra_flags.iter().cloned().map(Arg::Text).collect();
        args.extend(self.script.args(EMPTY));
        let smoke_test = |marks: Marks, failure: String| SmokeTest {
            program: program.clone(),
            args: args.clone(),
            recipe: self
                .filling(false, &[], marks, EMPTY)
                .recipe(&self.script.file, self.script.harness()),
            kind: match marks {
                Marks::Error => SmokeTestKind::Fails,
                _ => SmokeTestKind::Passes,
            },
            failure,
        };
        let kind = &self.kind;
        vec![
            smoke_test(
                Marks::BareEnd,
                format!("the host {kind} does not load on this shell"),
            ),
            smoke_test(
                Marks::Error,
                format!("with the host {kind}, this shell does not fail a failing script"),
            ),
        ]
    }
}

fn content(file: &str, detail: impl ToString) -> HostError {
    HostError::Content {
        file: file.to_owned(),
        detail: detail.to_string(),
    }
}

impl Goal {
    fn read(file: &GoalFile) -> Result<Self, GoalError> {
        let pieces = pieces(&file.file)?;
        // A compiled file that contains the test's text lies in another directory than the test. Imports are then
        // resolved there, unless the file also contains the test's path.
        let imports_beside = pieces.contains(&Piece::Test) && !pieces.contains(&Piece::Path);
        let args: Vec<Arg> = file
            .args
            .iter()
            .map(|word| argument(word))
            .collect::<Result<_, _>>()?;
        match (file.harness.is_none(), args.contains(&Arg::Harness)) {
            (true, true) => return Err(GoalError::NoHarness),
            (false, false) => return Err(GoalError::UnusedHarness),
            _ => {}
        }
        Ok(Self {
            args,
            harness: file.harness.as_deref().map(self::pieces).transpose()?,
            file: pieces,
            imports_beside,
        })
    }

    fn read_script(file: &GoalFile) -> Result<Self, GoalError> {
        let goal = Self::read(file)?;
        Ok(Self {
            file: with_mark(goal.file)?,
            ..goal
        })
    }

    /// The engine is started once for many tests, so only its own program may be among its arguments.
    pub(super) fn read_warm(file: &GoalFile) -> Result<Self, GoalError> {
        let goal = Self::read_script(file)?;
        let is_fixed = |piece: &Piece| matches!(piece, Piece::Text(_) | Piece::Prelude);
        let fits = goal
            .args
            .iter()
            .all(|arg| matches!(arg, Arg::Text(_) | Arg::Harness))
            && goal
                .harness()
                .is_none_or(|pieces| pieces.iter().all(is_fixed));
        if fits {
            Ok(goal)
        } else {
            Err(GoalError::NotWarm)
        }
    }

    /// Returns the arguments for a test's file.
    pub fn args(&self, test: &str) -> Vec<Arg> {
        self.args.iter().map(|arg| filled(arg, test)).collect()
    }

    /// True if the harness and the test are parsed together.
    pub fn is_one_program(&self) -> bool {
        self.file.contains(&Piece::Harness) && self.file.contains(&Piece::Test)
    }

    /// Returns the pieces of the compiled file. Where the harness and the test are one program, a test that must not parse
    /// is alone in it: a syntax error is then its own.
    pub fn file(&self, must_not_parse: bool) -> Cow<'_, [Piece]> {
        if !(must_not_parse && self.is_one_program()) {
            return Cow::Borrowed(&self.file);
        }
        let others = [Piece::Prelude, Piece::Harness];
        self.file
            .iter()
            .filter(|piece| !others.contains(piece))
            .cloned()
            .collect()
    }

    /// Returns whether the harness comes before a test whose compiled file has these pieces.
    pub fn has_harness(&self, file: &[Piece]) -> bool {
        let own_file = self.harness().unwrap_or_default();
        has_piece(file, Piece::Harness) || has_piece(own_file, Piece::Harness)
    }

    /// Returns the pieces of the harness file, which the shell reads first, if there is one.
    pub fn harness(&self) -> Option<&[Piece]> {
        self.harness.as_deref()
    }
}

#[cfg(test)]
mod tests;
