//! What the modes of builds mean to V8's runner.

use crate::kind::Mode;
use crate::kit::error::OpenError;

impl Mode {
    /// The values of `--mode` in classic trees.
    const CLASSIC: [Self; 5] = [
        Self::Release,
        Self::Debug,
        Self::OptDebug,
        Self::TryRelease,
        Self::SlowRelease,
    ];

    /// Returns the mode's part of a build directory's name in classic trees.
    pub fn dir_suffix(self) -> &'static str {
        match self {
            Self::TryRelease | Self::SlowRelease => Self::Release.label(),
            mode => mode.label(),
        }
    }

    /// Whether tests get the flags of debug builds.
    pub fn has_debug_flags(self) -> bool {
        matches!(self, Self::Debug | Self::OptDebug)
    }

    /// Whether status files treat the mode as a debug build. For [`Self::ReleaseWithDchecks`], the build's own property
    /// decides instead.
    pub fn counts_as_debug(self) -> bool {
        !matches!(self, Self::Release | Self::ReleaseWithDchecks)
    }

    /// Returns the factor by which tests may take longer than in a release build. `debug` is the factor of debug
    /// builds.
    pub fn patience(self, debug: f64) -> f64 {
        match self {
            Self::Release | Self::TryRelease => 1.0,
            Self::SlowRelease => 2.0,
            Self::ReleaseWithDchecks | Self::Debug | Self::OptDebug => debug,
        }
    }
}

/// Returns the mode of a classic tree that has this name.
///
/// # Errors
/// A name that is not a mode of classic trees.
pub fn classic_mode(name: &str) -> Result<Mode, OpenError> {
    Mode::CLASSIC
        .into_iter()
        .find(|mode| mode.label() == name)
        .ok_or_else(|| OpenError::Option {
            option: "--mode",
            value: name.into(),
            reason: format!(
                "expected one of {}",
                Mode::CLASSIC.map(Mode::label).join(", ")
            ),
        })
}

/// Returns the error for an unknown mode in a tree that is not classic (V8 6.6 or later).
pub fn unknown_mode(mode: &str) -> OpenError {
    OpenError::Option {
        option: "--mode",
        value: mode.into(),
        reason: "expected debug or release".into(),
    }
}
