//! Runs tests on a cluster of three machines, which all happen to be this one, and measures the gain.
//!
//! ```text
//! cargo run --example cluster
//! ```
//!
//! Each machine is a real `peerd` with its own key and ports. A daemon consists of four handlers,
//! each an actor, and the steps in `demo` use all of them:
//!
//! - **Discovery** announces the daemon over UDP, and reports the daemons that it hears.
//! - **Status** exchanges signed approvals and addresses with peers, until trust is transitive.
//! - **Local** answers commands on the same machine, such as `peerd status` and `runner`.
//! - **Work** accepts tests from a trusted `runner`, and runs them in a pool of processes.
//!
//! `runner` has such a pool too, and a proxy actor for each peer. Its scheduler sends the same
//! messages to both, and one aggregator collects all results. See ARCHITECTURE.md.

mod machine;
mod role;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use machine::Machine;
use role::Role;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The project with the demo suite, which runs on the built-in engine.
const DEMO: &str = "tests/demo";
/// The project whose tests only sleep.
const WAITING: &str = "examples/cluster/waiting";

fn main() -> ExitCode {
    let args = env::args_os().skip(1).collect();
    let result = match Role::of_this_process() {
        Role::Runner => return flotilla::runner::main(args),
        #[cfg(target_os = "linux")]
        Role::Peerd => return flotilla::peerd::main(args),
        Role::Machine => machine::main(&args),
        _ if cfg!(target_os = "linux") => demo(),
        _ => local_demo(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn demo() -> Result {
    println!("==> Starting three daemons on loopback: anna, bob and carl");
    // Anna and Carl know Bob's address, but not each other's.
    let bob = Machine::start("bob", None)?;
    let anna = Machine::start("anna", Some(&bob))?;
    let carl = Machine::start("carl", Some(&bob))?;

    println!("==> anna and bob approve each other's keys, and so do bob and carl");
    for other in [&anna, &carl] {
        other.approve(&bob)?;
        bob.approve(other)?;
    }

    println!("==> anna finds carl through bob, and trusts the key that bob approved");
    wait_for_peers(&anna, 2)?;

    println!("==> Running the demo suite from anna");
    let mut runner = runner_on(&anna, DEMO)?;
    // By default, a run uses peers only once it has lasted for a second, or is known to be long.
    runner.args(["--network", "--network-min-seconds=0"]);
    let report = run_demo_suite(runner)?;

    compare_with_one_machine(&anna)?;
    print_next_steps(&report);
    Ok(())
}

/// Runs the tests that wait, alone and then with peers, and prints both times.
fn compare_with_one_machine(anna: &Machine) -> Result {
    println!("==> Running 18 tests of 0.5 s on anna alone, one at a time");
    let alone = timed(runner_on(anna, WAITING)?.arg("--no-network"))?;

    println!("==> Running them again with --network, one at a time on each machine");
    let events = anna.home().join("events.ndjson");
    let together = timed(
        runner_on(anna, WAITING)?
            .args(["--network", "--events"])
            .arg(&events),
    )?;
    if !has_result_from_peer(&events)? {
        println!("\nNo peer ran a test, so there is no gain to show. This is what anna sees:");
        print!("{}", anna.peerd(&["status"])?);
        return Ok(());
    }

    println!("\nanna alone      {alone:4.1} s");
    println!(
        "with her peers  {together:4.1} s    {:.1} times as fast",
        alone / together
    );
    println!("The daemons share this computer's cores, so these tests only wait.");
    println!("benches/README.md has the gain of a real engine on separate cores.");
    Ok(())
}

/// Runs tests, and returns how many seconds that took.
fn timed(runner: &mut Command) -> Result<f64> {
    let start = Instant::now();
    if !runner.status()?.success() {
        return Err("the tests did not pass".into());
    }
    Ok(start.elapsed().as_secs_f64())
}

/// Whether a run's event log has a test that finished on another machine.
fn has_result_from_peer(events: &Path) -> Result<bool> {
    for line in fs::read_to_string(events)?.lines() {
        let event: serde_json::Value = serde_json::from_str(line)?;
        if event["type"] == "test_finished" && event["peer"].is_string() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn local_demo() -> Result {
    println!("==> Running the demo suite on this machine alone, because peerd needs Linux");
    let mut runner = runner(DEMO)?;
    runner.arg("--no-history");
    print_next_steps(&run_demo_suite(runner)?);
    Ok(())
}

/// Waits until `machine` can send tests to `count` peers, and prints them. Gives up after a minute.
fn wait_for_peers(machine: &Machine, count: usize) -> Result {
    let deadline = Instant::now() + Duration::from_mins(1);
    while Instant::now() < deadline {
        let peers = machine.usable_peers()?;
        if peers.len() == count {
            for peer in peers {
                println!("{peer}");
            }
            return Ok(());
        }
        thread::sleep(Duration::from_millis(200));
    }
    let status = machine.peerd(&["status"])?;
    println!("warning: not all daemons became ready within a minute\n{status}");
    Ok(())
}

/// Returns a `runner` command for the project at `root` that ignores the user's settings.
fn runner(root: &str) -> Result<Command> {
    let mut runner = Role::Runner.command()?;
    runner.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")));
    runner.args(["--root", root, "--no-config", "--no-github"]);
    Ok(runner)
}

/// Returns a [`runner`] command that runs as `machine`, with a separate history, and one job slot
/// like each peer.
fn runner_on(machine: &Machine, root: &str) -> Result<Command> {
    let mut runner = runner(root)?;
    runner.arg("--home").arg(machine.home()).arg("--jobs=1");
    runner.env("XDG_CACHE_HOME", machine.home().join("cache"));
    Ok(runner)
}

/// Runs the demo suite, and returns the path of its HTML report.
fn run_demo_suite(mut runner: Command) -> Result<PathBuf> {
    let report = env::current_exe()?.with_file_name("cluster.html");
    timed(runner.arg("--html").arg(&report))?;
    Ok(report)
}

fn print_next_steps(report: &Path) {
    println!("\nReport: {}", report.display());
    println!("Next:   cargo install --locked --path .    install runner and peerd");
    println!("        runner init --shell YOUR_ENGINE    set up your engine's project");
    println!("        peerd start && peerd pair          connect real Linux machines");
}
