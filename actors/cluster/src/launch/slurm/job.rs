//! The job of a run's pilots: its directory, its submission, and its cancellation.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_net::join::JoinSecret;
use flotilla_net::link::find_line;
use flotilla_os::WriteRoot;
use flotilla_os::files::other_owner;
use flotilla_os::process::RunId;
use flotilla_sandbox::confine::guest_user;
use flotilla_store::digest_of;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::launch::binaries::{Binaries, WorkerBinary};
use crate::launch::process::{self, CommandStream};
use crate::launch::{LaunchError, SlurmOptions};

/// The maximum time for a command of Slurm. They try for a while to reach a controller that is down.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the end of a run waits for the cancellation, which goes on without it.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);
/// Copies of the program that were not used for this long are removed.
const BINARY_AGE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The bits of a mode that let the group or everybody write.
const OTHERS_WRITE: u32 = 0o022;
/// The bit of a mode with which only its owner can remove or rename an entry, as in `/tmp`.
const STICKY: u32 = 0o1000;

/// The reaper of the job, with the directory and the arguments of `sbatch`. It submits the job itself, so there is no
/// moment in which the death of the runner would leave it behind. It cancels the job when its input ends.
///
/// Sites wrap `sbatch` in scripts that print more, drop `--parsable`, or fail after the submission. So the id may be on any
/// line, in either form. If there are several, none is taken: it may be that of another job.
const REAPER: &str = r#"
trap '' HUP INT TERM PIPE
dir=$1; shift
said=$(sbatch "$@" </dev/null); status=$?
job=$(printf '%s\n' "$said" | sed -nE -e "s/$(printf '\033')[[][0-9;]*m//g" -e 's/ on cluster /;/' \
  -e 's/^[[:space:]]*([0-9]+(;[[:alnum:]_.-]+)?)[[:space:]]*$/\1/p' \
  -e 's/.*Submitted batch job ([0-9]+(;[[:alnum:]_.-]+)?).*/\1/p' | sort -u)
if [ $(echo "$job" | wc -w) -eq 1 ]; then
  echo "flotilla-job $job"
  read -r _
  case $job in *';'*) set -- "--clusters=${job#*;}" "${job%%;*}" ;; *) set -- "$job" ;; esac
  for pause in 2 10 60 300 0; do scancel --quiet "$@" && break; sleep $pause; done
else
  printf '%s\n' "$said"
  [ $status -ne 0 ] || echo "cannot tell the id of the job: find it with squeue, and cancel it with scancel"
fi
rm -rf "$dir" || { exec >&- 2>&-; sleep 30; rm -rf "$dir"; }
"#;

/// The batch script, with the directory and more options of the worker. The runner listens before a pilot is submitted, so
/// a pilot that finds none does not keep its node for long.
const PILOT: &str = r#"#!/bin/sh
dir=$1; shift
platform=$(uname -m)-$(uname -s | tr A-Z a-z)
[ -x "$dir/runner-$platform" ] || { echo "there is no runner for $platform (launch.worker-binaries)"; exit 1; }
exec "$dir/runner-$platform" --subcommand=worker --join-secret-file="$dir/token" --join-wait=10 \
  --pilot="$SLURM_ARRAY_TASK_ID" --jobs="${SLURM_CPUS_ON_NODE:-1}" "$@"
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
    /// Submits the pilots, which join at these `addresses`. `program` is this program.
    pub(super) async fn submit(
        options: &SlurmOptions,
        program: &Path,
        binaries: &Binaries,
        secret: &JoinSecret,
        addresses: &[String],
    ) -> Result<Self, LaunchError> {
        which::which("sbatch").map_err(|_| LaunchError::NoProgram("sbatch".into()))?;
        for name in ["bin", "slurm"] {
            let dir = options.directory.join(name);
            make_private(&dir).map_err(|error| {
                LaunchError::file("use", &dir)(error)
                    .with_advice(Some("or set launch.slurm.directory".into()))
            })?;
        }
        let mut copies = Vec::new();
        for platform in binaries.platforms() {
            let binary = binaries.get(&platform).await?;
            let dir = options.directory.join("bin");
            let target = dir.clone();
            let copied = tokio::task::spawn_blocking(move || copy(&binary, &target)).await;
            let copied = copied.map_err(io::Error::from).flatten();
            copies.push((
                platform,
                copied.map_err(LaunchError::file("copy runner to", &dir))?,
            ));
        }
        let dir = options
            .directory
            .join("slurm")
            .join(RunId::random().to_string());
        if let Err(error) = lay_out(&dir, &copies, secret) {
            if let Err(error) = fs::remove_dir_all(&dir) {
                log::debug!("cannot remove {}: {error}", dir.display());
            }
            return Err(LaunchError::file("write to", &dir)(error));
        }
        let mut argv = with_plain_environment(&["/bin/sh", "-c", REAPER, "flotilla-slurm-reaper"]);
        argv.extend([dir.clone().into()].into_iter().chain(arguments(options)));
        let logs = format!(
            "--output={}/%a.log",
            dir.display().to_string().replace('%', "%%")
        );
        argv.extend([
            logs.into(),
            "--open-mode=append".into(),
            dir.join("pilot.sh").into(),
            dir.clone().into(),
        ]);
        argv.extend(
            options
                .store
                .iter()
                .map(|store| format!("--store={store}").into()),
        );
        argv.extend(addresses.iter().map(|at| format!("--join={at}").into()));
        let (mut reaper, mut watch) = process::start(program, argv).await?;
        match find_line(&mut reaper, &["flotilla-job"]).await {
            Ok((_, id)) => Ok(Self { id, dir, reaper }),
            Err(stdout) => Err(LaunchError::Failed(watch.failure(&stdout).await)),
        }
    }

    /// Cancels the job, and removes its directory.
    pub(super) async fn cancel(mut self) {
        if let Err(error) = self.reaper.shutdown().await {
            log::debug!("the reaper of Slurm job {} is gone: {error}", self.id);
        }
        let ended = timeout(CANCEL_TIMEOUT, self.reaper.read_to_end(&mut Vec::new())).await;
        log::debug!("the cancellation of Slurm job {}: {ended:?}", self.id);
    }
}

/// Asks Slurm whether it would accept the job, and when it would start.
pub(in crate::launch) async fn check(
    options: &SlurmOptions,
    program: &Path,
) -> Result<String, LaunchError> {
    let argv = ["sbatch".into()]
        .into_iter()
        .chain(arguments(options))
        .chain(["--test-only".into(), "--wrap=true".into()]);
    let [_, words] = process::output(program, argv.collect(), COMMAND_TIMEOUT).await?;
    let start = words
        .split_once(" to start at ")
        .and_then(|(_, rest)| rest.split(' ').next());
    Ok(start.map_or_else(
        || "Slurm accepts the job".into(),
        |time| format!("Slurm expects the first to start at {time}"),
    ))
}

/// Returns a command without the user's variables that hide a job from `squeue` and `scancel`, delay its id, or divert its
/// log. Other variables of `sbatch` stay: sites choose the account and the partition with them.
pub(super) fn with_plain_environment(words: &[&str]) -> Vec<OsString> {
    let mut argv = vec!["env".into()];
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        let is_filter = text.starts_with("SQUEUE_") || text.starts_with("SCANCEL_");
        if is_filter || name == "SBATCH_WAIT" || name == "SBATCH_ERROR" {
            argv.extend(["-u".into(), name]);
        }
    }
    argv.extend(words.iter().map(OsString::from));
    argv
}

/// The user's arguments may replace the first of ours, but not the last.
fn arguments(options: &SlurmOptions) -> impl Iterator<Item = OsString> {
    let array = format!("--array=1-{}", options.pilots);
    let last = [
        "--parsable".into(),
        "--no-requeue".into(),
        "--chdir=/".into(),
        array,
    ];
    ["--job-name=flotilla".to_owned()]
        .into_iter()
        .chain(options.args.iter().cloned())
        .chain(last)
        .map(Into::into)
}

fn lay_out(dir: &Path, copies: &[(String, PathBuf)], secret: &JoinSecret) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(dir)?;
    copies
        .iter()
        .try_for_each(|(platform, copy)| symlink(copy, dir.join(format!("runner-{platform}"))))?;
    flotilla_os::replace(&dir.join("pilot.sh"), PILOT.as_bytes())?;
    secret.write(&dir.join("token"))
}

/// Copies a program to where the nodes can run it, unless a sound copy is there. It may be rebuilt while pilots wait.
fn copy(binary: &WorkerBinary, dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(&binary.name);
    // Another user could change a file of theirs after its digest was checked.
    let is_ours = path
        .symlink_metadata()
        .is_ok_and(|found| other_owner(&found).is_none());
    let content = || flotilla_os::open(&path).and_then(|mut file| digest_of(&mut file));
    if is_ours && content().is_ok_and(|digest| binary.has(digest)) && which::which(&path).is_ok() {
        if let Err(error) =
            flotilla_os::open(&path).and_then(|file| file.set_modified(SystemTime::now()))
        {
            log::debug!("cannot record the use of {}: {error}", path.display());
        }
        return Ok(path);
    }
    remove_old_copies(dir)?;
    let programs = WriteRoot::open(dir)?;
    let mut draft = programs.draft(binary.name.as_ref(), 0o700)?;
    io::copy(&mut flotilla_os::open(&binary.path)?, &mut draft.file)?;
    draft
        .file
        .set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
    draft.replace()?;
    Ok(path)
}

/// Removes the copies of the program that have not been used for [`BINARY_AGE`].
fn remove_old_copies(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)?.flatten() {
        let is_copy = entry.file_name().as_encoded_bytes().starts_with(b"runner-");
        let used = entry.metadata().and_then(|found| found.modified());
        let is_old = used.is_ok_and(|used| used.elapsed().is_ok_and(|age| age > BINARY_AGE));
        if is_copy
            && is_old
            && let Err(error) = fs::remove_file(entry.path())
        {
            log::debug!("cannot remove {}: {error}", entry.path().display());
        }
    }
    Ok(())
}

/// Creates a directory unless it exists, and checks that only this user and root can replace the user's files in it.
fn make_private(dir: &Path) -> io::Result<()> {
    // The tests of root run as another user, who must reach the program and the store.
    let mode = if guest_user().is_some() { 0o711 } else { 0o700 };
    DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    check_path(dir)
}

/// Links are checked rather than resolved, because the nodes may know the directory only by the path that was given.
fn check_path(path: &Path) -> io::Result<()> {
    for part in path.ancestors() {
        let found = part.symlink_metadata()?;
        if other_owner(&found).is_some() {
            return Err(io::Error::other(format!(
                "{} belongs to another user",
                part.display()
            )));
        }
        if found.is_symlink() {
            check_path(&part.with_file_name(fs::read_link(part)?))?;
        } else if found.mode() & OTHERS_WRITE != 0 && found.mode() & STICKY == 0 {
            return Err(io::Error::other(format!(
                "other users can write to {} (chmod go-w)",
                part.display()
            )));
        }
    }
    Ok(())
}
