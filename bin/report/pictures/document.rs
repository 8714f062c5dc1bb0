//! The HTML file. All that comes from a run is in one block of JSON, and the policy lets nothing run or load but the
//! script and the styles that are embedded here.

use base64ct::{Base64, Encoding};
use flotilla_messages::RunEnd;
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::report::shared::counts;

const STYLE: &str = concat!(
    include_str!("../../assets/base.css"),
    include_str!("page/report.css")
);

/// One module: each file uses only those before it.
const SCRIPT: &str = concat!(
    include_str!("page/dom.js"),
    include_str!("page/model.js"),
    include_str!("page/details.js"),
    include_str!("page/lists.js"),
    include_str!("page/tables.js"),
    include_str!("page/painting.js"),
    include_str!("page/timeline.js"),
    include_str!("page/main.js"),
);

/// Returns JSON that can stand in a `script` element: without `<`, nothing in it ends the element or begins a comment.
pub fn embedded(value: &impl Serialize) -> String {
    // Cannot fail: the keys of all maps are strings or numbers.
    serde_json::to_string(value)
        .unwrap_or_default()
        .replace('<', "\\u003c")
}

/// Returns the file for the data of a run. Readers without JavaScript see the summary, if the run has one.
pub fn document(data: &impl Serialize, end: Option<&RunEnd>) -> String {
    let hash = |text: &str| Base64::encode_string(&Sha256::digest(text));
    // The reasons are left out: they may have text from outside.
    let summary = end.map(|end| {
        format!(
            "{}. {}",
            end.conclusion().headline(),
            counts::line(&end.summary)
        )
    });
    format!(
        include_str!("page/report.html"),
        style = STYLE,
        style_hash = hash(STYLE),
        script = SCRIPT,
        script_hash = hash(SCRIPT),
        summary = summary
            .as_deref()
            .unwrap_or("The record of this run has no end"),
        data = embedded(data),
    )
}
