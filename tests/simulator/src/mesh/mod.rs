//! Simulates a mesh of idle daemons over their real cores, and measures what each of them costs.
//!
//! `cargo run --release -p flotilla-simulator -- mesh [DAEMONS]`; 1000 need about 3 GB of memory.
//!
//! CPU is the time in the cores and for signatures. Sockets, TLS, encoding and heartbeats are left
//! out, and so is the memory of a daemon without peers: `benches/run.py idle` measures a real one.

mod node;
#[cfg(test)]
mod tests;
mod world;

use std::error::Error;
use std::time::Duration;

use flotilla_daemon::registry::TICK;
use flotilla_messages::statement::Statement;
use world::{Setup, World};

/// The number of daemons that each hub approves.
const PER_HUB: usize = 100;
/// The ticks that are measured: in these, every daemon announces itself.
const IDLE: u32 = 300;

/// Simulates this many daemons and prints what each costs. Fails if a target is missed.
pub fn measure(size: usize) -> Result<(), Box<dyn Error>> {
    let hub = |host: usize| host.checked_sub(1).map(|before| before / PER_HUB);
    let setup = |host| {
        let below = (0..size).filter(|other| hub(*other) == Some(host));
        Setup {
            approves: below.chain(hub(host)).collect(),
            ..Setup::default()
        }
    };
    let before = resident()?;
    let mut world = World::new(size, 1, setup)?;
    world.run(15);
    world
        .hosts
        .iter_mut()
        .for_each(|host| host.busy = Duration::ZERO);
    let dials = world.dials;
    world.run(IDLE);

    let count = size as f64;
    let seconds = (TICK * IDLE).as_secs_f64();
    let shares = || {
        world
            .hosts
            .iter()
            .map(|host| 100.0 * host.busy.as_secs_f64() / seconds)
    };
    let mean = shares().sum::<f64>() / count;
    let worst = shares().fold(0.0, f64::max);
    println!("{size} daemons, idle for {seconds} s; each of them:");
    println!("CPU: {mean:.3} % of a core, at most {worst:.3} %");
    // The daemons of this process share their statements; real ones have each as bytes and as
    // content.
    let trust = &world.hosts[0].node.trust;
    let held = trust.trusted().filter_map(|key| trust.held(key));
    let statements: usize = held
        .map(|held| 2 * held.bytes().len() + size_of::<Statement>())
        .sum();
    let memory = (resident()?.saturating_sub(before) / size + statements) as f64 / 1e6;
    println!("memory: {memory:.1} MB");
    let links = world
        .hosts
        .iter()
        .map(|host| host.links.len())
        .sum::<usize>() as f64
        / count;
    println!(
        "links: {links:.1}, at most {} at any time",
        world.most_links()
    );
    println!(
        "dials: {:.1} a minute",
        (world.dials - dials) as f64 / count / seconds * 60.0
    );
    let usable = (0..size).map(|host| world.usable(host)).min().unwrap_or(0);
    println!("usable peers: at least {usable}");
    let last = size - 1;
    world.revoke(hub(last).unwrap_or(0), last);
    println!(
        "after a revocation, {} still trust the key",
        world.trusting(last)
    );
    let is_cheap = worst <= 1.0 && memory <= 30.0 && world.most_links() <= 32;
    if is_cheap && usable == last && world.trusting(last) == 0 {
        Ok(())
    } else {
        Err("a target is missed".into())
    }
}

/// Returns the resident memory of this process, in bytes.
fn resident() -> Result<usize, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let size = status
        .split_whitespace()
        .skip_while(|word| *word != "VmRSS:")
        .nth(1);
    Ok(size.ok_or("no VmRSS")?.parse::<usize>()? * 1024)
}
