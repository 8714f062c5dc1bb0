//! The real runner with workers and servers: by a command, by ssh, by Slurm and by the Remote Execution API.
//!
//! All but `launch` and `stand_ins` need root and the real programs, which `.ci/full` installs; see `site.sh`.

#[cfg(feature = "remote")]
mod buildbox;
mod checks;
mod launch;
#[cfg(feature = "remote")]
mod remote;
mod site;
mod slurm;
mod ssh;
mod stand_ins;
