//! Tests of finding and reading builds of several eras.

use std::assert_matches;
use std::fs;

use serde_json::{Map, Value};

use super::{V8Build, host_arch};
use crate::common::error::OpenError;
use crate::common::layout::V8_BUILD_CONFIG;
use crate::common::options::{ShellChoice, TreeOptions};
use crate::expectations::{ConditionValue, ConditionVariables};
use crate::interface::BuildMode;
use crate::v8::dialect::{
    BuildConfigKey, BuildConfigKeys, BuildProperty, NEWEST_NUMBERED_DIALECT, SANITIZED, V5_4, V6_9,
    V8_0, V8Dialect, V9_2,
};
use crate::{SuiteOptions, V8Options};

fn named_keys(dialect: &V8Dialect) -> &'static [BuildConfigKey] {
    match dialect.build.keys {
        BuildConfigKeys::Named(keys) => keys,
        BuildConfigKeys::Every { .. } => panic!("{}", dialect.name),
    }
}

fn config(changes: &[(&str, Value)]) -> Vec<u8> {
    let mut config = Map::new();
    for key in named_keys(&V9_2).iter().chain(named_keys(&V6_9)) {
        config.insert(key.key.into(), Value::Bool(key.inverted));
    }
    for cpu in ["target_cpu", "v8_target_cpu"] {
        config.insert(cpu.into(), "x64".into());
    }
    for (key, value) in changes {
        config.insert((*key).into(), value.clone());
    }
    serde_json::to_vec(&config).unwrap()
}

/// Returns the configuration of a build of the newest version.
fn newest(changes: &[(&str, Value)]) -> Vec<u8> {
    let BuildConfigKeys::Every { unbuilt, .. } = NEWEST_NUMBERED_DIALECT.build.keys else {
        panic!()
    };
    let mut config: Map<String, Value> = unbuilt
        .iter()
        .map(|(key, value)| ((*key).to_owned(), Value::Bool(*value)))
        .collect();
    config.insert("arch".into(), "x64".into());
    for (key, value) in changes {
        config.insert((*key).into(), value.clone());
    }
    serde_json::to_vec(&config).unwrap()
}

fn read(dialect: &V8Dialect, config: &[u8]) -> Result<V8Build, String> {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("out")).unwrap();
    fs::write(root.path().join("out").join(V8_BUILD_CONFIG), config).unwrap();
    let options = TreeOptions {
        root: root.path().into(),
        ..TreeOptions::default()
    };
    V8Build::read(&options, dialect, false).map_err(|error| error.to_string())
}

fn build(dialect: &V8Dialect, changes: &[(&str, Value)]) -> V8Build {
    read(dialect, &config(changes)).unwrap()
}

fn variables(build: &V8Build, dialect: &V8Dialect, extra_flags: &[&str]) -> ConditionVariables {
    let flags: Vec<String> = extra_flags.iter().map(|flag| (*flag).into()).collect();
    build.variables(&TreeOptions::default(), &flags, dialect, &[])
}

#[test]
fn a_configuration_gives_variables() {
    let build = build(
        &V9_2,
        &[
            ("v8_target_cpu", "x86".into()),
            ("v8_enable_webassembly", true.into()),
            ("v8_enable_i18n_support", false.into()),
        ],
    );
    let variables = variables(&build, &V9_2, &["--optimize-for-size"]);
    assert_eq!(
        variables.get("is_android"),
        None,
        "V8's runner of that time has no such name"
    );
    assert_eq!(variables.get("arch"), Some(&"ia32".into()));
    assert!(
        is_true(&variables, "has_webassembly")
            && is_true(&variables, "no_i18n")
            && is_true(&variables, "optimize_for_size")
    );
    assert!(
        is_true(&variables, "simulator_run"),
        "target_cpu is another one"
    );
    assert_eq!(build.detected(), ["no_i18n", "webassembly"]);
    assert_eq!(variables.get("mips_arch_variant"), Some(&false.into()));
}

#[test]
fn checks_make_a_mode_only_where_they_did() {
    let label = |dialect| {
        let build = build(dialect, &[("dcheck_always_on", true.into())]);
        (
            build.mode.label(),
            variables(&build, dialect, &[]).get("mode").cloned(),
        )
    };
    assert_eq!(label(&V9_2), ("release+dchecks", Some("debug".into())));
    assert_eq!(label(&V8_0), ("release", Some("debug".into())));
    assert_eq!(label(&V6_9), ("release", Some("release".into())));
    assert_eq!(
        build(
            &V9_2,
            &[("is_debug", true.into()), ("dcheck_always_on", true.into())]
        )
        .mode,
        BuildMode::Debug
    );
}

#[test]
fn every_key_of_a_newer_build_is_a_variable() {
    let changes = [
        ("official_build", true.into()),
        ("debugging_features", true.into()),
        ("verify_heap", true.into()),
        ("i18n", false.into()),
        ("is_ios", true.into()),
        ("mips_arch_variant", "".into()),
    ];
    let build = read(&NEWEST_NUMBERED_DIALECT, &newest(&changes)).unwrap();
    assert_eq!(build.mode, BuildMode::Debug);
    assert!(
        build.has(BuildProperty::NoI18n)
            && build.has(BuildProperty::VerifyHeap)
            && !build.has(BuildProperty::SlowDchecks)
    );
    let variables = variables(&build, &NEWEST_NUMBERED_DIALECT, &[]);
    assert!(is_true(&variables, "official_build") && is_true(&variables, "is_ios"));
    assert_eq!(variables.get("mode"), Some(&"debug".into()));
    assert_eq!(variables.get("system"), Some(&"ios".into()));
    assert_eq!(variables.get("device_type"), Some(&ConditionValue::None));
    assert_eq!(variables.get("mips_arch_variant"), Some(&"".into()));
    assert!(build.detected().contains(&"official_build".to_owned()));
}

#[test]
fn a_simulator_is_recognized_by_its_key_unless_an_option_overrides_it() {
    let build = read(
        &NEWEST_NUMBERED_DIALECT,
        &newest(&[("simulator_run", true.into())]),
    )
    .unwrap();
    assert!(is_true(
        &variables(&build, &NEWEST_NUMBERED_DIALECT, &[]),
        "simulator_run"
    ));
    let options = TreeOptions {
        v8: V8Options {
            dont_skip_slow_simulator_tests: true,
            ..V8Options::default()
        },
        ..TreeOptions::default()
    };
    assert!(!is_true(
        &build.variables(&options, &[], &NEWEST_NUMBERED_DIALECT, &[]),
        "simulator_run"
    ));
}

#[test]
fn simd_is_off_by_flags_and_for_some_architectures() {
    let is_off = |dialect: &V8Dialect, arch: &str, flags: &[&str]| {
        let config = match dialect.name {
            "V8 9.2" => config(&[
                ("v8_target_cpu", arch.into()),
                ("mips_arch_variant", "r2".into()),
                ("mips_use_msa", true.into()),
            ]),
            _ => newest(&[("arch", arch.into())]),
        };
        is_true(
            &variables(&read(dialect, &config).unwrap(), dialect, flags),
            "no_simd_hardware",
        )
    };
    assert!(
        !is_off(&NEWEST_NUMBERED_DIALECT, "x64", &[])
            && is_off(&NEWEST_NUMBERED_DIALECT, "x64", &["--noenable-ssse3"])
    );
    assert!(
        !is_off(&V9_2, "x64", &["--noenable-ssse3"]),
        "a comma is missing there"
    );
    assert!(is_off(&V9_2, "x64", &["--no-enable-ssse3"]));
    assert!(
        is_off(&NEWEST_NUMBERED_DIALECT, "loong64", &[])
            && is_off(&NEWEST_NUMBERED_DIALECT, "mips64el", &[])
    );
    assert!(is_off(&V9_2, "mips64el", &[]), "only r6 with MSA has it");
}

#[test]
fn sanitizers_of_both_eras_are_sanitizers() {
    for (name, build) in [
        ("9.2", build(&V9_2, &[("is_ubsan_vptr", true.into())])),
        (
            "13.8",
            read(
                &NEWEST_NUMBERED_DIALECT,
                &newest(&[("ubsan", true.into()), ("use_sanitizer", true.into())]),
            )
            .unwrap(),
        ),
    ] {
        assert!(
            build.has(BuildProperty::Ubsan)
                && build.is(SANITIZED)
                && !build.has(BuildProperty::Asan),
            "{name}"
        );
    }
    assert!(!build(&V9_2, &[]).is(SANITIZED));
}

#[test]
fn broken_configurations_are_refused_with_file_and_key() {
    let refused = |dialect, config: &[u8]| read(dialect, config).unwrap_err();
    assert!(refused(&V9_2, b"{").contains("v8_build_config.json: is not a JSON object: EOF"));
    assert!(refused(&V9_2, b"{}").ends_with("v8_build_config.json: lacks the key 'v8_target_cpu'"));
    assert!(
        refused(&V9_2, &config(&[("is_asan", 1.into())]))
            .ends_with("the key 'is_asan' should be true or false")
    );
    assert!(
        refused(&V9_2, &config(&[("v8_target_cpu", "mips64el".into())]))
            .ends_with("lacks the key 'mips_arch_variant'")
    );
    assert!(
        refused(&NEWEST_NUMBERED_DIALECT, b"{\"asan\": true}")
            .ends_with("v8_build_config.json: lacks the key 'arch'")
    );
}

#[test]
fn options_must_agree_with_the_build() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("out/build")).unwrap();
    fs::write(
        root.path().join("out/build").join(V8_BUILD_CONFIG),
        config(&[]),
    )
    .unwrap();
    let options = |arch: Option<&str>, mode: Option<&str>| TreeOptions {
        root: root.path().into(),
        arch: arch.map(String::from),
        mode: mode.map(String::from),
        ..TreeOptions::default()
    };
    let read = |arch, mode| V8Build::read(&options(arch, mode), &V9_2, false);
    assert_eq!(
        read(Some("x64"), Some("release")).unwrap().dir,
        Some(root.path().join("out/build"))
    );
    let refused = read(Some("arm"), None).unwrap_err();
    assert!(
        refused
            .to_string()
            .starts_with("--arch arm does not match the build: it is for x64")
    );
    assert_eq!(refused.exit_code(), 5);
    assert!(
        read(None, Some("debug"))
            .unwrap_err()
            .to_string()
            .contains("its mode is release")
    );
    assert!(
        read(None, Some("tryrelease"))
            .unwrap_err()
            .to_string()
            .contains("expected debug or release")
    );
    assert!(
        read(None, Some("optdebug"))
            .unwrap_err()
            .to_string()
            .contains("its mode is release")
    );
    let older =
        |mode| V8Build::read(&options(None, Some(mode)), &V8_0, false).map(|build| build.mode);
    assert_eq!(older("slowrelease").unwrap(), BuildMode::SlowRelease);
    assert!(older("debug").is_err());
}

#[test]
fn classic_builds_are_known_by_their_directory() {
    let root = tempfile::tempdir().unwrap();
    let options = |arch: Option<&str>, mode: Option<&str>| TreeOptions {
        root: root.path().into(),
        arch: arch.map(String::from),
        mode: mode.map(String::from),
        ..TreeOptions::default()
    };
    let read = |arch, mode| V8Build::read(&options(arch, mode), &V5_4, false);
    assert_eq!(read(None, None).unwrap().dir, None);
    for dir in ["x64.release", "gen", "x64.nonsense"] {
        fs::create_dir_all(root.path().join("out").join(dir)).unwrap();
    }
    let build = read(None, None).unwrap();
    assert_eq!(
        (build.arch.as_str(), build.mode),
        ("x64", BuildMode::Release)
    );
    assert_eq!(build.dir, Some(root.path().join("out/x64.release")));
    let build = read(Some("x64"), Some("slowrelease")).unwrap();
    assert_eq!(
        (build.mode, build.dir),
        (
            BuildMode::SlowRelease,
            Some(root.path().join("out/x64.release"))
        )
    );
    fs::create_dir_all(root.path().join("out/arm.debug")).unwrap();
    assert_eq!(read(Some("arm"), None).unwrap().mode, BuildMode::Debug);
    let several = read(None, None).unwrap_err().to_string();
    assert!(
        several.ends_with("\n    builds here: arm.debug x64.release"),
        "{several}"
    );
    let none = read(Some("arm"), Some("release")).unwrap_err();
    assert!(
        none.to_string()
            .starts_with("there is no build of this architecture and mode in "),
        "{none}"
    );
    assert!(
        read(None, Some("fast"))
            .unwrap_err()
            .to_string()
            .contains("one of release, debug, optdebug")
    );
    let variables = build_variables(&read(Some("x64"), Some("tryrelease")).unwrap());
    assert_eq!(variables.get("mode"), Some(&"debug".into()));
}

#[test]
fn an_engine_that_is_named_needs_no_build_of_its_kind() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("out/x64.release")).unwrap();
    let foreign = if host_arch() == "arm" { "mips" } else { "arm" };
    let options = |shell: ShellChoice, dir: Option<&str>| TreeOptions {
        root: root.path().into(),
        arch: Some(foreign.into()),
        mode: Some("debug".into()),
        shell,
        suites: SuiteOptions {
            shell_dir: dir.map(Into::into),
            ..SuiteOptions::default()
        },
        ..TreeOptions::default()
    };
    let read = |options: &TreeOptions| V8Build::read(options, &V5_4, false);
    assert!(read(&options(ShellChoice::FromTree, None)).is_err());
    for options in [
        options(ShellChoice::Builtin, None),
        options(ShellChoice::FromTree, Some("elsewhere")),
    ] {
        let build = read(&options).unwrap();
        assert_eq!(
            (build.dir.as_ref(), build.arch.as_str(), build.mode),
            (None, foreign, BuildMode::Debug)
        );
        let simulator = |options: &TreeOptions| {
            is_true(&build.variables(options, &[], &V5_4, &[]), "simulator_run")
        };
        assert!(simulator(&options));
        assert!(!simulator(&TreeOptions {
            v8: V8Options {
                dont_skip_slow_simulator_tests: true,
                ..options.v8
            },
            ..options
        }));
    }
    let unsaid = TreeOptions {
        arch: None,
        mode: None,
        ..options(ShellChoice::FromTree, Some("out/arm64.optdebug"))
    };
    let build = read(&unsaid).unwrap();
    assert_eq!(
        (build.arch.as_str(), build.mode),
        ("arm64", BuildMode::OptDebug)
    );
}

fn build_variables(build: &V8Build) -> ConditionVariables {
    build.variables(&TreeOptions::default(), &[], &V5_4, &[])
}

#[test]
fn without_a_build_this_host_counts() {
    let root = tempfile::tempdir().unwrap();
    let mut options = TreeOptions {
        root: root.path().into(),
        ..TreeOptions::default()
    };
    let build = V8Build::read(&options, &V9_2, false).unwrap();
    assert_eq!(
        (build.arch.as_str(), build.mode),
        (host_arch(), BuildMode::Release)
    );
    assert!(build.is("has_webassembly") && !build.is(SANITIZED));
    options.mode = Some("debug".into());
    options.arch = Some("arm".into());
    let build = V8Build::read(&options, &V9_2, false).unwrap();
    assert_eq!((build.arch.as_str(), build.mode), ("arm", BuildMode::Debug));
    options.outdir = Some(flotilla_options::SourcedValue::typed("elsewhere".into()));
    assert_matches!(
        V8Build::read(&options, &V9_2, false),
        Err(OpenError::NoBuild { .. })
    );
}

fn is_true(variables: &ConditionVariables, name: &str) -> bool {
    variables.get(name) == Some(&ConditionValue::Bool(true))
}
