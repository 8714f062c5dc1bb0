//! Expectations in TOML: `[[expect]]` tables, either in a separate file or in a `suite.toml`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use flotilla_messages::name::unquote;
use flotilla_messages::suggestion::with_nearest_field;
use flotilla_messages::text_file::invisible_cause;
use flotilla_messages::{MutexGroup, SetupCommand, TestCase};
use flotilla_options::Seconds;
use serde::de::{Deserializer, SeqAccess, Visitor};
use serde::{Deserialize, de};
use toml::Spanned;

use super::condition::ConditionResult;
use super::entries::{ExpectationEntry, ExpectationsFile, TestNamingStyle};
use super::outcomes::Outcomes;
use super::plain::{ONLY_SKIP, unknown_word, word};
use super::reader::StatusFileContext;
use super::skips::{feature_entry, line_finder};
use crate::syntax::python::{Diagnostic, SourceProblem, parse};

/// An `[[expect]]` table. If it has only `tests`, `when` and `reason`, its tests are expected to
/// fail.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct ExpectTable {
    /// The tests that this table applies to, given as names or globs. A glob cannot stand for the
    /// suite's name.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    tests: Option<OneOrMany>,
    /// Skip tests that use these test262 features. The outcome must be SKIP.
    features: OneOrMany,
    /// The condition under which the table applies, in the same syntax as in status files.
    #[cfg_attr(test, schemars(with = "String"))]
    when: Option<Spanned<String>>,
    /// The expected outcomes. Defaults to FAIL if the table sets nothing else.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    outcomes: Option<OneOrMany>,
    /// The reason for the expectation.
    #[cfg_attr(test, schemars(with = "String"))]
    reason: Option<String>,
    /// Additional flags to pass to the tests.
    pub flags: Vec<String>,
    /// The timeout in seconds. Not affected by timeout factors.
    #[cfg_attr(test, schemars(with = "Seconds"))]
    timeout: Option<Spanned<Seconds>>,
    /// How many times to retry a test after an unexpected outcome.
    #[cfg_attr(test, schemars(with = "u32"))]
    retries: Option<u32>,
    /// The test group. Tests in the same group never run concurrently, even on different machines.
    #[cfg_attr(test, schemars(with = "String"))]
    group: Option<Spanned<String>>,
    /// Run each test at the end of the run, while no other test runs on its machine.
    #[cfg_attr(test, schemars(with = "bool"))]
    alone: Option<bool>,
    /// The command that prepares a machine for the tests.
    #[cfg_attr(test, schemars(with = "OneOrMany"))]
    setup: Option<OneOrMany>,
}

impl ExpectTable {
    /// The command that prepares a machine for the tests, if there is one.
    pub fn setup(&self) -> Option<&OneOrMany> {
        self.setup.as_ref()
    }

    fn settings(&self, read_setup: SetupReader<'_>) -> Result<ExpectTableSettings, SourceProblem> {
        if let Some(group) = self
            .group
            .as_ref()
            .filter(|group| group.get_ref().trim().is_empty())
        {
            return Err(SourceProblem::in_value(group, "a group needs a name"));
        }
        Ok(ExpectTableSettings {
            timeout: self.timeout.as_ref().map(seconds).transpose()?,
            retries: self.retries,
            group: self.group.as_ref().map(|group| group.get_ref().clone()),
            alone: self.alone,
            setup: self.setup.as_ref().map(read_setup).transpose()?,
            ..ExpectTableSettings::default()
        })
    }
}

/// Reads the setup command of a table.
pub type SetupReader<'a> = &'a dyn Fn(&OneOrMany) -> Result<SetupCommand, SourceProblem>;

/// The [`SetupReader`] for files outside a custom suite, which lack the context needed to run a setup
/// command.
///
/// # Errors
/// Always.
pub fn no_setup(command: &OneOrMany) -> Result<SetupCommand, SourceProblem> {
    Err(SourceProblem::new(
        command.start(),
        "only a suite.toml and the SUITE.expect.toml beside it can have a setup command",
    ))
}

/// Parses a timeout in seconds.
///
/// # Errors
/// The value is not greater than 0.
pub fn seconds(value: &Spanned<Seconds>) -> Result<Duration, SourceProblem> {
    timeout_from_secs(value.get_ref().0.as_secs_f64())
        .map_err(|message| SourceProblem::in_value(value, message))
}

/// Like [`seconds`], for a value without a position.
///
/// # Errors
/// The value is not greater than 0.
pub fn timeout_from_secs(seconds: f64) -> Result<Duration, &'static str> {
    match Duration::try_from_secs_f64(seconds) {
        Ok(limit) if !limit.is_zero() => Ok(limit),
        _ => Err("expected a number of seconds greater than 0"),
    }
}

/// A file that contains only `[[expect]]` tables.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    expect: Vec<Spanned<ExpectTable>>,
}

/// A string or a list of strings, each with its span in the file.
#[derive(Clone, Debug, Default)]
pub struct OneOrMany {
    /// The strings.
    pub texts: Vec<Spanned<String>>,
    /// Whether they were written as a list.
    pub is_list: bool,
}

impl OneOrMany {
    /// Returns the file offset of the first string, or 0 if there is none.
    pub fn start(&self) -> usize {
        self.texts.first().map_or(0, |text| text.span().start)
    }
}

impl<'de> Deserialize<'de> for OneOrMany {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Texts;
        impl<'de> Visitor<'de> for Texts {
            type Value = OneOrMany;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a string or a list of strings")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
                // The span is known only once the whole value has been read, so it is filled in
                // below.
                Ok(OneOrMany {
                    texts: vec![Spanned::new(0..0, text.to_owned())],
                    is_list: false,
                })
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
                let mut texts = Vec::new();
                while let Some(text) = items.next_element()? {
                    texts.push(text);
                }
                Ok(OneOrMany {
                    texts,
                    is_list: true,
                })
            }
        }
        struct TableValue(OneOrMany);
        impl<'de> Deserialize<'de> for TableValue {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any(Texts).map(Self)
            }
        }
        let value = Spanned::<TableValue>::deserialize(deserializer)?;
        let span = value.span();
        let TableValue(mut value) = value.into_inner();
        if !value.is_list {
            value.texts[0] = Spanned::new(span, value.texts[0].get_ref().clone());
        }
        Ok(value)
    }
}

#[cfg(test)]
impl schemars::JsonSchema for OneOrMany {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "OneOrMany".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": ["string", "array"], "items": { "type": "string" } })
    }
}

/// Converts a TOML parser error to a problem with its position in the file.
pub fn toml_problem(error: &toml::de::Error) -> SourceProblem {
    /// The type names used by serde and toml, with user-friendly replacements.
    const TYPES: [(&str, &str); 4] = [
        ("expected f64", "expected a number"),
        ("expected i64", "expected a whole number"),
        ("expected u32", "expected a non-negative whole number"),
        ("wanted string or table", "expected a string"),
    ];
    let at = error.span().map_or(0, |span| span.start);
    let message = error.message().lines().collect::<Vec<_>>().join(", ");
    let reworded = TYPES
        .iter()
        .find_map(|(theirs, ours)| Some(format!("{}{ours}", message.strip_suffix(theirs)?)));
    // Avoid serde's term "variant", which means something else in a test suite.
    let reworded = reworded.or_else(|| {
        Some(format!(
            "unknown value {}",
            message.strip_prefix("unknown variant ")?
        ))
    });
    SourceProblem::new(at, reworded.unwrap_or_else(|| with_nearest_field(&message)))
}

/// Formats an error in `text` with its position, as the TOML parser does.
pub fn toml_message(error: &toml::de::Error, text: &str) -> String {
    let cause = error
        .span()
        .map_or("", |span| invisible_cause(text, span.start));
    format!("{}{cause}", error.to_string().trim_end())
}

/// Returns the file offset of `part` within a value. The offset is exact if the value appears
/// verbatim in the file. Otherwise, it is the start of the value.
pub fn offset_in(text: &str, span: &Range<usize>, part: &str) -> usize {
    let written = text.get(span.clone()).unwrap_or_default();
    span.start + written.find(part).unwrap_or_default()
}

/// Reads a file of `[[expect]]` tables.
///
/// # Errors
/// Invalid TOML, or anything that [`entries`] rejects, with its position.
pub fn read(
    path: &Path,
    text: &str,
    naming: TestNamingStyle,
    file_context: StatusFileContext<'_>,
    read_setup: SetupReader<'_>,
) -> Result<ExpectationsFile, Diagnostic> {
    let tables = toml::from_str::<File>(text).map_err(|error| toml_problem(&error));
    let read =
        tables.and_then(|file| entries(path, text, naming, &file.expect, file_context, read_setup));
    read.map_err(|problem| problem.located(path, text))
}

/// Evaluates the tables of the file `text` for a run.
///
/// # Errors
/// An unknown outcome, an invalid condition or an invalid setting.
pub fn entries(
    path: &Path,
    text: &str,
    naming: TestNamingStyle,
    tables: &[Spanned<ExpectTable>],
    file_context: StatusFileContext<'_>,
    read_setup: SetupReader<'_>,
) -> Result<ExpectationsFile, SourceProblem> {
    let line_of = line_finder(text);
    let mut file = ExpectationsFile::new(path, naming);
    for spanned in tables {
        let table = spanned.get_ref();
        if table.tests.is_none() && table.features.texts.is_empty() {
            return Err(SourceProblem::in_value(spanned, "missing field `tests`"));
        }
        let mut outcomes = Outcomes::default();
        for text in table.outcomes.iter().flat_map(|outcomes| &outcomes.texts) {
            let unknown = || SourceProblem::in_value(text, unknown_word(text.get_ref()));
            outcomes |= word(text.get_ref()).ok_or_else(unknown)?;
        }
        let settings = table.settings(read_setup)?;
        if outcomes.is_empty() && table.flags.is_empty() && settings.is_empty() {
            outcomes = Outcomes::FAIL;
        }
        let variants = match &table.when {
            None => Some(vec![None]),
            Some(when) => matching_variants(text, when, file_context)?,
        };
        let depends_on_variant = variants.as_ref().is_some_and(|list| *list != [None]);
        for feature in &table.features.texts {
            let at = feature.span().start;
            if outcomes != Outcomes::SKIP || depends_on_variant {
                return Err(SourceProblem::new(at, ONLY_SKIP));
            }
            if variants.is_some() {
                let entry = ExpectationEntry {
                    reason: table.reason.clone(),
                    ..feature_entry(feature.get_ref(), line_of(at))
                };
                file.skipped_features.add(feature.get_ref(), entry);
            }
        }
        let tests = table.tests.iter().flat_map(|tests| &tests.texts);
        for (test, variant) in tests.flat_map(|test| {
            variants
                .iter()
                .flatten()
                .map(move |variant| (test, *variant))
        }) {
            // An update of a plain list needs to know the outcomes of unselected variants too.
            if variant.is_some_and(|name| !file_context.selected.contains(&name))
                && !outcomes.has(Outcomes::DECIDING)
            {
                continue;
            }
            file.entries.push(ExpectationEntry {
                condition: table
                    .when
                    .as_ref()
                    .map(|when| when.get_ref().clone())
                    .unwrap_or_default(),
                flags: table.flags.clone(),
                settings: settings.clone(),
                reason: table.reason.clone(),
                variant_name: variant.map(String::from),
                ..entry(test.get_ref(), line_of(test.span().start), outcomes)
            });
        }
    }
    file.resolve_variants(file_context.selected);
    Ok(file)
}

/// Creates the entry for a name or a pattern, or for a name in quotes.
fn entry(text: &str, line: usize, outcomes: Outcomes) -> ExpectationEntry {
    match unquote(text) {
        Some(Ok((name, ""))) => ExpectationEntry {
            quoted: true,
            ..ExpectationEntry::new(name, line, outcomes)
        },
        _ => ExpectationEntry::new(text, line, outcomes),
    }
}

/// The variants for which a condition holds. `Some(vec![None])` stands for all variants;
/// `None` means that the condition does not hold.
type MatchingVariants<'a> = Option<Vec<Option<&'a str>>>;

fn matching_variants<'a>(
    text: &str,
    when: &Spanned<String>,
    file_context: StatusFileContext<'a>,
) -> Result<MatchingVariants<'a>, SourceProblem> {
    let condition = when.get_ref();
    let start = offset_in(text, &when.span(), condition);
    let evaluate = |variant| {
        let result =
            parse(condition).and_then(|expr| file_context.variables.evaluate(&expr, variant));
        match result {
            Ok(ConditionResult::Known(holds)) => Ok(Some(holds)),
            Ok(ConditionResult::NeedsVariant) => Ok(None),
            // User-written files must use only known variables and syntax, even in a newer tree.
            Ok(ConditionResult::Unknown(problem)) | Err(problem) => {
                Err(SourceProblem::new(start + problem.at, problem.message))
            }
        }
    };
    if let Some(holds) = evaluate(None)? {
        return Ok(holds.then(|| vec![None]));
    }
    let mut held = Vec::new();
    for variant in file_context.all_variants {
        if evaluate(Some(variant))? == Some(true) {
            held.push(Some(*variant));
        }
    }
    Ok(Some(held))
}

/// The settings that a table applies to its tests. Unset fields keep the suite's values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectTableSettings {
    /// The timeout. Timeout factors do not apply to it.
    pub timeout: Option<Duration>,
    /// How many times a test is retried after an unexpected outcome.
    pub retries: Option<u32>,
    /// The test group, whose members never run concurrently.
    pub group: Option<String>,
    /// Whether the test runs as if it were marked ALONE.
    pub alone: Option<bool>,
    /// The command that must succeed before the test runs.
    pub setup: Option<SetupCommand>,
    /// Additional environment variables.
    pub env: BTreeMap<String, String>,
}

impl ExpectTableSettings {
    /// Returns whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns these settings, falling back to `below` for unset fields.
    pub fn over(self, below: Self) -> Self {
        Self {
            timeout: self.timeout.or(below.timeout),
            retries: self.retries.or(below.retries),
            group: self.group.or(below.group),
            alone: self.alone.or(below.alone),
            setup: self.setup.or(below.setup),
            env: below.env.into_iter().chain(self.env).collect(),
        }
    }

    /// Returns the test's group in the form that the scheduler uses.
    pub fn test_group(&self) -> Option<MutexGroup> {
        self.group.as_deref().map(MutexGroup::named)
    }

    /// Formats each setting that is set, such as `retries = 2`.
    pub fn described(&self) -> Vec<String> {
        let settings = [
            self.timeout
                .map(|timeout| format!("timeout = {}", timeout.as_secs_f64())),
            self.retries.map(|retries| format!("retries = {retries}")),
            self.group.as_ref().map(|group| format!("group = {group}")),
            self.alone.map(|alone| format!("alone = {alone}")),
            self.setup
                .as_ref()
                .map(|setup| format!("setup = {}", setup.relative_argv().join(" "))),
        ];
        let env = self
            .env
            .iter()
            .map(|(name, value)| format!("env = {name}={value}"));
        settings.into_iter().flatten().chain(env).collect()
    }

    /// Applies the settings to a test case.
    pub fn apply(self, case: &mut TestCase) {
        case.timeout = self.timeout.unwrap_or(case.timeout);
        case.expectation.list_context.has_fixed_timeout |= self.timeout.is_some();
        case.env.extend(self.env);
        case.retries = self.retries.or(case.retries);
        case.group = self.group.or_else(|| case.group.take());
        case.setup = self.setup.map(Box::new).or_else(|| case.setup.take());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::expectations::{ConditionVariables, KeywordVocabulary};

    fn file(text: &str) -> Result<ExpectationsFile, String> {
        let mut variables = ConditionVariables::default();
        variables.define_constants(["stress", "default", "x64"]);
        variables.set("arch", "x64");
        let file_context = StatusFileContext {
            variables: &variables,
            all_variants: &["stress", "jitless", "default"],
            selected: &["stress", "default"],
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
        };
        read(
            Path::new("e.toml"),
            text,
            TestNamingStyle::Across,
            file_context,
            &no_setup,
        )
        .map_err(|e| e.to_string())
    }

    #[test]
    fn an_unknown_name_is_an_error_beside_a_variant_too() {
        let mut variables = ConditionVariables::default();
        variables.define_constants(["stress"]);
        variables.allow_unknown();
        let file_context = StatusFileContext {
            variables: &variables,
            all_variants: &["stress", "default"],
            selected: &["stress"],
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
        };
        for when in ["brand_new", "variant == stress and brand_new"] {
            let text =
                format!("[[expect]]\ntests = ['a/b']\nwhen = '{when}'\noutcomes = ['FAIL']\n");
            let error = read(
                Path::new("e.toml"),
                &text,
                TestNamingStyle::Across,
                file_context,
                &no_setup,
            )
            .unwrap_err()
            .to_string();
            assert!(error.contains("brand_new"), "{error}");
        }
    }

    fn shown(text: &str) -> Vec<String> {
        let shown = |entry: &ExpectationEntry| {
            format!(
                "{} {} {} {:?}",
                entry.line, entry.text, entry.outcomes, entry.variant
            )
        };
        file(text).unwrap().entries.iter().map(shown).collect()
    }

    #[test]
    fn tables_are_entries() {
        assert_eq!(
            shown(
                "[[expect]]\ntests = [\"s/a\",\n  \"s/b*\"]\noutcomes = [\"FAIL\", \"slow\"]\n[[expect]]\ntests = 's/c'\n"
            ),
            [
                "2 s/a FAIL, SLOW None",
                "3 s/b* FAIL, SLOW None",
                "6 s/c FAIL None"
            ]
        );
        let with = file("[[expect]]\ntests = 'a'\nflags = ['--x']\nreason = 'why'\n").unwrap();
        let entry = with.entries.first().unwrap();
        assert!(
            entry.outcomes.is_empty()
                && entry.flags == ["--x"]
                && entry.reason.as_deref() == Some("why")
        );
    }

    #[test]
    fn a_table_may_have_settings_and_then_expects_nothing() {
        let with =
            file("[[expect]]\ntests = 'a'\ntimeout = 1.5\nretries = 2\ngroup = 'db'\n").unwrap();
        let entry = with.entries.first().unwrap();
        assert!(entry.outcomes.is_empty());
        let settings = ExpectTableSettings {
            timeout: Some(Duration::from_millis(1500)),
            retries: Some(2),
            group: Some("db".into()),
            ..ExpectTableSettings::default()
        };
        assert_eq!(entry.settings, settings);
        let whole = file("[[expect]]\ntests = 'a'\ntimeout = 5\n").unwrap();
        assert_eq!(
            whole.entries.first().unwrap().settings.timeout,
            Some(Duration::from_secs(5))
        );
    }

    #[test]
    fn conditions_choose_tables_and_variants() {
        let with = |when: &str| shown(&format!("[[expect]]\ntests = 'a'\nwhen = \"{when}\"\n"));
        assert_eq!(with("arch == x64"), ["2 a FAIL None"]);
        assert!(with("arch != x64").is_empty());
        assert_eq!(with("variant == default"), ["2 a FAIL Some(1)"]);
        assert_eq!(
            with("variant != default"),
            [
                "2 a FAIL Some(0)",
                &format!("2 a FAIL Some({})", usize::MAX)
            ]
        );
    }

    /// Regression: if the run didn't have that variant, the feature was skipped in all the others.
    #[test]
    fn a_feature_cannot_be_skipped_in_some_variants() {
        for when in ["variant == default", "variant == 'jitless'"] {
            let text =
                format!("[[expect]]\nfeatures = 'f'\noutcomes = 'SKIP'\nwhen = \"{when}\"\n");
            let error = file(&text).unwrap_err();
            assert!(error.contains(ONLY_SKIP), "{when}: {error}");
        }
    }

    #[test]
    fn what_is_wrong_has_its_place() {
        for (text, start) in [
            (
                "[[expect]]\ntests = 'a'\noutcomes = 'FIAL'\n",
                "e.toml:3:12: unknown outcome 'FIAL'; did you mean 'FAIL'?",
            ),
            (
                "[[expect]]\ntests = 'a'\noutcomes = ['PASS', 'x']\n",
                "e.toml:3:21: unknown outcome 'x'",
            ),
            (
                "[[expect]]\ntests = 'a'\nwhen = 'ach == x64'\n",
                "e.toml:3:9: unknown name 'ach'; did you mean 'arch'?",
            ),
            (
                "[[expect]]\ntest = 'a'\n",
                "e.toml:2:1: unknown field `test`; did you mean 'tests'?",
            ),
            (
                "[[expects]]\n",
                "e.toml:1:3: unknown field `expects`, expected `expect`",
            ),
            (
                "[[expect]]\noutcomes = 'FAIL'\n",
                "e.toml:1:1: missing field `tests`",
            ),
            (
                "[[expect]]\ntests = 3\n",
                "e.toml:2:9: invalid type: integer `3`, expected a string or a list of strings",
            ),
            ("x = ", "e.toml:1:5: "),
            (
                "[[expect]]\ntests = 'a'\ntimeout = 0\n",
                "e.toml:3:11: expected a number of seconds greater than 0",
            ),
            (
                "[[expect]]\ntests = 'a'\nretries = -1\n",
                "e.toml:3:11: invalid value: integer `-1`, expected a non-negative whole number",
            ),
            (
                "[[expect]]\ntests = 'a'\ntimeout = 'soon'\n",
                "e.toml:3:11: ",
            ),
            (
                "[[expect]]\ntests = 'a'\ngroup = ' '\n",
                "e.toml:3:9: a group needs a name",
            ),
            (
                "[[expect]]\ntests = 'a'\nsetup = 'make'\n",
                "e.toml:3:9: only a suite.toml and the",
            ),
        ] {
            let error = file(text).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in any::<String>()) {
            let _ = file(&text);
        }

        #[test]
        fn any_condition_holds_or_is_refused(when in "[a-z64()\\[\\] =!,]{0,30}") {
            let _ = file(&format!("[[expect]]\ntests = ['a', 'b']\nwhen = '{when}'\n"));
        }
    }
}
