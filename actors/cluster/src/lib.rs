//! The client side of running tests on other machines. Linux only.
//!
//! A tour, in the order of a run:
//!
//! 1. [`daemon_client`] asks this machine's daemon which peers can be used, and hears when that changes.
//! 2. [`peers`] waits until peers are worth asking, scans the inputs, and decides whom to dial, and when to dial again.
//! 3. [`launch`] starts the peers that have no daemon: by ssh, by a command, or through Slurm.
//! 4. [`proxy`] speaks with one peer, and makes it look to the scheduler like any other executor.
//!
//! The decisions are made by cores without a clock or a socket, [`peers::PeersCore`] and [`proxy::ProxyCore`], which the
//! simulator drives too.

pub mod daemon_client;
pub mod launch;
pub mod peers;
pub mod proxy;
