//! The protocol of the fork server in V8's unit tests (V8 15.7
//! `test/unittests/run-all-unittests.cc`).
//!
//! Started with `--fork-server`, the program reads one GoogleTest filter per line from stdin. It
//! runs each in a fork of itself, and then prints `RES CODE STDOUT_BYTES STDERR_BYTES`, a line
//! break, and the fork's two outputs. A negative CODE is a signal. If its input ends, the server
//! kills its fork and exits.

use std::ops::Range;

use crate::untrusted::{SHORT, untrusted_text};
use crate::warm::PersistentProcessError;
use crate::{CommandArg, TestCase};

const FILTER_OPTION: &str = "--gtest_filter=";
/// An exclusive upper bound on the length in bytes of a response's first line.
pub const MAX_HEADER: usize = 64;

/// How a test runs in a fork server.
#[derive(Debug, PartialEq, Eq)]
pub struct ForkRequest<'a> {
    /// The arguments that start the server.
    pub server_args: Vec<CommandArg>,
    /// The line that selects the test.
    pub filter: &'a str,
}

impl<'a> ForkRequest<'a> {
    /// Splits a test's command into the server's arguments and the filter. Returns `None` if the
    /// test needs its own process, according to the rules in V8's `command.py`.
    pub fn of(case: &'a TestCase) -> Option<Self> {
        if !case.has_fork_server || !case.prefix.is_empty() {
            return None;
        }
        let mut server_args = vec![CommandArg::Text("--fork-server".into())];
        let mut filters = Vec::new();
        for arg in &case.args {
            if let CommandArg::Text(text) = arg
                && let Some(filter) = text.strip_prefix(FILTER_OPTION)
            {
                filters.push(filter);
            } else {
                server_args.push(arg.clone());
            }
        }
        match filters[..] {
            [filter] if !filter.is_empty() => Some(Self {
                server_args,
                filter,
            }),
            _ => None,
        }
    }
}

/// A complete response of a fork server.
#[derive(Debug, PartialEq, Eq)]
pub struct ForkResponse {
    /// The fork's exit code, or the negated number of the signal that killed it.
    pub code: i32,
    /// The byte range of the fork's standard output in the response.
    pub stdout: Range<usize>,
    /// The byte range of the fork's standard error in the response.
    pub stderr: Range<usize>,
}

impl ForkResponse {
    /// Parses what a server has printed since a request. Returns `None` if more is to come.
    ///
    /// # Errors
    /// [`PersistentProcessError::WrongResponse`] if `printed` is neither a single response nor a
    /// prefix of one, or if the response announces more than `max_output` bytes.
    pub fn parse(
        printed: &[u8],
        max_output: usize,
    ) -> Result<Option<Self>, PersistentProcessError> {
        let start = &printed[..printed.len().min(MAX_HEADER)];
        let wrong = || PersistentProcessError::WrongResponse(untrusted_text(start, SHORT));
        let Some(end) = start.iter().position(|byte| *byte == b'\n') else {
            let may_become_header =
                start.len() < MAX_HEADER && start.iter().zip(b"RES ").all(|(a, b)| a == b);
            return if may_become_header {
                Ok(None)
            } else {
                Err(wrong())
            };
        };
        let response = Self::from_header(&start[..end], max_output).ok_or_else(wrong)?;
        if printed.len() > response.stderr.end {
            return Err(wrong());
        }
        Ok((printed.len() == response.stderr.end).then_some(response))
    }

    fn from_header(header: &[u8], max_output: usize) -> Option<Self> {
        let fields: Vec<&str> = str::from_utf8(header).ok()?.split(' ').collect();
        let ["RES", code, stdout_len, stderr_len] = fields[..] else {
            return None;
        };
        let code = code
            .parse()
            .ok()
            .filter(|code| (-126..=255).contains(code))?;
        let start = header.len() + 1;
        let middle = start.checked_add(stdout_len.parse().ok()?)?;
        let end = middle.checked_add(stderr_len.parse().ok()?)?;
        (end - start <= max_output).then_some(Self {
            code,
            stdout: start..middle,
            stderr: middle..end,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(args: &[&str]) -> TestCase {
        TestCase {
            args: args
                .iter()
                .map(|arg| CommandArg::Text((*arg).into()))
                .collect(),
            has_fork_server: true,
            ..TestCase::for_tests("A.b")
        }
    }

    #[test]
    fn only_a_command_with_one_filter_and_no_prefix_is_split() {
        let plain = case(&["--a", "--gtest_filter=A.b", "--b"]);
        let request = ForkRequest::of(&plain).unwrap();
        assert_eq!(request.filter, "A.b");
        assert_eq!(
            request.server_args,
            case(&["--fork-server", "--a", "--b"]).args
        );

        let others = [
            case(&["--a"]),
            case(&["--gtest_filter="]),
            case(&["--gtest_filter=A.b", "--gtest_filter=A.*"]),
            TestCase {
                prefix: vec!["valgrind".into()],
                ..plain.clone()
            },
            TestCase {
                has_fork_server: false,
                ..plain.clone()
            },
        ];
        for other in &others {
            assert_eq!(ForkRequest::of(other), None, "{:?}", other.args);
        }
    }

    #[test]
    fn a_response_is_complete_with_its_last_byte() {
        let whole = b"RES -6 3 2\na\nbcd";
        for end in 0..whole.len() {
            assert_eq!(ForkResponse::parse(&whole[..end], 5).unwrap(), None);
        }
        let response = ForkResponse::parse(whole, 5).unwrap().unwrap();
        assert_eq!(response.code, -6);
        assert_eq!(
            [&whole[response.stdout], &whole[response.stderr]],
            [&b"a\nb"[..], b"cd"]
        );
    }

    #[test]
    fn an_invalid_response_is_rejected_without_waiting_for_more_output() {
        let long_line = format!("RES {}", "0".repeat(MAX_HEADER));
        for printed in [
            "[=====",
            "\n",
            "RES 0 0\n",
            "RES 256 0 0\n",
            "RES 0 -1 0\n",
            "RES 0 3 3\n",
            "RES 0 18446744073709551615 1\n",
            "RES 0 1 0\nab",
            &long_line,
        ] {
            assert!(
                ForkResponse::parse(printed.as_bytes(), 5).is_err(),
                "{printed}"
            );
        }
    }
}
