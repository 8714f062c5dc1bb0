//! How the last command of an action ended.

use std::fmt;
use std::time::Duration;

/// The output files of an action, sorted: the [`Report`], standard error and standard output. Empty streams are left out.
pub const OUTPUTS: [&str; 3] = ["report", "stderr", "stdout"];
/// The maximum size of a stream's file in bytes. Of a longer stream, it has the first and the last half of that.
pub const STREAM_LIMIT: usize = 16 << 20;

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// With this exit code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// It could not be started, for this reason.
    Unstarted(String),
}

/// The content of the file `report`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The number of the step, from 0.
    pub step: usize,
    /// How it ended.
    pub ending: Ending,
    /// Whether it exceeded its time limit.
    pub timed_out: bool,
    /// The time from its start to its end.
    pub duration: Duration,
    /// The numbers of bytes that it wrote to standard output and to standard error.
    pub written: [u64; 2],
    /// What [`ROOT`](crate::ROOT) stood for.
    pub root: String,
    /// What [`TMP`](crate::TMP) stood for.
    pub tmp: String,
    /// The processes that outlived it, with their names. They were killed.
    pub left_behind: Vec<(u32, String)>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            step,
            ending,
            timed_out,
            duration,
            written: [stdout, stderr],
            root,
            tmp,
            left_behind,
        } = self;
        let line = |text: &str| text.replace('\n', " ");
        writeln!(f, "step {step}")?;
        match ending {
            Ending::Code(code) => writeln!(f, "code {code}"),
            Ending::Signal(signal) => writeln!(f, "signal {signal}"),
            Ending::Unstarted(reason) => writeln!(f, "unstarted {}", line(reason)),
        }?;
        writeln!(
            f,
            "timed-out {timed_out}\nnanoseconds {}\nstdout {stdout}\nstderr {stderr}",
            duration.as_nanos()
        )?;
        writeln!(f, "root {}\ntmp {}", line(root), line(tmp))?;
        left_behind
            .iter()
            .try_for_each(|(pid, name)| writeln!(f, "left {pid} {}", line(name)))
    }
}

impl Report {
    /// Reads what `Display` has written; `None` if a line is missing or invalid.
    pub fn read(text: &str) -> Option<Self> {
        let all = |key: &'static str| {
            text.split('\n')
                .filter_map(move |it| it.strip_prefix(key)?.strip_prefix(' '))
        };
        let one = |key| all(key).next();
        let absolute = |key| one(key).filter(|path| path.starts_with('/'));
        let ending = match (one("code"), one("signal"), one("unstarted")) {
            (Some(code), None, None) => Ending::Code(code.parse().ok()?),
            (None, Some(signal), None) => Ending::Signal(signal.parse().ok()?),
            (None, None, Some(reason)) => Ending::Unstarted(reason.into()),
            _ => return None,
        };
        let left = |line: &str| {
            line.split_once(' ')
                .and_then(|(pid, name)| Some((pid.parse().ok()?, name.into())))
        };
        Some(Self {
            step: one("step")?.parse().ok()?,
            ending,
            timed_out: one("timed-out")?.parse().ok()?,
            duration: Duration::from_nanos(one("nanoseconds")?.parse().ok()?),
            written: [one("stdout")?.parse().ok()?, one("stderr")?.parse().ok()?],
            root: absolute("root")?.into(),
            tmp: absolute("tmp")?.into(),
            left_behind: all("left").map(left).collect::<Option<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_report_is_read_as_it_was_written_and_no_name_forges_a_line(
            (signal, timed_out, nanos, written) in any::<(i32, bool, u64, [u64; 2])>(),
            name in "(code 0|[a \r\n]){0,6}",
        ) {
            let report = |name: String| Report {
                step: 1,
                ending: Ending::Signal(signal),
                timed_out,
                duration: Duration::from_nanos(nanos),
                written,
                root: format!("/{name}"),
                tmp: "/t".into(),
                left_behind: vec![(7, name)],
            };
            let text = report(name.clone()).to_string();
            prop_assert_eq!(Report::read(&text), Some(report(name.replace('\n', " "))));
            prop_assert_eq!(Report::read(text.split_once("tmp").unwrap().0), None);
            prop_assert_eq!(Report::read(&text.replace("tmp /t", "tmp t")), None);
        }
    }
}
