//! Has a GoogleTest binary write a JSON report, and reads a test's result from it.

use std::path::{Path, PathBuf};

use flotilla_judge::{GoogleTestJson, failed_only_to_report};
use flotilla_messages::GoogleTestResult;
use flotilla_messages::judge::GTEST_OUTPUT;
use flotilla_os::ReadRoot;
use flotilla_os::process::{LaunchSpec, ProcessError, ProcessResult, scratch};

use super::scratch_dir::{ScratchDir, ScratchError};

/// The maximum size of a report, in MiB. It has one test, so only long failure messages exceed this.
const MAX_MEBIBYTES: u64 = 16;

/// The report that one process is asked to write.
pub(super) struct GoogleTestReport {
    file: PathBuf,
    /// The test's full name.
    test: String,
    /// The test's working directory, if that must be empty at its start.
    empty_dir: Option<PathBuf>,
}

impl GoogleTestReport {
    pub(super) fn new(
        test: &str,
        empty_dir: Option<PathBuf>,
        scratch_dir: &ScratchDir,
    ) -> Result<Self, ScratchError> {
        Ok(Self {
            file: scratch_dir.slot_file("report")?,
            test: test.to_owned(),
            empty_dir,
        })
    }

    pub(super) fn file(&self) -> &Path {
        &self.file
    }

    /// Runs the test's process through `spawn`, and adds its result to the output.
    pub(super) fn run(
        &self,
        launch: LaunchSpec<'_>,
        mut spawn: impl FnMut(LaunchSpec<'_>) -> Result<ProcessResult, ProcessError>,
    ) -> Result<ProcessResult, ProcessError> {
        let Some(file) = self.file.to_str() else {
            return spawn(launch);
        };
        // Unlike an option, the variable yields to the user's `--gtest_output`.
        let mut env = launch.env.clone();
        env.insert(GTEST_OUTPUT.into(), format!("json:{file}"));
        scratch::remove(&self.file);
        let mut ran = spawn(LaunchSpec {
            env: &env,
            ..launch
        })?;
        // A test may give up its access to files, as by `setuid`. Our request must not fail it.
        if !ran.stopped && failed_only_to_report(&ran.output, &self.file, || self.file.exists()) {
            if let Some(dir) = &self.empty_dir {
                scratch::remove(dir);
                scratch::make(dir).map_err(|error| {
                    ProcessError::Setup(format!("cannot create {}: {error}", dir.display()))
                })?;
            }
            return spawn(launch);
        }
        ran.output.google_test = self.result();
        Ok(ran)
    }

    /// Returns the test's result, unless the process ended without writing a whole report that has it.
    fn result(&self) -> Option<GoogleTestResult> {
        let files = ReadRoot::default().with_limit(MAX_MEBIBYTES);
        let bytes = files.read(&self.file).ok()?;
        let report = GoogleTestJson::parse_report(&bytes).inspect_err(|error| {
            log::debug!("GoogleTest's report of {} is damaged: {error}", self.test);
        });
        report.ok()?.result_of(&self.test)
    }
}
