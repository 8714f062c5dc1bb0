//! Host files for Node's tests: how a runtime is started, what becomes of the flags of tests, and what it lacks.
//!
//! `conf/hosts/node-tests/node.toml` describes the keys.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::Deserialize;

use crate::kit::error::HostError;
use crate::syntax::text::glob::Glob;

/// The built-in host files. The first is for shells of unknown names, which are taken for forks of Node.
const KINDS: [(&str, &str); 4] = [
    (
        "node",
        include_str!("../../../conf/hosts/node-tests/node.toml"),
    ),
    (
        "bun",
        include_str!("../../../conf/hosts/node-tests/bun.toml"),
    ),
    (
        "deno",
        include_str!("../../../conf/hosts/node-tests/deno.toml"),
    ),
    (
        "electron",
        include_str!("../../../conf/hosts/node-tests/electron.toml"),
    ),
];

/// A runtime that runs Node's tests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Runtime {
    /// Whether it is a build of Node: its version is compared with the tree's, it gets the error reporter, and it has
    /// Node's known issues.
    pub(super) is_node: bool,
    /// The words before the flags of a test.
    args: Vec<String>,
    /// The words instead of these for a test that uses `node:test`.
    test_args: Option<Vec<String>>,
    /// The words before a script that is given as text.
    pub(super) eval: Vec<String>,
    /// Variables for all commands.
    pub(super) env: BTreeMap<String, String>,
    flags: Vec<FlagRule>,
    left_out: Vec<RuntimeLack>,
}

/// What becomes of some flags. Without one of the other keys, they are passed on.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FlagRule {
    names: Vec<String>,
    /// They are left out.
    #[serde(default)]
    drop: bool,
    /// They become one argument: this text, then the flags with commas between them.
    joined: Option<String>,
    /// They are appended to this variable.
    variable: Option<String>,
}

/// Tests that a runtime cannot run: those with any of the flags, texts in their source, or suites.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RuntimeLack {
    #[serde(default)]
    flags: Vec<String>,
    #[serde(default)]
    mentions: Vec<String>,
    #[serde(default)]
    suites: Vec<String>,
    reason: String,
}

/// Returns the name of a flag as host files spell it: without its value, and with `-` for `_`.
fn flag_name(flag: &str) -> String {
    flag.split('=').next().unwrap_or(flag).replace('_', "-")
}

/// Whether a flag is one of `names`, which are globs.
fn is_among(flag: &str, names: &[String]) -> bool {
    let name = flag_name(flag);
    names.iter().any(|known| {
        if known.contains('*') {
            Glob::new(known).matches(&name)
        } else {
            *known == name
        }
    })
}

impl Runtime {
    /// Whether there is a built-in host file of this name.
    pub fn is_kind(name: &str) -> bool {
        KINDS.iter().any(|(kind, _)| *kind == name)
    }

    /// Returns the runtime that `--host` names, or else the one whose name begins the name of the shell's file.
    pub(super) fn choose(host: Option<&str>, shell: &Path) -> Result<Self, HostError> {
        let file_name = shell
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase();
        let is_shell = |kind: &&str| {
            file_name
                .strip_prefix(kind)
                .is_some_and(|it| !it.starts_with(char::is_alphabetic))
        };
        let name = host
            .or_else(|| KINDS.iter().map(|(kind, _)| *kind).find(is_shell))
            .unwrap_or(KINDS[0].0);
        if let Some((_, text)) = KINDS.iter().find(|(kind, _)| *kind == name) {
            return Self::parse(name, text);
        }
        match flotilla_os::read(Path::new(name)) {
            Ok(bytes) => Self::parse(name, &String::from_utf8_lossy(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(HostError::Unknown {
                kinds: KINDS.map(|(kind, _)| kind).join(" "),
                name: name.into(),
            }),
            Err(source) => Err(HostError::Read {
                path: name.into(),
                source,
            }),
        }
    }

    /// Parses the text of a host file.
    ///
    /// # Errors
    /// Invalid TOML, an unknown key, or a rule for flags that says two things.
    pub fn parse(file: &str, text: &str) -> Result<Self, HostError> {
        let invalid = |detail: String| HostError::Content {
            file: file.into(),
            detail,
        };
        let runtime: Self =
            toml::from_str(text).map_err(|error| invalid(error.to_string().trim_end().into()))?;
        let says = |rule: &FlagRule| {
            u8::from(rule.drop)
                + u8::from(rule.joined.is_some())
                + u8::from(rule.variable.is_some())
        };
        match runtime.flags.iter().find(|rule| says(rule) > 1) {
            Some(rule) => Err(invalid(format!(
                "the flags {} need only one of drop, joined and variable",
                rule.names.join(" ")
            ))),
            None => Ok(runtime),
        }
    }

    /// Whether there are tests that it cannot run.
    pub(super) fn lacks_anything(&self) -> bool {
        !self.left_out.is_empty()
    }

    /// Returns why it cannot run a test, if it cannot.
    pub(super) fn lack(&self, suite: &str, flags: &[String], source: &str) -> Option<&str> {
        let applies = |lack: &&RuntimeLack| {
            lack.suites.iter().any(|name| name == suite)
                || flags.iter().any(|flag| is_among(flag, &lack.flags))
                || lack.mentions.iter().any(|text| source.contains(text))
        };
        self.left_out
            .iter()
            .find(applies)
            .map(|lack| lack.reason.as_str())
    }

    /// Returns the arguments for a test with these flags, and adds to `env` those that go into variables.
    pub(super) fn args(
        &self,
        flags: &[String],
        uses_node_test: bool,
        env: &mut BTreeMap<String, String>,
    ) -> Vec<String> {
        let mut args = match &self.test_args {
            Some(args) if uses_node_test => args.clone(),
            _ => self.args.clone(),
        };
        let mut joined: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut rule = None;
        for flag in flags {
            let mut flag = flag.clone();
            // Any other word is the value of the flag before it.
            if flag.starts_with('-') {
                rule = self.flags.iter().find(|rule| is_among(&flag, &rule.names));
                // Only Node and V8 take `_` for `-`, so another runtime gets the spelling of its rule.
                if rule.is_some() {
                    let name = flag_name(&flag);
                    flag.replace_range(..name.len(), &name);
                }
            }
            match rule {
                Some(FlagRule { drop: true, .. }) => {}
                Some(FlagRule {
                    joined: Some(start),
                    ..
                }) => joined.entry(start).or_default().push(flag),
                Some(FlagRule {
                    variable: Some(name),
                    ..
                }) => {
                    let all = env.entry(name.clone()).or_default();
                    *all = format!("{all} {flag}").trim_start().into();
                }
                _ => args.push(flag),
            }
        }
        args.extend(
            joined
                .into_iter()
                .map(|(start, flags)| start.to_owned() + &flags.join(",")),
        );
        args
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(String::from).collect()
    }

    #[test]
    fn the_name_of_the_shell_chooses_the_host_and_unknown_ones_are_forks_of_node() {
        let args = |shell: &str| {
            Runtime::choose(None, Path::new(shell))
                .unwrap()
                .args
                .join(" ")
        };
        assert!(args("/opt/deno-2").starts_with("run -A") && args("bun").starts_with("run"));
        assert_eq!(
            (args("/opt/denominator"), args("nsolid"), args("Electron")),
            Default::default()
        );
        assert!(
            Runtime::choose(Some("rhino"), Path::new("x"))
                .unwrap_err()
                .to_string()
                .contains("node bun deno")
        );
    }

    #[test]
    fn flags_are_translated_or_dropped_with_their_values() {
        let deno = Runtime::choose(Some("deno"), Path::new("x")).unwrap();
        let mut env = BTreeMap::new();
        let flags =
            words("--expose-gc --require a.js --no_warnings --allow-natives-syntax --title=a_b");
        let args = deno.args(&flags, false, &mut env).join(" ");
        assert_eq!(
            args,
            "run -A --quiet --unsafe-proto --unstable-detect-cjs --v8-flags=--expose-gc,--allow-natives-syntax"
        );
        assert_eq!(env["NODE_OPTIONS"], "--no-warnings --title=a_b");
        assert_eq!(deno.args(&[], true, &mut env)[0], "test");
        assert_eq!(Runtime::default().args(&flags, true, &mut env), flags);
    }

    /// Bun ignores `--expose_gc` in silence.
    #[test]
    fn a_flag_is_passed_on_in_the_spelling_of_its_rule() {
        let bun = Runtime::choose(Some("bun"), Path::new("x")).unwrap();
        let flags = words("--expose_gc --dns_result_order=a_b --require c_d.js");
        let args = bun.args(&flags, false, &mut BTreeMap::new());
        assert_eq!(
            args.join(" "),
            "run --expose-gc --dns-result-order=a_b --require c_d.js"
        );
    }

    #[test]
    fn a_host_says_what_it_lacks_and_mistakes_in_its_file_are_errors() {
        let host = Runtime::parse(
            "f",
            "[[left-out]]\nflags = ['--expose-*']\nsuites = ['s']\nreason = 'no'",
        )
        .unwrap();
        let lacks = [("t", "--expose_gc"), ("s", ""), ("t", "--x")]
            .map(|(suite, it)| host.lack(suite, &words(it), ""));
        assert_eq!(lacks, [Some("no"), Some("no"), None]);
        assert!(
            Runtime::parse("f", "arg = []")
                .unwrap_err()
                .to_string()
                .contains("line 1")
        );
        assert!(
            Runtime::parse("f", "[[flags]]\nnames = ['-a']\ndrop = true\njoined = 'x'").is_err()
        );
    }
}
