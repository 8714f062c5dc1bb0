//! How a build's configuration becomes properties for the runner and variables for status files.

/// The rules of one version about builds.
#[derive(Clone, Copy, Debug)]
pub struct BuildRules {
    /// The keys of `v8_build_config.json`, unless the tree's own runner lists them.
    pub keys: ConfigKeys,
    /// The key of the architecture.
    pub arch_key: &'static str,
    /// The properties that the runner itself uses, with the status variable that holds each. `!` before a variable
    /// negates it. A property that is not listed never holds.
    pub properties: &'static [(Property, &'static str)],
    /// Names that variables had in earlier versions, with their present names; `!` negates as above. Conditions of
    /// trees with no known version may use both.
    pub renamed: &'static [(&'static str, &'static str)],
    /// The meaning of `dcheck_always_on` in a build without `is_debug`.
    pub dchecks: Dchecks,
    /// When a run counts as one on a simulator.
    pub simulator: Simulator,
    /// When a build counts as one without SIMD (`no_simd_hardware`).
    pub no_simd: NoSimd,
}

/// The keys of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub enum ConfigKeys {
    /// These keys, each of which gives a status variable.
    Named(&'static [ConfigKey]),
    /// All keys of the configuration; each is a status variable of the same name (V8 11.5 `build_config.py`).
    Every {
        /// The keys without which V8's runner does not start.
        required: &'static [&'static str],
        /// The variables that are assumed if there is no build, with their values.
        unbuilt: &'static [(&'static str, bool)],
    },
}

/// A key of `v8_build_config.json`.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    /// The key.
    pub key: &'static str,
    /// The status variable that the key gives.
    pub variable: &'static str,
    /// Whether the variable is the negation of the key.
    pub inverted: bool,
    /// What V8's runner prints under "Autodetected" when the variable is true, if anything.
    pub shown: Option<&'static str>,
    /// The variable's value in trees without a build configuration.
    pub unbuilt: bool,
}

/// A property of a build that the runner itself uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// The build is for Android.
    Android,
    /// The build has AddressSanitizer.
    Asan,
    /// The build has control flow integrity checks.
    Cfi,
    /// The build's parts are shared libraries.
    ComponentBuild,
    /// The build checks assertions, whatever its mode.
    Dchecks,
    /// The build is a debug build.
    Debug,
    /// The build is for iOS.
    Ios,
    /// The build has MemorySanitizer.
    Msan,
    /// The build has no internationalization.
    NoI18n,
    /// The build has no snapshot.
    NoSnapshot,
    /// The build is for predictable runs.
    Predictable,
    /// The build's slow assertions can be switched on.
    SlowDchecks,
    /// The build has ThreadSanitizer.
    Tsan,
    /// The build has UndefinedBehaviorSanitizer.
    Ubsan,
    /// The build's heap verifier can be switched on.
    VerifyHeap,
}

impl Property {
    /// The properties that stand for sanitizers.
    pub const SANITIZERS: [Self; 5] = [Self::Asan, Self::Cfi, Self::Msan, Self::Tsan, Self::Ubsan];
}

/// The meaning of `dcheck_always_on` in builds that are not debug builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dchecks {
    /// No effect.
    Ignored,
    /// Status files see `mode == debug`.
    StatusOnly,
    /// Status files see `mode == debug`, and the build has a mode of its own, `release+dchecks`, with the time limits
    /// of a debug build.
    Mode,
}

/// When a run counts as one on a simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Simulator {
    /// If the build's `target_cpu` is not its `v8_target_cpu`.
    Configured,
    /// If this key of the build's configuration is true (V8 11.5).
    Key(&'static str),
    /// If the architecture is one of these and not the host's.
    Foreign(&'static [&'static str]),
}

/// When a build counts as one without SIMD.
#[derive(Clone, Copy, Debug)]
pub struct NoSimd {
    /// One of these is among the extra flags.
    pub flags: &'static [&'static str],
    /// The build's architecture is one of these.
    pub archs: &'static [&'static str],
    /// The build is for loong64, and runs on a simulator or on a processor without LSX (V8 15.6).
    pub without_lsx: bool,
    /// The build's architecture is one of these and it does not use MSA on revision 6. For these architectures, nothing
    /// else counts.
    pub archs_without_msa: &'static [&'static str],
}
