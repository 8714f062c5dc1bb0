//! `-v`: prints each command before it runs, as V8 does.

use std::sync::Arc;

use flotilla_messages::{Cases, Event, EventKind, Reporter};

use crate::report::shared::console::Console;
use crate::report::shared::context::Context;

/// A reporter that prints the command of each test that starts.
pub struct Commands {
    console: Console,
    context: Context,
    cases: Arc<dyn Cases>,
}

impl Commands {
    /// Creates a reporter that writes to `console` and gets the started tests from `cases`.
    pub fn new(console: Console, context: Context, cases: Arc<dyn Cases>) -> Self {
        Self {
            console,
            context,
            cases,
        }
    }
}

impl Reporter for Commands {
    fn event(&mut self, event: &Event) {
        if let EventKind::Started { test, .. } = &event.kind
            && let Ok(case) = self.cases.case(*test)
        {
            let mut line = b"# ".to_vec();
            line.extend(self.context.command(&case));
            line.push(b'\n');
            self.console.write(&line);
        }
    }
}
