//! What an action runs. It is written as the wrapper's arguments, so most actions need no input of their own.

use std::time::Duration;

/// Stands for the absolute path of the action's input root: in arguments, variables and made files.
pub const ROOT: &str = "/@flotilla-root@";
/// Stands for an empty directory for temporary files, with a short path.
pub const TMP: &str = "/@flotilla-tmp@";
/// The directory of the files that were made for the test: in the input root, and with their real paths in [`TMP`].
pub const MADE: &str = "made";
/// An empty directory in [`TMP`].
pub const TEST_DIR: &str = "0";

/// All that an action does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The directory that commands run in.
    pub directory: String,
    /// Files to link into [`MADE`] under their own names.
    pub links: Vec<String>,
    /// The commands. Each runs only if the one before has succeeded, and the last one that ran is reported.
    pub steps: Vec<Step>,
}

/// One command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// Its whole environment. Names have no `=`.
    pub env: Vec<(String, String)>,
    /// Its time limit.
    pub timeout: Duration,
    /// The time from SIGTERM to SIGKILL after that; `None`: SIGKILL at once.
    pub grace: Option<Duration>,
    /// Whether it gets SIGABRT instead of SIGTERM.
    pub abort: bool,
    /// What its standard streams are connected to.
    pub streams: StepStreams,
    /// Its umask.
    pub umask: Option<u32>,
    /// The limit of its address space in bytes.
    pub address_space: Option<u64>,
}

/// What the standard streams of a command are connected to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum StepStreams {
    /// No input, and two pipes.
    #[default]
    Pipes,
    /// No input, and two files.
    Files,
    /// A pseudo-terminal, into which this file is typed unless the path is empty.
    Terminal(String),
}

impl Plan {
    /// Returns the wrapper's arguments, each `KEY=VALUE`.
    pub fn words(&self) -> Vec<String> {
        let mut words = vec![format!("directory={}", self.directory)];
        words.extend(self.links.iter().map(|path| format!("link={path}")));
        for step in &self.steps {
            let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            words.push(format!("step={}", millis(step.timeout)));
            words.extend(step.argv.iter().map(|word| format!("arg={word}")));
            words.extend(
                step.env
                    .iter()
                    .map(|(name, value)| format!("env={name}={value}")),
            );
            words.extend(step.grace.map(|grace| format!("grace={}", millis(grace))));
            words.extend(step.abort.then(|| "abort=".into()));
            words.extend(step.umask.map(|mask| format!("umask={mask}")));
            words.extend(
                step.address_space
                    .map(|bytes| format!("address-space={bytes}")),
            );
            words.extend(match &step.streams {
                StepStreams::Pipes => None,
                StepStreams::Files => Some("files=".into()),
                StepStreams::Terminal(input) => Some(format!("terminal={input}")),
            });
        }
        words
    }

    /// Reads what [`words`](Self::words) has written; `None` for anything else.
    pub fn read(words: impl IntoIterator<Item = String>) -> Option<Self> {
        let mut plan = Self::default();
        for word in words {
            let (key, value) = word.split_once('=')?;
            let time = || value.parse().ok().map(Duration::from_millis);
            match (key, plan.steps.last_mut()) {
                ("directory", _) => plan.directory = value.into(),
                ("link", _) => plan.links.push(value.into()),
                ("step", _) => plan.steps.push(Step {
                    timeout: time()?,
                    ..Step::default()
                }),
                ("arg", Some(step)) => step.argv.push(value.into()),
                ("env", Some(step)) => {
                    step.env
                        .push(value.split_once('=').map(|(a, b)| (a.into(), b.into()))?);
                }
                ("grace", Some(step)) => step.grace = Some(time()?),
                ("abort", Some(step)) => step.abort = true,
                ("umask", Some(step)) => step.umask = Some(value.parse().ok()?),
                ("address-space", Some(step)) => step.address_space = Some(value.parse().ok()?),
                ("files", Some(step)) => step.streams = StepStreams::Files,
                ("terminal", Some(step)) => step.streams = StepStreams::Terminal(value.into()),
                _ => return None,
            }
        }
        Some(plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_read_as_it_was_written() {
        let step = Step {
            argv: vec!["a=b".into(), String::new(), "step=1\n".into()],
            env: vec![("A".into(), "=".into())],
            timeout: Duration::from_millis(1500),
            grace: Some(Duration::ZERO),
            abort: true,
            streams: StepStreams::Terminal("in".into()),
            umask: Some(0o22),
            address_space: Some(5 << 30),
        };
        let steps = vec![
            Step {
                streams: StepStreams::Files,
                ..Step::default()
            },
            step,
        ];
        let plan = Plan {
            directory: "d".into(),
            links: vec!["l".into()],
            steps,
        };
        assert_eq!(Plan::read(plan.words()), Some(plan));
        assert_eq!(Plan::read(["arg=before a step".into()]), None);
    }
}
