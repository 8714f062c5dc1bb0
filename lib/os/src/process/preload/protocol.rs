//! The names and codes on which the preloaded library and this crate agree.

#![allow(dead_code, reason = "each side and each system uses only some of them")]

use core::ffi::CStr;

/// The variable with the path at which the engine pauses.
pub const PATH_VARIABLE: &CStr = c"FLOTILLA_PAUSE_AT";
/// The variable by which the processes of a lease are recognized.
pub const MARKER_VARIABLE: &CStr = c"FLOTILLA_RUN";
/// The variables that a server gets with one more item at their end, after a colon if they were
/// set.
pub const EXTENDED_VARIABLES: [&CStr; 2] = [c"LD_PRELOAD", c"ASAN_OPTIONS"];

/// The process that has reached the test is not the one that was started.
pub const IS_OTHER_PROCESS: i32 = -2;
/// The engine has a running interval timer.
pub const HAS_TIMER: i32 = -3;
