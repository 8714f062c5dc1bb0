//! The locale of a custom suite's tests. By default it is the same on every machine, so that
//! results don't depend on who runs the tests, and peers don't need the user's locale installed.

use std::collections::{BTreeMap, BTreeSet};

use super::config::CustomSuiteConfig;
use crate::common::options::TreeOptions;

/// The locale that tests use unless the user or the suite specifies one.
const DEFAULT_LOCALE: &str = "C.UTF-8";
/// The variable that overrides all other locale variables. Desktop environments don't set it, so a
/// value is treated as the user's deliberate choice.
const LC_ALL: &str = "LC_ALL";
/// The other variables from which glibc takes a locale.
pub const LOCALE_VARIABLES: [&str; 14] = [
    "LANG",
    "LANGUAGE",
    "LC_ADDRESS",
    "LC_COLLATE",
    "LC_CTYPE",
    "LC_IDENTIFICATION",
    "LC_MEASUREMENT",
    "LC_MESSAGES",
    "LC_MONETARY",
    "LC_NAME",
    "LC_NUMERIC",
    "LC_PAPER",
    "LC_TELEPHONE",
    "LC_TIME",
];

/// Replaces the locale variables that a suite would inherit with the default locale. Variables that
/// the suite or `--env` specifies are kept, and nothing changes if `LC_ALL` is set.
pub(super) fn set_default(config: &mut CustomSuiteConfig, options: &TreeOptions) {
    if variables(config, options).contains_key(LC_ALL) {
        return;
    }
    for name in LOCALE_VARIABLES.map(String::from) {
        if config.env.contains_key(&name) || config.unset_env.contains(&name) {
            continue;
        }
        let is_inherited = options.variables.contains_key(&name);
        match name.as_str() {
            _ if is_inherited && options.sent_variables.contains(&name) => {}
            "LANG" => config.env.extend([(name, DEFAULT_LOCALE.into())]),
            _ if is_inherited => config.unset_env.push(name),
            _ => {}
        }
    }
}

/// Returns the locales that a suite's tests use, other than the default.
pub(super) fn named(config: &CustomSuiteConfig, options: &TreeOptions) -> BTreeSet<String> {
    let mut variables = variables(config, options);
    if let Some(only) = variables.remove(LC_ALL) {
        variables = [(LC_ALL, only)].into();
    }
    // `LANGUAGE` is a list of preferred translations, not a locale.
    variables.remove("LANGUAGE");
    let names = variables
        .into_values()
        .filter(|name| !name.starts_with("C."));
    names.map(String::from).collect()
}

/// Returns the non-empty locale variables that a suite's tests get.
fn variables<'a>(
    config: &'a CustomSuiteConfig,
    options: &'a TreeOptions,
) -> BTreeMap<&'static str, &'a str> {
    let value = |name: &'static str| {
        let is_unset = config.unset_env.iter().any(|unset| unset == name);
        let value = match config.env.get(name) {
            Some(own) => own,
            None if is_unset => return None,
            None => options.variables.get(name)?,
        };
        (!value.is_empty()).then_some((name, value.as_str()))
    };
    let names = LOCALE_VARIABLES.into_iter().chain([LC_ALL]);
    names.filter_map(value).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;

    #[test]
    fn only_an_explicit_locale_overrides_the_default() {
        const DESKTOP: &str = "LANG=de LC_TIME=sv LANGUAGE=fr LC_TERMINAL=iTerm2";
        // Each row has the user's variables, `--env`, the suite's settings, and the variables that
        // tests get.
        for (inherited, sent, settings, expected) in [
            ("", "", "", "LANG=C.UTF-8"),
            (DESKTOP, "", "", "LANG=C.UTF-8"),
            (DESKTOP, "LANG", "", "LANG=de"),
            (DESKTOP, "LC_TIME", "", "LANG=C.UTF-8 LC_TIME=sv"),
            ("", "LANG", "", "LANG=C.UTF-8"),
            (DESKTOP, "", "env.LANG = 'es'", "LANG=es"),
            (DESKTOP, "", "unset-env = ['LANG']", ""),
            ("LANG=de LC_ALL=it", "", "", "LANG=de LC_ALL=it"),
            ("LANG=de LC_ALL=", "", "", "LANG=C.UTF-8"),
            (
                "LANG=de LC_ALL=it",
                "",
                "unset-env = ['LC_ALL']",
                "LANG=C.UTF-8",
            ),
            ("LC_ALL=it", "", "env.LC_ALL = 'es'", "LC_ALL=es"),
        ] {
            let pairs = |text: &'static str| text.split(' ').filter_map(|it| it.split_once('='));
            let inherited = pairs(inherited).map(|(name, value)| (name.into(), value.into()));
            let options = TreeOptions {
                variables: Arc::new(inherited.collect()),
                sent_variables: vec![sent.into()],
                ..TreeOptions::default()
            };
            let text = format!("files = '*.js'\n{settings}");
            let mut config = CustomSuiteConfig::read(Path::new("suite.toml"), &text).unwrap();
            set_default(&mut config, &options);
            assert_eq!(variables(&config, &options), pairs(expected).collect());

            // In each row, only the last expected variable can require a locale other than the
            // default.
            let last = pairs(expected)
                .map(|(_, value)| value.to_owned())
                .next_back();
            let needed = BTreeSet::from_iter(last.filter(|name| name != DEFAULT_LOCALE));
            assert_eq!(named(&config, &options), needed, "{expected}");
        }
    }
}
