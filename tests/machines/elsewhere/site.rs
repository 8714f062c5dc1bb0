//! Test fixture: three machines in namespaces, running the servers that a test requests.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::command;
use support::{Ran, until};

/// A running `site.sh`. All its processes end when it is dropped.
pub struct Site {
    process: Child,
    dir: tempfile::TempDir,
}

impl Site {
    /// Starts a site and runs `first` in it.
    pub fn start(first: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let script = support::repository("tests/machines/elsewhere/site.sh");
        let mut process = Command::new("unshare");
        process
            .args(["--pid", "--fork", "--kill-child"])
            .args(["--mount-proc", "--net", "--uts"])
            .arg("bash")
            .arg(script)
            .arg(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut site = Self {
            process: process.spawn().unwrap(),
            dir,
        };
        // A tree's own file is not where people keep their hosts.
        let config = site.path("config/flotilla/runner.toml");
        fs::create_dir_all(config.parent().unwrap()).unwrap();
        fs::write(
            &config,
            format!("launch.ssh.args = ['-F', {:?}]\n", site.path("ssh_config")),
        )
        .unwrap();
        fs::set_permissions(config, fs::Permissions::from_mode(0o600)).unwrap();
        site.run(first);
        site
    }

    /// Returns a path in the site's directory.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.dir.path().join(relative)
    }

    /// Adds lines to the user's `runner.toml`.
    pub fn configure(&self, lines: &str) {
        let file = fs::OpenOptions::new()
            .append(true)
            .open(self.path("config/flotilla/runner.toml"));
        writeln!(file.unwrap(), "{lines}").unwrap();
    }

    /// Runs a line of bash in the site; returns whether it has succeeded.
    pub fn holds(&mut self, line: &str) -> bool {
        writeln!(self.process.stdin.as_mut().unwrap(), "{line}").unwrap();
        let mut answer = String::new();
        BufReader::new(self.process.stdout.as_mut().unwrap())
            .read_line(&mut answer)
            .unwrap();
        answer == "ok\n"
    }

    /// The same for a line that must succeed.
    pub fn run(&mut self, line: &str) {
        assert!(
            self.holds(line),
            "{line}\n{}",
            fs::read_to_string(self.path("site.log")).unwrap()
        );
    }

    /// Waits until no worker, job process or test is left.
    pub fn until_idle(&mut self) {
        until("the workers have ended", || {
            !self.holds("pgrep -f 'runner-|flotilla-|^sleep'")
        });
    }

    /// Returns the command of a runner on the site's first machine.
    pub fn runner(&self, root: &Path, args: &[&str]) -> Command {
        let inner = command(root, self.dir.path(), args);
        let mut outer = Command::new("nsenter");
        outer.args(
            ["net", "uts"].map(|kind| format!("--{kind}=/proc/{}/ns/{kind}", self.process.id())),
        );
        outer
            .arg(inner.get_program())
            .args(inner.get_args())
            .stdin(Stdio::null());
        for (name, value) in inner.get_envs() {
            match value {
                Some(value) => outer.env(name, value),
                None => outer.env_remove(name),
            };
        }
        outer.env("SLURM_CONF", self.path("slurm.conf"));
        outer
    }

    /// Runs that command to its end.
    pub fn ran(&self, root: &Path, args: &[&str]) -> Ran {
        Ran(self.runner(root, args).output().unwrap())
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        // `wait` closes the script's input, and the namespace ends with its first process.
        self.process.wait().unwrap();
    }
}
