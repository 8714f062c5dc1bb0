//! Detects builds for a CPU architecture that this machine cannot run. Their tests run on peers.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use flotilla_plan::request::RunRequest;
use flotilla_plan::tree::engines::program_file;
use flotilla_store::engine::arch_of;
use flotilla_suites::BuildMatrix;

/// A build that this machine cannot run.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{} is built for {arch}", program.display())]
pub struct ForeignBuild {
    /// The [number](flotilla_messages::TestEntry::build) of the build.
    pub(super) number: u32,
    /// The build's first program that targets another architecture.
    program: PathBuf,
    arch: &'static str,
}

/// Returns the builds under test that this machine cannot run.
pub(super) fn foreign_builds(
    build_matrix: &BuildMatrix,
    request: &RunRequest,
) -> Vec<ForeignBuild> {
    let mut found: Vec<ForeignBuild> = Vec::new();
    for (number, program) in build_matrix.programs_of_builds() {
        if found.iter().any(|build| build.number == number) {
            continue;
        }
        let Some(program) = program_file(program, request) else {
            continue;
        };
        let Some(arch) = arch_of(&program).filter(|arch| *arch != ARCH) else {
            continue;
        };
        if !try_spawn(&program) {
            found.push(ForeignBuild {
                number,
                program,
                arch,
            });
        }
    }
    let prefix = request.invocation.command_prefix.as_deref();
    if prefix.is_some_and(|prefix| !prefix.is_empty()) {
        for build in found.drain(..) {
            if request.outputs.is_verbose() {
                notice!("runner: {build}, so --command-prefix is assumed to be an emulator");
            }
        }
    }
    found
}

/// Whether the kernel can start a program for another architecture, in 32-bit mode or through a
/// binfmt_misc emulator.
///
/// The only reliable check is to try: some CPUs lack a 32-bit mode, and a container inherits its
/// host's emulators but cannot list them.
fn try_spawn(program: &Path) -> bool {
    let mut command = Command::new(program);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let Ok(mut child) = command.spawn() else {
        return false;
    };
    // Both calls fail only if the process has already exited.
    let _ = child.kill();
    let _ = child.wait();
    true
}
