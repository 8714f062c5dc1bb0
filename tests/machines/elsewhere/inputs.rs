//! What is sent to a worker: deltas of rebuilt files, only the builds that it can run, and nothing if a
//! file cannot be read.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use super::command;
use super::conditions::{Project, run};
use support::{Fixture, Ran, assert_output};

const SIZE: usize = 3 << 20;

/// Runs a tree on a worker. Returns the run, and the number of bytes that the worker got.
fn on_worker(tree: &Fixture, home: &Fixture, args: &[&str]) -> (Ran, usize) {
    let dir = home.root().display().to_string();
    let launch = format!(
        "--launch=tee {dir}/sent | {} worker -j1 --store={dir}/store",
        support::quoted_runner()
    );
    let mut runner = command(&tree.root(), &home.root(), &[&launch, "--local-jobs=0"]);
    let ran = Ran(runner.args(args).output().unwrap());
    (ran, fs::read(home.path("sent")).unwrap().len())
}

/// Returns the files below a directory that have at least [`SIZE`] bytes.
fn large_files(dir: PathBuf) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(&dir) else {
        let is_large = dir.metadata().is_ok_and(|it| it.len() >= SIZE as u64);
        return Vec::from_iter(is_large.then_some(dir));
    };
    entries
        .flat_map(|it| large_files(it.unwrap().path()))
        .collect()
}

#[test]
fn a_rebuilt_file_travels_as_a_difference_unless_its_base_is_damaged_or_gone() {
    let tree = Fixture::new();
    let home = Fixture::new();
    let file = tree.path("test/mjsunit/engine.bin");
    let mut engine = vec![0; SIZE];
    fastrand::Rng::with_seed(1).fill(&mut engine);
    let mut rebuilt_and_sent = || {
        engine.splice(SIZE / 2..SIZE / 2, [0; 32]);
        engine.iter_mut().step_by(500).for_each(|byte| *byte ^= 32);
        tree.file("test/mjsunit/engine.bin", &engine);
        let sum = tree.shell(&format!("cksum < {}", file.display())).stdout;
        let sum = String::from_utf8(sum).unwrap();
        tree.test(
            "a",
            &format!(
                "[ \"$(cksum < test/mjsunit/engine.bin)\" = '{}' ]",
                sum.trim()
            ),
        );
        let (ran, sent) = on_worker(&tree, &home, &[]);
        assert_output(&ran, 0, &["1 passed"]);
        assert!(large_files(home.path("cache/flotilla/bases")).len() <= 9);
        sent
    };
    assert!(rebuilt_and_sent() > SIZE);
    assert!(rebuilt_and_sent() < SIZE / 10);

    let flip: fn(PathBuf) = |file| {
        let mut bytes = fs::read(&file).unwrap();
        bytes[SIZE / 3] ^= 1;
        // The store's files are read-only, and only root may write to those.
        let permissions = fs::metadata(&file).unwrap().permissions();
        fs::remove_file(&file).unwrap();
        fs::write(&file, bytes).unwrap();
        fs::set_permissions(file, permissions).unwrap();
    };
    for dir in ["store/0/blobs", "cache/flotilla/bases"] {
        for harm in [flip, |file| fs::remove_file(file).unwrap()] {
            large_files(home.path(dir)).into_iter().for_each(harm);
            assert!(rebuilt_and_sent() > SIZE, "{dir}");
            assert!(rebuilt_and_sent() < SIZE / 10, "{dir}");
        }
    }
}

#[test]
fn a_worker_that_missed_builds_gets_a_difference_from_the_one_it_has() {
    let tree = Fixture::with(&[("a", "")]);
    let home = Fixture::new();
    let mut engine = vec![0; SIZE];
    fastrand::Rng::with_seed(1).fill(&mut engine);
    for build in 0..4 {
        engine[build] ^= 1;
        tree.file("test/mjsunit/engine.bin", &engine);
        assert_output(&on_worker(&tree, &home, &[]).0, 0, &[]);
        if build == 0 {
            fs::rename(home.path("store"), home.path("asleep")).unwrap();
        }
    }
    fs::rename(home.path("store"), home.path("awake")).unwrap();
    fs::rename(home.path("asleep"), home.path("store")).unwrap();
    let (ran, sent) = on_worker(&tree, &home, &[]);
    assert_output(&ran, 0, &["1 passed"]);
    assert!(sent < SIZE / 10, "{sent}");
}

/// Returns a tree with two tests and two builds: `own`, and `foreign` for a processor on which
/// nobody runs these tests.
pub(crate) fn with_foreign_build() -> Fixture {
    /// The place of the architecture in an ELF file, and the number of RISC-V.
    const MACHINE: (usize, u8) = (18, 243);
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exit 0")]);
    for build in ["own", "foreign"] {
        support::copy(&tree.path("out"), &tree.path(&format!("builds/{build}")));
    }
    let mut foreign = fs::read("/bin/true").unwrap();
    foreign[MACHINE.0] = MACHINE.1;
    let mut padding = vec![0; SIZE];
    fastrand::Rng::with_seed(1).fill(&mut padding);
    tree.program("builds/foreign/d8", [foreign, padding].concat());
    tree
}

pub(crate) const BOTH_BUILDS: &str = "--outdir=builds/foreign,builds/own";

#[test]
fn each_machine_gets_the_build_that_fits_it_and_the_run_says_that_the_other_is_left() {
    let tree = with_foreign_build();
    // A script could start anything in `builds`.
    tree.program("builds/own/d8", fs::read("/bin/true").unwrap());
    for local_jobs in ["--local-jobs=0", "--local-jobs=1"] {
        let (ran, sent) = on_worker(&tree, &Fixture::new(), &[BOTH_BUILDS, local_jobs]);
        assert_output(
            &ran,
            5,
            &[
                "2 passed",
                "2 not run",
                "a build for a platform that no machine",
            ],
        );
        assert!(sent < SIZE, "{sent}");
    }
}

#[test]
fn a_foreign_build_is_left_without_verdicts_once_the_last_peer_is_given_up() {
    let tree = with_foreign_build();
    let home = Fixture::new();
    let args = [BOTH_BUILDS, "--launch=exit 1"];
    let ran = Ran(command(&tree.root(), &home.root(), &args).output().unwrap());
    assert_output(&ran, 5, &["2 passed", "2 not run", "no usable peers"]);
}

#[test]
fn without_peers_a_foreign_build_gets_verdicts_only_in_an_emulator() {
    let tree = with_foreign_build();
    let home = Fixture::new();
    let run = |args: &[&str]| Ran(command(&tree.root(), &home.root(), args).output().unwrap());
    let foreign = "foreign/d8 is built for riscv64";
    assert_output(&run(&["--outdir=builds/foreign"]), 2, &[foreign]);
    assert_output(&run(&[BOTH_BUILDS]), 5, &[foreign, "2 passed", "2 not run"]);
    let baseline = format!("--baseline={}", tree.path("builds/own").display());
    let compared = run(&["--outdir=builds/foreign", &baseline]);
    assert_output(&compared, 2, &[foreign, "--baseline cannot be used"]);
    let emulated = run(&[BOTH_BUILDS, "--command-prefix=true", "-v"]);
    assert_output(&emulated, 0, &[foreign, "4 passed"]);
}

#[test]
fn runner_peers_says_no_to_machines_that_no_build_fits() {
    let tree = with_foreign_build();
    let home = Fixture::new();
    let store = home.root().display().to_string();
    let launch = format!(
        "--launch={} worker --store={store}",
        support::quoted_runner()
    );
    let asked = |builds| {
        let mut peers = command(&tree.root(), &home.root(), &["peers", &launch, builds]);
        Ran(peers.output().unwrap())
    };
    let lines = [
        "is built for riscv64",
        "the run has no build for its architecture",
    ];
    assert_output(&asked("--outdir=builds/foreign"), 1, &lines);
    assert_output(
        &asked(BOTH_BUILDS),
        0,
        &["not for all builds", "its worker answers"],
    );
}

#[test]
fn unreadable_files_keep_a_run_here_until_they_are_excluded_as_advised() {
    let project = Project::new(r#"[ ! -e private ] && [ ! -e "output/it's [locked]" ]"#, "");
    project.tree.file("output/it's [locked]", "");
    project.tree.file("private/a", "");
    let set_modes = |mode| {
        for path in ["output/it's [locked]", "private"] {
            let mode = fs::Permissions::from_mode(mode);
            fs::set_permissions(project.tree.path(path), mode).unwrap();
        }
    };
    // Root can read everything, unless it gives up these capabilities. A worker that is root needs them.
    let as_user = if rustix::process::geteuid().is_root() {
        "setpriv --bounding-set=-dac_override,-dac_read_search"
    } else {
        ""
    };
    let with_options = |prefix: &str, options: &str| {
        let runner = project.command("");
        let mut shell = project.tree.in_environment("sh");
        shell.args(["-c", &format!("{prefix} \"$@\" {options}"), "sh"]);
        shell.current_dir(project.tree.root());
        run(shell.arg(runner.get_program()).args(runner.get_args()))
    };
    set_modes(0o000);
    let refused = with_options(as_user, "");
    let printed = refused.all();
    let advice = printed
        .lines()
        .find_map(|line| line.split_once("needs them, pass"));
    let advised = with_options("", advice.map_or("", |(_, options)| options));
    set_modes(0o700);
    assert_output(
        &refused,
        5,
        &[
            "[locked] and 1 more: Permission denied",
            "--inputs '!/private'",
        ],
    );
    assert_output(&advised, 0, &["1 passed"]);
}
