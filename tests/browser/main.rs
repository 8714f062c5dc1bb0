//! Flotilla's pages in a real browser. These tests need Chromium, so they are ignored; `.ci/full browser` runs them.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::expect_used, clippy::panic, reason = "likewise")]

mod browser;
mod pages;
