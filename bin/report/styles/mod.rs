//! The styles of `-p`: how the progress of a run looks. Each style shows failures and the run's end as well.

pub mod bar;
mod bar_lines;
pub mod compact;
pub mod dots;
pub mod plain;
pub mod stream;
pub mod tap;
pub mod verbose;
