//! `runner runs list`.

use std::io::{self, Write};

use chrono::{DateTime, SecondsFormat, Utc};
use clap::Args;
use flotilla_messages::untrusted::{NAME, SHORT};
use flotilla_messages::{Summary, shell_words, untrusted_text};
use serde_json::{Value, json};

use super::error::RunsError;
use super::place::RecordPlace;
use crate::printable::for_stdout;
use crate::record::{RecordError, RecordStore, RunBrief, RunInfo, RunRef, RunState, os_string};
use crate::report::{Console, JsonCounts, summary_line};

options! {
    #[derive(Debug, Args)]
    pub struct ListArgs {
        /// Print a JSON array instead of text.
        [harmless] #[arg(long)]
        json: bool,
    }
}

/// Prints the recorded runs, the latest one last. One that cannot be read is only a warning.
pub fn list(place: &RecordPlace, args: &ListArgs) -> Result<u8, RunsError> {
    let store = place.store()?;
    let read = |number| {
        ListedRun::read(&store, number).inspect_err(|error| notice!("runner: warning: {error}"))
    };
    let runs: Vec<ListedRun> = store.numbers()?.into_iter().flat_map(read).collect();
    if place.lacks_tree() {
        notice!(
            "runner: not in a test tree, so only imported runs are listed; name a tree with --root"
        );
    }
    if args.json {
        let all: Value = runs.iter().map(ListedRun::json).collect();
        io::stdout().write_all(for_stdout(&format!("{all:#}\n")).as_bytes())?;
    } else if runs.is_empty() {
        Console::monochrome().line("No recorded runs.");
    } else {
        Console::monochrome().write(
            runs.iter()
                .map(ListedRun::text)
                .collect::<String>()
                .as_bytes(),
        );
    }
    Ok(0)
}

struct ListedRun {
    number: u64,
    info: RunInfo,
    started: DateTime<Utc>,
    state: RunState,
    end: RunBrief,
}

impl ListedRun {
    fn read(store: &RecordStore, number: u64) -> Result<Self, RecordError> {
        let mut reader = store.open(&RunRef::Number(number))?;
        let (end, state) = match store.brief(number) {
            Some(end) => (end, RunState::Finished),
            None => (
                reader.play(&mut |_| ()).map(|()| reader.brief())?,
                reader.state(),
            ),
        };
        Ok(Self {
            number,
            info: reader.info().clone(),
            started: reader.started().into(),
            state,
            end,
        })
    }

    fn status(&self) -> &'static str {
        if self.state == RunState::Running {
            "running"
        } else {
            self.end.conclusion.status.as_str()
        }
    }

    /// Formats two lines: when it ran and with which verdicts; where, and what.
    fn text(&self) -> String {
        let Self {
            number, info, end, ..
        } = self;
        let started = crate::format::time(self.started);
        let stopped = end
            .summary
            .stopped
            .filter(|_| self.state == RunState::Finished);
        let counts = summary_line(&Summary {
            stopped,
            ..end.summary
        });
        let peers = match &end.peers[..] {
            [] => String::new(),
            [peer] => format!(" and {}", untrusted_text(peer, NAME)),
            peers => format!(" and {} peers", peers.len()),
        };
        let machine = untrusted_text(&info.machine, NAME);
        let origin = match (info.merged, info.imported) {
            (0, false) => format!("on {machine}{peers}"),
            (0, true) => format!("imported, on {machine}{peers}"),
            (parts, _) => format!("merged from {parts} shards (first on {machine})"),
        };
        let words = info.argv.iter().skip(1).map(|word| os_string(word));
        let command = untrusted_text(
            shell_words::words(["runner".into()].into_iter().chain(words)),
            SHORT,
        );
        let status = self.status().replace('_', " ");
        format!("{number:>4}  {started} UTC  {status:<10}  {counts}\n      {origin}: {command}\n")
    }

    fn json(&self) -> Value {
        json!({
            "number": self.number,
            "started": self.started.to_rfc3339_opts(SecondsFormat::Secs, true),
            "status": self.status(),
            "exit_code": (self.state == RunState::Finished).then_some(self.end.conclusion.exit_code),
            "duration": self.end.summary.elapsed.as_secs_f64(),
            "counts": JsonCounts::from(&self.end.summary),
            "peers": self.end.peers,
            "run": self.info,
        })
    }
}
