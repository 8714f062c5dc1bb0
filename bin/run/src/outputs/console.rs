//! Chooses how the console looks.

use std::io::{self, IsTerminal};

use flotilla_messages::Reporter;
use flotilla_os::terminal::TypedKeys;
use flotilla_report::terminal::{can_redraw, has_keys};
use flotilla_report::{
    Bar, Compact, Console, Context, Dots, Plain, ProgressStyle, Reported, ShowOutput, ShownOutput,
    Stream, Tap, Verbose,
};
use flotilla_suites::Repeats;

use crate::request::ConsoleOutput;

/// The number of failures that are all shown in full, unless --show-output is given.
const MAX_IN_FULL: usize = 30;
/// After these, a failure is shown in full unless this many with the same cause were.
const MAX_PER_CAUSE: usize = 3;

/// Returns standard output as the style of progress wants it.
pub(super) fn console_of_style(console: &ConsoleOutput) -> Console {
    match console.progress {
        Some(ProgressStyle::Mono | ProgressStyle::Tap) => Console::monochrome(),
        Some(ProgressStyle::Color) => Console::colored(console.color),
        _ => Console::new(console.color),
    }
}

/// Creates the reporter that shows the progress.
pub(super) fn style(console: &ConsoleOutput, context: Context) -> Box<dyn Reporter> {
    let out = console_of_style(console);
    if shows_bar(console) {
        return Box::new(Bar::new(out, context));
    }
    let default = if console.no_capture {
        ProgressStyle::Verbose
    } else {
        ProgressStyle::Plain
    };
    match console.progress.unwrap_or(default) {
        ProgressStyle::Bar | ProgressStyle::Plain | ProgressStyle::Deopts => {
            Box::new(Plain::new(out, context))
        }
        ProgressStyle::None => Box::new(Plain::new(out, context).without_progress()),
        ProgressStyle::Mono | ProgressStyle::Color => Box::new(Compact::new(out, context)),
        ProgressStyle::Tap => Box::new(Tap::new(out)),
        ProgressStyle::Dots | ProgressStyle::Actions => Box::new(Dots::new(out, context)),
        ProgressStyle::Verbose => Box::new(Verbose::new(out, context, false)),
        ProgressStyle::Ci => Box::new(Verbose::new(out, context, true)),
        ProgressStyle::Stream => Box::new(Stream::new(out, console.show_output.map(|_| context))),
    }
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

/// Returns whose output is shown, and how many failures in full.
pub fn shown(console: &ConsoleOutput, repeats: Repeats) -> (ShownOutput, Reported) {
    let is_own_style = matches!(
        console.progress,
        None | Some(ProgressStyle::Bar | ProgressStyle::Plain | ProgressStyle::None)
    );
    let is_repeated = repeats.is_several();
    let reported = match console.show_output {
        None if is_own_style => {
            Reported::new(is_repeated, MAX_IN_FULL).with_per_cause(MAX_PER_CAUSE)
        }
        // Programs read the styles of V8 and Node, and expect each failure there.
        None if io::stdout().is_terminal() => Reported::new(is_repeated, MAX_IN_FULL),
        _ => Reported::new(is_repeated, usize::MAX),
    };
    let whose = console.show_output.unwrap_or(ShowOutput::Failed);
    let shown = ShownOutput {
        failed: whose.includes_failed(),
        passed: whose.includes_passed(),
    };
    (shown, reported)
}
