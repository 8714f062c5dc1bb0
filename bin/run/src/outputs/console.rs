//! Chooses how the console looks.

use std::io::{self, IsTerminal};

use flotilla_history::KnownResults;
use flotilla_messages::hash::history_key;
use flotilla_messages::{Outcome, Reporter, TestReport};
use flotilla_os::terminal::TypedKeys;
use flotilla_report::terminal::{can_redraw, has_keys};
use flotilla_report::{
    Bar, BlockCount, Blocks, Compact, Console, Context, Dots, Plain, ProgressStyle, Reported,
    ShowOutput, ShownOutput, Stream, Tap, Verbose, format,
};
use flotilla_suites::Repeats;

use crate::request::ConsoleOutput;

/// The number of failures that V8's styles show on a terminal, unless --show-output is given.
const MAX_IN_FULL: usize = 30;

/// Returns standard output as the style of progress wants it.
pub(super) fn console_of_style(console: &ConsoleOutput) -> Console {
    match console.progress {
        Some(ProgressStyle::Mono | ProgressStyle::Tap) => Console::monochrome(),
        Some(ProgressStyle::Color) => Console::colored(console.color.unwrap_or_default()),
        _ => Console::new(console.color.unwrap_or_default()),
    }
}

/// Whether the first and the last lines say no more than our own styles need. `--verbose` asks for more.
pub(crate) fn is_brief(console: &ConsoleOutput) -> bool {
    let is_own_style = matches!(
        console.progress,
        None | Some(ProgressStyle::Bar | ProgressStyle::Plain | ProgressStyle::None)
    );
    is_own_style && !console.verbose
}

/// Creates the reporter that shows the progress. `known` tells which failures are new.
pub(super) fn style(
    console: &ConsoleOutput,
    context: Context,
    known: KnownResults,
) -> Box<dyn Reporter> {
    let out = console_of_style(console);
    let blocks = Blocks::new(
        context.clone(),
        Box::new(move |report| novelty(&known, report)),
    );
    if shows_bar(console) {
        return Box::new(Bar::new(out, blocks));
    }
    let default = if console.no_capture {
        ProgressStyle::None
    } else {
        ProgressStyle::Plain
    };
    match console.progress.unwrap_or(default) {
        ProgressStyle::Bar | ProgressStyle::Plain | ProgressStyle::Deopts => {
            Box::new(Plain::new(out, blocks))
        }
        ProgressStyle::None => Box::new(Plain::new(out, blocks).without_progress()),
        ProgressStyle::Mono | ProgressStyle::Color => Box::new(Compact::new(out, context)),
        ProgressStyle::Tap => Box::new(Tap::new(out)),
        ProgressStyle::Dots | ProgressStyle::Actions => Box::new(Dots::new(out, context)),
        ProgressStyle::Verbose => Box::new(Verbose::new(out, context, false)),
        ProgressStyle::Ci => Box::new(Verbose::new(out, context, true)),
        ProgressStyle::Stream => Box::new(Stream::new(out, console.show_output.map(|_| context))),
    }
}

/// Says whether a failure is new, if its test has run before.
fn novelty(known: &KnownResults, report: &TestReport) -> Option<String> {
    let last = known.last(history_key(&report.id))?;
    let outcome = last.outcome?;
    // The rule that expects a failure says more about a pass.
    if report.outcome == Outcome::Pass {
        return None;
    }
    Some(match (outcome, last.last_change) {
        _ if outcome == report.outcome && !last.has_failed => return None,
        // The history does not know which subtests have failed.
        _ if outcome == report.outcome && report.subtests().is_some() => return None,
        // The history has only outcomes, so it cannot tell whether this is the same failure.
        (_, 0) if outcome == report.outcome => "No pass is on record.".into(),
        (_, since) if outcome == report.outcome => {
            format!("It has not passed since {}.", format::date(since))
        }
        (Outcome::Pass, _) => "New: it passed in its last run.".into(),
        _ => format!("New: its last outcome was {outcome}."),
    })
}

/// Whether a bar shows the progress: on a terminal where it can be drawn, unless another style was chosen. With
/// --explain, --verbose and --no-capture, there are lines for each test, which would interrupt a bar.
fn shows_bar(console: &ConsoleOutput) -> bool {
    let is_wanted = match console.progress {
        Some(style) => style == ProgressStyle::Bar,
        None => !console.explain && !console.verbose,
    };
    is_wanted && !console.no_capture && can_redraw()
}

/// Returns what happens with keys that are typed during the run.
pub fn keys(console: &ConsoleOutput) -> TypedKeys {
    if console.no_input_handler {
        TypedKeys::Left
    } else if has_keys() {
        TypedKeys::Read
    } else if shows_bar(console) {
        TypedKeys::Hidden
    } else {
        TypedKeys::Left
    }
}

/// Returns whose output is shown, and how many failures. A run that `writes_list` of known failures shows that instead.
pub fn shown(
    console: &ConsoleOutput,
    repeats: Repeats,
    writes_list: bool,
) -> (ShownOutput, Reported) {
    // Programs read the styles of V8 and Node, and expect each failure there.
    let is_limited = console.show_output.is_none() && io::stdout().is_terminal();
    let limit = if is_limited { MAX_IN_FULL } else { usize::MAX };
    let whose = console.show_output.unwrap_or(ShowOutput::Failed);
    let shown = ShownOutput {
        failed: whose.includes_failed(),
        passed: whose.includes_passed(),
        known: console.show_known,
        blocks: match console.show_output {
            Some(_) => BlockCount::All,
            None if writes_list => BlockCount::None,
            None => BlockCount::Few,
        },
        command: console.show_output.is_some() || console.no_capture,
    };
    (shown, Reported::new(repeats.is_several(), limit))
}
