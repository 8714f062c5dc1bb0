//! Starts a worker by ssh, over one connection. The host needs a POSIX shell and nothing else.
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

use super::binaries::{Binaries, WorkerBinary, platform};
use super::process::{self, CommandStream, CommandWatch};
use super::{LaunchError, LaunchOptions, SshOptions};

const HOST: &str = "flotilla-host";
const SEND: &str = "flotilla-send";
/// The maximum time to connect and log in. By itself, ssh waits two minutes for a machine that is off.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The exit code of ssh for an error of its own.
const SSH_ERROR: i32 = 255;

/// What the host runs. The login shell may be csh or fish, so this is one line without `'`, `!` and `\`.
///
/// The program is kept in the store, if one is named, because the home may be unusable. It gets its name only once it is
/// complete, and that name ends in its checksum, so a copy that was damaged later is sent again. BusyBox may lack
/// `cksum`. Programs that were not used for a month are removed.
///
/// Name, size and checksum are easy to forge, so the program must be the user's own, and no other user may be able to
/// write to its directory or to one above. A sticky one such as `/tmp` may be above. New directories have mode 0700, or
/// 0711 for root, whose tests run as another user and must reach the program and the store.
const SCRIPT: &str = r#"sh -c 'echo flotilla-begun >&2; echo; echo flotilla-host $(uname -sm);
 read -r name size jobs store || { echo "ssh gives the command no input (StdinNull, -n)" >&2; exit 1; };
 case $store in "~" | "~/"*) store=$HOME${store#?};; esac;
 d=${store:-${XDG_CACHE_HOME:-$HOME/.cache}/flotilla}/bin; new=;
 whole() { [ -O "$1" ] && [ -x "$1" ] && [ $(wc -c <"$1") -eq $size ]; };
 named() { echo "$d/$name-$({ cksum || md5sum; } <"$1" 2>/dev/null | tr -cd 0-9a-f)"; };
 run() { touch "$1" 2>/dev/null; exec "$1" --subcommand=worker --jobs=$jobs ${store:+"--store=$store"}; };
 fail() { rm -f "$new" 2>/dev/null; echo "cannot keep runner in $d$1; set launch.ssh.store to a private directory that has room and where programs can run" >&2; exit 1; };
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

/// A host that has said whether it has the program.
pub(super) struct SshSession {
    stream: CommandStream,
    watch: CommandWatch,
    limit: Duration,
    pub platform: String,
    /// The program, if the host lacks it.
    pub lacks: Option<WorkerBinary>,
}

impl SshSession {
    /// Logs in. `limit` is the time for each step.
    pub(super) async fn open(
        host: &SshHost,
        options: &LaunchOptions,
        binaries: &Binaries,
        limit: Duration,
    ) -> Result<Self, LaunchError> {
        let (stream, watch) = process::start(&options.program, argv(host, &options.ssh)).await?;
        let mut session = Self {
            stream,
            watch,
            limit: limit.min(LOGIN_TIMEOUT),
            platform: String::new(),
            lacks: None,
        };
        let uname = session
            .logged_in()
            .await
            .map_err(|error| explained(error, host))?;
        session.limit = limit;
        session.platform = platform(&uname);
        let binary = binaries.get(&session.platform).await?;
        let jobs = host.jobs.map_or(0, u16::from);
        let store = options.ssh.store.as_deref().unwrap_or_default();
        session
            .send(format!("{} {} {jobs} {store}\n", binary.name, binary.size).as_bytes())
            .await?;
        let (answer, _) = session
            .line(&[SEND, WORKER])
            .await
            .map_err(|error| explained(error, host))?;
        session.lacks = (answer == SEND).then_some(binary);
        Ok(session)
    }

    /// Sends the program if the host lacks it. Returns the stream of a worker that has greeted.
    pub(super) async fn start(
        mut self,
        host: &SshHost,
        tell: &dyn Fn(String),
    ) -> Result<CommandStream, LaunchError> {
        let Some(binary) = self.lacks.take() else {
            return Ok(self.stream);
        };
        tell(format!(
            "gets this version of runner ({})",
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
            // The host would keep other content under this name.
            if left == 0 && !binary.has(hasher.digest()) {
                return Err(LaunchError::BinaryChanged(binary.path.clone()));
            }
            self.send(piece).await?;
        }
        self.line(&[WORKER])
            .await
            .map_err(|error| explained(error, host))?;
        Ok(self.stream)
    }

    /// Waits for the first line of the script. Returns the output of `uname` in it.
    async fn logged_in(&mut self) -> Result<String, LaunchError> {
        match self.line(&[HOST]).await {
            Ok((_, uname)) => Ok(uname),
            // A banner may be all that was printed, and would be no reason by itself.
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

    async fn line(
        &mut self,
        words: &[&'static str],
    ) -> Result<(&'static str, String), LaunchError> {
        match timeout(self.limit, find_line(&mut self.stream, words)).await {
            Ok(Ok(line)) => Ok(line),
            Ok(Err(stdout)) => Err(LaunchError::Failed(self.watch.failure(&stdout).await)),
            Err(_) => Err(self.late()),
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), LaunchError> {
        match timeout(self.limit, self.stream.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(LaunchError::Failed(self.watch.failure(&[]).await)),
            Err(_) => Err(self.late()),
        }
    }

    fn late(&self) -> LaunchError {
        LaunchError::SshTimeout(self.limit).with_words(self.watch.last_words())
    }
}

fn argv(host: &SshHost, options: &SshOptions) -> Vec<OsString> {
    // Of two values for one option, ssh takes the first: the user's.
    let own = "-T -a -x -o BatchMode=yes -o ClearAllForwardings=yes -o RemoteCommand=none";
    let mut words = vec![options.program.clone().unwrap_or_else(|| "ssh".into())];
    words.extend(
        options
            .args
            .iter()
            .cloned()
            .chain(own.split(' ').map(String::from)),
    );
    words.extend(host.port.map(|port| format!("-p{port}")));
    words.extend([
        "--".into(),
        host.destination.clone(),
        SCRIPT.replace('\n', ""),
    ]);
    words.into_iter().map(OsString::from).collect()
}

/// Adds what the user can do about the last words of ssh, or of the host.
fn explained(error: LaunchError, host: &SshHost) -> LaunchError {
    let advice = advice(&error.to_string(), host);
    error.with_advice(advice)
}

fn advice(words: &str, host: &SshHost) -> Option<String> {
    let port = host
        .port
        .map(|port| format!("-p {port} "))
        .unwrap_or_default();
    let host = format!("{port}{}", host.destination);
    if words.contains("Host key verification failed") {
        Some(format!(
            "its host key is unknown or has changed: check it with `ssh {host}`"
        ))
    } else if words.contains("Permission denied (") {
        Some(format!(
            "runner cannot type a password: use a key (`ssh-copy-id {host}`) or an open ControlMaster"
        ))
    } else if words.contains("GLIBC_")
        || words.contains(": not found") && words.contains("/runner-")
    {
        Some(
            "this build of runner does not run there: put one that does into the directory of launch.worker-binaries"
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
    fn the_script_has_nothing_that_csh_or_fish_would_expand() {
        let words = argv(&"ada@board:22".parse().unwrap(), &SshOptions::default());
        let [.., port, _, destination, script] = &words[..] else {
            unreachable!()
        };
        assert_eq!([port, destination], ["-p22", "ada@board"]);
        let quoted = script
            .to_str()
            .unwrap()
            .strip_prefix("sh -c '")
            .unwrap()
            .strip_suffix('\'')
            .unwrap();
        assert!(!quoted.contains(['\'', '!', '\\', '\n']));
    }
}
