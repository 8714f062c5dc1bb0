//! The kind of V8's own suites. A version's rules fully describe each suite, by its name.
//!
//! | file | holds |
//! |---|---|
//! | `loader` | recognises the directories of such suites, and opens them |
//! | `pattern` | selects tests by the paths of their files |
//! | `suite` | a suite: its tests, programs, and what another machine needs |
//! | `walk_rules`, `listed` | finds the tests: files, and tests that are not simply files |
//! | `prepare`, `directives`, `wasm` | reads a test's source |
//! | `test262`, `test262_classic` | reads a test's source in V8's suite test262 |
//! | `case`, `judging` | the case of a test |
//! | `predictable` | the tests that predictable builds run |

mod case;
mod directives;
mod frontmatter;
mod judging;
mod listed;
mod loader;
mod pattern;
mod predictable;
mod prepare;
mod prepared;
mod suite;
mod suite_kind;
mod test262;
mod test262_classic;
mod walk_rules;
mod wasm;
