//! The text for what a tree says about a test.

use flotilla_messages::untrusted::untrusted_text;
use flotilla_suites::{Cause, InstanceProvenance, MatchedRule, Provenance};

use super::sheet::{Sheet, grouped, some_of};

/// Comments are cut to this many characters.
const LONGEST_COMMENT: usize = 80;

/// Adds the lines. What holds for only some instances begins with their variants.
pub fn write(test: &Provenance, sheet: &mut Sheet) {
    sheet.rows("file", test.source.clone());
    sheet.rows("left out", test.left_out.iter().map(ToString::to_string));
    sheet.rows(
        "left out",
        test.not_by_default
            .iter()
            .map(|why| format!("unless it is named: {why}")),
    );
    let all: Vec<&InstanceProvenance> = test.instances.iter().collect();
    let running: Vec<&InstanceProvenance> = test
        .instances
        .iter()
        .filter(|one| one.skipped.is_none())
        .collect();
    sheet.rows(
        "skipped",
        lines(&all, &|one| {
            let by = |cause: &Cause| one.rules.iter().find(|matched| matched.rule == *cause);
            one.skipped
                .iter()
                .map(|cause| by(cause).map_or_else(|| cause.to_string(), rule))
                .collect()
        }),
    );
    sheet.rows(
        "expects",
        lines(&running, &|one| {
            let because = one
                .expected_because
                .as_ref()
                .map(|why| format!(": {why}"))
                .unwrap_or_default();
            vec![format!(
                "{} within {} s{because}",
                one.expected.join(" or "),
                one.time_limit.unwrap_or_default()
            )]
        }),
    );
    sheet.rows(
        "rules",
        lines(&all, &|one| {
            one.rules
                .iter()
                .filter(|matched| Some(&matched.rule) != one.skipped.as_ref())
                .map(rule)
                .collect()
        }),
    );
    sheet.rows(
        "flags",
        lines(&running, &|one| {
            one.flags
                .iter()
                .map(|given| format!("{} from {}", given.flags.join(" "), given.from))
                .collect()
        }),
    );
    let mut variants: Vec<String> = running.iter().map(|one| one.variation.clone()).collect();
    variants.dedup();
    let separator = if variants.iter().any(|one| one.contains(',')) {
        "; "
    } else {
        ", "
    };
    sheet.rows(
        "runs in",
        (!variants.is_empty()).then(|| variants.join(separator)),
    );
    // Without instances, the question was about a variant that the test lacks.
    let lacks = test
        .lacks
        .iter()
        .filter(|lacked| all.is_empty() || !running.is_empty() && !lacked.is_by_suite());
    sheet.rows(
        "not in",
        lacks.map(|lacked| format!("{}: {}", some_of(&lacked.variants), lacked.because)),
    );
}

fn rule(
    MatchedRule {
        rule,
        says,
        comment,
    }: &MatchedRule,
) -> String {
    let comment = comment
        .as_ref()
        .map(|comment| format!("  # {}", untrusted_text(comment, LONGEST_COMMENT)));
    format!(
        "{} by {rule}{}",
        says.join(", "),
        comment.unwrap_or_default()
    )
}

fn variation(instance: &InstanceProvenance) -> String {
    format!("({})", instance.variation)
}

fn lines(
    instances: &[&InstanceProvenance],
    of: &dyn Fn(&InstanceProvenance) -> Vec<String>,
) -> Vec<String> {
    let pairs = instances
        .iter()
        .flat_map(|one| of(one).into_iter().map(|text| (text, variation(one))));
    let line = |(text, names): (String, Vec<String>)| match names.len() < instances.len() {
        true => format!("{} {text}", some_of(&names)),
        false => text,
    };
    let mut groups = grouped(pairs.collect());
    groups.sort_by_key(|(_, names)| names.len() < instances.len());
    groups.into_iter().map(line).collect()
}
