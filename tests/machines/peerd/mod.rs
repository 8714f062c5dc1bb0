//! One real `peerd`: its commands, its settings, its log and its ports.

mod config;
mod daemon;
mod identity;
mod log;
mod online;
mod work;
