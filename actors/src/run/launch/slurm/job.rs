//! The job of a run's pilots: its directory, its submission, and its cancellation.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::execution::marker::RunId;
use crate::net::link::find_line;
use crate::net::pilot::PilotFile;
use crate::run::launch::binaries::{Binaries, WorkerBinary};
use crate::run::launch::options::SlurmOptions;
use crate::run::launch::process::{self, CommandStream};

/// The maximum time for a command of Slurm. They try for a while to reach a controller that is down.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the end of a run waits for the cancellation, which goes on without it.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);
/// Copies of the program that were not used for this long are removed.
const BINARY_AGE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The reaper of the job, with the directory and the arguments of `sbatch`. It submits the job itself, so there is no
/// moment in which the death of the runner would leave it behind. It cancels the job when its input ends.
const REAPER: &str = r#"
trap '' HUP INT TERM PIPE
dir=$1; shift
unset SBATCH_WAIT
if job=$(sbatch "$@" </dev/null); then
  job=$(echo "$job" | tail -n 1)
  echo "flotilla-job $job"
  read -r _
  case $job in *';'*) set -- "--clusters=${job#*;}" "${job%%;*}" ;; *) set -- "$job" ;; esac
  for pause in 2 10 60 300 0; do [ -z "$job" ] || scancel --quiet "$@" && break; sleep $pause; done
fi
rm -rf "$dir" || { exec >&- 2>&-; sleep 30; rm -rf "$dir"; }
"#;

/// The batch script, with the directory and more options of the worker.
const PILOT: &str = r#"#!/bin/sh
dir=$1; shift
platform=$(uname -m)-$(uname -s | tr A-Z a-z)
[ -x "$dir/runner-$platform" ] || { echo "there is no runner for $platform (--worker-binaries)"; exit 1; }
exec "$dir/runner-$platform" --subcommand=worker --connect="$dir/token" --pilot="$SLURM_ARRAY_TASK_ID" \
  --jobs="${SLURM_CPUS_ON_NODE:-1}" "$@"
"#;

/// A job that was submitted. It is cancelled when this is dropped.
pub(super) struct SlurmJob {
    /// As `sbatch --parsable` prints it: `ID` or `ID;CLUSTER`.
    pub id: String,
    /// The directory with the token and the logs.
    pub dir: PathBuf,
    reaper: CommandStream,
}

impl SlurmJob {
    /// Submits the pilots. `program` is this program.
    pub(super) async fn submit(
        options: &SlurmOptions,
        program: &Path,
        binaries: &Binaries,
        file: &PilotFile,
    ) -> Result<Self, String> {
        which::which("sbatch").map_err(|_| "cannot start `sbatch`: no such program")?;
        let mut copies = Vec::new();
        for platform in binaries.platforms() {
            let (binary, dir) = (binaries.of(&platform).await?, options.directory.join("bin"));
            let shown = dir.display().to_string();
            let copy =
                tokio::task::spawn_blocking(move || copy(&binary, &dir)).await.map_err(io::Error::from);
            copies.push((
                platform,
                copy.flatten().map_err(|error| format!("cannot copy runner to {shown}: {error}"))?,
            ));
        }
        let dir = options.directory.join("slurm").join(RunId::random().to_string());
        if let Err(error) = lay_out(&dir, &copies, file) {
            let _ = fs::remove_dir_all(&dir);
            return Err(format!("cannot write to {}: {error}", dir.display()));
        }
        let mut argv: Vec<OsString> =
            ["/bin/sh", "-c", REAPER, "flotilla-slurm-reaper"].map(Into::into).into();
        argv.extend([dir.clone().into()].into_iter().chain(arguments(options)));
        let logs = format!("--output={}/%a.log", dir.display().to_string().replace('%', "%%"));
        argv.extend([
            logs.into(),
            "--open-mode=append".into(),
            dir.join("pilot.sh").into(),
            dir.clone().into(),
        ]);
        argv.extend(options.store.iter().map(|store| format!("--store={store}").into()));
        let (mut reaper, mut watch) =
            process::start(program, argv).await.map_err(|error| error.to_string())?;
        match find_line(&mut reaper, &["flotilla-job"]).await {
            Some((_, id)) if id.is_empty() => Err("sbatch printed no id: cancel its job with scancel".into()),
            Some((_, id)) => Ok(Self { id, dir, reaper }),
            None => Err(watch.failure().await),
        }
    }

    /// Cancels the job, and removes its directory.
    pub(super) async fn cancel(mut self) {
        let _ = self.reaper.shutdown().await;
        let _ = timeout(CANCEL_TIMEOUT, self.reaper.read_to_end(&mut Vec::new())).await;
    }
}

/// Asks Slurm whether it would accept the job, and when it would start.
pub(in crate::run::launch) async fn check(options: &SlurmOptions, program: &Path) -> Result<String, String> {
    let argv = ["sbatch".into()]
        .into_iter()
        .chain(arguments(options))
        .chain(["--test-only".into(), "--wrap=true".into()]);
    let [_, words] = process::output(program, argv.collect(), COMMAND_TIMEOUT).await?;
    let start = words.split_once(" to start at ").and_then(|(_, rest)| rest.split(' ').next());
    Ok(start.map_or_else(
        || "Slurm accepts the job".into(),
        |time| format!("Slurm expects the first to start at {time}"),
    ))
}

/// The user's arguments may replace the first of ours, but not the last.
fn arguments(options: &SlurmOptions) -> impl Iterator<Item = OsString> {
    let array = format!("--array=1-{}", options.pilots);
    let last = ["--parsable".into(), "--no-requeue".into(), "--chdir=/".into(), array];
    ["--job-name=flotilla".to_owned()]
        .into_iter()
        .chain(options.args.iter().cloned())
        .chain(last)
        .map(Into::into)
}

fn lay_out(dir: &Path, copies: &[(String, PathBuf)], file: &PilotFile) -> io::Result<()> {
    fs::create_dir_all(dir.parent().unwrap_or(dir))?;
    DirBuilder::new().mode(0o700).create(dir)?;
    copies.iter().try_for_each(|(platform, copy)| symlink(copy, dir.join(format!("runner-{platform}"))))?;
    fs::write(dir.join("pilot.sh"), PILOT)?;
    file.write(&dir.join("token"))
}

/// Copies a program to where the nodes can run it, unless it is there. It may be rebuilt while pilots wait.
fn copy(binary: &WorkerBinary, dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(&binary.name);
    if path.metadata().is_ok_and(|found| found.len() == binary.size) {
        let _ = File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
        return Ok(path);
    }
    fs::create_dir_all(dir)?;
    for entry in
        fs::read_dir(dir)?.flatten().filter(|it| it.file_name().as_encoded_bytes().starts_with(b"runner-"))
    {
        if entry
            .metadata()
            .and_then(|it| it.modified())
            .is_ok_and(|then| then.elapsed().is_ok_and(|age| age > BINARY_AGE))
        {
            let _ = fs::remove_file(entry.path());
        }
    }
    let partial = path.with_extension(RunId::random().to_string());
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    let copied = fs::copy(&binary.path, &partial)
        .and_then(|_| fs::set_permissions(&partial, executable))
        .and_then(|()| fs::rename(&partial, &path));
    copied.map(|()| path).inspect_err(|_| drop(fs::remove_file(&partial)))
}
