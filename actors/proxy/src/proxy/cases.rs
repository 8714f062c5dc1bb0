//! Builds test cases for peers, and converts them to the form in which they are sent.

use std::io;
use std::path::Path;
use std::sync::Arc;

use actix::{Actor, Addr, Handler, Message, Recipient, SyncArbiter, SyncContext};
use flotilla_judge::{RegexCache, passes_on_any_error};
use flotilla_messages::case::ROOT;
use flotilla_messages::packet::ExternalDir;
use flotilla_messages::{
    ChangedInputs, CommandArg, ExitRule, Judge, Outcome, OutputChecks, RecipePart, SetupCommand,
    SubtestRule, TestCase, TestCaseProvider, TestName, TestProgram,
};
use flotilla_os::{ReadRoot, starting_threads};
use flotilla_pool::executor::{Lease, LeaseId};
use flotilla_scheduler::changes::{ChangedSentFiles, InputWatcher};

use super::core::CaseResult;

/// Maximum number of cases per batch, so that the first cases are not held up by the last.
const MAX_BATCH_CASES: usize = 32;
/// Maximum size of a batch of cases, in bytes.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// Builds the test cases for all proxies of a run. This reads files, which would block an arbiter,
/// so it runs on a dedicated thread.
pub struct CaseBuilder {
    cases: Arc<dyn TestCaseProvider>,
    watch: Arc<InputWatcher>,
    root: ReadRoot,
    regexes: RegexCache,
}

/// A request to build the cases for these leases, in order.
#[derive(Message)]
#[rtype(result = "()")]
pub struct BuildCases {
    /// The leases to build cases for.
    pub leases: Vec<Lease>,
    /// The files that had already changed in the scan that the peer received.
    pub sent: ChangedSentFiles,
    /// The recipient of the cases.
    pub to: Recipient<BuiltCases>,
}

/// Some of the requested cases.
#[derive(Message)]
#[rtype(result = "()")]
pub struct BuiltCases(pub Vec<BuiltCase>);

/// The case of one lease.
pub struct BuiltCase {
    /// The lease for which the case was requested.
    pub lease: LeaseId,
    /// The test case, or the failure to report if it cannot be built.
    pub case: CaseResult,
    /// The changed files that the test's result will depend on.
    pub changed: ChangedInputs,
    /// Whether the test is not sent, because this machine would have to run it again whatever the
    /// peer's result.
    pub stays_local: bool,
}

impl CaseBuilder {
    /// Starts the thread. Must be called inside an actix `System`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(
        cases: Arc<dyn TestCaseProvider>,
        watch: Arc<InputWatcher>,
        root: ReadRoot,
    ) -> io::Result<Addr<Self>> {
        let maker = move || Self {
            cases: Arc::clone(&cases),
            watch: Arc::clone(&watch),
            root: root.clone(),
            regexes: RegexCache::default(),
        };
        starting_threads(move || SyncArbiter::start(1, maker))
    }

    /// Returns the value of [`TestCase::passes_on_any_error`].
    fn passes_on_any_error(&self, case: &TestCase) -> bool {
        let Judge::Checks(checks) = &case.judge else {
            return false;
        };
        // If the file cannot be read, the test gets no pass, or one that needs no text.
        let expected = || {
            let file = case.expected_file.as_ref();
            let bytes = file.and_then(|file| self.root.read(file.resolve(&self.root)).ok());
            bytes.unwrap_or_default()
        };
        passes_on_any_error(checks, expected, &self.regexes)
    }
}

impl Actor for CaseBuilder {
    type Context = SyncContext<Self>;
}

impl Handler<BuildCases> for CaseBuilder {
    type Result = ();

    fn handle(&mut self, BuildCases { leases, sent, to }: BuildCases, _: &mut Self::Context) {
        let mut made = Vec::new();
        let mut bytes = 0;
        for lease in leases {
            let mut case = lease.make_case(&*self.cases);
            if let Ok(case) = &mut case {
                case.passes_on_any_error = self.passes_on_any_error(case);
            }
            bytes += case.as_ref().map_or(0, |case| wire_size(case));
            let changed =
                self.watch
                    .changes_affecting_peer(lease.test, case.as_deref().ok(), &sent);
            made.push(BuiltCase {
                lease: lease.id,
                stays_local: lease.may_stay_local && case.as_deref().is_ok_and(only_counts_locally),
                case,
                changed,
            });
            if made.len() >= MAX_BATCH_CASES || bytes >= MAX_BATCH_BYTES {
                to.do_send(BuiltCases(std::mem::take(&mut made)));
                bytes = 0;
            }
        }
        if !made.is_empty() {
            to.do_send(BuiltCases(made));
        }
    }
}

/// Whether this machine would have to run the test again whatever a peer's result.
///
/// That is the case if the test has a known failure that is being recorded, or if it passes by
/// exiting with any error. A file that is missing on the peer could cause either result.
fn only_counts_locally(case: &TestCase) -> bool {
    if !case.expectation.allows(Outcome::Pass) {
        return case.records_local_failures;
    }
    let lists_failure = |rule: &SubtestRule| rule.statuses.iter().all(|status| status.is_failure());
    let needs_error =
        |checks: &OutputChecks| !matches!(checks.exit, ExitRule::Code(0) | ExitRule::Any);
    let has_known_failure =
        (case.judge.subtests()).is_some_and(|subtests| subtests.rules.iter().any(lists_failure));
    let must_fail = matches!(&case.judge, Judge::Checks(checks) if needs_error(checks) && checks.alternatives.iter().all(needs_error));
    (has_known_failure && case.records_local_failures) || (must_fail && case.passes_on_any_error)
}

/// Converts a case to its wire form: the path of an engine outside the root is replaced by its path
/// in the input tree.
pub(super) fn relocate(case: &mut TestCase, root: &str, elsewhere: &[ExternalDir]) {
    // V8's suites copy the user's sanitizer options into each case.
    for (name, value) in &mut case.env {
        if name.ends_with("SAN_OPTIONS") {
            *value = value.replace(
                &format!("suppressions={root}/"),
                &format!("suppressions={ROOT}/"),
            );
        }
    }
    let before = case
        .preparing_commands_mut()
        .map(|command| &mut command.program);
    relocate_programs(before, elsewhere);
    relocate_programs([&mut case.program].into_iter(), elsewhere);
}

/// Replaces the paths of programs outside the root with their paths in the input tree.
pub(super) fn relocate_programs<'a>(
    programs: impl Iterator<Item = &'a mut TestProgram>,
    elsewhere: &[ExternalDir],
) {
    for program in programs {
        let TestProgram::Shell(CommandArg::Text(path)) = program else {
            continue;
        };
        let placed = elsewhere
            .iter()
            .find_map(|ExternalDir { place, path: dir }| {
                let below = Path::new(path).strip_prefix(dir).ok()?;
                Some(Path::new(place).join(below).to_string_lossy().into_owned())
            });
        if let Some(placed) = placed {
            *program = TestProgram::Shell(CommandArg::Path(placed));
        }
    }
}

/// Returns the approximate wire size of a case in bytes: its strings plus encoding overhead.
pub(super) fn wire_size(case: &TestCase) -> usize {
    /// The size of the field names and of all fixed-size fields.
    const FIXED: usize = 500;
    /// The encoding overhead per string.
    const PER_STRING: usize = 24;
    let arg = |arg: &CommandArg| match arg {
        CommandArg::Text(text) | CommandArg::Path(text) => text.len(),
        CommandArg::Embedded {
            before,
            path,
            after,
        } => before.len() + path.len() + after.len(),
        CommandArg::Compiled | CommandArg::Harness => 0,
    };
    let program = |program: &TestProgram| match program {
        TestProgram::Shell(shell) => arg(shell),
        TestProgram::Builtin => 0,
    };
    let of_command = |setup: &SetupCommand| {
        let env = setup
            .env
            .iter()
            .map(|(name, value)| name.len() + value.len());
        let lengths = setup
            .args
            .iter()
            .map(arg)
            .chain(env)
            .chain(setup.unset_env.iter().map(String::len));
        FIXED + program(&setup.program) + lengths.map(|length| length + PER_STRING).sum::<usize>()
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
    let lengths = names
        .chain(&case.variant_flags)
        .chain(&case.prefix)
        .chain(&case.unset_env)
        .map(String::len);
    let rule_size = |rule: &SubtestRule| {
        let pieces = rule.pieces.iter().map(|piece| piece.len() + PER_STRING);
        pieces.sum::<usize>() + PER_STRING * (rule.statuses.len() + 2)
    };
    let mut judge_text_sizes = Vec::new();
    if let Judge::Checks(checks) = &case.judge {
        let all = checks.alternatives.iter().chain([checks]);
        judge_text_sizes.extend(all.flat_map(texts_of).map(String::len));
    }
    if let Some(expected) = case.judge.subtests() {
        judge_text_sizes.extend(expected.rules.iter().map(rule_size));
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
        .chain(supplied)
        .chain(process.and_then(|process| process.google_test.as_ref().map(String::len)));
    let part = |part: &RecipePart| match part {
        RecipePart::Text(text)
        | RecipePart::File(text)
        | RecipePart::QuotedFile(text)
        | RecipePart::QuotedPath(text) => text.len(),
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
            .chain(lengths)
            .chain(judge_text_sizes)
            .chain(recipe)
            .chain(env)
            .map(|length| length + PER_STRING)
            .sum::<usize>()
}

/// Returns the patterns and expected outputs of a test in a custom suite.
fn texts_of(checks: &OutputChecks) -> impl Iterator<Item = &String> {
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
        .flat_map(|replacement| [&replacement.pattern, &replacement.with]);
    let inline = checks.inline.stdout.iter().chain(&checks.inline.stderr);
    patterns
        .into_iter()
        .flatten()
        .chain(replacements)
        .chain(inline)
}
