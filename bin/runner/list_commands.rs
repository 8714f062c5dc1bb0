//! Commands that list tests, when the user only looks at a tree and may not expect anything to run.

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{ListCommand, ListOutput, ListRunner, shell_words};

/// Runs, announces or refuses commands that list tests.
#[derive(Debug)]
pub struct ListCommands {
    /// What runs them.
    pub processes: Box<dyn ListRunner>,
    /// Whether each is printed before it runs.
    pub announced: bool,
    /// Whether none may run.
    pub refused: bool,
}

impl ListRunner for ListCommands {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, String> {
        let shown = || untrusted_text(shell_words::words(&command.argv), LONG);
        if self.refused {
            return Err(format!(
                "--untrusted-tree refuses to run {}; --sandbox would confine it",
                shown()
            ));
        }
        if self.announced {
            notice!("runner: running a command to list tests: {}", shown());
        }
        self.processes.run(command)
    }
}
