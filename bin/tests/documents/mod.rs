//! Tests for the documentation that is generated from the code: parts of the book's reference, and
//! the JSON schemas. They fail if a file is out of date. To regenerate the files, run
//! `UPDATE_DOCUMENTS=1 cargo test -p flotilla-runner documents`.
//!
//! This module also holds the snapshot tests for both programs' `--help` output.

mod compatibility;
mod reference;

use std::path::Path;

use clap::{Command, CommandFactory};
use flotilla_options::{OptionGroup, all};
use insta::assert_snapshot;
use serde_json::Value;

use crate::{peerd, runner};

/// Asserts that applying `wanted` to the file's contents leaves them unchanged. If
/// `UPDATE_DOCUMENTS` is set, rewrites the file instead.
fn assert_up_to_date(file: &str, wanted: impl Fn(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let wanted = wanted(&text);
    if wanted != text && std::env::var_os("UPDATE_DOCUMENTS").is_some() {
        std::fs::write(&path, &wanted).unwrap();
        return;
    }
    assert_eq!(
        text, wanted,
        "{file} is out of date; regenerate it with UPDATE_DOCUMENTS=1 cargo test -p flotilla-runner documents"
    );
}

/// Like [`assert_up_to_date`], but for the part of a file between `<!-- MARK -->` and
/// `<!-- /MARK -->`.
fn assert_section_up_to_date(file: &str, mark: &str, wanted: &str) {
    let start = format!("<!-- {mark} -->\n");
    let end = format!("<!-- /{mark} -->");
    assert_up_to_date(file, |text| {
        let (before, rest) = text
            .split_once(&start)
            .expect("the file has the first mark");
        let (_, after) = rest.split_once(&end).expect("the file has the second mark");
        format!("{before}{start}{wanted}{end}{after}")
    });
}

#[test]
fn the_ci_recipes_use_the_repository_from_cargo_toml() {
    let url = env!("CARGO_PKG_REPOSITORY");
    let variable = (r"FLOTILLA_GIT: \S+", format!("FLOTILLA_GIT: {url}"));
    let name = url.trim_start_matches("https://github.com/");
    let action = (r"uses: \S+@(v\d+\.\d+\.\d+)", format!("uses: {name}@$1"));
    for (file, (pattern, wanted)) in [
        ("docs/how-to/ci.md", &variable),
        ("conf/ci/github.yml", &variable),
        ("conf/ci/gitlab.yml", &variable),
        ("conf/ci/github.md", &action),
    ] {
        let pattern = regex::Regex::new(pattern).unwrap();
        assert_up_to_date(file, |text| {
            assert!(
                pattern.is_match(text),
                "{file} does not name the repository"
            );
            pattern.replace_all(text, wanted).into_owned()
        });
    }
}

#[test]
fn the_reference_has_every_option_and_command() {
    let mut runner = runner::args::Args::command();
    runner.build();
    for (page, text) in [
        (
            "runner-options",
            reference::options_and_keys(&runner, &stored_schema("runner")),
        ),
        (
            "runner-commands",
            reference::subcommands(runner::commands::whole()),
        ),
        (
            "peerd-commands",
            reference::subcommands(peerd::cli::PeerdCli::command()),
        ),
    ] {
        assert_section_up_to_date(&format!("docs/reference/{page}.md"), "options", &text);
    }
}

/// Reads a schema from `conf/schemas`. Other tests check that those files are up to date.
fn stored_schema(name: &str) -> Value {
    let file = format!("conf/schemas/{name}.schema.json");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

#[test]
fn the_reference_has_every_key_of_the_settings_files() {
    for (name, level) in [("peerd", "##"), ("suite", "###")] {
        let keys = reference::keys(&stored_schema(name), level);
        assert_section_up_to_date(&format!("docs/reference/{name}-toml.md"), "keys", &keys);
    }
}

#[test]
fn the_table_of_metrics_has_every_metric_of_a_scrape() {
    assert_section_up_to_date(
        "docs/how-to/monitoring.md",
        "metrics",
        &peerd::web::table_of_metrics(),
    );
}

/// Generates the JSON schema for a file that is deserialized as `T`.
fn schema<T: schemars::JsonSchema>(title: &str) -> String {
    let mut schema = serde_json::to_value(schemars::schema_for!(T)).unwrap();
    remove_null(&mut schema);
    if title == "runner.toml" {
        for option in all(runner::args::settings::Settings::OPTIONS) {
            if option.rule.command_line_only {
                schema["properties"]
                    .as_object_mut()
                    .unwrap()
                    .remove(&option.key());
            }
        }
        // `config::values` also accepts a string for these keys, so the schema must too, or editors
        // would flag it.
        for (key, form) in schema["properties"].as_object_mut().unwrap() {
            if form["type"] == "array" || key == "jobs" {
                form["type"] = serde_json::json!([form["type"], "string"]);
            }
        }
    }
    schema["title"] = title.into();
    // A profile has the same keys, except `profile`.
    if let Some(properties) = schema["properties"].as_object() {
        let mut inner = properties.clone();
        let has_profiles = properties.contains_key("profile");
        inner.remove("profile");
        if has_profiles {
            schema["$defs"]["Profile"] = serde_json::json!({
                "description": "One profile. Profiles cannot be nested.",
                "type": "object",
                "additionalProperties": false,
                "properties": inner,
            });
        }
    }
    format!("{}\n", serde_json::to_string_pretty(&schema).unwrap())
}

/// Removes null from the schema's types and defaults, because TOML has no null: unset keys are
/// omitted. Also removes `writeOnly`.
fn remove_null(schema: &mut Value) {
    let is_null = |schema: &Value| *schema == "null" || schema["type"] == "null";
    match schema {
        Value::Object(object) => {
            object.remove("writeOnly");
            if object.get("default") == Some(&Value::Null) {
                object.remove("default");
            }
            for key in ["type", "anyOf"] {
                let Some(Value::Array(all)) = object.get_mut(key) else {
                    continue;
                };
                all.retain(|choice| !is_null(choice));
                if let [one] = &all[..] {
                    let one = one.clone();
                    match (key, one) {
                        ("anyOf", Value::Object(one)) => {
                            object.remove(key);
                            object.extend(one.into_iter().filter(|(key, _)| key != "description"));
                        }
                        (_, one) => {
                            object.insert(key.to_owned(), one);
                        }
                    }
                }
            }
            if let Some(Value::Object(default)) = object.get_mut("default") {
                default.retain(|_, value| !value.is_null());
            }
            object.values_mut().for_each(remove_null);
        }
        Value::Array(all) => all.iter_mut().for_each(remove_null),
        _ => {}
    }
}

#[test]
fn the_schemas_are_those_of_the_types_that_read_the_files() {
    assert_up_to_date("conf/schemas/runner.schema.json", |_| {
        schema::<runner::args::settings::Settings>("runner.toml")
    });
    assert_up_to_date("conf/schemas/peerd.schema.json", |_| {
        schema::<peerd::config::Settings>("peerd.toml")
    });
}

#[test]
fn the_schema_and_the_table_of_events_are_those_of_the_types_that_write_them() {
    let text = schema::<flotilla_report::record::EventLine>("A line of runner --events");
    assert_up_to_date("conf/schemas/events.schema.json", |_| text.clone());
    let schema: Value = serde_json::from_str(&text).unwrap();
    let row = |event: &Value| {
        let form = schema
            .pointer(&event["$ref"].as_str().unwrap()[1..])
            .unwrap();
        let fields = form["properties"].as_object().into_iter().flatten();
        let fields: Vec<String> = fields.map(|(name, _)| format!("`{name}`")).collect();
        let [name, meaning] =
            [&event["properties"]["type"]["const"], &event["description"]].map(Value::as_str);
        format!(
            "| `{}` | {} | {} |\n",
            name.unwrap(),
            meaning.unwrap(),
            fields.join(" ")
        )
    };
    let rows: String = schema["oneOf"]
        .as_array()
        .unwrap()
        .iter()
        .map(row)
        .collect();
    let table = format!("| `type` | meaning | fields |\n|---|---|---|\n{rows}");
    assert_section_up_to_date("docs/reference/events.md", "events", &table);
}

/// Renders the long help as it is printed when stdout is not a terminal.
fn help(mut command: Command) -> String {
    command.build();
    command.term_width(100).render_long_help().to_string()
}

#[test]
fn help_of_runner() {
    assert_snapshot!(help(runner::args::Args::command()));
}

#[test]
fn help_of_runner_history() {
    assert_snapshot!(help(runner::commands::history::command()));
}

#[test]
fn help_of_runner_why() {
    assert_snapshot!(help(runner::commands::why::command()));
}

#[test]
fn help_of_runner_peers_and_of_worker() {
    let commands = [
        runner::commands::command("peers"),
        runner::commands::command("worker"),
    ];
    assert_snapshot!(commands.map(help).join("\n----------\n\n"));
}

#[test]
fn help_of_runner_diff() {
    assert_snapshot!(help(runner::commands::command("diff")));
}

#[test]
fn help_of_runner_runs_and_of_replay() {
    let runs = runner::commands::command("runs");
    let replay = runs.find_subcommand("replay").unwrap().clone();
    assert_snapshot!([runs, replay].map(help).join("\n----------\n\n"));
}

#[test]
fn help_of_peerd_and_its_commands() {
    let mut peerd = peerd::cli::PeerdCli::command();
    peerd.build();
    let commands: Vec<Command> = peerd.get_subcommands().cloned().collect();
    let texts: Vec<String> = std::iter::once(peerd).chain(commands).map(help).collect();
    assert_snapshot!(texts.join("\n----------\n\n"));
}
