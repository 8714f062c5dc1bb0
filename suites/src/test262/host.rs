//! Hosts: how an engine's shell is started, and what it can do. The data are in `conf/hosts/KIND.toml` and `KIND.js`.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::judge::{HARNESS_LOADED, PhaseSigns};
use flotilla_messages::{Arg, Phase, Program, Trial, Uncaught};
use serde::Deserialize;
use toml::Spanned;

use super::frontmatter::Frontmatter;
use super::template::{Filling, GoalError, Piece, argument, filled, has_harness, pieces};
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
    kind!("d8"),
    kind!("hermes"),
    kind!("jsc"),
    kind!("node"),
    kind!("qjs"),
    kind!("sm"),
];

/// The kind of the built-in shell.
const BUILTIN: &str = "builtin";

/// How an engine's shell is started, and what it can do.
#[derive(Clone, Debug)]
pub struct Host {
    /// The name of the kind, or of the host file.
    pub kind: String,
    prelude: String,
    script: Goal,
    raw: Goal,
    module: Option<Goal>,
    /// How ordinary tests run in a warm engine, if they can.
    pub warm: Option<Goal>,
    /// Patterns that find the reason of a failure.
    pub reasons: Vec<String>,
    uncaught: Uncaught,
    can_block: bool,
    /// Each with its line.
    left_out: Vec<(usize, HostSkipReason)>,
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

/// The contents of a host file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct HostFile {
    #[serde(default)]
    shells: Vec<String>,
    #[serde(default)]
    prelude: Option<PathBuf>,
    script: GoalFile,
    #[serde(default)]
    raw: Option<GoalFile>,
    #[serde(default)]
    module: Option<GoalFile>,
    #[serde(default)]
    warm: Option<GoalFile>,
    error: String,
    #[serde(default)]
    reasons: Vec<String>,
    #[serde(default)]
    syntax_error: Option<PhaseSigns>,
    can_block: bool,
    #[serde(default)]
    left_out: Vec<Spanned<HostSkipReason>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct GoalFile {
    args: Vec<String>,
    #[serde(default)]
    harness: Option<String>,
    file: String,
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
    reason: String,
}

fn kinds() -> String {
    KINDS
        .iter()
        .map(|(kind, ..)| *kind)
        .collect::<Vec<_>>()
        .join(" ")
}

impl Host {
    /// Returns whether a name is that of a built-in kind. Such a name never means a file.
    pub fn is_kind(name: &str) -> bool {
        KINDS.iter().any(|(kind, ..)| *kind == name)
    }

    /// Returns the host of this kind, or the one that this file describes (`--host`).
    ///
    /// # Errors
    /// [`HostError`]: an unknown name, a file that cannot be read, or invalid contents.
    pub fn named(name: &str) -> Result<Self, HostError> {
        if let Some((kind, text, prelude)) = KINDS.iter().find(|(kind, ..)| *kind == name) {
            return Self::parse(kind, text, |_| Ok((*prelude).to_owned()));
        }
        let path = Path::new(name);
        match flotilla_os::read(path) {
            Ok(bytes) => Self::parse(name, &String::from_utf8_lossy(&bytes), |prelude| {
                let path = path.with_file_name(prelude);
                let bytes =
                    flotilla_os::read(&path).map_err(|source| HostError::Read { path, source })?;
                Ok(String::from_utf8_lossy(&bytes).into_owned())
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(HostError::Unknown {
                kinds: kinds(),
                name: name.to_owned(),
            }),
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

    /// Returns the host for a shell, chosen by the beginning of its file name: `node`, `node20`, `qjs-debug` and
    /// `qjs.exe` are all known.
    ///
    /// # Errors
    /// [`HostError::Shell`] if no kind has a shell of this name.
    pub fn for_shell(shell: &Path) -> Result<Self, HostError> {
        let name = shell
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        for (kind, text, prelude) in KINDS {
            let file: HostFile =
                toml::from_str(text).map_err(|error| content(kind, &error.to_string()))?;
            let is = |known: &String| {
                let rest = name.strip_prefix(known.as_str());
                rest.is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphabetic()))
            };
            if file.shells.iter().any(is) {
                return Self::parse(kind, text, |_| Ok((*prelude).to_owned()));
            }
        }
        Err(HostError::Shell {
            kinds: kinds(),
            shell: name,
        })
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
        let file: HostFile =
            toml::from_str(text).map_err(|error| content(name, error.to_string().trim_end()))?;
        let wrong = |error: GoalError| content(name, &error.to_string());
        let uncaught = Uncaught {
            pattern: file.error,
            phases: file.syntax_error,
        };
        flotilla_judge::check_uncaught(&uncaught)
            .map_err(|error| content(name, &error.to_string()))?;
        if let Some(why) = file
            .reasons
            .iter()
            .find_map(|pattern| flotilla_judge::pattern_problem(pattern))
        {
            return Err(content(
                name,
                &format!("invalid regular expression in reasons: {why}"),
            ));
        }
        let script = Goal::read(&file.script).map_err(wrong)?;
        let raw = match &file.raw {
            Some(raw) => Goal::read(raw).map_err(wrong)?,
            None => Goal {
                file: vec![Piece::Test],
                imports_beside: true,
                ..script.clone()
            },
        };
        let line = |at| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
        Ok(Self {
            kind: name.to_owned(),
            prelude: file
                .prelude
                .as_deref()
                .map(prelude)
                .transpose()?
                .unwrap_or_default(),
            raw,
            module: file
                .module
                .as_ref()
                .map(Goal::read)
                .transpose()
                .map_err(wrong)?,
            warm: file
                .warm
                .as_ref()
                .map(Goal::read_warm)
                .transpose()
                .map_err(wrong)?,
            script,
            reasons: file.reasons,
            uncaught,
            can_block: file.can_block,
            left_out: file
                .left_out
                .into_iter()
                .map(|rule| (line(rule.span().start), rule.into_inner()))
                .collect(),
        })
    }

    /// Returns the host's file; for a built-in kind, its place in Flotilla's sources.
    pub fn file(&self) -> PathBuf {
        if Self::is_kind(&self.kind) {
            format!("conf/hosts/{}.toml", self.kind).into()
        } else {
            (&self.kind).into()
        }
    }

    /// Returns how a test is run, or `None` if this host cannot run such tests at all.
    pub fn goal(&self, matter: &Frontmatter) -> Option<&Goal> {
        match (matter.has_flag("module"), matter.has_flag("raw")) {
            (true, _) => self.module.as_ref(),
            (false, true) => Some(&self.raw),
            (false, false) => Some(&self.script),
        }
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
        if matter.has_flag("CanBlockIsFalse") && self.can_block {
            return Some(("its agents may block (CanBlockIsFalse)", None));
        }
        if matter.has_flag("CanBlockIsTrue") && !self.can_block {
            return Some(("its main agent may not block (CanBlockIsTrue)", None));
        }
        let any = |wanted: &[String], own: &[String]| wanted.iter().any(|word| own.contains(word));
        let mentions = |text: &String| memchr::memmem::find(source, text.as_bytes()).is_some();
        let below = |dir: &String| {
            name.strip_prefix(dir.as_str())
                .is_some_and(|rest| rest.starts_with('/'))
        };
        // A test that must already fail to parse never runs, so it needs nothing from the host.
        let runs = matter
            .negative
            .as_ref()
            .is_none_or(|negative| negative.phase != Phase::Parse);
        let rule = self.left_out.iter().find(|(_, rule)| {
            runs && (any(&rule.features, &matter.features) || rule.mentions.iter().any(mentions))
                || any(&rule.flags, &matter.flags)
                || any(&rule.includes, &matter.includes)
                || rule.below.iter().any(below)
        });
        rule.map(|(line, rule)| (rule.reason.as_str(), Some(*line)))
    }

    /// Returns the texts that [`Self::refuses`] looks for in a source.
    pub fn mentions(&self) -> impl Iterator<Item = &str> {
        self.left_out
            .iter()
            .flat_map(|(_, rule)| &rule.mentions)
            .map(String::as_str)
    }

    /// Returns the pattern that finds an uncaught error in the shell's output.
    pub fn uncaught(&self) -> &Uncaught {
        &self.uncaught
    }

    /// Returns the values for the placeholders of its files, for a harness that does not report.
    pub fn filling<'a>(
        &'a self,
        strict: bool,
        harness: &'a [String],
        test: &'a str,
    ) -> Filling<'a> {
        Filling {
            prelude: &self.prelude,
            strict,
            harness,
            harness_reports: false,
            test,
        }
    }

    /// Returns an empty test without harness files, which fails only if a shell does not load this host.
    pub fn trial(&self, program: Program, extra_flags: &[String]) -> Trial {
        let file = &self.script.file;
        let harness = self.script.harness();
        let harness_reports = has_harness(file) || harness.is_some_and(has_harness);
        Trial {
            program,
            args: extra_flags
                .iter()
                .cloned()
                .map(Arg::Text)
                .chain(self.script.args(EMPTY))
                .collect(),
            recipe: Filling {
                harness_reports,
                ..self.filling(false, &[], EMPTY)
            }
            .recipe(file, harness),
            marker: harness_reports.then(|| HARNESS_LOADED.to_owned()),
            failure: format!("the host {} does not load on this shell", self.kind),
        }
    }
}

fn content(file: &str, detail: &str) -> HostError {
    HostError::Content {
        file: file.to_owned(),
        detail: detail.to_owned(),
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

    /// The engine is started once for many tests, so only its own program may be among its arguments.
    fn read_warm(file: &GoalFile) -> Result<Self, GoalError> {
        let goal = Self::read(file)?;
        let is_fixed = |piece: &Piece| matches!(piece, Piece::Text(_) | Piece::Prelude);
        let fits = goal
            .args
            .iter()
            .all(|arg| matches!(arg, Arg::Text(_) | Arg::Harness))
            && goal
                .harness()
                .is_some_and(|pieces| pieces.iter().all(is_fixed));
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

    /// Returns the pieces of the harness file, which the shell reads first, if there is one.
    pub fn harness(&self) -> Option<&[Piece]> {
        self.harness.as_deref()
    }
}

#[cfg(test)]
mod tests;
