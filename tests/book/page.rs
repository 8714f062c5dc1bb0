//! Extracts the steps from a page: the commands that it shows, plus the directives in its comments.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

/// A comment that tells the test something, with its key and its value.
static COMMENT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^<!-- (run|file|through|varies|ignore): (.*) -->$").unwrap());

/// A call of `runner` or `peerd` in a script.
static OUR_COMMAND: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?m)(^|&&|\||;)\s*(\w+=\S* )*(runner|peerd)(\s|$)").unwrap());

/// A line with a prompt: the machine, and the command.
static PROMPT: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"^\s*([a-z]+)?\$ (.*)").unwrap());

/// A page of Markdown, as far as it can be run.
#[derive(Default)]
pub struct Page {
    pub steps: Vec<Step>,
    /// What differs between two runs of this page, besides what does on all pages.
    pub varying: Vec<Regex>,
    /// Whether it needs what not every machine has, or much time.
    pub is_ignored: bool,
}

pub enum Step {
    /// A command that the reader sees.
    Shown(Command),
    /// A command that the reader does not see. It must succeed.
    Hidden { line: usize, text: String },
    /// A block that the reader is told to save as a file.
    File { path: String, text: String },
}

pub struct Command {
    /// Where it begins in the page, counted from 1.
    pub line: usize,
    pub text: String,
    /// The name before the `$` of the prompt.
    pub machine: Option<String>,
    /// A command that gets this one as its last argument.
    pub wrapper: Option<String>,
    /// `None` in a block of `sh`, which shows no output.
    pub shown: Option<ShownOutput>,
}

pub struct ShownOutput {
    /// The lines of the page that have it, counted from 0.
    pub lines: Range<usize>,
    pub text: String,
}

impl Page {
    pub fn parse(text: &str) -> Self {
        let mut page = Self::default();
        // These two are about the next block.
        let mut file = None;
        let mut wrapper = None;
        let mut lines = text.lines().enumerate();
        while let Some((index, line)) = lines.next() {
            if let Some((_, [key, value])) = COMMENT.captures(line).map(|found| found.extract()) {
                let value = value.to_owned();
                match key {
                    "run" => page.steps.push(Step::Hidden {
                        line: index + 1,
                        text: value,
                    }),
                    "file" => file = Some(value),
                    "through" => wrapper = Some(value),
                    "varies" => page.varying.push(Regex::new(&value).unwrap()),
                    _ => page.is_ignored = true,
                }
            } else if let Some(language) = line.trim_start().strip_prefix("```") {
                let block: Vec<(usize, &str)> = lines
                    .by_ref()
                    .take_while(|(_, line)| line.trim() != "```")
                    .collect();
                page.add_block(language, &block, file.take(), wrapper.take());
            }
        }
        page
    }

    /// Returns the commands that the reader sees.
    pub fn commands(&self) -> impl Iterator<Item = &Command> {
        self.steps.iter().filter_map(|step| match step {
            Step::Shown(command) => Some(command),
            _ => None,
        })
    }

    fn add_block(
        &mut self,
        language: &str,
        block: &[(usize, &str)],
        file: Option<String>,
        wrapper: Option<String>,
    ) {
        let text: String = block.iter().map(|(_, line)| format!("{line}\n")).collect();
        if let Some(path) = file {
            self.steps.push(Step::File { path, text });
            return;
        }
        let commands = match language {
            "console" => commands_in(block, true),
            "sh" if OUR_COMMAND.is_match(&text) => commands_in(block, false),
            _ => return,
        };
        for mut command in commands {
            command.wrapper.clone_from(&wrapper);
            self.steps.push(Step::Shown(command));
        }
    }
}

/// Splits a block into commands. With `has_prompts`, the lines without a prompt are the output of
/// the command above them.
fn commands_in(block: &[(usize, &str)], has_prompts: bool) -> Vec<Command> {
    let mut commands: Vec<Command> = Vec::new();
    for &(index, line) in block {
        let no_output = has_prompts.then(|| ShownOutput {
            lines: index + 1..index + 1,
            text: String::new(),
        });
        let new = |text: &str, machine, shown| Command {
            line: index + 1,
            text: text.to_owned(),
            machine,
            wrapper: None,
            shown,
        };
        if let Some(last) = commands.last_mut()
            && last.text.ends_with('\\')
        {
            last.text = format!("{}\n{line}", last.text);
            last.shown = no_output;
        } else if !has_prompts {
            commands.push(new(line, None, None));
        } else if let Some(parts) = PROMPT.captures(line) {
            let machine = parts.get(1).map(|name| name.as_str().to_owned());
            commands.push(new(&parts[2], machine, no_output));
        } else {
            let shown = commands.last_mut().and_then(|last| last.shown.as_mut());
            let shown = shown.unwrap_or_else(|| panic!("line {}: no prompt", index + 1));
            shown.lines.end = index + 1;
            shown.text.push_str(line);
            shown.text.push('\n');
        }
    }
    commands
}
