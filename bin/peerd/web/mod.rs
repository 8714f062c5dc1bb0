//! The cluster page and `/metrics`, on loopback. Both are read-only.
//!
//! | file | holds |
//! |---|---|
//! | `command` | `peerd web` |
//! | `server` | the routes, and the headers of all answers |
//! | `access` | who may read: host names, logins, cookies, the token of `/metrics` |
//! | `seats` | the limit of connections |
//! | `feed` | renders once for all readers, and sends each what has changed |
//! | `page` | the templates |
//! | `metrics` | the metrics, and their documentation |

mod access;
mod command;
mod feed;
mod metrics;
mod page;
mod seats;
mod server;

pub use access::metrics_token;
pub use command::open_page;
#[cfg(test)]
pub use metrics::table_of_metrics;
pub use server::WebServer;
