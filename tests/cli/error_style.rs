//! Both programs print errors and help in one style, which has colors and wraps only on a terminal.

use std::process::Command;

use support::Fixture;
use support::machine::Machine;
use support::terminal::Terminal;

fn runner(tree: &Fixture, args: &[&str]) -> Command {
    let mut command = tree.in_environment(support::runner_path());
    command.args(args).current_dir(tree.root());
    command
}

/// Returns the exit code of a command and what it shows on a narrow terminal, with visible styles.
fn on_terminal(command: &Command) -> String {
    let mut terminal = Terminal::new(60);
    let mut child = terminal.start(&[], r#"exec "$@""#, command);
    let code = terminal.wait(&mut child).unwrap();
    let text = terminal.text().replace('\r', "").replace('\x1b', "␛");
    format!("exit code {code}\n{text}")
}

/// Returns what a program prints for each command line, on a terminal and in a pipe.
fn transcript(program: &str, lines: [&str; 5], command: impl Fn(&[&str]) -> Command) -> String {
    let mut text = String::new();
    for line in lines {
        let mut command = command(&Vec::from_iter(line.split(' ')));
        command.env("NO_COLOR", "");
        let piped = command.output().unwrap();
        assert!(piped.stdout.is_empty(), "{line}");
        text += &format!(
            "$ {program} {line}\n{}$ {program} {line} 2>&1 | cat\n{}\n",
            on_terminal(&command),
            String::from_utf8(piped.stderr).unwrap()
        );
    }
    text
}

#[test]
fn mistakes_with_runner() {
    let tree = Fixture::with(&[("array-sort", "")]);
    let mistakes = [
        "--fail-fats",
        "--jobs many",
        "mjsunit/aray-sort",
        "--html mjsunit/array-sort",
        "help tests262",
    ];
    let command = |args: &[&str]| runner(&tree, args);
    insta::assert_snapshot!(transcript("runner", mistakes, command));
}

#[test]
fn mistakes_with_peerd() {
    let machine = Machine::bare();
    let mistakes = ["strat", "approve", "drain maybe", "status", "log --line 3"];
    insta::assert_snapshot!(transcript("peerd", mistakes, |args| machine.command(args)));
}

#[test]
fn the_brief_help_has_the_styles_of_the_parser() {
    let tree = Fixture::empty();
    let mut command = runner(&tree, &["-h"]);
    insta::assert_snapshot!(on_terminal(command.env("NO_COLOR", "")));
}

#[test]
fn errors_and_help_follow_the_rules_for_colors() {
    let tree = Fixture::empty();
    for mistake in ["-h", "--fail-fats", "--root=/nonexistent"] {
        let shown = |option: &str, no_color: &str| {
            let mut command = runner(&tree, &[option, mistake]);
            on_terminal(command.env("NO_COLOR", no_color))
        };
        assert!(shown("--color=auto", "").contains('␛'), "{mistake}");
        assert!(shown("--color=always", "1").contains('␛'), "{mistake}");
        assert!(!shown("--color=auto", "1").contains('␛'), "{mistake}");
        assert!(!shown("--color=never", "").contains('␛'), "{mistake}");
    }
}
