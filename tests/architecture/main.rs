//! The architecture of the code: which parts may import which. The tables are the rule; a new import between wings
//! fails here.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod modules;
mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use modules::Modules;
use reading::{functions, own_items, sources, types};

/// The wings of a crate, each with the wings that it may import.
type Rule = &'static [(&'static str, &'static [&'static str])];

/// The rule of the crate `suites`.
const SUITES: Rule = &[
    ("syntax", &[]),
    ("kit", &["syntax"]),
    ("expectations", &["kit", "syntax"]),
    ("files", &["kit", "syntax"]),
    ("kind", &["expectations", "files", "kit"]),
    ("v8", &["expectations", "files", "kind", "kit", "syntax"]),
    ("test262", &["expectations", "files", "kind", "kit", "syntax", "v8"]),
    ("custom", &["expectations", "files", "kind", "kit", "syntax"]),
    ("node", &["custom", "expectations", "files", "kind", "kit", "syntax", "v8"]),
    ("plan", &["custom", "expectations", "files", "kind", "kit", "node", "syntax", "test262", "v8"]),
];

/// The rule of the crate `actors`.
const ACTORS: Rule = &[
    ("kit", &[]),
    ("execution", &["kit"]),
    ("content", &["kit"]),
    ("history", &["kit", "content"]),
    ("trust", &["kit"]),
    ("net", &["kit", "trust"]),
    ("run", &["kit", "execution", "content", "history", "trust", "net"]),
    ("daemon", &["kit", "execution", "content", "history", "trust", "net"]),
];

/// The rule of the programs, in `bin`: `runner` and `peerd` share everything but each other.
const BIN: Rule = &[
    ("printable", &[]),
    ("notice", &["printable"]),
    ("format", &[]),
    ("host", &[]),
    ("options", &[]),
    ("manual", &["options"]),
    ("shell", &[]),
    ("terminal", &[]),
    ("helper_process", &["shell"]),
    ("record", &[]),
    ("report", &["format", "printable", "terminal", "record"]),
    (
        "runner",
        &[
            "format",
            "host",
            "printable",
            "options",
            "manual",
            "helper_process",
            "terminal",
            "record",
            "report",
        ],
    ),
    ("peerd", &["format", "host", "options", "manual", "helper_process", "terminal"]),
    // Tests of the programs' documents and help.
    ("documents", &["options", "manual", "record", "runner", "peerd"]),
    ("help", &["runner", "peerd"]),
    // The files with `main`, which are crates of their own.
    ("mains", &[]),
];

/// Each crate with its rule, if it has one.
const CRATES: [(&str, Rule); 7] = [
    ("messages/src", &[]),
    ("suites/src", SUITES),
    ("actors/src", ACTORS),
    ("actors/os/src", &[]),
    ("actors/remote/src", &[]),
    ("actors/remote/wrapper/src", &[]),
    ("bin", BIN),
];

/// Reads each crate, by its directory.
fn crates() -> impl Iterator<Item = (&'static str, Modules)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    CRATES.iter().map(|(dir, _)| (*dir, Modules::read(&root.join(dir))))
}

/// Returns the number of imports or types that a crate has at least: fewer mean that its files were not understood.
fn fewest(dir: &str) -> usize {
    match dir {
        "actors/os/src" => 0,
        "actors/remote/src" | "actors/remote/wrapper/src" => 4,
        _ => 51,
    }
}

/// Returns the imports that are part of a circle: those whose target leads back to their source.
fn circle(imports: &BTreeSet<(String, String)>) -> Vec<&(String, String)> {
    let leads_back = |from: &String, to: &String| {
        let mut seen = BTreeSet::from([to]);
        let mut next = vec![to];
        while let Some(here) = next.pop() {
            let beyond = imports.iter().filter(|(start, _)| start == here).map(|(_, end)| end);
            next.extend(beyond.filter(|end| seen.insert(end)));
        }
        seen.contains(from)
    };
    imports.iter().filter(|(from, to)| leads_back(from, to)).collect()
}

#[test]
fn wings_import_only_what_the_table_allows() {
    for ((dir, modules), (_, wings)) in crates().zip(CRATES).filter(|(_, (_, wings))| !wings.is_empty()) {
        let known: BTreeMap<&str, &[&str]> = wings.iter().copied().collect();
        for wing in modules.texts.keys().filter_map(|module| module.first()) {
            assert!(known.contains_key(wing.as_str()), "{dir}: {wing} is in no wing of the table");
        }
        for (at, (wing, allowed)) in wings.iter().enumerate() {
            let above = |other: &&str| wings[..at].iter().any(|(wing, _)| wing == other);
            assert!(allowed.iter().all(above), "{dir}: the table lets {wing} import a wing below it");
        }
        let imports = modules.between_children(&[]);
        assert!(imports.len() > 10, "the imports are found at all: {imports:?}");
        let wrong = imports.iter().filter(|((from, to), _)| !known[from.as_str()].contains(&to.as_str()));
        let wrong: Vec<_> = wrong.collect();
        assert!(wrong.is_empty(), "{dir}: not allowed by the table: {wrong:#?}");
    }
}

#[test]
fn one_file_of_plan_names_the_kinds_of_suites() {
    let kinds = ["custom", "node", "test262", "v8::suites"];
    let suites = Modules::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/src"));
    let mut named = BTreeSet::new();
    for (from, to) in suites.imports() {
        let (from, to) = (from.join("::"), to.join("::"));
        if let Some(kind) = kinds.iter().find(|kind| from.starts_with("plan") && to.starts_with(**kind)) {
            named.insert((from, *kind));
        }
    }
    assert_eq!(named, kinds.map(|kind| ("plan::kinds".to_owned(), kind)).into());
}

#[test]
fn modules_do_not_import_one_another_in_circles() {
    // Where there are tables, they leave no room for a circle.
    for (dir, parent) in [("messages/src", &[][..]), ("bin", &["runner"]), ("bin", &["peerd"])] {
        let modules = Modules::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(dir));
        let imports: BTreeSet<_> = modules.between_children(parent).into_keys().collect();
        assert!(imports.len() > 10, "the imports in {dir} {parent:?} are found at all: {imports:?}");
        let circle = circle(&imports);
        assert!(circle.is_empty(), "{dir} {parent:?}: {circle:#?}");
    }
}

#[test]
fn files_do_not_import_one_another_in_circles() {
    for (dir, modules) in crates() {
        let imports = modules.between_files();
        assert!(imports.len() >= fewest(dir), "the imports of {dir} are found at all: {}", imports.len());
        let circle = circle(&imports);
        assert!(circle.is_empty(), "{dir}: {circle:#?}");
    }
}

#[test]
fn a_mod_rs_and_a_lib_rs_only_declare_modules_and_pass_names_on() {
    for (dir, modules) in crates() {
        for root in &modules.roots {
            let items = own_items(&modules.texts[root]);
            assert!(items.is_empty(), "{dir}: {}: move to a file with a name: {items:#?}", root.join("::"));
        }
    }
}

#[test]
fn unsafe_code_is_forbidden_in_all_crates_but_one() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let manifest = |dir: &str| -> toml::Value {
        toml::from_str(&fs::read_to_string(root.join(dir).join("Cargo.toml")).unwrap()).unwrap()
    };
    let workspace = &manifest(".")["workspace"];
    assert_eq!(workspace["lints"]["rust"]["unsafe_code"].as_str(), Some("forbid"));
    let members = workspace["members"].as_array().unwrap().iter().map(|dir| dir.as_str().unwrap());
    let has_own_lints = |dir: &&str| manifest(dir)["lints"].get("workspace").is_none();
    assert_eq!(Vec::from_iter(members.chain(["."]).filter(has_own_lints)), ["actors/os"]);
}

/// Names that several types of a crate may have, because each belongs to its module.
const SHARED: [&str; 5] = ["Core", "Effect", "Error", "Input", "Settings"];

#[test]
fn a_types_name_stands_for_one_thing_in_its_crate() {
    let mut twice = Vec::new();
    for (dir, modules) in crates() {
        let mut known: BTreeMap<String, String> = BTreeMap::new();
        for (module, text) in modules.texts.iter().filter(|(module, _)| !modules.is_of_tests(module)) {
            let module = module.join("::");
            // The two `Orphans` are one type, with one implementation per system.
            for name in types(text).into_iter().filter(|_| module != "execution::orphans::none") {
                // Within a macro, a type has no name yet.
                if name.is_empty() || SHARED.contains(&name.as_str()) {
                    continue;
                }
                if let Some(other) = known.insert(name.clone(), module.clone()) {
                    twice.push(format!("{dir}: {name}: {other} and {module}"));
                }
            }
        }
        assert!(known.len() >= fewest(dir), "the types of {dir} are found at all: {}", known.len());
    }
    assert!(twice.is_empty(), "{twice:#?}");
}

/// The maximum length of a file and of a function, in lines.
const LONGEST: (usize, usize) = (600, 100);

#[test]
fn files_and_functions_stay_short() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (of_file, of_function) = LONGEST;
    let mut longer = Vec::new();
    let mut seen = 0;
    for dir in ["messages", "roots", "suites", "actors", "bin", "tests", "fuzz/fuzz_targets"] {
        for file in sources(&root.join(dir)) {
            let text = fs::read_to_string(&file).unwrap();
            let lines = text.lines().count();
            if lines > of_file {
                longer.push(format!("{}: {lines} lines", file.display()));
            }
            let functions = functions(&text);
            seen += functions.len();
            let long = functions.into_iter().filter(|(_, lines)| *lines > of_function);
            longer.extend(long.map(|(name, lines)| format!("{}: {name}: {lines} lines", file.display())));
        }
    }
    assert!(seen > 3000, "the functions are found at all: {seen}");
    assert!(longer.is_empty(), "{longer:#?}");
}

#[test]
fn the_description_of_the_architecture_fits_100_columns() {
    let text = include_str!("../../docs/architecture.md");
    let longer: Vec<&str> = text.lines().filter(|line| line.chars().count() > 100).collect();
    assert!(longer.is_empty(), "{longer:#?}");
}

#[test]
fn items_are_read_from_code() {
    let text =
        "/// fn no()\npub(crate) async fn one<A>(\n    a: A,\n) {\n    if a {\n    }\n}\n\nfn two() {}\n";
    let found = functions(text);
    assert_eq!(found, [("one".to_owned(), 6), ("two".to_owned(), 1)]);
    let text = "pub struct A<B>(B);\n    enum C {\npub(in crate::a) trait D {\n    type Item;\n}\ntype E<'a> = &'a A;\n";
    assert_eq!(types(text), ["A", "C", "D", "E"]);
    let text = "#[cfg(unix)]\npub(in crate::a) mod a;\npub use a::{\n    B, C,\n};\n";
    assert!(own_items(text).is_empty(), "{:?}", own_items(text));
    for item in ["const A: u8 = 1;", "pub(crate) fn b() {}", "mod c { }", "a! {}", "impl D {}"] {
        assert_eq!(own_items(&format!("{text}{item}\nmod e;")).len(), 1, "{item}");
    }
}

#[test]
fn circles_are_found() {
    let import = |from: &str, to: &str| (from.to_owned(), to.to_owned());
    let tree = BTreeSet::from([import("a", "b"), import("b", "c"), import("a", "c")]);
    assert!(circle(&tree).is_empty());
    let round = BTreeSet::from([import("a", "b"), import("b", "c"), import("c", "b"), import("c", "d")]);
    assert_eq!(circle(&round), [&import("b", "c"), &import("c", "b")]);
}
