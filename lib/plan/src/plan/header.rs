//! Builds a run's header, which describes what the run is about to do.

use flotilla_messages::{BuildHeader, ExpectedCounts, RepeatCount, RunHeader};
use flotilla_suites::{BuildMatrix, RepeatSettings, TreeDescription};

/// The optional parts of a header.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeaderParts {
    /// The version whose rules apply, and every program (`--report`, `--verbose`).
    pub rules: bool,
    /// The number of tests for each expected outcome (`--report`). Reads the source of each test.
    pub forecast: bool,
    /// The expectations that have no effect (`--warn-unused`).
    pub unused: bool,
}

/// Creates the header of a run of these tests.
pub fn header(build_matrix: &BuildMatrix, parts: HeaderParts) -> RunHeader {
    RunHeader {
        builds: build_matrix
            .descriptions()
            .into_iter()
            .map(|description| build(description, parts.rules))
            .collect(),
        rounds: rounds(build_matrix.repeats()),
        shuffle: build_matrix.shuffle_seed(),
        name_parts: build_matrix.name_parts().to_vec(),
        forecast: parts.forecast.then(|| forecast(build_matrix)),
        unused_rules: if parts.unused {
            build_matrix.unused_expectation_warnings()
        } else {
            Vec::new()
        },
        ..RunHeader::default()
    }
}

fn build(description: TreeDescription, rules: bool) -> BuildHeader {
    let shown_programs = if rules && !description.programs.is_empty() {
        description.programs.join(", ")
    } else {
        description.brief_programs()
    };
    BuildHeader {
        shown_programs: Some(shown_programs),
        product: description.has_product.then(|| description.product()),
        rules_version: if rules { description.version } else { None },
        build_dir: description.build_dir,
        detected: description.detected,
        engine: description.engine,
        variants: description.variants,
    }
}

fn rounds(repeats: RepeatSettings) -> Option<RepeatCount> {
    let count = match repeats {
        RepeatSettings::Once => return None,
        RepeatSettings::Same(count) | RepeatSettings::Seeds(count) => Some(count.get()),
        RepeatSettings::Endless | RepeatSettings::EndlessSame => None,
    };
    Some(RepeatCount {
        count,
        seeds: repeats.varies_seed(),
    })
}

fn forecast(build_matrix: &BuildMatrix) -> ExpectedCounts {
    let mut forecast = ExpectedCounts::default();
    for listed in build_matrix.listing() {
        if listed.skipped.is_some() {
            forecast.skipped += 1;
            forecast.total += 1;
            continue;
        }
        match build_matrix.listed_case(listed.id) {
            Ok(case) => forecast.add_expected(&case.expectation.outcomes),
            Err(_) => {
                forecast.unrunnable += 1;
                forecast.total += 1;
            }
        }
    }
    forecast
}
