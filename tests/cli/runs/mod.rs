//! The event log, records, and the commands that read them.

mod commands;
mod conclusions;
mod events;
mod faults;
mod matrix;
mod pictures;
mod replay;
mod why;
