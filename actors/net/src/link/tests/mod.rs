//! Tests of links: over real TCP and TLS on 127.0.0.1, and over pipes in memory where time is paused.

mod hostile;
mod impostors;
mod life;
mod support;
mod trust;
