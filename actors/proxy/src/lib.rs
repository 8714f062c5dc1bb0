//! The client side of running tests on other machines. Linux only.
//!
//! The modules, in the order in which a run uses them:
//!
//! 1. [`daemon_client`] queries the local daemon for usable peers, and watches for changes.
//! 2. [`peers`] waits until using peers would save time, scans the inputs, and decides which peers
//!    to dial and when to retry.
//! 3. [`launch`] starts workers (peers without a daemon) over ssh, with a command, or through
//!    Slurm.
//! 4. [`proxy`] talks to a single peer, and presents it to the scheduler as an ordinary executor.
//!
//! The decision logic lives in two pure state machines without clocks or sockets,
//! [`peers::PeersCore`] and [`proxy::ProxyCore`], so that the simulator can drive it too.

pub mod daemon_client;
pub mod launch;
pub mod peers;
pub mod proxy;
