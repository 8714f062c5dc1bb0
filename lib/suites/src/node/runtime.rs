//! The runtime that runs Node's tests.
//!
//! A runtime's host file specifies how to invoke it, how to translate the flags of tests, and which
//! features it lacks; `conf/hosts/node-tests/node.toml` documents the keys. Everything else is
//! probed from the binary, with one command where Node's runner uses five.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::time::Instant;

use flotilla_messages::untrusted::{LONG, untrusted_lines};
use flotilla_messages::{ListCommand, ListOutput};
use serde::Deserialize;

use crate::common::error::{HostError, ListError};
use crate::common::options::ListingContext;
use crate::expectations::table::toml_message;
use crate::files::settings_text;
use crate::syntax::glob::Glob;

/// The built-in host files. The first also applies to shells with unknown names, which are treated
/// as forks of Node.
const KINDS: [(&str, &str); 3] = [
    (
        "node",
        include_str!("../../../../conf/hosts/node-tests/node.toml"),
    ),
    (
        "bun",
        include_str!("../../../../conf/hosts/node-tests/bun.toml"),
    ),
    (
        "deno",
        include_str!("../../../../conf/hosts/node-tests/deno.toml"),
    ),
];

/// The variables without which Node's `common` fails each test on another runtime: that has globals of its own,
/// and is not passed all the flags that tests request.
const COMMON_VARIABLES: [(&str, &str); 2] = [
    ("NODE_TEST_KNOWN_GLOBALS", "0"),
    ("NODE_SKIP_FLAG_CHECK", "1"),
];

/// A runtime that runs Node's tests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct NodeRuntime {
    /// Whether this is a build of Node. If so, its version is compared with the checkout's, the
    /// error reporter is enabled, and Node's known issues apply.
    pub(super) is_node: bool,
    /// The arguments that precede a test's flags.
    args: Vec<String>,
    /// Replaces `args` for tests that import `node:test`.
    test_args: Option<Vec<String>>,
    /// The arguments that precede an inline script.
    pub(super) eval: Vec<String>,
    /// Environment variables for all commands.
    pub(super) env: BTreeMap<String, String>,
    flags: Vec<FlagTranslation>,
    skip: Vec<SkipRule>,
    /// Whether the host file is one of ours, rather than the user's.
    #[serde(skip)]
    pub(super) is_built_in: bool,
}

/// How to translate a set of flags. If none of the other keys is set, the flags are passed through.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FlagTranslation {
    names: Vec<String>,
    /// Drop the flags.
    #[serde(default)]
    drop: bool,
    /// Join the flags into one argument: this prefix, then the flags separated by commas.
    joined: Option<String>,
    /// Append the flags to this environment variable.
    variable: Option<String>,
}

/// Tests that a runtime cannot run: those that use any of `flags`, contain any of `mentions` in
/// their source, or belong to any of `suites`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SkipRule {
    #[serde(default)]
    flags: Vec<String>,
    #[serde(default)]
    mentions: Vec<String>,
    #[serde(default)]
    suites: Vec<String>,
    reason: String,
}

/// Normalizes a flag to its spelling in host files: without its value, and with `-` instead of `_`.
fn flag_name(flag: &str) -> String {
    flag.split('=').next().unwrap_or(flag).replace('_', "-")
}

/// Whether a flag matches any of the globs in `names`.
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

impl NodeRuntime {
    /// Whether there is a built-in host file of this name.
    pub fn is_kind(name: &str) -> bool {
        KINDS.iter().any(|(kind, _)| *kind == name)
    }

    /// Returns the runtime specified by `--host`, or else the one whose name is a prefix of the
    /// shell's file name.
    pub(super) fn choose(host: Option<&str>, shell: &Path) -> Result<Self, HostError> {
        let file_name = shell
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase();
        let is_shell = |kind: &&str| {
            file_name
                .strip_prefix(kind)
                .is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
        };
        let name = host
            .or_else(|| KINDS.iter().map(|(kind, _)| *kind).find(is_shell))
            .unwrap_or(KINDS[0].0);
        if let Some((_, text)) = KINDS.iter().find(|(kind, _)| *kind == name) {
            return Ok(Self {
                is_built_in: true,
                ..Self::parse(name, text)?
            });
        }
        match flotilla_os::read(name.as_ref()) {
            Ok(bytes) => Self::parse(name, &settings_text(&bytes)),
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
    /// Invalid TOML, an unknown key, or a flag rule with more than one action.
    pub fn parse(file: &str, text: &str) -> Result<Self, HostError> {
        let invalid = |detail: String| HostError::Content {
            file: file.into(),
            detail,
        };
        let mut runtime: Self =
            toml::from_str(text).map_err(|error| invalid(toml_message(&error, text)))?;
        if !runtime.is_node {
            for (name, value) in COMMON_VARIABLES {
                runtime
                    .env
                    .entry(name.into())
                    .or_insert_with(|| value.into());
            }
        }
        let actions = |rule: &FlagTranslation| {
            u8::from(rule.drop)
                + u8::from(rule.joined.is_some())
                + u8::from(rule.variable.is_some())
        };
        match runtime.flags.iter().find(|rule| actions(rule) > 1) {
            Some(rule) => Err(invalid(format!(
                "the rule for {} may set only one of drop, joined and variable",
                rule.names.join(" ")
            ))),
            None => Ok(runtime),
        }
    }

    /// Whether there are tests that this runtime cannot run.
    pub(super) fn has_skip_rules(&self) -> bool {
        !self.skip.is_empty()
    }

    /// Returns the reason why this runtime cannot run a test, if any.
    pub(super) fn skip_reason(&self, suite: &str, flags: &[String], source: &str) -> Option<&str> {
        let applies = |rule: &&SkipRule| {
            rule.suites.iter().any(|name| name == suite)
                || flags.iter().any(|flag| is_among(flag, &rule.flags))
                || rule.mentions.iter().any(|text| source.contains(text))
        };
        self.skip
            .iter()
            .find(applies)
            .map(|rule| rule.reason.as_str())
    }

    /// Returns the arguments for a test with these flags. Flags that map to environment variables
    /// are added to `env` instead.
    pub(super) fn args(
        &self,
        flags: &[String],
        imports_node_test: bool,
        env: &mut BTreeMap<String, String>,
    ) -> Vec<String> {
        let mut args = match &self.test_args {
            Some(args) if imports_node_test => args.clone(),
            _ => self.args.clone(),
        };
        let mut joined: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut rule = None;
        for flag in flags {
            let mut flag = flag.clone();
            // An argument without a leading dash is the value of the preceding flag, and shares its
            // rule.
            if flag.starts_with('-') {
                rule = self.flags.iter().find(|rule| is_among(&flag, &rule.names));
                // Only Node and V8 accept `_` for `-`, so other runtimes need the normalized
                // spelling.
                if rule.is_some() {
                    let name = flag_name(&flag);
                    flag.replace_range(..name.len(), &name);
                }
            }
            match rule {
                Some(FlagTranslation { drop: true, .. }) => {}
                Some(FlagTranslation {
                    joined: Some(start),
                    ..
                }) => joined.entry(start).or_default().push(flag),
                Some(FlagTranslation {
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

/// Prints the fields of [`RuntimeBuildInfo`] as JSON.
const SCRIPT: &str = "const p = process, v = (p.config || {}).variables || {}, f = p.features || {}; \
    console.log(JSON.stringify({ arch: p.arch, version: p.versions.node, openssl: p.versions.openssl, \
    inspector: f.inspector !== false, ffi: v.node_use_ffi !== false, asan: v.asan == 1, \
    pointer_compression: v.v8_enable_pointer_compression == 1 }))";
/// The inherited environment variables that Node's runner unsets for the binary.
pub const UNSET: [&str; 3] = ["NODE_OPTIONS", "NODE_PATH", "NODE_REPL_EXTERNAL_MODULE"];

/// Why probing a runtime failed.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error(transparent)]
    NotStarted(#[from] ListError),
    /// How the process exited, and what it printed instead of the facts.
    #[error("{0}")]
    NoAnswer(String),
}

/// What a runtime reports about its build.
#[derive(Clone, Debug, Deserialize)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent features of a build"
)]
pub struct RuntimeBuildInfo {
    /// The runtime's `process.arch`.
    pub arch: String,
    /// The Node version that the runtime is or emulates.
    pub version: Option<String>,
    /// The OpenSSL version, or `None` if the runtime was built without crypto.
    pub openssl: Option<String>,
    /// Whether the inspector is available.
    pub inspector: bool,
    /// Whether `node:ffi` is available.
    pub ffi: bool,
    /// Whether the runtime was built with AddressSanitizer.
    pub asan: bool,
    /// Whether V8's pointer compression is enabled.
    pub pointer_compression: bool,
}

impl RuntimeBuildInfo {
    /// Returns the facts of an ordinary build for this architecture.
    pub fn assumed(arch: &str) -> Self {
        Self {
            arch: arch.into(),
            version: None,
            openssl: Some(String::new()),
            inspector: true,
            ffi: true,
            asan: false,
            pointer_compression: false,
        }
    }

    /// Probes the binary by running a script in it.
    ///
    /// # Errors
    ///
    /// The binary cannot be spawned, or does not print the facts.
    pub fn probe(
        binary: &Path,
        runtime: &NodeRuntime,
        listings: &ListingContext,
    ) -> Result<Self, ProbeError> {
        let words = runtime
            .eval
            .iter()
            .map(String::as_str)
            .chain([SCRIPT])
            .map(OsString::from);
        let (timeout, timeout_description) = listings.limit(Instant::now());
        let command = ListCommand {
            argv: [binary.into()].into_iter().chain(words).collect(),
            dir: None,
            env: runtime.env.clone(),
            unset_env: UNSET.map(String::from).into(),
            timeout,
            max_output: 1 << 20,
        };
        let ListOutput {
            exit,
            timed_out,
            stdout,
            stderr,
            ..
        } = listings.run(&command)?;
        let answer = stdout
            .split(|byte| *byte == b'\n')
            .find_map(|line| serde_json::from_slice(line).ok());
        answer.ok_or_else(|| {
            let how = match (timed_out, exit.success()) {
                (true, _) => format!("it did not finish {timeout_description}"),
                (false, true) => "it printed no answer".into(),
                (false, false) => format!("it {}", exit.verb_phrase()),
            };
            let printed = untrusted_lines([stdout, stderr].concat(), LONG);
            ProbeError::NoAnswer(
                format!("{how}\n{printed}")
                    .trim_end()
                    .replace('\n', "\n    "),
            )
        })
    }

    /// Whether the binary would reject any of these flags. Node's runner then passes no flags, and
    /// the test skips itself.
    pub fn rejects_flags(&self, flags: &[String]) -> bool {
        let needs_crypto = |flag: &str| {
            let name = flag
                .strip_prefix("--no-")
                .or_else(|| flag.strip_prefix("--"))
                .unwrap_or_default();
            [
                "use-bundled-ca",
                "use-openssl-ca",
                "use-system-ca",
                "tls-v1.0",
                "tls-v1.1",
            ]
            .contains(&name)
        };
        flags.iter().any(|flag| {
            !self.inspector && flag.starts_with("--inspect")
                || self.openssl.is_none() && needs_crypto(flag)
                || !self.ffi
                    && ["--experimental-ffi", "--no-experimental-ffi", "--allow-ffi"]
                        .contains(&&**flag)
        })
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
            NodeRuntime::choose(None, Path::new(shell))
                .unwrap()
                .args
                .join(" ")
        };
        assert!(args("/opt/deno-2").starts_with("run -A") && args("bun").starts_with("run"));
        assert_eq!(
            (args("/opt/denominator"), args("nsolid"), args("node")),
            Default::default()
        );
        assert!(
            NodeRuntime::choose(Some("rhino"), Path::new("x"))
                .unwrap_err()
                .to_string()
                .contains("node bun deno")
        );
    }

    #[test]
    fn flags_are_translated_or_dropped_with_their_values() {
        let deno = NodeRuntime::choose(Some("deno"), Path::new("x")).unwrap();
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
        assert_eq!(NodeRuntime::default().args(&flags, true, &mut env), flags);
    }

    /// Bun silently ignores `--expose_gc`.
    #[test]
    fn a_flag_is_passed_on_in_the_spelling_of_its_rule() {
        let bun = NodeRuntime::choose(Some("bun"), Path::new("x")).unwrap();
        let flags = words("--expose_gc --dns_result_order=a_b --require c_d.js");
        let args = bun.args(&flags, false, &mut BTreeMap::new());
        assert_eq!(
            args.join(" "),
            "run --expose-gc --dns-result-order=a_b --require c_d.js"
        );
    }

    #[test]
    fn a_host_says_what_it_lacks_and_mistakes_in_its_file_are_errors() {
        let host = NodeRuntime::parse(
            "f",
            "[[skip]]\nflags = ['--expose-*']\nsuites = ['s']\nreason = 'no'",
        )
        .unwrap();
        let lacks = [("t", "--expose_gc"), ("s", ""), ("t", "--x")]
            .map(|(suite, it)| host.skip_reason(suite, &words(it), ""));
        assert_eq!(lacks, [Some("no"), Some("no"), None]);
        assert!(
            NodeRuntime::parse("f", "arg = []")
                .unwrap_err()
                .to_string()
                .contains("line 1")
        );
        assert!(
            NodeRuntime::parse("f", "[[flags]]\nnames = ['-a']\ndrop = true\njoined = 'x'")
                .is_err()
        );
    }
}
