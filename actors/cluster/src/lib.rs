//! The client side of running tests on other machines. Linux only.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod daemon_client;
pub mod launch;
pub mod peers;
pub mod proxy;
