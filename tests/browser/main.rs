//! Tests of Flotilla's web pages in a real browser. They need Chromium, so they are ignored by
//! default; `.ci/full browser` runs them.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::expect_used, clippy::panic, reason = "likewise")]

mod browser;
mod pages;
