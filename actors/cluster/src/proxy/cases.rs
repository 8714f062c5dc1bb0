//! Test cases for peers: how they are made, and the form in which they are sent.

use std::io;
use std::path::Path;
use std::sync::Arc;

use actix::{Actor, Addr, Handler, Message, Recipient, SyncArbiter, SyncContext};
use flotilla_execution::executor::{Lease, LeaseId};
use flotilla_messages::packet::Elsewhere;
use flotilla_messages::{
    Arg, Cases, ChangedInputs, Checks, Judge, Part, Program, SetupCommand, SubtestRule, TestCase,
    TestName,
};
use flotilla_os::starting_threads;
use flotilla_scheduler::changes::{InputWatch, SentChanges};

use super::core::Made;

/// Maximum number of cases sent together, so that the first ones do not wait for the last.
const MAX_BATCH_CASES: usize = 32;
/// Maximum size of cases sent together, in bytes.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// Makes the cases of leases, for all proxies of a run, on one thread. That reads files, which no actor on an arbiter
/// may wait for.
pub struct CaseMaker {
    cases: Arc<dyn Cases>,
    watch: Arc<InputWatch>,
}

/// A request to make the cases of these leases, in this order.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Make {
    /// The leases whose cases are wanted.
    pub leases: Vec<Lease>,
    /// What the peer has been told about changed files.
    pub sent: SentChanges,
    /// Where the cases go.
    pub to: Recipient<MadeCases>,
}

/// Some of the requested cases.
#[derive(Message)]
#[rtype(result = "()")]
pub struct MadeCases(pub Vec<MadeCase>);

/// The case of one lease.
pub struct MadeCase {
    /// The lease for which the case was requested.
    pub lease: LeaseId,
    /// The test's case, or the failure that stands for it if the case cannot be made.
    pub case: Made,
    /// The files of the test that have changed since the scan, on which its result will rest.
    pub changed: ChangedInputs,
}

impl CaseMaker {
    /// Starts the thread. Must be called inside an actix `System`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(cases: Arc<dyn Cases>, watch: Arc<InputWatch>) -> io::Result<Addr<Self>> {
        let maker = move || Self {
            cases: Arc::clone(&cases),
            watch: Arc::clone(&watch),
        };
        starting_threads(move || SyncArbiter::start(1, maker))
    }
}

impl Actor for CaseMaker {
    type Context = SyncContext<Self>;
}

impl Handler<Make> for CaseMaker {
    type Result = ();

    fn handle(&mut self, Make { leases, sent, to }: Make, _: &mut Self::Context) {
        let mut made = Vec::new();
        let mut bytes = 0;
        for lease in leases {
            let case = lease.make_case(&*self.cases);
            bytes += case.as_ref().map_or(0, |case| wire_size(case));
            let changed = self.watch.on_peer(lease.test, case.as_deref().ok(), &sent);
            made.push(MadeCase {
                lease: lease.id,
                case,
                changed,
            });
            if made.len() >= MAX_BATCH_CASES || bytes >= MAX_BATCH_BYTES {
                to.do_send(MadeCases(std::mem::take(&mut made)));
                bytes = 0;
            }
        }
        if !made.is_empty() {
            to.do_send(MadeCases(made));
        }
    }
}

/// Converts a case to the form that is sent: the path of an engine outside the root becomes its place in the tree.
pub(super) fn relocate(case: &mut TestCase, elsewhere: &[Elsewhere]) {
    let before = case
        .preparing_commands_mut()
        .map(|command| &mut command.program);
    relocate_programs(before, elsewhere);
    relocate_programs([&mut case.program].into_iter(), elsewhere);
}

/// Replaces the paths of programs outside the root by their places in the tree.
pub(super) fn relocate_programs<'a>(
    programs: impl Iterator<Item = &'a mut Program>,
    elsewhere: &[Elsewhere],
) {
    for program in programs {
        let Program::Shell(Arg::Text(path)) = program else {
            continue;
        };
        let placed = elsewhere.iter().find_map(|Elsewhere { place, path: dir }| {
            let below = Path::new(path).strip_prefix(dir).ok()?;
            Some(Path::new(place).join(below).to_string_lossy().into_owned())
        });
        if let Some(placed) = placed {
            *program = Program::Shell(Arg::Path(placed));
        }
    }
}

/// Returns the approximate size of a case on the wire, in bytes: its texts and what encodes them.
pub(super) fn wire_size(case: &TestCase) -> usize {
    /// The names of a case's fields, and all fields of fixed size.
    const FIXED: usize = 500;
    /// The overhead of one text.
    const AROUND: usize = 24;
    let arg = |arg: &Arg| match arg {
        Arg::Text(text) | Arg::Path(text) => text.len(),
        Arg::Embedded {
            before,
            path,
            after,
        } => before.len() + path.len() + after.len(),
        Arg::Compiled | Arg::Harness => 0,
    };
    let program = |program: &Program| match program {
        Program::Shell(shell) => arg(shell),
        Program::Builtin => 0,
    };
    let of_command = |setup: &SetupCommand| {
        let env = setup
            .env
            .iter()
            .map(|(name, value)| name.len() + value.len());
        let texts = setup
            .args
            .iter()
            .map(arg)
            .chain(env)
            .chain(setup.unset_env.iter().map(String::len));
        FIXED + program(&setup.program) + texts.map(|text| text + AROUND).sum::<usize>()
    };
    let service_file = case
        .service
        .as_ref()
        .and_then(|service| service.file.as_ref());
    let setup = case.preparing_commands().map(of_command).sum::<usize>()
        + service_file.map_or(0, String::len);
    let TestName {
        suite,
        name,
        variant,
        detail,
        is_only_variant: _,
    } = &case.name;
    let names = [suite, name, variant, &case.id]
        .into_iter()
        .chain(detail)
        .chain(&case.group)
        .chain(&case.expectation.reason);
    let texts = names
        .chain(&case.variant_flags)
        .chain(&case.prefix)
        .chain(&case.unset_env)
        .map(String::len);
    let rule_size = |rule: &SubtestRule| {
        let pieces = rule.pieces.iter().map(|piece| piece.len() + AROUND);
        pieces.sum::<usize>() + AROUND * (rule.statuses.len() + 2)
    };
    let mut patterns = Vec::new();
    if let Judge::Checks(checks) = &case.judge {
        let all = checks.alternatives.iter().chain([checks]);
        patterns.extend(all.flat_map(texts_of).map(String::len));
    }
    if let Some(expected) = case.judge.subtests() {
        patterns.extend(expected.rules.iter().map(rule_size));
    }
    let env = case
        .env
        .iter()
        .map(|(name, value)| name.len() + value.len());
    let process = case.process.as_deref();
    let supplied = process
        .iter()
        .flat_map(|process| &process.supplied)
        .map(|(name, _)| name.len());
    let args = case
        .all_args()
        .chain(&case.expected_file)
        .chain(case.input())
        .map(arg)
        .chain(supplied);
    let part = |part: &Part| match part {
        Part::Text(text) | Part::File(text) | Part::QuotedFile(text) | Part::QuotedPath(text) => {
            text.len()
        }
    };
    let recipe = case.all_recipes().flat_map(|recipe| {
        recipe
            .all_parts()
            .map(part)
            .chain(recipe.beside.iter().map(String::len))
    });
    FIXED
        + program(&case.program)
        + setup
        + process.map_or(0, |_| FIXED)
        + case.warm.as_ref().map_or(0, |_| FIXED)
        + args
            .chain(texts)
            .chain(patterns)
            .chain(recipe)
            .chain(env)
            .map(|text| text + AROUND)
            .sum::<usize>()
}

/// Returns the patterns and the expected texts of a custom suite's test.
fn texts_of(checks: &Checks) -> impl Iterator<Item = &String> {
    let patterns = [
        &checks.stdout.required,
        &checks.stdout.forbidden,
        &checks.stderr.required,
        &checks.stderr.forbidden,
        &checks.skip.stdout,
        &checks.skip.stderr,
    ];
    let replacements = checks
        .replacements
        .iter()
        .flat_map(|it| [&it.pattern, &it.with]);
    let inline = checks.inline.stdout.iter().chain(&checks.inline.stderr);
    patterns
        .into_iter()
        .flatten()
        .chain(replacements)
        .chain(inline)
}
