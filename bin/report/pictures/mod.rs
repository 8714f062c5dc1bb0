//! Pictures of a run that was recorded: a page for browsers, and a trace for Perfetto.
//!
//! | file | holds |
//! |---|---|
//! | `timeline` | when and where each attempt ran, and what happened to the machines |
//! | `slots` | the attempts of one machine, laid out in its job slots |
//! | `trace` | the timeline in the Trace Event Format |
//! | `html_report` | what the page shows, collected from the events |
//! | `evidence` | the outputs of failures, within a budget |
//! | `data` | the form in which the page's script gets all that |
//! | `document` | the file: data, scripts and styles under a strict policy |
//! | `page/` | the scripts and styles, as browsers run them |

pub mod data;
mod document;
mod evidence;
pub mod html_report;
mod slots;
#[cfg(test)]
mod tests;
pub mod timeline;
pub mod trace;
