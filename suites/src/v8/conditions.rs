//! Names that the conditions of status files can use: the build's variables and the constants.

use crate::expectations::Variables;
use crate::kit::error::{BuildConfigError, OpenError};
use crate::kit::options::Options;
use crate::kit::owned;
use crate::v8::build::V8Build;
use crate::v8::dialect::Dialect;
use crate::v8::dialect::{ConfigKeys, Detected};
use crate::v8::tables::Tables;

/// Returns the variables and constants that conditions can use.
pub fn variables(
    options: &Options,
    build: &V8Build,
    tables: &Tables,
    tree: &Detected,
    extra_flags: &[String],
) -> Variables {
    let dialect = &tree.dialect;
    let mut variables = build.variables(options, extra_flags, dialect, &tables.false_variables);

    // Neither the tree nor a build states a version, so the variables of several versions may be meant.
    if tree.assumed && build.config.is_none() {
        for (name, holds) in build.renamed(dialect) {
            variables.set(name, holds);
        }
    }
    variables.set(ALWAYS, true);
    variables.constants(constants(tables, dialect).iter().map(String::as_str));
    for name in dialect.variables {
        variables.set(*name, false);
    }
    if tree.newer {
        variables.allow_unknown();
    }
    variables
}

/// The condition that always holds. It is a constant.
const ALWAYS: &str = "ALWAYS";

/// Returns the constants of conditions: architectures, systems, modes and variants.
fn constants(tables: &Tables, dialect: &Dialect) -> Vec<String> {
    let mut constants = match &tables.status_words {
        Some(words) => words.constants.clone(),
        None => owned(dialect.constants),
    };
    constants.extend(tables.variants.iter().map(|variant| variant.name.clone()));
    constants
}

/// Checks the keys of the build's configuration. In a tree that is newer than the known versions, returns a message for each
/// key that is missing, although the runner or the table of flags that contradict builds needs it (V8 13.8
/// `local/variants.py`: REQUIRED_BUILD_VARIABLES).
///
/// # Errors
/// Such a key is missing in a known version, or a key is also a constant (V8 13.8 `local/statusfile.py`).
pub fn check_keys(
    build: &V8Build,
    tables: &Tables,
    variables: &Variables,
    tree: &Detected,
) -> Result<Vec<String>, OpenError> {
    let Some(file) = &build.config else {
        return Ok(Vec::new());
    };
    let invalid = |source| OpenError::BuildConfig {
        file: file.clone(),
        source,
    };
    let mut missing: Vec<&str> = build.missing.iter().map(String::as_str).collect();
    if matches!(tree.dialect.build.keys, ConfigKeys::Every { .. }) {
        let constants = constants(tables, &tree.dialect);
        let clashes =
            |key: &&str| *key == ALWAYS || constants.iter().any(|constant| constant == key);
        if let Some(key) = build.variable_names().find(clashes) {
            return Err(invalid(BuildConfigError::Constant(key.into())));
        }
        for (key, _) in &tables.per_build {
            let key = key.trim_start_matches('!');
            if variables.get(key).is_none() && !missing.contains(&key) {
                missing.push(key);
            }
        }
    }
    if let Some(key) = missing.first()
        && !tree.newer
    {
        return Err(invalid(BuildConfigError::Lacks((*key).into())));
    }
    let file = file.display();
    let doubt = |key| {
        format!(
            "{file} lacks the key '{key}': conditions with it are unknown, otherwise it counts as false"
        )
    };
    Ok(missing.into_iter().map(doubt).collect())
}
