//! Tests for the requests that command lines resolve to.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;

use clap::{CommandFactory, Parser};
use flotilla_suites::split_words;
use tempfile::TempDir;

use super::*;
use crate::runner::args::join_optional_values;

const SETTINGS: &str = "\
timeout = 30
extra-flags = ['--of-file']

[profile.ci]
retries = 2
junit = 'out/junit.xml'
network = false
";

/// Command lines, with the names of their snapshots. An upper-case `NAME=VALUE` argument sets an
/// environment variable.
const COMMAND_LINES: [(&str, &str); 36] = [
    ("jobs_cap_local_jobs", "FLOTILLA_RUNNER__LOCAL_JOBS=8 -j 2"),
    (
        "variants_in_a_variable",
        "FLOTILLA_RUNNER__VARIANTS=default FLOTILLA_RUNNER__ISOLATES=false",
    ),
    (
        "tests",
        "mjsunit ./webkit/a --exclude mjsunit/slow -E 'not slow'",
    ),
    ("subcommand_among_tests", "mjsunit history"),
    ("test_list", "--test-list /lists/smoke.txt"),
    ("no_config", "--no-config"),
    ("profile", "--profile ci"),
    (
        "profile_of_environment",
        "FLOTILLA_RUNNER__PROFILE=ci --retries 0",
    ),
    (
        "layers",
        "FLOTILLA_RUNNER__EXTRA_FLAGS=--of-variable FLOTILLA_RUNNER__TIMEOUT=40 --extra-flags=--typed",
    ),
    (
        "keys_without_options",
        "FLOTILLA_RUNNER__LIST_TIMEOUT=5 FLOTILLA_RUNNER__CHANGING_INPUTS=allow",
    ),
    (
        "v8_bot",
        "--progress=verbose --outdir=out --buildbot --arch=x64 --mode=Release --swarming --junitout=/j.xml",
    ),
    (
        "v8_build_flags",
        "--asan --noi18n --novfp3 --arch-and-mode x64.debug",
    ),
    ("quickcheck", "--quickcheck"),
    ("old_variants", "--stress-only"),
    ("shard", "--shard-count 3 --shard-run 2"),
    (
        "shard_of_environment",
        "GTEST_TOTAL_SHARDS=4 GTEST_SHARD_INDEX=0 --shard 2/3",
    ),
    (
        "engine",
        "--shell /opt/qjs --host quickjs --expectations /known.txt",
    ),
    ("engine_in_path", "--shell no-such-engine"),
    ("valgrind", "--valgrind --command-prefix nice"),
    ("warm", "FLOTILLA_RUNNER__WARM_CHECK=5 --warm 50"),
    ("warm_is_dropped", "--warm --rerun-failed 12"),
    (
        "stress",
        "--stress 5 --remote grpc://farm --remote-cache on",
    ),
    ("seeds", "--random-seed-stress-count 3"),
    (
        "endless_with_one_seed",
        "--random-seed-stress-count 0 --random-seed 7",
    ),
    ("until_fail", "--until-fail --total-timeout-sec 60"),
    (
        "watch",
        "FLOTILLA_RUNNER__CHANGING_INPUTS=allow --watch --fail-fast",
    ),
    ("baseline", "--baseline /old/d8 --baseline-ok"),
    ("update", "--update"),
    ("shuffle", "--shuffle 5"),
    ("list", "--list-format json --order longest"),
    ("debugger", "mjsunit/a --debugger 'gdb --args'"),
    ("no_capture", "--no-capture -j 8"),
    (
        "machines",
        "--profile ci --ssh a,b --slurm 2 --slurm-args '-p short' --local-jobs 0",
    ),
    (
        "reports",
        "GITHUB_ACTIONS=true --events - --open --no-history --quiet",
    ),
    (
        "refused_shard",
        "--shard-count 2 --shard-run 3 --json-report /r.json",
    ),
    ("refused_profile", "--profile nightly --json-report /r.json"),
];

/// A tree with [`SETTINGS`].
struct Tree(TempDir);

/// What a command line has resolved to.
struct Resolved {
    mode: CommandMode,
    request: RunRequest,
    /// The notes, and the error if there is one.
    said: Vec<String>,
}

impl Tree {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("runner.toml"), SETTINGS).unwrap();
        // V8's options only apply in V8 checkouts.
        fs::create_dir_all(dir.path().join("tools/testrunner")).unwrap();
        Self(dir)
    }

    fn root(&self) -> String {
        self.0.path().real_path().unwrap().display().to_string()
    }

    /// Resolves the arguments; `None` if clap rejects them.
    fn try_resolve(&self, words: &[String]) -> Option<Resolved> {
        let mut argv = vec!["runner".into(), "--root".into(), self.root().into()];
        let mut variables = Vec::new();
        for word in words {
            match word.split_once('=') {
                Some((name, value)) if word.starts_with(char::is_uppercase) => {
                    variables.push((name.into(), value.into()));
                }
                _ => argv.push(word.into()),
            }
        }
        let args = Args::try_parse_from(join_optional_values(argv)).ok()?;
        let environment = CallerEnvironment {
            variables: variables.into(),
            cache_directory: Some("/cache".into()),
            ..CallerEnvironment::default()
        };
        let mode = CommandMode::new(&args);
        let said = std::cell::RefCell::new(Vec::new());
        let request = resolve(&args, &mode, &environment, &|note| {
            said.borrow_mut().push(note);
        });
        let mut said = said.take();
        let request = request.unwrap_or_else(|refusal| {
            said.push(format!("refused: {}", refusal.error));
            *refusal.request
        });
        Some(Resolved {
            mode,
            request,
            said,
        })
    }

    fn resolve(&self, line: &str) -> Resolved {
        self.try_resolve(&split_words(line).unwrap()).unwrap()
    }
}

impl Resolved {
    /// Returns each field by its path, such as `policy.retries`, with its value on one line.
    fn fields(&self) -> BTreeMap<String, String> {
        let mut fields = BTreeMap::from([("mode".to_owned(), format!("{:?}", self.mode))]);
        let mut path: Vec<(usize, &str)> = Vec::new();
        let text = format!("{:#?}", self.request);
        for line in text.lines().skip(1) {
            let mut value = line.trim();
            if let Some((name, rest)) = value
                .split_once(": ")
                .filter(|_| value.starts_with(char::is_lowercase))
            {
                let depth = line.len() - value.len();
                path.retain(|(outer, _)| *outer < depth);
                path.push((depth, name));
                value = rest;
            }
            let word = value.trim_matches(['(', ')', '[', ']', '}', ',']);
            if !word.ends_with('{') && !matches!(word, "" | ".." | "Some" | "None") {
                let names: Vec<&str> = path.iter().map(|(_, name)| *name).collect();
                // Whether a setting or the command decided a policy makes no difference to a run.
                let name = names.join(".").replace("policy.command.", "policy.");
                let known = fields.entry(name).or_default();
                *known = format!("{known} {word}").trim().to_owned();
            }
        }
        fields
    }

    /// Returns the fields that differ from those of `plain`, one on each line.
    fn changes_from(&self, plain: &Self) -> String {
        let (mut own, plain) = (self.fields(), plain.fields());
        for name in plain.keys() {
            own.entry(name.clone()).or_insert_with(|| "(none)".into());
        }
        own.retain(|name, value| plain.get(name) != Some(value));
        own.iter()
            .map(|(name, value)| format!("{name} = {value}\n"))
            .collect()
    }
}

#[test]
fn command_lines_with_their_requests() {
    let tree = Tree::new();
    let plain = tree.resolve("");
    let here = std::env::current_dir().unwrap().display().to_string();
    let redacted = |text: String| text.replace(&tree.root(), "/tree").replace(&here, "/here");
    let mut whole = String::new();
    for (name, value) in plain.fields() {
        writeln!(whole, "{name} = {value}").unwrap();
    }
    insta::assert_snapshot!("plain", redacted(whole));

    for (name, line) in COMMAND_LINES {
        let resolved = tree.resolve(line);
        let mut text = format!("$ runner {line}\n");
        for note in resolved
            .said
            .iter()
            .filter(|note| !plain.said.contains(note))
        {
            writeln!(text, "runner: {note}").unwrap();
        }
        write!(text, "\n{}", resolved.changes_from(&plain)).unwrap();
        write!(
            text,
            "\nrerun: {}",
            resolved.request.rerun_command().command
        )
        .unwrap();
        insta::assert_snapshot!(name, redacted(text));
    }
}

/// The printed command must test the same thing in the same way, on the same machines.
#[test]
fn the_command_for_a_rerun_resolves_to_the_same_tests() {
    let tree = Tree::new();
    for (name, line) in COMMAND_LINES {
        // A rerun does not use warm verdicts, and a rejected command prints no rerun command.
        if name == "warm" || name.starts_with("refused") {
            continue;
        }
        let first = tree.resolve(line).request;
        let mut words = split_words(&first.rerun_command().command).unwrap();
        words.retain(|word| word != "runner" && word != "env");
        let again = tree.try_resolve(&words).unwrap().request;
        assert_eq!(again.test_target, first.test_target, "{line}");
        assert_eq!(again.invocation, first.invocation, "{line}");
        assert_eq!(again.machines.launch, first.machines.launch, "{line}");
        assert_eq!(again.selection.tests, first.selection.tests, "{line}");
        assert_eq!(
            again.selection.options.variants, first.selection.options.variants,
            "{line}"
        );
    }
}

/// An option that was declared, and then forgotten in `groups.rs`, would be accepted and ignored.
#[test]
fn every_option_changes_the_request() {
    const VALUES: [&str; 6] = ["7", "2/9", "0,4", "grpc://a", "127.0.0.1:1", "/a"];
    // The first three exit the program, the next only prints, `fetch` acts before the run is
    // planned, `framework` has one meaning, and the last needs a Node.js checkout.
    const OTHERS: [&str; 7] = [
        "help",
        "help-all",
        "version",
        "download-data",
        "fetch",
        "framework",
        "isolate-network",
    ];
    let tree = Tree::new();
    let mut ignored = Vec::new();
    for arg in Args::command().get_arguments() {
        let is_inert = arg.get_id().as_str().starts_with('-');
        let Some(name) = arg
            .get_long()
            .filter(|name| !is_inert && !OTHERS.contains(name))
        else {
            continue;
        };
        let needed = match name {
            "baseline-ok" => "--baseline=/b",
            "markdown" => "--against=last",
            "shard-count" | "shard-run" => "--shard-count=8 --shard-run=1",
            _ => "GITHUB_ACTIONS=true GITHUB_WORKSPACE=/w",
        };
        let mut spellings = vec![format!("--{name}")];
        spellings.extend(VALUES.map(|value| format!("--{name}={value}")));
        spellings.extend(
            arg.get_possible_values()
                .iter()
                .map(|value| format!("--{name}={}", value.get_name())),
        );
        let without = tree.resolve(needed);
        let changes_it = |spelling: &String| {
            let with = tree.try_resolve(&split_words(&format!("{needed} {spelling}")).unwrap());
            with.is_some_and(|with| !with.changes_from(&without).is_empty())
        };
        if !spellings.iter().any(changes_it) {
            ignored.push(name.to_owned());
        }
    }
    assert_eq!(ignored, [""; 0]);
}
