//! Stands in for `runner` in the actions of the gateway's tests, with the hidden first arguments
//! that an action needs.

use std::ffi::OsString;
use std::process::ExitCode;

use flotilla_os::process::preparation;
use flotilla_reapi::wrapper;

fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    match words.split_first() {
        Some((first, rest)) if first == wrapper::OPTION => wrapper::main(rest),
        Some((first, rest)) if first == preparation::OPTION => preparation::main(rest),
        _ => ExitCode::FAILURE,
    }
}
