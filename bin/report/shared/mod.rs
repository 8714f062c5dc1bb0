//! Code that several reporters use.

pub mod compiled;
pub mod console;
pub mod context;
pub mod counts;
pub mod early_end;
pub mod estimate;
pub mod failed_tests;
pub mod failure;
pub mod frame;
pub mod live;
pub mod places;
pub mod reported;
pub mod scores;
pub mod sending;
pub mod shorten;
pub mod skips;
pub mod source;
pub mod stream;
