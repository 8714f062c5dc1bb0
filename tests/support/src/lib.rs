//! Shared fixtures and helpers for the integration tests.
//!
//! A [`Fixture`] is a tree whose engine is a shell script that runs each test's file as a shell
//! script, so a test can crash, hang, flood and leave children behind. A [`machine::Machine`] is a
//! home with a real `peerd`, a [`bridge::Bridge`] joins such machines in network namespaces, and a
//! [`client::Client`] speaks to their Work ports.

#![allow(
    clippy::new_without_default,
    reason = "these constructors create files and namespaces"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

pub mod bridge;
pub mod client;
mod git;
pub mod machine;
pub mod memory;
pub mod node;
pub mod runs;
pub mod terminal;
pub mod test262;
pub mod wpt;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use flotilla_os::for_tests::stop_passing_on_ignored_signals;
use regex::Regex;

/// Returns the path of the real `runner`.
pub fn runner_path() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| built_program("runner"));
    &PATH
}

/// Returns the path of the real `runner` as one word of a shell command.
pub fn quoted_runner() -> String {
    String::from_utf8(flotilla_messages::shell_words::word(runner_path())).unwrap()
}

/// Returns a shell command that makes the real `runner` available by its name.
pub fn add_runner_to_path() -> String {
    format!("runner={}; PATH=${{runner%/*}}:$PATH", quoted_runner())
}

/// Returns the path of the real `peerd`.
pub fn peerd_path() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| built_program("peerd"));
    &PATH
}

/// Returns the path of a program that Cargo has built. `env!` can't be used, because Cargo doesn't
/// set the variable while it compiles a library.
fn built_program(name: &str) -> String {
    let variable = format!("CARGO_BIN_EXE_{name}");
    std::env::var(&variable)
        .unwrap_or_else(|_| panic!("{variable} is not set; run this test through Cargo"))
}

/// Returns a path below the root of this repository.
pub fn repository(relative: &str) -> PathBuf {
    let support = Path::new(env!("CARGO_MANIFEST_DIR"));
    support.ancestors().nth(2).unwrap().join(relative)
}

/// The engine: the last argument that ends in .js is the test. Without one it does nothing and
/// succeeds.
const ENGINE: &str = r#"#!/bin/sh
for arg; do case $arg in *.js) test=$arg;; esac; done
[ -n "$test" ] || exit 0
exec /bin/sh "$test" "$@"
"#;

/// A build configuration with all the keys that V8 9.2 writes.
pub const BUILD_CONFIG: &str = r#"{
  "dcheck_always_on": false, "is_android": false, "is_asan": false, "is_cfi": false, "is_clang": true,
  "is_debug": false, "is_full_debug": false, "is_gcov_coverage": false, "is_ubsan_vptr": false, "is_msan": false,
  "is_tsan": false, "target_cpu": "x64", "v8_target_cpu": "x64", "v8_enable_i18n_support": true,
  "v8_enable_verify_predictable": false, "v8_enable_concurrent_marking": true, "v8_enable_verify_csa": false,
  "v8_enable_lite_mode": false, "v8_enable_pointer_compression": true,
  "v8_enable_pointer_compression_shared_cage": true, "v8_control_flow_integrity": false,
  "v8_enable_single_generation": false, "v8_enable_third_party_heap": false, "v8_enable_webassembly": true
}
"#;

/// The keys of a build configuration that are false in an ordinary release build, from V8 11.5 on.
const OFF: [&str; 17] = [
    "asan",
    "cfi",
    "ubsan",
    "msan",
    "tsan",
    "component_build",
    "dcheck_always_on",
    "debugging_features",
    "verify_heap",
    "slow_dchecks",
    "is_android",
    "is_ios",
    "simulator_run",
    "verify_predictable",
    "full_debug",
    "lite_mode",
    "use_sanitizer",
];

/// A tree in a temporary directory, which is deleted when this is dropped.
pub struct Fixture {
    dir: tempfile::TempDir,
}

impl Fixture {
    /// Creates a tree without any file.
    pub fn empty() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Creates a tree with a build and an empty mjsunit.
    pub fn new() -> Self {
        let fixture = Self::empty();
        fixture.file("out/v8_build_config.json", BUILD_CONFIG);
        fixture.program("out/d8", ENGINE);
        fixture.file("test/mjsunit/mjsunit.js", "");
        fixture.status("[\n]\n");
        fixture
    }

    /// Creates a tree with these mjsunit tests: name and script.
    pub fn with(tests: &[(&str, &str)]) -> Self {
        let fixture = Self::new();
        for (name, script) in tests {
            fixture.test(name, script);
        }
        fixture
    }

    /// Creates a tree of V8 11.5 or later with these mjsunit tests.
    pub fn with_version((major, minor): (u32, u32), tests: &[(&str, &str)]) -> Self {
        let fixture = Self::with(tests);
        let header =
            format!("#define V8_MAJOR_VERSION {major}\n#define V8_MINOR_VERSION {minor}\n");
        fixture.file("include/v8-version.h", header);
        let off: String = OFF
            .iter()
            .map(|key| format!("\"{key}\": false, "))
            .collect();
        fixture.file(
            "out/v8_build_config.json",
            format!("{{{off}\"arch\": \"x64\", \"i18n\": true}}"),
        );
        fixture
    }

    /// Returns the root, as the runner sees it.
    pub fn root(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap()
    }

    /// Returns a path below the root.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.dir.path().join(relative)
    }

    /// Writes a file below the root.
    pub fn file(&self, relative: &str, text: impl AsRef<[u8]>) {
        let path = self.path(relative);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Writes a file below the root that can be executed.
    pub fn program(&self, relative: &str, text: impl AsRef<[u8]>) {
        self.file(relative, text);
        fs::set_permissions(self.path(relative), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Compiles a C program to a path below the root.
    pub fn compile(&self, relative: &str, source: &str) {
        let source_file = format!("{relative}.c");
        self.file(&source_file, source);
        let mut cc = Command::new("cc");
        cc.args([&source_file, "-o", relative]);
        assert!(cc.current_dir(self.root()).status().unwrap().success());
        fs::remove_file(self.path(&source_file)).unwrap();
    }

    /// Copies a directory of this repository, with everything below it, to a path below the root.
    pub fn copy(&self, from: &str, to: &str) {
        copy(&repository(from), &self.path(to));
    }

    /// Adds a mjsunit test.
    pub fn test(&self, name: &str, script: &str) {
        self.file(&format!("test/mjsunit/{name}.js"), format!("{script}\n"));
    }

    /// Replaces mjsunit's status file.
    pub fn status(&self, text: &str) {
        self.file("test/mjsunit/mjsunit.status", text);
    }

    /// Returns the command of any program, with the environment of a runner on this tree: no
    /// settings or daemon of the user, and a variable that names the tree, by which all processes
    /// that are left behind can be found.
    pub fn in_environment(&self, program: &str) -> Command {
        stop_passing_on_ignored_signals();
        let mut command = Command::new(program);
        command
            .env("FIXTURE", self.dir.path())
            .env("FLOTILLA_HOME", self.path("no-home"))
            .env("XDG_CACHE_HOME", self.path("cache"))
            .env("XDG_CONFIG_HOME", self.path("no-config"))
            // What a debugger prints differs between machines, and it would run crashing tests
            // twice.
            .env("FLOTILLA_RUNNER__STACKS", "0")
            // These tests may themselves run there.
            .env_remove("CI")
            .env_remove("GITHUB_ACTIONS")
            // Cargo sets this. It would keep scripts from running on peers, and make every process
            // search dozens of directories for its libraries.
            .env_remove("LD_LIBRARY_PATH")
            // With this, each node process parses all certificates when it starts.
            .env_remove("NODE_EXTRA_CA_CERTS")
            .stdin(Stdio::null());
        command
    }

    /// Runs a subcommand in the root of this tree.
    pub fn subcommand(&self, args: &[&str]) -> Ran {
        let mut command = self.in_environment(runner_path());
        add_words(&mut command, args).current_dir(self.root());
        Ran(command.output().unwrap())
    }

    /// Returns the command of the runner on this tree.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.in_environment(runner_path());
        command
            .arg("--root")
            .arg(self.dir.path())
            .arg("--no-config");
        add_words(&mut command, args);
        command
    }

    /// Runs the runner to its end.
    pub fn run(&self, args: &[&str]) -> Ran {
        Ran(self.command(args).output().unwrap())
    }

    /// Runs a command that was printed for pasting into a shell, in the runner's environment.
    pub fn shell(&self, command: &str) -> Output {
        let mut shell = self.in_environment("/bin/sh");
        shell.args(["-c", command]).output().unwrap()
    }

    /// Replaces what differs between runs and between machines, for a snapshot: paths, times and
    /// seeds.
    pub fn redact(&self, text: &str) -> String {
        let mut text = text
            .replace(self.root().to_str().unwrap(), "[root]")
            .replace(&quoted_runner(), "[runner]")
            .replace(runner_path(), "[runner]");
        for (pattern, replacement) in [
            (r"\b\d+(\.\d+)? m?s\b", "[time]"),
            (
                r#"\b(time|timestamp|hostname|uuid)="[^"]*""#,
                r#"$1="[$1]""#,
            ),
            (r#""queued" value="[^"]*""#, r#""queued" value="[time]""#),
            (r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", "[date]"),
            (r"/\S*bin/sh\b", "[sh]"),
            (r"(seed[= ])-?\d+", "$1[seed]"),
        ] {
            text = Regex::new(pattern)
                .unwrap()
                .replace_all(&text, replacement)
                .into_owned();
        }
        text
    }

    /// Returns the exit code of a command and all that it printed, redacted for a snapshot.
    pub fn transcript(&self, ran: &Ran) -> String {
        let mut text = format!("{}\n", ran.0.status);
        for (stream, printed) in [("stdout", ran.stdout()), ("stderr", ran.stderr())] {
            if !printed.is_empty() {
                text += &format!("\n[{stream}]\n{printed}");
            }
        }
        self.redact(&text)
    }

    /// Starts the runner.
    pub fn start(&self, args: &[&str]) -> Child {
        self.command(args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    }

    /// Returns the processes that have this tree in their environment, or their store in it. Only
    /// root can read the environment of a worker.
    pub fn processes(&self) -> Vec<u32> {
        let wanted = format!("FIXTURE={}", self.dir.path().display());
        let store = format!("--store={}", self.path("store").display());
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc").unwrap().flatten() {
            let Some(pid) = entry
                .file_name()
                .to_str()
                .and_then(|name| name.parse().ok())
            else {
                continue;
            };
            let has = |file: &str, wanted: &str| {
                let words = fs::read(entry.path().join(file)).unwrap_or_default();
                words
                    .split(|byte| *byte == 0)
                    .any(|word| word == wanted.as_bytes())
            };
            if has("environ", &wanted) || has("cmdline", &store) {
                found.push(pid);
            }
        }
        found
    }
}

/// Copies a program. A hard link would change its ctime, so that the runs of other tests would stop
/// because their engine has changed.
pub fn place_program(program: &str, to: &Path) {
    // If this process wrote the copy, a child that another test starts meanwhile would keep the file
    // busy.
    let copied = Command::new("cp").arg(program).arg(to).status().unwrap();
    assert!(copied.success());
}

/// Copies a directory.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// The output of a command and how it ended.
pub struct Ran(pub Output);

impl Ran {
    /// Returns the exit code; `None` after a signal.
    pub fn code(&self) -> Option<i32> {
        self.0.status.code()
    }

    /// Returns the standard output, without the progress lines that only a slow machine shows.
    pub fn stdout(&self) -> String {
        without_progress(&String::from_utf8_lossy(&self.0.stdout))
    }

    /// Returns the standard error, without the progress message that only a slow machine shows.
    pub fn stderr(&self) -> String {
        const PROGRESS: &str = "runner: listing the tests with the checkout's own runner...\n";
        String::from_utf8_lossy(&self.0.stderr).replace(PROGRESS, "")
    }

    /// Returns the status and both streams, for messages of assertions.
    pub fn all(&self) -> String {
        format!("{:?}\n{}\n{}", self.0.status, self.stdout(), self.stderr())
    }
}

/// Removes the lines that `runner` prints every so often once a run has lasted ten seconds. On a
/// busy machine, any run can take that long.
pub fn without_progress(text: &str) -> String {
    static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?m)^\d+ of \d+( or more)? tests, \d+ failed(, \d+ [a-z ]+)*\n").unwrap()
    });
    PROGRESS.replace_all(text, "").into_owned()
}

/// Asserts that a command has ended with this exit code, and has printed all of `parts`, on either
/// stream.
#[track_caller]
pub fn assert_output(ran: &Ran, code: i32, parts: &[&str]) {
    let all = ran.all();
    assert_eq!(ran.code(), Some(code), "{all}");
    for part in parts {
        assert!(all.contains(part), "{part:?} is not in {all}");
    }
}

/// Waits until `condition` returns true; panics with `what` after half a minute.
#[track_caller]
pub fn until(what: &str, condition: impl FnMut() -> bool) {
    within(Duration::from_secs(30), what, condition);
}

/// Waits until `condition` returns true; panics with `what` after `limit`.
#[track_caller]
fn within(limit: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < limit, "waited too long until {what}");
        // A condition may start a process, so a long wait asks less often.
        std::thread::park_timeout(
            (start.elapsed() / 8).clamp(Duration::from_millis(5), Duration::from_millis(200)),
        );
    }
}

/// Reads the JSON value in a file.
pub fn json(path: &Path) -> serde_json::Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Adds arguments to a command. A word `FLOTILLA_RUNNER__KEY=VALUE` sets that variable instead, for
/// settings that have no option.
pub fn add_words<'a>(command: &'a mut Command, words: &[&str]) -> &'a mut Command {
    for word in words {
        match word.split_once('=') {
            Some((name, value)) if name.starts_with("FLOTILLA_") => command.env(name, value),
            _ => command.arg(word),
        };
    }
    command
}

pub use flotilla_messages::for_tests::{runs_whole_tables, sample};

/// Whether large matrices of cases run whole, as in `.ci/full long`. By default, a representative
/// part runs.
pub fn runs_whole_matrices() -> bool {
    std::env::var_os("WHOLE_MATRICES").is_some()
}
