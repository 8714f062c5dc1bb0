//! The cluster page and `/metrics`, on loopback. Both are read-only.

mod access;
mod command;
mod feed;
mod metrics;
mod page;
mod seats;
mod server;

pub use access::metrics_token;
pub use command::open_page;
pub use server::WebServer;

#[cfg(test)]
pub use metrics::table_of_metrics;
