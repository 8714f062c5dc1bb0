//! Why a command about recorded runs failed.

use std::io;
use std::path::PathBuf;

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
    #[error("{0} is a file already: only recorded runs can be exported")]
    NotRecorded(String),
    #[error("{} is a run: name the file for the trace after it", .0.display())]
    NoTraceFile(PathBuf),
    #[error("cannot write the output: {0}")]
    Print(#[from] io::Error),
}

impl RunsError {
    /// 2 if another run or other options may help, else 5.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::App(error) => error.exit_code(),
            Self::Record(RecordError::Write(..)) | Self::Print(_) => 5,
            Self::Record(_) | Self::Report(_) | Self::NotRecorded(_) | Self::NoTraceFile(_) => 2,
        }
    }
}
