//! Why a configuration cannot be used.

use std::io;
use std::path::PathBuf;

/// Why the configuration of either program cannot be used. Each variant names the place of the fault.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is there but cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file has an unknown key or a value of the wrong type, sets what it must not, or is not TOML.
    #[error("cannot use {}: {detail}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong, with line, column and the line itself.
        detail: String,
    },
    /// The file was found, not given, and belongs to neither the user nor root.
    #[error("cannot use {}: it belongs to another user (uid {uid}); {way_out}", path.display())]
    OtherOwner {
        /// The file.
        path: PathBuf,
        /// Its owner.
        uid: u32,
        /// What the user can do.
        way_out: &'static str,
    },
    /// The file has no such profile.
    #[error("no profile '{name}' in {}{hint}", path.display())]
    Profile {
        /// The requested profile.
        name: String,
        /// The file.
        path: PathBuf,
        /// `; did you mean 'ci'?`, or the list of known profiles.
        hint: String,
    },
    /// A profile was requested, but there is no file.
    #[error("no profile '{0}': no runner.toml found")]
    NoFile(String),
    /// A variable's value is not valid for its setting.
    #[error("invalid environment variable {name}='{value}': {detail}")]
    Variable {
        /// Its name.
        name: String,
        /// Its value.
        value: String,
        /// What is wrong.
        detail: String,
    },
    /// An option's value is not valid for its setting.
    #[error("invalid --set {option}: {detail}")]
    Option {
        /// SECTION.KEY=VALUE.
        option: String,
        /// What is wrong.
        detail: String,
    },
    /// The path of a program or a host file is not UTF-8.
    #[error("invalid path {path} for --{option}: not UTF-8")]
    Path {
        /// The option's name.
        option: &'static str,
        /// The path, with the bytes in question escaped.
        path: String,
    },
    /// The command line's options cannot be written as TOML: a number is out of TOML's range.
    #[error("cannot use the options: {0}")]
    Options(#[from] toml::ser::Error),
    /// The layers cannot be merged.
    #[error("cannot merge the configuration: {0}")]
    Layers(#[from] config::ConfigError),
}
