//! The rules of trees after V8 13.8.
//!
//! V8 has a new version every few weeks, so a rule that has changed since 13.8 is detected by
//! searching the upstream runner for a code snippet. If the runner contains neither the new code
//! nor the old, the new rule is assumed and results are flagged as possibly wrong.
//!
//! Rules whose outcome the upstream query supplies, such as a test's flags and whether they
//! contradict each other, are not detected. They only apply if the query fails, and results are
//! then doubtful anyway.

use std::collections::BTreeMap;

use flotilla_os::ReadRoot;

use super::v9_3::{EXPERIMENTAL, NEWEST_NUMBERED_DIALECT};
use super::{FileCheckExit, FlagContradictionRules, V8Dialect, V8Version};
use crate::syntax::python::token::bare_tokens;

/// The newest version whose runner these rules were checked against.
const NEWEST_VERIFIED: V8Version = V8Version::new(16, 0);

const BASE_RUNNER: &str = "tools/testrunner/base_runner.py";
const TEST_CASE: &str = "tools/testrunner/objects/testcase.py";
const BASE_OUTPROC: &str = "tools/testrunner/outproc/base.py";
const MESSAGE_OUTPROC: &str = "tools/testrunner/outproc/message.py";
const FILECHECK_OUTPROC: &str = "tools/testrunner/outproc/filecheck.py";

/// Returns the rules of V8 13.8 plus the later changes detected in the tree at `root`, and a
/// message for each rule that had to be assumed.
pub fn rules(root: &ReadRoot) -> (V8Dialect, Vec<String>) {
    let mut rules = fallback_rules();
    let mut code = RunnerCode {
        root,
        texts: BTreeMap::new(),
        warnings: Vec::new(),
    };
    code.detect_build_rules(&mut rules);
    code.detect_command_rules(&mut rules);
    code.detect_judge_rules(&mut rules);
    code.detect_suite_rules(&mut rules);
    if !root.join("tools/testrunner").is_dir() {
        let warning = format!(
            "there is no tools/testrunner; using the variants and flags of {}",
            NEWEST_NUMBERED_DIALECT.name
        );
        return (rules, vec![warning]);
    }
    (rules, code.warnings)
}

/// Returns the rules of V8 13.8, with the values of [`NEWEST_VERIFIED`] for those that only apply
/// if the query fails.
fn fallback_rules() -> V8Dialect {
    let mut rules = V8Dialect {
        name: "V8 after 13.8",
        seeds_fuzz_tests: true,
        contradictions: FlagContradictionRules {
            values_lack_negation: true,
            fuzzing_covers_all: true,
            honors_no_abort_flag: false,
            processing_mode_switch: true,
            overwriting_switch: false,
            ..NEWEST_NUMBERED_DIALECT.contradictions
        },
        ..NEWEST_NUMBERED_DIALECT
    };
    rules.test262.no_can_block = true;
    rules
}

/// A tree's Python files, which are searched for rules.
struct RunnerCode<'a> {
    root: &'a ReadRoot,
    /// A cache of file contents. An unreadable file is treated as empty.
    texts: BTreeMap<&'static str, String>,
    warnings: Vec<String>,
}

impl RunnerCode<'_> {
    fn detect_build_rules(&mut self, rules: &mut V8Dialect) {
        // These rules are additions, so the only old code to look for is the enclosing function.
        let setup_env = "def _setup_env(";
        rules.corruption_api_disables_lsan =
            self.is_new_or_warn(BASE_RUNNER, "memory_corruption_api", setup_env);
        if self.is_new_or_warn(BASE_RUNNER, "sandbox_hardware_support", setup_env) {
            rules.hardware_sandbox_env = &[
                ("LD_BIND_NOW", "1"),
                ("GLIBC_TUNABLES", "glibc.pthread.rseq=0"),
            ];
        }
        if self.has(BASE_RUNNER, "'all_arm64_features'") {
            rules.flag_variables = &[
                ("optimize_for_size", "--optimize-for-size"),
                ("all_arm64_features", "--sim-arm64-optional-features=all"),
            ];
        }
        if self.has(BASE_RUNNER, "IsLoongArchLSXSupported") {
            rules.build.no_simd.archs = &[];
            rules.build.no_simd.without_lsx = true;
        }
    }

    fn detect_command_rules(&mut self, rules: &mut V8Dialect) {
        rules.relative_paths = self.is_new_or_warn(
            TEST_CASE,
            "relative_to(cwd)",
            "self._get_files_params() + self.get_flags()",
        );
    }

    fn detect_judge_rules(&mut self, rules: &mut V8Dialect) {
        rules.lines_skip_unknown_flags = self.is_new_or_warn(
            BASE_OUTPROC,
            "startswith('Warning: unknown flag')",
            "'Warning: unknown flag --enable-slow-asserts.'",
        );
        rules.lines_skip_banners = self.has(BASE_OUTPROC, "startswith('V8 is running with')");
        // This change affects only indentation (`return False` moved out of the loop over the
        // blocks), which tokens do not show, so compare lines instead.
        let lines: Vec<&str> = self
            .text(BASE_OUTPROC)
            .lines()
            .filter(|line| !line.trim().is_empty())
            .collect();
        rules.lines_every_block = !lines
            .windows(2)
            .any(|two| two == ["          return True", "      return False"]);
        if self.is_new_or_warn(
            MESSAGE_OUTPROC,
            "startswith('V8 is running with')",
            &format!("'{EXPERIMENTAL}'"),
        ) {
            rules.message_rules.ignored_prefixes = &["V8 is running with"];
        }
        rules.filecheck.with_stderr = self.is_new_or_warn(
            FILECHECK_OUTPROC,
            "output.stderr.encode",
            "input=output.stdout.encode('utf-8'),",
        );
    }

    /// Detects the rules of individual suites.
    fn detect_suite_rules(&mut self, rules: &mut V8Dialect) {
        if self.has(FILECHECK_OUTPROC, "output.exit_code") {
            let config = "test/filecheck/testcfg.py";
            rules.filecheck.exit = if self.has(
                config,
                "expect_d8_fails=str(self.path_js).startswith('crash'))",
            ) {
                FileCheckExit::ByName
            } else if ["expect_d8_fails", "crash"]
                .iter()
                .any(|word| self.text(config).contains(word))
            {
                FileCheckExit::Unknown
            } else {
                FileCheckExit::Zero
            };
        }
    }

    /// Whether the new form of a rule applies, given a snippet of its new code and one of its old
    /// code. If neither is found, records a warning and returns true.
    fn is_new_or_warn(&mut self, file: &'static str, new: &str, old: &str) -> bool {
        if self.has(file, new) {
            return true;
        }
        if self.has(file, old) {
            return false;
        }
        self.warnings.push(format!(
            "{file}: cannot find the code `{new}`; assuming its rule, as in V8 {NEWEST_VERIFIED}"
        ));
        true
    }

    /// Whether a file contains this code snippet, ignoring comments, line breaks and quote style.
    fn has(&mut self, file: &'static str, piece: &str) -> bool {
        let piece = bare_tokens(piece);
        bare_tokens(self.text(file))
            .windows(piece.len())
            .any(|window| window == piece)
    }

    fn text(&mut self, file: &'static str) -> &str {
        let read = || String::from_utf8_lossy_owned(self.root.read(file).unwrap_or_default());
        self.texts.entry(file).or_insert_with(read)
    }
}
