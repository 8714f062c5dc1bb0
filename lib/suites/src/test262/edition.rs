//! Infers the ECMAScript edition that a test262 test requires from its frontmatter.
//!
//! test262 does not record editions, so these rules apply:
//!
//! - A feature has the edition of ECMA-262 that introduced it (from the editions themselves and
//!   TC39's list of finished proposals).
//! - Without features, `es5id` means ES5, even beside a newer id: many old tests were given an
//!   `esid` later. Boa's tester counts those as ES2015.
//! - Otherwise, `es6id` and `esid` mean ES2015, because both are section ids of that edition. A
//!   module is ES2015 as well.
//!
//! A test for a small addition that has no feature name (`Object.values`) is attributed to an
//! earlier edition than it should be.

use std::fmt;

use super::selection::known_features;

/// An edition, or a group of tests that belong to no edition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EcmaEdition {
    /// ECMA-262 5.1 or older.
    Es5,
    /// The edition of this year, from 2015 on.
    Year(u16),
    /// Part of the standard, but newer than the editions known here.
    Newer,
    /// A proposal that `features.txt` does not list as standard.
    Proposal,
    /// Any edition of ECMA-402.
    Ecma402,
}

impl fmt::Display for EcmaEdition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Es5 => f.write_str("ES5"),
            Self::Year(year) => write!(f, "ES{year}"),
            Self::Newer => f.write_str("newer"),
            Self::Proposal => f.write_str("proposals"),
            Self::Ecma402 => f.write_str("ECMA-402"),
        }
    }
}

/// The parts of the frontmatter that indicate a test's edition.
#[derive(Clone, Copy, Debug, Default)]
pub struct EditionHints<'a> {
    /// The test's `features`.
    pub features: &'a [String],
    /// Whether the test has an `es6id` or `esid` but no `es5id`, or is a module.
    pub since_2015: bool,
    /// Whether the test is about ECMA-402: its directory is below `intl402`.
    pub intl: bool,
}

impl EcmaEdition {
    /// Returns the oldest edition that provides everything a test needs. `proposed` is the sorted
    /// list of features that `features.txt` lists as proposals.
    pub fn needed_by(hints: EditionHints<'_>, proposed: &[String]) -> Self {
        let base = if hints.since_2015 {
            Self::Year(2015)
        } else {
            Self::Es5
        };
        let newest = hints
            .features
            .iter()
            .map(|name| Self::introducing(name, proposed))
            .fold(base, Self::max);
        match newest {
            Self::Proposal => newest,
            _ if hints.intl => Self::Ecma402,
            _ => newest,
        }
    }

    fn introducing(name: &str, proposed: &[String]) -> Self {
        // The checkout takes precedence: a proposal may be in the table below under an old name.
        if proposed.binary_search_by_key(&name, String::as_str).is_ok() {
            return Self::Proposal;
        }
        if name.starts_with("Intl") || WITHOUT_EDITION.contains(&name) {
            return Self::Es5;
        }
        let edition = FEATURES
            .iter()
            .find(|(_, features)| features.contains(&name));
        edition.map_or(Self::Newer, |(year, _)| Self::Year(*year))
    }
}

/// Returns the features that a `features.txt` lists above its heading for standard features.
pub fn proposed(features_text: &str) -> Vec<String> {
    let before = features_text
        .lines()
        .take_while(|line| !line.starts_with("## Standard"));
    known_features(before).map(String::from).collect()
}

/// Features that imply no edition: features of the host or of ECMA-402, or ones as old as ES5.
const WITHOUT_EDITION: [&str; 4] = [
    "caller",
    "canonical-tz",
    "host-gc-required",
    "intl-normative-optional",
];

/// The editions by year, each with the features that it introduced.
const FEATURES: &[(u16, &[&str])] = &[
    (
        2015,
        &[
            "Array.prototype.values",
            "ArrayBuffer",
            "DataView",
            "DataView.prototype.getFloat32",
            "DataView.prototype.getFloat64",
            "DataView.prototype.getInt16",
            "DataView.prototype.getInt32",
            "DataView.prototype.getInt8",
            "DataView.prototype.getUint16",
            "DataView.prototype.getUint32",
            "DataView.prototype.setUint8",
            "Float32Array",
            "Float64Array",
            "Int16Array",
            "Int32Array",
            "Int8Array",
            "Map",
            "Object.is",
            "Promise",
            "Proxy",
            "Reflect",
            "Reflect.construct",
            "Reflect.set",
            "Reflect.setPrototypeOf",
            "Set",
            "String.fromCodePoint",
            "String.prototype.endsWith",
            "String.prototype.includes",
            "Symbol",
            "Symbol.hasInstance",
            "Symbol.isConcatSpreadable",
            "Symbol.iterator",
            "Symbol.match",
            "Symbol.replace",
            "Symbol.search",
            "Symbol.species",
            "Symbol.split",
            "Symbol.toPrimitive",
            "Symbol.toStringTag",
            "Symbol.unscopables",
            "TypedArray",
            "Uint16Array",
            "Uint32Array",
            "Uint8Array",
            "Uint8ClampedArray",
            "WeakMap",
            "WeakSet",
            "__proto__",
            "arrow-function",
            "class",
            "computed-property-names",
            "const",
            "cross-realm",
            "default-parameters",
            "destructuring-assignment",
            "destructuring-binding",
            "for-of",
            "generators",
            "let",
            "new.target",
            "rest-parameters",
            "super",
            "tail-call-optimization",
            "template",
        ],
    ),
    (
        2016,
        &["Array.prototype.includes", "exponentiation", "u180e"],
    ),
    (
        2017,
        &[
            "Atomics",
            "SharedArrayBuffer",
            "__getter__",
            "__setter__",
            "async-functions",
        ],
    ),
    (
        2018,
        &[
            "Promise.prototype.finally",
            "Symbol.asyncIterator",
            "async-iteration",
            "object-rest",
            "object-spread",
            "regexp-dotall",
            "regexp-lookbehind",
            "regexp-named-groups",
            "regexp-unicode-property-escapes",
        ],
    ),
    (
        2019,
        &[
            "Array.prototype.flat",
            "Array.prototype.flatMap",
            "IsHTMLDDA",
            "Object.fromEntries",
            "String.prototype.trimEnd",
            "String.prototype.trimStart",
            "Symbol.prototype.description",
            "json-superset",
            "optional-catch-binding",
            "stable-array-sort",
            "string-trimming",
            "well-formed-json-stringify",
        ],
    ),
    (
        2020,
        &[
            "BigInt",
            "Promise.allSettled",
            "String.prototype.matchAll",
            "Symbol.matchAll",
            "coalesce-expression",
            "dynamic-import",
            "export-star-as-namespace-from-module",
            "for-in-order",
            "globalThis",
            "import.meta",
            "optional-chaining",
            "proxy-missing-checks",
            "stable-typedarray-sort",
        ],
    ),
    (
        2021,
        &[
            "AggregateError",
            "FinalizationRegistry",
            "Promise.any",
            "String.prototype.replaceAll",
            "WeakRef",
            "align-detached-buffer-semantics-with-web-reality",
            "logical-assignment-operators",
            "numeric-separator-literal",
        ],
    ),
    (
        2022,
        &[
            "Array.prototype.at",
            "Object.hasOwn",
            "String.prototype.at",
            "TypedArray.prototype.at",
            "arbitrary-module-namespace-names",
            "class-fields-private",
            "class-fields-private-in",
            "class-fields-public",
            "class-methods-private",
            "class-static-block",
            "class-static-fields-private",
            "class-static-fields-public",
            "class-static-methods-private",
            "error-cause",
            "regexp-match-indices",
            "top-level-await",
        ],
    ),
    (
        2023,
        &[
            "array-find-from-last",
            "change-array-by-copy",
            "hashbang",
            "symbols-as-weakmap-keys",
        ],
    ),
    (
        2024,
        &[
            "Atomics.waitAsync",
            "String.prototype.isWellFormed",
            "String.prototype.toWellFormed",
            "array-grouping",
            "arraybuffer-transfer",
            "promise-with-resolvers",
            "regexp-v-flag",
            "resizable-arraybuffer",
        ],
    ),
    (
        2025,
        &[
            "Float16Array",
            "RegExp.escape",
            "import-attributes",
            "iterator-helpers",
            "json-modules",
            "promise-try",
            "regexp-duplicate-named-groups",
            "regexp-modifiers",
            "set-methods",
        ],
    ),
    (
        2026,
        &[
            "Array.fromAsync",
            "Error.isError",
            "Math.sumPrecise",
            "iterator-sequencing",
            "json-parse-with-source",
            "uint8array-base64",
            "upsert",
        ],
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn edition(features: &[&str], since_2015: bool, intl: bool) -> String {
        let features: Vec<String> = features.iter().map(|name| (*name).into()).collect();
        let proposed = ["decorators".to_owned()];
        EcmaEdition::needed_by(
            EditionHints {
                features: &features,
                since_2015,
                intl,
            },
            &proposed,
        )
        .to_string()
    }

    #[test]
    fn no_feature_is_in_two_editions() {
        let mut seen = std::collections::HashSet::new();
        assert!(
            FEATURES
                .iter()
                .flat_map(|(_, features)| *features)
                .all(|feature| seen.insert(feature))
        );
    }

    #[test]
    fn the_newest_feature_decides() {
        assert_eq!(edition(&[], false, false), "ES5");
        assert_eq!(edition(&[], true, false), "ES2015");
        assert_eq!(edition(&["BigInt", "let"], true, false), "ES2020");
        assert_eq!(edition(&["host-gc-required"], false, false), "ES5");
        assert_eq!(edition(&["let", "not-known-here"], true, false), "newer");
        assert_eq!(
            edition(&["let", "decorators", "not-known-here"], true, false),
            "proposals"
        );
        assert_eq!(edition(&["Intl.Locale", "BigInt"], true, true), "ECMA-402");
    }

    #[test]
    fn proposals_are_what_comes_before_the_standard() {
        let text = "## Proposed language features\n# Decorators\n# https://x\ndecorators\nimport-defer # y\n\n\
                    ## Standard language features\nlet\n";
        assert_eq!(proposed(text), ["decorators", "import-defer"]);
    }
}
