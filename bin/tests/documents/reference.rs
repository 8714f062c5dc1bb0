//! Renders command-line options and settings keys as Markdown for the book's reference.

use std::fmt::Write;
use std::sync::LazyLock;

use clap::{Arg, Command};
use regex::Regex;
use serde_json::Value;

/// Matches `[default...]` in help text, capturing what follows the word `default`.
static BRACKETED_DEFAULT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\.?\s+\[default([^\]]+)\]").unwrap());

/// Matches an option in help text, such as `-j` or `--order=likely`.
static OPTION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\B--?[a-zA-Z][a-z0-9-]*(=[\w-]+(,[a-z]+)*)?\b").unwrap());

/// Matches single-quoted text, capturing what is between the quotes.
static QUOTATION: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\B'([^'`]+)'\B").unwrap());

/// Renders a command's options, with one section per help heading, and then the keys of its settings
/// file that are not options. `schema` describes that file.
pub fn options_and_keys(command: &Command, schema: &Value) -> String {
    let mut schema = schema.clone();
    let mut sections: Vec<(&str, String)> = Vec::new();
    for arg in visible_arguments(command) {
        let name = arg.get_long().unwrap_or(arg.get_id().as_str());
        let key = schema["properties"].get(name);
        // A table such as `[remote]` is unrelated to the option of the same name, so it is
        // documented separately.
        let kind = key
            .map(|key| kind(resolve(&schema, key)))
            .filter(|kind| kind != "table");
        if kind.is_some() {
            schema["properties"].as_object_mut().unwrap().remove(name);
        }
        let kind = kind.map(|kind| format!("key: {kind}"));
        let item = linked_item(
            &format!("--{name}"),
            &spelling(arg),
            kind,
            &description(arg),
        );
        let heading = arg.get_help_heading().unwrap_or("Arguments");
        match sections.iter_mut().find(|(known, _)| *known == heading) {
            Some((_, items)) => items.push_str(&item),
            None => sections.push((heading, item)),
        }
    }
    let options: String = sections
        .iter()
        .map(|(heading, items)| format!("\n## {heading}\n\n{items}"))
        .collect();
    format!(
        "{options}\n## Keys without an option\n{}",
        keys(&schema, "###")
    )
}

/// Renders a list item that links to itself, so that readers can share it.
fn linked_item(anchor: &str, name: &str, kind: Option<String>, text: &str) -> String {
    let kind = kind.map(|kind| format!(" ({kind})")).unwrap_or_default();
    format!("- <a id=\"{anchor}\"></a>[`{name}`](#{anchor}){kind}: {text}\n")
}

/// Renders a section for each subcommand, recursively. Options shared with a parent command are
/// omitted, so that each is described once.
pub fn subcommands(mut program: Command) -> String {
    program.build();
    let mut text = String::new();
    add_subcommands(&mut text, &program, program.get_name(), Vec::new());
    text
}

fn add_subcommands(
    text: &mut String,
    parent: &Command,
    parent_name: &str,
    mut common: Vec<String>,
) {
    common.extend(visible_arguments(parent).map(option));
    let level = "#".repeat(parent_name.split(' ').count() + 1);
    for command in parent.get_subcommands() {
        if command.is_hide_set() || command.get_name() == "help" {
            continue;
        }
        let name = format!("{parent_name} {}", command.get_name());
        let about = command.get_long_about().or(command.get_about());
        let about = prose(&about.unwrap_or_default().to_string());
        writeln!(text, "\n{level} {name}\n\n{about}").unwrap();
        let usage = usage(command);
        if usage != name {
            writeln!(text, "\n```text\n{usage}\n```").unwrap();
        }
        let own: String = visible_arguments(command)
            .map(option)
            .filter(|item| !common.contains(item))
            .map(|item| without_known_values(&item, &common))
            .collect();
        if !own.is_empty() {
            write!(text, "\n{own}").unwrap();
        }
        add_subcommands(text, command, &name, common.clone());
    }
}

/// Removes the list of possible values from an option's `item`, if an item in `known` ends with the
/// same list.
fn without_known_values(item: &str, known: &[String]) -> String {
    match item.split_once('\n') {
        Some((first, values)) if known.iter().any(|known| known.ends_with(values)) => {
            format!("{first}\n")
        }
        _ => item.to_owned(),
    }
}

/// Returns a command's usage lines.
fn usage(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let lines: Vec<&str> = usage
        .trim_start_matches("Usage:")
        .lines()
        .map(str::trim)
        .collect();
    lines.join("\n")
}

fn visible_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
}

/// Renders an option of a subcommand as a list item.
fn option(arg: &Arg) -> String {
    format!("- `{}`: {}\n", spelling(arg), description(arg))
}

fn spelling(arg: &Arg) -> String {
    // `Arg`'s `Display` already prints the short name if there is no long one.
    let short = arg.get_long().and(arg.get_short());
    let short = short.map(|short| format!("-{short}, "));
    format!("{}{arg}", short.unwrap_or_default())
}

/// Renders an option's help, with its possible values as a nested list.
fn description(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_default();
    let mut item = prose(&help.to_string());
    if arg.get_action().takes_values()
        && let [default] = arg.get_default_values()
    {
        write!(item, " Default: `{}`.", default.display()).unwrap();
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        write!(item, " Also spelled `--{alias}`.").unwrap();
    }
    for value in arg.get_possible_values() {
        if value.is_hide_set() {
            continue;
        }
        if let Some(help) = value.get_help() {
            let help = prose(&help.to_string());
            write!(item, "\n  - `{}`: {help}", value.get_name()).unwrap();
        }
    }
    item
}

/// Renders the keys in a JSON schema: top-level keys first, then a section for each table. `level`
/// is the Markdown prefix for section headings, such as `##`.
pub fn keys(schema: &Value, level: &str) -> String {
    keys_of_table(schema, schema, "", level)
}

fn keys_of_table(schema: &Value, table: &Value, prefix: &str, level: &str) -> String {
    let mut items = String::new();
    let mut sections = String::new();
    for (name, key) in table["properties"].as_object().unwrap() {
        let description = prose(key["description"].as_str().unwrap_or_default());
        // Options can be repeated, but keys take a list instead.
        let description = description.replace(" Can be repeated.", "");
        let form = resolve(schema, key);
        let element = resolve(schema, &form["items"]);
        let (heading, inner) = if form["properties"].is_object() {
            (format!("[{prefix}{name}]"), form)
        } else if element["properties"].is_object() {
            (format!("[[{prefix}{name}]]"), element)
        } else {
            let default = notable_default(key).map(|default| format!(" Default: `{default}`."));
            let text = description + &default.unwrap_or_default();
            let anchor = format!("key-{prefix}{name}").replace('.', "-");
            items.push_str(&linked_item(&anchor, name, Some(kind(form)), &text));
            continue;
        };
        let inner = match heading.as_str() {
            // This table has the keys of `[judge]`, which are already listed.
            "[override.judge]" => String::new(),
            _ => keys_of_table(schema, inner, &format!("{prefix}{name}."), level),
        };
        write!(sections, "\n{level} `{heading}`\n\n{description}\n{inner}").unwrap();
    }
    if items.is_empty() {
        return sections;
    }
    format!("\n{items}{sections}")
}

/// Follows a reference to one of the schema's definitions.
pub fn resolve<'a>(schema: &'a Value, part: &'a Value) -> &'a Value {
    match part["$ref"].as_str() {
        Some(reference) => schema.pointer(&reference[1..]).unwrap(),
        None => part,
    }
}

/// Describes the values that a key accepts, using TOML's type names.
fn kind(form: &Value) -> String {
    let alternatives = ["oneOf", "anyOf", "enum", "type"];
    if let Some(all) = alternatives.iter().find_map(|key| form[key].as_array()) {
        let kinds: Vec<String> = all.iter().map(kind).collect();
        // Replace every "or" but the last with a comma, including those in nested alternatives.
        let text = kinds.join(" or ");
        let commas = text.matches(" or ").count().saturating_sub(1);
        return text.replacen(" or ", ", ", commas);
    }
    let word = [form, &form["const"], &form["type"]]
        .into_iter()
        .find_map(Value::as_str);
    match word.unwrap_or("object") {
        "boolean" => "boolean".into(),
        "array" => "list".into(),
        "object" => "table".into(),
        name @ ("string" | "integer" | "number") => name.into(),
        value => format!("`\"{value}\"`"),
    }
}

/// Returns a key's default, unless it is `false` or empty.
fn notable_default(key: &Value) -> Option<String> {
    let default = key.get("default")?.to_string();
    let is_notable = !["false", "[]", "{}"].contains(&default.as_str());
    is_notable.then_some(default)
}

/// Converts help text to a single Markdown paragraph.
fn prose(help: &str) -> String {
    // Turn a handwritten `[default: ...]` into a sentence, to match the defaults from clap and the
    // schemas.
    let help = BRACKETED_DEFAULT.replace_all(help, ". Default$1");
    let paragraphs: Vec<String> = help.split("\n\n").map(sentences).collect();
    paragraphs.join(" ")
}

/// Converts one paragraph of help to Markdown. Options and quoted text become code spans, and other
/// markup is escaped.
fn sentences(paragraph: &str) -> String {
    let one_line = paragraph.split_whitespace().collect::<Vec<_>>().join(" ");
    let one_line = QUOTATION.replace_all(&one_line, "`$1`");
    let mut text = String::new();
    for (index, part) in one_line.split('`').enumerate() {
        if index % 2 == 1 {
            write!(text, "`{part}`").unwrap();
            continue;
        }
        let escaped = part.replace('<', r"\<").replace('*', r"\*");
        text.push_str(&OPTION.replace_all(&escaped, "`$0`"));
    }
    if !text.is_empty() && !text.ends_with(['.', ':']) {
        text.push('.');
    }
    text
}
