//! Starts a worker over a single ssh connection. The host only needs a POSIX shell.
//!
//! ```text
//!  runner                            host
//!    | <--- flotilla-host SYSTEM MACHINE
//!    | ---- NAME SIZE JOBS [STORE] -->     the program for that platform
//!    | <--- flotilla-send                  only if the host lacks it
//!    | ---- SIZE bytes -------------->
//!    | <--- flotilla-worker                from the program
//! ```

use std::ffi::OsString;
use std::io::Read;
use std::time::Duration;

use flotilla_messages::SshHost;
use flotilla_messages::amount::bytes;
use flotilla_messages::inputs::Hasher;
use flotilla_net::link::{WORKER, find_line};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::binaries::{WorkerBinaries, WorkerBinary, platform};
use super::process::{self, CommandStream, CommandWatch};
use super::{LaunchError, LaunchOptions, SshOptions};

const HOST: &str = "flotilla-host";
const SEND: &str = "flotilla-send";
/// The timeout for connecting and logging in. By default, ssh waits two minutes for a machine that
/// is down.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The exit code that ssh uses for its own errors.
const SSH_ERROR: i32 = 255;

/// The script that runs on the host. The login shell may be csh or fish, so it is sent as a single
/// line with no inner `'`, `!` or `\`.
///
/// The binary is cached in the store if one is configured, because the home directory may be
/// unusable. It is renamed into place only once complete, and its name ends in its checksum, so a
/// copy that is later corrupted is uploaded again. BusyBox may lack `cksum`. Binaries that have not
/// been used for a month are removed.
///
/// Name, size and checksum are easy to forge, so the binary must be owned by the user, and neither
/// its directory nor any ancestor may be writable by other users. Sticky ancestors such as `/tmp`
/// are allowed. New directories have mode 0700, or 0711 for root, whose tests run as another user
/// and need access to the binary and the store.
const SCRIPT: &str = r#"sh -c 'echo flotilla-begun >&2; echo; echo flotilla-host $(uname -sm);
 read -r name size jobs store || { echo "ssh does not forward standard input (StdinNull, -n)" >&2; exit 1; };
 case $store in "~" | "~/"*) store=$HOME${store#?};; esac;
 d=${store:-${XDG_CACHE_HOME:-$HOME/.cache}/flotilla}/bin; new=;
 whole() { [ -O "$1" ] && [ -x "$1" ] && [ $(wc -c <"$1") -eq $size ]; };
 named() { echo "$d/$name-$({ cksum || md5sum; } <"$1" 2>/dev/null | tr -cd 0-9a-f)"; };
 run() { touch "$1" 2>/dev/null; exec "$1" --subcommand=worker --jobs=$jobs ${store:+"--store=$store"}; };
 fail() { rm -f "$new" 2>/dev/null; echo "cannot keep runner in $d$1; set launch.ssh.store to a private directory that has free space and allows execution" >&2; exit 1; };
 private() { set -- "$1" $(ls -ldn "$1");
  [ -O "$1" ] || [ "$4" = 0 ] || fail ": $1 belongs to another user";
  case $2 in ?????w* | ????????w*)
   [ -k "$1" ] && [ ${#1} -lt ${#d} ] || fail ": other users can write to $1 (chmod go-w)";; esac; };
 real=$(umask 077; [ "$(id -u)" = 0 ] && umask 066; mkdir -p "$d" && cd -P "$d" >/dev/null && pwd -P) || fail;
 d=$real; up=$d; while private "${up:-/}"; [ -n "$up" ]; do up=${up%/*}; done;
 for f in "$d/$name"-*; do whole "$f" && [ "$f" = "$(named "$f")" ] && run "$f"; done;
 new=$d/$name.$$; (umask 077; touch "$new") && chmod 755 "$new" || fail;
 [ -x "$new" ] || fail ": programs cannot run there (noexec)";
 find "$d" -name "runner-*" -mtime +30 -exec rm -f {} + 2>/dev/null;
 echo flotilla-send;
 head -c $size >"$new" && whole "$new" && f=$(named "$new") && mv -f "$new" "$f" || fail;
 run "$f"'"#;

/// An ssh session in which the host has reported whether it has the worker binary.
pub(super) struct SshSession {
    stream: CommandStream,
    watch: CommandWatch,
    limit: Duration,
    pub platform: String,
    /// The binary to upload, if the host lacks it.
    pub to_upload: Option<WorkerBinary>,
}

impl SshSession {
    /// Logs in. `limit` is the timeout for each step.
    pub(super) async fn open(
        host: &SshHost,
        options: &LaunchOptions,
        binaries: &WorkerBinaries,
        limit: Duration,
    ) -> Result<Self, LaunchError> {
        let (stream, watch) = process::start(&options.program, argv(host, &options.ssh)).await?;
        let mut session = Self {
            stream,
            watch,
            limit: limit.min(LOGIN_TIMEOUT),
            platform: String::new(),
            to_upload: None,
        };
        let uname = session
            .wait_for_login()
            .await
            .map_err(|error| with_hint(error, host))?;
        session.limit = limit;
        session.platform = platform(&uname);
        let binary = binaries.get(&session.platform).await?;
        let jobs = host.jobs.map_or(0, u16::from);
        let store = options.ssh.store.as_deref().unwrap_or_default();
        session
            .send(format!("{} {} {jobs} {store}\n", binary.name, binary.size).as_bytes())
            .await?;
        let (answer, _) = session
            .wait_for_marker(&[SEND, WORKER])
            .await
            .map_err(|error| with_hint(error, host))?;
        session.to_upload = (answer == SEND).then_some(binary);
        Ok(session)
    }

    /// Uploads the binary if necessary, waits for the worker's greeting, and returns its stream.
    pub(super) async fn start(
        mut self,
        host: &SshHost,
        notify: &dyn Fn(String),
    ) -> Result<CommandStream, LaunchError> {
        let Some(binary) = self.to_upload.take() else {
            return Ok(self.stream);
        };
        notify(format!(
            "is receiving this version of runner ({})",
            bytes(binary.size)
        ));
        let unreadable = LaunchError::file("read", &binary.path);
        let mut file = flotilla_os::open(&binary.path).map_err(&unreadable)?;
        let mut buffer = vec![0; 64 << 10];
        let mut hasher = Hasher::new();
        let mut left = binary.size;
        while left > 0 {
            let piece = &mut buffer[..left.min(64 << 10) as usize];
            file.read_exact(piece).map_err(&unreadable)?;
            hasher.update(piece);
            left -= piece.len() as u64;
            // Withhold the last chunk, or the host would cache the wrong content under this name.
            if left == 0 && !binary.has_digest(hasher.digest()) {
                return Err(LaunchError::BinaryChanged(binary.path.clone()));
            }
            self.send(piece).await?;
        }
        self.wait_for_marker(&[WORKER])
            .await
            .map_err(|error| with_hint(error, host))?;
        Ok(self.stream)
    }

    /// Waits for the script's first line, and returns the `uname` output that it contains.
    async fn wait_for_login(&mut self) -> Result<String, LaunchError> {
        match self.wait_for_marker(&[HOST]).await {
            Ok((_, uname)) => Ok(uname),
            // The login succeeded, but the script did not start. Say so, because the only output
            // may be a login banner, which would not explain the failure.
            Err(error)
                if self
                    .watch
                    .status()
                    .is_some_and(|status| status.code() != Some(SSH_ERROR)) =>
            {
                Err(LaunchError::Failed(format!(
                    "the login ended without running the command: {error}"
                )))
            }
            Err(error) => Err(error),
        }
    }

    async fn wait_for_marker(
        &mut self,
        markers: &[&'static str],
    ) -> Result<(&'static str, String), LaunchError> {
        match timeout(self.limit, find_line(&mut self.stream, markers)).await {
            Ok(Ok(line)) => Ok(line),
            Ok(Err(stdout)) => Err(LaunchError::Failed(self.watch.explain_exit(&stdout).await)),
            Err(_) => Err(self.timeout_error()),
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), LaunchError> {
        match timeout(self.limit, self.stream.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(LaunchError::Failed(self.watch.explain_exit(&[]).await)),
            Err(_) => Err(self.timeout_error()),
        }
    }

    fn timeout_error(&self) -> LaunchError {
        LaunchError::SshTimeout(self.limit).with_output(self.watch.stderr_tail())
    }
}

fn argv(host: &SshHost, options: &SshOptions) -> Vec<OsString> {
    // If an option is given twice, ssh uses the first value, so the user's arguments win. As a master,
    // it would take the user's other sessions down when the run ends. It still uses a master that is open.
    let default_options = "-T -a -x -o BatchMode=yes -o ClearAllForwardings=yes -o ControlMaster=no -o RemoteCommand=none";
    let mut args = vec![options.program.clone().unwrap_or_else(|| "ssh".into())];
    args.extend(
        options
            .args
            .iter()
            .cloned()
            .chain(default_options.split(' ').map(String::from)),
    );
    args.extend(host.port.map(|port| format!("-p{port}")));
    args.extend([
        "--".into(),
        host.destination.clone(),
        SCRIPT.replace('\n', ""),
    ]);
    args.into_iter().map(OsString::from).collect()
}

/// Adds a hint to the error if the output of ssh or the host indicates a known problem.
fn with_hint(error: LaunchError, host: &SshHost) -> LaunchError {
    let advice = advice(&error.to_string(), host);
    error.with_advice(advice)
}

fn advice(output: &str, host: &SshHost) -> Option<String> {
    let port = host
        .port
        .map(|port| format!("-p {port} "))
        .unwrap_or_default();
    let host = format!("{port}{}", host.destination);
    if output.contains("Host key verification failed") {
        Some(format!(
            "its host key is unknown or has changed: check it with `ssh {host}`"
        ))
    } else if output.contains("Permission denied (") {
        Some(format!(
            "runner cannot enter a password: use a key (`ssh-copy-id {host}`) or an open ControlMaster"
        ))
    } else if output.contains("GLIBC_")
        || output.contains(": not found") && output.contains("/runner-")
    {
        Some(
            "this build of runner does not run there: put a compatible one in the launch.worker-binaries directory"
                .into(),
        )
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_never_becomes_a_master() {
        let words = argv(&"board".parse().unwrap(), &SshOptions::default());
        assert!(
            words
                .windows(2)
                .any(|pair| pair == ["-o", "ControlMaster=no"])
        );
    }

    #[test]
    fn the_script_has_nothing_that_csh_or_fish_would_expand() {
        let words = argv(&"ada@board:22".parse().unwrap(), &SshOptions::default());
        let [.., port, _, destination, script] = &words[..] else {
            unreachable!()
        };
        assert_eq!([port, destination], ["-p22", "ada@board"]);
        let quoted = script
            .to_str()
            .unwrap()
            .strip_circumfix("sh -c '", '\'')
            .unwrap();
        assert!(!quoted.contains(['\'', '!', '\\', '\n']));
    }
}
