//! A [`Fixture`] as a git repository.

use std::path::Path;

use crate::Fixture;

impl Fixture {
    /// Runs git in the root, without the user's configuration, and returns what it prints.
    pub fn git(&self, words: &[&str]) -> String {
        self.git_in(&self.root(), words)
    }

    /// Runs git as [`git`](Self::git) does, but in `dir`.
    pub fn git_in(&self, dir: &Path, words: &[&str]) -> String {
        let mut git = self.in_environment("git");
        git.args(["-c", "user.name=A", "-c", "user.email=a@example.org"])
            .args(["-c", "commit.gpgsign=false", "-c", "maintenance.auto=false"])
            .args(words)
            .current_dir(dir)
            .env("GIT_CONFIG_GLOBAL", "/dev/null");
        let output = git.output().unwrap();
        assert!(output.status.success(), "git {words:?}: {output:?}");
        String::from_utf8(output.stdout)
            .unwrap()
            .trim_end()
            .to_owned()
    }

    /// Makes the tree a repository with one commit. The build and the caches are ignored.
    pub fn init_repository(&self) {
        self.file(".gitignore", "/out\n/cache\n/*.log\n");
        self.git(&["init", "--quiet", "--initial-branch=main"]);
        self.commit("start");
    }

    /// Commits all files.
    pub fn commit(&self, subject: &str) {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--allow-empty", "--message", subject]);
    }
}
