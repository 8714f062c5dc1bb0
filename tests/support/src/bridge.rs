//! Machines on a network: each is a network namespace on a bridge without a default route, with its
//! own home and the real binaries. Needs root and iproute2. Does not touch the machine's own
//! network.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use serde_json::Value;

use crate::machine::{Machine, succeeded, until};

/// Number of bridges that this process has built: several tests have one at the same time.
static BRIDGES: AtomicUsize = AtomicUsize::new(0);

/// A bridge with namespaces, which are deleted when it is dropped.
pub struct Bridge {
    name: String,
    hosts: Vec<String>,
    /// The namespaces behind those hosts that are routers.
    hidden: Vec<String>,
}

impl Bridge {
    /// Builds a bridge with a cable to each of these hosts, which get the addresses 10.78.0.1 and
    /// so on. Needs root.
    pub fn build(hosts: &[&str]) -> Self {
        let number = BRIDGES.fetch_add(1, Ordering::Relaxed);
        let name = format!("flotilla{}-{number}", std::process::id());
        let mut bridge = Self {
            name,
            hosts: Vec::new(),
            hidden: Vec::new(),
        };
        bridge.lay(hosts).unwrap();
        bridge
    }

    fn lay(&mut self, hosts: &[&str]) -> Result<(), String> {
        let hub = self.hub();
        ip(&format!("netns add {hub}"))?;
        ip(&format!("-n {hub} link add br0 type bridge"))?;
        ip(&format!("-n {hub} link set br0 up"))?;
        for (number, name) in (1..).zip(hosts) {
            let host = self.host(name);
            ip(&format!("netns add {host}"))?;
            self.hosts.push((*name).to_owned());
            ip(&format!(
                "-n {hub} link add port{number} type veth peer name eth0 netns {host}"
            ))?;
            ip(&format!("-n {hub} link set port{number} master br0 up"))?;
            ip(&format!(
                "-n {host} address add 10.78.0.{number}/24 broadcast + dev eth0"
            ))?;
            ip(&format!("-n {host} link set lo up"))?;
            ip(&format!("-n {host} link set eth0 up"))?;
        }
        Ok(())
    }

    /// Returns the namespace of the bridge itself.
    pub fn hub(&self) -> String {
        self.host("hub")
    }

    /// Returns the namespace of a host.
    pub fn host(&self, name: &str) -> String {
        format!("{}-{name}", self.name)
    }

    /// Returns the names of the hosts.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.iter().map(String::as_str)
    }

    /// Returns the number of a host, from 1. It is the last part of the host's address, and of the
    /// name of its port at the hub.
    pub fn number(&self, name: &str) -> usize {
        1 + self.hosts.iter().position(|host| host == name).unwrap()
    }

    /// Adds rules of nftables to a host.
    pub fn filter(&self, name: &str, rules: &str) {
        ip(&format!("netns exec {} nft {rules}", self.host(name))).unwrap();
    }

    /// Lets no datagram reach a host or leave it, as in a routed network or a VPN.
    pub fn drop_datagrams(&self, name: &str) {
        // A datagram that is dropped on its way out would be an error for its sender, so it goes to
        // the discard port.
        for (hook, fate) in [("input", "drop"), ("output", "udp dport set 9")] {
            let chain = format!("type filter hook {hook} priority 0; meta l4proto udp {fate};");
            self.filter(
                name,
                &format!("table inet quiet {{ chain {hook} {{ {chain} }}; }}"),
            );
        }
    }

    /// Makes a host a router with NAT that lets no connection in. Returns the namespace of the
    /// machine behind it.
    pub fn hide(&mut self, name: &str) -> String {
        let router = self.host(name);
        let hidden = format!("{router}-hidden");
        ip(&format!("netns add {hidden}")).unwrap();
        self.hidden.push(hidden.clone());
        for words in [
            format!("-n {router} link add lan type veth peer name eth0 netns {hidden}"),
            format!("-n {router} address add 192.168.0.1/24 dev lan"),
            format!("-n {router} link set lan up"),
            format!("-n {hidden} address add 192.168.0.2/24 broadcast + dev eth0"),
            format!("-n {hidden} link set lo up"),
            format!("-n {hidden} link set eth0 up"),
            format!("-n {hidden} route add 10.78.0.0/24 via 192.168.0.1"),
        ] {
            ip(&words).unwrap();
        }
        let mut forward = Command::new("sh");
        forward.args(["-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
        succeeded(inside(&router, &forward).output().unwrap());
        self.filter(name, "table ip nat { chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }; }");
        hidden
    }

    /// Plugs a host's cable in, or unplugs it.
    pub fn plug(&self, name: &str, plugged: bool) {
        let state = if plugged { "up" } else { "down" };
        ip(&format!(
            "-n {} link set port{} {state}",
            self.hub(),
            self.number(name)
        ))
        .unwrap();
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        for name in self.hosts().chain(["hub"]) {
            let _ = ip(&format!("netns delete {}", self.host(name)));
        }
        for namespace in &self.hidden {
            let _ = ip(&format!("netns delete {namespace}"));
        }
    }
}

/// Runs `ip` with these arguments, separated by spaces.
///
/// # Errors
/// The error output of `ip`.
pub fn ip(arguments: &str) -> Result<(), String> {
    tool("ip", arguments)
}

/// Runs a program with these arguments, separated by spaces.
///
/// # Errors
/// The program's error output, or that it cannot be started.
pub fn tool(program: &str, arguments: &str) -> Result<(), String> {
    let mut command = Command::new(program);
    command.args(arguments.split(' ')).stdin(Stdio::null());
    let output = command
        .output()
        .map_err(|error| format!("{program}: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(())
    } else {
        Err(format!("{program} {arguments}: {said}"))
    }
}

/// Returns the same command, wrapped to run inside a namespace.
pub fn inside(namespace: &str, command: &Command) -> Command {
    let mut inside = Command::new("ip");
    inside
        .args(["netns", "exec", namespace])
        .arg(command.get_program())
        .args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => inside.env(name, value),
            None => inside.env_remove(name),
        };
    }
    inside.stdin(Stdio::null());
    inside
}

/// A machine in a namespace, on the default ports.
pub struct Host {
    /// The machine's home and its daemon.
    pub machine: Machine,
    /// The name that it announces.
    pub name: String,
    /// The machine's network namespace.
    pub namespace: String,
    /// The machine's IPv4 address.
    pub address: String,
}

impl Host {
    /// Sets up a new machine at the end of this cable.
    pub fn new(bridge: &Bridge, name: &str) -> Self {
        Self::with(bridge, name, Machine::new())
    }

    /// Places this machine at the end of this cable.
    pub fn with(bridge: &Bridge, name: &str, machine: Machine) -> Self {
        let address = format!("10.78.0.{}", bridge.number(name));
        Self {
            machine,
            name: name.to_owned(),
            namespace: bridge.host(name),
            address,
        }
    }

    /// Returns the command `peerd` with these arguments.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = self.machine.command(words);
        // All namespaces have the same host name.
        command.env("FLOTILLA_DISCOVERY__NAME", &self.name);
        inside(&self.namespace, &command)
    }

    /// Runs `peerd` and returns its output. Panics if it fails or prints an error.
    pub fn done(&self, words: &[&str]) -> String {
        succeeded(self.command(words).output().unwrap())
    }

    /// Starts the daemon.
    pub fn start(&self) {
        self.done(&["start", "--allow-root"]);
    }

    /// Starts the daemon of a machine on which nothing was done yet.
    pub fn start_new(&self) {
        let said = self.done(&["start", "--allow-root"]);
        assert!(said.contains("created a new identity"), "{said}");
    }

    /// Starts the daemon after it was killed, which it must report.
    pub fn start_again(&self) {
        let output = self.command(&["start", "--allow-root"]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(0), "{said}");
        assert!(said.contains("did not shut down cleanly"), "{said}");
    }

    /// Approves the other machine. Works without a running daemon.
    pub fn approve(&self, other: &Self) {
        self.done(&["approve", &other.machine.pem()]);
    }

    /// Returns the entry of the other machine in `peers --json`; null if it is not known.
    pub fn sees(&self, other: &Self) -> Value {
        let name = other.machine.name();
        let lines = self.done(&["peers", "--json"]);
        let peers = lines
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        peers
            .into_iter()
            .find(|peer| peer["fingerprint"] == name.as_str())
            .unwrap_or_default()
    }

    /// Waits until `holds` is true for the other machine's entry, and prints how long that took.
    pub fn until_sees(&self, what: &str, other: &Self, holds: impl Fn(&Value) -> bool) -> Value {
        let start = Instant::now();
        let mut seen = Value::Null;
        until(what, || {
            seen = self.sees(other);
            holds(&seen)
        });
        println!("{what}: {:.2} s", start.elapsed().as_secs_f64());
        seen
    }
}

/// Returns true if a peer can be used.
pub fn usable(peer: &Value) -> bool {
    peer["usable"] == true
}

/// Waits until all children have exited. Panics if one fails or prints an error.
pub fn succeeded_all(children: Vec<Child>) {
    for child in children {
        succeeded(child.wait_with_output().unwrap());
    }
}
