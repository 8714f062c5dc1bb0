//! The event log, records, and the commands that read them.

mod commands;
mod conclusions;
mod events;
mod faults;
mod html;
mod matrix;
mod replay;
mod why;
