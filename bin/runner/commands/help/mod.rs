//! Task-oriented help: `runner -h`, `runner --help`, and the guides of `runner help`.
//!
//! These pages are hand-written, since their purpose is to omit most options. `--help-all` is
//! generated and lists them all.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::Command;
use flotilla_messages::ExitCode;
use flotilla_messages::suggestion::{hint, nearest};
use flotilla_report::terminal::ColorChoice;
use flotilla_report::{Console, TextStyle};

use super::error::CommandError;
use crate::runner::args::{SUBCOMMANDS, value_among};
use crate::runner::resolve::find_root;

/// The text of `runner -h`. Together with the prompt, it fits an 80x24 screen.
const BRIEF: &str = include_str!("brief.txt");
/// The text of `runner --help`. `{guide}` is replaced by the guide for the current checkout.
const MAIN: &str = include_str!("main.txt");
/// The guide for an ordinary project, and for a directory that is not set up yet.
const START: &str = include_str!("start.txt");
/// The guides, by topic.
const GUIDES: [(&str, &str); 8] = [
    ("v8", include_str!("v8.txt")),
    ("node", include_str!("node.txt")),
    ("test262", include_str!("test262.txt")),
    ("wpt", include_str!("wpt.txt")),
    ("suites", include_str!("suites.txt")),
    ("filter", include_str!("filter.txt")),
    ("ci", include_str!("ci.txt")),
    ("machines", include_str!("machines.txt")),
];

/// Returns the additional sections of the man page.
pub fn manual_sections() -> [(&'static str, &'static str); 2] {
    [("EXAMPLES", START), ("FILES", include_str!("files.txt"))]
}

/// Returns the topics of the guides.
pub fn topics() -> [&'static str; GUIDES.len()] {
    GUIDES.map(|(topic, _)| topic)
}

fn guide(topic: &str) -> Option<&'static str> {
    GUIDES
        .iter()
        .find(|(known, _)| *known == topic)
        .map(|(_, text)| *text)
}

/// Returns the help for the checkout that the command line refers to.
fn for_tree(args: &[OsString]) -> String {
    let root = value_among(args, "--root")
        .map(PathBuf::from)
        .or_else(|| find_root(&std::env::current_dir().ok()?));
    let topic = root.and_then(|root| flotilla_suites::guide_topic(&root));
    MAIN.replace("{guide}\n", topic.and_then(guide).unwrap_or(START))
}

/// Prints the help requested by a run's options. `generated` is clap's help, used for `--help-all`.
pub fn print_run_help(args: &[OsString], generated: &clap::Error) -> ExitCode {
    // clap does not report whether `-h`, `--help` or `--help-all` was passed, so check the
    // arguments.
    let printed = if has_arg_starting_with(args, "--help-") {
        generated.print()
    } else if has_arg_starting_with(args, "--help") {
        print(&for_tree(args))
    } else {
        print(BRIEF)
    };
    if let Err(error) = printed {
        log::debug!("cannot print the help: {error}");
    }
    ExitCode::Success
}

/// Prints a page in the styles of the parser's help.
fn print(page: &str) -> io::Result<()> {
    let console = Console::new(ColorChoice::for_messages());
    let mut out = String::new();
    for line in page.lines() {
        out += &(styled(line, &console) + "\n");
    }
    io::stdout().write_all(out.as_bytes())
}

/// Underlines a heading, and emphasizes the option or command that starts a row.
fn styled(line: &str, console: &Console) -> String {
    const USAGE: &str = "Usage:";
    if let Some(rest) = line.strip_prefix(USAGE) {
        return console.styled(TextStyle::Heading, USAGE) + &styled(rest, console);
    }
    let text = line.trim_start();
    let indent = &line[..line.len() - text.len()];
    if indent.is_empty() && line.starts_with(char::is_uppercase) && line.ends_with(':') {
        return console.styled(TextStyle::Heading, line);
    }
    let is_typed = ["-", "runner ", "peerd "]
        .iter()
        .any(|start| text.starts_with(start));
    let end = match text.find("  ") {
        // A comment in an example of a file is no description.
        Some(gap) if text[gap..].trim_start().starts_with('#') => return line.to_owned(),
        Some(gap) => gap,
        // The description is on the next line. Further right, this would be part of a description.
        None if is_typed && (1..=USAGE.len() + 1).contains(&indent.len()) => text.len(),
        None => return line.to_owned(),
    };
    let (first, rest) = text.split_at(end);
    format!("{indent}{}{rest}", console.styled(TextStyle::Strong, first))
}

fn has_arg_starting_with(args: &[OsString], start: &str) -> bool {
    args.iter()
        .any(|word| word.as_encoded_bytes().starts_with(start.as_bytes()))
}

/// Runs `runner help` with the remaining arguments. `whole` is the command definition, including
/// all subcommands.
pub fn main(args: &[OsString], mut whole: Command) -> Result<ExitCode, CommandError> {
    let name = args
        .first()
        .map(|word| word.to_string_lossy())
        .unwrap_or_default();
    whole.build();
    if matches!(&*name, "" | "run" | "help") || name.starts_with('-') {
        print(&for_tree(args))?;
    } else if let Some(text) = guide(&name) {
        print(text)?;
    } else if let Some(command) = whole.find_subcommand_mut(&*name) {
        command.print_long_help()?;
    } else {
        let topics = topics();
        return Err(CommandError::NoMatch(format!(
            "no help for '{name}'{}\nhelp: the guides are {}\nhelp: the subcommands are {}",
            hint(nearest(&name, topics.into_iter().chain(SUBCOMMANDS))),
            topics.join(", "),
            SUBCOMMANDS.join(", ")
        )));
    }
    Ok(ExitCode::Success)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::commands::whole;

    fn texts() -> impl Iterator<Item = &'static str> {
        GUIDES
            .into_iter()
            .map(|(_, text)| text)
            .chain([BRIEF, MAIN, START])
    }

    fn options(command: &Command) -> Vec<String> {
        let own = command
            .get_arguments()
            .flat_map(|arg| {
                arg.get_all_aliases()
                    .into_iter()
                    .flatten()
                    .chain(arg.get_long())
            })
            .map(String::from);
        own.chain(command.get_subcommands().flat_map(options))
            .collect()
    }

    #[test]
    fn every_option_in_a_text_exists() {
        let known = options(&whole());
        let of_others = ["help", "version", "subcommand", "future", "args"];
        let words = texts()
            .flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric() && letter != '-'));
        for option in words
            .filter_map(|word| word.strip_prefix("--"))
            .filter(|option| !option.is_empty())
        {
            assert!(
                known.iter().any(|spelling| spelling == option) || of_others.contains(&option),
                "--{option}"
            );
        }
    }

    #[test]
    fn the_brief_help_fits_a_screen() {
        assert!(BRIEF.lines().count() <= 22);
    }

    #[test]
    fn all_help_fits_80_columns() {
        let mut lines = Vec::from_iter(texts().flat_map(str::lines).map(String::from));
        let mut commands = vec![whole()];
        while let Some(command) = commands.pop() {
            // clap breaks paragraphs well, but would tear the indented tables and examples apart.
            let text = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            lines.extend(
                text.lines()
                    .filter(|line| line.starts_with(' '))
                    .map(String::from),
            );
            commands.extend(command.get_subcommands().cloned());
        }
        lines.retain(|line| line.len() > 80);
        assert!(lines.is_empty(), "{lines:#?}");
    }

    #[test]
    fn help_has_every_subcommand_and_guide_in_at_most_150_lines() {
        for name in SUBCOMMANDS.into_iter().chain(topics()) {
            assert!(MAIN.contains(&format!(" {name} ")), "{name}");
        }
        for text in texts().filter(|text| *text != MAIN) {
            assert!(MAIN.lines().count() + text.lines().count() <= 150, "{text}");
        }
    }

    #[test]
    fn help_points_to_no_file_of_the_sources() {
        let all = whole().render_long_help().to_string();
        for text in texts().map(String::from).chain([all]) {
            assert!(!text.contains("docs/") && !text.contains("conf/"), "{text}");
        }
    }
}
