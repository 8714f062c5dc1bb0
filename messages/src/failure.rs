//! The identity of a failure: whether a test has failed twice in the same way.

use std::fmt;

use crate::outcome::Outcome;
use crate::output::Exit;

/// What tells one failure of a test from another failure of that test, on the same engine or on another build of it.
///
/// `flotilla_judge::identify` makes it. Its texts are masked: they lack what changes from run to run and from build to
/// build, such as addresses. It has no `==`, because [`compare`](Self::compare) has a third answer.
#[derive(Clone, Debug)]
pub struct Failure {
    /// FAIL, CRASH or TIMEOUT.
    pub outcome: Outcome,
    /// How the process ended; `None` if none was started.
    pub exit: Option<Exit>,
    /// The reason, as reports show it. It is for people, and is not compared.
    pub reason: String,
    /// What the output says of the failure.
    pub symptoms: Symptoms,
}

/// What the output of a test says of its failure. The default is that of a silent test.
#[derive(Clone, Debug, Default)]
pub struct Symptoms {
    /// The lines of the test's own file that the output names, such as those in the stack of an assertion.
    pub own_lines: Vec<usize>,
    /// The whole text of what went wrong, by line: the error that ended the test, each assertion that failed before it,
    /// and the difference from the expected file.
    pub messages: Vec<String>,
    /// Whether the messages say why the test ended as it did. They then count for more than frames and last lines.
    pub is_explained: bool,
    /// Whether the process crashed or aborted. Unless that is explained, only frames can show that it did so in the same place.
    pub is_crash: bool,
    /// The functions at the top of a crash's stack, with `None` for one without a name; empty if they are not known.
    pub frames: Vec<Option<String>>,
    /// The last lines of each stream that does not end with an error.
    pub last_lines: Vec<String>,
    /// Text that may or may not belong to the failure. A difference in it leaves the comparison open.
    pub hints: Vec<String>,
    /// The places in native code that a compiled test names. Another line may be the same assertion in an edited file.
    pub native_places: Vec<String>,
    /// Whether a part of the output that may matter was cut.
    pub is_partial: bool,
}

/// Whether two failures are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Likeness {
    /// They are known to be the same.
    Same,
    /// They are known to differ.
    Different,
    /// It cannot be told, as of two timeouts, or of two crashes by one signal without stacks.
    Unknown,
}

impl Failure {
    /// Compares two failures of one test. The order of the two does not matter.
    pub fn compare(&self, other: &Self) -> Likeness {
        if self.outcome != other.outcome {
            return Likeness::Different;
        }
        // The output of a hang ends wherever the time ran out, and its exit is that of being killed.
        if self.outcome == Outcome::Timeout {
            return Likeness::Unknown;
        }
        if self.exit != other.exit {
            return Likeness::Different;
        }
        self.symptoms.compare(&other.symptoms)
    }

    /// Whether two failures that are not known to differ have printed different things that may matter. If not, there is
    /// nothing by which they could be told apart.
    pub fn has_other_hints(&self, other: &Self) -> bool {
        self.outcome != Outcome::Timeout && self.symptoms.has_other_hints(&other.symptoms)
    }

    /// Whether this is a crash that only a debugger could tell from another one.
    pub fn lacks_frames(&self) -> bool {
        let symptoms = &self.symptoms;
        symptoms.is_crash && !symptoms.is_explained && symptoms.frames.is_empty()
    }
}

impl Symptoms {
    fn compare(&self, other: &Self) -> Likeness {
        if self.own_lines != other.own_lines || self.messages != other.messages {
            return Likeness::Different;
        }
        // Stacks are taken of only some crashes, so their absence on one side is no difference.
        let have_frames = !self.frames.is_empty() && !other.frames.is_empty();
        // Only two names prove a difference: one build may lack the symbols that the other has.
        let mut pairs = self.frames.iter().zip(&other.frames);
        let frames_differ =
            pairs.any(|pair| matches!(pair, (Some(one), Some(other)) if one != other));
        let last_lines_differ = self.last_lines != other.last_lines;

        // Only the best evidence that both have can prove a difference: messages, then frames, then the last lines.
        if !(self.is_explained && other.is_explained) {
            if frames_differ || (!have_frames && last_lines_differ) {
                return Likeness::Different;
            }
            if !have_frames && (self.is_crash || other.is_crash) {
                return Likeness::Unknown;
            }
            // Without a message, the named frames around an unnamed one are those of many different crashes.
            if self.messages.is_empty() && self.frames.contains(&None) {
                return Likeness::Unknown;
            }
        }
        let is_partial = self.is_partial || other.is_partial;
        if is_partial || self.has_other_hints(other) || self.native_places != other.native_places {
            return Likeness::Unknown;
        }
        Likeness::Same
    }

    fn has_other_hints(&self, other: &Self) -> bool {
        let have_frames = !self.frames.is_empty() && !other.frames.is_empty();
        (have_frames && self.frames != other.frames)
            || self.last_lines != other.last_lines
            || self.hints != other.hints
    }
}

/// Formats one line: `FAIL: test/a.js:3: expected <1> found <2>`.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason.lines().next() {
            Some(line) => write!(f, "{}: {line}", self.outcome),
            None => write!(f, "{}", self.outcome),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn texts() -> impl Strategy<Value = Vec<String>> {
        prop::collection::vec("[ab]", 0..2)
    }

    prop_compose! {
        fn failures()(
            outcome in prop::sample::select(&[Outcome::Fail, Outcome::Timeout][..]),
            (messages, frames, last_lines, hints) in (texts(), texts(), texts(), texts()),
            (is_explained, is_crash, is_partial) in any::<(bool, bool, bool)>(),
        ) -> Failure {
            let symptoms = Symptoms {
                messages, is_explained, is_crash, last_lines, hints, is_partial,
                frames: frames.into_iter().map(Some).collect(),
                ..Symptoms::default()
            };
            Failure { outcome, exit: Some(Exit::Code(1)), reason: String::new(), symptoms }
        }
    }

    proptest! {
        #[test]
        fn the_order_of_two_failures_does_not_matter(first in failures(), second in failures()) {
            prop_assert_eq!(first.compare(&second), second.compare(&first));
        }

        #[test]
        fn a_failure_is_the_same_as_itself_unless_too_little_is_known(failure in failures()) {
            let is_open = failure.outcome == Outcome::Timeout || failure.lacks_frames() || failure.symptoms.is_partial;
            let expected = if is_open { Likeness::Unknown } else { Likeness::Same };
            prop_assert_eq!(failure.compare(&failure), expected);
        }
    }
}
