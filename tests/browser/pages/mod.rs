//! The tests, one file for each page. `.ci/full` tells them from other ignored tests by this module's name.

mod cluster;
mod faulty;
mod perfetto;
mod report;
