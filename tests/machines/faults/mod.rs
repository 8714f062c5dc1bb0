//! Runs over peers on a network with faults: machines are killed or frozen, lose their cable or run out of disk space.
//! Real binaries, with a network namespace for each machine. Needs root and iproute2; otherwise the tests report that
//! they are skipped.
//!
//! Whatever happens, the exit code is right, every test has exactly one verdict, no process is left anywhere, and the
//! next run works. [`chaos`] plays many such runs in a row.

mod chaos;
mod disk;
mod faults;
mod fleet;
mod losses;
mod run;
mod trees;
mod wire;
