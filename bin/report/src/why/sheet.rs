//! The layout of answers: headings, and lines with a label. Names and reasons come from trees, peers and imported
//! records, so none of them can begin a line.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use flotilla_messages::untrusted::{LONG, untrusted_text};

use crate::format::seconds;

/// The most names in a list. `--json` has all.
const MAX_NAMES: usize = 4;

/// Text that is being laid out.
#[derive(Debug, Default)]
pub struct Sheet {
    text: String,
    /// The label of the last line, which is not repeated.
    label: &'static str,
}

impl Sheet {
    /// Adds a line.
    pub fn line(&mut self, line: &str) {
        self.text.push_str(untrusted_text(line, LONG).trim_end());
        self.text.push('\n');
        self.label = "";
    }

    /// Adds a line that begins a paragraph.
    pub fn heading(&mut self, line: &str) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.line(line);
    }

    /// Adds a line with a label.
    pub fn row(&mut self, label: &'static str, text: &str) {
        self.line(&format!(
            "  {:9}{text}",
            if label == self.label { "" } else { label }
        ));
        self.label = label;
    }

    /// Adds lines with the same label.
    pub fn rows(&mut self, label: &'static str, texts: impl IntoIterator<Item = String>) {
        texts.into_iter().for_each(|text| self.row(label, &text));
    }
}

impl fmt::Display for Sheet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// `3 ms`, `1.20 s`.
pub fn time(secs: f64) -> String {
    match secs < 0.9995 {
        true => format!("{:.0} ms", secs * 1000.0),
        false => seconds(Duration::try_from_secs_f64(secs).unwrap_or(Duration::MAX)),
    }
}

/// `a, b, c, d and 7 more`.
pub fn some_of(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((first, rest)) if rest.len() > 1 => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

/// Takes pairs of a text and a name, and returns each text once, with its names.
pub fn grouped(pairs: Vec<(String, String)>) -> Vec<(String, Vec<String>)> {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    let mut places = HashMap::new();
    for (text, name) in pairs {
        let place = *places.entry(text.clone()).or_insert(groups.len());
        match groups.get_mut(place) {
            Some((_, names)) => names.push(name),
            None => groups.push((text, vec![name])),
        }
    }
    groups
}

/// The name of a peer, or `this machine`.
pub fn machine(peer: Option<&String>) -> &str {
    peer.map_or("this machine", String::as_str)
}
