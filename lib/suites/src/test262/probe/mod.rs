//! Works out how to run test262 on a shell that has no host file, and generates one.
//!
//! The probe first runs one feature detection script, which may identify a shell with a shipped
//! host. Otherwise it drafts hosts and keeps what passes the [checks](super::checks). The checks
//! use the same templates and judge as real tests, so a draft never does better here than in a run.
//! Tests that no draft can run are skipped.

mod forks;
mod limits;
mod releases;
mod warm;

use std::cell::RefCell;
use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flotilla_messages::recipe::{GeneratedFiles, harness_path};
use flotilla_messages::untrusted::{LONG, SHORT, untrusted_lines, untrusted_text};
use flotilla_messages::{
    CommandArg, FailureReason, FileRecipe, Judge, ListCommand, OperatingSystem, Outcome,
    ProcessExit, ProcessOutput, SmokeTest, TestProgram, shell_words,
};
use flotilla_os::{ReadRoot, WriteRoot};
use tempfile::TempDir;

pub use self::forks::HostForkObstacle;
use super::case::Test262SourceInfo;
use super::checks::{self, HostCheck, HostCheckResult};
use super::error_tag::UnprovableError;
use super::frontmatter::Frontmatter;
use super::host::{HostConfig, PROBED};
use crate::common::error::{HostError, OpenError, ProbeError};
use crate::common::options::{ListingContext, TreeOptions};
use crate::common::text_arg;
use crate::interface::ProjectConfig;
use crate::plain;
use crate::syntax::shlex;

/// The timeout for each script, unless `--timeout` is longer. A shell written in Java takes seconds
/// to start on a busy machine.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of bytes that a script may print.
const MAX_OUTPUT: usize = 1 << 20;

/// The file passed to the shell, inside the stand-in checkout.
const COMPILED: &str = "test/compiled.js";

/// The preludes to try. The last two are for immature engines that lack closures, with and without
/// a working `print`.
const PRELUDES: [&str; 3] = [
    include_str!("../../../../../conf/hosts/probed.js"),
    "var $262 = {};\n",
    "var $262 = {};\nfunction print(text) { console.log(text); }\n",
];
/// The keys of `[script]` that every shell supports.
const ONE_FILE: &str = r#"args = ["%{compiled}"]
file = "%{strict}%{prelude}%{harness}%{test}"
"#;
/// The keys of `[script]` for a shell that runs several files in one global scope. Its messages
/// then have the test's own line numbers, and its forks needn't evaluate the harness again.
const TWO_FILES: &str = r#"args = ["%{compiled-harness}", "%{compiled}"]
harness = "%{prelude}%{harness}"
file = "%{strict}%{test}"
# Raw tests, and those that must not parse, then don't depend on whether the engine can load the harness.
omit-unneeded-harness = true
"#;
/// The subcommands that a shell may require before the file, as in `tjs run FILE`.
const SUBCOMMANDS: [Option<&str>; 3] = [None, Some("run"), Some("exec")];
/// Patterns for uncaught errors, strictest first: the name starts a line, follows the word
/// "uncaught", or appears anywhere before a colon. Some shells do not print the name of a
/// SyntaxError. The last is for shells that first print a heading or quote the source: only labels,
/// locations and colors may precede the name.
const ERROR_PATTERNS: [&str; 4] = [
    r"^(?P<type>(?:[A-Z]\w*)?Error)\b",
    r"(?i:uncaught).*?\b(?P<type>(?:[A-Z]\w*)?Error)\b|(?P<SyntaxError>(?i:syntax error|parse error))",
    r"(?P<type>(?:[A-Z]\w*)?Error)(?:[:\x1b]| \{|$)|(?P<SyntaxError>(?i:syntax error|parse error)|:\d+: error: )",
    r"^(?: |\S*[:\d\]] |\x1b\[[\d;]*m|(?i:uncaught ))*?(?P<type>(?:[A-Z]\w*)?Error)(?:\x1b\[[\d;]*m)*:",
];
/// The values of `error-type`, the usual one first.
const ERROR_TYPES: [&str; 2] = ["name", "constructor"];
/// The pattern for a shell that fails after an unhandled rejection. It starts with the line, or
/// XS's `Error: unhandled rejection` would match as an error first.
const REJECTION_PATTERN: &str = r"(?P<rejection>^.*(?i:unhandled.*reject|uncaught \(in promise\)))";
/// The checks that a shipped host must pass to be considered a match for a shell.
const MATCH_CHECKS: [HostCheck; 2] = [checks::SCRIPT_END, checks::FAILURE];
/// The options that shells use to run a module.
const MODULE_OPTIONS: [&str; 2] = ["--module", "-m"];
/// A member of `$262` that needs engine support.
struct HostMember {
    name: &'static str,
    /// The features that indicate that a test uses it.
    features: &'static [&'static str],
    /// The harness files that use it.
    includes: &'static [&'static str],
}

const MEMBERS: [HostMember; 7] = [
    HostMember {
        name: "createRealm",
        features: &["cross-realm"],
        includes: &[],
    },
    HostMember {
        name: "evalScript",
        features: &[],
        includes: &[],
    },
    HostMember {
        name: "detachArrayBuffer",
        features: &[],
        includes: &["detachArrayBuffer.js"],
    },
    HostMember {
        name: "gc",
        features: &["host-gc-required"],
        includes: &[],
    },
    HostMember {
        name: "agent",
        features: &[],
        includes: &["atomicsHelper.js"],
    },
    HostMember {
        name: "IsHTMLDDA",
        features: &["IsHTMLDDA"],
        includes: &[],
    },
    HostMember {
        name: "AbstractModuleSource",
        features: &["source-phase-imports-module-source"],
        includes: &[],
    },
];
/// An expression that is true if the main agent may not block.
const CANNOT_BLOCK: &str = "typeof Atomics === 'object' && (function () { \
    try { Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 1, 0); } catch (error) { return true; } })()";

/// Returns the host for a run: the one specified by the user, the one that matches the shell's
/// name and release, or else the result of a probe.
///
/// # Errors
/// A host that cannot be read, or a shell on which tests cannot run.
pub fn host_of(run: &ProjectConfig) -> Result<HostConfig, HostError> {
    let shell = match (&run.options.suites.host, run.engine()) {
        (Some(name), _) => {
            return Ok(HostConfig::load(name)?.with_extra_flags(&run.build.extra_flags));
        }
        (None, TestProgram::Builtin) => return HostConfig::builtin(),
        (None, TestProgram::Shell(shell)) => shell.relative(),
    };
    if let Some(kind) = HostConfig::kind_of_shell(Path::new(&shell)) {
        return HostConfig::named(releases::kind_for_run(kind, run));
    }
    match ShellProbe::for_run(run)?.find()? {
        // A broken engine also aborts after errors, so only the user can declare that aborts are
        // normal.
        ProbeResult::Shipped { aborts: true, .. }
        | ProbeResult::Drafted(CandidateHost { aborts: true, .. }) => Err(HostError::Probe {
            shell,
            source: ProbeError::Aborts,
        }),
        ProbeResult::Shipped { kind, .. } => HostConfig::named(kind),
        ProbeResult::Drafted(draft) => draft.host(),
    }
}

/// The result of a probe.
enum ProbeResult {
    /// The shell matches this shipped host.
    Shipped {
        kind: &'static str,
        /// Whether the shell aborts after an uncaught error, although the host does not declare
        /// that.
        aborts: bool,
    },
    /// This generated host can run tests on the shell.
    Drafted(CandidateHost),
}

/// A candidate host for a shell that no shipped host fits.
#[derive(Clone, Debug, Default)]
struct CandidateHost {
    /// The subcommand that precedes all other arguments, if the shell needs one.
    subcommand: Option<&'static str>,
    /// The script that runs before each test.
    prelude: &'static str,
    /// Whether the harness is a file of its own.
    has_harness_file: bool,
    /// The pattern for uncaught errors, without flags.
    error_pattern: String,
    /// Whether the shell aborts after an uncaught error.
    aborts: bool,
    /// The shell's exit code after an unhandled rejection that the pattern recognizes.
    rejection_exit_code: Option<i32>,
    /// The `error-type` setting that lets the pattern verify the type of a runtime error, or `None`
    /// if no setting does.
    error_type: Option<&'static str>,
    /// Whether the pattern recognizes syntax errors.
    names_syntax_errors: bool,
    /// The sections for modules, if modules can run.
    module: Option<String>,
    /// Whether `import()` fails to load a file next to the test.
    lacks_dynamic_import: bool,
    /// The names of the detected features, and of the shipped hosts whose expressions are true.
    facts: Vec<String>,
}

impl CandidateHost {
    fn has(&self, fact: &str) -> bool {
        self.facts.iter().any(|detected| detected == fact)
    }

    fn host(&self) -> Result<HostConfig, HostError> {
        HostConfig::parse(PROBED, &self.text(), |_| Ok(String::new()))
    }

    /// Returns the host file.
    fn text(&self) -> String {
        let mut text = format!(
            include_str!("../../../../../conf/hosts/probed.toml.in"),
            can_block = !self.has("cannot-block"),
            error = self.error_pattern,
            error_type = match self.error_type {
                Some(value) => format!("error-type = \"{value}\""),
                None => "# The probe found neither, so tests that expect an error at run time are skipped.".to_owned(),
            },
            abort = if self.aborts { "fail" } else { "crash" },
            rejection = match self.rejection_exit_code {
                Some(code) => format!("\n# The only exit code that an unhandled promise rejection excuses.\nrejection-exit-code = {code}\n"),
                None => String::new(),
            },
            prelude = self.prelude,
            script = if self.has_harness_file { TWO_FILES } else { ONE_FILE },
            module = self.module.as_deref().unwrap_or(
                "# The probe found no way to run modules. If the shell supports them, configure it like this:\n\
                 # [module]\n# args = [\"%{compiled}\", \"--module\", \"%{test}\"]\n# file = \"%{prelude}%{harness}\"\n"
            ),
        );
        if let Some(word) = self.subcommand {
            text.push_str("\n[wpt]\nargs = [\"%{compiled}\"]\n");
            text = text.replace("args = [", &format!("args = [\"{word}\", "));
        }
        let mut add_skip_rule = |keys: String, reason: &str| {
            text.push_str(&format!("\n[[skip]]\n{keys}\nreason = \"{reason}\"\n"));
        };
        if !self.has("Intl") {
            add_skip_rule(
                r#"below = ["intl402", "staging/intl402"]"#.into(),
                "the shell has no Intl",
            );
        }
        if self.lacks_dynamic_import {
            add_skip_rule(
                r#"features = ["dynamic-import"]"#.into(),
                "the shell cannot import() a file next to the test",
            );
        }
        if !self.names_syntax_errors {
            add_skip_rule(
                r#"negative = ["parse", "resolution"]"#.into(),
                "the shell's output does not name the error that they expect",
            );
        }
        for member in MEMBERS.iter().filter(|member| !self.has(member.name)) {
            let name = member.name;
            let mut keys = format!("mentions = [\"$262.{name}\"]");
            for (key, values) in [("features", member.features), ("includes", member.includes)] {
                if !values.is_empty() {
                    keys.push_str(&format!("\n{key} = {values:?}"));
                }
            }
            add_skip_rule(keys, &format!("the shell has no $262.{name}"));
        }
        text
    }
}

/// Returns the ways to run a module, each as sections of a host file. All of them load the harness
/// as a global script.
fn module_sections() -> Vec<String> {
    let mut proved = Vec::new();
    let mut unproved = Vec::new();
    for option in MODULE_OPTIONS {
        let in_place = format!(
            "[module]\nargs = [\"%{{compiled}}\", \"{option}\", \"%{{test}}\"]\nfile = \"%{{prelude}}%{{harness}}\"\n"
        );
        proved.push(format!(
            "{in_place}\n[imported-module]\nargs = [\"%{{compiled-harness}}\", \"{option}\", \"%{{compiled}}\"]\n\
             harness = \"%{{prelude}}%{{harness}}\"\nfile = 'import \"%{{quoted-path}}\";%{{mark}}'\n"
        ));
        proved.push(format!(
            "[module]\nargs = [\"{option}\", \"%{{compiled}}\"]\n\
             file = '(0, eval)(\"%{{quoted-prelude}}%{{quoted-harness}}\"); await import(\"%{{quoted-path}}\");%{{mark}}'\n"
        ));
        unproved.push(in_place);
    }
    [proved, unproved].concat()
}

/// Runs small scripts on a shell.
pub struct ShellProbe {
    /// The shell, relative to the root.
    shell: String,
    /// The start of the command, before the host's arguments.
    command: Vec<OsString>,
    command_runner: ListingContext,
    /// A temporary directory that stands in for a test262 checkout.
    dir: TempDir,
    /// Files are written to `dir` through this root, because a confined shell may leave links
    /// there.
    write_root: WriteRoot,
    /// The project's root, which a host's `cwd` is relative to.
    project_root: PathBuf,
    /// The cached output of each attempt. Drafts that differ only in their patterns share the same
    /// attempts.
    outputs: RefCell<HashMap<ProbeRun, ProcessOutput>>,
}

/// Everything that determines the output of one execution.
#[derive(PartialEq, Eq, Hash)]
struct ProbeRun {
    argv: Vec<OsString>,
    dir: Option<PathBuf>,
    script: Vec<u8>,
    harness: Option<Vec<u8>>,
}

impl ShellProbe {
    /// Returns a host file for the shell that these options specify. The file has `saved_flags`,
    /// which are those of the options' extra flags that later runs will not pass.
    ///
    /// # Errors
    /// Tests cannot run on the shell.
    pub fn host_file(options: TreeOptions, saved_flags: &[String]) -> Result<String, OpenError> {
        let mut text = match Self::for_run(&plain::facts(options, None)?)?.find()? {
            ProbeResult::Drafted(draft) => draft.text(),
            ProbeResult::Shipped { kind, aborts } => format!(
                "# The shell matches a shipped host, which `runner host show {kind}` prints. Keys and sections that you add\n\
                 # here replace that host's, except for [flags] and [[skip]], which are merged.\nextends = \"{kind}\"\n{}",
                if aborts { "abort = \"fail\"\n" } else { "" }
            ),
        };
        // The options were split in the same way, so an error has been reported already.
        let words = saved_flags
            .iter()
            .flat_map(|flags| shlex::split(flags).unwrap_or_default());
        let words = Vec::from_iter(words);
        if !words.is_empty() {
            let key = format!(
                "\n# The arguments that precede all others.\nextra-flags = {}\n",
                toml::Value::from(words)
            );
            // The key must precede the first section.
            text.insert_str(text.find("\n\n").map_or(text.len(), |end| end + 1), &key);
        }
        Ok(text)
    }

    /// Returns the probe for the shell that these options specify, and the shell's host.
    fn with_host(options: TreeOptions) -> Result<(Self, HostConfig), OpenError> {
        let run = plain::facts(options, None)?;
        let probe = Self::for_run(&run)?;
        let host = host_of(&run)?;
        Ok((probe, host))
    }

    /// Runs all checks on the shell and host that these options specify, and returns the results.
    ///
    /// # Errors
    /// There is no host, or the shell does not start.
    pub fn check_host(options: TreeOptions) -> Result<Vec<HostCheckResult>, OpenError> {
        let (probe, host) = Self::with_host(options)?;
        // If no script runs at all, every check that must fail would appear to work, so stop here.
        if let Some((_, output)) = probe.attempt(&host, &checks::SCRIPT)?
            && !output.exit.success()
        {
            return Err(probe.start_error(&output).into());
        }
        let mut results = Vec::new();
        for check in checks::ALL {
            // Without module support no module test can pass wrongly, so these checks are
            // unnecessary.
            let is_module_end = check.title == checks::MODULE_END.title;
            if host.module.is_none()
                && (is_module_end || check.title == checks::MODULE_FAILURE.title)
            {
                continue;
            }
            if host.error_type.is_none() && check.verifies_error_type() {
                continue;
            }
            let problem = if is_module_end && !host.modules_print_end_mark() {
                Some(
                    "module results cannot be verified, because the host has no %{mark} for them"
                        .to_owned(),
                )
            } else {
                probe.problem(&host, check)?
            };
            results.push((*check, problem));
        }
        if host.error_type.is_none() {
            let problem = UnprovableError::NoErrorType.to_string();
            results.push((checks::NO_ERROR_TYPE, Some(problem)));
        }
        if host.warm.is_some() {
            results.extend(probe.check_warm(&host)?);
        }
        let result = |(check, problem): (HostCheck, _)| {
            Ok(HostCheckResult {
                title: check.title,
                problem,
                is_essential: check.is_essential(),
                is_skipped: probe.is_skipped(&host, &check)?,
            })
        };
        results.into_iter().map(result).collect()
    }

    /// Returns whether the host would skip a test with the same name, frontmatter and code as this
    /// check.
    fn is_skipped(&self, host: &HostConfig, check: &HostCheck) -> Result<bool, HostError> {
        let (_, source) = self.write_check(host, check, "check")?;
        let rule = host.skip_reason(check.test_name(), &source.matter, check.code.as_bytes());
        Ok(rule.is_some() || source.error_tag(host).is_err())
    }

    /// Runs a smoke test. Its leading extra flags are skipped, as `command` already has them.
    pub(crate) fn run_smoke_test(
        &self,
        run: &ProjectConfig,
        smoke_test: &SmokeTest,
    ) -> Result<ProcessOutput, HostError> {
        let files = self.assemble(&smoke_test.recipe, run.root())?;
        self.run(&smoke_test.args[run.build.extra_flags.len()..], None, files)
    }

    pub(crate) fn for_run(run: &ProjectConfig) -> Result<Self, HostError> {
        let TestProgram::Shell(program) = run.engine() else {
            return Err(HostError::Probe {
                shell: "the built-in shell".into(),
                source: ProbeError::Builtin,
            });
        };
        let shell = program.relative();
        let mut command: Vec<OsString> = run.prefix.iter().map(OsString::from).collect();
        command.push(program.resolve(run.root()));
        command.extend(run.build.extra_flags.iter().map(OsString::from));
        let (dir, write_root) = create_checkout().map_err(|error| HostError::Probe {
            shell: shell.clone(),
            source: error.into(),
        })?;
        let mut command_runner = run.options.listings.clone();
        let of_tests = Duration::try_from_secs_f64(run.options.timeout.unwrap_or_default());
        let timeout = of_tests.unwrap_or_default().max(DEFAULT_TIMEOUT);
        command_runner.timeout = Some(timeout.min(command_runner.timeout.unwrap_or(timeout)));
        Ok(Self {
            shell,
            command,
            command_runner,
            dir,
            write_root,
            project_root: run.root().to_path_buf(),
            outputs: RefCell::default(),
        })
    }

    fn error(&self, source: impl Into<ProbeError>) -> HostError {
        HostError::Probe {
            shell: self.shell.clone(),
            source: source.into(),
        }
    }

    /// Returns the error for a shell that failed on a script that only prints.
    fn start_error(&self, output: &ProcessOutput) -> HostError {
        let exit = output.exit;
        let is_crash = !matches!(exit, ProcessExit::Code(0..=255))
            || exit.crash_signal_of_child().is_some()
            || flotilla_judge::has_sanitizer_report(&output.stderr.text());
        if !is_crash || output.timed_out {
            return self.error(ProbeError::Fails(exit, printed(output)));
        }
        self.error(ProbeError::Crashes {
            exit,
            printed: printed(output),
            debug_command: self.debug_command("print(1)"),
        })
    }

    /// Returns a command that runs `script` in gdb. It has to write the script, since the probe's
    /// files are temporary.
    fn debug_command(&self, script: &str) -> String {
        format!(
            "echo {} >flotilla-probe.js && gdb --args {} flotilla-probe.js",
            String::from_utf8_lossy(&shell_words::word(script)),
            String::from_utf8_lossy(&shell_words::words(&self.command))
        )
    }

    fn find(&self) -> Result<ProbeResult, HostError> {
        // Try the shipped host that matches the shell's name first. The name proves nothing, but
        // some shipped hosts cannot be recognized any other way.
        if let Some(kind) = HostConfig::kind_of_shell(Path::new(&self.shell))
            && let Some(finding) = self.try_shipped(kind)?
        {
            return Ok(finding);
        }
        let host_probes = HostConfig::probe_expressions();
        let mut draft = self.first_draft(&host_probes)?;
        for (kind, _) in host_probes.iter().filter(|(kind, _)| draft.has(kind)) {
            // A program that embeds an engine has the same globals as that engine's shell but
            // different options, so verify that the shipped host works.
            if let Some(finding) = self.try_shipped(kind)? {
                return Ok(finding);
            }
        }
        self.choose_error_pattern(&mut draft)?;
        if draft.has("Promise") {
            self.add_rejection_pattern_if_needed(&mut draft)?;
        }
        self.separate_harness_if_possible(&mut draft)?;
        if draft.has("Symbol") {
            self.choose_module_sections(&mut draft)?;
        }
        // Only an ordinary failure means that the shell lacks `import()`. A crash or a hang is an
        // engine bug, so the tests that use `import()` must still run.
        let imported = self.attempt(&draft.host()?, &checks::DYNAMIC_IMPORT)?;
        draft.lacks_dynamic_import = imported.is_some_and(|(judge, output)| {
            flotilla_judge::judge(&judge, &output, None).outcome == Outcome::Fail
        });
        Ok(ProbeResult::Drafted(draft))
    }

    /// Returns a draft for the first invocation with which the shell runs a script. If none works,
    /// returns the error from the first one tried, which is the most common.
    fn first_draft(&self, host_probes: &[(&str, String)]) -> Result<CandidateHost, HostError> {
        let mut errors = Vec::new();
        for subcommand in SUBCOMMANDS {
            for prelude in PRELUDES {
                let candidate = CandidateHost {
                    subcommand,
                    prelude,
                    error_pattern: ERROR_PATTERNS[0].into(),
                    error_type: Some(ERROR_TYPES[0]),
                    ..CandidateHost::default()
                };
                let mut args = Vec::from_iter(subcommand.map(text_arg));
                args.push(CommandArg::Compiled);
                match self.detect_features(&args, prelude, host_probes) {
                    Ok(facts) => return Ok(CandidateHost { facts, ..candidate }),
                    Err(
                        error @ HostError::Probe {
                            source:
                                ProbeError::Fails(..)
                                | ProbeError::Crashes { .. }
                                | ProbeError::Silent(_)
                                | ProbeError::Unreadable(_),
                            ..
                        },
                    ) => errors.push(error),
                    Err(error) => return Err(error),
                }
            }
        }
        Err(errors.swap_remove(0))
    }

    /// Returns the finding for a shipped host, or for the one that the shell's release needs in its
    /// place, if the shell passes [`MATCH_CHECKS`] with it.
    fn try_shipped(&self, kind: &'static str) -> Result<Option<ProbeResult>, HostError> {
        let kind = self.alternative_host(kind).unwrap_or(kind);
        let mut host = HostConfig::named(kind)?;
        let aborts = self.aborts(&host)?;
        host.uncaught.aborts = aborts;
        let fits = self.works(&host, &MATCH_CHECKS)?;
        Ok(fits.then_some(ProbeResult::Shipped { kind, aborts }))
    }

    /// Returns whether the shell aborts after an uncaught error.
    fn aborts(&self, host: &HostConfig) -> Result<bool, HostError> {
        let failed = self.attempt(host, &checks::FAILURE)?;
        Ok(failed.is_some_and(|(_, output)| flotilla_judge::is_abort(output.exit)))
    }

    /// Runs the feature detection script. Returns the names of the detected features, and of the
    /// shipped hosts in `host_probes` whose expressions are true.
    fn detect_features(
        &self,
        args: &[CommandArg],
        prelude: &str,
        host_probes: &[(&str, String)],
    ) -> Result<Vec<String>, HostError> {
        const MARK: &str = "Flotilla:Has:";
        let mut probes = host_probes.to_vec();
        probes.extend(
            ["Intl", "Promise", "Symbol"]
                .map(|name| (name, format!("typeof {name} !== 'undefined'"))),
        );
        probes.extend(
            MEMBERS.map(|HostMember { name, .. }| (name, format!("$262.{name} !== undefined"))),
        );
        probes.extend([
            ("cannot-block", CANNOT_BLOCK.into()),
            ("end", "true".into()),
        ]);
        let mut script = prelude.to_owned();
        // MicroQuickJS rejects two catch variables of the same name in one scope.
        for (index, (name, condition)) in probes.iter().enumerate() {
            script.push_str(&format!(
                "try {{ if ({condition}) print('{MARK}' + '{name}'); }} catch (error{index}) {{}}\n"
            ));
        }

        let output = self.run(
            args,
            None,
            GeneratedFiles {
                file: script.into(),
                harness: None,
            },
        )?;
        let stdout = output.stdout.text();
        let found: Vec<String> = stdout
            .lines()
            .filter_map(|line| line.trim_end().strip_prefix(MARK))
            .map(String::from)
            .collect();
        if output.timed_out {
            Err(self.error(ProbeError::Hangs(self.timeout().as_secs())))
        } else if !output.exit.success() {
            Err(self.start_error(&output))
        } else if found.last().is_some_and(|last| last == "end") {
            Ok(found)
        } else if (stdout + output.stderr.text()).contains(&format!("{MARK}end")) {
            Err(self.error(ProbeError::Unreadable(printed(&output))))
        } else {
            Err(self.error(ProbeError::Silent(printed(&output))))
        }
    }

    /// Checks that errors are reflected in the exit code, and chooses the pattern that recognizes
    /// the most errors.
    fn choose_error_pattern(&self, candidate: &mut CandidateHost) -> Result<(), HostError> {
        candidate.aborts = self.aborts(&candidate.host()?)?;
        for (check, what) in [
            (checks::HARNESS_ERROR, "an uncaught exception"),
            (checks::ENGINE_ERROR, "an uncaught TypeError"),
            (checks::SYNTAX_ERROR, "a syntax error"),
        ] {
            if self
                .checked_output(&candidate.host()?, &check)?
                .is_some_and(|output| output.exit.success())
            {
                return Err(self.error(ProbeError::AlwaysSucceeds(what)));
            }
        }
        let mut drafts = Vec::new();
        for pattern in ERROR_PATTERNS {
            let mut tried = CandidateHost {
                error_pattern: pattern.into(),
                ..candidate.clone()
            };
            tried.names_syntax_errors = self.works(&tried.host()?, &[checks::SYNTAX_ERROR])?;
            tried.error_type = self.find_error_type(&tried)?;
            drafts.push(tried);
        }
        let shortcomings =
            |tried: &CandidateHost| (!tried.names_syntax_errors, tried.error_type.is_none());
        if let Some(best) = drafts.into_iter().min_by_key(shortcomings) {
            *candidate = best;
        }
        Ok(())
    }

    /// Returns the value of `error-type` with which a draft's pattern distinguishes errors from
    /// their lookalikes.
    fn find_error_type(
        &self,
        candidate: &CandidateHost,
    ) -> Result<Option<&'static str>, HostError> {
        for value in ERROR_TYPES {
            let tried = CandidateHost {
                error_type: Some(value),
                ..candidate.clone()
            };
            if self.works(&tried.host()?, &checks::ERROR_TYPE_CHECKS)? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// Adds the pattern for unhandled rejections if the shell needs it, and if it does not hide
    /// other errors.
    fn add_rejection_pattern_if_needed(
        &self,
        candidate: &mut CandidateHost,
    ) -> Result<(), HostError> {
        if self.works(&candidate.host()?, &[checks::REJECTION])? {
            return Ok(());
        }
        let mut tried = candidate.clone();
        tried.error_pattern = format!("{REJECTION_PATTERN}|{}", candidate.error_pattern);
        if let Some(output) = self.checked_output(&tried.host()?, &checks::REJECTION)?
            && let ProcessExit::Code(code) = output.exit
        {
            tried.rejection_exit_code = Some(code);
        }
        if self.works(&tried.host()?, &[checks::REJECTION, checks::FAILURE])? {
            *candidate = tried;
        }
        Ok(())
    }

    /// Moves the harness to a file of its own, unless a check then fails that passes with one file.
    ///
    /// A crash or a hang only rules that form out, since the shell may take a second file for
    /// anything.
    fn separate_harness_if_possible(&self, candidate: &mut CandidateHost) -> Result<(), HostError> {
        let tried = CandidateHost {
            has_harness_file: true,
            ..candidate.clone()
        };
        let (one_file, two_files) = (candidate.host()?, tried.host()?);
        if self.problem(&two_files, &checks::SCRIPT_END)?.is_some() {
            return Ok(());
        }
        for check in checks::SEPARATE_HARNESS {
            if self.problem(&two_files, check)?.is_some()
                && self.problem(&one_file, check)?.is_none()
            {
                log::debug!(
                    "with two files, the shell fails the check '{}'",
                    check.title
                );
                return Ok(());
            }
        }
        *candidate = tried;
        Ok(())
    }

    /// Adds the first way to run modules that works.
    fn choose_module_sections(&self, candidate: &mut CandidateHost) -> Result<(), HostError> {
        for section in module_sections() {
            let tried = CandidateHost {
                module: Some(section),
                ..candidate.clone()
            };
            let wanted = [checks::IMPORT, checks::MODULE_FAILURE, checks::MODULE_END];
            if self.works(&tried.host()?, &wanted)? {
                *candidate = tried;
                break;
            }
        }
        Ok(())
    }

    /// Returns whether all of these checks have their expected outcome.
    fn works(&self, host: &HostConfig, checks: &[HostCheck]) -> Result<bool, HostError> {
        for check in checks {
            self.checked_output(host, check)?;
            if let Some(problem) = self.problem(host, check)? {
                log::debug!(
                    "the host {} fails the check '{}': {problem}",
                    host.kind,
                    check.title
                );
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the output of a check. A crash or hang is an error, so that it is not mistaken for a
    /// missing feature.
    fn checked_output(
        &self,
        host: &HostConfig,
        check: &HostCheck,
    ) -> Result<Option<ProcessOutput>, HostError> {
        let Some((judge, output)) = self.attempt(host, check)? else {
            return Ok(None);
        };
        let script = check.code;
        match flotilla_judge::judge(&judge, &output, None).outcome {
            Outcome::Timeout => Err(self.error(ProbeError::HangsOn { script })),
            Outcome::Crash => Err(self.error(ProbeError::CrashesOn {
                script,
                printed: printed(&output),
                debug_command: self.debug_command(script),
            })),
            _ => Ok(Some(output)),
        }
    }

    /// Returns why a check does not have its expected outcome, or `None` if it does.
    fn problem(&self, host: &HostConfig, check: &HostCheck) -> Result<Option<String>, HostError> {
        let Some((judge, output)) = self.attempt(host, check)? else {
            return Ok(Some("the host has no section [module]".into()));
        };
        let judged = flotilla_judge::judge(&judge, &output, None);
        Ok(match (judged.outcome == Outcome::Pass, check.must_fail) {
            (true, true) if check.verifies_error_type() => {
                Some("a test that must fail passed, so `error-type` is wrong".into())
            }
            (true, true) => Some("a test that must fail passed".into()),
            // This test fails only because its end mark is missing. A raw test has no end mark, so
            // it would pass wrongly.
            (false, true) if check.is_essential() && output.exit.success() => {
                Some("the shell exits with 0".into())
            }
            (false, false) => {
                let mut why = judged
                    .explanation()
                    .unwrap_or_else(|| judged.outcome.to_string());
                if judged.why.as_ref().is_some_and(FailureReason::is_exit)
                    && let Some(message) = flotilla_judge::test262_message(&output)
                {
                    why = format!("{why}: {message}");
                }
                // Some engines print the path of the check's file. Strip it, because the file is
                // deleted by the time the user reads this.
                let in_file = format!(" in {}", self.dir.path().display());
                let why = why.split(&in_file).next().unwrap_or_default();
                Some(untrusted_text(
                    why.lines().next().unwrap_or_default(),
                    SHORT,
                ))
            }
            _ => None,
        })
    }

    /// Writes a check as a test with this name. Returns the stand-in checkout and the test.
    fn write_check(
        &self,
        host: &HostConfig,
        check: &HostCheck,
        name: &str,
    ) -> Result<(ReadRoot, Test262SourceInfo), HostError> {
        let root = ReadRoot::restricted(self.dir.path(), []).map_err(|error| self.error(error))?;
        let file = format!("test/{name}.js");
        let text = format!("/*---\n{}\n---*/\n{}\n", check.matter, check.code).into_bytes();
        self.write(&file, &text)?;
        let matter = Frontmatter::read(&text).unwrap_or_default();
        // Some checks throw objects that only look like errors, so their source would be flagged as
        // able to bypass the error tag. None of them does.
        let source = Test262SourceInfo {
            may_bypass_tag: false,
            ..Test262SourceInfo::new(host, name, file, matter, &text)
        };
        Ok((root, source))
    }

    /// Runs a check. Returns its judge and its output, or `None` if it is a module and the host
    /// does not support modules.
    fn attempt(
        &self,
        host: &HostConfig,
        check: &HostCheck,
    ) -> Result<Option<(Judge, ProcessOutput)>, HostError> {
        let (root, source) = self.write_check(host, check, "check")?;
        // This fails only for invalid includes, of which checks have none.
        let Ok(Some(invocation)) =
            source.invocation(host, source.matter.has_flag("onlyStrict"), &root)
        else {
            return Ok(None);
        };
        let mut files = self.assemble(&invocation.recipe, &root)?;
        // A module runs in place, so its source is not part of the cache key. Append the title to
        // keep attempts distinct.
        files.file.extend(format!("\n// {}\n", check.title).bytes());
        let output = self.run(&invocation.args, host.cwd.as_ref(), files)?;
        Ok(Some((invocation.judge, output)))
    }

    /// Assembles a recipe from the files below `root`.
    fn assemble(&self, recipe: &FileRecipe, root: &ReadRoot) -> Result<GeneratedFiles, HostError> {
        let files = recipe.assemble(root, |path| root.read(path));
        files.map_err(|error| self.error(error.source))
    }

    /// Writes a file in the stand-in checkout.
    fn write(&self, path: impl AsRef<Path>, bytes: &[u8]) -> Result<(), HostError> {
        let written = self.write_root.replace(path.as_ref(), bytes);
        written.map_err(|error| self.error(error))
    }

    /// Writes the files that the shell's arguments name.
    fn write_generated(&self, files: &GeneratedFiles) -> Result<(), HostError> {
        self.write(COMPILED, &files.file)?;
        let harness = files.harness.as_deref().unwrap_or_default();
        self.write(harness_path(COMPILED.as_ref()), harness)
    }

    fn timeout(&self) -> Duration {
        self.command_runner.limit(Instant::now()).0
    }

    /// Returns the shell's command with these host arguments and this working directory.
    fn command_with(&self, args: &[CommandArg], cwd: Option<&CommandArg>) -> ListCommand {
        let compiled = self.dir.path().join(COMPILED);
        let mut argv = self.command.clone();
        argv.extend(args.iter().map(|arg| match arg {
            CommandArg::Compiled => OperatingSystem::slashed_path(&compiled).into(),
            CommandArg::Harness => OperatingSystem::slashed_path(&harness_path(&compiled)).into(),
            CommandArg::Path(_) => {
                OperatingSystem::slashed_path(arg.resolve(self.dir.path()).as_ref()).into()
            }
            arg => arg.resolve(self.dir.path()),
        }));
        ListCommand {
            argv,
            dir: cwd.map(|dir| dir.resolve(&self.project_root).into()),
            env: Default::default(),
            unset_env: Vec::new(),
            timeout: self.timeout(),
            max_output: MAX_OUTPUT,
        }
    }

    /// Runs the shell on a file and its harness, or returns the cached output.
    fn run(
        &self,
        args: &[CommandArg],
        cwd: Option<&CommandArg>,
        files: GeneratedFiles,
    ) -> Result<ProcessOutput, HostError> {
        let command = self.command_with(args, cwd);
        let attempt = ProbeRun {
            argv: command.argv.clone(),
            dir: command.dir.clone(),
            script: files.file.clone(),
            harness: files.harness.clone(),
        };
        if let Some(output) = self.outputs.borrow().get(&attempt) {
            return Ok(output.clone());
        }
        self.write_generated(&files)?;
        let output = ProcessOutput::from(
            self.command_runner
                .run(&command)
                .map_err(|error| self.error(error))?,
        );
        self.outputs.borrow_mut().insert(attempt, output.clone());
        Ok(output)
    }
}

/// Creates the stand-in checkout for the checks.
fn create_checkout() -> std::io::Result<(TempDir, WriteRoot)> {
    let dir = flotilla_os::files::private_temp_dir(".flotilla-probe-")?;
    let write_root = WriteRoot::open(dir.path())?;
    write_root.create_dirs("harness".as_ref())?;
    write_root.create_dirs("test".as_ref())?;
    for (name, text) in checks::FILES {
        write_root.replace(name.as_ref(), text.as_bytes())?;
    }
    Ok((dir, write_root))
}

/// Returns the first few lines of a shell's output.
fn printed(output: &ProcessOutput) -> Vec<String> {
    const MAX_LINES: usize = 20;
    let text = untrusted_lines(
        format!("{}{}", output.stderr.text(), output.stdout.text()),
        LONG,
    );
    text.lines().take(MAX_LINES).map(String::from).collect()
}
