//! Loads a run's settings. In increasing precedence: defaults, the user's `runner.toml`, the
//! project's `runner.toml`, the selected profile in those files, the environment, the command line.

mod file;
mod keys;
mod paths;
mod values;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_messages::with_bytes_shown;
use flotilla_options::{
    DeclaredOption, NonDefaultOptions, OptionGroup, Origin, Origins, SourcedValue, all,
    variable_name,
};
use flotilla_os::PathExt;
use flotilla_plan::request::{RemoteUrl, expanded};
use flotilla_suites::{SETTINGS_FILE, TreeLayout, guide_topic};
use serde::Deserialize;
use serde::de::Error as _;
use toml::{Table, Value};

pub use self::file::{ConfigFile, other_owner_of_path};
use self::file::{ProjectFilePermissions, read_exclusions, without_values};
use self::paths::{absolute, from_cwd, resolve_programs_and_checkouts, text};
use self::values::normalize_all;
use super::args::Args;
use super::args::settings::{NEGATABLE, Settings};
use crate::options::{
    ConfigError, EnvNameMapping, SettingsSection, environment, hint_for, merge_layers,
};

/// The file has no sections, but environment variable names treat it as one:
/// `FLOTILLA_RUNNER__JOBS`.
const SECTION: &str = "runner";
/// The settings as a section.
const SECTIONS: &[SettingsSection] = &[SettingsSection {
    name: SECTION,
    options: Settings::OPTIONS,
    entry_spelling: EnvNameMapping::Nested,
}];
/// The prefix of variables that are settings, or that look like settings and cause a warning.
const VARIABLE_PREFIX: &str = "FLOTILLA_RUNNER";
/// The variable that selects a profile if `--profile` is not given.
pub const PROFILE_VARIABLE: &str = "FLOTILLA_RUNNER__PROFILE";

/// The sources of the settings of one invocation.
pub struct SettingsSources<'a> {
    /// The root of the tree.
    pub root: &'a Path,
    /// The directory of the user's own file, if there is one.
    pub user_dir: Option<&'a Path>,
    /// The environment.
    pub variables: &'a [(OsString, OsString)],
    /// The command line.
    pub args: Args,
}

/// The merged settings.
#[derive(Debug, Default)]
pub struct RunnerConfig {
    /// The settings.
    pub settings: Settings,
    /// Where each of them came from.
    pub origins: Origins,
    /// The files that the settings were read from, lowest precedence first.
    pub files: Vec<ConfigFile>,
    /// One warning per ignored environment variable.
    pub warnings: Vec<String>,
    /// Whether `--no-config` was given, and the `inputs` exclusions in the project's `runner.toml`
    /// were unreadable.
    pub has_unreadable_exclusions: bool,
}

/// The settings from one source, such as a file or the command line.
type Layer = SourcedValue<Table>;

/// The settings as the section `runner`.
#[derive(Debug, Deserialize)]
struct Sections<T> {
    #[serde(default)]
    runner: T,
}

/// Merges all layers. The files are `runner.toml` in the root and in the user's configuration
/// directory; both are optional.
///
/// # Errors
/// [`ConfigError`] if a layer is invalid, or there is no such profile.
pub fn load(sources: &SettingsSources<'_>) -> Result<RunnerConfig, ConfigError> {
    let (variables, warnings) = variable_layers(sources.variables)?;
    // Settings are text, and many of them are relative to the root.
    text("root", sources.root.into())?;
    let (mut layers, files) = file_layers(sources)?;
    let mut has_unreadable_exclusions = false;
    // Apply the project's `inputs` exclusions even with `--no-config`. A `suite.toml` may still
    // allow sending the project to peers, and the excluded files may contain secrets.
    if sources.args.tree.no_config {
        match read_exclusions(&sources.root.join(SETTINGS_FILE)) {
            Some(exclusions) if exclusions.is_empty() => {}
            Some(exclusions) => layers.push(Layer {
                value: Table::from_iter([("inputs".into(), exclusions.into())]),
                origin: Origin::ProjectFile,
            }),
            None => has_unreadable_exclusions = true,
        }
    }
    // Merge all environment variables into one layer. As separate layers, one variable could clear
    // another under the rules for overriding settings.
    let Sections {
        runner: mut variables,
    } = merge_layers(&[], variables)?;
    normalize_all(&mut variables).map_err(config::ConfigError::Message)?;
    layers.push(from_cwd(variables, Origin::Environment)?);

    let args = &sources.args;
    let configured = layers.iter().rev();
    let mut configured = configured.filter_map(|layer| layer.value.get("test-root")?.as_str());
    let test_root = args.settings.suites.test_root.as_deref();
    let test_root = test_root.map(|dir| absolute(dir.into()));
    let layout = TreeLayout::at(
        sources.root,
        test_root.as_deref().or(configured.next().map(Path::new)),
    );
    let mut typed = Table::try_from(args.typed_settings(layout))?;
    typed.retain(|_, value| is_given(value));
    layers.push(from_cwd(typed, Origin::CommandLine)?);

    let mut origins = Origins::default();
    for layer in &layers {
        origins.add(layer.origin, values_of(&layer.value));
    }
    let settings = resolve_programs_and_checkouts(merged(layers)?, &origins, sources.root)?;
    Ok(RunnerConfig {
        settings,
        origins,
        files,
        warnings,
        has_unreadable_exclusions,
    })
}

/// Returns a layer for each setting variable, lowest precedence first, and a warning for each
/// variable that only looks like one.
fn variable_layers(
    variables: &[(OsString, OsString)],
) -> Result<(Vec<Table>, Vec<String>), ConfigError> {
    let foreign = |name: &str| !name.starts_with(VARIABLE_PREFIX) || name == PROFILE_VARIABLE;
    environment(SECTIONS, foreign, variables.iter().cloned(), check)
        .map_err(without_values)
        .map_err(with_setting_hint)
}

/// Returns the options that a layer sets.
fn values_of(layer: &Table) -> NonDefaultOptions {
    let with_value = |option: DeclaredOption| {
        let value = serde_json::to_value(layer.get(&option.key())?).ok()?;
        Some((option, value))
    };
    let options = all(Settings::OPTIONS).into_iter();
    NonDefaultOptions(options.filter_map(with_value).collect())
}

/// Merges layers, lowest precedence first.
fn merged(layers: Vec<Layer>) -> Result<Settings, ConfigError> {
    let mut layers = Vec::from_iter(layers.into_iter().map(|layer| layer.value));
    drop_remote_of_other_servers(&mut layers);
    for settings in &mut layers {
        for key in NEGATABLE {
            if settings.get(key) == Some(&Value::Boolean(false)) {
                settings.insert(format!("no-{key}"), true.into());
            }
        }
    }
    let Sections { runner } = merge_layers(SECTIONS, layers.into_iter().map(section).collect())?;
    Ok(runner)
}

/// Corrects the hint for a variable that is named after a negation or an alias. The nearest name may
/// mean the opposite.
fn with_setting_hint(mut error: ConfigError) -> ConfigError {
    if let ConfigError::UnknownVariable { name, hint } = &mut error
        && let Some((_, option)) = name.split_once("__")
        && let Some((key, value)) =
            keys::setting_for_option(&option.to_lowercase().replace('_', "-"))
    {
        *hint = format!("; set {}={value}", variable_name(&key));
    }
    error
}

/// Whether one of these canonical directories is the `test-root`, `test262` or `wpt` of a project's
/// `runner.toml`, unless that belongs to another user. A file with a syntax error counts, so that the
/// error is reported when it is loaded.
pub fn may_name_suite_dir(root: &Path, dirs: &[PathBuf]) -> bool {
    let path = root.join(SETTINGS_FILE);
    if other_owner_of_path(&path).is_some() {
        return false;
    }
    let bytes = flotilla_os::ReadRoot::default()
        .read_decoded(&path)
        .unwrap_or_default();
    let Ok(settings) = toml::from_slice::<Table>(&bytes) else {
        return true;
    };
    let mut named = ["test-root", "test262", "wpt"]
        .into_iter()
        .filter_map(|key| settings.get(key)?.as_str());
    named.any(|dir| {
        root.join(expanded(dir.as_ref()).unwrap_or_else(|| dir.into()))
            .real_path()
            .is_ok_and(|dir| dirs.contains(&dir))
    })
}

/// Returns the layers of the user's and the project's file, lowest precedence first, and those
/// files.
fn file_layers(
    sources: &SettingsSources<'_>,
) -> Result<(Vec<Layer>, Vec<ConfigFile>), ConfigError> {
    let Args {
        tree: tree_args,
        settings: typed,
        ..
    } = &sources.args;
    if tree_args.no_config {
        return Ok(Default::default());
    }
    let profile = tree_args.profile.clone().or_else(|| {
        let mut variables = sources.variables.iter();
        let (_, name) =
            variables.find(|(name, value)| name == PROFILE_VARIABLE && !value.is_empty())?;
        Some(with_bytes_shown(name.as_encoded_bytes()).into_owned())
    });
    let mut user = match sources.user_dir {
        Some(dir) => ConfigFile::read(dir.join(SETTINGS_FILE), Some("--no-config ignores it"))?,
        None => None,
    };
    let remedy = "if you trust it, pass the checkout to --root; --no-config ignores it";
    let path = sources.root.join(SETTINGS_FILE);
    let tree = ConfigFile::read(path, tree_args.root.is_none().then_some(remedy))?;
    // The user's test262 checkout must not be added to a project that has other suites.
    let names_suites = |file: &ConfigFile| {
        ["gtest", "test-root", "wpt"]
            .iter()
            .any(|key| file.settings.contains_key(*key))
    };
    if let Some(user) = user
        .as_mut()
        .filter(|user| user.settings.contains_key("test262"))
    {
        let given = &typed.suites;
        let has_suites =
            guide_topic(sources.root).is_some() || tree.as_ref().is_some_and(names_suites);
        if has_suites || !given.gtest.is_empty() || given.test_root.is_some() || given.wpt.is_some()
        {
            user.settings.remove("test262");
        }
    }
    // Ignore the user's WPT checkout in a project that has suites, since it would replace them.
    if let Some(user) = &mut user
        && guide_topic(sources.root).is_some()
    {
        user.settings.remove("wpt");
    }
    let mut layers = Vec::new();
    for (file, file_origin) in [(&user, Origin::UserFile), (&tree, Origin::ProjectFile)] {
        let Some(file) = file else { continue };
        let permissions = ProjectFilePermissions {
            root: sources.root,
            private: file.private,
        };
        let of_profile = profile
            .as_ref()
            .and_then(|name| file.profiles.get(name)?.as_table());
        for (settings, origin) in [
            (Some(&file.settings), file_origin),
            (of_profile, Origin::Profile),
        ] {
            let Some(mut value) = settings.cloned() else {
                continue;
            };
            if file_origin == Origin::ProjectFile
                && let Err(refused) = permissions.check_and_resolve_paths(&mut value)
            {
                return Err(ConfigError::Content {
                    path: file.path.clone(),
                    detail: refused.to_string(),
                });
            }
            layers.push(Layer { value, origin });
        }
    }
    layers.sort_by_key(|layer| layer.origin);
    if let Some(name) = profile
        && layers.iter().all(|layer| layer.origin != Origin::Profile)
    {
        let Some(file) = tree.or(user) else {
            return Err(ConfigError::NoFile(name));
        };
        let hint = profile_hint(&name, &file.profiles.keys().cloned().collect::<Vec<_>>());
        return Err(ConfigError::Profile {
            name,
            path: file.path,
            hint,
        });
    }
    Ok((layers, user.into_iter().chain(tree).collect()))
}

/// Suggests the closest profile name, or else lists all profiles.
fn profile_hint(name: &str, known: &[String]) -> String {
    match hint_for(name, known) {
        hint if !hint.is_empty() => hint,
        _ if known.is_empty() => "; it has none".into(),
        _ => format!("; it has {}", known.join(", ")),
    }
}

/// Whether this value means that the option was passed: a command-line flag cannot be false, and an
/// empty list or table means that it was absent.
fn is_given(value: &Value) -> bool {
    match value {
        Value::Boolean(given) => *given,
        Value::Array(values) => !values.is_empty(),
        Value::Table(entries) => !entries.is_empty(),
        _ => true,
    }
}

fn section(table: Table) -> Table {
    Table::from_iter([(SECTION.to_owned(), Value::Table(table))])
}

/// Checks one layer.
fn check(table: Table) -> Result<(), toml::de::Error> {
    let Sections { mut runner } = Sections::deserialize(table)?;
    normalize_all(&mut runner).map_err(toml::de::Error::custom)
}

/// Removes `[remote]` from all layers below one that specifies a different server.
fn drop_remote_of_other_servers(layers: &mut [Table]) {
    let mut previous_url = None;
    for at in 0..layers.len() {
        let url = layers[at]
            .get("remote")
            .and_then(|remote| remote.get("url")?.as_str());
        let Some(url) = url.and_then(|url| url.parse::<RemoteUrl>().ok()) else {
            continue;
        };
        if previous_url
            .replace(url.clone())
            .is_some_and(|previous_url| !previous_url.is_same_server(&url))
        {
            for layer in &mut layers[..at] {
                layer.remove("remote");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use flotilla_plan::request::{BuildOptions, ConsoleOutput};
    use flotilla_report::ProgressStyle;
    use flotilla_suites::TestClassPolicy;

    use super::*;

    /// Loads the settings of a tree with this file, these variables and this command line.
    fn loaded(
        file: &str,
        variables: &[(&str, &str)],
        words: &[&str],
    ) -> Result<RunnerConfig, String> {
        let root = tempfile::tempdir().unwrap();
        if !file.is_empty() {
            std::fs::write(root.path().join(SETTINGS_FILE), file).unwrap();
            // Private, so that it may hold every key.
            rustix::fs::chmod(
                root.path().join(SETTINGS_FILE),
                rustix::fs::Mode::from_raw_mode(0o600),
            )
            .unwrap();
        }
        let args = Args::parse_from(std::iter::once("runner").chain(words.iter().copied()));
        let variables: Vec<_> = variables
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        let sources = SettingsSources {
            root: root.path(),
            user_dir: None,
            variables: &variables,
            args,
        };
        load(&sources).map_err(|error| error.to_string())
    }

    fn settings(file: &str, variables: &[(&str, &str)], words: &[&str]) -> Settings {
        loaded(file, variables, words).unwrap().settings
    }

    #[test]
    fn keys_are_the_options_names() {
        let settings = settings(
            "jobs = 3\nslow-tests = \"skip\"\nprogress = \"dots\"\n",
            &[],
            &[],
        );
        assert_eq!(settings.machines.jobs, Some(3));
        assert_eq!(settings.select.slow_tests, Some(TestClassPolicy::Skip));
        assert_eq!(settings.console.progress, Some(ProgressStyle::Dots));
    }

    #[test]
    fn each_layer_comes_before_the_one_below() {
        let file = "timeout = 1\n[profile.ci]\ntimeout = 2\n";
        let variable = [("FLOTILLA_RUNNER__TIMEOUT", "3")];
        let timeout = |variables: &[_], words: &[_]| {
            settings(file, variables, words)
                .invocation
                .timeout
                .map(|timeout| timeout.0.as_secs())
        };
        assert_eq!(timeout(&[], &[]), Some(1));
        assert_eq!(timeout(&[], &["--profile=ci"]), Some(2));
        assert_eq!(timeout(&[(PROFILE_VARIABLE, "ci")], &[]), Some(2));
        assert_eq!(timeout(&variable, &["--profile=ci"]), Some(3));
        assert_eq!(timeout(&variable, &["-t4"]), Some(4));
        assert_eq!(timeout(&[], &["--no-config"]), None);
        assert_eq!(timeout(&[(PROFILE_VARIABLE, "ci")], &["--no-config"]), None);
        assert_eq!(
            timeout(&[("FLOTILLA_RUNNER__TIMEOUT", "")], &[]),
            Some(1),
            "an empty variable says nothing"
        );
    }

    #[test]
    fn lists_that_may_be_given_several_times_are_added_to_and_others_replaced() {
        let file =
            "extra-flags = [\"--a\"]\npeer = [\"a\"]\n[profile.p]\nextra-flags = [\"--b\"]\n";
        let variables = [("FLOTILLA_RUNNER__EXTRA_FLAGS", "--c")];
        let words = ["--profile=p", "--extra-flags=--d", "--peer=b", "--peer=c"];
        let settings = settings(file, &variables, &words);
        assert_eq!(
            settings.invocation.extra_flags,
            ["--a", "--b", "--c", "--d"]
        );
        assert_eq!(settings.machines.peer, ["b", "c"]);
    }

    #[test]
    fn options_that_exclude_one_another_replace_what_lower_layers_say() {
        let network = |file: &str, words: &[_]| {
            let settings = settings(file, &[], words);
            (settings.machines.network, settings.machines.no_network)
        };
        assert_eq!(network("network = false\n", &["--network"]), (true, false));
        assert_eq!(network("network = false\n", &["--peer=a"]), (false, false));
        assert_eq!(
            network("network = true\n", &["--no-network"]),
            (false, true)
        );
    }

    #[test]
    fn only_a_higher_layer_overrides_a_disabled_network() {
        let peer = ("FLOTILLA_RUNNER__PEER", "a");
        let off = ("FLOTILLA_RUNNER__NETWORK", "false");
        for (file, variables, is_off) in [
            ("network = false\npeer = ['a']\n[profile.p]", &[][..], true),
            ("network = false\n[profile.p]\npeer = []", &[], true),
            ("network = true\n[profile.p]\nnetwork = false", &[], true),
            ("[profile.p]", &[off, peer], true),
            ("network = false\n[profile.p]\nnetwork = true", &[], false),
            ("[profile.p]\nnetwork = false", &[peer], false),
        ] {
            let machines = settings(file, variables, &["--profile=p"]).machines;
            assert_eq!(machines.no_network, is_off, "{file}");
        }
    }

    #[test]
    fn variables_keep_the_headers_of_their_own_server() {
        let variables = [
            ("FLOTILLA_RUNNER__REMOTE__HEADERS__KEY", "new"),
            ("FLOTILLA_RUNNER__REMOTE__URL", "grpcs://b"),
        ];
        let file = "remote = { url = 'grpcs://a', headers.other = 'old' }";
        let remote = settings(file, &variables, &[]).remote.unwrap();
        let remote = Table::try_from(remote).unwrap();
        assert_eq!(remote["headers"].to_string(), r#"{ key = "new" }"#);
    }

    #[test]
    fn a_negation_or_an_alias_is_refused_with_its_key() {
        for (file, advice) in [
            ("no-warm = true", "`warm = false`"),
            ("junitout = 'a'", "`junit = "),
        ] {
            let error = loaded(file, &[], &[]).unwrap_err();
            assert!(
                error.contains("line 1") && error.contains(advice),
                "{error}"
            );
        }
        let error = loaded("", &[("FLOTILLA_RUNNER__NO_NETWORK", "true")], &[]).unwrap_err();
        assert!(error.ends_with("FLOTILLA_RUNNER__NETWORK=false"), "{error}");
    }

    #[test]
    fn a_profile_can_switch_a_flag_off() {
        let file = "time = true\n[profile.quiet]\ntime = false\n";
        assert!(settings(file, &[], &[]).console.time);
        assert!(!settings(file, &[], &["--profile=quiet"]).console.time);
    }

    #[test]
    fn a_variable_can_switch_a_flag_off() {
        let off = [("FLOTILLA_RUNNER__TIME", "false")];
        assert!(!settings("time = true\n", &off, &[]).console.time);
        assert!(settings("time = true\n", &off, &["--time"]).console.time);
    }

    #[test]
    fn an_unknown_profile_is_refused_with_the_nearest_name() {
        let refused = |file: &str, words: &[_]| loaded(file, &[], words).unwrap_err();
        let file = "[profile.ci]\n[profile.nightly]\n";
        assert!(refused(file, &["--profile=nihgtly"]).contains("did you mean 'nightly'?"));
        assert!(refused(file, &["--profile=other"]).ends_with("it has ci, nightly"));
        assert!(refused("jobs = 1\n", &["--profile=ci"]).ends_with("it has none"));
        assert!(refused("", &["--profile=ci"]).ends_with("no runner.toml found"));
        let error = refused("[profile.a]\ntimeoot = 4\n", &[]);
        assert!(
            error.contains("line 2, column 1") && error.contains("timeoot"),
            "{error}"
        );
        let error = refused("[profile.a.profile.b]\ntimeout = 4\n", &[]);
        assert!(
            error.contains("a profile cannot contain profiles"),
            "{error}"
        );
        assert!(refused("[profile.a]\ntimeout = 0\n", &[]).contains("timeout must be"));
    }

    #[test]
    fn an_unknown_key_is_refused_with_its_place() {
        let error = loaded("jobs = 3\ntimeoot = 4\n", &[], &[]).unwrap_err();
        assert!(error.contains("line 2, column 1"), "{error}");
        assert!(error.contains("timeoot"), "{error}");
    }

    #[test]
    fn contradictions_and_zero_deadlines_are_refused() {
        assert!(loaded("timeout = 0\n", &[], &[]).is_err());
        let error = loaded("", &[("FLOTILLA_RUNNER__TIMEOUT", "0")], &[]).unwrap_err();
        assert!(
            error.contains("FLOTILLA_RUNNER__TIMEOUT='0'") && error.contains("greater than 0"),
            "{error}"
        );
    }

    #[test]
    fn a_key_accepts_the_same_values_as_its_option() {
        for (key, text) in [
            ("jobs", "auto"),
            ("jobs", "3"),
            ("jobs", "50%"),
            ("warm", "50"),
            ("timeout", "2m"),
            ("random-seed", "-5"),
            ("extra-flags", "-e -f"),
            ("peer", "a"),
        ] {
            let typed = settings("", &[], &[&format!("--{key}={text}")]);
            assert_eq!(settings(&format!("{key} = '{text}'"), &[], &[]), typed);
            let profile = format!("profile.p.{key} = '{text}'");
            assert_eq!(settings(&profile, &[], &["--profile=p"]), typed);
            assert_eq!(settings("", &[(&variable_name(key), text)], &[]), typed);
        }
        assert_eq!(
            settings("exclude = 'a,b'", &[], &[]).select.exclude,
            ["a,b"]
        );
        let label = settings("", &[("FLOTILLA_RUNNER__LABEL", "1.10")], &[])
            .live
            .label;
        assert_eq!(label.unwrap(), "1.10");
    }

    #[test]
    fn an_invalid_value_is_reported_with_the_options_message_and_the_line_number() {
        for (line, message) in [
            ("jobs = 'many'", "expected a number, a percentage, or auto"),
            ("jobs = -1", "expected a number, a percentage, or auto"),
            ("order = 'best'", "likely, longest, listed"),
            ("quiet = 'yes'", "expected a boolean"),
            ("variants = ['a', 'b']", "expected a string"),
        ] {
            let error = loaded(&format!("time = true\n{line}"), &[], &[]).unwrap_err();
            assert!(
                error.contains("line 2") && error.contains(message),
                "{error}"
            );
        }
    }

    #[test]
    fn a_variable_is_a_setting_or_ignored_with_a_warning() {
        let variables = [
            ("FLOTILLA_RUNNER__PROGRESS", "dots"),
            ("FLOTILLA_RUNNER_JOBS", "1"),
            ("FLOTILLA_WORK__JOBS", "1"),
            ("FLOTILLA_RUN", "1.2"),
            ("FLOTILLA_HOME", "/x"),
        ];
        let loaded = loaded("", &variables, &[]).unwrap();
        assert_eq!(
            loaded.settings,
            Settings {
                console: ConsoleOutput {
                    progress: Some(ProgressStyle::Dots),
                    ..ConsoleOutput::default()
                },
                ..Settings::default()
            }
        );
        let near = "unknown setting in the environment: FLOTILLA_RUNNER_JOBS; did you mean 'FLOTILLA_RUNNER__JOBS'?";
        assert_eq!(loaded.warnings, [near]);
    }

    #[test]
    fn a_path_that_is_not_text_is_rejected() {
        use std::ffi::OsStr;
        use std::os::unix::ffi::OsStrExt;
        let odd = PathBuf::from(OsStr::from_bytes(b"/a\xff b"));
        let options = Settings {
            builds: BuildOptions {
                outdir: Some(odd),
                ..BuildOptions::default()
            },
            ..Settings::default()
        };
        let root = tempfile::tempdir().unwrap();
        let sources = SettingsSources {
            root: root.path(),
            user_dir: None,
            variables: &[],
            args: Args {
                settings: options,
                ..Args::default()
            },
        };
        let error = load(&sources).err().unwrap().to_string();
        assert!(error.contains("UTF-8"), "{error}");
    }

    #[test]
    fn the_example_file_holds_every_key() {
        let example = include_str!("../../../conf/runner.toml");
        let uncommented: String = example
            .lines()
            .map(|line| {
                line.strip_prefix("# ")
                    .filter(|rest| rest.contains(" = ") || rest.starts_with('['))
                    .unwrap_or(line)
            })
            .map(|line| format!("{line}\n"))
            .collect();
        let table: Table = uncommented.parse().unwrap();
        let known = flotilla_options::in_files(Settings::OPTIONS);
        let missing: Vec<_> = known
            .iter()
            .map(DeclaredOption::key)
            .filter(|key| !table.contains_key(key))
            .collect();
        assert_eq!(missing, [""; 0]);
        let settings = settings(&uncommented, &[], &["--profile=ci"]);
        assert_eq!(
            (
                settings.console.progress,
                settings
                    .invocation
                    .timeout
                    .map(|timeout| timeout.0.as_secs())
            ),
            (Some(ProgressStyle::Ci), Some(60))
        );
    }

    /// Regression: only `--remote` dropped them, but not a profile, a tree's file or a variable.
    #[test]
    fn headers_do_not_follow_a_change_of_the_server() {
        for (url, is_kept) in [
            ("grpcs://a/other", true),
            ("grpc://a", false),
            ("grpcs://b", false),
        ] {
            let texts = [
                "remote = { url = 'grpcs://a', headers.key = 'secret' }",
                &format!("remote.url = '{url}'"),
            ];
            let mut layers = texts.map(|text| text.parse::<Table>().unwrap());
            drop_remote_of_other_servers(&mut layers);
            assert_eq!(layers[0].to_string().contains("secret"), is_kept, "{url}");
        }
    }
}
