//! What the HTML report and the score page share. Each is a single file that works offline, with
//! its data embedded as JSON. The content security policy allows only its own script and styles.

use std::collections::HashMap;

use base64ct::{Base64, Encoding};
use maud::{Html, html};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::text::printable::{on_one_line, printable_text};

const STYLE: &str = concat!(
    include_str!("../../assets/base.css"),
    include_str!("../../assets/report.css")
);

/// The start of each page's script. Each file depends only on earlier ones.
const SHARED_SCRIPT: &str = concat!(
    include_str!("../../assets/dom.js"),
    include_str!("../../assets/address.js"),
    include_str!("../../assets/table.js"),
    include_str!("../../assets/score.js"),
);

/// Returns an HTML document. `header` is all that it shows without JavaScript.
pub fn document(title: &str, header: Html, script: &str, data: &impl Serialize) -> String {
    let hash = |text: &str| Base64::encode_string(&Sha256::digest(text));
    let script = [SHARED_SCRIPT, script].concat();
    format!(
        include_str!("../../assets/page.html"),
        title = html! { (title) }.into_string(),
        style = STYLE,
        style_hash = hash(STYLE),
        script = script,
        script_hash = hash(&script),
        header = header.into_string(),
        data = embedded(data),
    )
}

/// Returns JSON that is safe inside a `script` element. Escaping `<` prevents it from closing the
/// element or opening a comment.
pub fn embedded(value: &impl Serialize) -> String {
    // Cannot fail: the keys of all maps are strings or numbers.
    serde_json::to_string(value)
        .unwrap_or_default()
        .replace('<', "\\u003c")
}

/// Puts a string on one line and escapes its control characters.
pub fn shown(text: &str) -> String {
    on_one_line(&printable_text(text)).into_owned()
}

/// The strings of a page's data, which refers to them by index.
#[derive(Debug, Default)]
pub struct StringTable {
    /// The strings, as they are [`shown`].
    pub strings: Vec<String>,
    indices: HashMap<String, usize>,
}

impl StringTable {
    /// Returns the index of a string, adding it if it is new.
    pub fn intern(&mut self, text: &str) -> usize {
        if let Some(index) = self.indices.get(text) {
            return *index;
        }
        self.indices.insert(text.to_owned(), self.strings.len());
        self.strings.push(shown(text));
        self.strings.len() - 1
    }
}
