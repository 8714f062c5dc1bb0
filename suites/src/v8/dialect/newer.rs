//! The rules of trees after V8 13.8.
//!
//! Only the runners of 13.8 and of 15.6 were compared, so it is not known which version brought which change. Each rule
//! that differs between the two is therefore looked up in the tree's own runner, by a piece of its code.

use std::path::Path;

use super::recent::NEWEST;
use super::{Dialect, FileCheckExit, Version};
use crate::syntax::python::token::{Token, tokenize};
use crate::syntax::read::read;

/// The newest version whose runner was compared with these rules.
pub const NEWEST_COMPARED: Version = Version::new(15, 6);

/// Returns the rules of V8 13.8 with the later changes that the tree at `root` has.
pub fn rules(root: &Path) -> Dialect {
    let runner = |file: &str| PythonCode::read(&root.join("tools/testrunner").join(file));
    let mut rules = Dialect { name: "V8 after 13.8", ..NEWEST };

    let base = runner("base_runner.py");
    rules.corruption_api_leaks = base.has("self.build_config.memory_corruption_api");
    if base.has("self.build_config.sandbox_hardware_support") {
        rules.hardware_sandbox_env = &[("LD_BIND_NOW", "1"), ("GLIBC_TUNABLES", "glibc.pthread.rseq=0")];
    }
    if base.has("'all_arm64_features'") {
        rules.flag_variables = &[
            ("optimize_for_size", "--optimize-for-size"),
            ("all_arm64_features", "--sim-arm64-optional-features=all"),
        ];
    }
    if base.has("IsLoongArchLSXSupported") {
        rules.build.no_simd.archs = &[];
        rules.build.no_simd.without_lsx = true;
    }

    let case = runner("objects/testcase.py");
    rules.relative_paths = case.has("relative_to(cwd)");
    let contradictions = &mut rules.contradictions;
    contradictions.values_lack_negation = runner("local/variants.py").has("'=' in flag");
    contradictions.fuzzing_covers_all = case.has("'--fuzzing' in flags");
    contradictions.no_abort_switch = case.has("'--no-abort-on-contradictory-flags'");
    contradictions.processing_mode_switch = case.has("'--flag-processing-mode=ignore-contradictions'");
    contradictions.overwriting_switch = case.has("'--allow-overwriting-for-next-flag'");

    let lines = runner("outproc/base.py");
    rules.lines_skip_unknown_flags = lines.has("startswith('Warning: unknown flag')");
    // The change is one of indentation alone: `return False` has left the loop over the blocks.
    rules.lines_every_block = lines.text.contains("          return True\n    return False");
    if runner("outproc/message.py").has("startswith('V8 is running with')") {
        rules.templates.ignored_prefixes = &["V8 is running with"];
    }

    let filecheck = runner("outproc/filecheck.py");
    rules.filecheck.with_stderr = filecheck.has("output.stderr.encode");

    // No whole tree after 13.8 could be had. These rules are from single files of V8 14 in other projects.
    let suite = |name: &str| PythonCode::read(&root.join("test").join(name).join("testcfg.py"));
    if filecheck.has("output.exit_code") {
        let config = suite("filecheck");
        rules.filecheck.exit = if config.has("expect_d8_fails=str(self.path_js).startswith('crash'))") {
            FileCheckExit::ByName
        } else if config.text.contains("expect_d8_fails") || config.text.contains("crash") {
            FileCheckExit::Unknown
        } else {
            FileCheckExit::Zero
        };
    }
    rules.test262.no_can_block = suite("test262").has("'--no-can-block'");
    rules.seeds_fuzz_tests = suite("unittests").has("b64encode(str(self.random_seed).encode())");
    rules
}

/// The code of a Python file; empty if the file cannot be read.
struct PythonCode {
    text: String,
}

impl PythonCode {
    fn read(path: &Path) -> Self {
        let bytes = read(path).unwrap_or_default();
        Self { text: String::from_utf8_lossy(&bytes).replace("\r\n", "\n") }
    }

    /// Whether the file has this piece of code. Comments, line breaks and the kind of quotes make no difference.
    fn has(&self, piece: &str) -> bool {
        let piece = tokens(piece);
        tokens(&self.text).windows(piece.len()).any(|window| window == piece)
    }
}

fn tokens(code: &str) -> Vec<Token<'_>> {
    let all = tokenize(code).unwrap_or_default().into_iter().map(|spanned| spanned.token);
    all.filter(|token| !matches!(token, Token::Newline | Token::End)).collect()
}
