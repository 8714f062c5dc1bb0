//! `--remote` with BuildBox, whose worker is sandboxed. Set `FLOTILLA_BUILDBOX` to the directory
//! that contains its programs.

use super::is_as_here;
use super::site::Site;
use support::{Fixture, says};

const THERE: [&str; 3] = [
    "--remote=grpc://127.0.0.1:50061",
    "FLOTILLA_RUNNER__REMOTE__JOBS=2",
    "--local-jobs=0",
];
/// The directories that actions need for `sh` and the C library.
const SYSTEM: [&str; 4] = ["/usr", "/bin", "/lib", "/lib64"];

/// Starts a server whose actions see these directories of this machine, where it has them.
fn site(mounts: &[&str]) -> Site {
    let dir = std::env::var("FLOTILLA_BUILDBOX").unwrap();
    let mut line = format!("start_buildbox '{dir}'");
    for mount in mounts {
        if let Ok(real) = std::fs::canonicalize(mount) {
            line.push_str(&format!(
                " --runner-arg=--bind-mount={}:{mount}",
                real.display()
            ));
        }
    }
    Site::start(&line)
}

#[test]
#[ignore = "needs root, namespaces, $FLOTILLA_BUILDBOX"]
fn the_reports_are_those_of_a_local_run() {
    let site = site(&SYSTEM);
    is_as_here(|root, args| site.ran(root, args), &THERE[..2]);
}

#[test]
#[ignore = "needs root, namespaces, $FLOTILLA_BUILDBOX"]
fn a_pass_is_taken_from_the_cache_although_the_run_writes_into_the_tree() {
    let site = site(&SYSTEM);
    let tree = Fixture::with(&[("a", "exit 0")]);
    let junit = format!("--junitout={}", tree.path("junit.xml").display());
    let args = [&THERE[..], &["--remote-cache=on", &junit]].concat();
    says(&site.ran(&tree.root(), &args), 0, &["1 passed ("]);
    says(&site.ran(&tree.root(), &args), 0, &["1 passed (1 cached)"]);
}

#[test]
#[ignore = "needs root, namespaces, $FLOTILLA_BUILDBOX"]
fn a_worker_without_a_c_library_is_explained() {
    let site = site(&[]);
    let tree = Fixture::with(&[("a", "exit 0")]);
    // A static runner starts without a C library. It then finds that the engine, which is a shell
    // script, does not.
    let explanation = if cfg!(target_env = "musl") {
        ["the engine does not work there", "/out/d8: No such file"]
    } else {
        [
            "C library may be older or missing",
            "launch.worker-binaries",
        ]
    };
    says(&site.ran(&tree.root(), &THERE), 5, &explanation);
}
