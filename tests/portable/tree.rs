//! Test fixture: trees whose engine is the stub, and helpers to run them.

use std::env::consts::EXE_SUFFIX;
use std::fs;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

/// How long a test waits for something that should happen at once.
const PATIENCE: Duration = Duration::from_mins(1);

/// The configuration of a release build of V8 13.8, as far as `runner` needs it.
const BUILD_CONFIG: &str = r#"{
  "arch": "x64", "i18n": true, "asan": false, "cfi": false, "ubsan": false, "msan": false, "tsan": false,
  "component_build": false, "dcheck_always_on": false, "debugging_features": false, "verify_heap": false,
  "slow_dchecks": false, "is_android": false, "is_ios": false, "simulator_run": false, "verify_predictable": false,
  "full_debug": false, "lite_mode": false, "use_sanitizer": false
}"#;

/// Returns the path of the real `runner`.
pub fn runner() -> PathBuf {
    absolute(env!("CARGO_BIN_EXE_runner"))
}

/// Returns a path below the root of this repository.
pub fn repository(relative: &str) -> PathBuf {
    absolute(env!("CARGO_MANIFEST_DIR")).join(relative)
}

/// Adds the drive to a path, which it lacks if the tests were compiled on Linux for Wine.
fn absolute(path: &str) -> PathBuf {
    std::path::absolute(path).unwrap()
}

/// Returns the name that the file of a program has on this system.
pub fn exe(name: &str) -> String {
    format!("{name}{EXE_SUFFIX}")
}

/// A tree in a temporary directory, which is deleted when this is dropped.
pub struct Tree {
    /// Holds the tree, and the user's directories beside it.
    dir: TempDir,
    /// Stubs that wait report here.
    listener: TcpListener,
}

impl Tree {
    /// Creates a tree without any file.
    pub fn empty() -> Self {
        let tree = Self {
            dir: tempfile::tempdir().unwrap(),
            listener: TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap(),
        };
        fs::create_dir(tree.root()).unwrap();
        tree
    }

    /// Creates a tree of V8 13.8 with these tests of mjsunit: names, and orders for the stub.
    pub fn v8(tests: &[(&str, &str)]) -> Self {
        let tree = Self::empty();
        tree.file(
            "include/v8-version.h",
            "#define V8_MAJOR_VERSION 13\n#define V8_MINOR_VERSION 8\n",
        );
        tree.file("out/v8_build_config.json", BUILD_CONFIG);
        tree.stub("out/d8");
        tree.file("test/mjsunit/mjsunit.js", "");
        tree.file("test/mjsunit/mjsunit.status", "[]");
        for (name, orders) in tests {
            tree.file(&format!("test/mjsunit/{name}.js"), orders);
        }
        tree
    }

    /// Creates a checkout of Node 18 with these tests of `parallel` and `sequential`.
    pub fn node(tests: &[(&str, &str)]) -> Self {
        let tree = Self::empty();
        tree.file(
            "src/node_version.h",
            "#define NODE_MAJOR_VERSION 18\n#define NODE_MINOR_VERSION 20\n#define NODE_PATCH_VERSION 4\n",
        );
        tree.file("deps/uv/README", "");
        tree.file("test/testpy/__init__.py", "");
        tree.stub("out/Release/node");
        for (suite, class) in [("parallel", "Parallel"), ("sequential", "Simple")] {
            let config = format!(
                "import sys, os\nsys.path.append(os.path.join(os.path.dirname(__file__), '..'))\nimport testpy\n\n\
                 def GetConfiguration(context, root):\n  return testpy.{class}TestConfiguration(context, root, '{suite}')\n"
            );
            tree.file(&format!("test/{suite}/testcfg.py"), &config);
        }
        for (name, orders) in tests {
            tree.file(&format!("test/{name}.js"), orders);
        }
        tree
    }

    /// Creates a tree with the suite `own`, whose `suite.toml` ends with `settings`.
    pub fn own(settings: &str, tests: &[(&str, &str)]) -> Self {
        let tree = Self::empty();
        tree.stub("bin/stub");
        let suite = "kind = 'files'\nfiles = '**/*.js'\ncommand = 'bin/stub {flags} {file}'\n";
        tree.file("test/own/suite.toml", &format!("{suite}{settings}"));
        for (name, orders) in tests {
            tree.file(&format!("test/own/{name}.js"), orders);
        }
        tree
    }

    /// Returns the root. Its name has a blank and letters outside of ASCII, so that every test
    /// meets these.
    pub fn root(&self) -> PathBuf {
        self.dir.path().join("the trée 木")
    }

    /// Returns a path below the root.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.root().join(relative)
    }

    /// Writes a file.
    pub fn file(&self, relative: &str, text: &str) {
        fs::write(self.place_for(relative), text).unwrap();
    }

    /// Adds the stub as a program with this name.
    pub fn stub(&self, relative: &str) {
        fs::copy(env!("CARGO_BIN_EXE_stub"), self.place_for(&exe(relative))).unwrap();
    }

    fn place_for(&self, relative: &str) -> PathBuf {
        let path = self.path(relative);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    /// Reads a file.
    #[track_caller]
    pub fn text(&self, relative: &str) -> String {
        fs::read_to_string(self.path(relative)).unwrap()
    }

    /// Reads a file of JSON.
    #[track_caller]
    pub fn json(&self, relative: &str) -> Value {
        serde_json::from_str(&self.text(relative)).unwrap()
    }

    /// Returns the command of any program in the root, without the user's settings and caches.
    pub fn program(&self, program: impl AsRef<Path>) -> Command {
        let address = self.listener.local_addr().unwrap();
        let mut command = Command::new(program.as_ref());
        command
            .current_dir(self.root())
            .env("STUB_REPORTS_TO", address.to_string())
            .env("FLOTILLA_HOME", self.dir.path().join("home"))
            .env("XDG_CACHE_HOME", self.dir.path().join("cache"))
            .env("XDG_CONFIG_HOME", self.dir.path().join("config"))
            // What a debugger prints differs between machines, and it would run crashing tests
            // twice.
            .env("FLOTILLA_RUNNER__STACKS", "0")
            // These tests may themselves run there.
            .env_remove("GITHUB_ACTIONS")
            // Cargo sets this, and it slows down the start of every process.
            .env_remove("LD_LIBRARY_PATH")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Returns the command `runner ARGS`.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.program(runner());
        command.args(args);
        command
    }

    /// Runs `runner ARGS` to its end.
    pub fn run(&self, args: &[&str]) -> Ran {
        Ran::from(&mut self.command(args))
    }

    /// Starts `runner ARGS`.
    pub fn start(&self, args: &[&str]) -> Running {
        let mut command = self.command(args);
        flotilla_os::for_tests::give_own_console(&mut command);
        Running(Some(command.spawn().unwrap()))
    }

    /// Waits until another stub reports that it waits.
    #[track_caller]
    pub fn waiting(&self) -> Waiting {
        let listener = self.listener.try_clone().unwrap();
        let (sender, receiver) = mpsc::channel();
        // `accept` has no timeout of its own.
        thread::spawn(move || sender.send(listener.accept().unwrap().0));
        let connection = receiver.recv_timeout(PATIENCE).expect("no stub waits");
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut name = String::new();
        BufReader::new(&connection).read_line(&mut name).unwrap();
        Waiting {
            name: name.trim_end().into(),
            connection,
        }
    }
}

/// A stub that waits. It goes on when this is dropped.
pub struct Waiting {
    /// The name under which it has reported.
    pub name: String,
    connection: TcpStream,
}

impl Waiting {
    /// Asserts that the process ends, or has ended, although it was not allowed to go on.
    #[track_caller]
    pub fn assert_killed(mut self) {
        // The system closes the connection with the process. Windows resets it.
        if let Err(error) = io::copy(&mut self.connection, &mut io::sink()) {
            let name = &self.name;
            assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{name} is left");
        }
    }
}

/// A `runner` that has started. It is killed when this is dropped.
pub struct Running(Option<Child>);

impl Running {
    /// Interrupts it as Ctrl-C does.
    pub fn press_ctrl_c(&self) {
        let pid = self.0.as_ref().unwrap().id().to_string();
        let mut stub = Command::new(env!("CARGO_BIN_EXE_stub"));
        Ran::from(stub.args(["--press-ctrl-c", &pid])).assert_output(0, &[]);
    }

    /// Waits until it prints a line with this text. What it has printed so far is lost.
    #[track_caller]
    pub fn await_line(&mut self, text: &str) {
        let stdout = self.0.as_mut().unwrap().stdout.as_mut().unwrap();
        let mut lines = BufReader::new(stdout).lines();
        assert!(lines.any(|line| line.unwrap().contains(text)));
    }

    /// Waits for its end. On Windows, a process that it leaves behind keeps its pipes open, so look
    /// for those first.
    pub fn finish(mut self) -> Ran {
        Ran::new(self.0.take().unwrap().wait_with_output().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }
}

/// How a command has ended, and what it has printed.
pub struct Ran {
    code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl From<&mut Command> for Ran {
    fn from(command: &mut Command) -> Self {
        Self::new(command.output().unwrap())
    }
}

impl Ran {
    fn new(output: std::process::Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }

    /// Asserts the exit code, and that all `parts` were printed, on either stream.
    #[track_caller]
    pub fn assert_output(self, code: i32, parts: &[&str]) -> Self {
        let all = format!("{}{}", self.stdout, self.stderr);
        assert_eq!(self.code, Some(code), "{all}");
        has(&all, parts);
        self
    }

    /// Returns the lines of stdout.
    pub fn lines(&self) -> Vec<&str> {
        self.stdout.lines().collect()
    }

    /// Returns the JSON values on stdout.
    #[track_caller]
    pub fn values(&self) -> Vec<Value> {
        let values = serde_json::Deserializer::from_str(&self.stdout).into_iter();
        values.collect::<Result<_, _>>().unwrap()
    }
}

/// Asserts that a text contains all `parts`.
#[track_caller]
pub fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
