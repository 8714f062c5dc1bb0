//! Finds the import cycles among the modules of a source directory.
//!
//! The sources are tokenized, so comments and strings are ignored but macro arguments are included.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::Path;

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};

/// The name under which the directory's own `lib.rs` or `mod.rs` appears in a cycle.
const ROOT: &str = "(root)";

/// The segments of a path. Modules have paths relative to the source directory, so that of the root
/// is empty.
type Segments = Vec<String>;

/// For each module, the other modules that it imports.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Returns the import cycles among the files and folders directly in `directory`, each as
/// `a -> b -> a`. Every import that is part of a cycle appears in at least one of them.
///
/// `prefix` is the path of the directory's module, such as `crate::` or `crate::runner::`. Any path
/// counts as an import, in a `use` or elsewhere, unless it is under `#[cfg(test)]`. A name that the
/// root takes from a module belongs to that module, and any other name of the root to the root
/// itself.
pub fn import_cycles(directory: &Path, prefix: &str) -> Vec<String> {
    let graph = Sources::read(directory).graph(prefix);
    let mut cycles = BTreeSet::new();
    for (from, imported) in &graph {
        for to in imported {
            let Some(mut cycle) = shortest_way(&graph, to, from) else {
                continue;
            };
            // Each import of a cycle finds it, so it begins with its least name in order to be
            // listed once.
            let least = (0..cycle.len()).min_by_key(|&at| cycle[at]).unwrap();
            cycle.rotate_left(least);
            cycle.push(cycle[0]);
            cycles.insert(cycle.join(" -> "));
        }
    }
    cycles.into_iter().collect()
}

/// Returns the other modules that one of those in `directory` imports. `prefix` is as for
/// [`import_cycles`].
pub fn imports_of(module: &str, directory: &Path, prefix: &str) -> Vec<String> {
    let mut graph = Sources::read(directory).graph(prefix);
    Vec::from_iter(graph.remove(module).unwrap_or_default())
}

/// Returns the modules on a shortest chain of imports, including both ends.
fn shortest_way<'a>(graph: &'a Graph, from: &'a str, to: &str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::from([from]);
    let mut ways = VecDeque::from([vec![from]]);
    while let Some(way) = ways.pop_front() {
        let last = way[way.len() - 1];
        if last == to {
            return Some(way);
        }
        for next in graph.get(last).into_iter().flatten() {
            if seen.insert(next) {
                ways.push_back([&way[..], &[next]].concat());
            }
        }
    }
    None
}

/// A path as it is written in the code.
struct Mention {
    /// The module that contains it.
    module: Segments,
    path: Segments,
    /// The name that a `use` of this path defines.
    name: String,
    context: Context,
}

/// The kind of statement that a path is in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    Use,
    /// A `pub use`, which passes a name on without needing it.
    Reexport,
    Other,
}

impl Context {
    /// Returns the context of a path that follows these tokens.
    fn after(tokens: &[TokenTree]) -> Self {
        match tokens {
            [.., public, keyword] | [.., public, TokenTree::Group(_), keyword]
                if is(public, "pub") && is(keyword, "use") =>
            {
                Self::Reexport
            }
            [.., keyword] if is(keyword, "use") => Self::Use,
            _ => Self::Other,
        }
    }
}

/// What the files of a directory contain.
#[derive(Default)]
struct Sources {
    top_modules: BTreeSet<String>,
    /// The modules that are declared under `#[cfg(test)]`, and have files of their own.
    test_modules: Vec<Segments>,
    mentions: Vec<Mention>,
}

impl Sources {
    fn read(directory: &Path) -> Self {
        let mut sources = Self::default();
        for entry in walkdir::WalkDir::new(directory) {
            let file = entry.unwrap().into_path();
            let relative = file.strip_prefix(directory).unwrap().to_str().unwrap();
            let Some(stem) = relative.strip_suffix(".rs") else {
                continue;
            };
            let mut module: Segments = stem.split('/').map(String::from).collect();
            if stem == "lib" || module[module.len() - 1] == "mod" {
                module.pop();
            }
            sources.top_modules.extend(module.first().cloned());
            let code = fs::read_to_string(&file).unwrap();
            sources.scan(code.parse().unwrap(), &module);
        }
        assert!(
            !sources.top_modules.is_empty(),
            "{} has no modules",
            directory.display()
        );
        sources
    }

    /// Records the paths in a piece of code of this module.
    fn scan(&mut self, code: TokenStream, module: &[String]) {
        let tokens: Vec<TokenTree> = code.into_iter().collect();
        let mut rest = &tokens[..];
        while let Some((first, after_first)) = rest.split_first() {
            match rest {
                [_, attribute, item @ ..] if is(first, "#") && is_cfg_test(attribute) => {
                    rest = self.skip_test_item(item, module);
                }
                [_, name, TokenTree::Group(body), after @ ..] if is(first, "mod") => {
                    self.scan(body.stream(), &[module, &[name.to_string()]].concat());
                    rest = after;
                }
                // This is a visibility such as `pub(in crate::work)`, whose path imports nothing.
                [_, TokenTree::Group(scope), after @ ..] if is(first, "pub") && is_scope(scope) => {
                    rest = after;
                }
                [TokenTree::Ident(_), ..] => {
                    let context = Context::after(&tokens[..tokens.len() - rest.len()]);
                    let mut paths = Vec::new();
                    rest = read_tree(rest, Vec::new(), &mut paths);
                    for (path, name) in paths {
                        self.mentions.push(Mention {
                            module: module.to_vec(),
                            path,
                            name,
                            context,
                        });
                    }
                }
                [TokenTree::Group(group), ..] => {
                    self.scan(group.stream(), module);
                    rest = after_first;
                }
                _ => rest = after_first,
            }
        }
    }

    /// Returns the tokens after the item, field or variant that `tokens` begins with.
    fn skip_test_item<'a>(
        &mut self,
        tokens: &'a [TokenTree],
        module: &[String],
    ) -> &'a [TokenTree] {
        let Some(end) = tokens.iter().position(ends_item) else {
            return &[];
        };
        if let [.., keyword, name] = &tokens[..end]
            && is(keyword, "mod")
        {
            self.test_modules
                .push([module, &[name.to_string()]].concat());
        }
        &tokens[end + 1..]
    }

    fn graph(&self, prefix: &str) -> Graph {
        let prefix: Segments = prefix.split_terminator("::").map(String::from).collect();
        let mut imports = Vec::new();
        for mention in &self.mentions {
            let mut tests = self.test_modules.iter();
            if !tests.any(|test| mention.module.starts_with(test))
                && let Some(name) = self.name_in_root(mention, &prefix)
            {
                imports.push((mention, name));
            }
        }

        // The module that each name of the root comes from.
        let mut origins = BTreeMap::new();
        for (mention, name) in &imports {
            let defines_name = mention.module.is_empty() && mention.context != Context::Other;
            if defines_name && self.top_modules.contains(name) {
                origins.insert(&mention.name, name);
            }
        }
        origins.extend(self.top_modules.iter().map(|name| (name, name)));

        let mut graph = Graph::new();
        for (mention, name) in &imports {
            // The names behind a glob are not known here. They count as the root's, so the root
            // needs their module.
            let is_passed_on = mention.module.is_empty() && mention.context == Context::Reexport;
            if is_passed_on && mention.name != "*" {
                continue;
            }
            let from = mention.module.first().map_or(ROOT, String::as_str);
            let to = match origins.get(name) {
                Some(origin) if name != "*" => origin.as_str(),
                _ => ROOT,
            };
            if from != to {
                graph.entry(from.into()).or_default().insert(to.into());
            }
        }
        graph
    }

    /// Returns the name in the root through which a path leads; `None` if it leads out of the
    /// directory.
    fn name_in_root(&self, mention: &Mention, prefix: &[String]) -> Option<String> {
        let Mention { module, path, .. } = mention;
        let mut absolute = [prefix, module].concat();
        match path[0].as_str() {
            "crate" => absolute.clear(),
            "self" | "super" => {}
            first if path.len() > 1 && self.top_modules.contains(first) => {}
            _ => return None,
        }
        for segment in path {
            match segment.as_str() {
                "self" => {}
                "super" => absolute.truncate(absolute.len() - 1),
                _ => absolute.push(segment.clone()),
            }
        }
        absolute.strip_prefix(prefix)?.first().cloned()
    }
}

/// Reads a path or a tree of paths, such as `a::{b, c::d as e}`, which continues `path`. Adds each
/// whole path to `paths` with the name that it ends in, and returns the tokens that follow.
fn read_tree<'a>(
    tokens: &'a [TokenTree],
    mut path: Segments,
    paths: &mut Vec<(Segments, String)>,
) -> &'a [TokenTree] {
    match tokens {
        [TokenTree::Group(list), after @ ..] => {
            let list: Vec<TokenTree> = list.stream().into_iter().collect();
            for branch in list.split(|token| is(token, ",")) {
                read_tree(branch, path.clone(), paths);
            }
            after
        }
        [segment, colon, second_colon, after @ ..] if is(colon, ":") && is(second_colon, ":") => {
            path.push(segment.to_string());
            read_tree(after, path, paths)
        }
        [segment, after @ ..] => {
            path.push(segment.to_string());
            let name = match after {
                [keyword, alias, ..] if is(keyword, "as") => alias,
                _ => segment,
            };
            paths.push((path, name.to_string()));
            after
        }
        [] => tokens,
    }
}

/// Whether a token is this word or this punctuation mark.
fn is(token: &TokenTree, text: &str) -> bool {
    !matches!(token, TokenTree::Group(_)) && token.to_string() == text
}

fn is_cfg_test(attribute: &TokenTree) -> bool {
    attribute.to_string().replace(' ', "") == "[cfg(test)]"
}

/// Whether a group after `pub` says where an item is visible, and is not the type of a tuple's
/// field.
fn is_scope(group: &Group) -> bool {
    let words: Vec<TokenTree> = group.stream().into_iter().collect();
    words.len() == 1 || words.first().is_some_and(|word| is(word, "in"))
}

fn ends_item(token: &TokenTree) -> bool {
    match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        _ => is(token, ";") || is(token, ","),
    }
}

/// Returns the cycles of a directory in which `a` imports `b`, with these further files.
fn cycles_with(prefix: &str, files: &[(&str, &str)]) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    for (name, code) in [("a.rs", "use super::b::B;")].iter().chain(files) {
        let file = directory.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, code).unwrap();
    }
    import_cycles(directory.path(), prefix)
}

#[test]
fn a_cycle_is_found_however_the_import_is_written() {
    let root = ("lib.rs", "mod a; pub use a::{A, Other as Renamed};");
    for file in [
        ("b.rs", "use crate::a::A;"),
        ("b.rs", "use crate::{\n    b::B,\n    a::{self, A},\n};"),
        ("b.rs", "use crate::a::*;"),
        ("b.rs", "use crate::A;"),
        ("b.rs", "use super::Renamed;"),
        ("b.rs", "fn f() { println!(\"{}\", crate::a::f::<u8>()); }"),
        ("b.rs", "mod inner { use super::super::a::A; }"),
        (
            "b.rs",
            "#[cfg(test)] mod tests {} pub struct B(pub(crate) crate::A);",
        ),
        ("b/mod.rs", "pub use super::a::A;"),
        ("b/inner.rs", "use super::super::a;"),
    ] {
        let cycles = cycles_with("crate::", &[root, file]);
        assert_eq!(cycles, ["a -> b -> a"], "{file:?}");
    }
}

#[test]
fn comments_strings_tests_and_namesakes_are_no_imports() {
    let tests = ("b/checks.rs", "use crate::a::A;");
    for code in [
        "/// See [`crate::a::A`].\nconst TEXT: &str = \"crate::a::A\"; // crate::a",
        "#[cfg(test)] mod tests { use crate::a::A; }",
        "#[cfg(test)] use crate::a::A;",
        "mod inner { use super::a::A; }",
        "use other_crate::a::A; use a::A;",
    ] {
        let code = format!("#[cfg(test)] mod checks; {code}");
        let cycles = cycles_with("crate::", &[("b/mod.rs", &code), tests]);
        assert_eq!(cycles, [""; 0], "{code}");
    }
}

#[test]
fn only_paths_below_the_prefix_count() {
    let inside = cycles_with("crate::runner::", &[("b.rs", "use crate::{runner::a, c};")]);
    assert_eq!(inside, ["a -> b -> a"]);
    let outside = cycles_with(
        "crate::runner::",
        &[("b.rs", "use crate::a; use super::super::a;")],
    );
    assert_eq!(outside, [""; 0]);
}

#[test]
fn the_root_is_part_of_a_cycle_if_it_needs_a_module_that_needs_it() {
    let user = ("b.rs", "use crate::Shared;");
    let passes_on = ("lib.rs", "pub use a::A; struct Shared;");
    assert_eq!(cycles_with("crate::", &[passes_on, user]), [""; 0]);
    for code in ["use a::A; struct Shared(A);", "pub use a::*;"] {
        let cycles = cycles_with("crate::", &[("lib.rs", code), user]);
        assert_eq!(cycles, ["(root) -> a -> b -> (root)"], "{code}");
    }
}
