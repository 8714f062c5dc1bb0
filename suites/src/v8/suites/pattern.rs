//! Selects tests by the paths of their files.

use std::path::Path;

use crate::files::select::Pattern;
use crate::kind::Typed;
use crate::v8::dialect::{Listing, SuiteRules};

/// Returns the tests of one of V8's suites that a path in the suite's directory selects, or `None` if it selects none.
pub fn pattern_for(rules: &SuiteRules, suite: &Path, typed: Typed<'_>) -> Option<Pattern> {
    let Typed {
        inside: rest,
        is_name,
        ..
    } = typed;
    let is_listed = !matches!(rules.listing, Listing::Files);
    // The names of listed tests are the paths of their files, if they have any.
    let dirs: &[&str] = if is_listed { &[""] } else { rules.test_dirs };
    let inside = |dir: &&str| match *dir {
        "" => Some(rest),
        dir if rest == dir => Some(""),
        dir => rest.strip_prefix(dir)?.strip_prefix('/'),
    };
    // The longest of several matching directories wins, which leaves the shortest name.
    let mut found: Vec<&str> = dirs.iter().filter_map(inside).collect();
    found.sort_by_key(|name| name.len());
    let is_dir = suite.join(rest).is_dir();
    let Some(name) = found.first() else {
        // A directory above the tests selects all of them.
        let above = dirs.iter().any(|dir| Path::new(dir).starts_with(rest));
        return (is_dir && above).then_some(Pattern::All);
    };
    if is_listed {
        return suite
            .join(rest)
            .exists()
            .then(|| Pattern::from_path(name, is_dir));
    }
    let is_file_of_test =
        rules.extensions.iter().any(|end| name.ends_with(end)) && suite.join(rest).is_file();
    // A test's name may be the path of a directory, or of another test.
    let is_test = |name: &str| {
        dirs.iter()
            .any(|dir| has_extension(&suite.join(dir).join(name), rules))
    };
    if is_test(name) && (is_name || !(is_dir || is_file_of_test)) {
        return Some(Pattern::Exact((*name).to_owned()));
    }
    if is_dir {
        return Some(Pattern::from_path(name, true));
    }
    let stem = rules
        .extensions
        .iter()
        .find_map(|extension| name.strip_suffix(extension))?;
    suite
        .join(rest)
        .is_file()
        .then(|| Pattern::Exact(stem.to_owned()))
}

/// True if `file` with one of the suite's extensions appended is an existing file.
fn has_extension(file: &Path, rules: &SuiteRules) -> bool {
    let with = |extension: &&str| {
        let mut file = file.as_os_str().to_owned();
        file.push(extension);
        Path::new(&file).is_file()
    };
    rules.extensions.iter().any(with)
}
