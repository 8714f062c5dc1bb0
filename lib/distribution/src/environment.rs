//! Decides which environment variables tests get on other machines. The environment contains
//! secrets, so only well-known variables, on/off switches and the variables listed with `--env` are
//! sent. Values are never printed.
//!
//! If an unsent variable starts with the engine's name, such as `MYJS_GC`, it may affect the
//! results, so discovered peers are not used. This doesn't apply to the shells that Flotilla ships
//! a host for, whose variables are known.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_messages::TestProgram;
use flotilla_messages::case::{ROOT, is_passed_on, with_root};
use flotilla_os::PathExt;
use flotilla_os::linux::installed::is_installed;
use flotilla_os::linux::time_zone::system_zone;
use flotilla_suites::{HostConfig, PeerInputs};

use crate::notice::UserNotice;

/// The variables of a run's tests, sorted by what happens to them on peers.
#[derive(Default)]
pub struct PeerEnvironment {
    /// The variables that are sent. Values may contain [`ROOT`].
    pub sent: Vec<(String, String)>,
    /// The names of the variables that refer to files which only this machine has.
    pub local_only: Vec<String>,
    /// The names of the variables that seem to be for the engine, but are not sent.
    pub unsent: Vec<String>,
}

impl PeerEnvironment {
    /// Classifies the environment variables of local tests by whether they are sent. `requested`
    /// are the names from `--env`, and `has_only_v8_suites` is whether all selected suites are V8's
    /// own.
    pub fn new(
        variables: Vec<(OsString, OsString)>,
        requested: &[String],
        engine: &TestProgram,
        root: &Path,
        has_only_v8_suites: bool,
    ) -> Self {
        let prefix = variable_prefix(engine);
        let mut sorted = Self::default();
        for (name, value) in variables {
            let (Ok(name), Ok(mut value)) = (name.into_string(), value.into_string()) else {
                continue;
            };
            let is_local = refers_to_this_machine(&name, &value);
            // Editors set NODE_OPTIONS in their terminals. V8's programs never read it, so it must
            // not force V8's suites to run locally.
            if is_local && !(has_only_v8_suites && name == "NODE_OPTIONS") {
                sorted.local_only.push(name.clone());
            }
            if name.ends_with("SAN_OPTIONS") {
                value = sorted.with_portable_suppressions(&name, value, root);
            }
            if requested.contains(&name)
                || (!is_local && (is_well_known(&name) || is_switch(&name, &value)))
            {
                sorted.sent.push((name, value));
            } else if prefix
                .as_ref()
                .is_some_and(|prefix| name.starts_with(prefix))
            {
                sorted.unsent.push(name);
            }
        }
        if sorted.sent.iter().all(|(name, _)| name != "LANG") {
            // An empty value overrides the peer's default.
            sorted.sent.push(("LANG".into(), String::new()));
        }
        sorted
    }

    /// Adds the project's sanitizer suppressions files to `inputs`, if the sent variables or the
    /// suite refer to them. The `suppressions` option shows that such a file is needed, so it is
    /// sent even if it is hidden.
    pub(crate) fn add_suppressions(&self, inputs: &mut PeerInputs, root: &Path) {
        let values = self.sent.iter().map(|(_, value)| value);
        for options in values.chain(&inputs.mentions) {
            let Some([_, file, _]) = split_at_suppressions(options) else {
                continue;
            };
            // Sanitizers look in the working directory, and beside the program.
            let beside = inputs.programs.keys().filter_map(|path| path.parent());
            for dir in beside.chain([root]) {
                if let Ok(real) = dir.join(with_root(file, root)).real_path()
                    && let Ok(inside) = real.strip_prefix(root)
                    && real.is_file()
                {
                    inputs.named.insert(inside.into());
                    inputs.declared.insert(inside.into());
                }
            }
        }
    }

    /// Returns the warnings for a run that uses peers.
    pub fn warnings(&self) -> impl Iterator<Item = UserNotice> {
        let local = self
            .local_only
            .iter()
            .cloned()
            .map(UserNotice::LocalVariable);
        local.chain(self.unsent.iter().cloned().map(UserNotice::UnsentVariable))
    }

    /// Returns the variables to send, with this machine's zone in `TZ` if tests use that. Otherwise
    /// each peer would use its own.
    pub fn with_time_zone(
        &self,
        uses_system_zone: bool,
    ) -> (Vec<(String, String)>, Option<UserNotice>) {
        let mut env = self.sent.clone();
        let needs_zone = match env.iter().find(|(name, _)| name == "TZ") {
            // This common value stands for the zone of whichever machine reads it.
            Some((_, zone)) => zone.ends_with("/etc/localtime"),
            // A peer without the zone rejects the run, so it is only sent if necessary.
            None => uses_system_zone,
        };
        if needs_zone {
            env.retain(|(name, _)| name != "TZ");
            let Some(zone) = system_zone() else {
                return (env, Some(UserNotice::UnknownTimeZone));
            };
            env.push(("TZ".into(), zone));
        }
        (env, None)
    }

    /// Rewrites a sanitizer's options so that they find their suppressions file on a peer.
    fn with_portable_suppressions(&mut self, name: &str, options: String, root: &Path) -> String {
        let Some([before, file, after]) = split_at_suppressions(&options) else {
            return options;
        };
        // A file that is missing, or beside the engine, has the same effect everywhere.
        let Ok(real) = root.join(file).real_path() else {
            return options;
        };
        if let Ok(inside) = real.strip_prefix(root) {
            return format!("{before}{ROOT}/{}{after}", inside.display());
        }
        if !is_installed(&real) {
            self.local_only.push(name.into());
        }
        options
    }
}

/// Whether a variable is known to affect engines, sanitizers or their output.
fn is_well_known(name: &str) -> bool {
    ["LC_", "JSC_", "BUN_JSC_", "MALLOC_"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || name.ends_with("SAN_OPTIONS")
        || name.ends_with("_SYMBOLIZER_PATH")
        || [
            "LANG",
            "LANGUAGE",
            "TZ",
            "NODE_OPTIONS",
            "JS_GC_ZEAL",
            "DENO_V8_FLAGS",
            "VALGRIND_OPTS",
        ]
        .contains(&name)
}

/// Whether a variable only turns something on or off. Such a value is no secret, and any engine may
/// read it.
fn is_switch(name: &str, value: &str) -> bool {
    const VALUES: [&str; 8] = ["0", "1", "true", "false", "on", "off", "yes", "no"];
    // Variables with these prefixes describe a login session or a scheduler's job. They vary
    // between otherwise identical runs, so sending them would cause misses in the Remote Execution
    // cache.
    const SESSION_PREFIXES: [&str; 20] = [
        "XDG_",
        "SSH_",
        "TERM_",
        "TMUX",
        "WINDOW",
        "KITTY_",
        "WEZTERM_",
        "ZELLIJ",
        "VSCODE_",
        "WSL",
        "MAKELEVEL",
        "SLURM",
        "SBATCH_",
        "SRUN_",
        "PBS_",
        "LSB_",
        "SGE_",
        "GITHUB_RUN_",
        "CI_CONCURRENT_",
        "CI_NODE_",
    ];
    VALUES
        .iter()
        .any(|switch| value.eq_ignore_ascii_case(switch))
        && is_passed_on(name)
        && !name.ends_with("SHLVL")
        && !SESSION_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

/// Whether a variable makes tests load code from this machine, or write coverage to it.
fn refers_to_this_machine(name: &str, value: &str) -> bool {
    match name {
        "LD_PRELOAD" | "LLVM_PROFILE_FILE" | "NODE_V8_COVERAGE" => !value.is_empty(),
        "NODE_OPTIONS" => value
            .split([' ', '=', '"'])
            .any(|word| word.starts_with('/') || word.starts_with("file:")),
        _ => false,
    }
}

/// Returns the likely prefix of an engine's own variables, such as `MYJS_`.
///
/// Returns `None` for the shells that Flotilla ships a host for. The variables that they read are
/// well known, and other tools set unrelated variables with the same prefix, such as `D8_PATH`.
fn variable_prefix(engine: &TestProgram) -> Option<String> {
    let TestProgram::Shell(path) = engine else {
        return None;
    };
    let path = PathBuf::from(path.relative());
    let name = path.file_stem()?.to_str()?.to_uppercase();
    (!HostConfig::is_known_shell(&path)).then(|| name.replace('-', "_") + "_")
}

/// Splits options around the value of the last `suppressions` option, which may be quoted (compiler-rt
/// `sanitizer_flag_parser.cpp`).
fn split_at_suppressions(options: &str) -> Option<[&str; 3]> {
    const SEPARATORS: [char; 3] = [' ', ',', ':'];
    const QUOTES: [char; 2] = ['"', '\''];
    // `print_suppressions` is another option.
    let (at, key) = options
        .rmatch_indices("suppressions=")
        .find(|(at, _)| !options[..*at].ends_with('_'))?;
    let is_quoted = options[at + key.len()..].starts_with(QUOTES);
    let (before, rest) = options.split_at(at + key.len() + usize::from(is_quoted));
    let end = if is_quoted {
        rest.find(QUOTES)
    } else {
        rest.find(SEPARATORS)
    };
    let (file, after) = rest.split_at(end.unwrap_or(rest.len()));
    (!file.is_empty()).then_some([before, file, after])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suppressions_file_is_found_among_other_options() {
        for (options, parts) in [
            ("suppressions=supp", Some(["suppressions=", "supp", ""])),
            (
                "suppressions=a:print_suppressions=0",
                Some(["suppressions=", "a", ":print_suppressions=0"]),
            ),
            (
                "x=1 suppressions='a b',y=2",
                Some(["x=1 suppressions='", "a b", "',y=2"]),
            ),
            ("print_suppressions=0", None),
            ("suppressions=:x=1", None),
        ] {
            assert_eq!(split_at_suppressions(options), parts, "{options}");
        }
    }

    #[test]
    fn only_an_unknown_shell_has_a_variable_prefix() {
        for (shell, prefix) in [
            ("build/my-js", Some("MY_JS_")),
            ("build/json-vm", Some("JSON_VM_")),
            ("out/x64.release/d8", None),
            ("build/qjs", None),
            ("/usr/bin/node", None),
        ] {
            let engine = TestProgram::Shell(flotilla_messages::CommandArg::Path(shell.into()));
            assert_eq!(variable_prefix(&engine).as_deref(), prefix);
        }
    }

    fn sorted(variables: &[(&str, &str)], has_only_v8_suites: bool) -> PeerEnvironment {
        let variables = variables
            .iter()
            .map(|(name, value)| (name.into(), value.into()));
        PeerEnvironment::new(
            variables.collect(),
            &[],
            &TestProgram::Builtin,
            "/p".as_ref(),
            has_only_v8_suites,
        )
    }

    #[test]
    fn switches_are_sent_unless_they_describe_a_session_or_this_machine() {
        let variables = [
            ("GC_STRESS", "1"),
            ("JIT", "OFF"),
            ("PIN", "10"),
            ("EMPTY", ""),
            ("SHLVL", "1"),
            ("XDG_VTNR", "1"),
            ("SLURM_PROCID", "0"),
            ("LD_DEBUG", "1"),
            ("FLOTILLA_LOG", "off"),
            ("NODE_V8_COVERAGE", "1"),
        ];
        let names = Vec::from_iter(
            sorted(&variables, false)
                .sent
                .into_iter()
                .map(|(name, _)| name),
        );
        assert_eq!(names, ["GC_STRESS", "JIT", "LANG"]);
    }

    #[test]
    fn machine_specific_node_options_force_a_local_run_except_for_v8_suites() {
        let variables = [("NODE_OPTIONS", "--require /editor/hook.js")];
        assert_eq!(sorted(&variables, false).local_only, ["NODE_OPTIONS"]);
        let of_v8 = sorted(&variables, true);
        assert!(of_v8.local_only.is_empty() && of_v8.sent.iter().all(|(name, _)| name == "LANG"));
    }

    #[test]
    fn node_options_are_local_only_with_an_absolute_path() {
        for value in [
            "-r /a.js",
            "--require=/a.js",
            "-r \"/a b\"",
            "--import file:///a",
        ] {
            assert!(refers_to_this_machine("NODE_OPTIONS", value), "{value}");
        }
        assert!(!refers_to_this_machine(
            "NODE_OPTIONS",
            "--jitless -r ./a/b.js"
        ));
        assert!(!refers_to_this_machine("LD_PRELOAD", ""));
    }
}
