//! Parses the hosts given to `--ssh`. This is available on all systems, because the configuration
//! is read even where ssh is not used.

use std::num::NonZeroU16;
use std::str::FromStr;

use crate::host_port::split_port;

/// A host for ssh, written `[USER@]HOST[:PORT][*JOBS]`. An IPv6 address needs brackets if a port
/// follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshHost {
    /// `[USER@]HOST`, as passed to ssh.
    pub destination: String,
    /// The port. `None` uses ssh's configuration.
    pub port: Option<NonZeroU16>,
    /// The number of concurrent tests. `None` means one per processor.
    pub jobs: Option<NonZeroU16>,
}

impl FromStr for SshHost {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_prefix("ssh://");
        let (login, jobs) = text
            .split_once('*')
            .map_or((text, None), |(login, jobs)| (login, Some(jobs)));
        let (user, host) = login.split_at(login.rfind('@').map_or(0, |at| at + 1));
        let (host, port) = split_port(host);
        let destination = format!("{user}{host}");
        if host.is_empty() || user == "@" || user.starts_with('-') || host.starts_with('-') {
            return Err("expected [USER@]HOST[:PORT][*JOBS]");
        }
        // ssh interpolates these names into shell commands, such as a ProxyCommand.
        if !destination
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "._@:%-".contains(letter))
        {
            return Err("USER and HOST may only contain letters, digits and ._@:%-");
        }
        let number =
            |text: Option<&str>, wrong| text.map(str::parse).transpose().map_err(|_| wrong);
        Ok(Self {
            destination,
            port: number(port, "the port must be a number from 1 to 65535")?,
            jobs: number(jobs, "the number of jobs must be from 1 to 65535")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_a_user_a_port_and_jobs() {
        let read = |text: &str| {
            let SshHost {
                destination,
                port,
                jobs,
            } = text.parse().ok()?;
            Some(format!(
                "{destination} {} {}",
                port.map_or(0, NonZeroU16::get),
                jobs.map_or(0, NonZeroU16::get)
            ))
        };
        for (text, expected) in [
            ("board", "board 0 0"),
            ("a@b@board:22*4", "a@b@board 22 4"),
            ("::1*2", "::1 0 2"),
            ("ada@[::1]:2222", "ada@::1 2222 0"),
        ] {
            assert_eq!(read(text).as_deref(), Some(expected));
        }
        for text in [
            "",
            "ada@",
            "@a",
            "-oProxyCommand=x",
            "a b",
            "a:",
            "a:x",
            "a*0",
            "a*",
            "[::1]2",
            "[::1",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
