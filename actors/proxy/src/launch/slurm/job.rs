//! Prepares, submits and cancels the Slurm job that runs the pilots.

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

use crate::launch::binaries::{WorkerBinaries, WorkerBinary};
use crate::launch::process::{self, CommandStream};
use crate::launch::{LaunchError, SlurmOptions};

/// The timeout for Slurm commands, which retry for a while if the controller is down.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a finishing run waits for the cancellation. After that, it continues in the background.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);
/// Copies of the binary that have not been used for this long are removed.
const MAX_UNUSED_TIME: Duration = Duration::from_hours(30 * 24);

/// The group-write and world-write permission bits.
const GROUP_OR_OTHERS_WRITE: u32 = 0o022;
/// The sticky bit: only an entry's owner can remove or rename it, as in `/tmp`.
const STICKY: u32 = 0o1000;

/// The reaper script, which takes the job directory and the `sbatch` arguments. It cancels the job
/// when its standard input is closed. It also submits the job, so there is no window in which a
/// dying runner could leak it.
///
/// Sites wrap `sbatch` in scripts that print extra output, drop `--parsable`, or fail after
/// submitting, so the id may appear on any line and in either format. If there are several ids,
/// none is used, to avoid cancelling the wrong job.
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
  [ $status -ne 0 ] || echo "cannot determine the job id: find it with squeue, and cancel it with scancel"
fi
rm -rf "$dir" || { exec >&- 2>&-; sleep 30; rm -rf "$dir"; }
"#;

/// The batch script, which takes the job directory and additional worker options. The runner is
/// listening before any pilot is submitted, so a pilot that cannot reach it releases its node
/// quickly.
///
/// Unless the first option is `--store`, the inputs go to a temporary directory, because a copy for
/// each pilot would exhaust the quota of a shared home. The SIGTERM of `scancel` may arrive while
/// that directory is being removed.
const PILOT: &str = r#"#!/bin/sh
dir=$1; shift
platform=$(uname -m)-$(uname -s | tr A-Z a-z)
[ -x "$dir/runner-$platform" ] || { echo "there is no runner for $platform (launch.worker-binaries)"; exit 1; }
worker() {
  exec "$dir/runner-$platform" --subcommand=worker --join-secret-file="$dir/token" --join-wait=10 \
    --pilot="$SLURM_ARRAY_TASK_ID" --jobs="${SLURM_CPUS_ON_NODE:-1}" "$@"
}
case $1 in --store=*) worker "$@" ;; esac

temporary=
make_temporary() {
  temporary=$(mktemp -d "$1.XXXXXX") && touch "$temporary/program" && chmod u+x "$temporary/program" ||
    { echo "cannot write to ${1%/*}: set launch.slurm.store"; exit 1; }
}
trap 'trap "" HUP INT TERM; [ -z "$temporary" ] || { chmod -R u+rwX "$temporary"; rm -rf "$temporary"; }' EXIT
trap 'trap "" HUP INT TERM; kill $! 2>/dev/null; wait; exit 1' HUP INT TERM
make_temporary "${TMPDIR:-/tmp}/flotilla"
# Engines cannot start from a noexec mount, and files in memory count towards the job's limit.
if [ ! -x "$temporary/program" ] || stat -f -c %T "$temporary" | grep -qxE 'tmpfs|ramfs'; then
  rm -rf "$temporary"
  make_temporary "$dir"
fi
# Root's tests run as another user.
[ "$(id -u)" != 0 ] || chmod o+x "$temporary"
worker --store="$temporary/store" "$@" &
wait $!
"#;

/// A submitted job. Dropping it cancels the job.
pub(super) struct SlurmJob {
    /// As `sbatch --parsable` prints it: `ID` or `ID;CLUSTER`.
    pub id: String,
    /// The directory with the token and the logs.
    pub dir: PathBuf,
    reaper: CommandStream,
}

impl SlurmJob {
    /// Submits the pilots, which will connect to `addresses`. `program` is the current executable.
    pub(super) async fn submit(
        options: &SlurmOptions,
        program: &Path,
        binaries: &WorkerBinaries,
        secret: &JoinSecret,
        addresses: &[String],
    ) -> Result<Self, LaunchError> {
        which::which("sbatch").map_err(|_| LaunchError::NoProgram("sbatch".into()))?;
        for name in ["bin", "slurm"] {
            let dir = options.directory.join(name);
            create_and_check_private(&dir).map_err(|error| {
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
            Err(stdout) => Err(LaunchError::Failed(watch.explain_exit(&stdout).await)),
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
    let [_, stderr] = process::run_to_completion(program, argv.collect(), COMMAND_TIMEOUT).await?;
    let start = stderr
        .split_once(" to start at ")
        .and_then(|(_, rest)| rest.split(' ').next());
    Ok(start.map_or_else(
        || "Slurm accepts the job".into(),
        |time| format!("Slurm expects the first pilot to start at {time}"),
    ))
}

/// Wraps a command in `env` to unset variables that would hide the job from `squeue` and `scancel`,
/// delay its id, or redirect its log. Other `sbatch` variables are kept, because sites use them to
/// select the account and partition.
pub(super) fn with_plain_environment(command: &[&str]) -> Vec<OsString> {
    let mut argv = vec!["env".into()];
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        let is_filter = text.starts_with("SQUEUE_") || text.starts_with("SCANCEL_");
        // Slurm exports the environment to its nodes, and these may hold a token.
        let is_setting = text.starts_with("FLOTILLA_RUNNER__");
        if is_filter || is_setting || name == "SBATCH_WAIT" || name == "SBATCH_ERROR" {
            argv.extend(["-u".into(), name]);
        }
    }
    argv.extend(command.iter().map(OsString::from));
    argv
}

/// Returns the `sbatch` arguments. The user's arguments can override the job name, but not the
/// options that are appended after them.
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

/// Creates the job directory, with links to the binaries, the batch script and the join secret.
fn lay_out(dir: &Path, copies: &[(String, PathBuf)], secret: &JoinSecret) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(dir)?;
    copies
        .iter()
        .try_for_each(|(platform, copy)| symlink(copy, dir.join(format!("runner-{platform}"))))?;
    flotilla_os::replace(&dir.join("pilot.sh"), PILOT.as_bytes())?;
    secret.write(&dir.join("token"))
}

/// Copies a binary to where the nodes can run it, unless a valid copy already exists. A copy is
/// needed because the original may be rebuilt while pilots are queued.
fn copy(binary: &WorkerBinary, dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(&binary.name);
    // If another user owned the file, they could modify it after the digest check.
    let is_ours = path
        .symlink_metadata()
        .is_ok_and(|found| other_owner(&found).is_none());
    let read_digest = || flotilla_os::open(&path).and_then(|mut file| digest_of(&mut file));
    if is_ours
        && read_digest().is_ok_and(|digest| binary.has_digest(digest))
        && which::which(&path).is_ok()
    {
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

/// Removes copies of the binary that have not been used for [`MAX_UNUSED_TIME`].
fn remove_old_copies(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)?.flatten() {
        let is_copy = entry.file_name().as_encoded_bytes().starts_with(b"runner-");
        let last_used = entry.metadata().and_then(|found| found.modified());
        let is_old =
            last_used.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > MAX_UNUSED_TIME));
        if is_copy
            && is_old
            && let Err(error) = fs::remove_file(entry.path())
        {
            log::debug!("cannot remove {}: {error}", entry.path().display());
        }
    }
    Ok(())
}

/// Creates a directory unless it exists, and checks that only this user and root can replace the
/// user's files in it.
fn create_and_check_private(dir: &Path) -> io::Result<()> {
    // When root runs tests, they run as another user, who needs access to the binary and the store.
    let mode = if guest_user().is_some() { 0o711 } else { 0o700 };
    DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    check_path(dir)
}

/// Checks that no other user can modify `path` or its ancestors. Each symlink is checked as well as
/// its target, because the nodes use the configured path rather than the canonical one.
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
        } else if found.mode() & GROUP_OR_OTHERS_WRITE != 0 && found.mode() & STICKY == 0 {
            return Err(io::Error::other(format!(
                "other users can write to {} (chmod go-w)",
                part.display()
            )));
        }
    }
    Ok(())
}
