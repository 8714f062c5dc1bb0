//! Why a command about recorded runs failed.

use std::io;

use crate::record::RecordError;
use crate::report::ReportError;
use crate::runner::error::AppError;

/// Why a command about recorded runs failed.
#[derive(Debug, thiserror::Error)]
pub enum RunsError {
    #[error(transparent)]
    App(#[from] AppError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("{0} is already a file: only recorded runs can be exported")]
    NotRecorded(String),
    #[error("no recorded runs: this directory is not in a test tree; name one with --root")]
    NoTree,
    #[error("cannot write the output: {0}")]
    Print(#[from] io::Error),
}

impl RunsError {
    /// 2 if another run or other options may help, else 5.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::App(error) => error.exit_code(),
            Self::Record(RecordError::Write(..)) | Self::Report(_) | Self::Print(_) => 5,
            Self::Record(_) | Self::NotRecorded(_) | Self::NoTree => 2,
        }
    }
}
