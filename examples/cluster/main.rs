//! Runs the demo suite on a cluster of three machines, which all happen to be this one.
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
//! messages to both, and one aggregator collects all results. See docs/design/architecture.md.

mod machine;
mod role;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use machine::Machine;
use role::Role;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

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
    let mut runner = runner()?;
    runner.arg("--home").arg(anna.home());
    // By default, a run uses peers only once it has lasted for a second.
    runner.args(["--network", "--network-min-seconds=0", "--jobs=1"]);
    let events = anna.home().join("events.ndjson");
    runner.arg("--events").arg(&events);
    run_suite(runner)?;
    if !has_result_from_peer(&events)? {
        println!("\nwarning: no peer could be used, so anna ran all tests; the run above says why");
    }
    Ok(())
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
    run_suite(runner()?)
}

/// Waits until `machine` can send tests to `count` peers, and prints them.
fn wait_for_peers(machine: &Machine, count: usize) -> Result {
    let deadline = Instant::now() + Duration::from_secs(60);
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
    Err(format!("the daemons did not connect within a minute\n{status}").into())
}

/// Returns a `runner` command for the demo suite that ignores the user's settings and history.
fn runner() -> Result<Command> {
    let mut runner = Role::Runner.command()?;
    runner.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")));
    runner.args([
        "--root=tests/demo",
        "--no-config",
        "--no-history",
        "--no-github",
    ]);
    Ok(runner)
}

/// Runs the whole suite with `whole_run`, and then shows one of its known failures.
fn run_suite(mut whole_run: Command) -> Result {
    let report = env::current_exe()?.with_file_name("cluster.html");
    if !whole_run.arg("--html").arg(&report).status()?.success() {
        return Err("the demo suite did not pass".into());
    }

    println!("==> Known failures don't fail a run. This is one of them");
    let test = "mjsunit/status/expected-failure";
    let output = role::output(runner()?.args([test, "--show-known", "--quiet", "--no-network"]))?;
    // The first two paragraphs are the message and the source. Hints for debugging follow.
    for paragraph in output.trim_start().split("\n\n").take(2) {
        println!("{paragraph}");
    }

    println!("\nReport: {}", report.display());
    println!("Next:   cargo install --locked --path .    install runner and peerd");
    println!("        runner init --shell YOUR_ENGINE    set up your engine's project");
    println!("        peerd start && peerd pair          connect real Linux machines");
    Ok(())
}
