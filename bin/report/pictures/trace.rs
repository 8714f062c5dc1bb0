//! A timeline in Chrome's Trace Event Format, which Perfetto reads: machines are processes, job slots threads.

use flotilla_messages::Verdict;
use serde_json::{Value, json};

use super::data::{micros, shown};
use super::slots::Span;
use super::timeline::{MarkKind, Track, TrackMark};

/// Returns the trace: a JSON object with one event on each line.
pub fn trace(tracks: &[Track]) -> String {
    let mut lines = Vec::new();
    // As on Linux, which Perfetto assumes: no two threads share a number, and a process has that of its first one.
    let mut pid = 1;
    for track in tracks {
        let mut add = |thread: usize, mut event: Value| {
            event["pid"] = pid.into();
            event["tid"] = (pid + thread).into();
            lines.push(event.to_string());
        };
        add(0, naming("process_name", &track.name));
        add(0, naming("thread_name", "events"));
        track.marks.iter().for_each(|mark| add(0, of_mark(mark)));
        // Viewers sort threads by name.
        let digits = track.slots.len().to_string().len();
        for (slot, spans) in (1..).zip(&track.slots) {
            add(
                slot,
                naming("thread_name", &format!("slot {slot:0digits$}")),
            );
            spans.iter().for_each(|span| add(slot, of_span(span)));
        }
        pid += 1 + track.slots.len();
    }
    format!(
        "{{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n{}\n]}}\n",
        lines.join(",\n")
    )
}

fn naming(what: &str, name: &str) -> Value {
    json!({"ph": "M", "name": what, "args": {"name": shown(name)}})
}

fn of_mark(mark: &TrackMark) -> Value {
    let name = shown(&mark.text);
    let start = micros(mark.start);
    match mark.kind {
        MarkKind::Transfer => {
            json!({"ph": "X", "cat": mark.kind, "name": name, "ts": start, "dur": micros(mark.end) - start})
        }
        _ => json!({"ph": "i", "s": "t", "cat": mark.kind, "name": name, "ts": start}),
    }
}

fn of_span(span: &Span) -> Value {
    let category = match span.verdict {
        Some(Verdict {
            as_expected: true, ..
        }) => "expected",
        Some(_) => "unexpected",
        None => "uncounted",
    };
    let args = span.verdict.map_or(json!({}), |verdict| {
        let queued = micros(span.times.queued);
        let transfer = micros(span.times.transfer);
        json!({"verdict": verdict.as_str(), "queued_us": queued, "transfer_us": transfer})
    });
    let name = shown(&span.name.to_string());
    let start = micros(span.start);
    json!({"ph": "X", "cat": category, "name": name, "ts": start, "dur": micros(span.end()) - start, "args": args})
}
