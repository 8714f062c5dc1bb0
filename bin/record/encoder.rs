//! From events to lines.

use std::path::PathBuf;

use flotilla_messages::{CaseId, Cases, Event, EventKind, TestReport};
use flotilla_suites::Labels;

use super::form::end::{EndForm, NotRunForm};
use super::form::line::{LONGEST_LINE, LineBody, LineEnd};
use super::form::progress::{EmptyForm, NoticeForm, PlacedForm, SendingForm, StartedForm};
use super::form::result::ResultForm;
use super::form::start::{RunInfo, StartForm};
use super::form::values::{micros, nanos, peer_of, text_of};
use super::secrets::Secrets;

/// The maximum size of all outputs in a line. JSON takes up to six bytes for one.
const MAX_OUTPUT: usize = LONGEST_LINE / 8;

/// What reporters know besides the events. It goes into the log, so that a replay needs no tree.
pub trait RunFacts: Send {
    /// The tests of the run.
    fn cases(&self) -> &dyn Cases;

    /// The stable identity of a test.
    fn stable_id(&self, _test: CaseId) -> Option<String> {
        None
    }

    /// The labels of a test, if it has any.
    fn labels(&self, _test: CaseId) -> Option<Labels> {
        None
    }

    /// The file that was put together and kept for the failed test with this stable identity.
    fn compiled_file(&self, _id: &str) -> Option<PathBuf> {
        None
    }

    /// The number of parts of the tree that were not understood. Asked at the run's end.
    fn not_understood(&self) -> usize {
        0
    }
}

/// Turns the events of one run into lines.
pub struct Encoder {
    /// How the run was started.
    pub info: RunInfo,
    /// What its events do not tell.
    pub facts: Box<dyn RunFacts>,
    /// What its lines must not tell.
    pub secrets: Secrets,
}

impl Encoder {
    /// Appends the lines of an event to `out`. The end of a run has many, so `between` may take them away one by one,
    /// all but the last.
    pub fn encode(&self, event: Event, out: &mut Vec<u8>, between: &mut dyn FnMut(&mut Vec<u8>)) {
        let Event {
            at,
            elapsed,
            stats,
            kind,
        } = event;
        let line_end = LineEnd::new(stats.into(), micros(at), nanos(elapsed));
        let mut write = |body| {
            between(out);
            let start = out.len();
            line_end.write(&body, out);
            self.secrets.hide(out, start);
        };
        let cases = self.facts.cases();
        let body = match kind {
            EventKind::RunStarted(header) => {
                LineBody::RunStarted(Box::new(StartForm::new(self.info.clone(), *header)))
            }
            EventKind::Listed {
                tests: _,
                complete: _,
            } => LineBody::TestsListed(EmptyForm {}),
            EventKind::Placed(placement) => {
                let name = cases.name(placement.test);
                LineBody::TestPlaced(PlacedForm::new(*placement, name))
            }
            EventKind::Started {
                test,
                name,
                place,
                timeout,
            } => LineBody::TestStarted(StartedForm {
                key: test.into(),
                test: name.into(),
                timeout_ns: nanos(timeout),
                peer: peer_of(place),
            }),
            EventKind::Slow(test) => LineBody::TestSlow((*test).into()),
            EventKind::Rerun(report) => LineBody::TestRerun(self.result(*report)),
            EventKind::Finished(report) => LineBody::TestFinished(self.result(*report)),
            EventKind::Peer(news) => LineBody::PeerChanged(news.into()),
            EventKind::Sending { peer, sent, total } => LineBody::InputsSent(SendingForm {
                peer,
                sent_bytes: sent,
                total_bytes: total,
            }),
            EventKind::Notice(text) => LineBody::Notice(NoticeForm { text }),
            EventKind::Pausing => LineBody::RunPaused(EmptyForm {}),
            EventKind::Stopping(reason) => LineBody::RunStopping(reason.into()),
            // It is about the terminal, not about the run.
            EventKind::Asked(_) => return,
            EventKind::RunFinished(end) => {
                cases
                    .skipped_tests()
                    .for_each(|test| write(LineBody::TestSkipped(test.into())));
                for &test in &end.not_run {
                    let id = self.facts.stable_id(test).unwrap_or_default();
                    write(LineBody::TestNotRun(NotRunForm {
                        key: test.into(),
                        test: cases.name(test).into(),
                        id,
                    }));
                }
                LineBody::RunFinished(EndForm {
                    not_understood: self.facts.not_understood(),
                    ..EndForm::new(*end)
                })
            }
        };
        write(body);
    }

    fn result(&self, mut report: TestReport) -> Box<ResultForm> {
        cut_outputs(&mut report);
        let labels = self.facts.labels(report.test).map(Into::into);
        let mut form = Box::new(ResultForm {
            labels,
            ..report.into()
        });
        if let Some(case) = form
            .case
            .as_mut()
            .filter(|case| case.compiled_from.is_some())
        {
            case.compiled_file = self.facts.compiled_file(&form.id).map(text_of);
        }
        form
    }
}

/// Cuts the outputs of all attempts if they would make a line too long.
fn cut_outputs(report: &mut TestReport) {
    let others = report
        .earlier
        .iter_mut()
        .chain(report.refuted.as_deref_mut());
    let outputs: Vec<_> = others
        .filter_map(|attempt| attempt.output.as_mut())
        .chain(&mut report.output)
        .collect();
    let size: usize = outputs
        .iter()
        .map(|output| output.stdout.bytes.len() + output.stderr.bytes.len())
        .sum();
    if size <= MAX_OUTPUT {
        return;
    }
    let cap = MAX_OUTPUT / 2 / outputs.len();
    for output in outputs {
        output.stdout.cut_to(cap);
        output.stderr.cut_to(cap);
    }
}
